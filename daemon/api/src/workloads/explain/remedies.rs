//! Finds changes of an intent, or of the nodes around it, that would let it run.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use kernel::{NodeId, Quantity, Resource, Resources};
use orchestrator::{
    survey::{self, Unmet},
    view::Tie,
};
use rear_proto::{
    Code, Flavour, Selector,
    selector::{Bounds, Field, Filter, SERVICE, WordTest},
};

/// Number of replicas beyond which an offer's capacity doesn't matter.
const MAX_REPLICAS: usize = 1 << 16;
/// Maximum number of changes of the intent.
const MAX_CHANGES: usize = 3;

/// A known offer.
pub(super) struct Offer {
    pub(super) terms: survey::Offer,
    /// Its provider, in words.
    pub(super) place: String,
    /// Whether it belongs to another domain.
    pub(super) is_lent: bool,
}

impl Offer {
    /// Returns the filters that the offer fails, except those on its price.
    fn failed<'a>(&self, selector: &'a Selector) -> Vec<&'a Filter> {
        selector.failed(&self.terms.flavour, self.terms.round_trip_ms)
    }
}

/// Returns whether an offer is of the kind that a selector looks for.
pub(super) fn is_of_kind(selector: &Selector, offer: &Offer) -> bool {
    !offer.failed(selector).into_iter().any(|filter| match filter {
        Filter::Word(Field::Kind, _) => true,
        Filter::Word(Field::Property(name), _) => name == SERVICE,
        _ => false,
    })
}

/// Returns the conditions that offers fail, each with the number of these offers, most first.
pub(super) fn failed(selector: &Selector, offers: &[Offer]) -> Vec<(String, usize)> {
    let mut counts = BTreeMap::<String, usize>::new();
    for offer in offers {
        let mut conditions: Vec<_> = offer.failed(selector).into_iter().map(Filter::to_string).collect();
        if conditions.is_empty() {
            let mismatch = selector.check(&offer.terms.flavour, offer.terms.round_trip_ms).err();
            conditions.extend(mismatch.map(|mismatch| mismatch.wanted));
        }
        for condition in conditions {
            *counts.entry(condition).or_default() += 1;
        }
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| Reverse(*count));
    counts
}

/// The replicas with the same needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Replicas {
    /// Number of those that have a node.
    pub(super) placed: usize,
    /// Number of the others.
    pub(super) waiting: usize,
    /// Whether the intent no longer waits for capacity.
    pub(super) has_given_up: bool,
}

/// Returns how many replicas of this size an offer has capacity for.
pub(super) fn capacity(flavour: &Flavour, partition: &Resources) -> usize {
    if flavour.policies.partitionable.is_none() {
        return 1;
    }
    let times = Resource::ALL.into_iter().filter_map(|resource| {
        let part = partition.of(resource).nanos();
        (part > 0).then(|| flavour.available.of(resource).nanos() / part)
    });
    times.min().map_or(usize::MAX, |times| usize::try_from(times).unwrap_or(usize::MAX)).min(MAX_REPLICAS)
}

/// Returns the remedy for an intent that has given up, if it would run now.
pub(super) fn again() -> String {
    "submit the workload again: there is capacity for it now".to_owned()
}

/// Returns the remedies for a replica that can't use other providers.
pub(super) fn tied(tie: Tie) -> Vec<String> {
    let wait = |node: NodeId, what| {
        // Clients replace this form of an id with the node's name.
        let node = node.short();
        format!(
            "wait for node {node}, which has the workload's {what}: that node must be online and offer you enough \
             capacity. Its operator may need to resume lending (`tombolo lend --resume`), undo the workload's \
             eviction (`tombolo evict --undo`), stop draining the node (`tombolo node drain --end`), or renew your \
             loan (`tombolo lend --to NAME`)"
        )
    };
    let start_empty =
        "discard the workload's data and start with empty volumes: submit it again with --delete-data".to_owned();
    match tie {
        Tie::Data(node) => vec![wait(node, "data"), start_empty],
        // --delete-data would also delete the volumes of the application's other services.
        Tie::Files(node) => vec![
            wait(node, "files"),
            "start the workload on another node without its files: submit it again with --replace and --ephemeral. For \
             a compose file, set 'x-tombolo: { ephemeral: true }' instead of passing --ephemeral"
                .to_owned(),
        ],
        Tie::Result(node) => vec![wait(node, "result")],
        Tie::MissingData => vec![start_empty],
    }
}

pub(super) const OVER_LIMIT: &str =
    "stop another of your workloads, or ask the node's owner for a higher limit: see `tombolo user list`";

