//! The received data of a tunnel, until its reader takes it.

use std::{collections::VecDeque, io};

use tokio::io::ReadBuf;

use super::{
    frames::{Frame, Part, Splitter},
    outbound::Outbound,
    window::Window,
};

/// A piece below this size is extended, so that tiny frames don't cost more memory than their data.
const SMALL_PIECE: usize = 1024;

/// The receiving direction.
pub(super) struct Inbound {
    pub(super) window: Window,
    splitter: Splitter,
    pieces: VecDeque<Vec<u8>>,
    /// Bytes of the first piece that were read.
    start: usize,
    unread: usize,
    /// Whether no more data will come.
    pub(super) has_ended: bool,
    /// The reason, if that is not the regular end.
    error: Option<io::Error>,
}

impl Inbound {
    pub(super) fn new(window: Window) -> Self {
        let splitter = Splitter::default();
        let pieces = VecDeque::new();
        Self { window, splitter, pieces, start: 0, unread: 0, has_ended: false, error: None }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.unread == 0
    }

    /// Takes bytes of the stream below.
    pub(super) fn receive(&mut self, mut bytes: &[u8], outbound: &mut Outbound) -> io::Result<()> {
        let window = &mut self.window;
        while let Some(part) = self.splitter.next(&mut bytes)? {
            match part {
                Part::Data(data) => self.unread += keep(&mut self.pieces, data),
                Part::Head(Frame::Data(bytes)) => window.admit(bytes)?,
                Part::Head(Frame::Credit(bytes)) => outbound.add_credit(bytes),
                Part::Head(Frame::Returned(bytes)) => outbound.grant(window.take_back(bytes)?),
                Part::Head(Frame::End) => {
                    window.end();
                    self.has_ended = true;
                }
            }
        }
        Ok(())
    }

    /// Notes the end of the stream below. An error after the end of the data doesn't concern the reader.
    pub(super) fn end(&mut self, error: Option<io::Error>) {
        if !std::mem::replace(&mut self.has_ended, true) {
            self.error = error;
        }
        self.window.end();
    }

    /// Returns the result of a read after the last data.
    pub(super) fn outcome(&mut self) -> io::Result<()> {
        let Some(error) = &mut self.error else { return Ok(()) };
        let again = error.kind().into();
        Err(std::mem::replace(error, again))
    }

    /// Fills a reader's buffer, and returns the new credit for the peer.
    pub(super) fn read(&mut self, buf: &mut ReadBuf<'_>) -> usize {
        let before = buf.remaining();
        while let Some(piece) = self.pieces.front().filter(|_| buf.remaining() > 0) {
            let rest = &piece[self.start..];
            let bytes = rest.len().min(buf.remaining());
            buf.put_slice(&rest[..bytes]);
            self.start += bytes;
            if self.start == piece.len() {
                self.pieces.pop_front();
                self.start = 0;
            }
        }
        self.note_read(before - buf.remaining())
    }

    /// Drops all data, and returns the new credit for the peer.
    pub(super) fn discard(&mut self) -> usize {
        (self.pieces, self.start) = (VecDeque::new(), 0);
        self.note_read(self.unread)
    }

    fn note_read(&mut self, bytes: usize) -> usize {
        self.unread -= bytes;
        self.window.note_read(bytes)
    }
}

/// Appends data, and returns its length.
fn keep(pieces: &mut VecDeque<Vec<u8>>, data: &[u8]) -> usize {
    match pieces.back_mut() {
        Some(last) if last.len() < SMALL_PIECE => last.extend_from_slice(data),
        _ => pieces.push_back(data.to_vec()),
    }
    data.len()
}
