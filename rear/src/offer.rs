//! Offers: an operator's description of capacity, from a file or the configuration, which becomes a flavour.
//!
//! The text form is in `offer/file.rs`; rows have a binary form. Offers in text form are checked when they are read;
//! offers that a program creates are checked before they are accepted.

mod access;
mod file;

use std::fmt;

use kernel::{FlavourId, NodeId, Resource, Resources, Span};
use rear_proto::flavour::{Kind, Location, Policies, Properties};
use rear_proto::limits::MAX_WORDS;
use rear_proto::price::{Money, Price};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

pub use self::access::{Access, AccountSource, Endpoint};

/// Default lifetime of an offer, which equals two missed advertisements at an interval of 30 seconds.
pub const EXPIRES_IN: Span = Span::secs(60);
/// Maximum lifetime of an offer. Otherwise nobody might notice for more than a day that the offer's node is gone.
const LONGEST: Span = Span::secs(86_400);
/// Maximum length of a name in bytes: it has to fit a table column.
const MAX_NAME: usize = 64;
/// Maximum length of a text in an offer, in bytes. It is this large because one of the texts is a whole JSON schema.
const MAX_TEXT: usize = 16 << 10;

/// An operator's offer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// The offer's name, which is unique among this node's offers. The flavour's id is derived from it.
    pub name: String,
    /// The offer's kind, with the data of that kind.
    pub kind: Kind,
    /// The offer's total capacity.
    pub base: Resources,
    /// The rules for partitions and multiples.
    pub policies: Policies,
    /// The price of the whole base.
    pub price: Price,
    /// The price of each GPU in the same currency and period, on top of `price`.
    pub gpu_price: Option<Money>,
    /// Further properties.
    pub properties: Properties,
    pub location: Option<Location>,
    /// How long the offer stays valid without being reported again.
    pub expires_in: Span,
    /// How this node reaches the service that it offers. Without it, buyers can't connect to the service.
    pub access: Option<Access>,
}

/// An invalid offer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("offer '{name}' {why}")]
pub struct BadOffer {
    /// The offer's name.
    pub name: String,
    /// The problem.
    pub why: String,
}

impl Offer {
    /// Returns the id of the offer's flavour at a node; it stays the same as long as the name does.
    pub fn flavour(&self, node: &NodeId) -> FlavourId {
        Self::flavour_named(&self.name, node)
    }

    /// Returns the id of the flavour that an offer with this name has at a node.
    pub fn flavour_named(name: &str, node: &NodeId) -> FlavourId {
        FlavourId::derive("flavour", &[node.as_bytes(), name.as_bytes()])
    }

    /// Checks that the offer is valid.
    ///
    /// # Errors
    /// The first problem, in one sentence.
    pub fn check(&self) -> Result<(), BadOffer> {
        match self.first_problem() {
            Some(why) => Err(BadOffer { name: self.name.chars().take(MAX_NAME).collect(), why }),
            None => Ok(()),
        }
    }

    /// Returns the first problem, as the end of a sentence that begins with the offer's name.
    fn first_problem(&self) -> Option<String> {
        let name = &self.name;
        if name.is_empty() || name.len() > MAX_NAME || name.chars().any(char::is_control) {
            return Some(format!("needs a name of 1 to {MAX_NAME} printable bytes"));
        }
        if self.base.is_zero() {
            return Some("is empty: every resource is zero".to_owned());
        }
        if self.expires_in == Span::ZERO || self.expires_in > LONGEST {
            return Some(format!(
                "expires in {}: the expiry time must be more than 0s and at most {LONGEST}",
                self.expires_in
            ));
        }

        let checks =
            [Self::policy_problem, Self::price_problem, Self::kind_problem, Self::text_problem, Self::location_problem];
        checks.into_iter().find_map(|check| check(self))
    }

    fn policy_problem(&self) -> Option<String> {
        if let Some(rule) = &self.policies.partitionable {
            for resource in Resource::ALL {
                let whole = self.base.of(resource);
                let min = rule.min.of(resource);
                let step = rule.step.of(resource);
                if min > whole {
                    return Some(format!("has a minimum of {resource} {min}, which exceeds its total of {whole}"));
                }
                if step > whole {
                    return Some(format!("has a step size of {resource} {step}, which exceeds its total of {whole}"));
                }
            }
        }

        let counts = self.policies.aggregatable?;
        if counts.min_count == 0 || counts.min_count > counts.max_count {
            return Some(format!(
                "allows borrowers to combine between {} and {} instances: the minimum must be at least 1 and must not \
                 exceed the maximum",
                counts.min_count, counts.max_count
            ));
        }
        None
    }

    fn price_problem(&self) -> Option<String> {
        if self.gpu_price.is_some() && self.price.priced.contains(&Resource::Gpu) {
            return Some("prices its GPUs twice: remove 'gpu' from 'priced', or remove 'perGpu'".to_owned());
        }

        let has_priced_resource = self.price.priced.iter().any(|&resource| !self.base.of(resource).is_zero());
        if self.price.amount > Money(0) && !has_priced_resource {
            return Some("has a price, but contains none of the resources listed in 'priced'".to_owned());
        }
        None
    }

