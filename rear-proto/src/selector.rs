//! Selectors: conditions on a flavour. A selector is a conjunction of filters; each filter is a match, a range or a
//! list.

mod print;
mod text;

use kernel::{Quantity, Resource, Resources};
use serde::{Deserialize, Serialize};

use crate::{
    flavour::{Flavour, Kind},
    gpu::{Description, GpuFilter},
    partition,
    price::Rate,
};

pub use text::ParseSelectorError;

/// The most filters in one selector.
pub const MAX_FILTERS: usize = 64;
/// The longest text form, in bytes.
pub const MAX_TEXT: usize = 4 << 10;

/// Property of an offered service that nodes can use, with its name.
pub const SERVICE: &str = "service";
/// Property of such a service with the names and numbers of its ports.
pub const SERVICE_PORTS: &str = "ports";

/// A conjunction of filters. The empty selector matches every flavour.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Selector {
    /// The filters, in their original order.
    pub filters: Vec<Filter>,
}

/// One condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Filter {
    /// On an available amount: `cpu>=2`, `memory=4Gi`, `cpu in 1..4`.
    Amount(Resource, Bounds<Quantity>),
    /// On the price of the smallest partition that covers the requested amounts: `price<=0.10EUR/h`.
    Price(Bounds<Rate>),
    /// On the latency, in milliseconds: the measured one if there is one, otherwise the one that the owner claims.
    Latency(Bounds<u32>),
    /// On a word: `arch=amd64`, `domain not in (a, b)`.
    Word(Field, WordTest),
    /// On the GPUs: `gpu-memory>=24Gi`.
    Gpu(GpuFilter),
    /// On a host that workloads must be allowed to reach: `reach=example.org`.
    Reach(String),
}

/// A match or a range, including both ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bounds<T> {
    /// Equal to this value.
    Match(T),
    /// At least this value.
    AtLeast(T),
    /// At most this value.
    AtMost(T),
    /// Between these values.
    Between(T, T),
}

/// A field that holds one or more words.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Field {
    /// The kind: `K8Slice`, `VM`, `Service`, `Sensor`.
    Kind,
    /// The architecture.
    Architecture,
    /// The country, city or note of the location.
    Location,
    /// The domain's name or key.
    Domain,
    /// The tags.
    Tags,
    /// A named property: `property.compliance=GDPR`. Security standards are the property `security`.
    Property(String),
    /// The drivers that can run workloads on a slice: `wasm`, `oci`, `kubernetes`.
    Runtime,
}

/// A condition on a word, ignoring case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WordTest {
    /// The field has this word.
    Is(String),
    /// The field has one of these words.
    In(Vec<String>),
    /// The field has none of these words.
    NotIn(Vec<String>),
}

/// The result of a match: the part of the flavour to buy, and its price.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Match {
    /// The smallest partition that covers the requested amounts.
    pub partition: Resources,
    /// The price of that partition.
    pub price: Rate,
}

/// The filter that a flavour failed, and the flavour's actual value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{wanted}: it has {has}")]
pub struct Mismatch {
    /// The filter as text.
    pub wanted: String,
    /// The flavour's value.
    pub has: String,
}

impl Selector {
    /// Returns the smallest amount of each resource that satisfies the filters.
    pub fn need(&self) -> Resources {
        let mut need = Resources::default();
        for filter in &self.filters {
            match filter {
                Filter::Amount(resource, bounds) => {
                    let least = match bounds {
                        Bounds::Match(amount) | Bounds::AtLeast(amount) | Bounds::Between(amount, _) => *amount,
                        Bounds::AtMost(_) => Quantity::ZERO,
                    };
                    let wanted = need.of_mut(*resource);
                    *wanted = least.max(*wanted);
                }
                Filter::Price(_) | Filter::Latency(_) | Filter::Word(..) | Filter::Gpu(_) | Filter::Reach(_) => {}
            }
        }
        need
    }

    /// Returns the name of the offered service that it selects.
    pub fn service(&self) -> Option<&str> {
        self.filters.iter().find_map(|filter| match filter {
            Filter::Word(Field::Property(property), WordTest::Is(name)) if property == SERVICE => Some(name.as_str()),
            _ => None,
        })
    }

