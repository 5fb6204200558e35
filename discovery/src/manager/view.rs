//! Tables and counts for other crates.

use std::{collections::BTreeSet, sync::Arc};

use kernel::{DomainKey, FlavourId, NodeId, Time};
use rear_proto::{Flavour, Selector, operator::Nodes};

use super::Manager;
use crate::{
    index::{OfferScope, Reception},
    offers::MemberRecord,
    pulls::Pulls,
    searches::partners_without_match,
    view::{CandidateView, EndpointView, PartnerQueryCounts},
    visibility::ZONE,
};

impl Manager {
    /// Returns the candidates that have not expired, oldest arrival first.
    pub fn candidates(&self, now: Time) -> impl Iterator<Item = CandidateView<'_>> {
        self.offers.index().all(OfferScope::Others).filter_map(move |offer| {
            let Reception { seen, via, expires } = offer.reception?;
            if expires <= now || offer.is_stub() {
                return None;
            }
            Some(CandidateView {
                flavour: &offer.flavour,
                seen_via: via,
                age: now.since(seen),
                expires_in: now.until(expires),
                round_trip_ms: self.peers.endpoints.round_trip_ms(&offer.flavour.provider.node),
            })
        })
    }

    /// Returns how many offers of other nodes this node keeps as a catalogue.
    pub fn catalogued(&self) -> usize {
        self.offers.catalogue().count()
    }

    /// Returns how many offers this node has signed for catalogues since it started.
    pub const fn signatures(&self) -> u64 {
        self.advertiser.signatures()
    }

    /// Returns the known endpoints, by node.
    pub fn endpoints(&self) -> impl Iterator<Item = EndpointView<'_>> {
        self.peers.endpoints.iter().map(|(node, endpoint)| EndpointView {
            node: *node,
            addresses: &endpoint.addresses,
            role: endpoint.role,
            realm: endpoint.realm,
            up: endpoint.up,
            round_trip_ms: self.peers.endpoints.round_trip_ms(node),
            last_heard: endpoint.last_response,
            candidates: self.offers.index().count_of(node),
            disbelieved: endpoint.rejected_offers,
        })
    }

    /// Returns what this node remembers about a member. Only a supernode does, once the member has sent it a feed.
    pub fn member(&self, node: &NodeId) -> Option<MemberRecord> {
        self.offers.members.get(node)
    }

    /// Returns when this node started.
    pub const fn started(&self) -> Time {
        self.offers.members.started
    }

    /// Returns the pull subscriptions.
    pub const fn pulls(&self) -> &Pulls {
        self.pull_runs.pulls()
    }

    /// Returns the counts of queries to partners since this node started.
    pub const fn partner_lists(&self) -> PartnerQueryCounts {
        self.searches.partner_queries()
    }

    /// Returns the partners for which the digests of all reachable supernodes rule out a match.
    pub fn partners_without_match(&self, now: Time, wanted: &Selector) -> Vec<DomainKey> {
        let partners = partners_without_match(now, &self.peers, self.offers.visibility(), wanted);
        partners.iter().map(|partner| partner.domain.key).collect()
    }

    /// Returns the partner's zone that contains one of the partner's offers, if the offer is known and names a zone.
    pub fn zone_of(&self, provider: &NodeId, flavour: FlavourId) -> Option<&str> {
        let offer = self.offers.index().offer(&(*provider, flavour))?;
        offer.flavour.properties.additional.get(ZONE).map(String::as_str)
    }

    /// Returns the known offers of the domain's nodes. Copies that a supernode resells are left out, so that each offer
    /// appears once.
    pub fn offers_of_domain(&self) -> impl Iterator<Item = &Arc<Flavour>> {
        self.offers
            .index()
            .of_domain()
            .filter(|offer| !offer.is_stub())
            .map(|offer| &offer.flavour)
            .filter(|flavour| flavour.provider.node == flavour.owner)
    }

    /// Returns how many of the domain's nodes are known to have offers in the zone that `nodes` describes.
    pub fn nodes_in(&self, nodes: &Nodes) -> usize {
        let owners: BTreeSet<_> = self
            .offers
            .index()
            .of_domain()
            .filter(|offer| !offer.is_stub() && nodes.contain(&offer.flavour))
            .map(|offer| offer.flavour.owner)
            .collect();
        owners.len()
    }
}
