//! Explains why an intent waits, or why it runs where it does. `remedies.rs` finds the changes that would let it run.

mod paths;
mod remedies;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use agent::{Command, CommandResponse, Managers};
use daemon_http::{body::Path, problem::Problem};
use daemon_views::{partners, providers::Names, servers, survey};
use discovery::messages::{Discovered, Why};
use kernel::{ContractId, DomainKey, IntentId, NodeId, Time};
use orchestrator::{IntentView, Need, Phase, intent::LocalBuild, view::Tie};
use rear_proto::{
    Code, Flavour, Selector,
    local::Candidate,
    selector::{Bounds, Filter},
};
use system::clock::{self, Stopwatch};

use self::remedies::{Offer, Replicas};
use crate::{
    State,
    answer::{Answer, unexpected},
    schema::{ExplainedWorkload, Explanation, FailedCondition, MatchingOffer},
    supernode,
    tables::resolve,
};

/// Maximum number of different needs for which other nodes are asked.
const MAX_SEARCHES: usize = 8;
/// Maximum number of matching offers in an explanation.
const MAX_MATCHING: usize = 3;
/// Maximum number of lost nodes in an explanation.
const MAX_LOST: usize = 2;
/// Time without a change after which an intent is not being placed.
const QUIET: Duration = Duration::from_millis(50);
/// Time after which an explanation counts although the intent keeps changing.
const PATIENCE: Duration = Duration::from_secs(1);
/// Number of offers requested from other nodes.
const REQUESTED: usize = 256;

pub(crate) async fn explain(state: State, Path(id): Path<String>) -> Answer<Explanation> {
    let id = resolve::intent(&state, &id).await?;
    // While the node tries to place the intent, it holds capacity, which seems to be taken.
    let watch = Stopwatch::start();
    loop {
        let version = state.0.seen.of(&id);
        let explanation = explain_now(&state, id).await?;
        state.0.seen.wait(&id, version, QUIET).await;
        if state.0.seen.of(&id) == version || watch.elapsed() > PATIENCE {
            return Ok(explanation);
        }
    }
}

async fn explain_now(state: &State, id: IntentId) -> Answer<Explanation> {
    let read = move |managers: &Managers, now: Time| {
        let orchestrator = &managers.orchestrator;
        Some((orchestrator.intent(&id)?, orchestrator.needs(&id), orchestrator.wait(&id, now)))
    };
    let (view, needs, wait) = state.0.agent.read(read).await?.ok_or_else(|| unknown(&id))?;
    let mut groups = Vec::<(Selector, Option<LocalBuild>, Option<Tie>, Vec<String>)>::new();
    for Need { replica, mut selector, ceiling, local_build, tie } in needs {
        // Other nodes don't learn the highest price, so only this node checks it.
        selector.filters.extend(ceiling.map(|ceiling| Filter::Price(Bounds::AtMost(ceiling))));
        match groups
            .iter_mut()
            .find(|(known, build, tied, _)| *known == selector && *build == local_build && *tied == tie)
        {
            Some((.., replicas)) => replicas.push(replica),
            None => groups.push((selector, local_build, tie, vec![replica])),
        }
    }
    let mut workloads = Vec::new();
    for (selector, local_build, tie, replicas) in groups.into_iter().take(MAX_SEARCHES) {
        let placed = view.workloads.iter().filter(|workload| replicas.contains(&workload.name));
        let nodes = placed.clone().filter_map(|workload| workload.node).collect();
        let contracts: Vec<_> = placed.clone().filter_map(|workload| workload.contract).collect();
        let paths = paths::of(state, contracts).await?;
        let places: Vec<_> = placed.map(|workload| (workload.node, workload.contract)).collect();
        let disconnected = state.0.agent.read(move |managers, _| lost_members(managers, &places)).await?;
        let explained = workload(state, selector, local_build, tie, replicas, nodes, &view).await?;
        workloads.push(ExplainedWorkload { paths, disconnected, ..explained });
    }
    // Once a provider is making room, this node's own queue no longer decides when the intent starts.
    let position = move |managers: &Managers, _| {
        managers.orchestrator.positions().remove(&id).filter(|_| !managers.orchestrator.stands_by(&id))
    };
    let position = state.0.agent.read(position).await?;
    let has_diagnosis = state.0.agent.read(move |managers, _| managers.orchestrator.has_diagnosis(&id)).await?;
    let lacks_offer = (view.tasks.is_some() || has_diagnosis) && view.refusal() == Some(Code::Unavailable);
    let seeks_place = !view.phase.has_ended() && view.workloads.iter().any(|replica| replica.node.is_none());
    let incompatible = crate::versions::of_intent(state, id, seeks_place).await?;
    let advice = if view.tasks.is_some() {
        "To change the request, delete the job and start a new one."
    } else {
        "To change the request, edit it and run `tombolo submit --replace`."
    };
    let has_remedies = workloads.iter().any(|workload| !workload.remedies.is_empty());
    Ok(axum::Json(Explanation {
        advice: has_remedies.then(|| advice.to_owned()),
        incompatible,
        id,
        phase: view.phase.into(),
        stopped: view.tasks.as_ref().is_some_and(|tasks| tasks.is_stopped),
        refusal: view.refusal().map(|code| code.name().into()),
        name: view.name,
        reason: view.standing.problem.filter(|_| lacks_offer).or(view.reason),
        waited_s: wait.map(|(waited, _)| waited.as_secs()),
        remaining_s: wait.and_then(|(_, remaining)| remaining).map(|remaining| remaining.as_secs()),
        position: position.map(daemon_views::jobs::position),
        schedules: daemon_views::tables::schedules(&view.schedules, clock::wall()),
        workloads,
    }))
}

