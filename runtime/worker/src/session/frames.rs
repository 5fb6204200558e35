//! The messages between a terminal and its session. Each is a byte for its kind, its length in four bytes, and its contents.

use std::time::Duration;

/// The most bytes that are read from a terminal at once.
pub const MAX_PIECE: usize = 32 << 10;
/// How often a terminal reports its position, which also shows that it is still there.
pub const HEARTBEAT: Duration = Duration::from_secs(10);
const HEADER: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// Keys for the session, or its output.
    Bytes(Vec<u8>),
    /// The size of the user's terminal.
    Size { columns: u16, rows: u16 },
    /// The message with which a terminal attaches, after its size: how much of the output it has got, unless it is new.
    Hello(Option<u64>),
    /// A position in the output. The session says where it continues after it has redrawn the screen, and the terminal
    /// regularly says how far it has got.
    Position(u64),
    /// The last message of a connection.
    End(Ending),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The shell has exited.
    Exited,
    /// The job was stopped, by its user or by its provider.
    Stopped,
    /// Another terminal has attached.
    Replaced,
    /// The user has exited, but left her programs running.
    Left,
}

/// Collects the pieces of a stream, and returns its whole frames.
#[derive(Debug, Default)]
pub struct Decoder(Vec<u8>);

impl Frame {
    pub fn encode(&self) -> Vec<u8> {
        let (kind, contents) = match self {
            Self::Bytes(bytes) => (0, bytes.clone()),
            Self::Size { columns, rows } => (1, [columns.to_be_bytes(), rows.to_be_bytes()].concat()),
            Self::End(Ending::Exited) => (2, Vec::new()),
            Self::End(Ending::Stopped) => (3, Vec::new()),
            Self::End(Ending::Replaced) => (4, Vec::new()),
            Self::End(Ending::Left) => (7, Vec::new()),
            Self::Hello(None) => (5, Vec::new()),
            Self::Hello(Some(position)) => (5, position.to_be_bytes().into()),
            Self::Position(position) => (6, position.to_be_bytes().into()),
        };
        let length = u32::try_from(contents.len()).unwrap_or(u32::MAX);
        [&[kind], &length.to_be_bytes()[..], &contents].concat()
    }

    /// Returns `None` for a kind that a later version has added.
    fn decode(kind: u8, contents: &[u8]) -> Option<Self> {
        match (kind, contents) {
            (0, _) => Some(Self::Bytes(contents.to_vec())),
            (1, &[a, b, c, d]) => {
                Some(Self::Size { columns: u16::from_be_bytes([a, b]), rows: u16::from_be_bytes([c, d]) })
            }
            (2, _) => Some(Self::End(Ending::Exited)),
            (3, _) => Some(Self::End(Ending::Stopped)),
            (4, _) => Some(Self::End(Ending::Replaced)),
            (5, _) => Some(Self::Hello(contents.try_into().ok().map(u64::from_be_bytes))),
            (6, _) => contents.try_into().ok().map(u64::from_be_bytes).map(Self::Position),
            (7, _) => Some(Self::End(Ending::Left)),
            _ => None,
        }
    }
}

impl Decoder {
    /// Returns the frames that a piece completes.
    ///
    /// # Errors
    /// If the stream announces a frame that no session sends.
    pub fn push(&mut self, piece: &[u8]) -> std::io::Result<Vec<Frame>> {
        self.0.extend(piece);
        let mut frames = Vec::new();
        while let Some(&[kind, a, b, c, d]) = self.0.first_chunk::<HEADER>() {
            let length = u32::from_be_bytes([a, b, c, d]) as usize;
            if length > MAX_PIECE {
                return Err(std::io::Error::other("the other end is no shell session"));
            }
            let Some(contents) = self.0.get(HEADER..HEADER + length) else { break };
            frames.extend(Frame::decode(kind, contents));
            self.0.drain(..HEADER + length);
        }
        Ok(frames)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_survive_any_division_of_their_stream() {
        let frames = [
            Frame::Bytes(b"ls\r".to_vec()),
            Frame::Size { columns: 300, rows: 2 },
            Frame::Hello(None),
            Frame::Hello(Some(7)),
            Frame::Position(1 << 40),
            Frame::End(Ending::Stopped),
            Frame::End(Ending::Left),
        ];
        let stream: Vec<_> = frames.iter().flat_map(Frame::encode).collect();
        for size in 1..=stream.len() {
            let mut decoder = Decoder::default();
            let decoded: Vec<_> = stream.chunks(size).flat_map(|piece| decoder.push(piece).unwrap()).collect();
            assert_eq!(decoded, frames);
        }
        assert!(Decoder::default().push(b"OCI runtime exec failed").is_err());
    }
}
