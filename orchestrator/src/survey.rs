//! Explains why no provider can take a workload, from a survey of all providers.
//!
//! A search only returns offers that fit, so it can't tell a full provider from a provider that is too small, offline,
//! or unable to run the workload. A *survey* lists every provider with all its offers instead.

mod unmet;

use std::fmt;

use kernel::{Quantity, Resource, Resources, Shortage, Span, Time};
use manager_messages::{
    allocations::{self, Lifetime},
    withheld_gpus,
};
use rear_proto::{
    Flavour, Rate, Selector,
    operator::Quota,
    selector::{Field, Filter, WordTest},
};
use serde::{Deserialize, Serialize};

pub use self::unmet::Unmet;
pub(crate) use self::unmet::special_abilities;
use crate::intent::{Intent, LocalBuild};

/// The most providers that an explanation names, so that it stays readable.
const MAX_NAMED: usize = 3;

/// A node of this domain, or another domain.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Provider {
    pub name: String,
    pub is_this_node: bool,
    pub is_of_domain: bool,
    /// Whether it is a member that offers nothing even while it is connected. Explanations leave it out.
    pub is_laptop: bool,
    pub access: Access,
    /// The limit of each zone that the provider lends to this domain.
    pub limits: Vec<Resources>,
    /// All the provider's offers for workloads, including offers that are full.
    pub offers: Vec<Offer>,
}

/// Whether this node can buy from a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Access {
    #[default]
    Open,
    Offline,
    /// The provider is this node, and is draining. Other nodes that drain just withdraw their offers.
    Draining,
    /// The partner or a federation forbids new contracts.
    Suspended,
    /// A partner that shares no zone with this domain. It may still expose offers.
    Unshared,
    /// A partner that has stopped lending to this domain: it has ended the loan, or one of the two has left their pool.
    Ended,
    /// A partner whose state only a supernode knows.
    #[serde(other)]
    Unknown,
}

/// An offer, with the terms on which this node can use it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    pub flavour: Flavour,
    pub round_trip_ms: Option<u32>,
    /// The most that this domain may use; `None` if only a supernode knows.
    pub limit: Option<Resources>,
    /// How much of that limit the contracts that this node knows have taken.
    pub used: Resources,
}

/// Why each provider can't take a workload, starting with the most promising.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnosis {
    /// The providers that the explanation names, each with its obstacle.
    named: Vec<(String, Obstacle)>,
    /// The number of further providers, which are left out.
    unnamed: usize,
    /// An image that only this node has, and that so rules out all other providers.
    local_build: Option<LocalBuild>,
    subject: Subject,
}

/// What a diagnosis is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Subject {
    Job,
    /// A replica that the surrounding sentence has already named.
    Replica,
}

/// Why one provider or offer can't take a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Obstacle {
    Full {
        resource: Resource,
        /// Whether the limit of the loan may be the cause, rather than the provider's capacity.
        may_be_limit: bool,
    },
    /// Other workloads of this domain have taken so much of its limit at the provider that the rest is too small.
    LimitReached {
        resource: Resource,
        limit: Quantity,
    },
    /// The provider is a lent machine of this domain, whose storage would not suffice even after a preemption.
    StorageInUse,
    /// The provider has paused lending or is outside its lending hours, as this sentence says.
    Closed(String),
    /// The provider's own programs are using the GPUs that the workload would get, or did a moment ago.
    GpusWithheld,
    /// The offer stands for machines that its node has to request first.
    OnDemand,
    /// The offer is an allocation that ends before a task has had its time.
    TooShort {
        left: Span,
        task_time: Span,
    },
    OverLimit(Shortage),
    TooSmall(Shortage),
    /// Like `TooSmall`, but for a cluster, whose offer grows when its own pods end.
    TooSmallNow(Shortage),
    Unmet(Unmet),
    /// The provider's rules for dividing an offer allow no share of this size.
    Indivisible,
    NoOffer(Access),
}

