//! The domain border: the offers that each viewer may see, with their id, provider and price there.
//!
//! ```text
//!  viewer                offers that it sees                              changes
//!  node of the domain    the domain's                                     this supernode sells them if the viewer can't connect
//!                        partners'                                        inward id, margin
//!  partner               those that an `expose` rule shows                outward id, margin unless this node's own
//!                        those in zones that it has registered,           the zone's id for them, the same margin
//!                          up to its quota
//! ```
//! Capacity that is guaranteed to other partners is subtracted from the offers that a partner sees.
//!
//! An offer that is shown across the border names this supernode as its provider, and gets an id and a price from this
//! supernode. Its epoch and its origin don't change. The *inward id* is the id under which the domain's nodes see a
//! partner's offer, and the *outward id* is the id under which partners see an offer (`index/alias_index.rs`). The
//! *margin* is the supernode's markup on the price.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{DomainKey, FlavourId, NodeId, Resources, Span, Time, planted::Bug};
use manager_messages::{OpenZone, Partner, ZoneTerms};
use rear_proto::{
    Flavour,
    flavour::{Domain, Party, Stub},
    local::{Caller, NodeIdentity},
    membership::Role,
    operator::ZoneId,
};

use crate::{
    config::{Config, Expose},
    index::{Offer, OfferScope, zones_of},
    lending,
    peers::MemberAddresses,
};

/// The party that an offer is shown to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Viewer {
    /// This node itself, which sees offers as it received them.
    Me,
    /// A node of this domain.
    Member,
    /// A partner.
    Partner(DomainKey),
}

/// The data that determines the visible offers for each viewer.
#[derive(Debug)]
pub(crate) struct VisibilityState {
    /// This node and its addresses.
    own_party: Party,
    /// The addresses that partners get instead of those in `own_party`, if there are any.
    pub(crate) outer_addresses: Vec<String>,
    own_domain: Domain,
    role: Role,
    partners: Arc<[Partner]>,
    zones: Arc<[OpenZone]>,
}

/// How an update of the zones changes the offers that partners see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ZoneChange {
    /// Partners see other offers.
    Offers,
    /// Partners see other amounts of the same offers, since the guarantees have changed.
    Amounts,
    /// Partners see the same.
    Nothing,
}

/// Property of a partner's offer that names its zone.
pub(crate) const ZONE: &str = "zone";

/// Lifetime of a stub: long enough to place an order, and short enough that the stub is soon gone if a new loan makes
/// the real offer visible again.
const STUB_LIFETIME: Span = Span::secs(15);

impl VisibilityState {
    pub(crate) fn new(me: &NodeIdentity) -> Self {
        Self {
            own_party: Party { node: me.signer.id(), addresses: Vec::new() },
            outer_addresses: Vec::new(),
            // Until an offer of this domain provides the name, the key stands in for it.
            own_domain: Domain { key: me.domain, name: me.domain.to_string() },
            role: me.role,
            partners: Arc::default(),
            zones: Arc::default(),
        }
    }

    /// Returns this node as partners know it.
    fn outer_party(&self) -> Party {
        let addresses = if self.outer_addresses.is_empty() { &self.own_party.addresses } else { &self.outer_addresses };
        Party { node: self.own_party.node, addresses: addresses.clone() }
    }

    pub(crate) const fn own_domain(&self) -> DomainKey {
        self.own_domain.key
    }

    pub(crate) const fn own_domain_with_name(&self) -> &Domain {
        &self.own_domain
    }

    pub(crate) const fn role(&self) -> Role {
        self.role
    }

    pub(crate) const fn is_supernode(&self) -> bool {
        matches!(self.role, Role::Supernode)
    }

    /// Updates this node's addresses and its domain's name from one of its own offers; returns whether the name has
    /// changed.
    pub(crate) fn learn(&mut self, own: &Flavour) -> bool {
        let is_renamed = own.domain.key == self.own_domain.key && own.domain.name != self.own_domain.name;
        if is_renamed {
            self.own_domain.name.clone_from(&own.domain.name);
        }
        if own.provider.node == self.own_party.node && own.provider.addresses != self.own_party.addresses {
            self.own_party.addresses.clone_from(&own.provider.addresses);
        }
        is_renamed
    }

