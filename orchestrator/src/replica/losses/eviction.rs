//! Replicas that the owner of their machine has evicted. They search as after any other loss, and the provider that has
//! evicted them refuses them.

use kernel::{Span, Time};
use manager_messages::Outlook;
use rear_proto::{Code, Refusal};

use crate::replica::state::Replica;

/// How long this node's copy of an offer may still count an evicted replica's capacity as taken. Until then, a search
/// may skip that provider, and so not hear its refusal.
const OUTDATED_OFFER: Span = Span::secs(30);

impl Replica {
    /// Returns the provider's explanation, if the replica has been evicted from its present place.
    pub(in crate::replica) fn eviction(&self) -> Option<String> {
        let (request, explanation) = self.course.eviction.as_ref()?;
        if self.request() == Some(*request) { Some(explanation.clone()) } else { None }
    }

    /// Returns the provider's explanation, if an evicted replica waits while a provider is closed. A closed provider gets no
    /// orders, so it can't repeat its refusal.
    pub(in crate::replica) fn eviction_behind_closure(&self) -> Option<&str> {
        let is_closed = matches!(self.course.outlook, Some((_, Outlook::Closed { .. })));
        let (_, explanation) = self.course.eviction.as_ref()?;
        (is_closed && self.course.evicted_at.is_some()).then_some(explanation.as_str())
    }

    /// Returns a refusal that names the eviction, to use instead of a `refusal` that only reports a lack of free
    /// capacity. Returns `None` unless the replica has just been evicted.
    pub(in crate::replica) fn eviction_behind(&self, refusal: &Refusal, now: Time) -> Option<Refusal> {
        let is_recent = self.course.evicted_at.is_some_and(|at| now.since(at) < OUTDATED_OFFER);
        let is_full = refusal.code() == Code::Unavailable && refusal.retry_after.is_none();
        if !is_recent || !is_full {
            return None;
        }

        let (_, explanation) = self.course.eviction.as_ref()?;
        Some(Refusal::new(Code::Evicted, explanation))
    }
}
