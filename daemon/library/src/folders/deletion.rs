//! Takes the deletion of a folder to the providers that have copies.
//!
//! Their contracts have ended, and supernodes hide their machines, so there is no route to them. The owner therefore sends the
//! folder's secret to its neighbours, and supernodes pass it on to theirs. It says nothing to a node without the matching lock.
//! The owner repeats this until each provider has confirmed it, so nobody else has to remember a deletion.

use std::{collections::BTreeSet, time::Duration};

use agent::Managers;
use futures::{StreamExt as _, stream};
use kernel::{Digest, FlavourId, NodeId, Span, Time};
use rear_proto::{library::LibraryRequest, membership::Role};

use super::{
    Folder, change,
    sent::{Deletion, Sent},
};
use crate::{Library, client::ask_for_json};

/// The item whose blob a node requests to delete the copies of a folder. The request's digest is the secret, and its offset
/// says how often it may still be passed on. The response is a JSON list of receipts.
pub(crate) const DELETION_ITEM: &str = "tombolo.folder-deletion";
/// Enough to pass the owner's supernode, a domain that resells, and the provider's supernode.
const MAX_HOPS: u64 = 3;
/// How long a node waits for a response, for each node on the way.
const HOP_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_RECEIPTS_BYTES: u64 = 64 << 10;
const NEIGHBOURS_AT_ONCE: usize = 64;

/// A supernode passes a secret on once within this time, since it arrives on many paths.
const REPEAT_TIMEOUT: Span = Span::secs(5);
/// The most secrets that it passes on within that time. Any partner can make it send them to all its neighbours.
const MAX_PASSED_ON: usize = 32;

/// The pause before the next attempt is a quarter of a deletion's age, within these bounds.
const SHORTEST_RETRY_PAUSE: Span = Span::secs(10);
const LONGEST_RETRY_PAUSE: Span = Span::secs(6 * 3600);
/// When the owner gives up. A provider whose operator has deleted the folder never confirms.
const DELETION_TIMEOUT: Span = Span::secs(30 * 86_400);

/// The copies that a deletion has reached, and those that it has yet to reach.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Reach {
    pub(super) confirmed: usize,
    pub(super) pending: usize,
}

impl Library {
    /// Begins to delete the copies of the folders that `is_meant` selects, and makes the first attempt.
    pub(super) async fn delete_sent(&self, is_meant: impl Fn(&Folder) -> bool) -> Reach {
        let now = self.0.clock.read();
        let mut meant = Vec::new();
        change(&self.0.folders.sent, |all| {
            for (secret, sent) in all.iter_mut().filter(|(_, sent)| is_meant(&sent.folder)) {
                sent.deletion = Some(Deletion { began: now, last_attempt: now });
                meant.push((*secret, sent.offers.len()));
            }
        })
        .await;

        let mut attempts = Vec::new();
        for (secret, copies) in meant {
            attempts.push(async move { (copies, self.attempt_deletion(secret).await) });
        }
        let mut reach = Reach::default();
        for (copies, pending) in futures::future::join_all(attempts).await {
            reach.confirmed += copies.saturating_sub(pending);
            reach.pending += pending;
        }
        reach
    }

    /// Makes another attempt at each unfinished deletion that is due.
    pub(super) async fn repeat_deletions(&self) {
        for (secret, Sent { deletion, .. }) in self.0.folders.sent.all() {
            if deletion.is_some_and(|deletion| deletion.is_due(self.0.clock.read())) {
                self.attempt_deletion(secret).await;
            }
        }
    }

    /// Sends a secret to all neighbours, and returns how many copies are still unconfirmed.
    async fn attempt_deletion(&self, secret: Digest) -> usize {
        self.is_new_secret(secret);
        let receipts = self.send_to_neighbours(secret, MAX_HOPS, None).await;
        let now = self.0.clock.read();
        let mut pending = 0;
        change(&self.0.folders.sent, |all| {
            let Some(Sent { offers, deletion: Some(deletion), .. }) = all.get_mut(&secret) else { return };
            offers.retain(|offer| !receipts.contains(offer));
            deletion.last_attempt = now;
            pending = offers.len();
            if offers.is_empty() || now.since(deletion.began) > DELETION_TIMEOUT {
                all.remove(&secret);
            }
        })
        .await;
        pending
    }

