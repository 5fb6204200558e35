//! Tests of the manager at its boundary: inputs and the effects that they cause.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod consume;
mod custody;
mod engine;
mod gpus;
mod guests;
mod operator_orders;
mod paths;
mod provide;
mod random_allocations;
mod random_requests;
mod ranking;
mod relay;
mod restart;
mod returning;
mod rows;
mod spare_cpu;
mod standing_by;
mod storage;

use std::collections::BTreeMap;

use kernel::{
    AllocationId, ContractId, DomainKey, FlavourId, Key, Manager as _, NodeId, RequestId, Resources, Span, Ticket, Time,
};
use manager_messages::{
    Borrower, BoughtContract, OrderPlan, ToContract, ToDiscovery, ToOrchestrator, ToRear, ToVfabric,
};
use rear_proto::{
    Code, Epoch, Flavour, Mode, Refusal, Table, Trace,
    flavour::{K8Slice, Kind, Party, Policies, Properties},
    local::Candidate,
    message::EndReason,
    price::Rate,
};

use crate::{Config, Effect, Input, Manager, messages::CommandResponse, offer::Offer};

pub(super) const ME: NodeId = NodeId([1; 32]);
pub(super) const NOW: Time = Time(1_700_000_000_000);
pub(super) const ORIGIN: Key = Key([9; 16]);
pub(super) const OWN: Trace = Trace::Own(1);

/// A manager with its stored rows, so that tests can restart it.
pub(super) struct Node {
    pub(super) manager: Manager,
    pub(super) now: Time,
    pub(super) config: Config,
    rows: BTreeMap<(Table, Vec<u8>), Vec<u8>>,
    starts: u32,
}

impl Node {
    pub(super) fn new(config: Config) -> Self {
        let manager = Manager::new(config.clone(), ME, DomainKey([3; 32]));
        let mut node = Self { manager, now: NOW, config, rows: BTreeMap::new(), starts: 0 };
        node.restart();
        node
    }

    /// Creates a node that offers 4 cores and 8 GiB in steps of 500m and 512Mi, at 0.8 EUR/h.
    pub(super) fn offering() -> Self {
        Self::new(Config { offers: vec![offer("edge")], ..Config::default() })
    }

    pub(super) fn handle(&mut self, input: Input) -> Vec<Effect> {
        let mut out = Vec::new();
        self.manager.handle(self.now, input, &mut out);
        self.store(&out);
        out
    }

    /// Advances time and wakes the manager.
    pub(super) fn advance(&mut self, span: Span) -> Vec<Effect> {
        self.now = self.now + span;
        let mut out = Vec::new();
        self.manager.wake(self.now, &mut out);
        self.store(&out);
        out
    }

    /// Restarts the manager from its rows.
    pub(super) fn restart(&mut self) -> Vec<Effect> {
        self.starts += 1;
        self.manager = Manager::new(self.config.clone(), ME, DomainKey([3; 32]));
        for ((table, key), value) in &self.rows {
            self.manager.restore(*table, key, value).unwrap();
        }
        let mut out = Vec::new();
        self.manager.start(self.now, self.starts, &mut out);
        self.store(&out);
        out
    }

    fn store(&mut self, out: &[Effect]) {
        for effect in out {
            if let Effect::Keep(row) = effect {
                match &row.value {
                    Some(value) => self.rows.insert((row.table, row.key.clone()), value.clone()),
                    None => self.rows.remove(&(row.table, row.key.clone())),
                };
            }
        }
    }

    pub(super) fn row_count(&self, table: Table) -> usize {
        self.rows.keys().filter(|(other, _)| *other == table).count()
    }

    pub(super) fn edge(&self) -> FlavourId {
        offer("edge").flavour(&ME)
    }

    /// Returns the available capacity of the only flavour.
    pub(super) fn available(&self) -> String {
        self.manager.flavours().next().unwrap().available.to_string()
    }

    /// Returns the type and status of each allocation, freed ones last.
    pub(super) fn statuses(&self) -> Vec<String> {
        self.manager
            .allocations()
            .map(|allocation| format!("{} {}", allocation.role.name(), allocation.status.name()))
            .collect()
    }
}

pub(super) fn resources(cpu: &str, memory: &str) -> Resources {
    Resources { cpu: cpu.parse().unwrap(), memory: memory.parse().unwrap(), ..Resources::default() }
}

pub(super) fn rate(text: &str) -> Rate {
    text.parse().unwrap()
}