impl Obstacle {
    /// Returns the obstacle's position in an explanation. The obstacles that tell the user most have the rank 0.
    const fn rank(&self) -> u8 {
        match self {
            Self::Full { .. }
            | Self::LimitReached { .. }
            | Self::StorageInUse
            | Self::Closed(_)
            | Self::GpusWithheld
            | Self::OnDemand => 0,
            Self::OverLimit(_) => 1,
            Self::TooSmall(_) | Self::TooSmallNow(_) | Self::TooShort { .. } => 2,
            Self::NoOffer(Access::Offline | Access::Draining | Access::Suspended) => 3,
            Self::Unmet(Unmet { is_ability: true, .. }) => 4,
            Self::NoOffer(Access::Open | Access::Unshared | Access::Ended | Access::Unknown) => 5,
            Self::Unmet(_) | Self::Indivisible => 6,
        }
    }

    /// Returns whether the provider suits the workload, and only has no room for it at the moment.
    const fn is_busy(&self) -> bool {
        self.rank() == 0
    }

    /// Returns whether the provider could run the workload, if it had more room for it.
    const fn is_about_room(&self) -> bool {
        self.is_busy() || matches!(self, Self::OverLimit(_) | Self::TooSmall(_) | Self::TooSmallNow(_))
    }

    const fn is_lack_of_ability(&self) -> bool {
        matches!(self, Self::Unmet(Unmet { is_ability: true, .. }))
    }

    fn sentence(&self, name: &str, subject: Subject) -> String {
        let (whole, part) = match subject {
            Subject::Job => ("the job", "a task"),
            Subject::Replica => ("it", "it"),
        };
        match self {
            Self::Full { resource, may_be_limit } => {
                let limit = if *may_be_limit { ", or you have reached the loan's limit" } else { "" };
                format!("{name} is full{limit} (not enough free {})", noun(*resource))
            }
            Self::LimitReached { resource, limit } => format!(
                "you have reached the loan's limit at {name} (other workloads use too much of its quota of {})",
                amount(*resource, *limit)
            ),
            Self::StorageInUse => format!(
                "{name} doesn't have enough free storage, and borrowers' volumes aren't deleted to make room \
                 (request less with --disk, or see `tombolo explain` for how to free some storage)"
            ),
            Self::Closed(sentence) => sentence.clone(),
            Self::GpusWithheld => {
                format!("the owner of {name} is using its GPU (it is lent again after five minutes without use)")
            }
            Self::OnDemand => format!("{name} is waiting for an allocation from Slurm"),
            Self::TooShort { left, task_time } => format!(
                "an allocation at {name} is too short: a task may take {task_time}, but would only get {} (use longer \
                 allocations or a shorter --time, or leave out --time if the task saves checkpoints)",
                left.rounded()
            ),
            Self::OverLimit(Shortage { resource, wanted, available }) => format!(
                "{whole} is too large for the loan from {name}: {part} needs {}, but the limit is \
                 {resource}={available} (request less, or ask for a higher limit)",
                amount(*resource, *wanted)
            ),
            Self::TooSmall(Shortage { resource, wanted, available }) => format!(
                "{whole} is too large for {name}: {part} needs {}, but the offer has {} in total",
                amount(*resource, *wanted),
                amount(*resource, *available)
            ),
            Self::TooSmallNow(Shortage { resource, wanted, available }) => format!(
                "{part} needs {}, but the cluster of {name} offers only {} on any single machine right now",
                amount(*resource, *wanted),
                amount(*resource, *available)
            ),
            Self::Unmet(unmet) => format!("{name} {unmet}"),
            Self::Indivisible => format!(
                "{name} doesn't offer capacity in this size (request different amounts of \
                 CPU, memory or other resources)"
            ),
            Self::NoOffer(Access::Open) => format!("{name} isn't offering any capacity right now (it may be draining)"),
            Self::NoOffer(Access::Unknown) => format!("{name} is offline or isn't offering any capacity right now"),
            Self::NoOffer(Access::Offline) => format!("{name} is offline"),
            Self::NoOffer(Access::Draining) => format!("{name} is draining"),
            Self::NoOffer(Access::Suspended) => format!("access to {name} is suspended"),
            Self::NoOffer(Access::Unshared) => format!("{name} isn't lending anything to this domain"),
            Self::NoOffer(Access::Ended) => {
                format!("{name} no longer lends to this domain (the loan or the membership of the pool has ended)")
            }
        }
    }
}

impl Offer {
    /// Returns what rules the offer out, whatever its size.
    fn mismatch(&self, selector: &Selector) -> Option<Obstacle> {
        Unmet::find(selector, &self.flavour, self.round_trip_ms).map(Obstacle::Unmet)
    }

