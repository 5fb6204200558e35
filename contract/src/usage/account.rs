//! Accounts: who used whose capacity. Usage is added up for each day and account, so it can only be grouped by what an
//! account contains.

use kernel::NodeId;
use rear_proto::{Contract, local::Side, price::Currency, user::UserName};
use serde::{Deserialize, Serialize};

use crate::record::ContractRecord;

/// Everything by which usage can be grouped, apart from time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Account {
    pub direction: Direction,
    /// The buyer of lent capacity, otherwise the seller; `None` for own use.
    pub peer: Option<NodeId>,
    /// The other member of this domain that ordered the capacity for the domain's use.
    pub member: Option<NodeId>,
    pub user: Option<UserName>,
    /// `None` if the capacity was free of charge.
    pub currency: Option<Currency>,
}

/// This node's part in a use of capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Direction {
    Lent,
    Borrowed,
    /// This node ran its own workloads on its own capacity.
    Own,
    /// This node relayed a contract between two members of its domain.
    Relayed,
}

impl Direction {
    /// Returns the direction's name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Lent => "lent",
            Self::Borrowed => "borrowed",
            Self::Own => "own",
            Self::Relayed => "relayed",
        }
    }
}

impl Account {
    pub(crate) const fn own(user: Option<UserName>) -> Self {
        Self { direction: Direction::Own, peer: None, member: None, user, currency: None }
    }

    /// Returns the account of a contract taken by itself. For a relay's contracts, see [`Self::at_relay`].
    pub(crate) fn of(record: &ContractRecord, contract: &Contract) -> Self {
        let is_sold = record.side == Side::Provider;
        let is_for_domain = !(is_sold && record.abroad);

        let member = if is_sold && is_for_domain { Some(record.peer.node) } else { None };
        // Ignore the user in another domain's order: that domain can't name this domain's users.
        let user = match contract.order.claimed() {
            Some(order) if is_for_domain => order.options.user,
            _ => None,
        };
        let is_free = contract.price.amount.0 == 0;
        Self {
            direction: if is_sold { Direction::Lent } else { Direction::Borrowed },
            peer: Some(record.peer.node),
            member,
            user,
            currency: if is_free { None } else { Some(contract.price.currency) },
        }
    }

    /// Returns the account for one of a relay's two contracts, or `None` if that contract isn't counted. `joined` is
    /// the account of the other contract.
    ///
    /// A contract is counted if it leads to another domain. If neither contract does, the bought one is counted.
    pub(crate) fn at_relay(self, is_abroad: bool, joined: Self) -> Option<Self> {
        if self.direction == Direction::Lent {
            return if is_abroad { Some(self) } else { None };
        }

        // The relay has bought this contract for the buyer of the joined contract.
        let for_buyer = Self { member: joined.member, user: joined.user.or(self.user), ..self };
        if is_abroad {
            Some(for_buyer)
        } else if joined.member.is_some() {
            Some(Self { direction: Direction::Relayed, ..for_buyer })
        } else {
            None
        }
    }

    /// Returns the nodes that the account names, without duplicates.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        let other_member = if self.member == self.peer { None } else { self.member };
        [self.peer, other_member].into_iter().flatten()
    }
}