pub(super) fn offer(name: &str) -> Offer {
    let partitionable =
        rear_proto::flavour::Partitionable { min: resources("500m", "512Mi"), step: resources("500m", "512Mi") };
    Offer {
        name: name.to_owned(),
        kind: Kind::K8Slice(K8Slice {
            architecture: "amd64".to_owned(),
            gpu_model: None,
            runtimes: vec!["wasm".to_owned()],
        }),
        base: resources("4", "8Gi"),
        policies: Policies { partitionable: Some(partitionable), aggregatable: None },
        price: rear_proto::Price {
            amount: "0.8".parse().unwrap(),
            currency: "EUR".parse().unwrap(),
            period: rear_proto::price::Period::Hour,
            priced: vec![kernel::Resource::Cpu, kernel::Resource::Memory],
        },
        properties: Properties::default(),
        location: None,
        expires_in: Span::secs(60),
        access: None,
        gpu_price: None,
    }
}

pub(super) fn node(number: u8) -> NodeId {
    NodeId([number; 32])
}

pub(super) fn request(number: u64) -> RequestId {
    RequestId(number)
}

pub(super) fn allocation(number: u8) -> AllocationId {
    AllocationId([number; 16])
}

pub(super) fn contract(number: u8) -> ContractId {
    ContractId([number; 16])
}

/// Returns an offer of node `number`: like the own offer, with all of its capacity available.
pub(super) fn candidate(number: u8) -> Candidate {
    let other = node(number);
    let offer = offer("edge");
    let flavour = Flavour {
        id: offer.flavour(&other),
        epoch: Epoch { starts: 1, changes: 1 },
        owner: other,
        domain: rear_proto::flavour::Domain { key: DomainKey([3; 32]), name: "alpha".to_owned() },
        provider: Party { node: other, addresses: Vec::new() },
        kind: offer.kind.clone(),
        base: offer.base,
        available: offer.base,
        properties: offer.properties.clone(),
        policies: offer.policies.clone(),
        price: offer.price.clone(),
        location: None,
        origin: FlavourId([number; 16]),
        expires_in: Span::secs(60),
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    };
    Candidate { flavour, seen: NOW, via: other }
}

pub(super) fn reserve(number: u8, part: Resources, ceiling: &str) -> Input {
    Input::Manager(ToRear::Reserve {
        holder: None,
        excess: None,
        is_probe: false,
        workload: None,
        allocation: allocation(number),
        buyer: node(7),
        flavour: offer("edge").flavour(&ME),
        partition: part,
        ceiling: rate(ceiling),
        trace: Trace::Served(5),
        name: allocation(number),
        borrower: Box::new(Borrower::Domain),
        domain: DomainKey([3; 32]),
        standby: None,
    })
}

pub(super) fn acquire(selector: &str, mode: Mode) -> Input {
    Input::Manager(ToRear::Acquire {
        request: request(1),
        selector: selector.parse().unwrap(),
        mode,
        term: Span::secs(3600),
        away: Span::ZERO,
        ceiling: None,
        origin: ORIGIN,
        trace: OWN,
        data: None,
        options: Default::default(),
        preferences: Box::default(),
    })
}

pub(super) fn look_up(number: u64, selector: &str) -> Input {
    let selector = selector.parse().unwrap();
    Input::Manager(ToRear::LookUp {
        request: request(number),
        selector,
        origin: Key([number as u8; 16]),
        trace: OWN,
        data: None,
        options: Default::default(),
    })
}

pub(super) fn bought(number: u8, seller: NodeId) -> BoughtContract {
    BoughtContract {
        id: contract(number),
        allocation: allocation(number),
        seller,
        provider: seller,
        partition: resources("1", "1Gi"),
        price: rate("0.2EUR/h"),
        notice: None,
    }
}

/// Returns the order that was placed.
#[track_caller]
pub(super) fn placed_order(out: &[Effect]) -> OrderPlan {
    let plan = out.iter().find_map(|effect| match effect {
        Effect::Contract(ToContract::Start { wish, .. }) => Some((**wish).clone()),
        _ => None,
    });
    plan.unwrap_or_else(|| panic!("no order was placed: {out:?}"))
}

