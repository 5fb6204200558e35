//! A tap between two nodes, which records all bytes and can change them.

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::*;
use crate::tunnel::secure::MAX_PLAIN;

/// A part of a stream: 0 is the clear header, 1 the handshake, and records follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct At {
    /// Whether the initiator sent it.
    pub(super) out: bool,
    pub(super) part: usize,
}

/// Returns the replacement of a part, in pieces. An empty piece ends the direction.
type Edit = Box<dyn Fn(At, Vec<u8>) -> Vec<Vec<u8>> + Send + Sync>;

pub(super) struct Tap {
    edit: Edit,
    tape: Mutex<Vec<(At, Vec<u8>)>>,
}

impl Tap {
    pub(super) fn new(edit: impl Fn(At, Vec<u8>) -> Vec<Vec<u8>> + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { edit: Box::new(edit), tape: Mutex::default() })
    }

    /// Records all bytes and changes nothing.
    pub(super) fn listening() -> Arc<Self> {
        Self::new(|_, part| vec![part])
    }

    /// Returns the bytes that have passed in one direction.
    pub(super) fn passed(&self, out: bool) -> Vec<u8> {
        let tape = self.tape.lock().unwrap();
        tape.iter().filter(|(at, _)| at.out == out).flat_map(|(_, part)| part.clone()).collect()
    }

    /// Connects an initiator's stream to the tap, and returns the responder's end.
    pub(super) fn through(self: Arc<Self>, initiator: DuplexStream) -> DuplexStream {
        let (local, responder) = duplex(PIPE);
        tokio::spawn(async move {
            let (mut from_initiator, mut to_initiator) = tokio::io::split(initiator);
            let (mut from_responder, mut to_responder) = tokio::io::split(local);
            let out = self.pass(true, &mut from_initiator, &mut to_responder);
            let back = self.pass(false, &mut from_responder, &mut to_initiator);
            let _ = tokio::join!(out, back);
        });
        responder
    }

    async fn pass(
        &self,
        out: bool,
        from: &mut (impl AsyncRead + Unpin),
        to: &mut (impl AsyncWrite + Unpin),
    ) -> std::io::Result<()> {
        for part in usize::from(!out).. {
            let bytes = read_part(part, from).await;
            if bytes.is_empty() {
                break;
            }
            let at = At { out, part };
            self.tape.lock().unwrap().push((at, bytes.clone()));
            for piece in (self.edit)(at, bytes) {
                if piece.is_empty() {
                    return to.shutdown().await;
                }
                to.write_all(&piece).await?;
            }
        }
        to.shutdown().await
    }
}

/// Reads the next part; if the stream ends first, returns the bytes before its end.
async fn read_part(part: usize, from: &mut (impl AsyncRead + Unpin)) -> Vec<u8> {
    let mut bytes = Vec::new();
    let length = match part {
        0 => 22,
        1 => 48,
        _ => {
            from.take(2).read_to_end(&mut bytes).await.unwrap();
            let Ok(length) = <[u8; 2]>::try_from(bytes.as_slice()) else { return bytes };
            let length = u16::from_be_bytes(length);
            if usize::from(length) < MAX_PLAIN { length } else { length - MAX_PLAIN as u16 + 1 }
        }
    };
    from.take(u64::from(length)).read_to_end(&mut bytes).await.unwrap();
    bytes
}
