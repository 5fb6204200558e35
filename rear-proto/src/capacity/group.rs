//! Groups of offers, with the properties that they have in common or between them.

use std::collections::BTreeMap;

use kernel::{Resource, Resources};
use serde::{Deserialize, Serialize};

use super::{PriceFloor, Words};
use crate::{
    flavour::{Flavour, Kind},
    partition,
    selector::{Field, Filter, Selector},
};

/// The name under which selectors ask for security standards.
const SECURITY: &str = "security";

/// A summary of some offers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The number of offers.
    pub count: u32,
    /// Their kinds.
    pub kinds: Words,
    /// Their architectures.
    pub architectures: Words,
    /// The drivers that can run workloads on them.
    pub runtimes: Words,
    /// Their locations: countries, cities and notes.
    pub locations: Words,
    /// Their tags.
    pub tags: Words,
    /// Their named properties, including security standards. A missing name means that no offer has that property;
    /// `None` means that nothing is known.
    pub properties: Option<BTreeMap<String, Words>>,
    /// For each resource, the largest available amount in any of the offers.
    pub available: Resources,
    /// A lower bound for the price of a part; `None` if any price is possible.
    pub price: Option<PriceFloor>,
}

/// How many words a group keeps.
#[derive(Debug, Clone, Copy)]
pub(super) struct Detail {
    /// The most words of each field.
    pub(super) words: usize,
    /// The most named properties.
    pub(super) properties: usize,
}

impl Group {
    /// Returns the group of one offer.
    pub fn of(flavour: &Flavour) -> Self {
        let properties = &flavour.properties;
        let place = flavour.location.iter().flat_map(|place| [&place.country, &place.city, &place.notes]).flatten();
        let runtimes: &[String] = match &flavour.kind {
            Kind::K8Slice(slice) => &slice.runtimes,
            Kind::Vm(_) | Kind::Service(_) | Kind::Sensor(_) => &[],
        };
        let additional = properties.additional.iter().filter(|(name, _)| !name.eq_ignore_ascii_case(SECURITY));
        let mut named: BTreeMap<String, Words> =
            additional.map(|(name, word)| (name.clone(), Words::alike([word.clone()]))).collect();
        if !properties.security_standards.is_empty() {
            named.insert(SECURITY.to_owned(), Words::alike(properties.security_standards.iter().cloned()));
        }
        Self {
            count: 1,
            kinds: Words::alike([flavour.kind.name().to_owned()]),
            architectures: Words::alike(flavour.kind.architecture().map(str::to_owned)),
            runtimes: Words::alike(runtimes.iter().cloned()),
            locations: Words::alike(place.cloned()),
            tags: Words::alike(properties.tags.iter().cloned()),
            properties: Some(named),
            available: purchasable(flavour),
            price: Some(PriceFloor::of(flavour)),
        }
    }

    /// Returns whether one of the offers may match. `need` is the result of [`Selector::need`].
    pub(super) fn may_have(&self, selector: &Selector, need: &Resources) -> bool {
        // A LIST with the empty selector also returns sold-out offers, so a need of zero always fits.
        self.available.holds(need).is_ok() && selector.filters.iter().all(|filter| self.may_meet(filter, need))
    }

    fn may_meet(&self, filter: &Filter, need: &Resources) -> bool {
        match filter {
            // `need` covers the lower ends of these filters. The smallest available amount is unknown.
            Filter::Amount(..) | Filter::Latency(_) => true,
            // A group doesn't keep the models of its GPUs, or its hosts.
            Filter::Gpu(_) | Filter::Reach(_) => true,
            Filter::Price(wanted) => self.price.as_ref().is_none_or(|least| least.may_be_within(wanted, need)),
            Filter::Word(field, test) => match field {
                Field::Kind => self.kinds.may_meet(test),
                Field::Architecture => self.architectures.may_meet(test),
                Field::Runtime => self.runtimes.may_meet(test),
                Field::Location => self.locations.may_meet(test),
                Field::Tags => self.tags.may_meet(test),
                // The digest checks the domain for all its groups.
                Field::Domain => true,
                Field::Property(name) => {
                    let name = if name.eq_ignore_ascii_case(SECURITY) { SECURITY } else { name.as_str() };
                    self.properties.as_ref().is_none_or(|named| {
                        named.get(name).map_or_else(|| Words::alike([]).may_meet(test), |words| words.may_meet(test))
                    })
                }
            },
        }
    }

    /// Returns a group of the offers of both.
    pub(super) fn merged(&self, other: &Self, detail: Detail) -> Self {
        let words = |mine: &Words, theirs: &Words| mine.merged(theirs, detail.words);
        let mut available = self.available;
        for resource in Resource::ALL {
            *available.of_mut(resource) = self.available.of(resource).max(other.available.of(resource));
        }
        Self {
            count: self.count.saturating_add(other.count),
            kinds: words(&self.kinds, &other.kinds),
            architectures: words(&self.architectures, &other.architectures),
            runtimes: words(&self.runtimes, &other.runtimes),
            locations: words(&self.locations, &other.locations),
            tags: words(&self.tags, &other.tags),
            properties: self.properties.as_ref().zip(other.properties.as_ref()).and_then(|(mine, theirs)| {
                let none = Words::alike([]);
                let names = mine.keys().chain(theirs.keys());
                let of = |named: &BTreeMap<String, Words>, name| named.get(name).unwrap_or(&none).clone();
                let named = names.map(|name| (name.clone(), words(&of(mine, name), &of(theirs, name)))).collect();
                at_most(named, detail.properties)
            }),
            available,
            price: self.price.as_ref().zip(other.price.as_ref()).and_then(|(mine, theirs)| mine.merged(theirs)),
        }
    }

    /// Returns the same group with less detail.
    pub(super) fn coarser(self, detail: Detail) -> Self {
        let words = |words: Words| words.at_most(detail.words);
        Self {
            kinds: words(self.kinds),
            architectures: words(self.architectures),
            runtimes: words(self.runtimes),
            locations: words(self.locations),
            tags: words(self.tags),
            properties: self.properties.and_then(|named| {
                let named = named.into_iter().map(|(name, known)| (name, words(known))).collect();
                at_most(named, detail.properties)
            }),
            ..self
        }
    }

    /// Returns whether every selector that may match the other group may also match this one.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let properties = || match (&self.properties, &other.properties) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(mine), Some(theirs)) => {
                let none = Words::alike([]);
                let of = |named: &BTreeMap<String, Words>, name| named.get(name).unwrap_or(&none).clone();
                mine.keys().chain(theirs.keys()).all(|name| of(mine, name).covers(&of(theirs, name)))
            }
        };
        self.available.holds(&other.available).is_ok()
            && self.kinds.covers(&other.kinds)
            && self.architectures.covers(&other.architectures)
            && self.runtimes.covers(&other.runtimes)
            && self.locations.covers(&other.locations)
            && self.tags.covers(&other.tags)
            && match (&self.price, &other.price) {
                (None, _) => true,
                (Some(_), None) => false,
                (Some(mine), Some(theirs)) => mine.covers(theirs),
            }
            && properties()
    }
}

/// Returns the available amount of an offer, or zero if that is less than its smallest part.
fn purchasable(flavour: &Flavour) -> Resources {
    match partition::covering(flavour, &Resources::default()) {
        Ok(least) if flavour.available.holds(&least).is_ok() => flavour.available,
        Ok(_) | Err(_) => Resources::default(),
    }
}

fn at_most(named: BTreeMap<String, Words>, most: usize) -> Option<BTreeMap<String, Words>> {
    (named.len() <= most).then_some(named)
}