    /// Returns the share that a workload would get if nothing else ran there; `None` if it can never fit.
    pub fn share_when_idle(&self, selector: &Selector) -> Option<Resources> {
        self.check_idle(selector).ok()
    }

    /// Returns whether the offer's machine runs borrowers' workloads, and would lack the storage for a workload even if
    /// they were preempted.
    pub fn lacks_storage_despite_preemption(&self, selector: &Selector) -> bool {
        self.flavour.lending.youngest.is_some()
            && self.flavour.without_guests().available.storage < selector.need().storage
    }

    /// Returns the share that a workload would get if nothing else ran there, or why it could not fit even then.
    fn check_idle(&self, selector: &Selector) -> Result<Resources, Obstacle> {
        if let Some(obstacle) = self.mismatch(selector) {
            return Err(obstacle);
        }

        let idle = Flavour { available: self.flavour.base, ..self.flavour.clone() };
        let fit = selector.fit(&idle, self.round_trip_ms);
        let need = match &fit {
            Some(fit) => fit.partition,
            None => selector.need(),
        };

        if let Some(limit) = self.limit {
            limit.holds(&need).map_err(Obstacle::OverLimit)?;
        }
        let too_small = if idle.properties.is_from_cluster() { Obstacle::TooSmallNow } else { Obstacle::TooSmall };
        idle.base.holds(&need).map_err(too_small)?;
        // The offer matches and is large enough, so only the rules for dividing it can have prevented a fit.
        if fit.is_none() {
            return Err(Obstacle::Indivisible);
        }
        Ok(need)
    }

    /// Checks whether the offer can take a workload now.
    fn check(&self, selector: &Selector, provider: &Provider, now: Time) -> Result<(), Obstacle> {
        let need = self.check_idle(selector)?;
        if allocations::is_on_demand(&self.flavour.properties) {
            return Err(Obstacle::OnDemand);
        }
        if provider.is_of_domain {
            if self.lacks_storage_despite_preemption(selector) {
                return Err(Obstacle::StorageInUse);
            }
        } else if let Some(closed) = self.flavour.lending.closed {
            return Err(Obstacle::Closed(closed.sentence(&provider.name, now)));
        }

        let Err(Shortage { resource, .. }) = self.flavour.available.holds(&need) else { return Ok(()) };
        if let Some(limit) = self.limit
            && let Err(Shortage { resource, .. }) = limit.saturating_sub(&self.used).holds(&need)
        {
            return Err(Obstacle::LimitReached { resource, limit: limit.of(resource) });
        }
        let lacks_gpus = self.flavour.available.gpu < need.gpu;
        if lacks_gpus && withheld_gpus::are_announced(&self.flavour.properties) {
            return Err(Obstacle::GpusWithheld);
        }
        // Cores and memory come with a GPU, so asking for fewer wouldn't help.
        let resource = if lacks_gpus { Resource::Gpu } else { resource };
        // The limit also covers reservations, kept data and other members' contracts, which this node may not know.
        let may_be_limit = self.limit.is_none_or(|limit| limit.of(resource) != Quota::UNLIMITED);
        Err(Obstacle::Full { resource, may_be_limit })
    }

    /// Returns what this domain could use of the offer if nothing else ran there.
    pub(crate) fn capacity_when_idle(&self) -> Resources {
        match &self.limit {
            Some(limit) => self.flavour.base.min(limit),
            None => self.flavour.base,
        }
    }

    /// Returns what this domain could use of the offer now.
    pub(crate) fn capacity_now(&self) -> Resources {
        match &self.limit {
            Some(limit) => self.flavour.available.min(&limit.saturating_sub(&self.used)),
            None => self.flavour.available,
        }
    }

    /// Returns what a workload would pay; `None` if it can never fit.
    pub(crate) fn price_when_idle(&self, selector: &Selector) -> Option<Rate> {
        self.check_idle(selector).ok()?;
        let idle = Flavour { available: self.flavour.base, ..self.flavour.clone() };
        Some(selector.fit(&idle, self.round_trip_ms)?.price)
    }
}

