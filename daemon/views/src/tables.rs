//! Converts the agent's tables to the JSON schema.
//!
//! Tables that grow with the node's activity are only copied in the agent's task, and converted to JSON outside of it.

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use daemon_schema as schema;
use daemon_schema::{Amounts, Rate};
use discovery::messages::Why;
use federation::Warning;
use kernel::{DomainKey, FlavourId, NodeId, Time};
use orchestrator::{
    IntentView,
    view::{Silence, StepView},
};
use rear_proto::{
    Selector,
    local::{Candidate, Realm},
    membership::Role,
    workload::LogLine,
};

use super::{
    page::{Render, deferred, rows, small},
    versions::{self, OtherVersions},
    warnings::{warnings_besides, with_intents},
};
use crate::{connections::Connections, federations};

/// The most jobs that the status lists, so that it fits on a screen.
const LISTED_JOBS: usize = 10;

/// Details of the node that the agent doesn't know; the host adds them to the status.
pub struct Host {
    pub id: NodeId,
    pub domain: DomainKey,
    pub starts: u32,
    /// Number of requests refused because of overload.
    pub refused_requests: u64,
    /// The warnings that don't come from the agent: damaged files, failed backups and a full library.
    pub warnings: Vec<Warning>,
    pub cluster: Option<schema::ClusterStatus>,
    pub other_versions: OtherVersions,
}

/// Returns the node's identity and state, as a table with one row.
pub fn status(managers: &Managers, now: Time, host: &Host) -> Render<[schema::Status; 1]> {
    let own = managers.federation.status(now);
    let members = managers.federation.members().filter(|member| !member.revoked).count() + 1;
    let duplicate = managers.federation.peers().duplicate(now).map(|duplicate| schema::DuplicateNode {
        address: duplicate.address.clone(),
        refused: duplicate.refused,
        reported_by: duplicate.by,
    });
    let intents: Vec<_> =
        if host.other_versions.is_empty() { Vec::new() } else { managers.orchestrator.intents().collect() };
    let incompatible = versions::peers(managers, now, &host.other_versions, &intents);
    let others = warnings_besides(managers, now, own.iter().flat_map(|own| own.warnings.clone()), &incompatible);
    let others = others.into_iter().chain(host.warnings.clone()).map(|warning| with_intents(managers, now, warning));
    let warnings: Vec<_> = incompatible.iter().map(versions::warning).chain(others).collect();
    let jobs = managers.orchestrator.unfinished_jobs();
    let job = |id| {
        let name = managers.orchestrator.full_name(&id)?;
        let standing = managers.orchestrator.standing(&id)?;
        Some(schema::UnfinishedJob { id, name, state: standing.condition.name().into(), problem: standing.problem })
    };
    let engine = managers.rear.engine().map(schema::EngineState::from);
    let isolation = match managers.rear.engine() {
        Some(rear::EngineState::Ready { isolation }) => Some(isolation.clone()),
        Some(rear::EngineState::Testing | rear::EngineState::Unusable { .. }) | None => None,
    };
    small([schema::Status {
        id: host.id,
        name: managers.federation.own_domain().name(&host.id).map(str::to_owned),
        role: own.as_ref().map(|own| own.role.into()),
        domain: schema::Domain { name: own.as_ref().map(|own| own.domain.name.clone()), key: host.domain },
        issuer: own.as_ref().is_some_and(|own| own.issuer),
        certificate_expires_in_s: own.as_ref().map(|own| now.until(own.expires).as_secs()),
        certificate_expires_at: own.as_ref().map(|own| own.expires),
        warning: joined(&warnings),
        warnings,
        incompatible,
        duplicate,
        members,
        supernodes: supernodes(managers, own.as_ref().map(|own| own.node)),
        partners: managers.federation.partners(now).count(),
        federations: federations::states(managers, now),
        pools: crate::pools::table(managers, now),
        lab: None,
        unfinished_jobs: jobs.len(),
        jobs: jobs.into_iter().take(LISTED_JOBS).filter_map(job).collect(),
        catalogued: managers.discovery.catalogued(),
        contracts: managers.contract.contracts().filter(|contract| contract.state.is_live()).count(),
        intents: managers.orchestrator.count(),
        states: states(managers),
        kept: managers.rear.kept().count(),
        kept_bytes: managers
            .rear
            .kept()
            .filter_map(|allocation| allocation.kept)
            .fold(0, |sum, kept| kept.bytes.saturating_add(sum)),
        gpus: crate::gpus::gpus(managers),
        engine,
        isolation,
        cluster: host.cluster.clone(),
        lending: Some(crate::lending::status(managers, now, host.id)),
        starts: host.starts,
        refused_requests: host.refused_requests,
        version: env!("CARGO_PKG_VERSION").into(),
    }])
}

