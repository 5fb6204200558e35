//! A peering as its borrower sees it: its state, and how responses and timeouts change it.

use kernel::{AllocationId, ClockCorrection, NodeId, Rebase, Span, Time};
use manager_messages::DataTerms;
use rear_proto::{Epoch, Trace};

use crate::timers::Tries;

/// How many times in a row a provider must report the contract as unknown before the peering counts as lost. A
/// restarted provider may respond before it has restored all its state, which takes a moment.
const REFUSALS: u32 = 3;

/// A peering with a provider, under one contract.
#[derive(Debug)]
pub(crate) struct Peering {
    pub(crate) allocation: AllocationId,
    pub(crate) provider: NodeId,
    pub(crate) phase: Phase,
    /// The latest version that came from the provider.
    pub(crate) latest_version: Option<Epoch>,
    /// The remote party's number of starts in its latest offer.
    pub(crate) start_count: Option<u32>,
    /// How the provider treats data after the contract, according to its latest offer.
    pub(crate) data: Option<DataTerms>,
    /// The longest grace period in that offer; `None` before the first one.
    pub(crate) longest_grace: Option<Span>,
    /// When the peering was last requested because the remote party reported a restart.
    pub(crate) restart_request_at: Option<Time>,
    pub(crate) trace: Trace,
    pub(crate) attempt: Tries,
    pub(crate) silence: Silence,
}

/// For how long the remote party has not responded.
#[derive(Debug, Default)]
pub(crate) struct Silence {
    /// The start of the time that hasn't been added to `lasts` yet: when the first unanswered request was sent, or when
    /// the latest request failed. `None` if the latest request got a response.
    since: Option<Time>,
    /// The length of the silence so far.
    pub(crate) lasts: Span,
    /// Whether REAR has been told of the silence.
    is_reported: bool,
}

kernel::rebase!(Peering: phase, restart_request_at, silence);
kernel::rebase!(Silence: since);

/// The state of a peering.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The peering is new, and is requested until this time.
    Opening(Time),
    /// The peering was open before this node restarted, and is requested again. The number counts the refusals in a
    /// row.
    Resuming(u32),
    /// The provider has made an offer.
    Open,
    /// The peering was open, and is requested again because the provider may have forgotten it. The number counts the
    /// refusals in a row.
    Reopening(u32),
    /// The peering could not be opened, or the provider no longer knows it.
    Lost,
}

impl Rebase for Phase {
    fn rebase(&mut self, set: &ClockCorrection) {
        match self {
            Self::Opening(until) => until.rebase(set),
            Self::Resuming(_) | Self::Open | Self::Reopening(_) | Self::Lost => {}
        }
    }
}

/// The effect of an offer on the borrower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OfferEffect {
    /// This is the first offer, which completes the peering.
    First,
    /// The remote party may have forgotten the workloads that it should run.
    AfterRestart,
    /// Nothing has changed.
    Unchanged,
}

impl Peering {
    /// Makes a peering that is not open yet. `latest_version` is the latest version that the provider sent under an
    /// earlier peering for the same contract.
    pub(crate) fn new(
        allocation: AllocationId,
        provider: NodeId,
        phase: Phase,
        latest_version: Option<Epoch>,
        trace: Trace,
    ) -> Self {
        Self {
            allocation,
            provider,
            phase,
            latest_version,
            start_count: None,
            data: None,
            longest_grace: None,
            restart_request_at: None,
            trace,
            attempt: Tries::default(),
            silence: Silence::default(),
        }
    }

    /// Returns the story and the timeout for the next request to the provider; `None` if the peering is lost.
    pub(crate) fn next_request(&self, now: Time, answer_within: Span) -> Option<(Trace, Span)> {
        match self.phase {
            Phase::Opening(until) => Some((self.trace, answer_within.min(now.until(until)))),
            Phase::Resuming(_) | Phase::Open | Phase::Reopening(_) => Some((Trace::None, answer_within)),
            Phase::Lost => None,
        }
    }

    /// Marks the peering as open, and returns what the offer means for the borrower. `start_count` is the remote
    /// party's number of starts.
    pub(crate) fn handle_offer(&mut self, start_count: Option<u32>) -> OfferEffect {
        self.attempt.succeeded();
        let effect = match self.phase {
            Phase::Opening(_) | Phase::Resuming(_) => OfferEffect::First,
            // A remote party that sends no number of starts may have restarted before any offer.
            Phase::Open if start_count.is_some() && self.start_count == start_count => OfferEffect::Unchanged,
            Phase::Open | Phase::Reopening(_) | Phase::Lost => OfferEffect::AfterRestart,
        };
        self.phase = Phase::Open;
        self.start_count = start_count;
        effect
    }

