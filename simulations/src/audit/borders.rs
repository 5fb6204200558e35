//! Checks that a supernode shows other domains only offers that its own domain, and any domain that resells them,
//! exposes to them.

use std::collections::{BTreeMap, BTreeSet};

use agent::Output;
use kernel::{FlavourId, Span, Ticket, Time};
use rear_proto::{
    Flavour, Request, Response, Signed,
    membership::Role,
    message::{Advertise, FeedOffer, Refresh},
    operator::{Nodes, ZoneId},
    published::Published,
};

use super::{Checked, failed};
use crate::{
    plan::{DomainNo, NodeNo},
    world::World,
};

/// The offers that may be shown to other domains.
#[derive(Debug, Default)]
pub(super) struct Borders {
    /// The owner of each flavour, by the flavour's origin.
    origins: BTreeMap<FlavourId, NodeNo>,
    /// The asking domain of each pending request from another domain.
    foreign_requests: BTreeMap<(NodeNo, Ticket), DomainNo>,
    /// For each domain that was looked at: the pairs (from, to) of domains in which the first may show its offers to
    /// the second. Settings don't change during a run.
    exposure: BTreeMap<DomainNo, BTreeSet<(DomainNo, DomainNo)>>,
    /// The number of partnerships when `shown` was computed; a test can add more, and `shown` is then cleared.
    partnerships: usize,
    /// Offers that a supernode shows a partner through zones, as (supernode, partner's domain, owner); with the time at
    /// which that ended, if it has.
    zone_offers: BTreeMap<(NodeNo, DomainNo, NodeNo), Option<Time>>,
}

/// The time for which an offer may still be shown after its zone was closed: the message may wait for a disk, or
/// another supernode of the domain may not know of the change yet.
const LEAVES_WITHIN: Span = Span::secs(30);

impl Borders {
    pub(super) fn record_start(&mut self, world: &World, node: NodeNo) {
        let flavours = world.managers(node).into_iter().flat_map(|managers| managers.rear.flavours());
        self.origins.extend(flavours.map(|flavour| (flavour.origin, node)));
    }

    /// Records the offers that a supernode shows each partner through zones: the zone must be shared, and the partner
    /// must have registered it.
    pub(super) fn record_open_zones(&mut self, world: &World, node: NodeNo) {
        let Some(managers) = world.managers(node) else { return };
        let interconnect = managers.federation.interconnect();
        let now = world.now();
        let mut open = BTreeSet::new();
        for (partner, relationship) in interconnect.relationships() {
            let viewer =
                (0..world.count()).find(|node| world.domain_key(*node) == *partner).map(|node| world.domain(node));
            let (Some(viewer), Some(theirs)) = (viewer, relationship.theirs()) else { continue };
            let is_open =
                |id: &ZoneId| theirs.wants.contains_key(id) && relationship.statement().shares.contains_key(id);
            for (_, zone) in interconnect.zones().filter(|(id, _)| theirs.registers.is_some() && is_open(id)) {
                let Nodes::Listed(nodes) = &zone.nodes else { continue };
                open.extend(nodes.iter().filter_map(|node| world.index(node)).map(|owner| (node, viewer, owner)));
            }
        }
        for (key, closed) in self.zone_offers.range_mut((node, 0, 0)..=(node, DomainNo::MAX, NodeNo::MAX)) {
            if !open.contains(key) {
                closed.get_or_insert(now);
            }
        }
        self.zone_offers.extend(open.into_iter().map(|key| (key, None)));
    }

    fn is_open(&self, now: Time, own_domain: DomainNo, viewer: DomainNo, owner: NodeNo, world: &World) -> bool {
        let shows = |(key, closed): (&(NodeNo, DomainNo, NodeNo), &Option<Time>)| {
            let is_it = key.1 == viewer && key.2 == owner && world.domain(key.0) == own_domain;
            is_it && closed.is_none_or(|at| now.since(at) < LEAVES_WITHIN)
        };
        self.zone_offers.iter().any(shows)
    }

    pub(super) fn record_stop(&mut self, node: NodeNo) {
        self.foreign_requests.retain(|(at, _), _| *at != node);
    }

    pub(super) fn record_request(&mut self, node: NodeNo, from: NodeNo, ticket: Ticket, world: &World) {
        if world.domain(from) != world.domain(node) {
            self.foreign_requests.insert((node, ticket), world.domain(from));
        }
    }

