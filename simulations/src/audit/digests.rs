//! Checks capacity digests: a partner that a query skips because of its digest must have no matching offer.
//!
//! New capacity takes a moment to reach a partner's digest, so the check ignores recent growth. It can take longer
//! after a lost connection, and then recovers by itself; so there are no checks for a while after each fault, and none
//! at all in scenarios whose links or nodes lose or delay messages.

use std::collections::BTreeMap;

use kernel::{FlavourId, Resource, Resources, Span, Time};
use rear_proto::{
    Flavour, Selector,
    membership::Role,
    message::{List, Scope},
};

use super::{Checked, failed};
use crate::{
    plan::{DomainNo, FaultAct, NodeNo},
    scenario::Scenario,
    world::World,
};

/// The time after which a partner must know of new capacity. A node collects changes for a second, its supernode waits
/// 100 ms for more, and both messages take their time.
const PROPAGATION_LIMIT: Span = Span::secs(5);
/// The time after which all digests must be up to date again after lost connections: a heartbeat, with a margin.
const RECOVERY_LIMIT: Span = Span::secs(300);

/// The free capacity of all flavours over time.
#[derive(Debug)]
pub(super) struct Digests {
    /// There are no checks before this time.
    paused_until: Time,
    /// The free capacity of each flavour, and the time of its last growth.
    free_capacity: BTreeMap<(NodeNo, FlavourId), (Resources, Time)>,
    /// The number of checked queries; it selects one of the skipped partners for each check.
    queries: usize,
}

impl Digests {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let links = [scenario.links.inside, scenario.links.between];
        let is_sound = scenario.settings.discovery.digests && links.iter().all(|link| (link.lost, link.late) == (0, 0));
        let paused_until = if is_sound && scenario.misbehaviour.is_empty() { Time::default() } else { Time::MAX };
        Self { paused_until, free_capacity: BTreeMap::new(), queries: 0 }
    }

    pub(super) fn record_fault(&mut self, world: &World, act: &FaultAct) {
        self.paused_until = self.paused_until.max(world.now() + act.lasts() + RECOVERY_LIMIT);
    }

    /// Records the flavours of a node that has started.
    pub(super) fn record_start(&mut self, world: &World, node: NodeNo) {
        self.free_capacity.retain(|(at, _), _| *at != node);
        self.record_capacity(world, node);
    }

    /// Records changes of a node's free capacity.
    pub(super) fn record_capacity(&mut self, world: &World, node: NodeNo) {
        let Some(managers) = world.managers(node) else { return };
        for mut book in managers.rear.books() {
            if world.has_lending_terms(node) {
                let offer = managers.rear.flavours().find(|flavour| flavour.id == book.flavour);
                book.available = offer.map_or(book.available, |offer| lendable(&offer));
            }
            let (available, since) =
                self.free_capacity.entry((node, book.flavour)).or_insert((book.available, world.now()));
            let grew = |resource: Resource| book.available.of(resource) > available.of(resource);
            if Resource::ALL.into_iter().any(grew) {
                *since = world.now();
            }
            *available = book.available;
        }
    }

    /// Checks a query of a member to its supernode: a skipped partner must have no matching offer.
    pub(super) fn check_query(&mut self, world: &World, node: NodeNo, from: NodeNo, list: &List) -> Checked {
        let is_forwarded = list.scope == Scope::Partners && list.hops_left > 0 && list.exclude.is_empty();
        let is_member = world.domain(from) == world.domain(node);
        if world.now() <= self.paused_until || world.age() == Span::ZERO || !is_forwarded || !is_member {
            return Ok(());
        }
        let Some(managers) = world.managers(node).filter(|_| world.plan().nodes[node as usize].role == Role::Supernode)
        else {
            return Ok(());
        };
        let skipped = managers.discovery.partners_without_match(world.clock(node), &list.selector);
        if skipped.is_empty() {
            return Ok(());
        }
        self.queries += 1;
        let key = skipped[self.queries % skipped.len()];
        let partner = managers.federation.partners(world.now()).find(|partner| partner.domain.key == key);
        let number = |name: &str| world.plan().domains.iter().position(|domain| domain.name == name);
        let Some(domain) = partner.and_then(|partner| number(&partner.name)) else { return Ok(()) };
        match self.find(world, domain as DomainNo, world.domain(node), &list.selector) {
            None => Ok(()),
            Some((owner, flavour)) => {
                let name = world.name(owner);
                let detail = format!(
                    "a query skipped a partner with a matching offer: flavour {flavour} of {name} for selector '{}'",
                    list.selector
                );
                failed("digest", node, detail)
            }
        }
    }

    /// Finds a matching flavour of a domain that is shown to another domain and has had its free capacity for long
    /// enough.
    fn find(
        &self,
        world: &World,
        domain: DomainNo,
        viewer: DomainNo,
        selector: &Selector,
    ) -> Option<(NodeNo, FlavourId)> {
        let config = &world.plan().domains[domain as usize].config.discovery;
        let viewer = &world.plan().domains[viewer as usize].name;
        if !config.expose.iter().any(|rule| rule.is_for(viewer) && rule.what.filters.is_empty()) {
            return None;
        }
        let is_propagated = |node: NodeNo, id: FlavourId| {
            self.free_capacity.get(&(node, id)).is_some_and(|(_, since)| world.now().since(*since) > PROPAGATION_LIMIT)
        };
        let fits = |flavour: &Flavour| {
            let price = config.margin.on(flavour.price.amount);
            price.is_some_and(|amount| {
                let mut visible = Flavour { available: lendable(flavour), ..flavour.clone() };
                visible.price.amount = amount;
                selector.check(&visible, None).is_ok()
            })
        };
        (0..world.count()).filter(|node| world.domain(*node) == domain).find_map(|node| {
            let mut flavours = world.managers(node)?.rear.flavours();
            flavours.find(|flavour| is_propagated(node, flavour.id) && fits(flavour)).map(|flavour| (node, flavour.id))
        })
    }
}

/// Returns the free capacity that other domains may have.
fn lendable(offer: &Flavour) -> Resources {
    offer.lending.lendable.map_or(offer.available, |limit| offer.available.min(&limit))
}
