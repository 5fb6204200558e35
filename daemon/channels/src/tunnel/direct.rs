//! Streams without a relay, whose data only the transport encrypts.
//!
//! A hop consists of two nodes and their contract. If both ends of a stream are at the same hop, nobody is between them. They compare
//! that in encrypted messages, which no relay can forge.

use kernel::Key;
use tokio::time::timeout;

use super::{
    TunnelState,
    failure::Failure,
    limits::TRANSFER_TIMEOUT,
    messages::{self, Answer, Opening, Verdict},
    metered::MeteredStream,
    router::Router,
    secure::Secure,
};

/// Returns the name of a router's hop, which tells a node at another hop nothing; `None` if its data must be encrypted anyway.
pub(super) fn hop(state: &TunnelState, router: &Router) -> Option<Key> {
    let mut nodes = [state.environment.authenticated_as()?, router.peer];
    nodes.sort_unstable();
    Some(Key::derive("hop of a stream 1", &[router.contract.as_bytes(), nodes[0].as_bytes(), nodes[1].as_bytes()]))
}

/// Lets the responder's stream take plain records, if the initiator has named the same hop.
pub(super) fn compare(state: &TunnelState, router: &Router, opening: &Opening, stream: &mut Secure<MeteredStream>) {
    if hop(state, router).is_some_and(|hop| opening.hop == Some(hop)) {
        stream.accept_plain();
    }
}

/// Accepts a stream for bulk data. Both ends send plain records from then on, if it is direct.
pub(super) async fn accept(state: &TunnelState, stream: &mut Secure<MeteredStream>) -> Result<(), Failure> {
    let answer = Answer::new(Verdict::Go, state.environment.run_number());
    let is_direct = stream.accepts_plain();
    timeout(TRANSFER_TIMEOUT, messages::send(stream, &Answer { is_direct, ..answer })).await??;
    if is_direct {
        stream.send_plain();
    }
    Ok(())
}
