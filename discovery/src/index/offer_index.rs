//! Finds the offers in one part of the index by their words, such as tags and locations, and by their available CPU and
//! memory.
//!
//! A query uses the filter that leaves the fewest offers, and checks each of those. Its cost thus depends on the number
//! of offers that nearly match, and not on the number of all offers.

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
    /// The offers that have guests, or are closed to guests.
    busy: BTreeSet<OfferNumber>,
    /// The offers by each word of each field, in lower case.
    words: BTreeMap<(Field, String), BTreeSet<OfferNumber>>,
    /// The offers by their available CPU.
    cpu: BTreeSet<(Quantity, OfferNumber)>,
    /// The offers by their available memory.
    memory: BTreeSet<(Quantity, OfferNumber)>,
}

/// A set of offers that may match.
enum AccessPath<'a> {
    /// All offers.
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

    /// Returns every offer that may match, once each, together with an upper bound on their number. The result contains
    /// as few other offers as the most selective filter allows.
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

    /// Returns the smallest set of offers that contains all matches, and its *width*: an upper bound on its size.
    fn best_access_path(&self, selector: &Selector) -> (AccessPath<'_>, usize) {
        let mut best = AccessPath::All;
        let mut width = self.all.len();
        for filter in &selector.filters {
            let Filter::Word(field, test) = filter else { continue };
            let wanted: BTreeSet<String> = match test {
                WordTest::Is(word) => BTreeSet::from([word.to_ascii_lowercase()]),
                WordTest::In(list) => list.iter().map(|word| word.to_ascii_lowercase()).collect(),
                WordTest::NotIn(_) => continue,
            };
            let field = indexed(field);
            let sets: Vec<_> = wanted.into_iter().filter_map(|word| self.words.get(&(field.clone(), word))).collect();
            let size = sets.iter().map(|set| set.len()).sum();
            if size < width {
                best = AccessPath::Words(sets);
                width = size;
            }
        }
        self.shorter_range(selector, width).unwrap_or((best, width))
    }

    /// Returns the selector's range of CPU or of memory, with its width, if that is a better path than one of `width`
    /// offers.
    fn shorter_range(&self, selector: &Selector, width: usize) -> Option<(AccessPath<'_>, usize)> {
        let mut ranges = Vec::new();
        for (resource, set) in [(Resource::Cpu, &self.cpu), (Resource::Memory, &self.memory)] {
            if let Some(bound) = Bound::asked(selector, resource) {
                ranges.push((bound.of(set), set, bound));
            }
        }
        let &(_, first_set, first_bound) = ranges.first()?;

        // A range doesn't know its length. Walk both ranges in step until one ends, so that finding the shorter range
        // costs at most twice its length.
        for length in 0..width.min(2 * EXACT_LIMIT) {
            for (range, set, bound) in &mut ranges {
                if range.next().is_none() {
                    return Some((AccessPath::Range(set, *bound), length));
                }
            }
        }

        // If the other path has more offers than a query may check, still prefer a range, since more of its
        // offers match.
        if width > SCAN_LIMIT {
            return Some((AccessPath::Range(first_set, first_bound), width));
        }
        None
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
                Filter::Amount(limited, Bounds::Match(most) | Bounds::AtMost(most) | Bounds::Between(_, most))
                    if *limited == resource =>
                {
                    Some(*most)
                }
                Filter::Amount(..)
                | Filter::Price(_)
                | Filter::Latency(_)
                | Filter::Word(..)
                | Filter::Gpu(_)
                | Filter::Reach(_) => None,
            })
            .min();
        if low.is_zero() && high.is_none() {
            return None;
        }
        Some(Self { low, high })
    }

    /// Returns the entries of `set` that are within this range.
    fn of(self, set: &BTreeSet<(Quantity, OfferNumber)>) -> btree_set::Range<'_, (Quantity, OfferNumber)> {
        match self.high {
            // An inverted range is empty; `BTreeSet::range` would panic.
            Some(high) if high < self.low => btree_set::Range::default(),
            Some(high) => set.range((self.low, OfferNumber::MIN)..=(high, OfferNumber::MAX)),
            None => set.range((self.low, OfferNumber::MIN)..),
        }
    }
}

/// Returns the form of a field that the index uses. The property `security`, which lists the security standards, may be
/// written in any case.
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
