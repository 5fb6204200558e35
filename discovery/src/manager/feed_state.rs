//! The state of all feeds of offers, sent and received.

use std::collections::BTreeSet;

use kernel::{NodeId, RateLimit};
use rear_proto::{Signer, local::Realm};

use crate::{
    catalogue::Catalogue,
    config::MINUTE,
    feeds::Feeds,
    inbox::Inbox,
    index::{OfferKey, Reception},
    publishing::Publishing,
    subscriptions::Subscriptions,
};

/// The state of all feeds, in both directions.
#[derive(Debug)]
pub(super) struct FeedState {
    pub(super) signer: Signer,
    pub(super) feeds: Feeds,
    pub(super) inbox: Inbox,
    pub(super) publishing: Publishing,
    pub(super) catalogue: Catalogue,
    /// Recent messages about offers from nodes of other domains, per node.
    pub(super) messages: RateLimit<NodeId>,
    pub(super) subscriptions: Subscriptions,
    /// Offers that were changed or removed since the feeds were last updated.
    pub(super) changed: BTreeSet<OfferKey>,
}

kernel::rebase!(FeedState: feeds, inbox, publishing, catalogue, messages, subscriptions);

impl FeedState {
    pub(super) fn new(signer: Signer) -> Self {
        Self {
            signer,
            feeds: Feeds::default(),
            inbox: Inbox::default(),
            publishing: Publishing::default(),
            catalogue: Catalogue::default(),
            messages: RateLimit::new(MINUTE),
            subscriptions: Subscriptions::default(),
            changed: BTreeSet::new(),
        }
    }

    /// Records that an offer of the index was changed or removed.
    pub(super) fn changed(&mut self, key: OfferKey) {
        self.changed.insert(key);
    }

    /// Records that a candidate has expired. A catalogue's offers do so regularly, and come again with each new signature.
    pub(super) fn expired(&mut self, key: OfferKey, via: &NodeId) {
        if self.subscriptions.at(via).is_none_or(|subscription| subscription.realm != Realm::Catalogue) {
            self.inbox.expire_offer(via, &(None, key));
        }
    }

    /// Records that a candidate was dropped.
    pub(super) fn dropped(&mut self, key: OfferKey, reception: Option<Reception>) {
        if let Some(reception) = reception {
            self.inbox.remove_offer(&reception.via, &(None, key));
        }
        self.changed(key);
    }
}
