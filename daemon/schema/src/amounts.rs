//! Amounts of resources, and prices.

use std::{borrow::Cow, fmt};

use kernel::{Quantity, Resource, Resources};
use rear_proto::price::{self, Currency, Money};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// Amounts of resources. Quantities are strings in Kubernetes' format; `gpu` is left out if it is zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Known")]
pub struct Amounts(pub Resources);

/// Amounts of the resources that Tombolo supports. Other resources are ignored.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Known {
    /// Number of CPU cores.
    cpu: Quantity,
    /// Bytes of memory.
    memory: Quantity,
    /// Number of workloads.
    pods: Quantity,
    /// Bytes of storage.
    storage: Quantity,
    /// Number of accelerators.
    #[schemars(skip_serializing_if = "Quantity::is_zero")]
    gpu: Quantity,
}

impl JsonSchema for Amounts {
    fn schema_name() -> Cow<'static, str> {
        "Amounts".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Known::json_schema(generator)
    }
}

impl From<Known> for Amounts {
    fn from(Known { cpu, memory, pods, storage, gpu }: Known) -> Self {
        Self(Resources { cpu, memory, pods, storage, gpu })
    }
}

impl fmt::Display for Amounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Amounts of some resources, as requested by a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AmountsBody {
    /// Number of CPU cores.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Quantity>,
    /// Bytes of memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<Quantity>,
    /// Number of workloads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pods: Option<Quantity>,
    /// Bytes of storage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<Quantity>,
    /// Number of accelerators.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu: Option<Quantity>,
}

impl AmountsBody {
    /// Returns the amounts that are given.
    pub fn given(mut self) -> impl Iterator<Item = (Resource, Quantity)> {
        Resource::ALL.into_iter().filter_map(move |resource| Some((resource, (*self.of_mut(resource))?)))
    }

    /// Returns `others` with the given amounts replaced.
    pub fn over(&self, mut others: Resources) -> Resources {
        for (resource, amount) in self.given() {
            *others.of_mut(resource) = amount;
        }
        others
    }

    /// Returns the amount of one resource, for setting it.
    pub const fn of_mut(&mut self, resource: Resource) -> &mut Option<Quantity> {
        match resource {
            Resource::Cpu => &mut self.cpu,
            Resource::Memory => &mut self.memory,
            Resource::Pods => &mut self.pods,
            Resource::Storage => &mut self.storage,
            Resource::Gpu => &mut self.gpu,
        }
    }

    /// Returns all amounts, with `other` for each missing one.
    pub fn or(&self, other: Quantity) -> Resources {
        Resources {
            cpu: self.cpu.unwrap_or(other),
            memory: self.memory.unwrap_or(other),
            pods: self.pods.unwrap_or(other),
            storage: self.storage.unwrap_or(other),
            gpu: self.gpu.unwrap_or(other),
        }
    }
}

/// An amount of money per period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rate {
    /// The amount, as a decimal string.
    pub amount: Money,
    /// The currency's three-letter code.
    pub currency: Currency,
    /// `minute`, `hour`, `day` or `month`.
    pub period: EnumValue,
}

impl From<&price::Rate> for Rate {
    fn from(rate: &price::Rate) -> Self {
        Self { amount: rate.amount, currency: rate.currency, period: rate.period.name().into() }
    }
}

/// The price of an offer's entire capacity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Price {
    /// The amount per period.
    #[serde(flatten)]
    pub rate: Rate,
    /// The resources that determine the price when only part of the offer is bought.
    pub priced: Vec<EnumValue>,
    /// The price of each GPU, which is included in `amount`. Somebody who buys part of the offer pays this price for
    /// each GPU, plus a proportional share of the rest of `amount`. Left out if GPUs have no price of their own.
    #[serde(rename = "perGpu", default, skip_serializing_if = "Option::is_none")]
    pub per_gpu: Option<Money>,
}

impl From<&price::Price> for Price {
    fn from(price: &price::Price) -> Self {
        let price::Price { amount, currency, period, priced } = price;
        Self {
            rate: Rate { amount: *amount, currency: *currency, period: period.name().into() },
            priced: priced.iter().map(|resource| resource.name().into()).collect(),
            per_gpu: None,
        }
    }
}
