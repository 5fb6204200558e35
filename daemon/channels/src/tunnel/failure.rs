//! Why a stream between the two ends of a contract failed.

use std::io;

use rear_proto::{Code, Refusal, local::Side, wire::codec::DecodeError};

/// Why a stream failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// The contract has ended, or was never known.
    #[error("there is no tunnel for this contract and peer: the contract has ended, or is not known yet")]
    NoRouter,
    /// No route to the remote end at the moment.
    #[error("{0}")]
    Unreachable(String),
    /// The remote end closed the stream before it sent anything.
    #[error(
        "the remote end closed the stream without a response: it does not know this contract, has suspended your access, \
         or has too many streams"
    )]
    ClosedEarly(#[source] io::Error),
    /// The stream doesn't begin with the tunnel's magic bytes.
    #[error("the remote end opened a stream without a valid tunnel header")]
    BadMagic,
    /// This node doesn't support the stream's version.
    #[error(
        "the remote end uses version {0} of the tunnel protocol, which is not supported: run the same Tombolo version \
         on both nodes"
    )]
    Version(u16),
    /// The other end does not have the key that the contract names.
    #[error("the remote end does not have the contract's key")]
    Unauthenticated,
    /// A message is longer than allowed.
    #[error("a message of {size} bytes exceeds the limit of {limit}")]
    TooLarge {
        /// Its length in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// A message can't be decoded.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The other end sent a message that doesn't belong at this point of the protocol.
    #[error("unexpected message from the remote end")]
    Unexpected,
    /// The contract has reached its limit of open connections at one of its ends.
    #[error(
        "the contract has reached the {}'s limit of {limit} open connections: raise 'network.streams-per-contract' on that node",
        match side { Side::Consumer => "borrower", Side::Provider => "provider" }
    )]
    Full {
        /// The end.
        side: Side,
        /// Its limit.
        limit: u32,
    },
    /// There are too many streams, of this contract or to this peer.
    #[error("too many streams are open between the nodes")]
    Busy,
    /// The stream broke, was cut short, or was tampered with.
    #[error("the stream failed: {0}")]
    Broken(#[from] io::Error),
    /// The time limit was exceeded.
    #[error("timed out")]
    Timeout,
    /// The remote end, or this one, refused the request.
    #[error("{0}")]
    Refused(Refusal),
}

impl From<tokio::time::error::Elapsed> for Failure {
    fn from(_: tokio::time::error::Elapsed) -> Self {
        Self::Timeout
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        let code = match &failure {
            Failure::Refused(refusal) => return refusal.clone(),
            Failure::NoRouter => Code::Closed,
            Failure::Unreachable(_) | Failure::ClosedEarly(_) | Failure::Unauthenticated => Code::Unavailable,
            Failure::Version(_) => Code::UnsupportedVersion,
            Failure::TooLarge { .. } => Code::TooLarge,
            Failure::BadMagic | Failure::Malformed(_) | Failure::Unexpected => Code::Malformed,
            Failure::Busy | Failure::Full { .. } => Code::Overloaded,
            // The remote end may have acted on the request, so this counts as a timeout.
            Failure::Broken(_) | Failure::Timeout => Code::Timeout,
        };
        Self::new(code, failure.to_string())
    }
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Broken(error) => error,
            other => Self::new(io::ErrorKind::ConnectionRefused, other.to_string()),
        }
    }
}