/// Returns the number of intents in each state.
fn states(managers: &Managers) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    managers.orchestrator.conditions().for_each(|condition| *counts.entry(condition).or_default() += 1);
    counts.into_iter().map(|(condition, count)| (condition.name().to_owned(), count)).collect()
}

fn joined(warnings: &[schema::Warning]) -> Option<String> {
    let texts: Vec<_> = warnings.iter().map(|warning| format!("{}: {}", warning.text, warning.remedy)).collect();
    (!texts.is_empty()).then(|| texts.join("; "))
}

/// Returns the other supernodes of this domain.
fn supernodes(managers: &Managers, me: Option<NodeId>) -> Vec<schema::PeerSupernode> {
    managers
        .federation
        .members()
        .filter(|member| member.role == Role::Supernode && !member.revoked && Some(member.node) != me)
        .map(|member| schema::PeerSupernode { node: member.node, connected: member.connected })
        .collect()
}

/// Returns the present and former members of the domain, this node first.
pub fn members(managers: &Managers, now: Time) -> Render<Vec<schema::Member>> {
    let federation = &managers.federation;
    let own = federation.status(now).map(|own| schema::Member {
        node: own.node,
        name: federation.own_domain().name(&own.node).map(str::to_owned),
        user: federation.rosters().node_user(),
        role: own.role.name().into(),
        addresses: federation.own_domain().addresses().to_vec(),
        connected: true,
        last_heard_s: Some(0),
        last_heard_at: Some(now),
        expires_in_s: now.until(own.expires).as_secs(),
        expires_at: Some(own.expires),
        revoked: federation.own_domain().is_revoked(&own.node),
        is_self: true,
    });
    let others: Vec<_> = federation.members().collect();
    let users = federation.rosters().member_users();
    deferred(move || {
        let others = others.into_iter().map(|member| schema::Member {
            node: member.node,
            name: member.name,
            user: users.get(&member.node).copied(),
            role: member.role.name().into(),
            addresses: member.addresses,
            connected: member.connected,
            last_heard_s: member.last_heard.map(|at| now.since(at).as_secs()),
            last_heard_at: member.last_heard,
            expires_in_s: now.until(member.expires).as_secs(),
            expires_at: Some(member.expires),
            revoked: member.revoked,
            is_self: false,
        });
        own.into_iter().chain(others).collect::<Vec<_>>()
    })
}

/// Returns the names of this domain's nodes by their ids. That includes nodes that have left after working with this
/// one, such as Slurm allocations, because results still refer to them.
pub fn names(managers: &Managers, _now: Time) -> Render<BTreeMap<NodeId, String>> {
    let mut names = managers.federation.own_domain().names();
    let in_use: BTreeSet<String> = names.values().cloned().collect();
    for (node, peer) in managers.contract.usage().peers() {
        // A node that has taken over a name must not become ambiguous because of its predecessor.
        if peer.partner.is_none() && !in_use.contains(&peer.name) {
            names.entry(*node).or_insert_with(|| peer.name.clone());
        }
    }
    small(names)
}

