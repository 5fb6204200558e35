//! Explains why no provider can take a job, from a survey of all providers.
//!
//! A search only returns offers that fit, so it can't tell a full provider from one that is too small or offline.

use std::fmt;

use kernel::{Quantity, Resource, Resources, Shortage, Time};
use rear_proto::{
    Flavour, Selector,
    lending::LendingTerms,
    operator::Quota,
    selector::{Field, Filter, WordTest},
    tasks::{WORKERS, WORKERS_2},
};

use crate::intent::{Intent, LocalBuild, rebuild_remedy};

/// The most providers that an explanation names, so that it stays readable.
const MAX_NAMED: usize = 3;

/// A node of this domain, or another domain.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Provider {
    pub name: String,
    pub is_this_node: bool,
    pub is_of_domain: bool,
    pub access: Access,
    /// The limit of each zone that it lends to this domain.
    pub limits: Vec<Resources>,
    /// All its offers for workloads, including full ones.
    pub offers: Vec<Offer>,
}

/// Whether this node can buy from a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Access {
    #[default]
    Open,
    Offline,
    /// Only known of this node: others just withdraw their offers.
    Draining,
    /// The partner or a federation forbids new contracts.
    Suspended,
    /// A partner that shares no zone with this domain. It may still expose offers.
    Unshared,
    /// A partner whose state only a supernode knows.
    Unknown,
}

/// An offer, with the terms on which this node can use it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    pub flavour: Flavour,
    pub round_trip_ms: Option<u32>,
    /// The most that this domain may use; `None` if only a supernode knows.
    pub limit: Option<Resources>,
}

/// Why each provider can't take a job, starting with the most promising.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnosis {
    named: Vec<(String, Obstacle)>,
    unnamed: usize,
    local_build: Option<LocalBuild>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Obstacle {
    Full {
        resource: Resource,
        may_be_limit: bool,
    },
    /// It is a lent machine of this domain, whose storage would not suffice even after a preemption.
    StorageInUse,
    /// It has paused lending or is outside its hours, as this sentence says.
    Closed(String),
    OverLimit(Shortage),
    TooSmall(Shortage),
    Lacks(String),
    OtherArchitecture {
        needed: Vec<String>,
        offered: String,
    },
    Excluded,
    NoOffer(Access),
}

impl Obstacle {
    /// Returns how little it tells the user, from 0.
    const fn rank(&self) -> u8 {
        match self {
            Self::Full { .. } | Self::StorageInUse | Self::Closed(_) => 0,
            Self::OverLimit(_) => 1,
            Self::TooSmall(_) => 2,
            Self::NoOffer(Access::Offline | Access::Draining | Access::Suspended) => 3,
            Self::Lacks(_) | Self::OtherArchitecture { .. } => 4,
            Self::NoOffer(Access::Open | Access::Unshared | Access::Unknown) => 5,
            Self::Excluded => 6,
        }
    }

    fn sentence(&self, name: &str) -> String {
        match self {
            Self::Full { resource, may_be_limit } => {
                let limit = if *may_be_limit { ", or the loan's limit is reached" } else { "" };
                format!("{name} is full{limit} (not enough free {})", noun(*resource))
            }
            Self::StorageInUse => format!(
                "{name} doesn't have enough free storage, and borrowers' volumes can't be preempted (request less with \
                 --disk, or see `tombolo explain` for how to free some)"
            ),
            Self::Closed(sentence) => sentence.clone(),
            Self::OverLimit(Shortage { resource, wanted, available }) => format!(
                "the job can never fit the loan from {name}: a task needs {}, but the limit is \
                 {resource}={available} (request less, or ask for a higher limit)",
                amount(*resource, *wanted)
            ),
            Self::TooSmall(Shortage { resource, wanted, available }) => format!(
                "the job can never fit on {name}: a task needs {}, but the offer has {} in total",
                amount(*resource, *wanted),
                amount(*resource, *available)
            ),
            Self::Lacks(runtime) => match &**runtime {
                "oci" => format!("{name} can't run containers"),
                "wasm" => format!("{name} can't run WebAssembly"),
                WORKERS => format!("{name} can't run jobs with files or values, which need Docker or Podman"),
                WORKERS_2 => {
                    format!("{name} is too old for --stdin, --out-file or CSV columns, which need Tombolo 0.4")
                }
                other => format!("{name} doesn't support '{other}', which this job needs"),
            },
            Self::OtherArchitecture { needed, offered } => {
                format!(
                    "the image isn't built for {name}, whose architecture is {offered} ({})",
                    rebuild_remedy(needed, offered)
                )
            }
            Self::Excluded => format!("{name} has no offer that meets the job's conditions"),
            Self::NoOffer(Access::Open) => format!("{name} is offering nothing right now (it may be draining)"),
            Self::NoOffer(Access::Unknown) => format!("{name} is offline or offering nothing right now"),
            Self::NoOffer(Access::Offline) => format!("{name} is offline"),
            Self::NoOffer(Access::Draining) => format!("{name} is draining"),
            Self::NoOffer(Access::Suspended) => format!("access to {name} is suspended"),
            Self::NoOffer(Access::Unshared) => format!("{name} isn't lending anything to this domain"),
        }
    }
}

