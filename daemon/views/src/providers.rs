//! The names under which people know other nodes, and the providers of intents.

use std::{cell::OnceCell, collections::BTreeMap};

use agent::Managers;
use kernel::{DomainKey, NodeId, Time};
use orchestrator::IntentView;
use rear_proto::{Flavour, user::UserName};

/// The names of nodes: a partner's name stands for all its nodes.
pub struct Names<'a> {
    managers: &'a Managers,
    now: Time,
    /// Read at the first need, which most domains never have.
    partners: OnceCell<Partners>,
}

struct Partners {
    by_key: BTreeMap<DomainKey, String>,
    supernodes: BTreeMap<NodeId, DomainKey>,
}

/// The providers of an intent's replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Providers {
    /// The most offers that the search of a replica has found.
    pub offers: Option<u32>,
    /// The names of the providers, by replica.
    pub names: BTreeMap<String, String>,
    /// The user for whom this node orders from them, if it was invited for one.
    pub node_user: Option<UserName>,
}

impl<'a> Names<'a> {
    /// Prepares to read names.
    pub const fn new(managers: &'a Managers, now: Time) -> Self {
        Self { managers, now, partners: OnceCell::new() }
    }

    fn partners(&self) -> &Partners {
        self.partners.get_or_init(|| {
            let supernodes = self.managers.federation.partners(self.now).flat_map(|partner| {
                partner.supernodes.into_iter().map(move |(party, _)| (party.node, partner.domain.key))
            });
            Partners { supernodes: supernodes.collect(), by_key: partner_names(self.managers, self.now) }
        })
    }

    /// Returns the name of a node of this domain, or that of the partner to which a supernode belongs.
    pub fn of(&self, node: &NodeId) -> Option<String> {
        let partner = || self.partners().by_key.get(self.partners().supernodes.get(node)?).cloned();
        self.managers.federation.own_domain().name(node).map(str::to_owned).or_else(partner)
    }

    /// Returns the local name of a partner.
    pub fn of_partner(&self, domain: &DomainKey) -> Option<String> {
        self.partners().by_key.get(domain).cloned()
    }

    /// Returns the name of a node, or the end of its id if it has none.
    pub fn or_id(&self, node: &NodeId) -> String {
        self.of(node).unwrap_or_else(|| node.short())
    }

    /// Returns the node by which people know an offer: its machine in this domain, or a supernode of the partner that
    /// has it. The offer itself may only name the supernode that relays it.
    pub fn provider_of(&self, offer: &Flavour) -> NodeId {
        let supernodes = &self.partners().supernodes;
        if supernodes.contains_key(&offer.owner) {
            return offer.owner;
        }
        let of_partner = supernodes.iter().find(|(_, domain)| **domain == offer.domain.key);
        of_partner.map_or(offer.owner, |(node, _)| *node)
    }

    /// Returns the providers of an intent.
    pub fn providers(&self, view: &IntentView) -> Providers {
        let names = view.workloads.iter().filter_map(|replica| Some((replica.name.clone(), self.of(&replica.node?)?)));
        let requests = self.managers.orchestrator.requests_of(&view.id);
        let offers = requests.filter_map(|(_, request)| Some(self.managers.rear.choice(request)?.offers)).max();
        Providers {
            offers: offers.and_then(|offers| offers.try_into().ok()),
            names: names.collect(),
            node_user: self.managers.federation.rosters().node_user(),
        }
    }
}

impl Providers {
    /// Returns an intent with its providers.
    pub fn add_to(&self, mut intent: daemon_schema::Intent) -> daemon_schema::Intent {
        intent.offers = self.offers;
        intent.user = intent.user.or(self.node_user);
        intent.workloads.iter_mut().for_each(|replica| replica.provider = self.names.get(&replica.name).cloned());
        intent
    }
}

/// Returns the local names of all partners, also of those that use HTTP.
pub fn partner_names(managers: &Managers, now: Time) -> BTreeMap<DomainKey, String> {
    let by_http =
        managers.federation.interconnect().relationships().filter(|(_, relationship)| relationship.web().is_some());
    let by_http = by_http.map(|(domain, relationship)| (*domain, relationship.name().to_owned()));
    by_http.chain(managers.federation.partners(now).map(|partner| (partner.domain.key, partner.name))).collect()
}