/// Summarises the effects in words, without rows and announcements.
pub(super) fn describe(out: &[Effect]) -> String {
    let words = out.iter().filter_map(|effect| {
        Some(match effect {
            Effect::Keep(_)
            | Effect::StepDetails(_)
            | Effect::Discovery(ToDiscovery::OwnChanged(_))
            | Effect::Contract(
                ToContract::DataAt { .. } | ToContract::LocalUse { .. } | ToContract::LocalUseEnded { .. },
            ) => return None,
            Effect::StepDone(_, action) => format!("{action:?}"),
            Effect::Discovery(ToDiscovery::OwnGone(_)) => "OwnGone".to_owned(),
            Effect::Discovery(ToDiscovery::Find { .. }) => "Find".to_owned(),
            Effect::Discovery(ToDiscovery::Discover { exclude, .. }) => format!("Discover-{}", exclude.len()),
            Effect::Contract(ToContract::Start { .. }) => "Start".to_owned(),
            Effect::Contract(ToContract::Purchase { .. }) => "Purchase".to_owned(),
            Effect::Contract(ToContract::End { reason, .. }) => format!("End({})", reason.name()),
            Effect::Contract(ToContract::Granted { price, .. }) => format!("Granted({price})"),
            Effect::Contract(ToContract::Denied { refusal, .. }) if refusal.code() == Code::Evicted => {
                "Banned".to_owned()
            }
            Effect::Vfabric(ToVfabric::Evicted { allocation, .. }) => format!("Evicted({})", allocation.0[0]),
            Effect::Vfabric(ToVfabric::Barred { workloads, .. }) => format!("Barred({})", workloads.len()),
            Effect::Contract(ToContract::Denied { refusal, .. }) if refusal.is_standby() => "Standby".to_owned(),
            Effect::Contract(ToContract::Denied { refusal, .. }) => format!("Denied({})", refusal.code()),
            Effect::Contract(ToContract::Evict { .. }) => "Evict".to_owned(),
            Effect::Contract(ToContract::Freed { .. }) => "Freed".to_owned(),
            Effect::Vfabric(ToVfabric::Peer { .. } | ToVfabric::PeerAgain { .. }) => "Peer".to_owned(),
            Effect::Vfabric(ToVfabric::SpareCpu { .. }) => "SpareCpu".to_owned(),
            Effect::Vfabric(ToVfabric::Budget { .. }) => "Budget".to_owned(),
            Effect::Vfabric(ToVfabric::Activated { .. }) => "Activated".to_owned(),
            Effect::Vacate { allocation, notice: Some(notice) } => {
                format!("Notice({},{})", allocation.0[0], notice.cause.name())
            }
            Effect::Vfabric(ToVfabric::Yield { allocation, on }) => format!("Yield({},{on})", allocation.0[0]),
            Effect::Vacate { .. } => "Vacate".to_owned(),
            Effect::Vfabric(ToVfabric::Clear { .. }) => "Clear".to_owned(),
            Effect::Orchestrator(ToOrchestrator::LookedUp { local, .. }) => {
                format!("LookedUp({})", if local.is_some() { "here" } else { "no" })
            }
            Effect::Contract(ToContract::WithdrawStandby { .. }) => "WithdrawStandby".to_owned(),
            Effect::Orchestrator(ToOrchestrator::Outlook { outlook, .. }) => format!("{outlook:?}"),
            Effect::Orchestrator(ToOrchestrator::Held { .. }) => "Holding".to_owned(),
            Effect::Orchestrator(ToOrchestrator::Ready { .. }) => "Ready".to_owned(),
            Effect::Orchestrator(ToOrchestrator::Failed { refusal, .. }) => format!("Failed({})", refusal.code()),
            Effect::Orchestrator(ToOrchestrator::Ended { reason, .. }) => format!("Ended({})", reason.name()),
            Effect::Orchestrator(ToOrchestrator::Released { .. }) => "Released".to_owned(),
            Effect::Respond { result, .. } => match result {
                Ok(CommandResponse::Offered(_)) => "Ok(Offered)".to_owned(),
                Ok(CommandResponse::Withdrawn) => "Ok(Withdrawn)".to_owned(),
                Ok(CommandResponse::Draining { on, left }) => format!("Ok(Draining({on},{left}))"),
                Ok(CommandResponse::LendingChanged) => "Ok(LendingChanged)".to_owned(),
                Ok(CommandResponse::Held { .. }) => "Ok(Held)".to_owned(),
                Ok(CommandResponse::Signed { .. }) => "Ok(Signed)".to_owned(),
                Ok(CommandResponse::Released) => "Ok(Released)".to_owned(),
                Err(refusal) => format!("Err({})", refusal.code()),
            },
            other => panic!("unexpected effect: {other:?}"),
        })
    });
    words.collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub(super) fn check(out: &[Effect], expected: &str) {
    assert_eq!(describe(out), expected);
}

/// Returns the text of the only refusal.
#[track_caller]
pub(super) fn refusal_text(out: &[Effect]) -> String {
    let refusal = out.iter().find_map(|effect| match effect {
        Effect::Contract(ToContract::Denied { refusal, .. })
        | Effect::Orchestrator(ToOrchestrator::Failed { refusal, .. }) => Some(refusal.text()),
        Effect::Respond { result: Err(refusal), .. } => Some(refusal.text()),
        Effect::Orchestrator(ToOrchestrator::Ended { text, .. }) => Some(text.clone()),
        _ => None,
    });
    refusal.unwrap_or_else(|| panic!("nothing was refused: {out:?}"))
}