impl Offer {
    /// Returns what rules the offer out, whatever its size.
    fn mismatch(&self, selector: &Selector) -> Option<Obstacle> {
        let failed = selector.failed(&self.flavour, self.round_trip_ms);
        failed.into_iter().find_map(|filter| match filter {
            Filter::Amount(..) => None,
            Filter::Word(Field::Runtime, WordTest::Is(runtime)) => Some(Obstacle::Lacks(runtime.clone())),
            Filter::Word(Field::Architecture, WordTest::In(needed)) => Some(Obstacle::OtherArchitecture {
                needed: needed.clone(),
                offered: self.flavour.kind.architecture().unwrap_or_default().to_owned(),
            }),
            _ => Some(Obstacle::Excluded),
        })
    }

    /// Returns the share that a workload would get if nothing else ran there; `None` if it can never fit.
    pub fn share_when_idle(&self, selector: &Selector) -> Option<Resources> {
        self.check_idle(selector).ok()
    }

    /// Returns whether it has guests, and would lack the storage for a workload even if they were preempted.
    pub fn lacks_storage_despite_preemption(&self, selector: &Selector) -> bool {
        LendingTerms::read(&self.flavour.properties).youngest.is_some()
            && self.flavour.without_guests().available.storage < selector.need().storage
    }

    fn check_idle(&self, selector: &Selector) -> Result<Resources, Obstacle> {
        self.mismatch(selector).map_or(Ok(()), Err)?;
        let idle = Flavour { available: self.flavour.base, ..self.flavour.clone() };
        let fit = selector.fit(&idle, self.round_trip_ms);
        let need = fit.as_ref().map_or_else(|| selector.need(), |fit| fit.partition);
        self.limit.map_or(Ok(()), |limit| limit.holds(&need)).map_err(Obstacle::OverLimit)?;
        idle.base.holds(&need).map_err(Obstacle::TooSmall)?;
        fit.map(|_| need).ok_or(Obstacle::Excluded)
    }

    fn check(&self, selector: &Selector, provider: &Provider, now: Time) -> Result<(), Obstacle> {
        let need = self.check_idle(selector)?;
        if let Some(closed) = LendingTerms::read(&self.flavour.properties).closed.filter(|_| !provider.is_of_domain) {
            return Err(Obstacle::Closed(closed.sentence(&provider.name, now)));
        }
        if provider.is_of_domain && self.lacks_storage_despite_preemption(selector) {
            return Err(Obstacle::StorageInUse);
        }
        self.flavour.available.holds(&need).map_err(|Shortage { resource, .. }| Obstacle::Full {
            resource,
            may_be_limit: self.limit.is_none_or(|limit| limit.of(resource) != Quota::UNLIMITED),
        })
    }
}

