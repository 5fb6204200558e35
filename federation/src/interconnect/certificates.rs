//! The certificates of a partner that speaks HTTP: its current certificate, and the earlier ones that were replaced.
//!
//! The gateway reads certificates and checks their signatures. This file decides whether one certificate may follow
//! another. A certificate is *vouched for* if the operator has pinned it, or if the authority of the pinned certificate
//! has issued it. A renewal can also be proven by the partner's key alone, but that counts for less, because the key
//! may have been stolen.

use kernel::{Span, Time};
use rear_proto::operator::{CertificateFacts, Certificates};

use super::{HttpPartner, PresentedCertificate, RenewalProof};

/// Maximum number of replaced certificates that are still accepted.
const MAX_PREVIOUS: usize = 4;
/// Maximum number of replaced certificates to remember. Older ones can't return either, because they start too early.
const MAX_RETIRED: usize = 32;
/// The earliest that the operator is warned before a certificate expires.
const NOTICE: Span = Span::secs(14 * 86_400);

impl HttpPartner {
    /// Returns the chain against which renewals are checked; empty until the partner has presented it.
    pub fn vouched_chain(&self) -> &[Vec<u8>] {
        self.certificates.vouched.as_ref().map_or(&[], |(_, chain)| chain)
    }

    /// Returns whether a certificate may be another partner's: it has the names that both partners share, but not this
    /// partner's key.
    pub fn is_ambiguous(&self, next: &CertificateFacts) -> bool {
        self.certificates.shared_names == Some(next.names)
            && self.certificates.current.is_none_or(|current| current.key != next.key)
    }

    /// Returns whether a certificate may replace the current one: it has never been in use, and is neither older nor
    /// ambiguous.
    pub fn may_follow(&self, next: &CertificateFacts, proof: RenewalProof) -> bool {
        let Some(current) = &self.certificates.current else { return false };
        let Some((vouched, _)) = &self.certificates.vouched else { return false };

        let earliest_start = match proof {
            // Whoever has the key can choose when its own certificates start. A late start must not shut out the
            // authority's next certificate, so compare that with the last vouched certificate instead of the current
            // one.
            RenewalProof::Authority => vouched.starts,
            RenewalProof::Key => current.starts,
        };
        let was_in_use = next.content == current.content
            || next.content == vouched.content
            || self.certificates.retired.contains(&next.content);
        !was_in_use && next.starts >= earliest_start && !self.is_ambiguous(next)
    }

    /// Returns when the current certificate expires, if its renewal is overdue.
    pub fn near_end(&self, now: Time) -> Option<Time> {
        let CertificateFacts { starts, expires, .. } = self.certificates.current?;
        // The clients of public authorities renew with a third of the lifetime left, so at a sixth the renewal is
        // overdue.
        let notice = NOTICE.min(starts.until(expires).divided(6));
        if now.until(expires) <= notice { Some(expires) } else { None }
    }

    /// Records that another partner has the same names as the current certificate. Returns whether that is news.
    pub(crate) fn share_names(&mut self) -> bool {
        let Some(current) = self.certificates.current else { return false };
        if self.certificates.shared_names == Some(current.names) {
            return false;
        }
        self.certificates.shared_names = Some(current.names);
        self.certificates.changes += 1;
        true
    }

    /// Returns whether a certificate identifies the partner: its current one, or one that was replaced recently.
    pub fn accepts(&self, fingerprint: &[u8; 32], now: Time) -> bool {
        self.fingerprint == *fingerprint
            || self.certificates.previous.iter().any(|(previous, until)| previous == fingerprint && now < *until)
    }

    /// Stores the pinned certificate when the partner first presents it. Returns whether anything was stored.
    pub(crate) fn learn(&mut self, presented: PresentedCertificate) -> bool {
        let known = &mut self.certificates;
        if presented.fingerprint != self.fingerprint || known.current.is_some() {
            return false;
        }
        known.current = Some(presented.facts);
        known.vouched = Some((presented.facts, presented.chain));
        known.changes += 1;
        true
    }

    /// Replaces the current certificate, which stays accepted until `until`.
    pub(crate) fn renew(&mut self, next: PresentedCertificate, proof: RenewalProof, until: Time) {
        let known = &mut self.certificates;
        retire_current(known);
        known.given.get_or_insert(self.fingerprint);
        known.previous.push((self.fingerprint, until));
        known.previous.drain(..known.previous.len().saturating_sub(MAX_PREVIOUS));

        self.fingerprint = next.fingerprint;
        known.current = Some(next.facts);
        if proof == RenewalProof::Authority {
            retire_vouched(known);
            known.vouched = Some((next.facts, next.chain));
        }
        known.changes += 1;
    }

    /// Pins a certificate on the operator's command: from now on, no earlier certificate identifies the partner.
    pub(crate) fn pinned(mut self, fingerprint: [u8; 32]) -> Self {
        let known = &mut self.certificates;
        if fingerprint != self.fingerprint {
            retire_current(known);
            retire_vouched(known);
        }
        known.previous = Vec::new();
        known.given = None;
        known.changes += 1;
        Self { fingerprint, ..self }
    }

