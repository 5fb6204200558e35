//! Fits a job to the providers that could run it: the processor for its packages, the internet hosts that it can count on, and
//! the size of its tasks.

mod sizes;

use std::{cmp::Reverse, collections::BTreeMap};

use kernel::{Quantity, Resource};
use rear_proto::{Flavour, Selector, selector::Filter};

pub use self::sizes::{depends_on_gpus, fit_to_gpus};
pub(crate) use self::sizes::{fit_seats, with_free_share, with_more_memory};
use crate::{
    intent::{Ability, Component, Intent, NO_HOSTS, selector::selector},
    local_images::suitable_offers,
    survey::Provider,
};

/// The most hosts that a selector asks for. Its other conditions must fit beside them.
const MAX_HOSTS: usize = 24;

/// Returns the architectures of the providers that could run an intent's first workload with packages, starting with
/// the one that has the most cores.
pub fn package_targets(intent: &Intent, providers: &[Provider]) -> Vec<String> {
    let mut cores = BTreeMap::<&str, Quantity>::new();
    for offer in intent.workloads.first().map(|first| candidates(intent, first, providers)).unwrap_or_default() {
        if passes(offer, Ability::LibraryFiles.required())
            && let Some(architecture) = offer.kind.architecture()
        {
            let sum = cores.entry(architecture).or_default();
            *sum = sum.saturating_add(offer.base.cpu);
        }
    }
    let mut architectures: Vec<_> = cores.keys().map(|architecture| (*architecture).to_owned()).collect();
    architectures.sort_by_key(|architecture| Reverse(cores[architecture.as_str()]));
    architectures
}

/// Returns whether an intent is a job that asks for internet hosts.
pub fn asks_for_hosts(intent: &Intent) -> bool {
    intent.job().is_some_and(|(job, _)| job.workload.reach.iter().any(|entry| entry != NO_HOSTS))
}

/// Makes a job wait for the providers that allow the most of its hosts, since it would probably fail at the others. If no provider
/// allows any, it can run anywhere.
pub fn require_allowed_hosts(intent: &mut Intent, providers: &[Provider]) {
    let Some((job, _)) = intent.job() else { return };
    let mut most = Vec::new();
    for offer in candidates(intent, job, providers) {
        let mut allowed = job.workload.reach.clone();
        allowed.retain(|entry| entry != NO_HOSTS && offer.hosts.allows(entry));
        if allowed.len() > most.len() {
            most = allowed;
        }
    }
    most.truncate(MAX_HOSTS);
    for job in intent.workloads.iter_mut().filter(|component| component.tasks.is_some()) {
        job.workload.image_needs.hosts.clone_from(&most);
    }
}

/// Returns the offers that suit a workload. Those that are large enough when they are idle hide the others.
fn candidates<'a>(intent: &Intent, component: &Component, providers: &'a [Provider]) -> Vec<&'a Flavour> {
    let selector = selector(&component.workload.clone().into(), &intent.place, &[]);
    let need = selector.need();
    let suitable: Vec<_> = suitable_offers(providers, &[selector]).into_iter().map(|offer| &offer.flavour).collect();
    let mut large_enough = suitable.clone();
    large_enough.retain(|offer| Resource::ALL.into_iter().all(|resource| need.of(resource) <= offer.base.of(resource)));
    if large_enough.is_empty() { suitable } else { large_enough }
}

fn passes(offer: &Flavour, filter: Filter) -> bool {
    Selector { filters: vec![filter] }.failed(offer, None).is_empty()
}
