//! `/v1/flavours`: offers of nodes.

use std::{borrow::Cow, collections::BTreeMap};

use kernel::{FlavourId, NodeId, Span, Time};
use rear::offer::Offer;
use rear_proto::{
    flavour::{self, Kind},
    gpu,
    lending::NoticeCause,
};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::{Amounts, FlavourKind, Price};

/// An offer of capacity, also called a flavour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Flavour {
    /// The offer's id, which stays the same for as long as the offer exists.
    pub id: FlavourId,
    /// The offer's version, which changes with every update.
    pub epoch: String,
    /// `K8Slice`, `VM`, `Service` or `Sensor`.
    pub kind: FlavourKind,
    /// The node that has the capacity. For an offer from another domain, this is the supernode that represents that
    /// domain.
    pub owner: NodeId,
    /// The name of the domain that owns the offer, as chosen by that domain.
    pub domain: String,
    /// The node to contact to reserve the offer.
    pub provider: NodeId,
    /// The offer's total capacity, and the details specific to its kind.
    pub characteristics: Characteristics,
    /// The offer's remaining capacity.
    pub available: Amounts,
    /// Whether a buyer can buy part of the offer, or several instances of it.
    pub policies: Policies,
    /// Further properties.
    pub properties: Properties,
    /// The price of the offer's entire capacity.
    pub price: Price,
    /// The offer's location.
    pub location: Option<Location>,
    /// Seconds until this information about the offer expires, unless it is refreshed.
    #[schemars(transform = crate::volatile::mark)]
    pub expires_in_s: u64,
    /// How much time borrowers' workloads are given to shut down. Absent if they can't be preempted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<Span>,
    /// The capacity held by workloads that can be preempted, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preemptible: Option<Amounts>,
    /// Why the machine currently takes no workloads from other domains: `Pause` or `Hours`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub closed_reason: Option<NoticeCause>,
    /// When lending resumes, in milliseconds since 1970, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumes_at: Option<Time>,
}

/// The body of `POST /v1/flavours`: an offer, with the same fields as in `config.toml`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OfferBody(pub Offer);

impl JsonSchema for OfferBody {
    fn schema_name() -> Cow<'static, str> {
        "OfferBody".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "The body of `POST /v1/flavours`: an offer, with the same fields as in `config.toml`.",
            "type": "object",
            "properties": {
                "name": { "type": "string", "description": "The offer's name, unique among this node's offers." },
                "kind": { "enum": ["K8Slice", "VM", "Service", "Sensor"], "description": "`K8Slice` by default." },
                "characteristics": { "type": "object", "description": "The offer's capacity, and the details specific to its kind." },
                "price": { "type": "object", "description": "The price of the whole offer." },
                "policies": { "type": "object", "description": "Whether a buyer can buy part of the offer, or several instances of it." },
                "properties": { "type": "object", "description": "Further properties." },
                "location": { "type": "object", "description": "The offer's location." },
            },
            "required": ["name", "characteristics", "price"],
        })
    }
}

/// The capacity and technical details of an offer. Fields that don't apply to this kind of offer are left out.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Characteristics {
    /// Its total capacity.
    #[serde(flatten)]
    pub base: Amounts,
    /// For a `K8Slice` or `VM` offer: the processor architecture, in Kubernetes' naming.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub architecture: Option<String>,
    /// For a `K8Slice` offer: the runtimes that can run workloads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runtimes: Option<Vec<String>>,
    /// For a `K8Slice` offer: the internet hosts that workloads may reach, if there are any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reach: Vec<String>,
    /// For a `K8Slice` offer of your own domain: further hosts that only this domain's workloads may reach, if there are any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub own_reach: Vec<String>,
    /// For a `K8Slice` or `VM` offer with GPUs: the GPU model. Other GPU details are in `properties.additional`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_model: Option<String>,
    /// For a virtual machine: its operating system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub os: Option<String>,
    /// For a service: its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// For a service: its description.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// For a service: its category.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// For a configurable service: the JSON Schema of its configuration, as a string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration_template: Option<String>,
    /// For a sensor: the measured quantity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sensor_type: Option<String>,
    /// For a sensor: its model.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// For a sensor: its manufacturer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manufacturer: Option<String>,
    /// For a sensor: how to fetch its readings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<String>,
}

