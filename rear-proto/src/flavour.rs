//! Flavours: offers of four kinds, with their available amounts and terms.

use std::{collections::BTreeMap, fmt};

use kernel::{DomainKey, FlavourId, NodeId, Resources, Span};
use serde::{Deserialize, Serialize};

use crate::{
    hosts::AllowedHosts,
    lending::LendingTerms,
    price::{Currency, Money, Period, Price},
};

/// An offer.
///
/// `available` is the base minus everything held, agreed or used as of this epoch. The fields follow REAR's data models
/// (FLUIDOS, `REAR-data-models`), except that all kinds count resources in the same way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Flavour {
    /// The flavour's id, stable for as long as it is offered.
    pub id: FlavourId,
    /// Grows with every change of the offer.
    pub epoch: Epoch,
    /// The node that owns the capacity; for offers from another domain, the node that represents it.
    pub owner: NodeId,
    /// The owner's domain.
    pub domain: Domain,
    /// The party to reserve with.
    pub provider: Party,
    /// The kind, with its specific fields.
    pub kind: Kind,
    /// The total amount.
    pub base: Resources,
    /// The amount that is not taken.
    pub available: Resources,
    /// Further properties.
    pub properties: Properties,
    /// How buyers may divide or combine it.
    pub policies: Policies,
    /// The price of the whole base.
    pub price: Price,
    /// Its location.
    pub location: Option<Location>,
    /// An id that is the same for all offers of the same capacity, but doesn't reveal the owner.
    pub origin: FlavourId,
    /// How long the offer stays valid without an update.
    pub expires_in: Span,
    /// The terms for workloads of other domains.
    pub lending: LendingTerms,
    /// The fraction of the price that pays for the GPUs, in parts of 10¹²; `None` if they have no price of their own.
    pub gpu_price_part: Option<u64>,
    /// Set if the flavour sells nothing, and only leads to data that its provider keeps.
    pub stub: Option<Stub>,
    /// The internet hosts that its workloads may reach.
    #[serde(default)]
    pub hosts: AllowedHosts,
}

impl Flavour {
    /// Returns the offer as it would be if all guests with a notice had left.
    #[must_use]
    pub fn without_guests(&self) -> Self {
        Self { available: self.available.saturating_add(&self.lending.preemptible).min(&self.base), ..self.clone() }
    }

    /// Returns the offer with the most that a standby order could get, if jobs of the buyer's own domain made room too.
    #[must_use]
    pub fn after_turns(&self) -> Self {
        let mut offer = self.without_guests();
        offer.available = offer.available.saturating_add(&self.lending.slots).min(&self.base);
        offer
    }
}

crate::growing!(Flavour);

/// The version of an offer. It never repeats, not even after a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Epoch {
    /// How many times the node had started.
    pub starts: u32,
    /// The number of changes since that start.
    pub changes: u64,
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.starts, self.changes)
    }
}

/// A domain: its key, which identifies it, and its name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Domain {
    /// The domain's key.
    pub key: DomainKey,
    /// The name that its members use; neither proven nor unique.
    pub name: String,
}

/// A party to reserve with, and its addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Party {
    /// The node.
    pub node: NodeId,
    /// Its multiaddresses; may be empty if it is connected already.
    pub addresses: Vec<String>,
}

/// The four kinds of flavour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// A slice of a cluster or machine that runs workloads.
    K8Slice(K8Slice),
    /// A virtual machine.
    Vm(Vm),
    /// A service that is ready to use.
    Service(Service),
    /// A sensor's readings.
    Sensor(Sensor),
}

impl Kind {
    /// Returns the kind's name, as in JSON and selectors.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::K8Slice(_) => "K8Slice",
            Self::Vm(_) => "VM",
            Self::Service(_) => "Service",
            Self::Sensor(_) => "Sensor",
        }
    }

    /// Returns the processor architecture, if the kind has one (`amd64`, `arm64`).
    pub fn architecture(&self) -> Option<&str> {
        match self {
            Self::K8Slice(slice) => Some(&slice.architecture),
            Self::Vm(vm) => Some(&vm.architecture),
            Self::Service(_) | Self::Sensor(_) => None,
        }
    }
}

/// The fields of a slice.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct K8Slice {
    /// Processor architecture, as Kubernetes names it (`amd64`).
    pub architecture: String,
    /// Model of its accelerators, if it has any.
    pub gpu_model: Option<String>,
    /// Names of the drivers that can run workloads on it (`wasm`, `oci`, `kubernetes`).
    pub runtimes: Vec<String>,
}

/// The fields of a virtual machine.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Vm {
    /// Processor architecture, as Kubernetes names it (`amd64`).
    pub architecture: String,
    /// Operating system.
    pub os: String,
    /// Model of its accelerators, if it has any.
    pub gpu_model: Option<String>,
}

/// The fields of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Service {
    /// Its name.
    pub name: String,
    /// Its description.
    pub description: String,
    /// Its category (`database`, `message-queue`).
    pub category: String,
    /// The parties that may host it.
    pub hosting: Vec<Hosting>,
    /// JSON Schema of its configuration, as text.
    pub configuration_template: Option<String>,
}

/// The party that hosts a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hosting {
    /// The provider.
    Provider,
    /// The borrower.
    Consumer,
    /// Both.
    Shared,
}

