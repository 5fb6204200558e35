//! The certificates of partners that use HTTP: stores their first and renewed certificates, and detects *namesakes*.
//!
//! Namesakes are partners whose certificates have the same names. Only their keys tell them apart, so a renewal must
//! not change the key of either.

use kernel::DomainKey;
use rear_proto::{Code, Refusal};

use super::Zones;
use crate::{
    env::Env,
    interconnect::{HttpPartner, PresentedCertificate, Relationship, RenewalProof},
    messages::Context,
    view::DomainView,
};

impl Zones {
    /// Returns whether partners may renew their certificates without a command.
    pub fn accepts_renewals(&self) -> bool {
        self.config.renewals
    }

    /// Stores a partner's current certificate when the partner first presents it.
    pub(super) fn learn_certificate(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        first: PresentedCertificate,
    ) {
        let Some(web) = self.web_mut(&partner) else { return };
        let is_new = web.learn(first);
        if is_new {
            self.relationship_changed(cx, env, view, partner);
            self.mark_namesakes(cx, env, view, partner);
        }
    }

    /// Replaces a partner's certificate by `next`, which the gateway has checked against the certificate `replaces`.
    pub(super) fn renew_partner(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
        replaces: [u8; 32],
        (next, proof): (PresentedCertificate, RenewalProof),
    ) -> Result<(), Refusal> {
        view.own_domain.acting_domain()?;
        match self.interconnect.with_certificate(&next.fingerprint, cx.now) {
            // Another connection has presented the new certificate meanwhile.
            Some(known) if known == partner => return Ok(()),
            Some(_) => return Err(Refusal::new(Code::Closed, "another partner has this certificate")),
            None => {}
        }
        self.check_message_rate(cx.now, &partner)?;
        // Another supernode may have added a namesake since the last check.
        self.mark_namesakes(cx, env, view, partner);

        let accepts_renewals = self.config.renewals;
        let overlap_end = cx.now + self.config.renewal_overlap;
        // The gateway's check only counts if the certificate that it has compared with is still the current one.
        let renewable = self
            .web_mut(&partner)
            .filter(|web| accepts_renewals && web.fingerprint == replaces && web.may_follow(&next.facts, proof));
        let Some(web) = renewable else {
            return Err(Refusal::new(
                Code::Closed,
                "the partner's new certificate cannot be accepted automatically: \
                confirm its fingerprint with the partner's operator, then run `tombolo partner certificate`",
            ));
        };

        web.renew(next, proof, overlap_end);
        self.try_again(env, cx.now, partner);
        self.relationship_changed(cx, env, view, partner);
        Ok(())
    }

    /// If any supernode of the domain has a namesake of this partner, marks all partners here that have those names.
    pub(crate) fn mark_namesakes(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
    ) {
        let Some(web) = self.interconnect.relationship(&partner).and_then(Relationship::web) else { return };
        let Some(names) = names_of(web) else { return };

        // This list includes the partner itself.
        let namesakes_here: Vec<DomainKey> = self
            .interconnect
            .relationships()
            .filter(|(_, relationship)| relationship.web().and_then(names_of) == Some(names))
            .map(|(key, _)| *key)
            .collect();
        let has_namesake = namesakes_here.len() > 1
            || view
                .replicas
                .relationships(view.own_domain)
                .filter(|relationship| relationship.partner != partner)
                .filter_map(|relationship| relationship.web.clone().map(HttpPartner::from))
                .any(|other| names_of(&other) == Some(names));
        if !has_namesake {
            return;
        }

        for namesake in namesakes_here {
            let Some(web) = self.web_mut(&namesake) else { continue };
            let is_news = web.share_names();
            if is_news {
                self.relationship_changed(cx, env, view, namesake);
            }
        }
    }

    fn web_mut(&mut self, partner: &DomainKey) -> Option<&mut HttpPartner> {
        self.interconnect.relationship_mut(partner).ok()?.web.as_mut()
    }
}

/// Returns the digest of the names in a partner's current certificate, once the partner has presented it.
fn names_of(web: &HttpPartner) -> Option<[u8; 32]> {
    web.certificates.current.map(|current| current.names)
}
