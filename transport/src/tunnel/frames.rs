//! The frames of a tunnel with credit. Each starts with one byte for its kind, and three for a number of bytes, big-endian.

use std::io;

/// The credit that each direction has from the start. A window is never smaller, so no tunnel waits for another.
pub(super) const LEAST_WINDOW: usize = 16 << 10;

const HEAD: usize = 4;

/// The start of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Frame {
    /// So many bytes of data follow.
    Data(usize),
    /// The other side may send so many more.
    Credit(usize),
    /// This side is idle, and gives so much credit back.
    Returned(usize),
    /// No more data follows. The stream below stays open, for the credit of the other direction.
    End,
}

impl Frame {
    /// The largest number in a frame.
    pub(super) const MOST: usize = (1 << 24) - 1;

    pub(super) const fn encode(self) -> [u8; HEAD] {
        let (kind, bytes) = match self {
            Self::Data(bytes) => (0, bytes),
            Self::Credit(bytes) => (1, bytes),
            Self::Returned(bytes) => (2, bytes),
            Self::End => (3, 0),
        };
        let [.., high, middle, low] = bytes.to_be_bytes();
        [kind, high, middle, low]
    }

    fn decode([kind, high, middle, low]: [u8; HEAD]) -> io::Result<Self> {
        let bytes = u32::from_be_bytes([0, high, middle, low]) as usize;
        match kind {
            0 => Ok(Self::Data(bytes)),
            1 => Ok(Self::Credit(bytes)),
            2 => Ok(Self::Returned(bytes)),
            3 => Ok(Self::End),
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, "the peer sent an unknown frame type")),
        }
    }
}

/// A part of a stream of frames.
pub(super) enum Part<'a> {
    Head(Frame),
    Data(&'a [u8]),
}

/// Splits a stream into its parts, wherever its pieces end.
#[derive(Default)]
pub(super) struct Splitter {
    head: [u8; HEAD],
    filled: usize,
    /// Bytes of the current frame's data that are still to come.
    data: usize,
}

impl Splitter {
    /// Takes the next part from the front of a piece; `None` if the piece is used up.
    pub(super) fn next<'a>(&mut self, piece: &mut &'a [u8]) -> io::Result<Option<Part<'a>>> {
        let wanted = if self.data > 0 { self.data } else { HEAD - self.filled };
        let (taken, rest) = piece.split_at(wanted.min(piece.len()));
        *piece = rest;
        if self.data > 0 {
            self.data -= taken.len();
            return Ok((!taken.is_empty()).then_some(Part::Data(taken)));
        }
        self.head[self.filled..][..taken.len()].copy_from_slice(taken);
        self.filled += taken.len();
        if self.filled < HEAD {
            return Ok(None);
        }
        self.filled = 0;
        let frame = Frame::decode(self.head)?;
        if let Frame::Data(bytes) = frame {
            self.data = bytes;
        }
        Ok(Some(Part::Head(frame)))
    }
}
