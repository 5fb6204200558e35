//! Describes parts of offers as flavours of FLUIDOS.

use std::{fmt, str::FromStr};

use kernel::{FlavourId, Quantity, Resources, Time};
use rear_proto::{
    flavour::{Flavour, Partitionable},
    price::{Period, Rate},
};

use crate::{
    failure::Failure,
    messages::{
        self, CarbonFootprint, Characteristics, FlavourType, Gpus, Identity, Kind, Location, Partitionability,
        Policies, Price, Properties, Slice, timestamp,
    },
};

/// The id of a listed flavour, which FLUIDOS uses in the names of objects.
///
/// FLUIDOS keeps each listed flavour for ever, and orders it at any later time. Its next discovery fails if a listing has an id
/// that it knows. So each listing has new ids, and an id has all that an order needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ListedId {
    pub(crate) offer: FlavourId,
    pub(crate) amounts: Resources,
    /// The random number of the listing.
    pub(crate) listing: u64,
}

impl fmt::Display for ListedId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Resources { cpu, memory, pods, storage, .. } = self.amounts;
        let cpu = cpu.to_millis();
        let memory = memory.to_units();
        let pods = pods.to_units();
        let storage = storage.to_units();
        write!(f, "{}-{cpu}-{memory}-{pods}-{storage}-{:x}", self.offer, self.listing)
    }
}

impl FromStr for ListedId {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let read = || {
            let [offer, cpu, memory, pods, storage, listing] = text.splitn(6, '-').collect::<Vec<_>>()[..] else {
                return None;
            };
            let amounts = Resources {
                cpu: Quantity::millis(cpu.parse().ok()?),
                memory: Quantity::bytes(memory.parse().ok()?),
                pods: Quantity::units(pods.parse().ok()?),
                storage: Quantity::bytes(storage.parse().ok()?),
                gpu: Quantity::ZERO,
            };
            Some(Self { offer: offer.parse().ok()?, amounts, listing: u64::from_str_radix(listing, 16).ok()? })
        };
        read().filter(|id| id.to_string() == text).ok_or_else(unknown)
    }
}

/// Returns the refusal for an id without an offer.
pub(crate) fn unknown() -> Failure {
    Failure::Unknown("no provider offers this flavour now: list the flavours again".to_owned())
}

/// Describes `amounts` of an offer, which cost `price`.
pub(crate) fn describe(
    id: String,
    offer: &Flavour,
    amounts: &Resources,
    price: Rate,
    seller: &Identity,
    now: Time,
) -> messages::Flavour {
    let characteristics = Characteristics {
        architecture: offer.kind.architecture().unwrap_or_default().to_owned(),
        cpu: amounts.cpu,
        memory: amounts.memory,
        pods: amounts.pods,
        gpu: Gpus::default(),
        storage: amounts.storage,
    };
    let carbon = offer.properties.carbon.clone();
    let properties = Properties {
        latency: offer.properties.latency_ms,
        security_standards: offer.properties.security_standards.clone(),
        carbon_footprint: carbon
            .map(|carbon| CarbonFootprint { embodied: carbon.embodied, operational: carbon.operational }),
    };
    let whole = Partitionable { min: offer.base, step: Resources::default() };
    let Partitionable { min, step } = offer.policies.partitionable.unwrap_or(whole);
    let partitionability = Partitionability {
        cpu_min: min.cpu,
        memory_min: min.memory,
        pods_min: min.pods,
        cpu_step: step.cpu,
        memory_step: step.memory,
        pods_step: step.pods,
    };
    let data = Slice { characteristics, properties, policies: Policies { partitionability } };
    let place = offer.location.clone().unwrap_or_default();
    messages::Flavour {
        id,
        provider: seller.id.clone(),
        kind: FlavourType { name: Kind::K8Slice, data },
        network_property_type: String::new(),
        timestamp: timestamp(now),
        location: Location {
            latitude: place.latitude.unwrap_or_default(),
            longitude: place.longitude.unwrap_or_default(),
            country: place.country.unwrap_or_default(),
            city: place.city.unwrap_or_default(),
        },
        price: price.into(),
        owner: seller.clone(),
        availability: true,
    }
}

impl From<Rate> for Price {
    fn from(Rate { amount, currency, period }: Rate) -> Self {
        let period = match period {
            Period::Minute => "minutely",
            Period::Hour => "hourly",
            Period::Day => "daily",
            Period::Month => "monthly",
        };
        Self { amount: amount.to_string(), currency: currency.to_string(), period: period.to_owned() }
    }
}