impl Provider {
    /// Returns why the provider can't take a workload now, or `None` if it can.
    fn obstacle(&self, selector: &Selector, now: Time) -> Option<Obstacle> {
        let mut obstacles = Vec::new();
        if self.offers.is_empty() {
            // Even without offers, it is certain that a workload is too large if it exceeds the limit of every zone.
            for limit in &self.limits {
                match limit.holds(&selector.need()) {
                    Ok(()) => return Some(Obstacle::NoOffer(self.access)),
                    Err(shortage) => obstacles.push(Obstacle::OverLimit(shortage)),
                }
            }
        } else {
            for offer in &self.offers {
                match offer.check(selector, self, now) {
                    Ok(()) => return None,
                    Err(obstacle) => obstacles.push(obstacle),
                }
            }
        }
        Some(self.most_telling(obstacles))
    }

    /// Returns an obstacle if all offers of the provider end before a task has had its time.
    fn lack_of_time(&self, task_time: Span, now: Time) -> Option<Obstacle> {
        let mut longest = None;
        for offer in &self.offers {
            longest = longest.max(Some(Lifetime::read(&offer.flavour.properties)?.left(now)));
        }
        longest.filter(|left| *left < task_time).map(|left| Obstacle::TooShort { left, task_time })
    }

    /// Returns why the provider couldn't take a workload even if nothing else ran there, or `None` if it could.
    fn obstacle_when_idle(&self, selector: &Selector) -> Option<Obstacle> {
        let mut obstacles = Vec::new();
        for offer in &self.offers {
            match offer.check_idle(selector) {
                Ok(_) => return None,
                Err(obstacle) => obstacles.push(obstacle),
            }
        }
        Some(self.most_telling(obstacles))
    }

    /// Chooses the obstacle that stands for the whole provider.
    fn most_telling(&self, obstacles: Vec<Obstacle>) -> Obstacle {
        obstacles.into_iter().min_by_key(Obstacle::rank).unwrap_or(Obstacle::NoOffer(self.access))
    }
}

impl Diagnosis {
    /// Explains why a job gets no slot. Returns `None` if a provider has capacity for the job, or there are no
    /// providers.
    pub fn of(intent: &Intent, providers: &[Provider], now: Time) -> Option<Self> {
        let selector = slot_selector(intent)?;
        let local_build = local_build(intent);
        let mut named = Vec::new();
        for provider in eligible(local_build.is_some(), providers) {
            let lack_of_time = intent.task_time().and_then(|time| provider.lack_of_time(time, now));
            let obstacle = lack_of_time.or_else(|| provider.obstacle(&selector, now))?;
            named.push((provider.name.clone(), obstacle));
        }
        Self::new(named, providers, local_build, Subject::Job)
    }

    /// Explains why a replica gets no place. Returns `None` if the offers are merely full or too small, which the
    /// refusal of its search already says.
    pub(crate) fn of_replica(
        selector: &Selector,
        local_build: Option<LocalBuild>,
        providers: &[Provider],
        now: Time,
    ) -> Option<Self> {
        match Self::of_unsuitable(selector, local_build.clone(), providers) {
            Some(diagnosis) => Some(diagnosis),
            None => Self::of_limit(selector, local_build, providers, now),
        }
    }

    /// Explains why no provider has room for a replica, if this domain's limit at one of them may be the cause.
    fn of_limit(
        selector: &Selector,
        local_build: Option<LocalBuild>,
        providers: &[Provider],
        now: Time,
    ) -> Option<Self> {
        let mut named = Vec::new();
        let mut may_be_limit = false;
        for provider in eligible(local_build.is_some(), providers) {
            let obstacle = provider.obstacle(selector, now)?;
            if matches!(obstacle, Obstacle::LimitReached { .. } | Obstacle::Full { may_be_limit: true, .. }) {
                may_be_limit = true;
            }
            if obstacle.is_busy() {
                named.push((provider.name.clone(), obstacle));
            }
        }
        if may_be_limit { Self::new(named, providers, local_build, Subject::Replica) } else { None }
    }

