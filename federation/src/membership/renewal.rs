//! Renews this node's certificate at half of its lifetime, with any connected issuer.

use kernel::{NodeId, Time};
use rear_proto::{
    Refusal, Request, Response, Signed,
    membership::{Certificate, Role},
    message::Join,
};

use super::OwnDomain;
use crate::{
    env::{Env, PendingRequest},
    genesis,
    messages::{Context, Effect},
    peers::Peers,
    record,
    secrets::NO_SECRET,
    timers::Timer,
};

impl OwnDomain {
    pub(crate) fn own_certificate(&self) -> Option<Certificate> {
        self.own.as_ref().and_then(Signed::claimed).cloned()
    }

    /// Schedules the next renewal.
    pub(crate) fn schedule_renewal(&self, env: &mut Env, now: Time) {
        if let Some(own) = self.own_certificate() {
            env.timers.set_later(Timer::Renew, now, half_life(&own));
        }
    }

    /// Handles the connection of a node. If it is an issuer and a renewal has been waiting for one, renews at once.
    pub(crate) fn issuer_connected(&self, env: &mut Env, now: Time, node: &NodeId) {
        let is_issuer = self.trust.as_ref().is_some_and(|trust| trust.is_issuer(node));
        let is_due = self.own_certificate().is_some_and(|own| half_life(&own) <= now);
        if is_issuer && (is_due || self.lacks_secret()) {
            env.timers.set(Timer::Renew, now);
        }
    }

    /// Returns whether this supernode lacks the domain's secret, which comes with a renewal.
    fn lacks_secret(&self) -> bool {
        self.role == Role::Supernode && self.secret.is_none() && !self.is_issuer()
    }

    /// Returns whether three renewal attempts should have been answered by now.
    pub(super) fn renewal_is_overdue(&self, now: Time, own: &Certificate) -> bool {
        half_life(own) + self.config.renew_retry.times(3) <= now
    }

    /// Renews this node's certificate if that is due: an issuer signs a new one itself, and any other node asks an
    /// issuer. A timer repeats the attempt until it succeeds.
    ///
    /// Returns whether this node has a new certificate already, without waiting for a response.
    pub(crate) fn renew(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &Peers) -> bool {
        let now = cx.now;
        let Some(own) = self.own_certificate() else { return false };
        if self.is_here_temporarily() {
            return false;
        }
        if half_life(&own) > now && !self.lacks_secret() {
            self.schedule_renewal(env, now);
            return false;
        }
        if self.is_revoked(&self.me) {
            return false;
        }

        // Schedule the retry in advance. Adopting a new certificate replaces this timer.
        env.timers.set_later(Timer::Renew, now, now + self.config.renew_retry);

        if self.is_issuer() {
            // A certificate that expires with the issuer list can't be renewed beyond it.
            if let Some(certificate) = self.certify(now, self.me, own.role)
                && certificate.claimed().is_some_and(|renewed| renewed.expires > own.expires)
            {
                self.adopt(cx, env, certificate);
                return true;
            }
            return false;
        }

        // Ask the connected issuers in turn.
        let Some(trust) = &self.trust else { return false };
        let issuers: Vec<NodeId> = peers.announced().filter(|node| trust.is_issuer(node)).collect();
        if issuers.is_empty() {
            return false;
        }
        let index = usize::try_from(self.renewals_tried % issuers.len() as u64).unwrap_or(0);
        let to = peers.party(issuers[index]);
        self.renewals_tried = self.renewals_tried.wrapping_add(1);

        let join = Join { secret: NO_SECRET, node: self.me, role: own.role };
        env.send_request(cx, PendingRequest::Renewal, to, Request::Join(join));
        false
    }

    /// Adopts the new certificate in an issuer's response, and the domain's secret if this supernode lacks it. Returns
    /// whether there was a new certificate. After any other response, the timer tries again.
    pub(crate) fn handle_renewal_response(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        answer: Result<Response, Refusal>,
    ) -> bool {
        let Ok(Response::Joined(joined)) = answer else { return false };
        if self.lacks_secret()
            && let Some(secret) = genesis::secret_from(self.role, &joined)
        {
            cx.emit(Effect::Keep(record::secret(&secret)));
            self.secret = Some(secret);
            self.send_secret(cx);
            self.schedule_renewal(env, cx.now);
        }

        let Some(trust) = &self.trust else { return false };
        let Some(own) = self.own_certificate() else { return false };
        let certificate = joined.credentials.certificate;
        if trust.verify(&certificate, &self.me, cx.now).is_ok_and(|proven| proven.expires > own.expires) {
            self.adopt(cx, env, certificate);
            return true;
        }
        false
    }

    /// Makes a certificate this node's own, stores it, and schedules its renewal.
    pub(super) fn adopt(&mut self, cx: &mut Context<'_>, env: &mut Env, certificate: Signed<Certificate>) {
        if let Some(own) = certificate.claimed() {
            self.role = own.role;
        }
        self.own = Some(certificate);
        self.store_credentials(cx);
        self.schedule_renewal(env, cx.now);
    }
}

/// Returns the time when half of a certificate's lifetime is over.
pub(crate) fn half_life(certificate: &Certificate) -> Time {
    certificate.issued + certificate.issued.until(certificate.expires).divided(2)
}