    /// Updates the domain's name and this node's addresses; returns whether they have changed.
    pub(crate) fn named(&mut self, domain: Domain, addresses: Vec<String>) -> bool {
        let has_changed = self.own_domain != domain || self.own_party.addresses != addresses;
        self.own_domain = domain;
        self.own_party.addresses = addresses;
        has_changed
    }

    /// Replaces the list of partners.
    pub(crate) fn set_partners(&mut self, partners: Arc<[Partner]>) {
        self.partners = partners;
    }

    /// Replaces the zones that partners may see, and returns how this changes what they see.
    pub(crate) fn set_zones(&mut self, zones: Arc<[OpenZone]>) -> ZoneChange {
        let change = if !show_same_offers(&self.zones, &zones) {
            ZoneChange::Offers
        } else if !unused_guarantees(&self.zones).eq(unused_guarantees(&zones)) {
            ZoneChange::Amounts
        } else {
            ZoneChange::Nothing
        };
        self.zones = zones;
        change
    }

    /// Returns the positions of the zones that a partner sees.
    pub(crate) fn zones_of(&self, partner: DomainKey) -> impl Iterator<Item = usize> {
        let zones = self.zones.iter().enumerate();
        zones.filter(move |(_, zone)| zone.viewers.contains_key(&partner)).map(|(place, _)| place)
    }

    /// Returns the unused guaranteed amounts, by zone and partner.
    pub(crate) fn guaranteed(&self) -> impl Iterator<Item = (&ZoneId, &DomainKey, &Resources)> {
        let guarded = self.zones.iter().filter(|zone| zone.is_guarded);
        let zone_terms = guarded.flat_map(|zone| {
            zone.viewers.iter().map(move |(viewer, terms)| (&zone.id, viewer, &terms.guaranteed_left))
        });
        zone_terms.filter(|(.., guaranteed_left)| !guaranteed_left.is_zero())
    }

    /// Returns a partner's position in the list of partners.
    pub(crate) fn place_of(&self, domain: &DomainKey) -> Option<usize> {
        self.partners.iter().position(|partner| partner.domain.key == *domain)
    }

    pub(crate) fn partner(&self, domain: &DomainKey) -> Option<&Partner> {
        self.partners.iter().find(|partner| partner.domain.key == *domain)
    }

    /// Returns the name under which this node shows a domain in tables and selectors.
    ///
    /// A partner is shown under the name that this domain has given it, and any other domain under its own name. If
    /// another domain would get the same name as this domain, it is shown under its key instead.
    pub(crate) fn name_of(&self, domain: &Domain) -> String {
        let name = self.partner(&domain.key).map_or(&domain.name, |partner| &partner.name);
        let is_taken = domain.key != self.own_domain.key && name.eq_ignore_ascii_case(&self.own_domain.name);
        if is_taken { domain.key.to_string() } else { name.clone() }
    }

    /// Returns the domain that this node shows under a name, or that has this key.
    pub(crate) fn domain_named(&self, word: &str) -> Option<DomainKey> {
        let own = (&self.own_domain.name, self.own_domain.key);
        let partners = self.partners.iter().map(|partner| (&partner.name, partner.domain.key));
        std::iter::once(own)
            .chain(partners)
            .find(|(name, key)| name.eq_ignore_ascii_case(word) || key.to_string().eq_ignore_ascii_case(word))
            .map(|(_, key)| key)
    }

    /// Returns the attributes of partners that determine their visible offers.
    pub(crate) fn viewers(&self) -> Vec<Partner> {
        self.partners.iter().map(|partner| Partner { supernodes: Vec::new(), ..partner.clone() }).collect()
    }

    /// Returns the partners whose partnership is active.
    pub(crate) fn partners_on(&self) -> impl Iterator<Item = &Partner> {
        self.partners.iter().filter(|partner| partner.on)
    }