    /// Checks the offers in responses, and in messages to subscribers.
    pub(super) fn check_output(&mut self, world: &World, node: NodeNo, output: &Output) -> Checked {
        match output {
            Output::Reply { ticket, response } => {
                let Some(viewer) = self.foreign_requests.remove(&(node, *ticket)) else { return Ok(()) };
                match &response.answer {
                    Response::Flavours(found) => {
                        // A stub repeats an origin that the query has named, and shows nothing of its offer.
                        let mut offers = found.flavours.iter().filter(|flavour| flavour.stub.is_none());
                        offers.try_for_each(|flavour| self.check(world, node, viewer, flavour))
                    }
                    Response::Snapshot(snapshot) => self.check_offers(world, node, viewer, &snapshot.offers),
                    Response::Published(found) => {
                        found.offers.iter().try_for_each(|offer| self.check_published(world, viewer, offer))
                    }
                    _ => Ok(()),
                }
            }
            Output::SendRequest { to, body, .. } => {
                let (Request::Advertise(Advertise { offers, .. }) | Request::Refresh(Refresh { offers, .. })) =
                    &body.request
                else {
                    return Ok(());
                };
                let Some(to) = world.index(&to.node) else { return Ok(()) };
                // A catalogue only passes on the offers that it receives, so it may see them.
                let is_catalogue = world.plan().nodes[to as usize].role == Role::Catalogue;
                if is_catalogue || world.domain(to) == world.domain(node) {
                    return Ok(());
                }
                self.check_offers(world, node, world.domain(to), offers)
            }
            _ => Ok(()),
        }
    }

    fn check_offers(&mut self, world: &World, node: NodeNo, viewer: DomainNo, offers: &[FeedOffer]) -> Checked {
        offers.iter().try_for_each(|offered| match offered {
            FeedOffer::Direct(flavour) => self.check(world, node, viewer, flavour),
            FeedOffer::Signed(offer) => self.check_published(world, viewer, offer),
        })
    }

    /// A signed offer counts as shown by the domain that signed it, whichever node passes it on.
    fn check_published(&mut self, world: &World, viewer: DomainNo, offer: &Signed<Published>) -> Checked {
        let Some(published) = offer.claimed() else { return Ok(()) };
        match world.index(&published.by) {
            Some(by) => self.check(world, by, viewer, &published.flavour),
            None => Ok(()),
        }
    }

    fn check(&mut self, world: &World, node: NodeNo, viewer: DomainNo, flavour: &Flavour) -> Checked {
        let Some(&owner) = self.origins.get(&flavour.origin) else { return Ok(()) };
        let own_domain = world.domain(owner);
        let partnerships = world.plan().partners.len();
        if std::mem::replace(&mut self.partnerships, partnerships) != partnerships {
            self.exposure.clear();
        }
        let exposure = self.exposure.entry(own_domain).or_insert_with(|| exposure_of(world, own_domain));
        if exposure.contains(&(world.domain(node), viewer))
            || self.is_open(world.now(), own_domain, viewer, owner, world)
        {
            return Ok(());
        }
        let name = world.name(owner);
        let to = &world.plan().domains[viewer as usize].name;
        failed("invariant 5", node, format!("domain {to} must not see flavour {} of {name}", flavour.id))
    }
}

/// Returns the pairs (from, to) of domains in which the first may show the offers of `own_domain` to the second, by their
/// settings and over any number of resellers, since a domain can pass on all offers that it remembers from a partner.
fn exposure_of(world: &World, own_domain: DomainNo) -> BTreeSet<(DomainNo, DomainNo)> {
    let plan = world.plan();
    let mut partners: BTreeMap<DomainNo, Vec<DomainNo>> = BTreeMap::new();
    for &(one, other) in &plan.partners {
        partners.entry(one).or_default().push(other);
        partners.entry(other).or_default().push(one);
    }
    let has_rule = |by: DomainNo, to: DomainNo| {
        let mut rules = plan.domains[by as usize].config.discovery.expose.iter();
        let name = &plan.domains[to as usize].name;
        rules.any(|rule| rule.is_for(name) && (by == own_domain || rule.resale))
    };
    let mut exposure = BTreeSet::new();
    // Domains that have the offers, each with the domain from which it has them.
    let mut holders = vec![(own_domain, own_domain)];
    while let Some((by, from)) = holders.pop() {
        for &to in partners.get(&by).into_iter().flatten() {
            if to != from && has_rule(by, to) && exposure.insert((by, to)) {
                holders.push((to, by));
            }
        }
    }
    exposure
}