    /// Notes a failed try, and returns whether the peering is lost.
    ///
    /// `pause` is the back-off before the next try. `contract_is_unknown` means that the provider has responded that it
    /// does not know the contract.
    pub(crate) fn record_failure(&mut self, now: Time, pause: Span, contract_is_unknown: bool) -> bool {
        if contract_is_unknown && self.phase == Phase::Open {
            self.phase = Phase::Reopening(0);
        }
        match &mut self.phase {
            // Perhaps only the connection is broken for a moment, so the peering stays open.
            Phase::Open => false,
            Phase::Opening(until) => now + pause >= *until,
            Phase::Resuming(refusals) | Phase::Reopening(refusals) => {
                if contract_is_unknown {
                    *refusals += 1;
                } else {
                    *refusals = 0;
                }
                *refusals >= REFUSALS
            }
            Phase::Lost => true,
        }
    }

    /// Notes that the provider may have forgotten everything; returns whether to send it a request now.
    pub(crate) const fn reopen(&mut self) -> bool {
        match self.phase {
            Phase::Open => {
                self.phase = Phase::Reopening(0);
                self.attempt.failures = 0;
                true
            }
            // A pending request is left alone: it soon gets a response, or counts as lost.
            Phase::Opening(_) | Phase::Resuming(_) | Phase::Reopening(_) => self.attempt.pending.is_none(),
            Phase::Lost => false,
        }
    }
}

impl Silence {
    /// Notes that a request is sent.
    pub(crate) fn record_sent(&mut self, now: Time) {
        self.since.get_or_insert(now);
    }

    /// Notes that the remote party did not respond. Returns the length of the silence if REAR should be told of it.
    ///
    /// A silence is reported once it has lasted for a `lease`, or for a sixth of a lease if `reports_early` is set, and
    /// from then on after every failure.
    pub(crate) fn record_failure(&mut self, now: Time, lease: Span, reports_early: bool) -> Option<Span> {
        // This node may have been asleep since it sent the request, so each request counts for half a lease at most.
        let since = self.since.replace(now).unwrap_or(now);
        let waited = now.since(since).min(lease.divided(2));
        self.lasts = self.lasts.plus(waited);

        let threshold = if reports_early { lease.divided(6) } else { lease };
        if self.lasts >= threshold {
            self.is_reported = true;
        }
        if self.is_reported { Some(self.lasts) } else { None }
    }

    /// Notes a message of the remote party; returns whether REAR must learn that the silence is over.
    pub(crate) fn end(&mut self) -> bool {
        std::mem::take(self).is_reported
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peering() -> Peering {
        Peering::new(AllocationId([1; 16]), NodeId([2; 32]), Phase::Opening(Time(10_000)), None, Trace::None)
    }

    #[test]
    fn offer_after_provider_restart_is_new() {
        let mut peering = peering();
        let offers = [Some(1), Some(1), Some(2), None, None].map(|start_count| peering.handle_offer(start_count));
        assert_eq!(
            offers,
            [
                OfferEffect::First,
                OfferEffect::Unchanged,
                OfferEffect::AfterRestart,
                OfferEffect::AfterRestart,
                OfferEffect::AfterRestart
            ]
        );
    }

    #[test]
    fn silence_counts_only_the_time_in_which_this_node_was_awake() {
        let mut silence = Silence::default();
        let lease = Span::secs(60);
        let night = 8 * 3_600_000;
        silence.record_sent(Time(0));
        assert_eq!(silence.record_failure(Time(night), lease, false), None);
        assert_eq!(silence.record_failure(Time(night + 20_000), lease, false), None);
        assert_eq!(silence.record_failure(Time(night + 40_000), lease, false), Some(Span::secs(70)));
        assert!(silence.end());
        assert!(!silence.end());
        silence.record_sent(Time(night + 50_000));
        assert_eq!(silence.record_failure(Time(night + 55_000), lease, false), None);
    }

    #[test]
    fn open_peering_survives_timeouts_but_not_repeated_refusals() {
        let mut peering = peering();
        assert!(!peering.record_failure(Time(0), Span::secs(9), false));
        assert!(peering.record_failure(Time(0), Span::secs(10), false));
        peering.handle_offer(Some(1));
        assert!((0..9).all(|_| !peering.record_failure(Time(0), Span::secs(1), false)));
        let contract_is_unknown = [true, true, false, true, true, true];
        assert_eq!(
            contract_is_unknown.map(|is_unknown| peering.record_failure(Time(0), Span::secs(1), is_unknown)),
            [false, false, false, false, false, true]
        );
    }
}