    fn kind_problem(&self) -> Option<String> {
        match &self.kind {
            Kind::K8Slice(slice) if slice.architecture.is_empty() => Some("doesn't specify an architecture".to_owned()),
            Kind::K8Slice(slice) if slice.runtimes.is_empty() => {
                Some("doesn't specify a runtime for workloads".to_owned())
            }
            Kind::Vm(vm) if vm.architecture.is_empty() => Some("doesn't specify an architecture".to_owned()),
            Kind::Service(service) if service.name.is_empty() => Some("does not name its service".to_owned()),
            Kind::Service(_) => self.access.as_ref().and_then(Access::problem),
            _ if self.access.is_some() => Some("has 'endpoints', which only services have".to_owned()),
            Kind::Sensor(sensor) if sensor.sensor_type.is_empty() => Some("doesn't specify a sensor type".to_owned()),
            Kind::K8Slice(_) | Kind::Vm(_) | Kind::Sensor(_) => None,
        }
    }

    fn text_problem(&self) -> Option<String> {
        let Properties { security_standards, carbon, network, tags, additional, latency_ms: _ } = &self.properties;
        let lists = [
            ("tags", tags.len()),
            ("security standards", security_standards.len()),
            ("additional properties", additional.len()),
            ("denied networks", network.denied.len()),
            ("mandatory networks", network.mandatory.len()),
            ("hours of carbon forecast", carbon.as_ref().map_or(0, |carbon| carbon.operational.len())),
        ];
        if let Some((what, count)) = lists.into_iter().find(|(_, count)| *count > MAX_WORDS) {
            return Some(format!("has {count} {what}, but at most {MAX_WORDS} are allowed"));
        }

        let mut words = self.kind_words();
        words.extend(tags);
        words.extend(security_standards);
        for (name, value) in additional {
            words.extend([name, value]);
        }
        for rule in network.denied.iter().chain(&network.mandatory) {
            words.extend([&rule.name, &rule.source, &rule.destination, &rule.port, &rule.protocol]);
        }
        if words.iter().any(|word| word.len() > MAX_TEXT) {
            return Some(format!("has a text field longer than {MAX_TEXT} bytes"));
        }
        None
    }

    fn location_problem(&self) -> Option<String> {
        let location = self.location.as_ref()?;
        if let Some(latitude) = &location.latitude
            && !is_angle_within(latitude, 90.0)
        {
            return Some("has a latitude that is not a number from -90 to 90".to_owned());
        }
        if let Some(longitude) = &location.longitude
            && !is_angle_within(longitude, 180.0)
        {
            return Some("has a longitude that is not a number from -180 to 180".to_owned());
        }
        None
    }

    /// Returns the texts that belong to the offer's kind.
    fn kind_words(&self) -> Vec<&String> {
        match &self.kind {
            Kind::K8Slice(slice) => {
                slice.runtimes.iter().chain(&slice.gpu_model).chain([&slice.architecture]).take(MAX_WORDS).collect()
            }
            Kind::Vm(vm) => vm.gpu_model.iter().chain([&vm.architecture, &vm.os]).collect(),
            Kind::Service(service) => {
                let texts = [&service.name, &service.description, &service.category];
                service.configuration_template.iter().chain(texts).collect()
            }
            Kind::Sensor(sensor) => {
                vec![
                    &sensor.sensor_type,
                    &sensor.model,
                    &sensor.manufacturer,
                    &sensor.market,
                    &sensor.accuracy,
                    &sensor.access,
                ]
            }
        }
    }
}

/// Returns whether a text is a number of degrees from `-most` to `most`.
fn is_angle_within(text: &str, most: f64) -> bool {
    text.parse::<f64>().is_ok_and(|degrees| degrees.abs() <= most)
}

impl fmt::Display for Offer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}: {})", self.name, self.kind.name(), self.base)
    }
}

/// The binary form for rows. It only has the fields of version 1. The skipped fields were added later, and the row
/// stores them separately (`StoredFlavour`).
#[derive(Serialize, Deserialize)]
#[serde(remote = "Offer")]
struct BinaryOffer {
    name: String,
    kind: Kind,
    base: Resources,
    policies: Policies,
    price: Price,
    properties: Properties,
    location: Option<Location>,
    expires_in: Span,
    #[serde(skip)]
    access: Option<Access>,
    #[serde(skip)]
    gpu_price: Option<Money>,
}

impl Serialize for Offer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            file::OfferText::from(self.clone()).serialize(serializer)
        } else {
            BinaryOffer::serialize(self, serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Offer {
    /// Decodes an offer. The text form is checked, and the error is the sentence of [`Offer::check`].
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return BinaryOffer::deserialize(deserializer);
        }
        let offer = Self::try_from(file::OfferText::deserialize(deserializer)?).map_err(de::Error::custom)?;
        offer.check().map_err(de::Error::custom)?;
        Ok(offer)
    }
}

#[cfg(test)]
mod tests;
