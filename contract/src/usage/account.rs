//! Accounts: who used whose capacity.

use kernel::NodeId;
use rear_proto::{
    Contract,
    extensions::{Extended as _, order},
    local::Side,
    price::Currency,
    user::UserName,
};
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
    /// Its own workloads on its own capacity.
    Own,
    /// It relayed a contract between two members of its domain.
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

    /// Returns the account of a contract, regardless of any that is joined with it.
    pub(crate) fn of(record: &ContractRecord, contract: &Contract) -> Self {
        let is_sold = record.side == Side::Provider;
        // Another domain can't name this domain's users.
        let is_for_domain = !(is_sold && record.abroad);
        Self {
            direction: if is_sold { Direction::Lent } else { Direction::Borrowed },
            peer: Some(record.peer.node),
            member: (is_sold && is_for_domain).then_some(record.peer.node),
            user: contract.order.claimed().filter(|_| is_for_domain).and_then(|it| it.get(order::USER)),
            currency: (contract.price.amount.0 > 0).then_some(contract.price.currency),
        }
    }

    /// Returns the account for one of a relay's two contracts, if that one counts. Those count that lead to another domain, or else
    /// the bought one.
    pub(crate) fn at_relay(self, is_abroad: bool, joined: Self) -> Option<Self> {
        let for_buyer = Self { member: joined.member, user: joined.user.or(self.user), ..self };
        match (self.direction == Direction::Lent, is_abroad) {
            (true, _) => is_abroad.then_some(self),
            (false, true) => Some(for_buyer),
            (false, false) => joined.member.map(|_| Self { direction: Direction::Relayed, ..for_buyer }),
        }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.peer.into_iter().chain(self.member.filter(|member| self.peer != Some(*member)))
    }
}
