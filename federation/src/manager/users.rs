//! The removal of a user, with all the nodes, invitations and limits that this node has for that user.

use kernel::{NodeId, Time};
use rear_proto::{Refusal, operator::Quota, user::UserName};

use super::Manager;
use crate::messages::Context;

impl Manager {
    /// Returns the current members that were invited for a user, including temporary ones.
    pub fn nodes_of(&self, user: UserName) -> Vec<NodeId> {
        let users = self.rosters.member_users();
        let mut nodes = Vec::new();
        for (node, member) in self.own_domain.members().iter() {
            let temporary = member.certificate().claimed().and_then(|certificate| certificate.temporary);
            let invited_for = users.get(node).copied().or(temporary.and_then(|temporary| temporary.user));
            if invited_for == Some(user) && !self.own_domain.is_revoked(node) {
                nodes.push(*node);
            }
        }
        nodes
    }

    /// Returns the number of invitations with which a node could still join for a user.
    pub fn open_invitations_of(&self, user: UserName, now: Time) -> usize {
        let tokens = self.issuer.tokens().iter().map(|(_, token)| token);
        tokens.filter(|token| token.user == Some(user) && token.used.is_none() && token.expires > now).count()
    }

    pub(super) fn remove_user(&mut self, cx: &mut Context<'_>, user: UserName) -> Result<(), Refusal> {
        for node in self.nodes_of(user) {
            self.remove(cx, node)?;
        }
        let of_user = self.issuer.tokens().iter().filter(|(_, token)| token.user == Some(user));
        let invitations: Vec<_> = of_user.map(|(digest, _)| *digest).collect();
        for digest in invitations {
            self.issuer.forget_token(cx, digest);
        }
        self.limit_user(cx, user, Quota::whole().limit)
    }
}
