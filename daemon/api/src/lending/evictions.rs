//! The calls with which the owner of this machine stops other nodes' workloads, and lets them return.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Command, Managers};
use daemon_http::{
    body::{Json, Path},
    problem::Problem,
};
use futures::future::join_all;
use rear_proto::{Code, Refusal};

use crate::{
    State,
    answer::Answer,
    schema::{EvictBody, Eviction, RunningWorkload},
};

/// A shorter prefix of an id could be a mistyped name.
const SHORTEST_ID: usize = 8;

/// The words by which a user can refer to a workload.
struct Label<'a> {
    owner: &'a str,
    name: &'a str,
    id: String,
}

pub(crate) async fn list(state: State) -> Answer<Vec<Eviction>> {
    Ok(axum::Json(all(&state).await?))
}

pub(crate) async fn evict(state: State, Json(body): Json<EvictBody>) -> Answer<Vec<Eviction>> {
    let mut guests = state.0.agent.read(daemon_views::ps::here).await?;
    guests.retain(|guest| !guest.own);
    let chosen = select(guests, &body.workload, |guest| Label {
        owner: &guest.owner,
        name: &guest.name,
        id: guest.contract.map(|id| id.to_string()).unwrap_or_default(),
    })?;
    if !chosen.is_empty() {
        check_data(&state, &chosen).await?;
        return Ok(axum::Json(stop(&state, chosen, body.reason).await?));
    }
    let earlier = named(&state, &body.workload).await?;
    if earlier.is_empty() {
        return Err(Problem::not_found(format!(
            "this machine hosts no workload named '{}' for another node: use the full name that `tombolo ps` shows. \
             To stop your own workloads, use `tombolo stop`",
            body.workload
        )));
    }
    Ok(axum::Json(earlier))
}

pub(crate) async fn undo(state: State, Path(name): Path<String>) -> Answer<Vec<Eviction>> {
    let chosen = named(&state, &name).await?;
    if chosen.is_empty() {
        return Err(Problem::not_found(format!("no workload '{name}' has been evicted: see `tombolo evict --list`")));
    }
    for &Eviction { id, .. } in &chosen {
        state.0.agent.command(Command::UndoEviction(id)).await?;
    }
    Ok(axum::Json(chosen))
}

/// Evicts the workloads of a contract or an allocation, if it is part of a loan and has any.
pub(crate) async fn evict_borrower(state: &State, id: [u8; 16]) -> Result<Option<Vec<Eviction>>, Problem> {
    let borrowed = move |managers: &Managers, now| {
        let sale = managers
            .rear
            .guests()
            .find(|sale| sale.id.0 == id || sale.contract.is_some_and(|contract| contract.0 == id))?;
        let mut rows = daemon_views::ps::here(managers, now);
        rows.retain(|row| row.allocation == Some(sale.id));
        (sale.share()?.is_loan && !rows.is_empty()).then_some(rows)
    };
    let Some(rows) = state.0.agent.read(borrowed).await? else { return Ok(None) };
    stop(state, rows, None).await.map(Some)
}

/// Refuses an eviction that would delete volumes.
async fn check_data(state: &State, workloads: &[RunningWorkload]) -> Result<(), Problem> {
    let ids: BTreeSet<_> = workloads.iter().filter_map(|workload| workload.allocation).collect();
    let endangered = move |managers: &Managers, _| {
        managers
            .vfabric
            .provider()
            .with_data()
            .find(|replica| ids.contains(&replica.allocation) && !managers.rear.keeps_data(&replica.allocation))
    };
    let Some(instance) = state.0.agent.read(endangered).await? else { return Ok(()) };
    let text = format!(
        "stopping workload '{}' would delete its data, because rear.keep-data is 0s: raise that setting, and restart the node",
        instance.workload
    );
    Err(Refusal::new(Code::Closed, text).into())
}

/// Evicts workloads all at once, so that they stop in their order, and waits for their end.
async fn stop(
    state: &State,
    workloads: Vec<RunningWorkload>,
    reason: Option<String>,
) -> Result<Vec<Eviction>, Problem> {
    let workloads = state.0.agent.read(move |managers, _| as_services(managers, workloads)).await?;
    let by_allocation: BTreeMap<_, _> =
        workloads.iter().filter_map(|workload| Some((workload.allocation?, workload.clone()))).collect();
    let calls = by_allocation.into_iter().map(|(allocation, RunningWorkload { owner, name, .. })| {
        let reason = reason.clone();
        state.0.agent.command(Command::Evict { allocation, owner, name, reason })
    });
    // A replica may have left meanwhile, through the eviction of another one.
    let mut refusals: Vec<_> = join_all(calls).await.into_iter().filter_map(Result::err).collect();
    let mut evicted = all(state).await?;
    evicted.retain(|eviction| {
        workloads.iter().any(|workload| workload.owner == eviction.owner && workload.name == eviction.name)
    });
    refusals.retain(|refusal| refusal.code() != Code::NotFound || evicted.is_empty());
    refusals.pop().map_or(Ok(evicted), |refusal| Err(refusal.into()))
}