    /// Returns the lowest price ceiling among the filters, if there is one.
    ///
    /// If ceilings have different currencies, the first counts; no price can be within all of them.
    pub fn ceiling(&self) -> Option<Rate> {
        let ceilings = self.filters.iter().filter_map(|filter| match filter {
            Filter::Price(Bounds::AtMost(rate) | Bounds::Match(rate) | Bounds::Between(_, rate)) => Some(*rate),
            Filter::Price(Bounds::AtLeast(_))
            | Filter::Amount(..)
            | Filter::Latency(_)
            | Filter::Word(..)
            | Filter::Gpu(_)
            | Filter::Reach(_) => None,
        });
        ceilings.reduce(|lowest, rate| if rate.within(&lowest) == Some(true) { rate } else { lowest })
    }

    /// Checks a flavour. `round_trip_ms` is the measured latency to its provider, if known.
    ///
    /// # Errors
    /// The first filter that the flavour fails, and the flavour's actual value.
    pub fn check(&self, flavour: &Flavour, round_trip_ms: Option<u32>) -> Result<Match, Mismatch> {
        self.fit(flavour, round_trip_ms).ok_or_else(|| self.mismatch(flavour, round_trip_ms))
    }

    /// Returns all filters that a flavour fails, except those on its price, which depends on the partition.
    pub fn failed<'a>(&'a self, flavour: &Flavour, round_trip_ms: Option<u32>) -> Vec<&'a Filter> {
        self.filters.iter().filter(|filter| !filter.holds(flavour, round_trip_ms)).collect()
    }

    /// Returns the reason why a flavour doesn't match.
    fn mismatch(&self, flavour: &Flavour, round_trip_ms: Option<u32>) -> Mismatch {
        if let Some(filter) = self.filters.iter().find(|filter| !filter.holds(flavour, round_trip_ms)) {
            return Mismatch { wanted: filter.to_string(), has: filter.has(flavour, round_trip_ms) };
        }
        let need = self.need();
        let partition = match partition::smallest(flavour, &need) {
            Ok(partition) => partition,
            Err(resource) => {
                let wanted = format!("a partition of {need}");
                return Mismatch { wanted, has: partition::amounts(flavour, resource) };
            }
        };
        if let Err(shortage) = flavour.available.holds(&partition) {
            let kernel::Shortage { resource, available, .. } = shortage;
            let wanted = match need {
                need if need == Resources::default() => format!("a partition of {partition}, the smallest on offer"),
                need => format!("a partition of {partition}, the smallest on offer that covers {need}"),
            };
            return Mismatch { wanted, has: format!("{resource} {available} available") };
        }
        let Some(price) = flavour.price_of(&partition) else {
            let has = format!("{}{}", flavour.price.amount, flavour.price.currency);
            return Mismatch { wanted: "a price that can be computed".to_owned(), has };
        };
        let filter = self.filters.iter().find(|filter| !filter.holds_price(&price));
        Mismatch { wanted: filter.map(Filter::to_string).unwrap_or_default(), has: price.to_string() }
    }

    /// Does the same as [`check`](Self::check), but faster, because it doesn't build the reason for a mismatch.
    pub fn fit(&self, flavour: &Flavour, round_trip_ms: Option<u32>) -> Option<Match> {
        if !self.filters.iter().all(|filter| filter.holds(flavour, round_trip_ms)) {
            return None;
        }
        let partition = partition::smallest(flavour, &self.need()).ok()?;
        flavour.available.holds(&partition).ok()?;
        let price = flavour.price_of(&partition)?;
        self.filters.iter().all(|filter| filter.holds_price(&price)).then_some(Match { partition, price })
    }
}

impl Filter {
    fn holds(&self, flavour: &Flavour, round_trip_ms: Option<u32>) -> bool {
        match self {
            Self::Price(_) => true,
            Self::Amount(resource, bounds) => bounds.hold(&flavour.available.of(*resource)),
            Self::Latency(bounds) => {
                round_trip_ms.or(flavour.properties.latency_ms).is_some_and(|latency| bounds.hold(&latency))
            }
            Self::Word(field, test) => {
                let words = field.words(flavour);
                test.holds(|word| field.has(flavour, &words, word))
            }
            Self::Gpu(filter) => Description::of(flavour).is_some_and(|gpus| filter.holds(&gpus)),
            Self::Reach(host) => flavour.hosts.allows(host),
        }
    }

