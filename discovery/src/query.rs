//! A query for offers, and how its selector is translated on the way to other nodes.
//!
//! An offer that crosses the domain border is rewritten for its viewer (see `visibility.rs`), so not every filter of a
//! selector can be applied to the offer as it is stored, or be passed on to a partner as it is.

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

/// Maximum bytes of offers in one response; the rest of the frame is for steps and the other fields.
pub(crate) const MAX_RESPONSE_BYTES: usize = frame::MAX_ANSWER as usize * 3 / 4;

/// What a query asks for. Equal queries share one fan-out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListQuery {
    /// The party that the result is for; `exclude` contains the ids that this party sees.
    pub(crate) viewer: Viewer,
    pub(crate) selector: Selector,
    pub(crate) exclude: BTreeSet<FlavourId>,
    /// The origin or the id of the offer that holds the buyer's data. No number of other offers can replace that offer.
    pub(crate) with_data: Option<FlavourId>,
    /// Whether responses should be filled up with busy offers, which would match if their guests left (`lending.rs`).
    pub(crate) with_busy: bool,
    /// Number of further nodes that the query may pass.
    pub(crate) hops_left: u8,
}

/// Returns the filters that a provider can check. Latency is left out: only the sender has measured it.
pub(crate) fn for_provider(selector: &Selector) -> Selector {
    let filters = selector.filters.iter().filter(|filter| !matches!(filter, Filter::Latency(_)));
    Selector { filters: filters.cloned().collect() }
}

/// Returns the filters that can be checked before an offer is rewritten for its viewer. The price changes at the
/// border, and for partners so do the domain and the zone.
pub(crate) fn filters_before_changes(selector: &Selector, viewer: Viewer) -> Selector {
    let is_partner = matches!(viewer, Viewer::Partner(_));
    let filters = selector.filters.iter().filter(|filter| match filter {
        Filter::Price(_) | Filter::Latency(_) => false,
        Filter::Word(Field::Domain, _) => !is_partner,
        Filter::Word(Field::Property(name), _) if name == ZONE => !is_partner,
        Filter::Word(..) | Filter::Amount(..) | Filter::Gpu(_) | Filter::Reach(_) => true,
    });
    Selector { filters: filters.cloned().collect() }
}

/// Returns the selector to send to another domain. It matches every offer that will match `selector` once this node
/// has rewritten the offer for `viewer`, and perhaps others.
pub(crate) fn filters_for_partners(selector: &Selector, viewer: Viewer, domains: &VisibilityState) -> Selector {
    let is_partner = matches!(viewer, Viewer::Partner(_));
    let mut filters = Vec::new();
    for filter in with_domain_keys(selector, domains).filters {
        match filter {
            // Drop lower limits on the price: an offer that is too cheap there may match once the margin is added.
            Filter::Price(Bounds::AtLeast(_)) | Filter::Latency(_) => {}
            Filter::Price(Bounds::Match(most) | Bounds::Between(_, most)) => {
                filters.push(Filter::Price(Bounds::AtMost(most)))
            }
            // A partner's filters on the domain and the zone refer to the rewritten offer.
            Filter::Word(Field::Domain, _) if is_partner => {}
            Filter::Word(Field::Property(ref name), _) if name == ZONE && is_partner => {}
            Filter::Price(Bounds::AtMost(_))
            | Filter::Word(..)
            | Filter::Amount(..)
            | Filter::Gpu(_)
            | Filter::Reach(_) => filters.push(filter),
        }
    }
    Selector { filters }
}

/// Replaces the names of domains by their keys, since each domain has its own names for the others.
pub(crate) fn with_domain_keys(selector: &Selector, domains: &VisibilityState) -> Selector {
    let mut selector = selector.clone();
    for filter in &mut selector.filters {
        if let Filter::Word(Field::Domain, test) = filter {
            *test = match test {
                WordTest::Is(name) => WordTest::Is(domain_key(name, domains)),
                WordTest::In(names) => WordTest::In(names.iter().map(|name| domain_key(name, domains)).collect()),
                WordTest::NotIn(names) => WordTest::NotIn(names.iter().map(|name| domain_key(name, domains)).collect()),
            };
        }
    }
    selector
}

/// Returns the key of the domain with this name, as text.
fn domain_key(name: &str, domains: &VisibilityState) -> String {
    // An unknown name must match nothing. No partner has offers of this node's own domain, so its key serves for that.
    domains.domain_named(name).unwrap_or_else(|| domains.own_domain()).to_string()
}

/// Returns a node's mark in a query's trail, the list of nodes that the query has passed.
///
/// Only the node itself can recognise its mark. It refuses a query that has the mark already, because that query has
/// gone round in a loop.
pub(crate) fn trail_mark(query: &QueryId, node: &NodeId) -> [u8; 16] {
    Key::derive("trail", &[query.as_bytes(), node.as_bytes()]).0
}

/// Refuses another domain's selector if it has more than `most` words: each is compared with each word of an offer.
pub(crate) fn has_few_words(selector: &Selector, most: usize) -> Result<(), Refusal> {
    let words = words_of(selector);
    if words <= most {
        return Ok(());
    }
    Err(Refusal::new(Code::TooLarge, format!("the selector has {words} words, but the limit is {most}")))
}