    /// Explains why no provider suits a replica. Returns `None` if an offer would suit the selector once it is idle, or
    /// if the offers are merely too small.
    fn of_unsuitable(selector: &Selector, local_build: Option<LocalBuild>, providers: &[Provider]) -> Option<Self> {
        let mut named = Vec::new();
        for provider in eligible(local_build.is_some(), providers) {
            let obstacle = provider.obstacle_when_idle(selector)?;
            named.push((provider.name.clone(), obstacle));
        }

        // A former lender only explains the wait if the user has asked for it, or if nobody else offers anything.
        let has_offers = providers.iter().any(|provider| !provider.offers.is_empty());
        named.retain(|(name, obstacle)| {
            *obstacle != Obstacle::NoOffer(Access::Ended) || !has_offers || asks_for_domain(selector, name)
        });

        let is_worth_telling = named.iter().any(|(name, obstacle)| {
            let is_unmet = matches!(obstacle, Obstacle::Unmet(_) | Obstacle::OverLimit(_));
            let has_withdrawn = *obstacle == Obstacle::NoOffer(Access::Open) && lends_a_zone(name, providers);
            is_unmet || has_withdrawn || matches!(obstacle, Obstacle::NoOffer(Access::Draining | Access::Ended))
        });
        if !is_worth_telling {
            return None;
        }

        // Most providers without offers have never offered anything. Only name such a provider if the user has asked
        // for it, or if it lends to this domain.
        named.retain(|(name, obstacle)| {
            let offers_nothing = matches!(obstacle, Obstacle::NoOffer(Access::Open | Access::Unshared));
            !offers_nothing || asks_for_domain(selector, name) || lends_a_zone(name, providers)
        });
        Self::new(named, providers, local_build, Subject::Replica)
    }

    fn new(
        mut named: Vec<(String, Obstacle)>,
        providers: &[Provider],
        local_build: Option<LocalBuild>,
        subject: Subject,
    ) -> Option<Self> {
        let own = providers.iter().find(|provider| provider.is_this_node);
        // Somebody who borrows has usually chosen not to run workloads herself, so what her node lacks comes last.
        named.sort_by_key(|(name, obstacle)| {
            let is_own_lack = own.is_some_and(|own| own.name == *name) && obstacle.is_lack_of_ability();
            (is_own_lack, obstacle.rank())
        });
        if named.iter().any(|(_, obstacle)| matches!(obstacle, Obstacle::Closed(_))) {
            // The cause is known, so don't speculate about nodes that may never have offered anything.
            named.retain(|(_, obstacle)| *obstacle != Obstacle::NoOffer(Access::Open));
        }
        if named.iter().any(|(_, obstacle)| obstacle.is_about_room())
            && let Some(own) = own
        {
            // Another provider can run the workload, so advice on what to install on this node would mislead.
            named.retain(|(name, obstacle)| *name != own.name || !obstacle.is_lack_of_ability());
        }
        if named.is_empty() {
            return None;
        }

        let unnamed = named.len().saturating_sub(MAX_NAMED);
        named.truncate(MAX_NAMED);
        Some(Self { named, unnamed, local_build, subject })
    }

    /// Returns whether a provider suits the workload, and only has no room for it at the moment.
    pub(crate) fn is_busy(&self) -> bool {
        self.named.iter().any(|(_, obstacle)| obstacle.is_busy())
    }

    /// Returns whether the job can't run unless it changes or an offer grows, so that its user should be warned when
    /// she submits it. The providers that the explanation leaves out may only be busy.
    pub fn is_permanent(&self) -> bool {
        let may_offer_later = self.named.iter().any(|(_, obstacle)| matches!(obstacle, Obstacle::NoOffer(_)));
        self.unnamed == 0 && !self.is_busy() && !may_offer_later
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut sentences: Vec<_> =
            self.named.iter().map(|(name, obstacle)| obstacle.sentence(name, self.subject)).collect();
        if self.unnamed > 0 {
            sentences.push(format!("{} more of the providers can't run it either", self.unnamed));
        }

        let obstacles = sentences.join("; ");
        match &self.local_build {
            Some(build) => f.write_str(&build.explain(obstacles)),
            None => f.write_str(&obstacles),
        }
    }
}

/// Returns whether some replicas would all have a place if nothing else ran at the providers. Each replica is given by
/// its selector, and by its image if only this node has that.
pub(crate) fn fit_when_idle(replicas: &[(Selector, Option<LocalBuild>)], providers: &[Provider]) -> bool {
    let mut machines = Vec::new();
    for provider in providers {
        for offer in &provider.offers {
            machines.push((provider, offer, offer.capacity_when_idle()));
        }
    }

    'replicas: for (selector, local_build) in replicas {
        for (provider, offer, left) in &mut machines {
            let has_image = provider.is_this_node || local_build.is_none();
            if has_image
                && let Some(share) = offer.share_when_idle(selector)
                && left.holds(&share).is_ok()
            {
                *left = left.saturating_sub(&share);
                continue 'replicas;
            }
        }
        return false;
    }
    true
}