    /// Returns a viewer's filter for offers; `spare` limits the amounts that a partner can have.
    pub(crate) fn viewer_filter<'a>(
        &'a self,
        now: Time,
        viewer: Viewer,
        spare: UnreservedCapacity,
        config: &'a Config,
    ) -> ViewerFilter<'a> {
        // Only an active partner has rules and zones. Without either, a partner sees no offers.
        let mut rules = Vec::new();
        let mut zone_terms = Vec::new();
        if let Viewer::Partner(domain) = viewer
            && let Some(partner) = self.partner(&domain)
            && partner.on
        {
            rules = config.expose.iter().filter(|rule| rule.applies_to(partner)).collect();
            for zone in self.zones.iter() {
                if let Some(terms) = zone.viewers.get(&domain) {
                    zone_terms.push((&zone.id, terms));
                }
            }
        }
        ViewerFilter { state: self, now, viewer, reader: None, rules, zone_terms, spare, config }
    }
}

/// The free amounts that a partner can have, for each set of zones that an offer can be in. The map is empty if no
/// other partner has a guarantee.
pub(crate) type UnreservedCapacity = BTreeMap<BTreeSet<ZoneId>, Resources>;

/// A viewer's filter: decides which offers the viewer sees, and in which form.
#[derive(Debug)]
pub(crate) struct ViewerFilter<'a> {
    state: &'a VisibilityState,
    now: Time,
    viewer: Viewer,
    /// The node that has asked for the offers, and the addresses that tell which providers it can connect to.
    reader: Option<(NodeId, &'a MemberAddresses)>,
    /// The `expose` rules that apply to the viewer.
    rules: Vec<&'a Expose>,
    /// The zones that the viewer may use, with its limits there.
    zone_terms: Vec<(&'a ZoneId, &'a ZoneTerms)>,
    spare: UnreservedCapacity,
    config: &'a Config,
}

impl<'a> ViewerFilter<'a> {
    /// Names the node that gets the offers, so that a supernode can resell those whose providers that node can't reach.
    pub(crate) fn read_by(self, reader: Option<(NodeId, &'a MemberAddresses)>) -> Self {
        Self { reader, ..self }
    }
}

impl ViewerFilter<'_> {
    /// Returns whether the viewer may see any offers of other domains.
    pub(crate) fn sees_foreign_offers(&self) -> bool {
        match self.viewer {
            Viewer::Me | Viewer::Member => true,
            Viewer::Partner(_) => self.rules.iter().any(|rule| rule.resale),
        }
    }

    /// Returns an offer as the viewer sees it, or `None` if it may not see it.
    pub(crate) fn visible_flavour(&self, scope: OfferScope, offer: &Offer) -> Option<Arc<Flavour>> {
        Some(self.visible_offer(scope, offer)?.view())
    }

