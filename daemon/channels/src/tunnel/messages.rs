//! The first messages on an encrypted stream: its purpose, and whether the responder accepts it.
//!
//! Each message is its length (`u32`, big-endian) and its body.

use daemon_host::frame;
use kernel::{Digest, Key};
use rear_proto::{Refusal, wire::codec};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

use super::{failure::Failure, limits::TRANSFER_TIMEOUT};

rear_proto::growing!(Opening, Answer);

/// Maximum length of an opening and of a verdict: names and a sentence, with room for later fields.
pub(super) const MAX_MESSAGE: u32 = 16 << 10;

/// The number of a node's run. No two runs of a node share one, even if an older copy of its data was restored. Streams
/// to an earlier run are dead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RunNumber(pub(super) u32);

/// The initiator's first message: the purpose of the stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(super) struct Opening {
    /// The purpose.
    pub(super) purpose: Purpose,
    /// The sender's run.
    pub(super) run_number: RunNumber,
    /// Identifies the initiator's hop, which is its connection to the next node.
    pub(super) hop: Option<Key>,
}

/// The purpose of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Purpose {
    /// One request follows, and its response.
    Fabric,
    /// After [`Verdict::Go`] the component's bytes follow, then another verdict.
    Module {
        /// SHA-256 of the component.
        digest: Digest,
        /// Its length in bytes.
        size: u64,
    },
    /// After [`Verdict::Go`] the data of a connection follows, in both directions.
    Port {
        /// The replica's name.
        workload: String,
        /// The port's number.
        port: u16,
    },
    /// From a provider: after [`Verdict::Go`] follows the list of services that a workload can open, and a new one after
    /// each change.
    Services {
        /// The replica's name.
        workload: String,
    },
    /// From a provider: after [`Verdict::Go`] the data of a connection to a service follows, in both directions.
    Service {
        /// The name of the replica that connects.
        workload: String,
        /// The service.
        to: ServicePort,
    },
    /// From a borrower: after [`Verdict::Go`] the borrower sends the names of its pods, and the provider their states.
    Pods,
    /// From a borrower: after [`Verdict::Go`] follow the changed files of a pod, then another verdict.
    Refresh {
        /// The replica's name.
        workload: String,
    },
    /// From a borrower: after [`Verdict::Go`] follows the answer to a call, and the data of the call in both directions.
    Call {
        /// The replica's name.
        workload: String,
        /// A [`PodRequest`](rear_proto::pod::PodRequest) as JSON.
        call: String,
    },
    /// After [`Verdict::Go`] another opening follows when the initiator needs the stream.
    Standby,
    /// From a provider: after [`Verdict::Go`] follow requests to the borrower's library, with their answers.
    Library {
        /// The replica's name.
        workload: String,
    },
    /// As [`Self::Port`], for the datagrams of one sender to a UDP port.
    UdpPort {
        /// The replica's name.
        workload: String,
        /// The port's number.
        port: u16,
    },
    /// As [`Self::Service`], for the datagrams of one sender to a UDP port.
    UdpService {
        /// The name of the replica that sends.
        workload: String,
        /// The service.
        to: ServicePort,
    },
    /// From a borrower: after [`Verdict::Go`] follow another verdict, and requests for the volumes of a workload, which need not run.
    Volumes {
        /// The replica's name.
        workload: String,
        /// Whether the borrower wants to write.
        write: bool,
    },
}

/// A port of a service, for a new connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServicePort {
    pub(crate) service: String,
    pub(crate) port: u16,
    /// The preferred replica, by its token.
    pub(crate) backend: Option<Key>,
}

impl Opening {
    pub(super) const fn new(purpose: Purpose, run_number: RunNumber) -> Self {
        Self { purpose, run_number, hop: None }
    }
}

/// The responder's answer to a component or a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(super) struct Answer {
    /// The answer itself.
    pub(super) verdict: Verdict,
    /// The sender's run.
    pub(super) run_number: RunNumber,
    /// Whether the responder is on the initiator's hop, so that no relay is between them.
    pub(super) is_direct: bool,
}

/// Whether the responder accepts a component or a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verdict {
    /// Accepted: the initiator may send.
    Go,
    /// The component is stored: received just now, or earlier.
    Done,
    /// Refused, with the reason.
    Refused(Refusal),
}

impl Answer {
    pub(super) const fn new(verdict: Verdict, run_number: RunNumber) -> Self {
        Self { verdict, run_number, is_direct: false }
    }
}

/// Writes one message without flushing.
pub(super) async fn write<T: Serialize>(
    stream: &mut (impl AsyncWrite + Unpin),
    value: &T,
    limit: u32,
) -> Result<(), Failure> {
    frame::write(stream, &codec::encode(value), limit).await.map_err(|error| failure_of(error, limit))
}

/// Reads one message of up to `limit` bytes.
pub(super) async fn read<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin), limit: u32) -> Result<T, Failure> {
    let body = frame::read(stream, limit).await.map_err(|error| failure_of(error, limit))?;
    Ok(codec::decode(&body.ok_or(Failure::Broken(std::io::ErrorKind::UnexpectedEof.into()))?)?)
}

fn failure_of(error: std::io::Error, limit: u32) -> Failure {
    match error.downcast() {
        Ok(frame::TooLarge(size)) => Failure::TooLarge { size, limit: limit as usize },
        Err(error) => error.into(),
    }
}

/// Sends a verdict at once.
pub(super) async fn answer(
    stream: &mut (impl AsyncWrite + Unpin),
    verdict: Verdict,
    run_number: RunNumber,
) -> Result<(), Failure> {
    send(stream, &Answer::new(verdict, run_number)).await
}

/// Sends an answer at once.
pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), answer: &Answer) -> Result<(), Failure> {
    write(stream, answer, MAX_MESSAGE).await?;
    Ok(stream.flush().await?)
}

/// Sends the final verdict and ends the stream.
pub(super) async fn close(
    stream: &mut (impl AsyncWrite + Unpin),
    verdict: Verdict,
    run_number: RunNumber,
) -> Result<(), Failure> {
    let closing = async {
        answer(stream, verdict, run_number).await?;
        Ok(stream.shutdown().await?)
    };
    timeout(TRANSFER_TIMEOUT, closing).await?
}

/// Reads a verdict; a refusal becomes an error.
pub(super) async fn verdict(stream: &mut (impl AsyncRead + Unpin)) -> Result<Verdict, Failure> {
    Ok(read_answer(stream).await?.verdict)
}

/// Reads an answer; a refusal becomes an error.
pub(super) async fn read_answer(stream: &mut (impl AsyncRead + Unpin)) -> Result<Answer, Failure> {
    match read(stream, MAX_MESSAGE).await? {
        Answer { verdict: Verdict::Refused(refusal), .. } => Err(Failure::Refused(refusal)),
        answer => Ok(answer),
    }
}