/// Tells the user that a job has given up its worker.
pub const WITHOUT_WORKER: &str = "no suitable provider can run Tombolo's task worker (the program that starts a job's tasks at the provider), so \
     each task gets a pod of its own, and new tasks only start while this node is running";

/// Returns the job without its worker, if the job needs no worker and only providers without workers suit it.
pub fn without_worker(intent: &Intent, providers: &[Provider]) -> Option<Intent> {
    if !intent.can_do_without_worker() || has_matching_offer(intent, providers) {
        return None;
    }
    let mut plain = intent.clone();
    plain.drop_worker();
    if has_matching_offer(&plain, providers) { Some(plain) } else { None }
}

/// Returns whether any offer meets the conditions of a job's slots, whatever its size.
fn has_matching_offer(intent: &Intent, providers: &[Provider]) -> bool {
    let Some(selector) = slot_selector(intent) else { return false };
    let mut offers = eligible(local_build(intent).is_some(), providers).flat_map(|provider| &provider.offers);
    offers.any(|offer| offer.mismatch(&selector).is_none())
}

/// Returns whether the provider with this name lends a zone to this domain.
fn lends_a_zone(name: &str, providers: &[Provider]) -> bool {
    providers.iter().any(|provider| provider.name == name && !provider.limits.is_empty())
}

/// Returns whether a selector names a domain among those that it is restricted to.
fn asks_for_domain(selector: &Selector, domain: &str) -> bool {
    selector.filters.iter().any(|filter| match filter {
        Filter::Word(Field::Domain, WordTest::In(names)) => names.iter().any(|name| name == domain),
        _ => false,
    })
}

/// Returns the image of a job that only this node has, if there is one.
pub(crate) fn local_build(intent: &Intent) -> Option<LocalBuild> {
    let (job, _) = intent.job()?;
    intent.local_build(&job.workload.name)
}

/// Returns the providers, other than laptops, that can get a workload's images. A workload `is_pinned` if only this node
/// has its images.
pub(crate) fn eligible(is_pinned: bool, providers: &[Provider]) -> impl Iterator<Item = &Provider> {
    providers.iter().filter(move |provider| !provider.is_laptop && (provider.is_this_node || !is_pinned))
}

pub(crate) fn slot_selector(intent: &Intent) -> Option<Selector> {
    let (job, _) = intent.job()?;
    // Any id will do, since it only determines the worker's key.
    let slot = job.slot(kernel::IntentId([0; 16]), 1);
    Some(intent.selector(&job.workload.name, &slot))
}

const fn noun(resource: Resource) -> &'static str {
    match resource {
        Resource::Cpu => "cores",
        Resource::Gpu => "GPUs",
        Resource::Pods => "pods",
        Resource::Memory => "memory",
        Resource::Storage => "storage",
    }
}

/// Returns an amount as a part of a sentence, such as "0.5 cores" or "2Gi of memory".
pub(crate) fn amount(resource: Resource, amount: Quantity) -> String {
    if matches!(resource, Resource::Memory | Resource::Storage) {
        const MIB: u64 = 1 << 20;
        let bytes = amount.to_units();
        // A job's storage includes the exact size of its input, so round odd sizes up to a tenth of a MiB.
        if bytes > MIB && !bytes.is_multiple_of(MIB) && !bytes.is_multiple_of(1_000_000) {
            let tenths = bytes.saturating_mul(10).div_ceil(MIB);
            return format!("{}.{}Mi of {}", tenths / 10, tenths % 10, noun(resource));
        }
        return format!("{amount} of {}", noun(resource));
    }

    let millis = amount.to_millis();
    let fraction = format!(".{:03}", millis % 1000);
    let unit = if millis == 1000 { noun(resource).trim_end_matches('s') } else { noun(resource) };
    format!("{}{} {unit}", millis / 1000, fraction.trim_end_matches('0').trim_end_matches('.'))
}
