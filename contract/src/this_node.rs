//! What all parts need to know about this node, and the checks that follow from that. Only the manager changes it.
//!
//! A *tunnel key* is the public key of one end of a contract's encrypted channel. Its *endorsement* proves which domain
//! the key belongs to.

use std::sync::Arc;

use kernel::{DomainKey, Key, NodeId, Span, Time, planted::Bug, rebase};
use manager_messages::{Holder, Partner, Roster};
use rear_proto::{
    Code, Endorsement, Order, Refusal, Signer,
    contract::{EndorsementError, LATEST_START},
    local::{Caller, NodeIdentity},
    membership::{Credentials, Role},
    user::UserName,
};

use crate::{
    config::Config,
    record::OrderName,
    refusals::{CLOCK_REMEDY, full_disk_of},
};

/// This node's settings, identity and membership, and whether it can make promises at the moment.
#[derive(Debug)]
pub(crate) struct ThisNode {
    pub(crate) config: Config,
    pub(crate) signer: Signer,
    pub(crate) id: NodeId,
    pub(crate) domain: DomainKey,
    pub(crate) role: Role,
    /// The partner domains, whose supernodes may endorse the tunnel keys in orders and contracts from those domains.
    pub(crate) partners: Arc<[Partner]>,
    pub(crate) roster: Roster,
    /// This node's proof of membership; without it, the node neither buys nor sells.
    pub(crate) credentials: Option<Credentials>,
    /// Whether the disk has room for new promises.
    pub(crate) has_disk_space: bool,
    /// When this node started. It has forgotten requests that were pending before.
    pub(crate) started: Time,
    /// After a clock jump: nothing expires before this time.
    pub(crate) no_expiry_before: Time,
}

rebase!(ThisNode: started, no_expiry_before);

impl ThisNode {
    pub(crate) fn new(config: Config, NodeIdentity { signer, domain, role }: NodeIdentity) -> Self {
        Self {
            id: signer.id(),
            config,
            signer,
            domain,
            role,
            partners: Arc::default(),
            roster: Roster::default(),
            credentials: None,
            has_disk_space: true,
            started: Time::default(),
            no_expiry_before: Time::default(),
        }
    }

    /// Returns the name of this node's own order with this key.
    pub(crate) const fn order(&self, key: Key) -> OrderName {
        OrderName { buyer: self.id, key }
    }

    /// Verifies the endorsement of a tunnel key, and returns the endorsing domain.
    ///
    /// The endorser must be the key's owner, as a member of this domain, or a supernode of this domain or a partner.
    pub(crate) fn verify_endorsement(
        &self,
        endorsement: &Endorsement,
        key: &[u8; 32],
        bearer: &NodeId,
        now: Time,
    ) -> Result<DomainKey, EndorsementError> {
        endorsement.verify(key, bearer, &self.domain, |domain: &DomainKey| self.is_partner(domain), now)
    }

    fn is_partner(&self, domain: &DomainKey) -> bool {
        self.partners.iter().any(|partner| partner.domain.key == *domain)
    }

    /// Endorses this node's own tunnel key. `None` if this node has no credentials yet.
    ///
    /// An ordinary member shows its credentials. A supernode signs the key, which other domains accept too.
    pub(crate) fn own_endorsement(&self, key: [u8; 32]) -> Option<Endorsement> {
        let credentials = self.credentials.clone()?;
        Some(match self.role {
            Role::Supernode => Endorsement::vouch(key, credentials, &self.signer),
            Role::Node | Role::Catalogue => Endorsement::Member(credentials),
        })
    }

    /// Checks that a caller may begin new business. Federation has already checked its permission to send requests.
    pub(crate) fn may_trade(&self, caller: &Caller) -> Result<(), Refusal> {
        match caller {
            Caller::Member(_) => Ok(()),
            Caller::Partner { on: true, .. } if self.role == Role::Supernode => Ok(()),
            Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => Err(Code::NotAMember.into()),
        }
    }

    /// Checks that the requester's clock is close enough to this node's.
    pub(crate) fn check_clock(&self, now: Time, theirs: Time) -> Result<(), Refusal> {
        let difference = now.since(theirs).max(theirs.since(now));
        if difference <= self.config.clock_skew {
            return Ok(());
        }

        let off = if theirs > now { "ahead of" } else { "behind" };
        let difference = Span::secs(difference.0.div_ceil(1000));
        let most = self.config.clock_skew;
        let text = format!(
            "the borrower's clock is {difference} {off} the provider's, more than the {most} allowed{CLOCK_REMEDY}"
        );
        Err(Refusal::new(Code::ClockSkew, text))
    }

    /// Checks that the disk has room for a promise.
    pub(crate) fn check_storage(&self) -> Result<(), Refusal> {
        if self.has_disk_space || Bug::PromiseWhenFull.is_active() { Ok(()) } else { Err(full_disk_of(&self.id)) }
    }

    /// Returns the user of an order from this domain: the user that the buyer's node was invited for, or else the user
    /// that the order names.
    pub(crate) fn user_of(&self, order: &Order) -> Option<UserName> {
        self.roster.users.get(&order.buyer).copied().or(order.options.user)
    }

    /// Adds the *holder* to an order: ids for the user and the node that the order is really for.
    ///
    /// A seller in another domain gets ids that it can neither trace to a name nor compare with other sellers' ids.
    pub(crate) fn add_holder(&self, order: &mut Order, holder: Holder, is_abroad: bool) {
        let holder = if is_abroad {
            Holder { user: self.disguise(holder.user, &order.seller), node: self.disguise(holder.node, &order.seller) }
        } else {
            holder
        };
        order.options.holder = Some(holder);
    }

    /// Derives the form of a holder's id that one seller in another domain sees.
    fn disguise(&self, id: Key, seller: &NodeId) -> Key {
        let secret = self.signer.derive("tombolo holder 1", &[id.as_bytes(), seller.as_bytes()]);
        Key::derive("holder", &[&secret])
    }

    /// At a relay: returns the time from which to count the time limits that the next hop promises.
    ///
    /// That is usually now. But if this node restarted within the lifetime of an order, it may have forwarded the same
    /// order before and forgotten it. The limits then count from the requester's first try, which was `age` ago.
    pub(crate) fn promises_count_from(&self, now: Time, age: Option<Span>) -> Time {
        let remembers_all_orders = self.started + LATEST_START + self.config.clock_skew <= now;
        if remembers_all_orders { now } else { now - age.unwrap_or(Span::ZERO) }
    }
}
