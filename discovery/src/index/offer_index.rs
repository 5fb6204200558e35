//! An offer index: finds the offers of one part by their words and by available cpu and memory.
//!
//! A query uses the filter that leaves the fewest offers and checks each of those, so its cost depends on the number of
//! offers that nearly match, not on the number of all offers.

use std::{
    collections::{BTreeMap, BTreeSet, btree_set},
    iter,
};

use kernel::{Quantity, Resource};
use rear_proto::{
    Flavour, Kind, Selector,
    selector::{Bounds, Field, Filter, WordTest},
};

use super::{
    OfferNumber,
    scan_budget::{EXACT_LIMIT, SCAN_LIMIT},
};
use crate::lending;

/// Offers by the attributes that selectors use most.
#[derive(Debug, Default)]
pub(super) struct OfferIndex {
    all: BTreeSet<OfferNumber>,
    /// Those that have guests, or are closed to them.
    busy: BTreeSet<OfferNumber>,
    /// By each word of each field, in lower case.
    words: BTreeMap<(Field, String), BTreeSet<OfferNumber>>,
    /// By the available amount.
    cpu: BTreeSet<(Quantity, OfferNumber)>,
    memory: BTreeSet<(Quantity, OfferNumber)>,
}

/// A set of offers that may match.
enum AccessPath<'a> {
    /// All of them.
    All,
    /// Offers with one of these words.
    Words(Vec<&'a BTreeSet<OfferNumber>>),
    /// Offers within a range of cpu or memory.
    Range(&'a BTreeSet<(Quantity, OfferNumber)>, Bound),
}

/// A range of a resource, both ends included.
#[derive(Clone, Copy)]
struct Bound {
    low: Quantity,
    high: Option<Quantity>,
}

impl OfferIndex {
    pub(super) fn add(&mut self, slot: OfferNumber, flavour: &Flavour) {
        self.all.insert(slot);
        if lending::is_busy(flavour) {
            self.busy.insert(slot);
        }
        for word in words(flavour) {
            self.words.entry(word).or_default().insert(slot);
        }
        self.cpu.insert((flavour.available.cpu, slot));
        self.memory.insert((flavour.available.memory, slot));
    }

    pub(super) fn remove(&mut self, slot: OfferNumber, flavour: &Flavour) {
        self.all.remove(&slot);
        self.busy.remove(&slot);
        for word in words(flavour) {
            if let Some(slots) = self.words.get_mut(&word) {
                slots.remove(&slot);
                if slots.is_empty() {
                    self.words.remove(&word);
                }
            }
        }
        self.cpu.remove(&(flavour.available.cpu, slot));
        self.memory.remove(&(flavour.available.memory, slot));
    }

    pub(super) fn all(&self) -> impl Iterator<Item = OfferNumber> {
        self.all.iter().copied()
    }

    pub(super) fn busy(&self) -> impl Iterator<Item = OfferNumber> {
        self.busy.iter().copied()
    }

    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    /// Returns every offer that may match, once, and as few others as the most selective filter allows; and how many these
    /// are at most.
    pub(super) fn narrowed<'a>(&'a self, selector: &Selector) -> (usize, Box<dyn Iterator<Item = OfferNumber> + 'a>) {
        let (path, width) = self.best_access_path(selector);
        let slots: Box<dyn Iterator<Item = OfferNumber> + 'a> = match path {
            AccessPath::All => Box::new(self.all()),
            AccessPath::Range(range, bound) => Box::new(bound.of(range).map(|(_, slot)| *slot)),
            AccessPath::Words(sets) => match sets.as_slice() {
                [one] => Box::new(one.iter().copied()),
                // An offer may have several of the words.
                sets => Box::new(merged(sets)),
            },
        };
        (width, slots)
    }

    fn best_access_path(&self, selector: &Selector) -> (AccessPath<'_>, usize) {
        let (mut best, mut width) = (AccessPath::All, self.all.len());
        for filter in &selector.filters {
            let Filter::Word(field, test) = filter else { continue };
            let wanted: BTreeSet<String> = match test {
                WordTest::Is(word) => iter::once(word.to_ascii_lowercase()).collect(),
                WordTest::In(list) => list.iter().map(|word| word.to_ascii_lowercase()).collect(),
                WordTest::NotIn(_) => continue,
            };
            let field = indexed(field);
            let sets: Vec<_> = wanted.into_iter().filter_map(|word| self.words.get(&(field.clone(), word))).collect();
            let size = sets.iter().map(|set| set.len()).sum();
            if size < width {
                (best, width) = (AccessPath::Words(sets), size);
            }
        }
        self.shorter_range(selector, width).unwrap_or((best, width))
    }

    /// Walks both ranges in parallel and returns the one that ends first, if it ends before `width` steps; so finding
    /// the narrower range costs at most twice its length. If all sets are larger than the limit for checks, still
    /// prefers a range, since more of its offers match.
    fn shorter_range(&self, selector: &Selector, width: usize) -> Option<(AccessPath<'_>, usize)> {
        let mut ranges: Vec<_> = [(Resource::Cpu, &self.cpu), (Resource::Memory, &self.memory)]
            .into_iter()
            .filter_map(|(resource, set)| {
                let bound = Bound::asked(selector, resource)?;
                Some((bound.of(set), set, bound))
            })
            .collect();
        if ranges.is_empty() {
            return None;
        }
        for length in 0..width.min(2 * EXACT_LIMIT) {
            for (range, set, bound) in &mut ranges {
                if range.next().is_none() {
                    return Some((AccessPath::Range(set, *bound), length));
                }
            }
        }
        ranges.first().filter(|_| width > SCAN_LIMIT).map(|(_, set, bound)| (AccessPath::Range(set, *bound), width))
    }
}