    /// Returns the flavour's actual value for this filter, as text.
    fn has(&self, flavour: &Flavour, round_trip_ms: Option<u32>) -> String {
        match self {
            Self::Price(_) => format!("{}{}", flavour.price.amount, flavour.price.currency),
            Self::Amount(resource, _) => format!("{} available", flavour.available.of(*resource)),
            Self::Latency(_) => match round_trip_ms.or(flavour.properties.latency_ms) {
                Some(latency) => format!("{latency} ms"),
                None => "no latency known".to_owned(),
            },
            Self::Word(field, _) => match field.words(flavour).as_slice() {
                [] => "none".to_owned(),
                words => words.join(", "),
            },
            Self::Gpu(filter) => match Description::of(flavour) {
                Some(gpus) => filter.value(&gpus).unwrap_or_else(|| format!("GPUs without a known {}", filter.field())),
                None => "no GPU".to_owned(),
            },
            Self::Reach(_) => "no such host".to_owned(),
        }
    }

    fn holds_price(&self, price: &Rate) -> bool {
        let Self::Price(bounds) = self else { return true };
        let within = |low: Option<&Rate>, high: Option<&Rate>| {
            high.is_none_or(|high| price.within(high) == Some(true))
                && low.is_none_or(|low| low.within(price) == Some(true))
        };
        match bounds {
            Bounds::Match(rate) => within(Some(rate), Some(rate)),
            Bounds::AtLeast(low) => within(Some(low), None),
            Bounds::AtMost(high) => within(None, Some(high)),
            Bounds::Between(low, high) => within(Some(low), Some(high)),
        }
    }
}

impl WordTest {
    /// Returns whether a field passes the test, given which words it `has`.
    pub(crate) fn holds(&self, has: impl Fn(&str) -> bool) -> bool {
        match self {
            Self::Is(word) => has(word),
            Self::In(list) => list.iter().any(|word| has(word)),
            Self::NotIn(list) => !list.iter().any(|word| has(word)),
        }
    }

    /// Returns the words that it names.
    pub fn words(&self) -> &[String] {
        match self {
            Self::Is(word) => std::slice::from_ref(word),
            Self::In(list) | Self::NotIn(list) => list,
        }
    }
}

impl<T: PartialOrd> Bounds<T> {
    pub(crate) fn hold(&self, value: &T) -> bool {
        match self {
            Self::Match(wanted) => value == wanted,
            Self::AtLeast(low) => value >= low,
            Self::AtMost(high) => value <= high,
            Self::Between(low, high) => value >= low && value <= high,
        }
    }
}

impl Field {
    /// Returns the flavour's words in this field.
    fn words<'a>(&self, flavour: &'a Flavour) -> Vec<&'a str> {
        let properties = &flavour.properties;
        let all = |words: &'a [String]| words.iter().map(String::as_str).collect();
        match self {
            Self::Kind => vec![flavour.kind.name()],
            Self::Architecture => flavour.kind.architecture().into_iter().collect(),
            Self::Location => flavour
                .location
                .iter()
                .flat_map(|place| [&place.country, &place.city, &place.notes])
                .flatten()
                .map(String::as_str)
                .collect(),
            Self::Domain => vec![&flavour.domain.name],
            Self::Tags => all(&properties.tags),
            Self::Runtime => match &flavour.kind {
                Kind::K8Slice(slice) => all(&slice.runtimes),
                Kind::Vm(_) | Kind::Service(_) | Kind::Sensor(_) => Vec::new(),
            },
            Self::Property(name) if name.eq_ignore_ascii_case("security") => all(&properties.security_standards),
            Self::Property(name) => properties.additional.get(name).map(String::as_str).into_iter().collect(),
        }
    }

    fn has(&self, flavour: &Flavour, words: &[&str], word: &str) -> bool {
        words.iter().any(|has| has.eq_ignore_ascii_case(word))
            || (*self == Self::Domain && flavour.domain.key.to_string().eq_ignore_ascii_case(word))
    }
}
