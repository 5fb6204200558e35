//! The serialised form of filters.
//!
//! A condition on GPUs is encoded as an exclusion of its own text from a property that no flavour has. Stored subscriptions
//! contain this form.

use kernel::{Quantity, Resource};
use serde::{Deserialize, Serialize};

use super::{Bounds, Field, Filter, Selector, WordTest};
use crate::price::Rate;

/// The property that no flavour has.
const CARRIER: &str = "tombolo-filter";

/// A filter, as it is sent and stored.
#[derive(Serialize, Deserialize)]
pub(super) enum Encoded {
    Amount(Resource, Bounds<Quantity>),
    Price(Bounds<Rate>),
    Latency(Bounds<u32>),
    Word(Field, WordTest),
}

impl From<Filter> for Encoded {
    fn from(filter: Filter) -> Self {
        match filter {
            Filter::Amount(resource, bounds) => Self::Amount(resource, bounds),
            Filter::Price(bounds) => Self::Price(bounds),
            Filter::Latency(bounds) => Self::Latency(bounds),
            Filter::Word(field, test) => Self::Word(field, test),
            Filter::Gpu(filter) => {
                Self::Word(Field::Property(CARRIER.to_owned()), WordTest::NotIn(vec![filter.to_string()]))
            }
        }
    }
}

impl From<Encoded> for Filter {
    fn from(encoded: Encoded) -> Self {
        match encoded {
            Encoded::Amount(resource, bounds) => Self::Amount(resource, bounds),
            Encoded::Price(bounds) => Self::Price(bounds),
            Encoded::Latency(bounds) => Self::Latency(bounds),
            Encoded::Word(field, test) => carried(&field, &test).unwrap_or(Self::Word(field, test)),
        }
    }
}

/// Returns the filter inside an exclusion. One that can't be parsed stays an exclusion.
fn carried(field: &Field, test: &WordTest) -> Option<Filter> {
    let (Field::Property(name), WordTest::NotIn(texts)) = (field, test) else { return None };
    let ([text], CARRIER) = (texts.as_slice(), name.as_str()) else { return None };
    let [filter] = <[Filter; 1]>::try_from(text.parse::<Selector>().ok()?.filters).ok()?;
    matches!(filter, Filter::Gpu(_)).then_some(filter)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::codec;

    #[test]
    fn condition_on_gpus_is_encoded_as_an_exclusion() {
        let selector: Selector = "gpu-memory>=24Gi, gpu-model in (L4, \"RTX 4090\")".parse().unwrap();
        let exclusion: Selector = r#"property.tombolo-filter!="gpu-memory>=24Gi",
            property.tombolo-filter!="gpu-model in (L4, \"RTX 4090\")""#
            .parse()
            .unwrap();
        assert_eq!(codec::encode(&selector), codec::encode(&exclusion));
        assert_eq!(codec::decode::<Selector>(&codec::encode(&exclusion)).unwrap(), selector);
    }
}
