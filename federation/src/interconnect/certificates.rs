//! The certificates of a partner that speaks HTTP: the current one, and those that it has replaced.
//!
//! The gateway reads certificates and checks their signatures. This file decides about their order.

use kernel::{Span, Time};
use serde::{Deserialize, Serialize};

use super::HttpPartner;

/// Maximum number of replaced certificates that are still accepted.
const MAX_PREVIOUS: usize = 4;
/// Maximum number of replaced certificates to remember. Earlier ones have an earlier start, which also excludes them.
const MAX_RETIRED: usize = 32;
/// The longest time before the end of a certificate at which the operator is warned.
const NOTICE: Span = Span::secs(14 * 86_400);

/// A certificate, as the gateway has read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateFacts {
    /// The digest of its signed part. Unlike the fingerprint, it stays the same when somebody rewrites the signature.
    pub content: [u8; 32],
    /// The digest of its subject and its alternative names.
    pub names: [u8; 32],
    /// The digest of its public key.
    pub key: [u8; 32],
    pub starts: Time,
    pub expires: Time,
}

/// A certificate whose key a peer has proven to have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresentedCertificate {
    pub fingerprint: [u8; 32],
    pub facts: CertificateFacts,
    /// The certificate and those that came with it, in DER.
    pub chain: Vec<Vec<u8>>,
}

/// The proof that a new certificate belongs to a partner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenewalProof {
    /// The authority of the known certificate has issued it.
    Authority,
    /// It has the key of the known certificate.
    Key,
}

/// The history of a partner's certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificates {
    /// The current certificate, once the partner has presented it.
    current: Option<CertificateFacts>,
    /// The latest certificate that the operator or its authority has vouched for, with its chain. A key alone never changes
    /// it, so a stolen key can't lead to another authority.
    vouched: Option<(CertificateFacts, Vec<Vec<u8>>)>,
    /// The partner's names, if another partner has had them, too. The certificates of that one stay valid after its removal.
    shared_names: Option<[u8; 32]>,
    /// The fingerprints of replaced certificates, each with the end of its acceptance.
    previous: Vec<([u8; 32], Time)>,
    /// The contents of replaced certificates, oldest first.
    retired: Vec<[u8; 32]>,
    /// The fingerprint that the operator gave, once a renewal has replaced it.
    given: Option<[u8; 32]>,
    /// The number of changes, which orders the copies at other supernodes.
    changes: u64,
}

impl Certificates {
    /// Returns the current certificate, once the partner has presented it.
    pub const fn current(&self) -> Option<&CertificateFacts> {
        self.current.as_ref()
    }

    /// Returns the chain against which renewals are checked; empty until the partner has presented it.
    pub fn vouched_chain(&self) -> &[Vec<u8>] {
        self.vouched.as_ref().map_or(&[], |(_, chain)| chain)
    }

    /// Returns whether a certificate may be another partner's: their names are the same, and its key is not this partner's.
    pub fn is_ambiguous(&self, next: &CertificateFacts) -> bool {
        self.shared_names == Some(next.names) && self.current.is_none_or(|current| current.key != next.key)
    }

    /// Returns whether a certificate may follow the current one: it has never been in use, and is neither older nor ambiguous.
    pub fn may_follow(&self, next: &CertificateFacts, proof: RenewalProof) -> bool {
        let (Some(current), Some((vouched, _))) = (&self.current, &self.vouched) else { return false };
        let earliest = match proof {
            // The holder of a key chooses the start of its own certificates, and must not exclude the authority's next one.
            RenewalProof::Authority => vouched.starts,
            RenewalProof::Key => current.starts,
        };
        let is_new = ![current.content, vouched.content].iter().chain(&self.retired).any(|it| *it == next.content);
        is_new && next.starts >= earliest && !self.is_ambiguous(next)
    }

    /// Returns the end of the current certificate, if its renewal is overdue. Clients of public authorities renew with a
    /// third of the lifetime left.
    pub fn near_end(&self, now: Time) -> Option<Time> {
        let CertificateFacts { starts, expires, .. } = self.current?;
        (now.until(expires) <= NOTICE.min(starts.until(expires).divided(6))).then_some(expires)
    }

    pub(crate) const fn changes(&self) -> u64 {
        self.changes
    }

    /// Records that another partner has the names of the current certificate; returns whether that is new.
    pub(crate) fn share_names(&mut self) -> bool {
        let names = self.current.map(|current| current.names);
        let is_new = names.is_some() && self.shared_names != names;
        if is_new {
            (self.shared_names, self.changes) = (names, self.changes + 1);
        }
        is_new
    }

    fn retire(&mut self, replaced: Option<CertificateFacts>) {
        let Some(CertificateFacts { content, .. }) = replaced else { return };
        self.retired.retain(|it| *it != content);
        self.retired.push(content);
        self.retired.drain(..self.retired.len().saturating_sub(MAX_RETIRED));
    }

    fn retire_current(&mut self) {
        let current = self.current.take();
        self.retire(current);
    }

    /// Retires the vouched certificate again: the holder of its key may have pushed it out of the list by many renewals.
    fn retire_vouched(&mut self) {
        let vouched = self.vouched.take();
        self.retire(vouched.map(|(facts, _)| facts));
    }
}

impl HttpPartner {
    /// Returns whether a certificate identifies the partner: its current one, or one that was replaced recently.
    pub fn accepts(&self, fingerprint: &[u8; 32], now: Time) -> bool {
        self.fingerprint == *fingerprint
            || self.certificates.previous.iter().any(|(previous, until)| previous == fingerprint && now < *until)
    }