impl Provider {
    fn obstacle(&self, selector: &Selector, now: Time) -> Option<Obstacle> {
        let obstacles: Vec<_> = if self.offers.is_empty() {
            let exceeded = |limit: &Resources| limit.holds(&selector.need()).err().map(Obstacle::OverLimit);
            self.limits.iter().map(exceeded).collect::<Option<_>>().unwrap_or_default()
        } else {
            self.offers.iter().map(|offer| offer.check(selector, self, now).err()).collect::<Option<_>>()?
        };
        Some(obstacles.into_iter().min_by_key(Obstacle::rank).unwrap_or(Obstacle::NoOffer(self.access)))
    }
}

impl Diagnosis {
    /// Returns `None` if a provider has capacity for the job, or there are no providers.
    pub fn of(intent: &Intent, providers: &[Provider], now: Time) -> Option<Self> {
        let selector = slot_selector(intent)?;
        let all = eligible(intent, providers)
            .map(|provider| Some((provider.name.clone(), provider.obstacle(&selector, now)?)));
        let mut named: Vec<_> = all.collect::<Option<_>>()?;
        named.sort_by_key(|(_, obstacle)| obstacle.rank());
        if named.iter().any(|(_, obstacle)| matches!(obstacle, Obstacle::Closed(_))) {
            // The cause is known, so don't speculate about nodes that may never have offered anything.
            named.retain(|(_, obstacle)| *obstacle != Obstacle::NoOffer(Access::Open));
        }
        let unnamed = named.len().saturating_sub(MAX_NAMED);
        named.truncate(MAX_NAMED);
        (!named.is_empty()).then_some(Self { named, unnamed, local_build: local_build(intent) })
    }

    /// Returns whether waiting won't help unless somebody changes the job or a provider.
    pub fn is_permanent(&self) -> bool {
        let may_pass = |obstacle: &Obstacle| {
            matches!(
                obstacle,
                Obstacle::Full { .. } | Obstacle::StorageInUse | Obstacle::Closed(_) | Obstacle::NoOffer(_)
            )
        };
        self.unnamed == 0 && !self.named.iter().any(|(_, obstacle)| may_pass(obstacle))
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = self.named.iter().map(|(name, obstacle)| obstacle.sentence(name));
        let others =
            (self.unnamed > 0).then(|| format!("{} more of the providers can't run the job either", self.unnamed));
        let obstacles = named.chain(others).collect::<Vec<_>>().join("; ");
        match &self.local_build {
            Some(build) => f.write_str(&build.explain(obstacles)),
            None => f.write_str(&obstacles),
        }
    }
}

/// Tells the user that a job has given up its worker.
pub const WITHOUT_WORKER: &str = "no suitable provider has Docker or Podman, so each task gets a pod of its own, and new tasks \
                                  only start while this node is running";

/// Returns the job without its worker, if it needs none and only providers without workers, such as clusters, suit it.
pub fn without_worker(intent: &Intent, providers: &[Provider]) -> Option<Intent> {
    let has_offer = |intent: &Intent| {
        let mut offers = eligible(intent, providers).flat_map(|provider| &provider.offers);
        slot_selector(intent).is_some_and(|selector| offers.any(|offer| offer.mismatch(&selector).is_none()))
    };
    let mut plain = (intent.can_do_without_worker() && !has_offer(intent)).then(|| intent.clone())?;
    plain.drop_worker();
    Some(plain).filter(has_offer)
}

fn local_build(intent: &Intent) -> Option<LocalBuild> {
    intent.local_build(&intent.job()?.0.workload.name)
}

/// Returns the providers that can get the images of a job.
fn eligible<'a>(intent: &Intent, providers: &'a [Provider]) -> impl Iterator<Item = &'a Provider> {
    let is_pinned = local_build(intent).is_some();
    providers.iter().filter(move |provider| provider.is_this_node || !is_pinned)
}

fn slot_selector(intent: &Intent) -> Option<Selector> {
    let (job, _) = intent.job()?;
    // The id only determines the worker's key.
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
        return format!("{amount} of {}", noun(resource));
    }
    let millis = amount.to_millis();
    let fraction = format!(".{:03}", millis % 1000);
    let unit = if millis == 1000 { noun(resource).trim_end_matches('s') } else { noun(resource) };
    format!("{}{} {unit}", millis / 1000, fraction.trim_end_matches('0').trim_end_matches('.'))
}
