//! Names the nodes whose version can't work with this one, wherever a call would otherwise only find them unreachable.

use daemon_http::problem::Problem;
use daemon_views::{
    report::Report,
    versions::{self, OtherVersions},
};
use kernel::{IntentId, NodeId};
use rear_proto::{Code, Refusal};

use crate::{State, schema::IncompatiblePeer};

/// Returns the versions that this node has met, and those of partners in its supernode's report.
pub(crate) fn known(state: &State, report: Option<&Report>) -> OtherVersions {
    let met = state.0.surroundings.iter().flat_map(|surroundings| surroundings.net.other_versions());
    report.into_iter().flat_map(|report| versions::of_partners(&report.partners)).chain(met).collect()
}

/// Returns the incompatible nodes on which an intent depends. If it `seeks_place`, any of them could have had room for it.
pub(crate) async fn of_intent(
    state: &State,
    id: IntentId,
    seeks_place: bool,
) -> Result<Vec<IncompatiblePeer>, Problem> {
    let known = known(state, crate::supernode::report(state).await.as_ref());
    if known.is_empty() {
        return Ok(Vec::new());
    }
    let mut peers = state
        .0
        .agent
        .read(move |managers, now| versions::peers(managers, now, &known, managers.orchestrator.intent(&id).as_slice()))
        .await?;
    if !seeks_place || peers.iter().any(|peer| !peer.intents.is_empty()) {
        peers.retain(|peer| !peer.intents.is_empty());
    }
    Ok(peers)
}

/// Replaces the error of a call that had to reach a node, if that node's version is the cause.
pub(crate) fn blame(state: &State, node: NodeId, name: &str, error: Problem) -> Problem {
    match known(state, None).get(&node) {
        Some(other) => Refusal::new(Code::UnsupportedVersion, other.sentence(name)).into(),
        None => error,
    }
}