    /// Returns the partner after the operator has added it again, with the details in `again`.
    ///
    /// A script that repeats the original fingerprint doesn't undo the renewals since then.
    pub(crate) fn added_again(self, again: Self) -> Self {
        let is_known = again.fingerprint == self.fingerprint || Some(again.fingerprint) == self.certificates.given;
        let Self { fingerprint, certificates, .. } = if is_known { self } else { self.pinned(again.fingerprint) };
        Self { fingerprint, certificates, ..again }
    }
}

/// Makes a certificate the newest entry in the list of replaced certificates.
fn retire(known: &mut Certificates, replaced: &CertificateFacts) {
    known.retired.retain(|content| *content != replaced.content);
    known.retired.push(replaced.content);
    known.retired.drain(..known.retired.len().saturating_sub(MAX_RETIRED));
}

fn retire_current(known: &mut Certificates) {
    if let Some(current) = known.current.take() {
        retire(known, &current);
    }
}

/// Retires the vouched certificate, even if it was retired before: whoever has its key may since have pushed it out
/// of the list with many renewals.
fn retire_vouched(known: &mut Certificates) {
    if let Some((vouched, _)) = known.vouched.take() {
        retire(known, &vouched);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    fn certificate(number: u8, first_day: u64) -> PresentedCertificate {
        let starts = Time(first_day * DAY);
        let expires = Time((first_day + 90) * DAY);
        let facts = CertificateFacts { content: [number; 32], names: [0; 32], key: [number; 32], starts, expires };
        PresentedCertificate { fingerprint: [number; 32], facts, chain: vec![vec![number]] }
    }

    fn partner(number: u8) -> HttpPartner {
        HttpPartner::new("https://gamma.example".to_owned(), [number; 32], "gamma".to_owned(), String::new())
    }

    /// Returns a partner whose certificate 1 was replaced by 2, both from day 10, with an overlap until day 20.
    fn renewed(proof: RenewalProof) -> HttpPartner {
        let mut web = partner(1);
        assert!(!web.learn(certificate(2, 10)));
        assert!(web.learn(certificate(1, 10)));
        assert!(!web.learn(certificate(1, 10)));
        web.renew(certificate(2, 10), proof, Time(20 * DAY));
        web
    }

    #[test]
    fn a_replaced_certificate_is_accepted_until_the_overlap_ends_and_never_returns() {
        let web = renewed(RenewalProof::Authority);
        assert!(web.accepts(&[1; 32], Time(20 * DAY - 1)));
        assert!(!web.accepts(&[1; 32], Time(20 * DAY)));
        assert!(web.accepts(&[2; 32], Time(20 * DAY)));
        let may_follow = |next: PresentedCertificate| web.may_follow(&next.facts, RenewalProof::Authority);
        assert!(!may_follow(certificate(1, 10)));
        assert!(!may_follow(certificate(2, 10)));
        assert!(!may_follow(certificate(3, 9)));
        assert!(may_follow(certificate(3, 10)));
    }

    #[test]
    fn a_key_alone_changes_neither_the_authority_nor_its_turn() {
        let mut web = renewed(RenewalProof::Key);
        web.renew(certificate(3, 50), RenewalProof::Key, Time(0));
        assert_eq!(web.vouched_chain(), [vec![1]]);
        let next = certificate(4, 40).facts;
        assert!(web.may_follow(&next, RenewalProof::Authority));
        assert!(!web.may_follow(&next, RenewalProof::Key));
    }

    #[test]
    fn many_renewals_with_a_stolen_key_do_not_let_its_certificate_return() {
        let mut web = renewed(RenewalProof::Key);
        for number in 100..200 {
            web.renew(certificate(number, 10), RenewalProof::Key, Time(0));
        }
        let mut pinned = web.clone().pinned([3; 32]);
        assert!(pinned.learn(certificate(3, 10)));
        let mut reissued = web.clone();
        reissued.renew(certificate(3, 10), RenewalProof::Authority, Time(0));
        for web in [web, pinned, reissued] {
            assert!(!web.may_follow(&certificate(1, 10).facts, RenewalProof::Authority));
        }
    }

    #[test]
    fn the_operator_ends_the_overlap_but_a_repeated_script_changes_nothing() {
        let web = renewed(RenewalProof::Authority);
        assert_eq!(web.clone().added_again(partner(1)), web);
        assert!(!web.clone().pinned([2; 32]).accepts(&[1; 32], Time(0)));
        let mut other = web.added_again(partner(7));
        assert!(!other.accepts(&[1; 32], Time(0)));
        assert!(!other.accepts(&[2; 32], Time(0)));
        assert!(other.learn(certificate(7, 10)));
        assert!(!other.may_follow(&certificate(2, 10).facts, RenewalProof::Authority));
    }

    #[test]
    fn the_end_is_near_in_the_last_two_weeks() {
        let known = renewed(RenewalProof::Authority);
        assert_eq!([85, 86, 200].map(|day| known.near_end(Time(day * DAY)).is_some()), [false, true, true]);
    }
}