/// Returns the remedy for a refusal, if offers match nevertheless.
pub(super) fn refused(code: Code) -> Option<String> {
    let remedy = match code {
        Code::Timeout => "start the provider, or check its connection: `tombolo peers`",
        Code::Storage => {
            "free up space on the provider's disk: run `tombolo doctor` on the provider to see how much is needed"
        }
        Code::ClockSkew => "correct the clock of the provider or of this node: `timedatectl set-ntp true`",
        Code::QuotaExceeded => {
            "ask the partner for a higher limit: a provider raises it with `tombolo lend --cpu`, `--memory`, `--gpu` or `--storage`"
        }
        Code::Overloaded => "wait: the provider is overloaded, and this node will try again",
        _ => return None,
    };
    Some(remedy.to_owned())
}

/// Returns the remedies, smallest change first. `capacity` is the number of waiting replicas that could start now, and `partners`
/// are remedies at partners.
pub(super) fn find(
    selector: &Selector,
    offers: &[Offer],
    replicas: Replicas,
    capacity: usize,
    partners: Vec<String>,
) -> Vec<String> {
    let possible = replicas.placed + capacity;
    let fewer = (possible > 0).then(|| format!("set `replicas` to {possible}: there is capacity for that many"));
    // The nearest offer for each set of changed conditions.
    let mut nearest = BTreeMap::<Vec<String>, Change>::new();
    for change in offers.iter().filter_map(|offer| change(selector, offer, replicas)) {
        let known = nearest.entry(change.conditions.clone()).or_insert_with(|| change.clone());
        *known = change.min(known.clone());
    }
    let mut changes: Vec<_> = nearest.into_values().collect();
    changes.sort_by_key(|change| change.conditions.len());
    let changes = changes.into_iter().take(MAX_CHANGES).map(|change| change.text);
    let mut remedies: Vec<_> = fewer.into_iter().chain(changes).collect();
    remedies.extend(busy(selector, offers, replicas));
    remedies.extend(abilities(selector, offers));
    remedies.extend(partners.into_iter().take(MAX_CHANGES));
    if remedies.is_empty() {
        remedies.push(new_offer(selector));
    }
    remedies
}

/// A change of the intent that lets it run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Change {
    /// How far the offer is from the last changed condition.
    distance: u128,
    text: String,
    conditions: Vec<String>,
}

/// Returns the change of the intent with which an offer would suffice now for all replicas.
fn change(selector: &Selector, offer: &Offer, replicas: Replicas) -> Option<Change> {
    let mut relaxed = Selector::default();
    let mut conditions = Vec::new();
    let mut parts = Vec::new();
    let mut distance = 0;
    let failed = offer.failed(selector);
    let prices = |filter: &&Filter| matches!(filter, Filter::Price(_));
    for filter in selector.filters.iter().filter(|filter| !prices(filter)) {
        if !failed.contains(&filter) {
            relaxed.filters.push(filter.clone());
            continue;
        }
        let (instead, part, step) = relax(filter, &offer.terms, replicas.placed + replicas.waiting)?;
        relaxed.filters.extend(instead);
        conditions.push(filter.to_string());
        parts.push(part);
        distance = step;
    }
    let fit = relaxed.check(&offer.terms.flavour, offer.terms.round_trip_ms).ok()?;
    let price = fit.price;
    if capacity(&offer.terms.flavour, &fit.partition) < replicas.waiting {
        return None;
    }
    if let Some(ceiling) = selector.ceiling().filter(|ceiling| price.within(ceiling) != Some(true)) {
        conditions.push(format!("price<={ceiling}"));
        parts.push(format!("accept a `price` of {price}"));
        distance = u128::from(price.amount.0);
    }
    let text = format!("{}: {} offers that", parts.join(", and "), offer.place);
    (!parts.is_empty()).then_some(Change { distance, text, conditions })
}

/// Divides an amount among replicas, in whole units that people write.
fn share(resource: Resource, amount: Quantity, count: usize) -> Quantity {
    let count = count.max(1) as u64;
    match resource {
        _ if count == 1 => amount,
        Resource::Cpu => Quantity::millis(amount.to_millis() / count),
        Resource::Memory | Resource::Storage => Quantity::bytes((amount.to_units() / count) >> 20 << 20),
        Resource::Pods | Resource::Gpu => Quantity::units(amount.to_units() / count),
    }
}

