//! The highest price at which this node buys anything, whatever its workloads would allow.

use rear_proto::{
    Code, Refusal,
    price::{ParsePriceError, Rate},
};
use serde::{Deserialize, Serialize};

/// The text for no limit.
const NONE: &str = "none";

/// A limit on the price of each contract.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct MaxPrice(pub Option<Rate>);

impl MaxPrice {
    /// Refuses a price that is higher, or in another currency. A free offer passes in any currency.
    pub(crate) fn check(self, price: Rate) -> Result<(), Refusal> {
        let Self(Some(most)) = self else { return Ok(()) };
        if price.amount.0 == 0 {
            return Ok(());
        }

        let problem = match price.within(&most) {
            Some(true) => return Ok(()),
            Some(false) => "is above",
            None => "has another currency than",
        };
        let text = format!("the price of {price} {problem} this node's maximum price of {most} (rear.max-price)");
        Err(Refusal::new(Code::PriceTooLow, text))
    }

    /// Lowers the ceiling of an order to this limit. A ceiling leaves some room above the price that was seen, so it
    /// may exceed the limit even if that price doesn't.
    pub(crate) fn limit(self, ceiling: Rate) -> Rate {
        let Self(limit) = self;
        match limit {
            Some(most) if ceiling.within(&most) == Some(false) => most,
            Some(_) | None => ceiling,
        }
    }
}

impl TryFrom<String> for MaxPrice {
    type Error = ParsePriceError;

    fn try_from(text: String) -> Result<Self, ParsePriceError> {
        if text.is_empty() || text.eq_ignore_ascii_case(NONE) { Ok(Self(None)) } else { Ok(Self(Some(text.parse()?))) }
    }
}

impl From<MaxPrice> for String {
    fn from(MaxPrice(most): MaxPrice) -> Self {
        most.map_or_else(|| NONE.to_owned(), |rate| rate.to_string())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_free_offers_pass_in_another_currency() {
        let most = MaxPrice::try_from("1USD/h".to_owned()).unwrap();
        for (price, passes) in [("24USD/d", true), ("25USD/d", false), ("0.01EUR/h", false), ("0EUR/h", true)] {
            assert_eq!(most.check(price.parse().unwrap()).is_ok(), passes, "{price}");
        }
    }
}
