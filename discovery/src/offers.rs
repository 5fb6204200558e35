//! The offers that this node knows: its own, the *candidates* (offers of other nodes), and at a catalogue the signed
//! offers that it stores for others.
//!
//! | file | contents |
//! |---|---|
//! | `store.rs`, `persistence.rs` | adds and drops candidates, within their limits, and writes them to disk |
//! | `receive.rs`, `inbox.rs`, `checks.rs` | feeds from other nodes, and which offers are acceptable |
//! | `search.rs`, `paths.rs` | the offers that match for a viewer, and the candidates for REAR |
//! | `zones.rs` | what each partner may see and have |
//! | `resolving.rs` | the next hop for the flavour id of an order |
//! | `members.rs` | which members offer anything, as a supernode remembers it |
//! | `catalogue.rs` | signed offers at a catalogue |

mod catalogue;
mod checks;
mod inbox;
mod members;
mod paths;
mod persistence;
mod receive;
mod resolving;
mod search;
mod store;
mod zones;

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use kernel::{FlavourId, NodeId};
use manager_messages::Partner;
use rear_proto::{
    Flavour,
    flavour::Domain,
    local::{Candidate, DomainSecret, NodeIdentity},
};

pub use self::members::MemberRecord;
use self::{catalogue::Catalogue, inbox::Inbox, members::Members, persistence::StoredCandidates};
pub(crate) use self::{
    catalogue::StoredOfferKey, checks::OfferSource, receive::SenderRole, search::Search, store::CompleteResponse,
};
use crate::{
    config::Config,
    index::{Index, Offer, OfferKey, OfferScope},
    messages::Context,
    visibility::VisibilityState,
};

#[derive(Debug)]
pub(crate) struct Offers {
    config: Arc<Config>,
    me: NodeId,
    visibility: VisibilityState,
    index: Index,
    stored: StoredCandidates,
    catalogue: Catalogue,
    inbox: Inbox,
    pub(crate) members: Members,
    /// Recently rejected offers, and why.
    rejected: VecDeque<(Candidate, String)>,
    changes: OfferChanges,
}

kernel::rebase!(Offers: index, stored, catalogue, inbox, members);

/// The offers that were changed or removed since the feeds and digests were last updated.
#[derive(Debug, Default)]
pub(crate) struct OfferChanges {
    pub(crate) index: BTreeSet<OfferKey>,
    pub(crate) catalogue: Vec<StoredOfferKey>,
}

impl Offers {
    pub(crate) fn new(config: Arc<Config>, me: &NodeIdentity) -> Self {
        Self {
            config,
            me: me.signer.id(),
            visibility: VisibilityState::new(me),
            index: Index::new(me.domain),
            stored: StoredCandidates::default(),
            catalogue: Catalogue::default(),
            inbox: Inbox::default(),
            members: Members::default(),
            rejected: VecDeque::new(),
            changes: OfferChanges::default(),
        }
    }

    pub(crate) const fn me(&self) -> NodeId {
        self.me
    }

    pub(crate) const fn visibility(&self) -> &VisibilityState {
        &self.visibility
    }

    pub(crate) const fn index(&self) -> &Index {
        &self.index
    }

    pub(crate) const fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    pub(crate) fn take_changes(&mut self) -> OfferChanges {
        std::mem::take(&mut self.changes)
    }

    /// Adds or updates one of this node's own offers.
    pub(crate) fn put_own(&mut self, flavour: Flavour) {
        let own_domain_was_renamed = self.visibility.learn(&flavour);
        if own_domain_was_renamed {
            self.rename_domains();
        }
        self.changes.index.insert((self.me, flavour.id));
        self.index.put_own(flavour);
    }

    pub(crate) fn remove_own(&mut self, flavour: FlavourId) {
        self.index.remove(&(self.me, flavour));
        self.changes.index.insert((self.me, flavour));
    }

    /// Derives the ids that other domains see from a new secret.
    pub(crate) fn set_secret(&mut self, secret: DomainSecret) {
        self.index.rename(secret, self.config.allows_resale());
    }

    pub(crate) fn set_outer_addresses(&mut self, addresses: Vec<String>) {
        self.visibility.outer_addresses = addresses;
    }

    /// Notes the domain's name and this node's addresses; returns whether they have changed.
    pub(crate) fn set_names(&mut self, domain: Domain, addresses: Vec<String>) -> bool {
        let has_changed = self.visibility.named(domain, addresses);
        if has_changed {
            self.rename_domains();
        }
        has_changed
    }

    /// Updates the partners; a supernode drops the offers of former partners.
    pub(crate) fn set_partners(&mut self, cx: &mut Context<'_>, partners: Arc<[Partner]>) {
        self.visibility.set_partners(partners);
        if self.visibility.is_supernode() {
            let of_former_partners: Vec<OfferKey> = self
                .index
                .all(OfferScope::Foreign)
                .filter(|offer| self.visibility.partner(&offer.flavour.domain.key).is_none())
                .map(Offer::key)
                .collect();
            self.drop_all(cx, of_former_partners);
        }
        self.rename_domains();
    }

    /// Updates the domain's name in each offer of another domain, after the name of a partner or of this domain may
    /// have changed. `VisibilityState::name_of` explains why this domain's name matters.
    fn rename_domains(&mut self) {
        let mut renamed = Vec::new();
        for offer in self.index.all(OfferScope::Foreign) {
            let name = self.visibility.name_of(&offer.flavour.domain);
            if name != offer.flavour.domain.name {
                renamed.push((offer.key(), name));
            }
        }
        for (key, name) in renamed {
            self.index.rename_domain(&key, name);
            self.changes.index.insert(key);
        }
    }
}