/// Returns the members that replicas depend on, and that aren't connected. That is the seller of a replica's contract,
/// which may relay for the node that runs the replica.
fn lost_members(managers: &Managers, places: &[(Option<NodeId>, Option<ContractId>)]) -> Vec<NodeId> {
    let mut sellers = Vec::new();
    for (node, contract) in places {
        let contract = contract.and_then(|contract| managers.contract.contract(&contract));
        sellers.extend(contract.map(|contract| contract.seller).or(*node));
    }
    let lost = managers.federation.members().filter(|member| !member.connected && !member.revoked);
    lost.map(|member| member.node).filter(|node| sellers.contains(node)).collect()
}

/// Returns the remedy if this node's disk is full. It names the node, because a lab's members read it on their own machines.
fn own_disk_remedy(managers: &Managers) -> Option<String> {
    if managers.contract.has_disk_space() {
        return None;
    }
    let name = managers.federation.own_domain().display_name();
    Some(format!("free up space on the disk of {name}: run `tombolo doctor` there to see how much is needed"))
}

fn unknown(id: &IntentId) -> Problem {
    Problem::not_found(format!("there is no workload {id}"))
}

/// Searches offers for one workload of an intent.
async fn workload(
    state: &State,
    selector: Selector,
    local_build: Option<LocalBuild>,
    tie: Option<Tie>,
    replicas: Vec<String>,
    nodes: Vec<NodeId>,
    intent: &IntentView,
) -> Result<ExplainedWorkload, Problem> {
    let has_given_up =
        intent.phase == Phase::Failed && intent.workloads.iter().all(|workload| workload.cause.is_none());
    let has_ended = intent.phase.has_ended();
    let mut public = selector.clone();
    public.filters.retain(|filter| !matches!(filter, Filter::Price(_)));
    let command = Command::Discover { selector: public, k: REQUESTED, explain: true };
    let found = match state.0.agent.command(command).await? {
        CommandResponse::Discovered(found) => *found,
        other => return Err(unexpected(&other)),
    };
    let Discovered { candidates, ruled_out, .. } = found;
    let (partner_remedies, reported) = match supernode::report(state).await {
        Some(report) => (Some(report.remedies), report.providers),
        None => (None, Vec::new()),
    };
    let versions = crate::versions::known(state, None);
    let wanted = selector.clone();
    let matching = candidates.clone();
    let read = move |managers: &Managers, now: Time| {
        let own = managers.federation.status(now).map(|own| (own.node, own.domain.key));
        let latencies = managers
            .discovery
            .endpoints()
            .filter_map(|endpoint| Some((endpoint.node, endpoint.round_trip_ms?)))
            .collect();
        let lost = managers.federation.members().filter(|member| !member.connected && !member.revoked);
        let removal = managers.federation.own_domain().removal().map(|warning| warning.to_string()).into_iter();
        let neighbours = Neighbours {
            own,
            lost: lost.map(|member| member.node).collect(),
            laptops: servers::laptops(managers),
            names: managers.federation.own_domain().names(),
            latencies,
            partners: removal
                .chain(partner_remedies.unwrap_or_else(|| partners::remedies(managers, now, &versions)))
                .collect(),
        };
        // An intent that waits uses own capacity as soon as it is free, but one that has given up doesn't.
        let own = managers.rear.flavours().filter(|_| has_given_up);
        let own: Vec<_> = own.filter_map(|flavour| Some((wanted.check(&flavour, None).ok()?, flavour))).collect();
        (managers.rear.rank(&wanted, matching), own, neighbours)
    };
    let (mut ranked, own, neighbours) = state.0.agent.read(read).await?;
    let has_image = |node| local_build.is_none() || neighbours.own.is_some_and(|(me, _)| me == node);
    // This node still knows the offers of nodes that have just gone.
    let is_there = |offer: &Candidate| {
        !neighbours.lost.contains(&offer.flavour.provider.node) && has_image(offer.flavour.provider.node)
    };
    ranked.retain(|offer| is_there(&offer.candidate));
    let excluded = ruled_out.into_iter().filter(|(_, why)| matches!(why, Why::Mismatch(_)));
    let all = candidates.into_iter().chain(excluded.map(|(candidate, _)| candidate)).filter(is_there);
    let mut surveyed = state.0.agent.read(move |managers, now| survey::providers(managers, now, &reported)).await?;
    surveyed.retain(|provider| !provider.is_this_node);
    let surveyed = surveyed.into_iter().flat_map(|provider| provider.offers);
    let surveyed: BTreeMap<_, _> = surveyed.map(|offer| (offer.flavour.id, offer)).collect();
    let offers = all.map(|Candidate { flavour, .. }| Offer {
        place: neighbours.place(&flavour),
        is_lent: neighbours.own.is_some_and(|(_, domain)| domain != flavour.domain.key),
        terms: orchestrator::survey::Offer {
            used: surveyed.get(&flavour.id).map(|offer| offer.used).unwrap_or_default(),
            round_trip_ms: neighbours.latencies.get(&flavour.provider.node).copied(),
            limit: surveyed.get(&flavour.id).and_then(|offer| offer.limit),
            flavour,
        },
    });
    let offers: Vec<_> = offers.filter(|offer| remedies::is_of_kind(&selector, offer)).collect();
    let replica_count =
        Replicas { placed: nodes.len(), waiting: replicas.len().saturating_sub(nodes.len()), has_given_up };
    let own_capacity = own.iter().map(|(fit, flavour)| remedies::capacity(flavour, &fit.partition));
    let capacity = ranked.iter().map(|offer| remedies::capacity(&offer.candidate.flavour, &offer.fit.partition));
    let capacity: usize = own_capacity.chain(capacity).sum();
    let lost = neighbours.lost.iter().filter(|node| !neighbours.laptops.contains(node));
    let lost = lost.take(MAX_LOST).map(|node| neighbours.member(node));
    let mut lost: Vec<_> = lost.map(|name| format!("start this domain's node {name}: it is not connected")).collect();
    if state.0.agent.read(|managers, _| managers.rear.is_draining()).await? {
        lost.push("end the drain of this node: run `tombolo node drain --end`".to_owned());
    }
    let full_disk = state.0.agent.read(|managers, _| own_disk_remedy(managers)).await?;
    let full_disk = full_disk.filter(|_| intent.refusal() == Some(Code::Storage));
    let refused = full_disk.or_else(|| intent.refusal().and_then(remedies::refused));
    let own_use = remedies::own_use(&selector, &offers).filter(|_| nodes.is_empty());
    let id = intent.id;
    let is_over_limit = state.0.agent.read(move |managers, _| managers.orchestrator.is_over_limit(&id)).await?;
    let remedies = match capacity {
        _ if replica_count.waiting == 0 || has_ended && !has_given_up => Vec::new(),
        _ if is_over_limit => vec![remedies::OVER_LIMIT.to_owned()],
        _ if tie.is_some() && !has_ended => {
            refused.into_iter().chain(tie.into_iter().flat_map(remedies::tied)).collect()
        }
        capacity if capacity >= replica_count.waiting && has_given_up => vec![remedies::again()],
        capacity if capacity >= replica_count.waiting => own_use.into_iter().chain(refused).collect(),
        _ if local_build.is_some() => local_build.iter().map(LocalBuild::remedy).collect(),
        capacity => {
            let found = remedies::find(&selector, &offers, replica_count, capacity, neighbours.partners);
            own_use.into_iter().chain(refused).chain(lost).chain(found).collect()
        }
    };
    let known = offers.len() + own.len();
    let own = own.into_iter().map(|(fit, flavour)| (flavour.provider.node, fit.price, "own capacity".to_owned()));
    let name_offers = move |managers: &Managers, now| {
        let names = Names::new(managers, now);
        let best = ranked.into_iter().take(MAX_MATCHING);
        best.map(|offer| (names.provider_of(&offer.candidate.flavour), offer.fit.price, offer.why.to_string()))
            .collect()
    };
    let others: Vec<_> = state.0.agent.read(name_offers).await?;
    let matching = own.chain(others).take(MAX_MATCHING);
    let matching = matching.map(|(node, price, why)| MatchingOffer { node, price: (&price).into(), why });
    let failed = remedies::failed(&selector, &offers).into_iter();
    Ok(ExplainedWorkload {
        replicas,
        nodes,
        disconnected: Vec::new(),
        paths: Vec::new(),
        selector: selector.to_string(),
        offers: known,
        matching: matching.collect(),
        failed: failed.map(|(condition, offers)| FailedCondition { condition, offers }).collect(),
        remedies,
    })
}

