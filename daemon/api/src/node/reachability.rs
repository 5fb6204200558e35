//! `GET /v1/reachability`: other nodes test the addresses of this one.

use agent::Managers;
use daemon_http::problem::Problem;
use futures::future::join_all;
use kernel::{NodeId, Time};

use crate::{State, answer::Answer, schema::Reachability};

/// Number of partners, and of nodes of this domain, that are asked.
const ASKED: usize = 2;

pub(crate) async fn test(state: State) -> Answer<Vec<Reachability>> {
    let here =
        state.0.surroundings.as_ref().ok_or_else(|| Problem::not_found("networking is not available on this node"))?;
    if !here.net.announces() {
        return Ok(axum::Json(Vec::new()));
    }
    let tests = state.0.agent.read(testers).await?.into_iter().map(|(node, name, only)| async move {
        let (reached, missed) = here.net.test_addresses(node, only).await?;
        Some(Reachability { node, name, reached, missed })
    });
    Ok(axum::Json(join_all(tests).await.into_iter().flatten().collect()))
}

/// Returns connected nodes with their names, and the only addresses that they may get, if there are such. Partners come first:
/// their networks are different ones.
fn testers(managers: &Managers, now: Time) -> Vec<(NodeId, Option<String>, Vec<String>)> {
    let partners = managers.federation.partners(now).filter_map(|partner| {
        let (supernode, _) = partner.supernodes.into_iter().find(|(_, connected)| *connected)?;
        Some((supernode.node, Some(partner.name), managers.federation.own_domain().outer_addresses()))
    });
    let members = managers.federation.members().filter(|member| member.connected && !member.revoked);
    partners.take(ASKED).chain(members.map(|member| (member.node, member.name, Vec::new())).take(ASKED)).collect()
}