/// Whether a buyer can buy part of an offer, or several instances of it together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Policies {
    /// The sizes in which part of the offer can be bought. If this is absent, the offer is only sold whole.
    pub partitionable: Option<Partitionable>,
    /// How many instances of the same offer a buyer may buy together.
    pub aggregatable: Option<Aggregatable>,
}

/// The sizes in which part of an offer (a partition) can be bought, given as a minimum and a step size.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Partitionable {
    /// The smallest partition.
    pub min: Amounts,
    /// The increment in which a buyer can add to the minimum. If a resource's increment is zero, any amount above the
    /// minimum is allowed.
    pub step: Amounts,
}

/// How many instances of the same offer a buyer may buy together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Aggregatable {
    /// The minimum number.
    pub min_count: u32,
    /// The maximum number.
    pub max_count: u32,
}

/// Additional properties of an offer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Properties {
    /// The latency stated by the offer's owner, in milliseconds.
    pub latency_ms: Option<u32>,
    /// The security standards with which the offer complies.
    pub security_standards: Vec<String>,
    /// Search tags.
    pub tags: Vec<String>,
    /// Other properties by name; `zone` is the partner's zone to which the offer belongs.
    pub additional: BTreeMap<String, String>,
}

/// The geographical location of an offer's capacity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Location {
    /// Degrees north, as a decimal string.
    pub latitude: Option<String>,
    /// Degrees east, as a decimal string.
    pub longitude: Option<String>,
    /// The country's two-letter code.
    pub country: Option<String>,
    /// The city.
    pub city: Option<String>,
    /// Further details.
    pub notes: Option<String>,
}

impl From<&flavour::Flavour> for Flavour {
    fn from(flavour: &flavour::Flavour) -> Self {
        let lending = &flavour.lending;
        Self {
            id: flavour.id,
            epoch: flavour.epoch.to_string(),
            kind: FlavourKind::from(&flavour.kind),
            owner: flavour.owner,
            domain: flavour.domain.name.clone(),
            provider: flavour.provider.node,
            characteristics: characteristics(flavour),
            available: Amounts(flavour.available),
            policies: Policies {
                partitionable: flavour
                    .policies
                    .partitionable
                    .map(|rule| Partitionable { min: Amounts(rule.min), step: Amounts(rule.step) }),
                aggregatable: flavour
                    .policies
                    .aggregatable
                    .map(|rule| Aggregatable { min_count: rule.min_count, max_count: rule.max_count }),
            },
            properties: Properties {
                latency_ms: flavour.properties.latency_ms,
                security_standards: flavour.properties.security_standards.clone(),
                tags: flavour.properties.tags.clone(),
                additional: flavour.properties.additional.clone(),
            },
            price: Price { per_gpu: gpu::price_of_one(flavour).map(|rate| rate.amount), ..Price::from(&flavour.price) },
            location: flavour.location.clone().map(|place| {
                let flavour::Location { latitude, longitude, country, city, notes } = place;
                Location { latitude, longitude, country, city, notes }
            }),
            expires_in_s: flavour.expires_in.as_secs(),
            notice: lending.notice,
            preemptible: (!lending.preemptible.is_zero()).then_some(Amounts(lending.preemptible)),
            closed_reason: lending.closed.map(|closed| closed.cause),
            resumes_at: lending.closed.and_then(|closed| closed.until),
        }
    }
}

fn characteristics(flavour: &flavour::Flavour) -> Characteristics {
    let all = Characteristics {
        base: Amounts(flavour.base),
        architecture: flavour.kind.architecture().map(str::to_owned),
        ..Characteristics::default()
    };
    match flavour.kind.clone() {
        Kind::K8Slice(slice) => Characteristics {
            runtimes: Some(slice.runtimes),
            reach: flavour.hosts.reach.clone(),
            own_reach: flavour.hosts.own_reach.clone(),
            gpu_model: slice.gpu_model,
            ..all
        },
        Kind::Vm(vm) => Characteristics { os: Some(vm.os), gpu_model: vm.gpu_model, ..all },
        Kind::Service(service) => Characteristics {
            name: Some(service.name),
            description: Some(service.description),
            category: Some(service.category),
            configuration_template: service.configuration_template,
            ..all
        },
        Kind::Sensor(sensor) => Characteristics {
            sensor_type: Some(sensor.sensor_type),
            model: Some(sensor.model),
            manufacturer: Some(sensor.manufacturer),
            access: Some(sensor.access),
            ..all
        },
    }
}