/// Merges sorted sets lazily, without duplicates.
fn merged<'a>(sets: &[&'a BTreeSet<OfferNumber>]) -> impl Iterator<Item = OfferNumber> + use<'a> {
    let mut walks: Vec<_> = sets.iter().map(|set| set.iter().copied().peekable()).collect();
    iter::from_fn(move || {
        let next = walks.iter_mut().filter_map(|walk| walk.peek().copied()).min()?;
        for walk in &mut walks {
            walk.next_if_eq(&next);
        }
        Some(next)
    })
}

impl Bound {
    /// Returns the range of a resource that all filters together allow, if any filter limits it.
    fn asked(selector: &Selector, resource: Resource) -> Option<Self> {
        let low = selector.need().of(resource);
        let high = selector
            .filters
            .iter()
            .filter_map(|filter| match filter {
                Filter::Amount(of, Bounds::Match(most) | Bounds::AtMost(most) | Bounds::Between(_, most))
                    if *of == resource =>
                {
                    Some(*most)
                }
                Filter::Amount(..) | Filter::Price(_) | Filter::Latency(_) | Filter::Word(..) | Filter::Gpu(_) => None,
            })
            .min();
        (!low.is_zero() || high.is_some()).then_some(Self { low, high })
    }

    fn of(self, set: &BTreeSet<(Quantity, OfferNumber)>) -> btree_set::Range<'_, (Quantity, OfferNumber)> {
        match self.high {
            // An inverted range is empty; `BTreeSet::range` would panic.
            Some(high) if high < self.low => btree_set::Range::default(),
            Some(high) => set.range((self.low, OfferNumber::MIN)..=(high, OfferNumber::MAX)),
            None => set.range((self.low, OfferNumber::MIN)..),
        }
    }
}

/// Returns the field's name in the index; the name of the security standards is not case-sensitive.
fn indexed(field: &Field) -> Field {
    match field {
        Field::Property(name) if name.eq_ignore_ascii_case("security") => Field::Property("security".to_owned()),
        Field::Property(_)
        | Field::Kind
        | Field::Architecture
        | Field::Location
        | Field::Domain
        | Field::Tags
        | Field::Runtime => field.clone(),
    }
}

/// Returns all words that a selector can match in a flavour, in lower case, consistent with `Selector::check`.
fn words(flavour: &Flavour) -> BTreeSet<(Field, String)> {
    let properties = &flavour.properties;
    let place = flavour.location.iter().flat_map(|place| [&place.country, &place.city, &place.notes]).flatten();
    let additional = properties
        .additional
        .iter()
        .filter(|(name, _)| !name.eq_ignore_ascii_case("security"))
        .map(|(name, value)| (Field::Property(name.clone()), value.as_str()));
    let runtimes: &[String] = match &flavour.kind {
        Kind::K8Slice(slice) => &slice.runtimes,
        Kind::Vm(_) | Kind::Service(_) | Kind::Sensor(_) => &[],
    };
    iter::once((Field::Kind, flavour.kind.name()))
        .chain(flavour.kind.architecture().map(|word| (Field::Architecture, word)))
        .chain(place.map(|word| (Field::Location, word.as_str())))
        .chain(iter::once((Field::Domain, flavour.domain.name.as_str())))
        .chain(properties.tags.iter().map(|word| (Field::Tags, word.as_str())))
        .chain(runtimes.iter().map(|word| (Field::Runtime, word.as_str())))
        .chain(properties.security_standards.iter().map(|word| (Field::Property("security".to_owned()), word.as_str())))
        .chain(additional)
        .map(|(field, word)| (field, word.to_ascii_lowercase()))
        .chain(iter::once((Field::Domain, flavour.domain.key.to_string())))
        .collect()
}
