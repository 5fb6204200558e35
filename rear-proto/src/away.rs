//! How long a contract lasts without contact, and how a later order finds the data of an earlier one: extensions of orders
//! and contracts.
//!
//! | value | number | content |
//! |---|---|---|
//! | [`Order`] | 1 | the time without contact that the buyer wants, in milliseconds |
//! | [`Order`] | 2 | for the buyer itself: the order whose channel key this one uses again |
//! | [`Order`] | 3 | for the buyer itself: the term of each renewal, in milliseconds, if it is not that of the order |
//! | [`Contract`], [`Reserved`] | 1 | the time without contact that the seller grants, in milliseconds |
//!
//! Earlier versions ignore these extensions: their contracts end after one lease without contact. [`unused`](crate::unused) has
//! the next numbers.

use kernel::{Key, Span};

use crate::{
    contract::{Contract, Order, Reserved},
    extensions::Extensions,
};

const AWAY: u16 = 1;
const CHANNEL: u16 = 2;
const RENEWAL: u16 = 3;

/// Returns the extensions of an order: the time without contact that the buyer wants, the order whose channel key it uses
/// again, and the term of each renewal, if it is not that of the order.
pub fn of_order(away: Span, channel: Option<Key>, renewal: Option<Span>) -> Extensions {
    let mut extensions = granted(away);
    extensions.extend(channel.map(|key| (CHANNEL, key.as_bytes().to_vec())));
    extensions.extend(renewal.map(|term| (RENEWAL, term.0.to_le_bytes().to_vec())));
    extensions
}

/// Returns the extensions of a contract, or of a relay's own order: a time without contact, if there is any.
pub fn granted(away: Span) -> Extensions {
    let away = Some(away).filter(|away| *away > Span::ZERO);
    away.map(|away| (AWAY, away.0.to_le_bytes().to_vec())).into_iter().collect()
}

fn span(extensions: &Extensions, number: u16) -> Option<Span> {
    let bytes = <[u8; 8]>::try_from(extensions.get(&number)?.as_slice()).ok()?;
    Some(Span(u64::from_le_bytes(bytes))).filter(|span| *span > Span::ZERO)
}

impl Order {
    /// Returns the time without contact that the buyer wants; `None` from an earlier version.
    pub fn away(&self) -> Option<Span> {
        span(&self.extensions, AWAY)
    }

    /// Returns the key from which the buyer's end of the channel is derived: that of an earlier order, if this one leads to
    /// its data.
    pub fn channel(&self) -> Key {
        let earlier = self.extensions.get(&CHANNEL).and_then(|bytes| <[u8; 16]>::try_from(bytes.as_slice()).ok());
        earlier.map_or(self.key, Key)
    }

    /// Returns the term of each renewal.
    pub fn renewal(&self) -> Span {
        span(&self.extensions, RENEWAL).unwrap_or(self.term)
    }
}

impl Reserved {
    /// Returns the time without contact that the seller will grant for its own capacity; `None` if it is one lease.
    pub fn away(&self) -> Option<Span> {
        span(&self.extensions, AWAY)
    }
}

impl Contract {
    /// Returns the time without contact that the seller grants; `None` if it is one lease.
    pub fn away(&self) -> Option<Span> {
        span(&self.extensions, AWAY)
    }
}