    /// Returns the visible form of an offer, or `None` if the viewer may not see it. All visibility is decided here.
    pub(crate) fn visible_offer<'a>(&self, scope: OfferScope, offer: &'a Offer) -> Option<VisibleOffer<'a>> {
        let left = match offer.reception {
            Some(reception) if reception.expires <= self.now => return None,
            Some(reception) => self.now.until(reception.expires),
            None => offer.flavour.expires_in,
        };

        let own_party = &self.state.own_party;
        let changed = match (self.viewer, scope) {
            (Viewer::Me, _) | (Viewer::Member, OfferScope::Own) => {
                return Some(VisibleOffer { offer, left: offer.flavour.expires_in, changed: None });
            }
            (Viewer::Member, OfferScope::Domain | OfferScope::Others) => {
                let provider = &offer.flavour.provider;
                let is_direct = !provider.addresses.is_empty()
                    && self.reader.is_none_or(|(reader, addresses)| addresses.may_connect(&reader, provider));
                if is_direct || !self.state.is_supernode() {
                    return Some(VisibleOffer { offer, left, changed: None });
                }
                // The reader can't dial the provider, so it must order through this supernode.
                let mut changed = Flavour::clone(&offer.flavour);
                changed.provider = own_party.clone();
                changed
            }
            (Viewer::Member, OfferScope::Foreign) => {
                let mut changed = Flavour::clone(&offer.flavour);
                changed.id = offer.aliases.inward?;
                changed.provider = own_party.clone();
                changed.owner = own_party.node;
                changed.price.amount = self.config.margin.on(changed.price.amount)?;
                changed
            }
            (Viewer::Partner(viewer), scope) => {
                // A partner isn't shown its own offers. It only gets a stub if it asks for one by name (see `stub`).
                if offer.flavour.domain.key == viewer || offer.is_stub() {
                    return None;
                }
                let mut changed = Flavour::clone(&offer.flavour);
                changed.provider = self.state.outer_party();

                // `reach` is the most that the partner could get of the offer, even if all guests left.
                let mut reach = changed.base;
                if self.is_exposed(scope, &offer.flavour) {
                    changed.id = offer.aliases.outward?;
                } else {
                    // Without an `expose` rule, the partner only sees the offer through a zone, and up to its quota.
                    let (zone, id, terms) = self.preferred_zone(scope, offer)?;
                    changed.id = id;
                    changed.available = changed.available.min(&terms.left);
                    reach = terms.left;
                    changed.properties.additional.insert(ZONE.to_owned(), zone.to_string());
                    // The partner must order at the supernode that counts its quota.
                    if let Some(supernode) = &terms.supernode {
                        changed.provider = supernode.clone();
                    }
                }
                if let Some(most) = self.most_of(offer) {
                    changed.available = at_most(&changed.available, &most);
                    // Don't offer what guests hold: taking its turn, the partner could get capacity that is guaranteed
                    // to another partner.
                    reach = Resources::default();
                }
                lending::show_abroad(&mut changed, &reach);
                changed.hosts.own_reach.clear();
                manager_messages::Ability::show_abroad(&mut changed);

                // Hide which node, or which further partner, the offer really belongs to.
                changed.owner = changed.provider.node;
                changed.domain = self.state.own_domain.clone();
                // This node's own offers are sold at their price. The margin is for offers that it passes on.
                if scope != OfferScope::Own {
                    changed.price.amount = self.config.margin.on(changed.price.amount)?;
                }
                changed
            }
        };
        Some(VisibleOffer { offer, left, changed: Some(Box::new(changed)) })
    }

    /// Returns the stub for an offer of this domain: a flavour that sells nothing, and only leads to data that is kept
    /// at the offer's provider.
    ///
    /// Stubs are for partners that may have left data there, and that know the offer's origin from that time.
    pub(crate) fn stub(&self, scope: OfferScope, offer: &Offer) -> Option<Flavour> {
        let may_have_data = matches!(self.viewer, Viewer::Partner(_))
            && scope != OfferScope::Foreign
            && !offer.flavour.properties.is_domain_only();
        let is_valid = scope == OfferScope::Own || offer.outlasts(self.now);
        if !may_have_data || !is_valid {
            return None;
        }

        let reason = offer.flavour.stub.unwrap_or(Stub::NotShared);
        let domain = self.state.own_domain.clone();
        Some(reason.flavour(offer.flavour.origin, self.state.outer_party(), domain, STUB_LIFETIME))
    }

    /// Returns the zone through which the viewer sees an offer, with the offer's id there. Of several zones, prefers
    /// the first in which the viewer's quota is not used up.
    fn preferred_zone<'a>(
        &'a self,
        scope: OfferScope,
        offer: &'a Offer,
    ) -> Option<(&'a ZoneId, FlavourId, &'a ZoneTerms)> {
        let mut zone_terms = self.zone_terms_for(scope, offer).peekable();
        let first = zone_terms.peek().copied();
        zone_terms.find(|(.., terms)| !terms.left.is_zero()).or(first)
    }

    /// Returns the viewer's zones that contain an offer, each with the offer's id there and the viewer's terms.
    fn zone_terms_for<'a>(
        &'a self,
        scope: OfferScope,
        offer: &'a Offer,
    ) -> impl Iterator<Item = (&'a ZoneId, FlavourId, &'a ZoneTerms)> {
        // Offers of other domains are in no zone of this domain.
        let can_be_shared = scope != OfferScope::Foreign && !offer.flavour.properties.is_domain_only();
        let zoned: &[_] = if can_be_shared { &offer.aliases.zoned } else { &[] };
        zoned.iter().filter_map(|(zone, id)| {
            let (zone, terms) = self.zone_terms.iter().find(|(viewer_zone, _)| *viewer_zone == zone)?;
            Some((*zone, *id, *terms))
        })
    }

    /// Returns the most that the viewer can have of an offer; `None` if no other partner has guarantees.
    pub(crate) fn most_of(&self, offer: &Offer) -> Option<Resources> {
        if self.spare.is_empty() || offer.aliases.zoned.is_empty() {
            return None;
        }
        Some(self.spare.get(&zones_of(&offer.aliases)).copied().unwrap_or_default())
    }

    /// Returns whether the viewer may order an offer under this id, and through which zone.
    ///
    /// The result is `None` if the viewer may not order it, and `Some(None)` if an `expose` rule shows the offer, which
    /// involves no zone.
    pub(crate) fn zone_for_order(&self, scope: OfferScope, offer: &Offer, id: FlavourId) -> Option<Option<ZoneId>> {
        if offer.aliases.outward == Some(id) {
            return if self.is_exposed(scope, &offer.flavour) { Some(None) } else { None };
        }
        for (zone, id_in_zone, terms) in self.zone_terms_for(scope, offer) {
            // If another supernode serves the zone, only that supernode counts the quota, so the order must go there.
            if id_in_zone == id && terms.supernode.is_none() {
                return Some(Some(zone.clone()));
            }
        }
        None
    }

    /// Returns whether an `expose` rule of the configuration shows an offer to the viewer.
    fn is_exposed(&self, scope: OfferScope, flavour: &Flavour) -> bool {
        if Bug::ShowHidden.is_active() {
            return true;
        }
        if flavour.properties.is_domain_only() {
            return false;
        }

        let is_foreign = scope == OfferScope::Foreign;
        let mut rules = self.rules.iter().filter(|rule| rule.resale || !is_foreign).peekable();
        if rules.peek().is_none() {
            return false;
        }
        if rules.clone().any(|rule| rule.what.filters.is_empty()) {
            return true;
        }

        // A rule is matched against the whole offer, and not against the part that is free at the moment.
        let whole = Flavour { available: flavour.base, ..flavour.clone() };
        rules.any(|rule| rule.what.fit(&whole, None).is_some())
    }
}

