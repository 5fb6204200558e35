//! *Temporary* members, such as the nodes in the jobs of a batch system. One invitation admits any number of them.
//!
//! They can't be relied on to say goodbye, so every node forgets them by itself. One that returns with its certificate is
//! simply admitted again.

use kernel::{Digest, NodeId, Span, Time};
use rear_proto::{
    Signed,
    membership::{Certificate, TemporaryMember},
};

use super::OwnDomain;
use crate::{
    env::Env,
    messages::{Context, Effect},
    peers::Peers,
    record::TokenRecord,
    timers::Timer,
};

/// How long a temporary member may be disconnected before its contracts end. It covers several of its attempts to reconnect.
const ABSENCE_GRACE: Span = Span::secs(120);

/// Returns the digest of the invitation with which a temporary member has joined.
pub(crate) fn invitation_of(certificate: &Signed<Certificate>) -> Option<Digest> {
    Some(certificate.claimed()?.temporary?.invitation)
}

impl OwnDomain {
    /// Signs the certificate of a temporary member, which ends with its invitation.
    pub(crate) fn certify_temporary(
        &self,
        now: Time,
        node: NodeId,
        digest: Digest,
        token: &TokenRecord,
    ) -> Option<Signed<Certificate>> {
        let mut certificate = self.certify(now, node, token.role)?.claimed()?.clone();
        certificate.expires = certificate.expires.min(token.expires);
        certificate.temporary = Some(TemporaryMember { invitation: digest, user: token.user });
        Some(Signed::new(certificate, &self.signer))
    }

    /// Returns whether this node itself is a temporary member.
    pub(crate) fn is_here_temporarily(&self) -> bool {
        self.own.as_ref().and_then(invitation_of).is_some()
    }

    pub(crate) fn is_temporary(&self, node: &NodeId) -> bool {
        self.members.get(node).is_some_and(|member| invitation_of(member.certificate()).is_some())
    }

    /// Starts the time after which a member is forgotten, if it is temporary and not connected by then.
    pub(crate) fn expect_absence(&self, env: &mut Env, now: Time, node: NodeId) {
        if self.is_temporary(&node) {
            env.timers.set(Timer::Absence(node), now + ABSENCE_GRACE);
        }
    }

    pub(crate) fn forget_if_absent(&mut self, cx: &mut Context<'_>, peers: &mut Peers, node: NodeId) {
        if self.is_temporary(&node) && !peers.is_connected(&node) {
            self.forget(cx, peers, &node);
            peers.unannounce(&node);
            cx.emit(Effect::MemberGone { node, removed: false });
        }
    }
}
