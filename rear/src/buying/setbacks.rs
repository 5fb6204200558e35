//! Setbacks: a seller that has not kept its word is tried last for a while, however cheap it is.
//!
//! ```text
//! pause = 15 s × 2^level, at most a day        each fault raises the level; each hour after the pause lowers it by one
//! ```
//! Ratings alone aren't enough: a low price can outweigh a bad rating, and if a partner's capacity fails, only the
//! supernode that sold it is rated. A setback instead concerns the *source* of the capacity. That is either the member
//! of this domain that owns it, or a single offer of a partner, since this node can't tell a partner's nodes apart. A
//! restart forgets all setbacks.

use std::collections::BTreeMap;

use kernel::{DomainKey, FlavourId, NodeId, Span, Time};
use rear_proto::Flavour;

/// The pause of level 0, which is about the time in which an outdated offer is replaced.
const SHORTEST_PAUSE: Span = Span::secs(15);
/// The longest pause, so that a seller that has been repaired gets business again within a day.
const LONGEST_PAUSE: Span = Span::secs(86_400);
/// The first level with the longest pause.
const HIGHEST_LEVEL: u32 = 13;
/// Time without a fault that lowers the level by one.
const RECOVERY: Span = Span::secs(3600);
/// The number of refusals in a row that are no fault. Honest sellers refuse too if another buyer was faster, but rarely
/// more often in a row than this.
const EXCUSED_REFUSALS: u32 = 2;
/// Once this many offers of a partner have setbacks, all its offers are tried last. The partner could otherwise escape
/// each setback by showing the offer under a new id.
const OFFERS_OF_A_PARTNER: usize = 4;
/// The number of sources that are remembered. Beyond this number, the source whose pause ends first is forgotten.
const MAX_SOURCES: usize = 1024;

/// The party that is responsible for an offer. A node can't shift the blame to another node, because Discovery checks
/// the owners and domains that offers name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    /// A node of the own domain, for all its offers.
    Member(NodeId),
    /// One offer of a partner.
    Partner(DomainKey, FlavourId),
}

impl Source {
    pub(crate) const fn of(offer: &Flavour, is_of_domain: bool) -> Self {
        if is_of_domain { Self::Member(offer.owner) } else { Self::Partner(offer.domain.key, offer.id) }
    }
}

/// A fault of a seller, with the number of levels that it costs. A fault costs more the longer it holds a replica up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The seller keeps refusing capacity that it offers.
    Refused = 1,
    /// The seller has reported that it can't run a workload, which may be the workload's fault.
    Unable = 2,
    /// The seller has not responded to an order, not sold a hold, or not opened the peering.
    Broken = 3,
    /// The seller has accepted a workload, and never started it.
    Undelivered = 10,
}

/// The sources with recent faults.
#[derive(Debug, Default)]
pub(crate) struct Setbacks {
    sources: BTreeMap<Source, Setback>,
}

kernel::rebase!(Setbacks: sources);

#[derive(Debug)]
struct Setback {
    level: u32,
    /// The end of the source's pause.
    until: Time,
    /// The number of refusals since the source's last sale.
    refusals: u32,
    /// The offer that the source has last refused, at `refused_at`.
    refused: Option<FlavourId>,
    refused_at: Time,
}

kernel::rebase!(Setback: until, refused_at);

impl Setbacks {
    /// Returns whether the offers of a source are tried last.
    pub(crate) fn is_last(&self, now: Time, source: Source) -> bool {
        if self.sources.get(&source).is_some_and(|setback| setback.until > now) {
            return true;
        }

        let Source::Partner(domain, _) = source else { return false };
        let all_offers = Source::Partner(domain, FlavourId([0; 16]))..=Source::Partner(domain, FlavourId([0xff; 16]));
        let paused = self.sources.range(all_offers).filter(|(_, setback)| setback.until > now);
        paused.take(OFFERS_OF_A_PARTNER).count() == OFFERS_OF_A_PARTNER
    }

    /// Returns the rest of a source's own pause.
    pub(crate) fn pause_left(&self, now: Time, source: Source) -> Span {
        self.sources.get(&source).map_or(Span::ZERO, |setback| now.until(setback.until))
    }

    pub(crate) fn note_fault(&mut self, now: Time, source: Source, fault: Fault) {
        let setback = self.entry(now, source);
        let recovered = u32::try_from(now.since(setback.until).0 / RECOVERY.0).unwrap_or(u32::MAX);
        // Orders that were placed together fail together, so faults during a pause don't add up.
        let level = if setback.until > now {
            setback.level.max(fault as u32)
        } else {
            setback.level.saturating_sub(recovered) + fault as u32
        };
        setback.level = level.min(HIGHEST_LEVEL);
        setback.until = now + SHORTEST_PAUSE.times(1 << setback.level).min(LONGEST_PAUSE);
    }

