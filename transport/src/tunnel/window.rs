//! Decides how much credit the peer of a tunnel gets. The window grows while its reader waits for data, and shrinks otherwise.

use std::io;

use super::{
    Group,
    budget::{Account, Need},
    frames::LEAST_WINDOW,
};

/// The window of a new or idle tunnel, if the budget has room: most requests and responses then need no further round trip.
const FIRST_WINDOW: usize = 256 << 10;
/// A window is renewed in this many steps, so that most of it is always on the way.
const STEPS: usize = 8;
/// A window grows by this many bytes for each that was read: to four times its size in a round trip.
const GROWTH: usize = 3;
/// It shrinks by one byte for this many.
const DECAY: usize = 4;

/// The receiving side's account of one direction.
pub(super) struct Window {
    account: Account,
    size: usize,
    /// Bytes that the peer may still send.
    credit: usize,
    /// Bytes that it has announced, and the reader has not taken.
    unread: usize,
    read_since_renewal: usize,
    read_since_wait: usize,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The tunnel's group may be unknown, so the peer has only its first credit.
    New,
    Flowing,
    /// The peer has returned credit, and sent nothing since.
    Resting,
    Ended,
}

impl Window {
    pub(super) const fn new(account: Account) -> Self {
        let size = LEAST_WINDOW;
        let credit = LEAST_WINDOW;
        Self { account, size, credit, unread: 0, read_since_renewal: 0, read_since_wait: 0, state: State::New }
    }

    pub(super) const fn join(&mut self, group: Group) {
        self.account.join(group);
    }

    /// Gives a new tunnel its first window. Returns the new credit for the peer, as the following functions do.
    pub(super) fn open(&mut self) -> usize {
        if self.state != State::New {
            return 0;
        }
        self.state = State::Flowing;
        self.renew(Need::Precaution, FIRST_WINDOW)
    }

    /// Takes credit back from an idle peer.
    pub(super) fn take_back(&mut self, bytes: usize) -> io::Result<usize> {
        if self.state == State::Ended {
            return Ok(0);
        }
        self.spend(bytes)?;
        self.state = State::Resting;
        Ok(self.renew(Need::Precaution, FIRST_WINDOW))
    }

    /// Notes that the reader has taken bytes.
    pub(super) fn note_read(&mut self, bytes: usize) -> usize {
        self.unread -= bytes;
        self.read_since_renewal += bytes;
        self.read_since_wait = self.read_since_wait.saturating_add(bytes);
        let read = self.read_since_renewal;
        if read < (self.size / STEPS).max(LEAST_WINDOW / 2) {
            return 0;
        }
        match self.state {
            State::New => self.open(),
            State::Flowing if self.read_since_wait <= self.size => {
                self.renew(Need::Transfer, self.size + GROWTH * read)
            }
            State::Flowing => self.renew(Need::Transfer, self.size.saturating_sub(read / DECAY)),
            State::Resting => self.renew(Need::Precaution, FIRST_WINDOW),
            State::Ended => self.end(),
        }
    }

    /// Frees the credit of a peer that sends no more data.
    pub(super) fn end(&mut self) -> usize {
        (self.state, self.credit, self.read_since_renewal) = (State::Ended, 0, 0);
        self.account.resize(Need::Transfer, 0, self.unread.saturating_sub(LEAST_WINDOW))
    }

    /// Notes that the reader has found no data.
    pub(super) const fn note_wait(&mut self) {
        self.read_since_wait = 0;
    }

    /// Admits announced data, if the peer has the credit for it.
    pub(super) fn admit(&mut self, bytes: usize) -> io::Result<()> {
        self.spend(bytes)?;
        self.unread += bytes;
        if self.state == State::Resting {
            self.state = State::Flowing;
        }
        Ok(())
    }

    fn spend(&mut self, bytes: usize) -> io::Result<()> {
        let exceeded = || {
            io::Error::new(io::ErrorKind::InvalidData, "the peer sent more data than the tunnel's flow control allows")
        };
        self.credit = self.credit.checked_sub(bytes).ok_or_else(exceeded)?;
        Ok(())
    }

    fn renew(&mut self, need: Need, wanted: usize) -> usize {
        let held = self.credit + self.unread;
        let above_least = |bytes: usize| bytes.saturating_sub(LEAST_WINDOW);
        self.size = LEAST_WINDOW + self.account.resize(need, above_least(wanted), above_least(held));
        let granted = self.size.saturating_sub(held);
        self.credit += granted;
        self.read_since_renewal = 0;
        granted
    }
}
