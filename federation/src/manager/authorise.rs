//! Access control for the REAR and federation protocols: the requests that each kind of node may make.
//!
//! ```text
//!                             | anyone | member                | partner       | visitor               | catalogue
//!  HELLO JOIN ACCEPT          | yes    | yes                   | yes           | yes                   | yes
//!  LIST                       |        | yes                   | if active     | yes                   |
//!  RESERVE PURCHASE RENEW     |        | yes                   | if active     |                       |
//!  RELEASE KEEPALIVE          |        | yes                   | yes           |                       |
//!  SUBSCRIBE                  |        | at hubs               | if active     | yes                   |
//!  ADVERTISE REFRESH WITHDRAW |        | at hubs, or from hubs | yes           | signed, by supernodes | signed
//!  PARTNERS                   |        | from supernodes       |               |                       |
//!  CAPACITY_DIGEST            |        |                       | at supernodes |                       |
//!  STATEMENT                  |        |                       | at supernodes |                       |
//!  KEEPING                    |        | between supernodes    |               |                       |
//!  MINUTES                    |        | between supernodes    | at supernodes |                       |
//!  DELETE_FOLDER              |        | yes                   | if active     |                       |
//!  CHANGES                    |        |                       | if active     |                       |
//!  BLOB                       |        | yes                   | if active     |                       |
//!  FIND                       |        | yes                   |               |                       |
//! ```
//! - partner: a supernode of a partner domain; active: not suspended, and not barred by a federation
//! - visitor: a node of any other domain, at a catalogue
//! - catalogue: a catalogue of another domain, at a supernode that uses it
//! - hub: a supernode or a catalogue of this domain
//!
//! A permitted message may still be unwanted: Discovery drops the offers that it has not subscribed to.

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Code, Refusal, Request,
    local::Caller,
    membership::Role,
    message::{Advertise, FeedOffer, Refresh, Withdraw},
};

use super::Manager;
use crate::{messages::not_a_member, view::view};

/// A node that may read this domain's library.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LibraryReader {
    /// A node of this domain, which may read everything.
    Member,
    /// A supernode of this partner, which may read the shared items.
    Partner(DomainKey),
}

impl Manager {
    /// Checks that the node `from` may make a request, and returns what kind of caller the node is.
    ///
    /// The node must have been authenticated by its connection. A catalogue of another domain that this supernode uses
    /// counts as a visitor.
    ///
    /// # Errors
    /// `BelowMinimum` for an order that is shorter than a common federation allows; `NotAMember` in all other cases, so
    /// that strangers learn nothing from the refusal.
    pub fn authorise(&self, now: Time, from: &NodeId, request: &Request) -> Result<Caller, Refusal> {
        if self.own_domain.is_blocked(from) {
            return Err(not_a_member());
        }

        let (caller, caller_role) = view!(self).caller(now, from);
        let allowed = match request {
            Request::Hello(_) | Request::Join(_) | Request::Accept(_) => true,
            Request::List(_) => match caller {
                Caller::Member(_) | Caller::Partner { on: true, .. } => true,
                Caller::Visitor { .. } => self.own_domain.role() == Role::Catalogue,
                Caller::Partner { on: false, .. } | Caller::Stranger => false,
            },
            Request::Reserve(_) | Request::Purchase(_) | Request::Renew(_) | Request::DeleteFolder(_) => match caller {
                Caller::Member(_) | Caller::Partner { on: true, .. } => true,
                Caller::Partner { on: false, .. } | Caller::Visitor { .. } | Caller::Stranger => false,
            },
            Request::Release(_) | Request::Keepalive(_) => match caller {
                Caller::Member(_) | Caller::Partner { .. } => true,
                Caller::Visitor { .. } | Caller::Stranger => false,
            },
            Request::Subscribe(_) => match caller {
                Caller::Member(_) => is_hub(self.own_domain.role()),
                Caller::Partner { on, .. } => on,
                Caller::Visitor { .. } => self.own_domain.role() == Role::Catalogue,
                Caller::Stranger => false,
            },
            Request::Advertise(Advertise { offers, .. }) | Request::Refresh(Refresh { offers, .. }) => {
                let are_signed = offers.iter().all(|offer| matches!(offer, FeedOffer::Signed(_)));
                self.may_send_offers(&caller, caller_role, are_signed)
            }
            Request::Withdraw(Withdraw { offers, .. }) => {
                let are_signed = offers.iter().all(|offer| offer.viewer.is_some());
                self.may_send_offers(&caller, caller_role, are_signed)
            }
            Request::Partners(_) => caller == Caller::Member(Role::Supernode),
            // A suspended partner can't use this domain's offers, but this domain may still use the partner's.
            Request::CapacityDigest(_) | Request::Statement(_) => {
                matches!(caller, Caller::Partner { .. }) && self.own_domain.role() == Role::Supernode
            }
            Request::Keeping(_) => {
                caller == Caller::Member(Role::Supernode) && self.own_domain.role() == Role::Supernode
            }
            Request::Minutes(_) => {
                let may_hear = matches!(caller, Caller::Partner { .. } | Caller::Member(Role::Supernode));
                may_hear && self.own_domain.role() == Role::Supernode
            }
        };
        if !allowed {
            return Err(not_a_member());
        }

        self.check_term(&caller, request)?;
        Ok(caller)
    }

    /// Returns the rights of a node in this domain's library. Only members and the supernodes of active partners have
    /// any.
    ///
    /// # Errors
    /// `NotAMember`, whatever the reason.
    pub fn library_reader(&self, now: Time, from: &NodeId) -> Result<LibraryReader, Refusal> {
        let (caller, _) = view!(self).caller(now, from);
        if self.own_domain.is_blocked(from) {
            return Err(not_a_member());
        }
        match caller {
            Caller::Member(_) => Ok(LibraryReader::Member),
            Caller::Partner { domain, on: true } => Ok(LibraryReader::Partner(domain)),
            Caller::Partner { on: false, .. } | Caller::Visitor { .. } | Caller::Stranger => Err(not_a_member()),
        }
    }

    /// Checks that an order between members of a federation has at least the minimum term of that federation.
    fn check_term(&self, caller: &Caller, request: &Request) -> Result<(), Refusal> {
        let (Caller::Partner { domain, .. }, Request::Reserve(reserve)) = (caller, request) else { return Ok(()) };
        let least = self.federations.least_term(domain);
        if reserve.order.claimed().is_some_and(|order| order.term < least) {
            let text = format!("contracts between members of the federation must last at least {least}");
            return Err(Refusal::new(Code::BelowMinimum, text));
        }
        Ok(())
    }

    /// Returns whether a node may advertise, refresh or withdraw offers.
    ///
    /// `are_signed` says whether all offers in the request are signed.
    fn may_send_offers(&self, caller: &Caller, caller_role: Role, are_signed: bool) -> bool {
        match caller {
            // Plain nodes subscribe only to hubs.
            Caller::Member(_) => is_hub(self.own_domain.role()) || is_hub(caller_role),
            // A suspended partner can't use this domain's offers, but this domain may still use the partner's.
            Caller::Partner { .. } => true,
            // At a catalogue, supernodes publish their offers; at a supernode, the sender is a catalogue that it uses.
            Caller::Visitor { .. } => {
                are_signed && (caller_role == Role::Supernode || self.own_domain.role() == Role::Supernode)
            }
            Caller::Stranger => false,
        }
    }
}

fn is_hub(role: Role) -> bool {
    match role {
        Role::Supernode | Role::Catalogue => true,
        Role::Node => false,
    }
}
