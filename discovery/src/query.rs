//! A query for offers, and the forms that its selector takes on the way to other nodes.

use std::collections::BTreeSet;

use kernel::{FlavourId, Key, NodeId, QueryId};
use rear_proto::{
    Code, Refusal, Selector,
    selector::{Bounds, Field, Filter, WordTest},
    wire::frame,
};

use crate::{
    index::words_of,
    visibility::{Viewer, VisibilityState, ZONE},
};

/// Maximum bytes of offers in one response; the rest of the frame is for steps and future extensions.
pub(crate) const MAX_RESPONSE_BYTES: usize = frame::MAX_ANSWER as usize * 3 / 4;

/// A query's content; equal queries share a fan-out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListQuery {
    /// The party that the result is for; `exclude` contains the ids that this party sees.
    pub(crate) viewer: Viewer,
    pub(crate) selector: Selector,
    pub(crate) exclude: BTreeSet<FlavourId>,
    /// The origin or the id of the offer that has the buyer's data; no number of others replaces it.
    pub(crate) with_data: Option<FlavourId>,
    /// Whether responses should be filled up with offers that would match later.
    pub(crate) with_busy: bool,
    /// Number of further nodes that the query may pass.
    pub(crate) hops_left: u8,
}

/// Returns the filters that a provider can check. Latency is left out: only the sender has measured it.
pub(crate) fn for_provider(selector: &Selector) -> Selector {
    let filters = selector.filters.iter().filter(|filter| !matches!(filter, Filter::Latency(_)));
    Selector { filters: filters.cloned().collect() }
}

/// Returns the filters that can be checked before an offer is changed for its viewer: the price changes at the border,
/// and for partners also the domain and the zone.
pub(crate) fn filters_before_changes(selector: &Selector, viewer: Viewer) -> Selector {
    let changes = |filter: &&Filter| match filter {
        Filter::Price(_) | Filter::Latency(_) => false,
        Filter::Word(Field::Domain, _) => !matches!(viewer, Viewer::Partner(_)),
        Filter::Word(Field::Property(name), _) if name == ZONE => !matches!(viewer, Viewer::Partner(_)),
        Filter::Word(..) | Filter::Amount(..) | Filter::Gpu(_) => true,
    };
    Selector { filters: selector.filters.iter().filter(changes).cloned().collect() }
}

/// Returns the selector to send across the border; it matches every offer that will match after its changes here, and
/// perhaps others.
pub(crate) fn filters_for_partners(selector: &Selector, viewer: Viewer, domains: &VisibilityState) -> Selector {
    let translated = |filter: Filter| match filter {
        // An offer that is too cheap there may match here, with the margin.
        Filter::Price(Bounds::AtLeast(_)) | Filter::Latency(_) => None,
        Filter::Price(Bounds::Match(most) | Bounds::Between(_, most)) => Some(Filter::Price(Bounds::AtMost(most))),
        Filter::Word(Field::Domain, _) if matches!(viewer, Viewer::Partner(_)) => None,
        Filter::Word(Field::Property(ref name), _) if name == ZONE && matches!(viewer, Viewer::Partner(_)) => None,
        Filter::Price(Bounds::AtMost(_)) | Filter::Word(..) | Filter::Amount(..) | Filter::Gpu(_) => Some(filter),
    };
    Selector { filters: with_domain_keys(selector, domains).filters.into_iter().filter_map(translated).collect() }
}

/// Replaces the names of domains by their keys, since each domain has its own names for the others.
pub(crate) fn with_domain_keys(selector: &Selector, domains: &VisibilityState) -> Selector {
    // No partner has offers of this domain, so this key stands for unknown names.
    let key = |word: &String| domains.domain_named(word).unwrap_or_else(|| domains.own_domain()).to_string();
    let with_keys = |filter: &Filter| match filter {
        Filter::Word(Field::Domain, test) => Filter::Word(
            Field::Domain,
            match test {
                WordTest::Is(word) => WordTest::Is(key(word)),
                WordTest::In(words) => WordTest::In(words.iter().map(key).collect()),
                WordTest::NotIn(words) => WordTest::NotIn(words.iter().map(key).collect()),
            },
        ),
        other => other.clone(),
    };
    Selector { filters: selector.filters.iter().map(with_keys).collect() }
}

/// Returns a node's mark in a query's trail. Only the node itself can recognise it.
pub(crate) fn trail_mark(query: &QueryId, node: &NodeId) -> [u8; 16] {
    Key::derive("trail", &[query.as_bytes(), node.as_bytes()]).0
}

/// Checks the number of words in another domain's selector, since each is compared with each word of an offer.
pub(crate) fn has_few_words(selector: &Selector, most: usize) -> Result<(), Refusal> {
    let words = words_of(selector);
    if words <= most {
        return Ok(());
    }
    Err(Refusal::new(Code::TooLarge, format!("the selector has {words} words, but the limit is {most}")))
}
