//! A session: one stream for many requests to a peer, which saves opening a stream for each.
//!
//! ```text
//! request    id: u32  protocol: u8  length: u32  body                (numbers big-endian; at most 16 KiB)
//! response   id: u32  kind: u8      number: u32  part of the body    (in turns with the parts of others)
//! ```
//! Each node opens a session for its own requests after the second one to a peer, and closes it when it is idle. Longer requests
//! have a stream of their own (`frame.rs`). The limits are the same.
//!
//! | file | contents |
//! |---|---|
//! | `client.rs` | the sessions that this node has opened |
//! | `server.rs` | the sessions that peers have opened |

mod client;
mod server;

use std::io;

use futures::{AsyncRead, AsyncReadExt as _};

use crate::streams::Protocol;

pub(crate) use client::Sessions;
#[cfg(feature = "fuzz")]
pub(crate) use client::read_responses;
pub(crate) use server::{Admission, serve};

/// Maximum body of a request, and of one part of a response: longer ones would delay others on a slow link.
const MAX_PART: usize = 16 << 10;
/// Length of the fields before a body.
const HEADER: usize = 9;

/// The first request of a session: only tests whether the peer has room for it.
const PROBE: u8 = 0;
/// In place of a protocol: nobody waits for the response to the request with this id any more.
const CANCEL: u8 = 255;

/// The kinds of responses, with the meaning of their number.
mod kind {
    /// A part of the body; more follow. Its length.
    pub(super) const PART: u8 = 0;
    /// The last part of the body. Its length.
    pub(super) const LAST: u8 = 1;
    /// The peer is overloaded. The pause before a retry, in milliseconds.
    pub(super) const BUSY: u8 = 2;
    /// There is no response.
    pub(super) const NONE: u8 = 3;
    /// The request exceeds the peer's limit, which is the number.
    pub(super) const TOO_LARGE: u8 = 4;
}

/// The fields before a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Header {
    id: u32,
    /// The protocol of a request, or the kind of a response.
    kind: u8,
    number: u32,
}

impl Header {
    fn encode(self) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        bytes[..4].copy_from_slice(&self.id.to_be_bytes());
        bytes[4] = self.kind;
        bytes[5..].copy_from_slice(&self.number.to_be_bytes());
        bytes
    }

    async fn read(io: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut bytes = [0; HEADER];
        io.read_exact(&mut bytes).await?;
        let [i0, i1, i2, i3, kind, n0, n1, n2, n3] = bytes;
        Ok(Self { id: u32::from_be_bytes([i0, i1, i2, i3]), kind, number: u32::from_be_bytes([n0, n1, n2, n3]) })
    }
}

/// Reads a body of this length.
async fn read_body(io: &mut (impl AsyncRead + Unpin), length: u32) -> io::Result<Vec<u8>> {
    let length = usize::try_from(length).ok().filter(|length| *length <= MAX_PART);
    let mut body = vec![0; length.ok_or(io::ErrorKind::InvalidData)?];
    io.read_exact(&mut body).await?;
    Ok(body)
}

const fn number_of(protocol: Protocol) -> u8 {
    match protocol {
        Protocol::Rear => 1,
        Protocol::Federation => 2,
    }
}

const fn protocol_of(number: u8) -> Option<Protocol> {
    match number {
        1 => Some(Protocol::Rear),
        2 => Some(Protocol::Federation),
        _ => None,
    }
}