/// Returns the nodes to which this one is or was connected: those of its own domain, supernodes of partners, and
/// catalogues of other domains.
pub fn peers(
    managers: &Managers,
    now: Time,
    connections: &Connections,
    versions: &OtherVersions,
) -> Render<Vec<schema::Peer>> {
    let own = managers.federation.status(now).map(|own| own.domain.name);
    let members = managers.federation.members().filter(|member| !member.revoked).map(|member| schema::Peer {
        node: member.node,
        name: member.name,
        role: member.role.name().into(),
        domain: own.clone(),
        realm: schema::PeerRealm::Own,
        addresses: member.addresses,
        connected: member.connected,
        last_heard_s: member.last_heard.map(|at| now.since(at).as_secs()),
        last_heard_at: member.last_heard,
        connection: None,
        through: None,
        other_version: None,
    });
    let abroad = managers.federation.partners(now).flat_map(|partner| {
        // Many domains call themselves `home`, so commands and intents use this domain's name for a partner.
        let domain = partner.name;
        partner.supernodes.into_iter().map(move |(party, connected)| schema::Peer {
            node: party.node,
            name: None,
            role: Role::Supernode.name().into(),
            domain: Some(domain.clone()),
            realm: schema::PeerRealm::Partner,
            addresses: party.addresses,
            connected,
            last_heard_s: None,
            last_heard_at: None,
            connection: None,
            through: None,
            other_version: None,
        })
    });
    let known: BTreeSet<_> = managers.federation.members().map(|member| member.node).collect();
    let catalogues = managers
        .discovery
        .endpoints()
        .filter(|endpoint| endpoint.realm == Realm::Catalogue && !known.contains(&endpoint.node))
        .map(|endpoint| schema::Peer {
            node: endpoint.node,
            name: None,
            role: endpoint.role.name().into(),
            domain: None,
            realm: schema::PeerRealm::Catalogue,
            addresses: endpoint.addresses.to_vec(),
            connected: endpoint.up,
            last_heard_s: endpoint.last_heard.map(|at| now.since(at).as_secs()),
            last_heard_at: endpoint.last_heard,
            connection: None,
            through: None,
            other_version: None,
        });
    let connected = |peer: schema::Peer| {
        let connection = connections.with(&peer.node);
        let through = connection.as_ref().and_then(|connection| connection.relay).and_then(|relay| {
            let mut partners = managers.federation.partners(now);
            Some(partners.find(|partner| partner.supernodes.iter().any(|(party, _)| party.node == relay))?.name)
        });
        schema::Peer { connection, through, other_version: versions.get(&peer.node).cloned(), ..peer }
    };
    small(members.chain(abroad).chain(catalogues).map(connected).collect::<Vec<_>>())
}

/// Returns this node's flavours.
pub fn flavours(managers: &Managers, _now: Time) -> Render<Vec<schema::Flavour>> {
    rows(managers.rear.flavours(), |flavour| schema::Flavour::from(&flavour))
}

/// Returns the known candidates, ranked for an empty selector.
pub fn candidates(managers: &Managers, now: Time) -> Render<Vec<schema::Candidate>> {
    let seen: Vec<_> = managers
        .discovery
        .candidates(now)
        .map(|view| Candidate { flavour: view.flavour.clone(), seen: now - view.age, via: view.seen_via })
        .collect();
    deferred(ranked(managers, now, seen))
}

/// Returns the results of a search, and the excluded offers with the reason.
pub fn discovered(
    managers: &Managers,
    now: Time,
    found: discovery::messages::Discovered,
) -> Render<schema::Discovered> {
    let ranked = ranked(managers, now, found.candidates);
    deferred(move || schema::Discovered {
        candidates: ranked(),
        ruled_out: found.ruled_out.iter().map(|(out, why)| ruled_out(out, why, now)).collect(),
        partial: found.partial,
        silent: found.silent,
        asked: found.asked,
        remarks: found.remarks,
    })
}

fn ruled_out(out: &Candidate, why: &Why, now: Time) -> schema::ExcludedOffer {
    let (mismatch, rejected) = match why {
        Why::Mismatch(mismatch) => (Some(mismatch), None),
        Why::Rejected(why) => (None, Some(why.clone())),
    };
    schema::ExcludedOffer {
        candidate: seen(out, now),
        filter: mismatch.map(|mismatch| mismatch.wanted.clone()),
        has: mismatch.map(|mismatch| mismatch.has.clone()),
        rejected,
    }
}

/// Ranks candidates for an empty selector, and returns a function that converts them to JSON. Candidates without a
/// usable partition come last, without a rank.
fn ranked(managers: &Managers, now: Time, all: Vec<Candidate>) -> impl FnOnce() -> Vec<schema::Candidate> + use<> {
    let ranked = managers.rear.rank(&Selector::default(), all.clone());
    move || {
        let usable: BTreeSet<_> = ranked.iter().map(|ranked| name(&ranked.candidate)).collect();
        let first = (1..).zip(&ranked).map(|(rank, offer)| schema::Candidate {
            seen: seen(&offer.candidate, now),
            rank: Some(rank),
            why: offer.why.to_string(),
        });
        let others = all.iter().filter(|other| !usable.contains(&name(other))).map(|other| schema::Candidate {
            seen: seen(other, now),
            rank: None,
            why: "no capacity left".to_owned(),
        });
        first.chain(others).collect()
    }
}

/// Returns the key that identifies a candidate: several relays may offer the same flavour.
fn name(candidate: &Candidate) -> (FlavourId, NodeId, NodeId) {
    (candidate.flavour.id, candidate.flavour.provider.node, candidate.via)
}

