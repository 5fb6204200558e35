//! The machines that this node's workloads can use, from a survey of the providers.

use std::collections::BTreeSet;

use agent::Managers;
use daemon_schema::{Amounts, Machine, MachineState, Rate, retention_notice};
use kernel::{IntentId, Resources, Span, Time};
use manager_messages::Deployment;
use orchestrator::{
    intent::Intent,
    survey::{Access, Offer, Provider},
};
use rear_proto::{Kind, folders::DATA_SET, lending::NoticeCause};

use crate::survey::{self, ProviderId, Terms};

/// Returns the machines of this domain, whose name is `own_lab`, and then those of the others by their names.
pub fn table(managers: &Managers, now: Time, reported: &[Terms], own_lab: &str) -> Vec<Machine> {
    let mut rows = Vec::new();
    if let Some(this_node) = survey::this_node(managers) {
        let name = managers.federation.own_domain().display_name();
        rows.extend(of_provider(&Provider { name, ..this_node }, own_lab));
    }
    for (provider_id, provider) in survey::others(managers, now, reported) {
        let is_expected = match provider_id {
            ProviderId::Domain(_) => !provider.limits.is_empty(),
            ProviderId::Member(_) => provider.access == Access::Offline && !provider.is_laptop,
        };
        if is_expected || !provider.offers.is_empty() {
            rows.extend(of_provider(&provider, own_lab));
        }
    }
    rows.sort_by_cached_key(|row| (!row.is_own_lab, row.lab.clone(), !row.is_this_machine, row.name.clone()));
    rows
}

/// Returns the first replica and the name of each workload that can leave data at its provider.
pub fn replicas_with_data(intent: &Intent) -> Vec<(Deployment, String)> {
    let mut found = Vec::new();
    // Any id will do, since it only determines the key of a job's worker.
    for (replica, name, _) in intent.replicas(IntentId([0; 16])).filter(|(_, _, number)| *number == 1) {
        if replica.keeps_data() || replica.has_worker() || intent.policy(&name).data.keeps_files() {
            found.push((replica, name));
        }
    }
    found
}

/// Returns a sentence for each provider that could get data of an intent, and that deletes data after a period.
pub fn retention_notices(intent: &Intent, providers: &[Provider]) -> BTreeSet<String> {
    let mut notices = BTreeSet::new();
    for (replica, name) in replicas_with_data(intent) {
        let selector = intent.selector(&name, &replica);
        for provider in providers {
            for offer in provider.offers.iter().filter(|offer| offer.share_when_idle(&selector).is_some()) {
                let Some(period) = offer.flavour.properties.additional.get(rear::KEEP_DATA_PROPERTY) else { continue };
                // A task whose results are gone with its contract just runs again.
                let stores_nothing = replica.has_worker() && period.parse().ok() == Some(Span::ZERO);
                if !stores_nothing {
                    notices.insert(retention_notice(&provider.name, period));
                }
            }
        }
    }
    notices
}

/// Returns a row for each offer, or a single row that says why there is none.
fn of_provider(provider: &Provider, own_lab: &str) -> Vec<Machine> {
    let without_offer = Machine {
        id: provider.name.clone(),
        lab: if provider.is_of_domain { own_lab.to_owned() } else { provider.name.clone() },
        is_own_lab: provider.is_of_domain,
        name: provider.is_of_domain.then(|| provider.name.clone()),
        is_this_machine: provider.is_this_node,
        state: match provider.access {
            Access::Offline | Access::Unknown => MachineState::Offline,
            Access::Suspended | Access::Ended => MachineState::Suspended,
            Access::Open | Access::Draining | Access::Unshared => MachineState::Draining,
        },
        free: Amounts(Resources::default()),
        total: None,
        gpu_model: None,
        price: None,
        hours: None,
        keep_data: None,
        resumes_at: None,
        data_sets: Vec::new(),
        only_for: None,
    };
    if provider.offers.is_empty() {
        return vec![without_offer];
    }

    // Several supernodes may pass on the same offer.
    let mut origins = BTreeSet::new();
    let offers = provider.offers.iter().filter(|offer| origins.insert(offer.flavour.origin));
    offers.map(|offer| with_offer(without_offer.clone(), offer)).collect()
}

fn with_offer(mut row: Machine, Offer { flavour, limit, .. }: &Offer) -> Machine {
    let total = limit.map_or(flavour.base, |limit| flavour.base.min(&limit));
    // Pauses and hours only apply to other domains.
    let closed = flavour.lending.closed.filter(|_| !row.is_own_lab);
    let free = if closed.is_some() { Resources::default() } else { flavour.available.min(&total) };

    row.id = flavour.origin.to_string();
    row.state = match closed {
        Some(closed) if closed.cause == NoticeCause::Hours => MachineState::Closed,
        Some(_) => MachineState::Paused,
        None if free.cpu.is_zero() || free.memory.is_zero() => MachineState::Full,
        None => MachineState::Available,
    };
    row.resumes_at = closed.and_then(|closed| closed.until);
    row.only_for = manager_messages::allocations::only_user(&flavour.properties).map(|user| user.to_string());
    row.keep_data = flavour.properties.additional.get(rear::KEEP_DATA_PROPERTY).cloned();
    row.free = Amounts(free);
    row.total = Some(Amounts(total));
    let is_charged = !row.is_this_machine && flavour.price.amount.0 > 0;
    row.price = flavour.price_of(&total).filter(|_| is_charged).map(|rate| Rate::from(&rate));
    if !row.is_own_lab {
        row.hours = manager_messages::hours::read(&flavour.properties).map(str::to_owned);
        row.name = flavour.properties.additional.get("zone").filter(|zone| !federation::is_loan_name(zone)).cloned();
    }
    if let Kind::K8Slice(slice) = &flavour.kind {
        row.gpu_model.clone_from(&slice.gpu_model);
        row.data_sets = slice.runtimes.iter().filter_map(|word| word.strip_prefix(DATA_SET)).map(Into::into).collect();
    }
    row
}