/// Facts about other nodes.
struct Neighbours {
    /// Members that are not connected.
    lost: Vec<NodeId>,
    /// Members that offer nothing.
    laptops: BTreeSet<NodeId>,
    /// This node and its domain.
    own: Option<(NodeId, DomainKey)>,
    /// The names of this domain's nodes.
    names: BTreeMap<NodeId, String>,
    /// Measured latencies in milliseconds.
    latencies: BTreeMap<NodeId, u32>,
    /// Remedies at partners whose offers this domain can't use now.
    partners: Vec<String>,
}

impl Neighbours {
    /// Names the provider of an offer: a node of this domain, or a partner.
    fn place(&self, flavour: &Flavour) -> String {
        let node = flavour.owner;
        match self.own {
            Some((me, _)) if me == node => "this node".to_owned(),
            Some((_, domain)) if domain == flavour.domain.key => self.member(&node),
            _ => format!("domain {}", flavour.domain.name),
        }
    }

    /// Returns the name of a member, with its id if other members have the same one.
    fn member(&self, node: &NodeId) -> String {
        let Some(name) = self.names.get(node) else { return node.to_string() };
        // This node is never called by its name.
        let is_other = |other: &NodeId| other != node && self.own.is_none_or(|(me, _)| me != *other);
        let is_shared = self.names.iter().any(|(other, known)| known == name && is_other(other));
        if is_shared { format!("{name} ({node})") } else { name.clone() }
    }
}