fn seen(candidate: &Candidate, now: Time) -> schema::ReportedOffer {
    schema::ReportedOffer {
        flavour: schema::Flavour::from(&candidate.flavour),
        seen_via: candidate.via,
        age_s: now.since(candidate.seen).as_secs(),
        seen_at: Some(candidate.seen),
    }
}

/// Returns the reservations.
pub fn reservations(managers: &Managers, now: Time) -> Render<Vec<schema::Reservation>> {
    rows(managers.contract.reservations(now), move |view| schema::Reservation {
        id: view.id,
        flavour: view.flavour,
        partition: Amounts(view.partition),
        buyer: view.buyer,
        seller: view.seller,
        request: Some(view.request),
        purchase_within_s: view.purchase_within.as_secs(),
        purchase_by: Some(now + view.purchase_within),
        state: view.state.into(),
    })
}

/// Returns the contracts.
pub fn contracts(managers: &Managers, _now: Time) -> Render<Vec<schema::Contract>> {
    rows(managers.contract.contracts(), |view| schema::Contract {
        id: view.id,
        digest: view.digest,
        request: Some(view.request),
        buyer: view.buyer,
        seller: view.seller,
        flavour: view.flavour,
        partition: Amounts(view.partition),
        price: Rate::from(&view.price),
        start: view.start,
        end: view.end,
        ended: view.ended,
        notice: view.notice,
        state: view.state.into(),
        reason: view.reason.map(|reason| reason.name().into()),
        backed_by: view.backed_by,
        role: view.part.name().into(),
    })
}

/// Returns the allocations.
pub fn allocations(managers: &Managers, _now: Time) -> Render<Vec<schema::Allocation>> {
    let kept = |allocation: &rear::Allocation| {
        let data = allocation.kept.filter(|_| allocation.status == rear::Status::Kept)?;
        Some(schema::KeptAllocation {
            borrower: allocation.role.buyer(),
            workloads: managers.vfabric.provider().kept_on(allocation.id).map(str::to_owned).collect(),
            bytes: Some(data.bytes).filter(|bytes| *bytes > 0),
            since: data.since,
            left_s: data.left.as_secs(),
            becomes_overdue: data.expiry == rear::Expiry::Overdue,
            overdue: data.is_overdue(),
            unknown: data.expiry == rear::Expiry::Never,
        })
    };
    let all = managers.rear.allocations().map(|allocation| (kept(allocation), allocation.clone()));
    rows(all, |(kept, allocation)| schema::Allocation {
        id: allocation.id,
        kind: schema::AllocationKind::from(&allocation.role),
        status: allocation.status.into(),
        contract: allocation.contract,
        flavour: allocation.role.flavour(),
        resources: Amounts(allocation.resources),
        kept,
    })
}

/// Returns the virtual routers.
pub fn routers(managers: &Managers, _now: Time) -> Render<Vec<schema::Router>> {
    let side = |node: Option<NodeId>| node.map_or_else(|| "here".to_owned(), |node| node.to_string());
    rows(managers.network.routers(), move |view| schema::Router {
        contract: view.contract,
        backed_by: view.backed_by,
        towards_borrower: side(view.towards_borrower),
        towards_provider: side(view.towards_provider),
        streams: view.streams,
        max_streams: Some(view.max_streams),
        bytes_up: view.bytes_up,
        bytes_down: view.bytes_down,
    })
}

/// Returns the ratings.
pub fn ratings(managers: &Managers, now: Time) -> Render<Vec<schema::Rating>> {
    let all = managers.rear.ratings().map(|(peer, rating)| (peer, rating.clone()));
    rows(all, move |(peer, rating)| schema::Rating {
        peer,
        score: rating.score(),
        contracts: rating.contracts,
        failures: rating.failures,
        round_trip_ms: rating.round_trip_ms(),
        last_heard_s: now.since(rating.last_heard).as_secs(),
        // A peer can have a rating from its silence alone.
        last_heard_at: Some(rating.last_heard).filter(|at| at.0 > 0),
    })
}

/// Returns the address of a replica's port for browsers, if it is on a loopback address.
pub fn page(intent: &str, replica: &str, url: &str) -> Option<String> {
    let port = url.strip_prefix("http://127.0.0.1:")?;
    Some(format!("http://{}:{port}", orchestrator::page_host(intent, replica)))
}