/// Names each replica after its service if it has siblings here, because its eviction stops them too.
fn as_services(managers: &Managers, mut workloads: Vec<RunningWorkload>) -> Vec<RunningWorkload> {
    for row in &mut workloads {
        let key = row.allocation.and_then(|id| managers.rear.allocation(&id)?.workload);
        let is_replica =
            |allocation: &&rear::Allocation| allocation.workload == key && allocation.status != rear::Status::Kept;
        if key.is_some() && managers.rear.living().filter(is_replica).count() > 1 {
            row.name = daemon_views::ps::name(row.application.as_deref(), without_number(&row.workload));
        }
    }
    workloads
}

/// Removes the number from the name of a replica.
fn without_number(name: &str) -> &str {
    name.rsplit_once('-').filter(|(_, number)| number.parse::<u32>().is_ok()).map_or(name, |(stem, _)| stem)
}

async fn all(state: &State) -> Result<Vec<Eviction>, Problem> {
    let read = |managers: &Managers, _| managers.rear.evictions().map(Eviction::from).collect::<Vec<_>>();
    let mut evictions = state.0.agent.read(read).await?;
    evictions.sort_by_key(|eviction| eviction.since);
    Ok(evictions)
}

async fn named(state: &State, wanted: &str) -> Result<Vec<Eviction>, Problem> {
    select(all(state).await?, wanted, |row| Label { owner: &row.owner, name: &row.name, id: row.id.to_string() })
}

/// Returns the rows of the workload or application that a user means.
fn select<T>(mut rows: Vec<T>, wanted: &str, label: fn(&T) -> Label<'_>) -> Result<Vec<T>, Problem> {
    let is_exact = rows.iter().any(|row| label(row).matches(wanted));
    rows.retain(|row| if is_exact { label(row) } else { label(row).of_service() }.matches(wanted));
    let names: BTreeSet<_> = rows.iter().map(label).map(|label| (label.owner, label.name)).collect();
    let owners: BTreeSet<_> = names.iter().map(|(owner, _)| owner).collect();
    if owners.len() > 1 || names.len() < rows.len() {
        let choices: Vec<_> = rows
            .iter()
            .map(label)
            .map(|label| format!("{}/{} (id {:.12})", label.owner, label.name, label.id))
            .collect();
        return Err(Problem::malformed(format!(
            "'{wanted}' is ambiguous: use one of these names or ids: {}",
            choices.join(", ")
        )));
    }
    Ok(rows)
}

impl Label<'_> {
    /// Returns the label of the service, if this is one of several replicas.
    fn of_service(self) -> Self {
        Self { name: if self.name.contains('/') { without_number(self.name) } else { self.name }, ..self }
    }

    fn matches(&self, wanted: &str) -> bool {
        let application = self.name.rsplit_once('/').map(|(application, _)| application);
        let is_name = |text| text == self.name || Some(text) == application;
        is_name(wanted)
            || wanted.split_once('/').is_some_and(|(owner, rest)| owner == self.owner && is_name(rest))
            || wanted.len() >= SHORTEST_ID && self.id.starts_with(wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(wanted: &str) -> Option<usize> {
        let rows = vec![
            ["mira", "shop/web", "11111111a"],
            ["mira", "shop/db", "22222222a"],
            ["carla", "shop/web", "33333333a"],
            ["carla", "web", "44444444a"],
            ["carla", "web", "55555555a"],
            ["dana", "blog/front-1", "66666666a"],
            ["dana", "blog/front-2", "77777777a"],
            ["dana", "run-1", "88888888a"],
        ];
        select(rows, wanted, |[owner, name, id]| Label { owner, name, id: (*id).to_owned() })
            .ok()
            .map(|rows| rows.len())
    }

    #[test]
    fn a_name_never_selects_more_than_one_application() {
        assert_eq!(["shop/db", "carla/shop/web", "44444444", "mira/shop"].map(count), [1, 1, 1, 2].map(Some));
        assert_eq!(["shop", "shop/web", "carla/web"].map(count), [None; 3]);
        assert_eq!(["", "mira", "mira/", "sho", "4"].map(count), [Some(0); 5]);
    }

    #[test]
    fn name_of_a_service_selects_its_replicas() {
        assert_eq!(["blog/front", "dana/blog/front", "blog/front-2", "run"].map(count), [2, 2, 1, 0].map(Some));
    }
}