/// Returns a filter that the offer meets, if one remains, the change of the intent in words, and its size. No change helps
/// if the offer can't run the program.
fn relax(
    filter: &Filter,
    survey::Offer { flavour, round_trip_ms, .. }: &survey::Offer,
    count: usize,
) -> Option<(Option<Filter>, String, u128)> {
    let leave_out = |key: &str, value: &str| Some((None, format!("leave out `where.{key}: {value}`"), 0));
    match filter {
        Filter::Amount(resource, Bounds::AtLeast(wanted)) if *resource != Resource::Pods => {
            let has = share(*resource, flavour.available.of(*resource), count);
            let relaxed = Filter::Amount(*resource, Bounds::AtLeast(has));
            let text = format!("request {resource}={has} instead of {wanted}");
            (has > Quantity::ZERO).then(|| (Some(relaxed), text, wanted.saturating_sub(has).nanos()))
        }
        Filter::Latency(Bounds::AtMost(wanted)) => match round_trip_ms.or(flavour.properties.latency_ms) {
            Some(has) => Some((None, format!("set `where.latencyMs` to {has}"), has.saturating_sub(*wanted).into())),
            None => leave_out("latencyMs", &wanted.to_string()),
        },
        Filter::Word(Field::Location, WordTest::Is(word)) => leave_out("location", word),
        Filter::Word(Field::Architecture, WordTest::Is(word)) => leave_out("architecture", word),
        Filter::Word(Field::Architecture, WordTest::In(needed)) => {
            let needed = needed.join(" or ");
            let offered = flavour.kind.architecture()?;
            let text = format!(
                "rebuild the {needed} image with `docker build --platform linux/{offered}` (for a compose service with \
                 `build`, set `platform: linux/{offered}`)"
            );
            Some((None, text, 0))
        }
        Filter::Word(Field::Tags, WordTest::Is(word)) => leave_out("tags", word),
        Filter::Gpu(wanted) => {
            let gpus = rear_proto::gpu::Description::of(flavour)?;
            let has = gpus.counted(flavour.base.gpu.to_units());
            Some((None, format!("leave `{wanted}` out of `where.gpu`, to accept {has}"), 0))
        }
        Filter::Word(Field::Domain, WordTest::In(_)) => {
            Some((None, format!("add {} to `where.domains`", flavour.domain.name), 0))
        }
        Filter::Word(Field::Domain, WordTest::NotIn(_)) => {
            Some((None, format!("remove {} from `where.notDomains`", flavour.domain.name), 0))
        }
        _ => None,
    }
}

/// Returns the remedy if this domain's other workloads leave too little of its limit at a provider.
pub(super) fn own_use(selector: &Selector, offers: &[Offer]) -> Option<String> {
    for Offer { terms, place, .. } in offers {
        if let Some(limit) = terms.limit
            && let Some(share) = terms.share_when_idle(selector)
            && limit.saturating_sub(&terms.used).holds(&share).is_err()
        {
            return Some(format!("stop another of your workloads on {place}: they use too much of your limit there"));
        }
    }
    None
}

/// Returns the provider whose capacity suffices once others have released it.
fn busy(selector: &Selector, offers: &[Offer], replicas: Replicas) -> Option<String> {
    let is_busy = |offer: &&Offer| {
        let idle = Flavour { available: offer.terms.flavour.base, ..offer.terms.flavour.clone() };
        selector.check(&offer.terms.flavour, offer.terms.round_trip_ms).is_err()
            && offer.terms.share_when_idle(selector).is_some_and(|share| {
                // The capacity that the intent itself uses is no help.
                capacity(&idle, &share) >= replicas.placed + replicas.waiting
            })
    };
    let offer = offers.iter().find(is_busy)?;
    let start = if replicas.has_given_up { "submit it again" } else { "wait: the workload will start" };
    if offer.is_lent && offer.terms.flavour.lending.closed.is_some() {
        return Some(format!("{start} when {} resumes lending", offer.place));
    }
    if !offer.is_lent && offer.terms.lacks_storage_despite_preemption(selector) {
        return Some(format!(
            "free up storage on {}. Stopping borrowers' workloads wouldn't free enough, because their volumes stay on \
             the disk. Run `tombolo ps --disk` on that node to see what uses the storage. Then ask a borrower to \
             shrink, move or delete a volume, or raise the offer's `storage` in config.toml and restart the node",
            offer.place
        ));
    }
    Some(format!("{start} when other workloads have released enough capacity on {}", offer.place))
}

/// Returns the remedies if no offer can run the program, whatever its size and place.
fn abilities(selector: &Selector, offers: &[Offer]) -> Vec<String> {
    let filters =
        selector.filters.iter().filter(|filter| matches!(filter, Filter::Word(Field::Runtime, _) | Filter::Reach(_)));
    let runtimes = Selector { filters: filters.cloned().collect() };
    let remedy = |offer: &Offer| {
        let unmet = Unmet::find(&runtimes, &offer.terms.flavour, None)?;
        Some(format!("find a provider that can run the workload: {} {unmet}", offer.place))
    };
    let all: BTreeSet<_> = offers.iter().map(remedy).collect::<Option<_>>().unwrap_or_default();
    all.into_iter().take(MAX_CHANGES).collect()
}

/// Returns the remedy if no known node can help.
fn new_offer(selector: &Selector) -> String {
    match selector.service() {
        Some(name) => {
            format!("offer the service '{name}' from a node that can connect to it: `tombolo flavours offer FILE`")
        }
        None => "add a node with more capacity: run `tombolo domain invite` to invite it".to_owned(),
    }
}
