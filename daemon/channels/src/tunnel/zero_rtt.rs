//! A request inside the first message of a handshake, with its response inside the second: one round trip instead of two.
//!
//! A relay could repeat that message, and a stolen key of the responder would reveal it later. So it carries only two requests
//! without secrets, and each router serves only one: the provider's the request for the peering, the borrower's a status that is
//! bound to that handshake. If such a stream fails, the request takes an ordinary one.

use std::sync::{
    OnceLock,
    atomic::{AtomicBool, Ordering},
};

use rear_proto::{
    fabric::{FabricRequest, FabricRequestMessage},
    wire::codec,
    workload::Status,
};
use serde::{Serialize, de::DeserializeOwned};
use snow::HandshakeState;
use tokio::io::AsyncReadExt as _;

use super::{
    failure::Failure,
    metered::MeteredStream,
    secure::{HANDSHAKE, Keys, Kind},
};

/// The use of such requests at one end of a contract.
#[derive(Default)]
pub(super) struct ZeroRtt {
    has_sent: AtomicBool,
    has_served: AtomicBool,
    /// The hash of the handshake with the request for the peering. It depends on fresh keys of both ends, so no status of an
    /// earlier run fits it.
    peering: OnceLock<Vec<u8>>,
}

impl ZeroRtt {
    /// Returns whether this end may send one, which it may only once.
    pub(super) fn claim_sending(&self) -> bool {
        !self.has_sent.swap(true, Ordering::Relaxed)
    }

    /// Returns whether this end may serve one, which it may only once.
    pub(super) fn claim_serving(&self) -> bool {
        !self.has_served.swap(true, Ordering::Relaxed)
    }

    /// Returns whether the remote end has sent one: then it is far away.
    pub(super) fn has_served(&self) -> bool {
        self.has_served.load(Ordering::Relaxed)
    }

    /// Returns whether a message is the next of the two that the start of an intent waits for.
    pub(super) fn may_carry(&self, message: &FabricRequestMessage) -> bool {
        let is_peered = self.peering.get().is_some();
        match &message.request {
            // A request for Liqo asks for more than the peering.
            FabricRequest::ResourceRequest(request) => !is_peered && request.liqo.is_none(),
            FabricRequest::Status(update) => is_peered && update.report.status == Status::Running,
            FabricRequest::Deploy(_)
            | FabricRequest::Undeploy(_)
            | FabricRequest::Logs { .. }
            | FabricRequest::Close
            | FabricRequest::Returned => false,
        }
    }

    pub(super) fn handshake(&self, keys: &Keys, initiator: bool) -> Result<HandshakeState, Failure> {
        keys.handshake(Kind::ZeroRtt, self.peering.get().map_or(&[], Vec::as_slice), initiator)
    }

    /// Notes a complete handshake; the first one is that of the peering.
    pub(super) fn complete(&self, handshake: &HandshakeState) {
        self.peering.get_or_init(|| handshake.get_handshake_hash().to_vec());
    }
}

/// Returns the next message of a handshake with a value in it, after its length.
pub(super) fn seal(handshake: &mut HandshakeState, value: &impl Serialize) -> Result<Vec<u8>, Failure> {
    let payload = codec::encode(value);
    let mut message = vec![0; HANDSHAKE + payload.len()];
    let too_large = Failure::TooLarge { size: message.len(), limit: u16::MAX.into() };
    let length = u16::try_from(message.len()).map_err(|_| too_large)?;
    handshake.write_message(&payload, &mut message).map_err(|_| Failure::Unauthenticated)?;
    Ok([&length.to_be_bytes()[..], &message].concat())
}

/// Reads the next message of a handshake, and returns the value in it.
pub(super) async fn read<T: DeserializeOwned>(
    handshake: &mut HandshakeState,
    stream: &mut MeteredStream,
) -> Result<T, Failure> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    let mut payload = vec![0; message.len()];
    let length = handshake.read_message(&message, &mut payload).map_err(|_| Failure::Unauthenticated)?;
    Ok(codec::decode(&payload[..length])?)
}