    /// Handles a secret from another node, and returns the receipts for all copies that it has deleted.
    pub(crate) async fn take_deletion(&self, sender: NodeId, secret: Digest, hops: u64) -> BTreeSet<FlavourId> {
        let lock = Digest::of(&secret.0);
        let mut receipts = BTreeSet::new();
        let deleted = self.delete_kept(|kept| kept.borrower.as_ref().is_some_and(|borrower| borrower.lock == lock));
        for borrower in deleted.await.into_iter().filter_map(|kept| kept.borrower) {
            receipts.extend(borrower.receipts);
        }

        let me = self.0.transport.id();
        let role = self.0.agent.read(move |managers, now| managers.federation.role_in_domain(now, &me)).await;
        if hops > 0 && role.ok().flatten() == Some(Role::Supernode) && self.is_new_secret(secret) {
            receipts.extend(self.send_to_neighbours(secret, hops.min(MAX_HOPS) - 1, Some(sender)).await);
        }
        receipts
    }

    /// Notes that a secret is being passed on. Returns `false` if it shouldn't be.
    fn is_new_secret(&self, secret: Digest) -> bool {
        let now = self.0.clock.read();
        let mut passed_on = self.0.folders.passed_on.lock();
        passed_on.retain(|_, time| now.since(*time) < REPEAT_TIMEOUT);
        if passed_on.len() >= MAX_PASSED_ON || passed_on.contains_key(&secret) {
            return false;
        }
        passed_on.insert(secret, now);
        true
    }

    async fn send_to_neighbours(&self, secret: Digest, hops: u64, except: Option<NodeId>) -> BTreeSet<FlavourId> {
        let mut nodes = self.0.agent.read(neighbours).await.unwrap_or_default();
        nodes.retain(|node| Some(*node) != except && *node != self.0.transport.id());
        let requests: Vec<_> = nodes.into_iter().map(|node| self.send_secret(node, secret, hops)).collect();
        let mut responses = stream::iter(requests).buffer_unordered(NEIGHBOURS_AT_ONCE);
        let mut receipts = BTreeSet::new();
        while let Some(response) = responses.next().await {
            receipts.extend(response.unwrap_or_default());
        }
        receipts
    }

    async fn send_secret(&self, node: NodeId, secret: Digest, hops: u64) -> Option<Vec<FlavourId>> {
        let asking = async {
            let mut stream = self.open(node).await.ok()?;
            let item = DELETION_ITEM.parse().ok()?;
            let request = LibraryRequest::Blob { item, digest: secret, from: hops, length: MAX_RECEIPTS_BYTES };
            ask_for_json(&mut stream, &request, MAX_RECEIPTS_BYTES).await.ok()
        };
        let nodes_on_the_way = u32::try_from(hops + 1).ok()?;
        tokio::time::timeout(HOP_TIMEOUT * nodes_on_the_way, asking).await.ok()?
    }
}

impl Deletion {
    fn is_due(self, now: Time) -> bool {
        let pause = self.last_attempt.since(self.began).divided(4).clamp(SHORTEST_RETRY_PAUSE, LONGEST_RETRY_PAUSE);
        now.since(self.last_attempt) >= pause
    }
}

/// Returns the connected members of this domain, and the connected supernodes of its partners.
fn neighbours(managers: &Managers, now: Time) -> BTreeSet<NodeId> {
    let members = managers.federation.members().filter(|member| member.connected && !member.revoked);
    let mut nodes: BTreeSet<_> = members.map(|member| member.node).collect();
    for partner in managers.federation.partners(now) {
        let connected = partner.supernodes.into_iter().filter(|(_, is_connected)| *is_connected);
        nodes.extend(connected.map(|(party, _)| party.node));
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_is_repeated_soon_at_first_and_then_four_times_a_day() {
        let began = Time(0);
        let mut deletion = Deletion { began, last_attempt: began };
        let mut attempts = Vec::new();
        for second in (0..3 * 86_400).step_by(10) {
            let now = began + Span::secs(second);
            if deletion.is_due(now) {
                deletion.last_attempt = now;
                attempts.push(second);
            }
        }
        assert_eq!(attempts[..3], [10, 20, 30]);
        assert_eq!(attempts.iter().filter(|second| **second >= 2 * 86_400).count(), 4);
    }
}
