//! The certificates of partners that use HTTP: stores first and renewed ones, and notices partners with the same names.

use kernel::DomainKey;
use rear_proto::{Code, Refusal};

use super::Zones;
use crate::{
    env::Env,
    interconnect::{HttpPartner, PresentedCertificate, RenewalProof},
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
        if self.web_mut(&partner).is_some_and(|web| web.learn(first)) {
            self.link_changed(cx, env, view, partner);
            self.mark_namesakes(cx, env, view, partner);
        }
    }

    /// Replaces a partner's certificate by one that the gateway has checked.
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
            // Another connection has presented it meanwhile.
            Some(known) if known == partner => return Ok(()),
            Some(_) => return Err(Refusal::new(Code::Closed, "another partner has this certificate")),
            None => {}
        }
        self.check_message_rate(cx.now, &partner)?;
        // Another supernode may have met a namesake meanwhile.
        self.mark_namesakes(cx, env, view, partner);
        let (is_on, until) = (self.config.renewals, cx.now + self.config.renewal_overlap);
        let web = self.web_mut(&partner);
        let web = web.filter(|web| web.fingerprint == replaces && web.certificates.may_follow(&next.facts, proof));
        let Some(web) = web.filter(|_| is_on) else {
            return Err(Refusal::new(
                Code::Closed,
                "the partner's new certificate cannot be accepted automatically: \
                confirm its fingerprint with the partner's operator, then run `tombolo partner certificate`",
            ));
        };
        web.renew(next, proof, until);
        self.try_again(env, cx.now, partner);
        self.link_changed(cx, env, view, partner);
        Ok(())
    }

    /// Marks the partners with the names of this one, if the domain has several: only their keys tell them apart.
    pub(crate) fn mark_namesakes(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        partner: DomainKey,
    ) {
        let names_of = |web: &HttpPartner| web.certificates.current().map(|current| current.names);
        let Some(names) = self.interconnect.link(&partner).and_then(|link| names_of(link.web()?)) else { return };
        let here = self.interconnect.links().filter(|(_, link)| link.web().and_then(names_of) == Some(names));
        let here: Vec<DomainKey> = here.map(|(key, _)| *key).collect();
        let elsewhere = view.replicas.links(view.own_domain).filter(|link| link.partner != partner);
        let mut elsewhere = elsewhere.filter_map(|link| names_of(&HttpPartner::replicated(&link.ours)?));
        let is_shared = here.len() > 1 || elsewhere.any(|other| other == names);
        drop(elsewhere);
        for namesake in here.into_iter().filter(|_| is_shared) {
            if self.web_mut(&namesake).is_some_and(|web| web.certificates.share_names()) {
                self.link_changed(cx, env, view, namesake);
            }
        }
    }

    fn web_mut(&mut self, partner: &DomainKey) -> Option<&mut HttpPartner> {
        self.interconnect.link_mut(partner).ok()?.web.as_mut()
    }
}