    /// Stores the current certificate when the partner first presents it; returns whether it is new.
    pub(crate) fn learn(&mut self, presented: PresentedCertificate) -> bool {
        let known = &mut self.certificates;
        let is_new = presented.fingerprint == self.fingerprint && known.current.is_none();
        if is_new {
            (known.current, known.vouched) = (Some(presented.facts), Some((presented.facts, presented.chain)));
            known.changes += 1;
        }
        is_new
    }

    /// Replaces the current certificate, which stays accepted until `until`.
    pub(crate) fn renew(&mut self, next: PresentedCertificate, proof: RenewalProof, until: Time) {
        let known = &mut self.certificates;
        known.retire_current();
        known.given.get_or_insert(self.fingerprint);
        known.previous.push((self.fingerprint, until));
        known.previous.drain(..known.previous.len().saturating_sub(MAX_PREVIOUS));
        (self.fingerprint, known.current) = (next.fingerprint, Some(next.facts));
        if proof == RenewalProof::Authority {
            known.retire_vouched();
            known.vouched = Some((next.facts, next.chain));
        }
        known.changes += 1;
    }

    /// Returns the partner with the only certificate that the operator accepts from now on.
    pub(crate) fn pinned(mut self, fingerprint: [u8; 32]) -> Self {
        let known = &mut self.certificates;
        if fingerprint != self.fingerprint {
            known.retire_current();
            known.retire_vouched();
        }
        (known.previous, known.given) = (Vec::new(), None);
        known.changes += 1;
        Self { fingerprint, ..self }
    }

    /// Returns the partner after the operator has added it again. A script that repeats the first fingerprint undoes no
    /// renewal.
    pub(crate) fn added_again(self, again: Self) -> Self {
        let is_known = again.fingerprint == self.fingerprint || Some(again.fingerprint) == self.certificates.given;
        let Self { fingerprint, certificates, .. } = if is_known { self } else { self.pinned(again.fingerprint) };
        Self { fingerprint, certificates, ..again }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    fn certificate(number: u8, starts: u64) -> PresentedCertificate {
        let (starts, expires) = (Time(starts * DAY), Time((starts + 90) * DAY));
        let facts = CertificateFacts { content: [number; 32], names: [0; 32], key: [number; 32], starts, expires };
        PresentedCertificate { fingerprint: [number; 32], facts, chain: vec![vec![number]] }
    }

    fn partner(number: u8) -> HttpPartner {
        HttpPartner::new("https://gamma.example".to_owned(), [number; 32], "gamma".to_owned(), String::new())
    }

    /// Returns a partner whose certificate 1 was replaced by 2, both from day 10, with an overlap until day 20.
    fn renewed(proof: RenewalProof) -> HttpPartner {
        let mut web = partner(1);
        assert!(!web.learn(certificate(2, 10)) && web.learn(certificate(1, 10)) && !web.learn(certificate(1, 10)));
        web.renew(certificate(2, 10), proof, Time(20 * DAY));
        web
    }

    #[test]
    fn a_replaced_certificate_is_accepted_until_the_overlap_ends_and_never_returns() {
        let web = renewed(RenewalProof::Authority);
        assert!(web.accepts(&[1; 32], Time(20 * DAY - 1)) && !web.accepts(&[1; 32], Time(20 * DAY)));
        assert!(web.accepts(&[2; 32], Time(20 * DAY)));
        let may_follow = |next: PresentedCertificate| web.certificates.may_follow(&next.facts, RenewalProof::Authority);
        assert!(!may_follow(certificate(1, 10)) && !may_follow(certificate(2, 10)) && !may_follow(certificate(3, 9)));
        assert!(may_follow(certificate(3, 10)));
    }

    #[test]
    fn a_key_alone_changes_neither_the_authority_nor_its_turn() {
        let mut web = renewed(RenewalProof::Key);
        web.renew(certificate(3, 50), RenewalProof::Key, Time(0));
        assert_eq!(web.certificates.vouched_chain(), [vec![1]]);
        let next = certificate(4, 40).facts;
        assert!(web.certificates.may_follow(&next, RenewalProof::Authority));
        assert!(!web.certificates.may_follow(&next, RenewalProof::Key));
    }

    #[test]
    fn many_renewals_with_a_stolen_key_do_not_let_its_certificate_return() {
        let mut web = renewed(RenewalProof::Key);
        (100..200).for_each(|number| web.renew(certificate(number, 10), RenewalProof::Key, Time(0)));
        let mut pinned = web.clone().pinned([3; 32]);
        assert!(pinned.learn(certificate(3, 10)));
        let mut reissued = web.clone();
        reissued.renew(certificate(3, 10), RenewalProof::Authority, Time(0));
        for web in [web, pinned, reissued] {
            assert!(!web.certificates.may_follow(&certificate(1, 10).facts, RenewalProof::Authority));
        }
    }

    #[test]
    fn the_operator_ends_the_overlap_but_a_repeated_script_changes_nothing() {
        let web = renewed(RenewalProof::Authority);
        assert_eq!(web.clone().added_again(partner(1)), web);
        assert!(!web.clone().pinned([2; 32]).accepts(&[1; 32], Time(0)));
        let mut other = web.added_again(partner(7));
        assert!(!other.accepts(&[1; 32], Time(0)) && !other.accepts(&[2; 32], Time(0)));
        assert!(other.learn(certificate(7, 10)));
        assert!(!other.certificates.may_follow(&certificate(2, 10).facts, RenewalProof::Authority));
    }

    #[test]
    fn the_end_is_near_in_the_last_two_weeks() {
        let known = renewed(RenewalProof::Authority).certificates;
        assert_eq!([85, 86, 200].map(|day| known.near_end(Time(day * DAY)).is_some()), [false, true, true]);
    }
}
