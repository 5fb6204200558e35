//! Replicas that the owner of their machine has evicted. They search as after any other loss, and that provider refuses them.

use kernel::{Span, Time};
use rear_proto::{Code, Refusal};

use crate::replica::state::Replica;

/// How long the known offer may still count an evicted replica's capacity as taken. Until then, its provider may not be asked.
const OUTDATED_OFFER: Span = Span::secs(30);

impl Replica {
    /// Returns the provider's explanation, if it has been evicted from its present place.
    pub(in crate::replica) fn eviction(&self) -> Option<String> {
        self.course.eviction.as_ref().filter(|(of, _)| Some(*of) == self.request()).map(|(_, text)| text.clone())
    }

    /// Returns the eviction that has just happened, if a search has merely found no free capacity.
    pub(in crate::replica) fn eviction_behind(&self, refusal: &Refusal, now: Time) -> Option<Refusal> {
        let is_recent = self.course.evicted_at.is_some_and(|at| now.since(at) < OUTDATED_OFFER);
        let is_full = refusal.code() == Code::Unavailable && refusal.retry_after.is_none() && !refusal.is_eviction();
        self.course.eviction.as_ref().filter(|_| is_recent && is_full).map(|(_, text)| Refusal::eviction(text))
    }
}
