//! Schedules further dials to targets that must be reached, with exponential back-off and jitter. The driver does the
//! dialling.

use std::{
    collections::BTreeMap,
    future::{pending, poll_fn},
    time::Duration,
};

use kernel::{Backoff, NodeId, Rng};
use libp2p::Multiaddr;
use tokio_util::time::{DelayQueue, delay_queue::Key};

/// Failures that a refusal counts as: a back-off of half a minute, with the default settings.
const REFUSED: u32 = 6;

/// Failures that a periodic check counts as: a back-off of about ten seconds, with the default settings.
const LATER: u32 = 4;

/// A target to reach.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    /// A kept peer, at any known address.
    Peer(NodeId),
    /// A bootstrap address, with any peer.
    Address(Multiaddr),
}

#[derive(Debug, Default)]
struct Tries {
    failed: u32,
    /// Timer for the next attempt; `None` while one is open or the target is connected.
    pause: Option<Key>,
}

/// The targets and their next attempts.
#[derive(Debug)]
pub(crate) struct RedialSchedule {
    backoff: Backoff,
    targets: BTreeMap<Target, Tries>,
    pauses: DelayQueue<Target>,
    chance: Rng,
}

impl RedialSchedule {
    pub(crate) fn new(backoff: Backoff, chance: Rng) -> Self {
        Self { backoff, targets: BTreeMap::new(), pauses: DelayQueue::new(), chance }
    }

    /// Adds a target, and dials it immediately; does nothing if it exists.
    pub(crate) fn add_target(&mut self, target: Target) {
        if !self.targets.contains_key(&target) {
            self.targets.insert(target.clone(), Tries::default());
            self.retry_now(&target);
        }
    }

    /// Schedules the next check of a target, after a pause that doesn't grow with each one.
    pub(crate) fn schedule_check(&mut self, target: &Target) {
        self.targets.entry(target.clone()).or_default().failed = LATER;
        self.failed(target);
    }

    /// Removes a target; returns whether it existed.
    pub(crate) fn forget(&mut self, target: &Target) -> bool {
        self.reached(target);
        self.targets.remove(target).is_some()
    }

    /// Returns the kept peers.
    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> {
        self.targets.keys().filter_map(|target| match target {
            Target::Peer(peer) => Some(*peer),
            Target::Address(_) => None,
        })
    }

    /// Records that a target is connected.
    pub(crate) fn reached(&mut self, target: &Target) {
        if let Some(tries) = self.targets.get_mut(target) {
            tries.failed = 0;
            if let Some(pause) = tries.pause.take() {
                self.pauses.try_remove(&pause);
            }
        }
    }

    /// Records that an attempt failed or a connection was lost, and schedules the next attempt.
    pub(crate) fn failed(&mut self, target: &Target) {
        if let Some(tries) = self.targets.get_mut(target) {
            let length = pause(&self.backoff, tries.failed, jitter(&mut self.chance));
            tries.failed = tries.failed.saturating_add(1);
            self.wait(target, length);
        }
    }

    /// Lengthens the next pauses for a target that was reached but refuses this node.
    pub(crate) fn lengthen_pause(&mut self, target: &Target) {
        if let Some(tries) = self.targets.get_mut(target) {
            tries.failed = tries.failed.max(REFUSED);
        }
    }

    /// Ends the pause of a target, because something has changed that may help.
    pub(crate) fn retry_now(&mut self, target: &Target) {
        self.wait(target, Duration::ZERO);
    }

    /// Ends all pauses, and also dials targets without a scheduled attempt.
    pub(crate) fn retry_all(&mut self) {
        for target in self.targets.keys().cloned().collect::<Vec<_>>() {
            self.retry_now(&target);
        }
    }

    /// Waits until an attempt is due, and returns its target; waits forever if none is scheduled.
    pub(crate) async fn next_due(&mut self) -> Target {
        match poll_fn(|cx| self.pauses.poll_expired(cx)).await {
            Some(due) => {
                let target = due.into_inner();
                if let Some(tries) = self.targets.get_mut(&target) {
                    tries.pause = None;
                }
                target
            }
            None => pending().await,
        }
    }

    fn wait(&mut self, target: &Target, length: Duration) {
        if let Some(tries) = self.targets.get_mut(target) {
            match &tries.pause {
                Some(pause) => self.pauses.reset(pause, length),
                None => tries.pause = Some(self.pauses.insert(target.clone(), length)),
            }
        }
    }
}

/// Returns the pause after `failed` failures: between half of the back-off and all of it.
fn pause(backoff: &Backoff, failed: u32, jitter: f64) -> Duration {
    backoff.wait(failed).to_std().mul_f64(0.5 + jitter / 2.0)
}

/// Returns a random number from 0 to 1, which prevents many nodes from reconnecting at the same moment.
fn jitter(chance: &mut Rng) -> f64 {
    f64::from((chance.number() >> 32) as u32) / f64::from(u32::MAX)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use kernel::Span;

    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest() {
        let backoff = Backoff { first: Span::millis(100), longest: Span::secs(1) };
        for (failed, millis) in [(0, 100), (1, 200), (2, 400), (3, 800), (4, 1000), (40, 1000), (u32::MAX, 1000)] {
            assert_eq!(pause(&backoff, failed, 1.0), Duration::from_millis(millis));
            assert_eq!(pause(&backoff, failed, 0.0), Duration::from_millis(millis) / 2);
        }
        assert!((0.0..=1.0).contains(&jitter(&mut Rng::from_number(1))));
    }

    #[tokio::test]
    async fn only_targets_without_a_connection_are_due() {
        let mut redials =
            RedialSchedule::new(Backoff { first: Span::millis(2), longest: Span::secs(1) }, Rng::from_number(1));
        let target = Target::Peer(NodeId([1; 32]));
        redials.failed(&target);
        redials.retry_now(&target);
        assert!(redials.next_due().now_or_never().is_none(), "an unknown target must not be due");
        redials.add_target(target.clone());
        redials.add_target(target.clone());
        assert_eq!(redials.next_due().await, target);
        assert!(redials.next_due().now_or_never().is_none(), "a target must not be due during an attempt");
        redials.failed(&target);
        assert_eq!(redials.next_due().await, target);
        redials.failed(&target);
        redials.reached(&target);
        assert!(redials.next_due().now_or_never().is_none(), "a connected target must not be due");
        redials.failed(&target);
        assert!(redials.forget(&target));
        assert!(!redials.forget(&target));
        assert!(redials.next_due().now_or_never().is_none(), "a removed target must not be due");
    }
}