/// Returns an intent for the list: without its steps.
pub fn listed(view: &IntentView) -> schema::Intent {
    let times = &view.times;
    let duration = |name: &str| {
        let (_, from, to) = times.phases().find(|(phase, ..)| *phase == name)?;
        Some(to.minus(from).0)
    };
    let workloads = view.workloads.iter().map(|workload| schema::Workload {
        name: workload.name.clone(),
        workload: workload.component.clone(),
        state: workload.standing.condition.into(),
        restarts: workload.standing.restarts,
        problem: workload.standing.problem.clone(),
        node: workload.node,
        provider: None,
        status: schema::ReplicaStatus::from_name(&workload.status),
        reason: workload.reason.clone(),
        cause: workload.cause.map(|cause| cause.name().into()),
        exit_code: workload.cause.and_then(crate::jobs::exit_code),
        contract: workload.contract,
        price: workload.price.as_ref().map(Rate::from),
        endpoints: workload
            .endpoints
            .iter()
            .map(|endpoint| schema::Endpoint {
                name: endpoint.name.clone(),
                url: endpoint.url.clone(),
                page: page(&view.full_name(), &workload.name, &endpoint.url),
            })
            .collect(),
        notes: [&workload.warnings[..], &workload.notes].concat(),
        silent: workload.silence.map(|Silence { node, since, until }| schema::Silent { node, since, until }),
    });
    let addresses = view.addresses.iter().map(|address| schema::Address {
        workload: address.workload.clone(),
        name: address.name.clone(),
        url: address.url.clone(),
        page: page(&view.full_name(), &address.workload, &address.url),
    });
    schema::Intent {
        id: view.id,
        name: view.name.clone(),
        user: view.user,
        lab: None,
        lost: false,
        phase: view.phase.into(),
        reason: view.reason.clone(),
        state: view.standing.condition.into(),
        restarts: view.standing.restarts,
        problem: view.standing.problem.clone(),
        offers: None,
        story: view.story,
        created_at: Some(view.arrived),
        workloads: workloads.collect(),
        addresses: addresses.collect(),
        kept: view.kept.iter().map(crate::kept::row).collect(),
        data_expiry: view.data_expiry.and_then(crate::kept::expiry),
        stopped: view.stopped.clone(),
        stopping: view.is_stopping,
        deleting: view.is_deleting,
        moving: view.is_moving,
        move_failure: view.move_failure.clone(),
        domains: view.domains.clone(),
        tasks: view.tasks.as_ref().map(crate::jobs::tasks),
        position: view.position.map(crate::jobs::position),
        schedules: Vec::new(),
        queue_deadline: view.standing.deadline,
        expects_capacity: view.standing.expects_capacity,
        sending: None,
        incompatible: Vec::new(),
        phases_ms: schema::Phases {
            discover: duration("discover"),
            reserve: duration("reserve"),
            peer: duration("peer"),
            deploy: duration("deploy"),
            total: times.running.map(|span| span.0),
        },
        steps: None,
        version: None,
    }
}

/// Returns one intent with its steps, and the number of its latest change.
pub fn intent(view: &IntentView, version: u64, now: Time) -> schema::Intent {
    let steps = view.steps.iter().map(step).collect();
    schema::Intent {
        steps: Some(steps),
        version: Some(version),
        schedules: schedules(&view.schedules, now),
        ..listed(view)
    }
}

/// Returns schedules with their next runs.
pub fn schedules(timetables: &[orchestrator::view::Timetable], now: Time) -> Vec<schema::Schedule> {
    let schedules = timetables.iter().map(|timetable| schema::Schedule {
        name: timetable.name.clone(),
        times: timetable.times.clone(),
        time_zone: timetable.time_zone.as_deref().unwrap_or("UTC").to_owned(),
        suspended: timetable.suspended,
        next_run: timetable.next_run(now),
    });
    schedules.collect()
}

fn step(step: &StepView) -> schema::Step {
    schema::Step {
        step: step.step,
        story: step.story,
        node: step.node.clone(),
        manager: format!("{:?}", step.manager).into(),
        at_ms: step.at_ms,
        workload: step.workload.clone(),
        what: step.action.sentence().into(),
        details: step.details.iter().cloned().collect(),
    }
}

/// Returns a line of a log.
pub fn log_line(line: &LogLine) -> schema::LogLine {
    let stream = if line.stderr { schema::LogStream::Stderr } else { schema::LogStream::Stdout };
    schema::LogLine { seq: line.seq, stream, text: line.text.clone(), service: None }
}
