//! Names the paths of the traffic to an intent's replicas.

use std::collections::BTreeSet;

use agent::Managers;
use daemon_http::problem::Problem;
use kernel::ContractId;

use crate::{
    State,
    schema::{PathKind, TrafficPath},
};

/// Returns the paths of these contracts, each once. A seller that has bought the capacity itself is a supernode in between.
pub(super) async fn of(state: &State, contracts: Vec<ContractId>) -> Result<Vec<TrafficPath>, Problem> {
    let sellers = move |managers: &Managers, _| {
        let contracts = contracts.iter().filter_map(|id| managers.contract.contract(id));
        contracts.map(|contract| (contract.seller, contract.backed_by.is_some())).collect::<BTreeSet<_>>()
    };
    let connections =
        state.0.surroundings.as_ref().map(|surroundings| surroundings.net.connections()).unwrap_or_default();
    let path = |(via, is_between)| {
        let kind = if is_between { PathKind::Supernode } else { connections.with(&via)?.path() };
        Some(TrafficPath { via, kind })
    };
    Ok(state.0.agent.read(sellers).await?.into_iter().filter_map(path).collect())
}
