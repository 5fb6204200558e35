//! The data and the frames that a tunnel sends.

use std::{
    io,
    mem::take,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::time::{Sleep, sleep};

use super::{
    Group,
    frames::{Frame, LEAST_WINDOW},
    turns::SendTurn,
};
use crate::carrier::ByteStream;

/// The most data of one write, which waits here while the stream below is busy: the largest record of a contract, with its head.
const LARGEST_WRITE: usize = 33 << 10;
/// After one or two such intervals without data, a tunnel returns its credit, so that busy ones can have it.
pub(super) const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// The sending direction.
#[derive(Default)]
pub(super) struct Outbound {
    credit: usize,
    turn: Option<SendTurn>,
    /// Bytes for the stream below, and how many of them it has taken.
    bytes: Vec<u8>,
    start: usize,
    /// Whether the stream below has yet to flush any bytes; whether the writer waits for them.
    is_unflushed: bool,
    has_data: bool,
    /// Credit to grant and to return in the next frames.
    granted: usize,
    returned: usize,
    /// Data since credit was last returned; and at the start of the current interval, with its timer.
    written: usize,
    idle: Option<(usize, Pin<Box<Sleep>>)>,
    state: State,
    failure: Option<io::ErrorKind>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    Open,
    /// The writer has shut the tunnel down.
    Ending,
    /// The last frame with data is followed by `End`.
    Ended,
    /// The stream below is closed.
    Closed,
}

impl Outbound {
    pub(super) fn new(turn: Option<SendTurn>) -> Self {
        Self { credit: LEAST_WINDOW, turn, ..Self::default() }
    }

    pub(super) const fn join(&mut self, group: Group) {
        if let Some(turn) = &mut self.turn {
            turn.group = group;
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.state == State::Open
    }

    /// Returns whether nothing of the writer waits for the stream below.
    pub(super) fn is_sent(&self) -> bool {
        self.failure.is_some() || !self.has_data && self.state != State::Ending
    }

    /// Fails if data of the writer was lost.
    pub(super) fn outcome(&self) -> io::Result<()> {
        self.failure.filter(|_| self.has_data).map_or(Ok(()), |kind| Err(kind.into()))
    }

    pub(super) const fn add_credit(&mut self, bytes: usize) {
        self.credit = self.credit.saturating_add(bytes);
    }

    pub(super) fn grant(&mut self, bytes: usize) {
        self.granted = self.granted.saturating_add(bytes);
    }

    pub(super) fn end(&mut self) {
        if self.is_open() {
            self.state = State::Ending;
        }
    }

    /// Notes that nothing more can be sent.
    pub(super) fn fail(&mut self, kind: io::ErrorKind) {
        self.failure.get_or_insert(kind);
        (self.bytes, self.start, self.idle) = (Vec::new(), 0, None);
        self.turn.iter_mut().for_each(SendTurn::leave);
    }

    /// Takes data of the writer; `None` if it has to wait.
    pub(super) fn write(&mut self, data: &[u8]) -> io::Result<Option<usize>> {
        if let Some(kind) = self.failure.or((!self.is_open()).then_some(io::ErrorKind::BrokenPipe)) {
            return Err(kind.into());
        }
        let length = data.len().min(LARGEST_WRITE).min(self.credit);
        if length == 0 || !self.bytes.is_empty() {
            return Ok(data.is_empty().then_some(0));
        }
        self.queue_frames();
        self.credit -= length;
        self.bytes.extend(Frame::Data(length).encode());
        self.bytes.extend_from_slice(&data[..length]);
        self.written = self.written.saturating_add(length);
        self.has_data = true;
        Ok(Some(length))
    }

    /// Passes as much as possible to the stream below, and closes that when neither direction needs it any more.
    pub(super) fn send(&mut self, stream: &mut dyn ByteStream, has_peer_ended: bool, cx: &mut Context<'_>) {
        if self.failure.is_none()
            && self.state != State::Closed
            && let Poll::Ready(Err(error)) = self.poll_send(stream, has_peer_ended, cx)
        {
            self.fail(error.kind());
        }
    }

    fn poll_send(
        &mut self,
        stream: &mut dyn ByteStream,
        has_peer_ended: bool,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        self.watch_idleness(cx);
        loop {
            if self.start == self.bytes.len() {
                // An idle tunnel keeps no buffer.
                (self.bytes, self.start) = (Vec::new(), 0);
                self.turn.iter_mut().for_each(SendTurn::end);
                self.queue_frames();
                if self.bytes.is_empty() {
                    break;
                }
            }
            if let Some(turn) = &mut self.turn {
                ready!(turn.poll_take(self.bytes.len(), cx));
            }
            match ready!(Pin::new(&mut *stream).poll_write(cx, &self.bytes[self.start..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => (self.start, self.is_unflushed) = (self.start + sent, true),
            }
        }
        if self.is_unflushed {
            ready!(Pin::new(&mut *stream).poll_flush(cx))?;
            (self.is_unflushed, self.has_data) = (false, false);
        }
        if !self.is_open() && has_peer_ended {
            ready!(Pin::new(stream).poll_shutdown(cx))?;
            self.state = State::Closed;
        }
        Poll::Ready(Ok(()))
    }

    fn queue_frames(&mut self) {
        if self.granted > 0 {
            self.bytes.extend(Frame::Credit(take(&mut self.granted).min(Frame::MOST)).encode());
        }
        if self.returned > 0 {
            self.bytes.extend(Frame::Returned(take(&mut self.returned).min(Frame::MOST)).encode());
        }
        if self.state == State::Ending {
            self.bytes.extend(Frame::End.encode());
            self.state = State::Ended;
        }
    }

    /// Returns the credit of a tunnel that has become idle. Little data has not enlarged its window.
    fn watch_idleness(&mut self, cx: &mut Context<'_>) {
        while self.credit > LEAST_WINDOW && self.written >= LEAST_WINDOW / 2 && self.is_open() {
            let written = self.written;
            let (before, timer) = self.idle.get_or_insert_with(|| (written, Box::pin(sleep(IDLE_INTERVAL))));
            if timer.as_mut().poll(cx).is_pending() {
                return;
            }
            if *before == written {
                self.returned += self.credit - LEAST_WINDOW;
                (self.credit, self.written) = (LEAST_WINDOW, 0);
            }
            self.idle = None;
        }
    }
}