/// Returns whether two lists have the same zones in the same order, each with the same nodes and the same viewers.
fn show_same_offers(before: &[OpenZone], after: &[OpenZone]) -> bool {
    before.len() == after.len()
        && before
            .iter()
            .zip(after)
            .all(|(old, new)| old.id == new.id && old.nodes == new.nodes && old.viewers.keys().eq(new.viewers.keys()))
}

/// Returns the unused part of each viewer's guarantee in each zone.
fn unused_guarantees(zones: &[OpenZone]) -> impl Iterator<Item = Resources> {
    zones.iter().flat_map(|zone| zone.viewers.values()).map(|terms| terms.guaranteed_left)
}

/// Limits `amounts` to `most`. Subtracting the excess keeps the notation in which the amounts were written.
fn at_most(amounts: &Resources, most: &Resources) -> Resources {
    amounts.saturating_sub(&amounts.saturating_sub(most))
}

/// An offer as a viewer sees it; the flavour is copied only if the viewer sees a changed form.
#[derive(Debug)]
pub(crate) struct VisibleOffer<'a> {
    pub(crate) offer: &'a Offer,
    /// Remaining lifetime.
    left: Span,
    /// The changed form, if the viewer does not see the original.
    changed: Option<Box<Flavour>>,
}

impl VisibleOffer<'_> {
    /// Returns the visible form. Its `expires_in` is the offer's full lifetime, and not the remaining one.
    pub(crate) fn flavour(&self) -> &Flavour {
        self.changed.as_deref().unwrap_or(&self.offer.flavour)
    }

    /// Returns the visible form, with `expires_in` set to the remaining lifetime.
    pub(crate) fn view(&self) -> Arc<Flavour> {
        if self.changed.is_none() && self.left == self.offer.flavour.expires_in {
            return self.offer.flavour.clone();
        }
        Arc::new(Flavour { expires_in: self.left, ..self.flavour().clone() })
    }
}

/// Returns the domain of a caller.
pub(crate) const fn domain_of(caller: &Caller, own_domain: DomainKey) -> Option<DomainKey> {
    match caller {
        Caller::Member(_) => Some(own_domain),
        Caller::Partner { domain, .. } | Caller::Visitor { domain } => Some(*domain),
        Caller::Stranger => None,
    }
}