    /// Notes the refusal of an offer that was last reported at `seen`; returns whether that is a fault.
    pub(crate) fn note_refusal(&mut self, now: Time, source: Source, flavour: FlavourId, seen: Time) -> bool {
        let setback = self.entry(now, source);
        // A refusal only counts if the seller has repeated the offer since it last refused that offer.
        if setback.refused == Some(flavour) && seen <= setback.refused_at {
            return false;
        }

        setback.refused = Some(flavour);
        setback.refused_at = now;
        setback.refusals = setback.refusals.saturating_add(1);
        let is_fault = setback.refusals > EXCUSED_REFUSALS;
        if is_fault {
            self.note_fault(now, source, Fault::Refused);
        }
        is_fault
    }

    /// Notes that a source has sold capacity. This forgives its refusals, but not its faults.
    pub(crate) fn note_sale(&mut self, source: Source) {
        match self.sources.get_mut(&source) {
            Some(setback) if setback.level > 0 => setback.refusals = 0,
            Some(_) => {
                self.sources.remove(&source);
            }
            None => {}
        }
    }

    fn entry(&mut self, now: Time, source: Source) -> &mut Setback {
        if self.sources.len() >= MAX_SOURCES
            && !self.sources.contains_key(&source)
            && let Some((&first, _)) = self.sources.iter().min_by_key(|(_, setback)| setback.until)
        {
            self.sources.remove(&first);
        }
        let unknown = Setback { level: 0, until: now, refusals: 0, refused: None, refused_at: now };
        self.sources.entry(source).or_insert(unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Time = Time(1_700_000_000_000);
    const MEMBER: Source = Source::Member(NodeId([7; 32]));

    fn offer(number: u16) -> Source {
        Source::Partner(DomainKey([8; 32]), FlavourId::derive("test", &[&number.to_le_bytes()]))
    }

    /// Notes a fault, and returns the pause in seconds.
    fn pause(setbacks: &mut Setbacks, at: Time, fault: Fault) -> u64 {
        setbacks.note_fault(at, MEMBER, fault);
        at.until(setbacks.sources[&MEMBER].until).as_secs()
    }

    #[test]
    fn pauses_grow_up_to_a_day_and_shrink_without_faults() {
        let mut setbacks = Setbacks::default();
        let mut now = NOW;
        for expected in [120, 960, 7680, 61_440, 86_400, 86_400] {
            assert_eq!(pause(&mut setbacks, now, Fault::Broken), expected);
            now = now + Span::secs(expected);
            assert!(setbacks.is_last(now - Span::millis(1), MEMBER));
            assert!(!setbacks.is_last(now, MEMBER));
        }
        assert_eq!(pause(&mut setbacks, now + Span::secs(13 * 3600), Fault::Broken), 120);
    }

    #[test]
    fn faults_during_a_pause_count_once() {
        let mut setbacks = Setbacks::default();
        let pauses = [Fault::Broken, Fault::Broken, Fault::Refused].map(|fault| pause(&mut setbacks, NOW, fault));
        assert_eq!(pauses, [120; 3]);
    }

    #[test]
    fn only_refusals_of_repeated_offers_without_a_sale_between_them_are_faults() {
        let mut setbacks = Setbacks::default();
        let flavour = FlavourId([1; 16]);
        let at = |second| NOW + Span::secs(second);
        assert!((1..9).all(|second| !setbacks.note_refusal(at(second), MEMBER, flavour, NOW)));
        assert!(!setbacks.note_refusal(at(10), MEMBER, flavour, at(9)));
        setbacks.note_sale(MEMBER);
        assert!(setbacks.sources.is_empty());
        let faults = [11, 13, 15].map(|second| setbacks.note_refusal(at(second + 1), MEMBER, flavour, at(second)));
        assert_eq!(faults, [false, false, true]);
    }

    #[test]
    fn a_partner_answers_for_many_failed_offers_but_not_for_a_few() {
        let mut setbacks = Setbacks::default();
        for number in 1..=4 {
            assert!(!setbacks.is_last(NOW, offer(0)));
            setbacks.note_fault(NOW, offer(number), Fault::Broken);
        }
        assert!(setbacks.is_last(NOW, offer(0)));
        assert!(!setbacks.is_last(NOW, Source::Partner(DomainKey([9; 32]), FlavourId([1; 16]))));
    }

    #[test]
    fn many_refused_offers_do_not_push_out_a_long_pause() {
        let mut setbacks = Setbacks::default();
        setbacks.note_fault(NOW, MEMBER, Fault::Undelivered);
        for number in 0..2000 {
            setbacks.note_refusal(NOW, offer(number), FlavourId([1; 16]), NOW);
        }
        assert_eq!(setbacks.sources.len(), MAX_SOURCES);
        assert!(setbacks.is_last(NOW, MEMBER));
    }
}