/// The fields of a sensor.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Sensor {
    /// The measured quantity (`temperature`).
    pub sensor_type: String,
    /// Its model.
    pub model: String,
    /// Its manufacturer.
    pub manufacturer: String,
    /// The market that it is made for.
    pub market: String,
    /// Readings per second, in thousandths.
    pub sampling_rate_millis: u64,
    /// Its accuracy, as free text.
    pub accuracy: String,
    /// How clients fetch its readings (`http`, `mqtt`).
    pub access: String,
}

/// Additional property of a flavour that only nodes of its own domain may see and reserve.
pub const DOMAIN_ONLY: (&str, &str) = ("offered-to", "domain");

/// Additional property of a flavour that is capacity of a cluster, which withdraws it when its machine is gone.
pub const FROM_CLUSTER: (&str, &str) = ("source", "cluster");

/// Further properties of a flavour.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Properties {
    /// The latency that the owner claims, in milliseconds.
    pub latency_ms: Option<u32>,
    /// Security standards it meets (`ISO27001`, `GDPR`).
    pub security_standards: Vec<String>,
    /// Its carbon footprint.
    pub carbon: Option<Carbon>,
    /// Traffic that the provider denies or requires.
    pub network: NetworkRules,
    /// Search words.
    pub tags: Vec<String>,
    /// Other properties, by name.
    pub additional: BTreeMap<String, String>,
}

impl Properties {
    /// Returns whether only nodes of the flavour's own domain may see and reserve it.
    pub fn is_domain_only(&self) -> bool {
        self.additional.get(DOMAIN_ONLY.0).is_some_and(|value| value == DOMAIN_ONLY.1)
    }

    /// Returns whether the flavour is capacity of a cluster, not of its node's machine.
    pub fn is_from_cluster(&self) -> bool {
        self.additional.get(FROM_CLUSTER.0).is_some_and(|value| value == FROM_CLUSTER.1)
    }
}

/// A carbon footprint, in grams of CO₂ equivalent.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Carbon {
    /// From production, per hour of its lifetime.
    pub embodied: u32,
    /// From operation, per kilowatt-hour, as a forecast for the next hours.
    pub operational: Vec<u32>,
}

/// Traffic that a provider denies or requires.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NetworkRules {
    /// Traffic that is denied.
    pub denied: Vec<NetworkIntent>,
    /// Traffic that must be allowed.
    pub mandatory: Vec<NetworkIntent>,
}

/// One kind of traffic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkIntent {
    /// Its name.
    pub name: String,
    /// The source (a CIDR or a label selector).
    pub source: String,
    /// The destination (a CIDR or a label selector).
    pub destination: String,
    /// The destination port or ports.
    pub port: String,
    /// The protocol (`TCP`, `UDP`).
    pub protocol: String,
}

/// How buyers may divide or combine a flavour.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Policies {
    /// The valid partitions; `None` if the flavour is only sold whole.
    pub partitionable: Option<Partitionable>,
    /// How many of it a buyer may take together.
    pub aggregatable: Option<Aggregatable>,
}

/// The valid partitions of a flavour: `min + k·step` for each resource.
///
/// If a step is zero, any amount from the minimum upwards is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Partitionable {
    /// The smallest partition.
    pub min: Resources,
    /// The increments above it.
    pub step: Resources,
}

/// How many of a flavour a buyer may take together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aggregatable {
    /// The smallest number.
    pub min_count: u32,
    /// The largest number.
    pub max_count: u32,
}

/// A location.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Location {
    /// Degrees north, as decimal text to keep it exact.
    pub latitude: Option<String>,
    /// Degrees east, as a decimal text.
    pub longitude: Option<String>,
    /// The country's two-letter code (ISO 3166).
    pub country: Option<String>,
    /// City.
    pub city: Option<String>,
    /// Further notes.
    pub notes: Option<String>,
}

impl Location {
    /// Returns whether the word equals the country, the city or the note, ignoring case.
    pub fn is(&self, word: &str) -> bool {
        let same = |field: &Option<String>| field.as_ref().is_some_and(|text| text.eq_ignore_ascii_case(word));
        same(&self.country) || same(&self.city) || same(&self.notes)
    }
}

/// The reason why a flavour is a *stub*, which sells nothing, and only leads the owners of kept data to its provider.
///
/// A stub stands in for an offer that its reader can no longer see. It has that offer's origin, but none of its amounts, properties or
/// prices. The only valid order for it has an empty partition and the channel key of the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stub {
    /// The provider has withdrawn the offer, or is being drained.
    Withdrawn,
    /// The offer is not shared with the reader's domain, as after a loan.
    NotShared,
}

impl Stub {
    /// Returns the stub for the offer with this origin, which also serves as its id.
    pub fn flavour(self, origin: FlavourId, provider: Party, domain: Domain, expires_in: Span) -> Flavour {
        Flavour {
            id: origin,
            epoch: Epoch::default(),
            owner: provider.node,
            domain,
            provider,
            kind: Kind::K8Slice(K8Slice::default()),
            base: Resources::default(),
            available: Resources::default(),
            properties: Properties::default(),
            policies: Policies::default(),
            price: Price { amount: Money(0), currency: Currency::EUR, period: Period::Hour, priced: Vec::new() },
            location: None,
            origin,
            expires_in,
            lending: LendingTerms::default(),
            gpu_price_part: None,
            stub: Some(self),
            hosts: AllowedHosts::default(),
        }
    }
}
