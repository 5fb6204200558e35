//! How long a contract lasts without contact or after a notice, and how a later order finds the data of an earlier one:
//! extensions of orders and contracts.
//!
//! A contract without these extensions ends after one lease without contact.

use kernel::{Key, Span};

use crate::{
    contract::{Contract, Order, Reserved},
    extensions::{Extended as _, contract, hold, order},
    wire::extensions::Extensions,
};

// `granted` serves all three messages.
const _: () = assert!(contract::AWAY.number() == order::AWAY.number());
const _: () = assert!(contract::AWAY.number() == hold::AWAY.number());

/// Returns the extensions of an order: the time without contact that the buyer wants, the order whose channel key it uses
/// again, and the term of each renewal, if it is not that of the order.
pub fn of_order(away: Span, channel: Option<Key>, renewal: Option<Span>) -> Extensions {
    let mut extensions = granted(away);
    if let Some(key) = channel {
        order::CHANNEL.write(&mut extensions, &key);
    }
    if let Some(term) = renewal {
        order::RENEWAL.write(&mut extensions, &term);
    }
    extensions
}

/// Returns the extensions of a contract, or of a relay's own order: a time without contact, if there is any.
pub fn granted(away: Span) -> Extensions {
    let mut extensions = Extensions::new();
    if is_set(&away) {
        contract::AWAY.write(&mut extensions, &away);
    }
    extensions
}

/// A time of zero counts as absent.
fn is_set(span: &Span) -> bool {
    *span > Span::ZERO
}

impl Order {
    /// Returns the time without contact that the buyer wants; `None` if it names none.
    pub fn away(&self) -> Option<Span> {
        self.get(order::AWAY).filter(is_set)
    }

    /// Returns the key from which the buyer's end of the channel is derived: that of an earlier order, if this one leads to
    /// its data.
    pub fn channel(&self) -> Key {
        self.get(order::CHANNEL).unwrap_or(self.key)
    }

    /// Returns whether the buyer says that it comes back to the data of an earlier order. Only the provider can check that.
    pub fn returns(&self) -> bool {
        self.has(order::CHANNEL) || self.has(order::RETURNS)
    }

    /// Returns the term of each renewal.
    pub fn renewal(&self) -> Span {
        self.get(order::RENEWAL).filter(is_set).unwrap_or(self.term)
    }
}

impl Reserved {
    /// Returns the time without contact that the seller will grant for its own capacity; `None` if it is one lease.
    pub fn away(&self) -> Option<Span> {
        self.get(hold::AWAY).filter(is_set)
    }

    /// Returns the notice that the contract will have; `None` if it will be firm.
    pub fn notice(&self) -> Option<Span> {
        self.get(hold::NOTICE)
    }
}

impl Contract {
    /// Returns the time without contact that the seller grants; `None` if it is one lease.
    pub fn away(&self) -> Option<Span> {
        self.get(contract::AWAY).filter(is_set)
    }

    /// Returns the notice with which the seller may end the contract; `None` if it is firm.
    pub fn notice(&self) -> Option<Span> {
        self.get(contract::NOTICE)
    }
}
