//! Identifies the instance of a node at the other end of a connection.
//!
//! An instance lasts from a node's start to its end. When a node restarts quickly, its new instance connects while
//! connections of the old one still look open. When a copied data directory runs beside the original, two instances use
//! the same key. Only a running instance responds, which distinguishes the two cases, so this node sends a query over
//! each connection of the peer:
//!
//! ```text
//! /tombolo/3/life     query for the instance                 ──►  ◄── the instance that responds
//!                     report of a duplicate, its address,
//!                     and whether the receiver is refused    ──►  ◄── the instance that responds
//! ```

use std::str;

use futures::AsyncWriteExt as _;
use kernel::Span;
use tokio::{sync::oneshot, time::timeout};

use crate::{
    frame::{self, FrameError},
    peer_stream::{PeerStream, is_unsupported},
    streams::{OpenError, Outgoing},
};

/// Longest address in a message.
const LONGEST: usize = 256;
/// Encoded size of an instance.
const LIFE: usize = 17;
/// Longest message.
const MESSAGE: usize = 1 + LIFE + LONGEST;

/// One instance of a node. Of two with the same key, the lesser is older, and peers accept it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeInstance {
    /// Start time, in any unit that increases with each start of the node.
    pub started: u64,
    /// A random number.
    pub nonce: u64,
}

/// An instance, and whether it was refused before in favour of an older one. If so, it loses against any other: the
/// older one may restart, and its new instance would then be younger.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InstanceStatus {
    pub(crate) was_refused: bool,
    pub(crate) instance: NodeInstance,
}

/// A message about instances.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Message {
    /// Asks which instance responds.
    Query,
    /// Reports another instance with the receiver's key.
    Duplicate {
        /// Whether the sender refuses the receiver and accepts the other instance.
        refused: bool,
        /// Address of the other instance, as the sender sees it.
        address: String,
    },
}

impl InstanceStatus {
    pub(crate) fn encode(self) -> Vec<u8> {
        [&[u8::from(self.was_refused)][..], &self.instance.started.to_be_bytes(), &self.instance.nonce.to_be_bytes()]
            .concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (flag, rest) = bytes.split_first()?;
        let (started, rest) = rest.split_first_chunk()?;
        let (nonce, _) = rest.split_first_chunk()?;
        let instance = NodeInstance { started: u64::from_be_bytes(*started), nonce: u64::from_be_bytes(*nonce) };
        Some(Self { was_refused: *flag != 0, instance })
    }
}

impl Message {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Query => vec![0],
            Self::Duplicate { refused, address } => {
                let kind = if *refused { 2 } else { 1 };
                let address = if address.len() <= LONGEST { address.as_str() } else { "" };
                [&[kind], address.as_bytes()].concat()
            }
        }
    }

    /// Decodes a message. Unknown kinds count as queries, since all kinds have the same response.
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        match bytes.split_first() {
            Some((kind @ (1 | 2), address)) => {
                let address = str::from_utf8(address).unwrap_or_default();
                let address = address.chars().filter(|character| !character.is_control()).collect();
                Self::Duplicate { refused: *kind == 2, address }
            }
            Some(_) | None => Self::Query,
        }
    }
}

/// Result of a message to an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    /// This instance responded.
    Instance(InstanceStatus),
    /// The peer speaks another protocol.
    Unknown,
    /// No response.
    Silence,
}

/// Sends a message over a stream that is being opened, and returns which instance responds.
pub(crate) async fn query(opened: oneshot::Receiver<Result<Outgoing, OpenError>>, message: Message) -> Answer {
    let mut outgoing = match opened.await {
        Ok(Ok(outgoing)) => outgoing,
        Ok(Err(OpenError::Unsupported(_))) => return Answer::Unknown,
        Ok(Err(_)) | Err(_) => return Answer::Silence,
    };
    let exchange = async {
        frame::write(&mut outgoing.stream, &message.encode()).await.ok()?;
        outgoing.stream.close().await.ok()?;
        Some(frame::read(&mut outgoing.stream, MESSAGE).await)
    };
    match exchange.await {
        Some(Ok(response)) => InstanceStatus::decode(&response).map_or(Answer::Silence, Answer::Instance),
        Some(Err(FrameError::Broken(error))) if is_unsupported(&error) => Answer::Unknown,
        Some(Err(_)) | None => Answer::Silence,
    }
}

/// Responds over a stream that a peer has opened, and returns the peer's message.
pub(crate) async fn answer(mut stream: PeerStream, own: InstanceStatus, within: Span) -> Option<Message> {
    let exchange = async {
        let message = frame::read(&mut stream, MESSAGE).await.ok()?;
        frame::write(&mut stream, &own.encode()).await.ok()?;
        stream.close().await.ok()?;
        Some(Message::decode(&message))
    };
    timeout(within.to_std(), exchange).await.ok()?
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const fn status(was_refused: bool, started: u64, nonce: u64) -> InstanceStatus {
        InstanceStatus { was_refused, instance: NodeInstance { started, nonce } }
    }

    #[test]
    fn older_instance_wins_unless_refused_before() {
        let mut instances = [status(true, 1, 1), status(false, 3, 1), status(false, 2, 9), status(false, 2, 8)];
        instances.sort();
        assert_eq!(instances, [status(false, 2, 8), status(false, 2, 9), status(false, 3, 1), status(true, 1, 1)]);
    }

    #[test]
    fn an_address_that_is_too_long_is_left_out() {
        let long = Message::Duplicate { refused: true, address: "x".repeat(LONGEST + 1) };
        assert_eq!(Message::decode(&long.encode()), Message::Duplicate { refused: true, address: String::new() });
    }

    proptest! {
        #[test]
        fn instance_messages_round_trip(was_refused: bool, refused: bool, started: u64, nonce: u64, port: u16) {
            let own = status(was_refused, started, nonce);
            prop_assert_eq!(InstanceStatus::decode(&own.encode()), Some(own));
            let twin = Message::Duplicate { refused, address: format!("/ip4/10.0.0.1/tcp/{port}") };
            prop_assert_eq!(Message::decode(&twin.encode()), twin);
        }

        #[test]
        fn any_bytes_are_read(bytes: Vec<u8>) {
            Message::decode(&bytes);
            InstanceStatus::decode(&bytes);
        }
    }
}
