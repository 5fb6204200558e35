//! The text form of an offer (YAML, TOML, JSON).
//!
//! ```yaml
//! name: edge
//! kind: K8Slice                       # or VM, Service, Sensor
//! expiresIn: 60s
//! characteristics: { architecture: amd64, cpu: 4, memory: 8Gi, pods: 16 }
//! policies:
//!   partitionable:
//!     min:  { cpu: 250m, memory: 64Mi, pods: 1 }
//!     step: { cpu: 250m, memory: 64Mi, pods: 1 }
//! price: { amount: 0.80, currency: EUR, period: hour, priced: [cpu, memory] }
//! location: { country: IT, city: Torino }
//! properties: { latencyMs: 12, tags: [ssd] }
//! ```
//! Services also have `seats`, `endpoints` and `account` ([`Access`]).

use std::{collections::BTreeMap, str::FromStr};

use kernel::{Quantity, Resource, Resources, Span};
use rear_proto::{
    flavour::{
        Aggregatable, Carbon, Hosting, K8Slice, Kind, Location, NetworkIntent, NetworkRules, Partitionable, Policies,
        Properties, Sensor, Service, Vm,
    },
    gpu::{self, Share, Vendor, Version},
    price::{Currency, Money, Period, Price},
};
use serde::{Deserialize, Serialize};

use super::{Access, BadOffer, EXPIRES_IN, Endpoint, Offer, access::AccountText};

/// The text form of an offer.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct OfferText {
    name: String,
    #[serde(default)]
    kind: KindName,
    #[serde(default = "expires_in")]
    expires_in: Span,
    characteristics: Characteristics,
    #[serde(default)]
    policies: PoliciesText,
    price: PriceText,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    location: Option<Location>,
    #[serde(default)]
    properties: PropertiesText,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    endpoints: Vec<Endpoint>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    account: Option<AccountText>,
}

const fn expires_in() -> Span {
    EXPIRES_IN
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
enum KindName {
    #[default]
    K8Slice,
    #[serde(rename = "VM")]
    Vm,
    Service,
    Sensor,
}

/// The offer's total capacity, and the fields of all kinds. A field that doesn't belong to the offer's kind is reported
/// by name.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "camelCase")]
struct Characteristics {
    cpu: Quantity,
    memory: Quantity,
    pods: Quantity,
    storage: Quantity,
    #[serde(skip_serializing_if = "Quantity::is_zero")]
    gpu: Quantity,
    #[serde(skip_serializing_if = "Option::is_none")]
    architecture: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gpu_model: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gpu_memory: Option<Quantity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gpu_vendor: Option<Vendor>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gpu_driver: Option<Version>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gpu_compute: Option<Version>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gpu_share: Option<Share>,
    #[serde(skip_serializing_if = "Option::is_none")]
    runtimes: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    os: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    category: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hosting: Option<Vec<Hosting>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    configuration_template: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seats: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sensor_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    model: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    manufacturer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    market: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sampling_rate_millis: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    accuracy: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    access: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "camelCase")]
struct PoliciesText {
    #[serde(skip_serializing_if = "Option::is_none")]
    partitionable: Option<PartitionableText>,
    #[serde(skip_serializing_if = "Option::is_none")]
    aggregatable: Option<AggregatableText>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct PartitionableText {
    min: Resources,
    step: Resources,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct AggregatableText {
    min_count: u32,
    max_count: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct PriceText {
    amount: Money,
    currency: Currency,
    #[serde(default = "hour")]
    period: Period,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priced: Option<Vec<Resource>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    per_gpu: Option<Money>,
}

const fn hour() -> Period {
    Period::Hour
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "camelCase")]
struct PropertiesText {
    #[serde(skip_serializing_if = "Option::is_none")]
    latency_ms: Option<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    security_standards: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    carbon: Option<Carbon>,
    #[serde(skip_serializing_if = "NetworkText::is_empty")]
    network: NetworkText,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    additional: BTreeMap<String, String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct NetworkText {
    denied: Vec<NetworkIntent>,
    mandatory: Vec<NetworkIntent>,
}

impl NetworkText {
    fn is_empty(&self) -> bool {
        self.denied.is_empty() && self.mandatory.is_empty()
    }
}

/// Returns the architecture that this program was built for, with its name in Kubernetes.
fn own_architecture() -> String {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
    .to_owned()
}

impl Characteristics {
    /// Takes the fields of one kind, with defaults for missing ones.
    fn take(&mut self, kind: KindName) -> Kind {
        match kind {
            KindName::K8Slice => Kind::K8Slice(K8Slice {
                architecture: self.architecture.take().unwrap_or_else(own_architecture),
                gpu_model: self.gpu_model.take(),
                runtimes: self.runtimes.take().unwrap_or_else(|| vec!["wasm".to_owned()]),
            }),
            KindName::Vm => Kind::Vm(Vm {
                architecture: self.architecture.take().unwrap_or_else(own_architecture),
                os: self.os.take().unwrap_or_else(|| "linux".to_owned()),
                gpu_model: self.gpu_model.take(),
            }),
            KindName::Service => Kind::Service(Service {
                name: self.name.take().unwrap_or_default(),
                description: self.description.take().unwrap_or_default(),
                category: self.category.take().unwrap_or_default(),
                hosting: self.hosting.take().unwrap_or_else(|| vec![Hosting::Provider]),
                configuration_template: self.configuration_template.take(),
            }),
            KindName::Sensor => Kind::Sensor(Sensor {
                sensor_type: self.sensor_type.take().unwrap_or_default(),
                model: self.model.take().unwrap_or_default(),
                manufacturer: self.manufacturer.take().unwrap_or_default(),
                market: self.market.take().unwrap_or_default(),
                sampling_rate_millis: self.sampling_rate_millis.take().unwrap_or_default(),
                accuracy: self.accuracy.take().unwrap_or_default(),
                access: self.access.take().unwrap_or_default(),
            }),
        }
    }

    /// Returns the facts about GPUs that a flavour has as properties.
    fn gpu_properties(&self) -> impl Iterator<Item = (String, String)> {
        let facts = [
            (gpu::MEMORY, self.gpu_memory.map(|memory| memory.to_string())),
            (gpu::VENDOR, self.gpu_vendor.map(|vendor| vendor.name().to_owned())),
            (gpu::DRIVER, self.gpu_driver.as_ref().map(Version::to_string)),
            (gpu::COMPUTE, self.gpu_compute.as_ref().map(Version::to_string)),
            (gpu::SHARE, self.gpu_share.map(|share| share.name().to_owned())),
        ];
        facts.into_iter().filter_map(|(name, fact)| fact.map(|fact| (name.to_owned(), fact)))
    }

    /// Takes the facts about GPUs out of the properties, as far as they are valid.
    fn fill_gpus(&mut self, properties: &mut BTreeMap<String, String>) {
        fn take<T: FromStr>(properties: &mut BTreeMap<String, String>, name: &str) -> Option<T> {
            let fact = properties.get(name)?.parse().ok()?;
            properties.remove(name);
            Some(fact)
        }

        self.gpu_memory = take(properties, gpu::MEMORY);
        self.gpu_vendor = take(properties, gpu::VENDOR);
        self.gpu_driver = take(properties, gpu::DRIVER);
        self.gpu_compute = take(properties, gpu::COMPUTE);
        self.gpu_share = take(properties, gpu::SHARE);
    }

    /// Returns the name of a field that is still set after [`Self::take`], and so doesn't belong to the offer's kind.
    fn unused_field(&self) -> Option<&'static str> {
        let fields = [
            ("architecture", self.architecture.is_some()),
            ("gpuModel", self.gpu_model.is_some()),
            ("runtimes", self.runtimes.is_some()),
            ("os", self.os.is_some()),
            ("name", self.name.is_some()),
            ("description", self.description.is_some()),
            ("category", self.category.is_some()),
            ("hosting", self.hosting.is_some()),
            ("configurationTemplate", self.configuration_template.is_some()),
            ("seats", self.seats.is_some()),
            ("sensorType", self.sensor_type.is_some()),
            ("model", self.model.is_some()),
            ("manufacturer", self.manufacturer.is_some()),
            ("market", self.market.is_some()),
            ("samplingRateMillis", self.sampling_rate_millis.is_some()),
            ("accuracy", self.accuracy.is_some()),
            ("access", self.access.is_some()),
        ];
        fields.into_iter().find(|(_, is_set)| *is_set).map(|(name, _)| name)
    }

    /// Sets the fields of one kind, and returns the kind's name. This is the reverse of [`Self::take`].
    fn fill(&mut self, kind: Kind) -> KindName {
        match kind {
            Kind::K8Slice(slice) => {
                self.architecture = Some(slice.architecture);
                self.gpu_model = slice.gpu_model;
                self.runtimes = Some(slice.runtimes);
                KindName::K8Slice
            }
            Kind::Vm(vm) => {
                self.architecture = Some(vm.architecture);
                self.os = Some(vm.os);
                self.gpu_model = vm.gpu_model;
                KindName::Vm
            }
            Kind::Service(service) => {
                self.name = Some(service.name);
                self.description = Some(service.description);
                self.category = Some(service.category);
                self.hosting = Some(service.hosting);
                self.configuration_template = service.configuration_template;
                KindName::Service
            }
            Kind::Sensor(sensor) => {
                self.sensor_type = Some(sensor.sensor_type);
                self.model = Some(sensor.model);
                self.manufacturer = Some(sensor.manufacturer);
                self.market = Some(sensor.market);
                self.sampling_rate_millis = Some(sensor.sampling_rate_millis);
                self.accuracy = Some(sensor.accuracy);
                self.access = Some(sensor.access);
                KindName::Sensor
            }
        }
    }
}

/// Returns the resources that a price covers by default: the offered CPU, memory and GPUs, or else all offered
/// resources.
fn default_priced(base: &Resources) -> Vec<Resource> {
    let mut usual = vec![Resource::Cpu, Resource::Memory, Resource::Gpu];
    usual.retain(|resource| !base.of(*resource).is_zero());
    if !usual.is_empty() {
        return usual;
    }
    Resource::ALL.into_iter().filter(|resource| !base.of(*resource).is_zero()).collect()
}

/// Returns the rule that each contract takes exactly one of several seats.
fn one_seat(seats: Quantity) -> Partitionable {
    let min = Resources { pods: Quantity::units(1), ..Resources::default() };
    // With a step this large, the next valid partition would exceed the total.
    let step = Resources { pods: seats, ..Resources::default() };
    Partitionable { min, step }
}

impl TryFrom<OfferText> for Offer {
    type Error = BadOffer;

    fn try_from(file: OfferText) -> Result<Self, BadOffer> {
        let OfferText {
            name,
            kind: kind_name,
            expires_in,
            mut characteristics,
            policies,
            price,
            location,
            mut properties,
            endpoints,
            account,
        } = file;

        properties.additional.extend(characteristics.gpu_properties());
        let kind = characteristics.take(kind_name);
        // Only a service has seats. Each seat counts as a pod, so that other nodes don't need to know about seats.
        let seats = if kind_name == KindName::Service { characteristics.seats.take() } else { None };
        let seats = seats.map(|seats| Quantity::units(seats.into()));
        if let Some(field) = characteristics.unused_field() {
            let why = format!("is of kind {}, which has no '{field}'", kind.name());
            return Err(BadOffer { name, why });
        }

        let account = match account.map(AccountText::source).transpose() {
            Ok(account) => account,
            Err(why) => return Err(BadOffer { name, why }),
        };
        let access = if endpoints.is_empty() && account.is_none() {
            None
        } else {
            Some(Access { endpoints, account: account.unwrap_or_default() })
        };

        let Characteristics { cpu, memory, pods, storage, gpu, .. } = characteristics;
        let pods = match seats {
            Some(seats) => seats,
            // A service without seats goes to its first buyer as a whole.
            None if access.is_some() && pods.is_zero() => Quantity::units(1),
            None => pods,
        };
        let base = Resources { cpu, memory, pods, storage, gpu };

        // GPUs with a price of their own aren't covered by the price of the base.
        let PriceText { amount, currency, period, priced, per_gpu } = price;
        let covered = if per_gpu.is_some() { Resources { gpu: Quantity::ZERO, ..base } } else { base };
        let priced = priced.unwrap_or_else(|| default_priced(&covered));

        let partitionable = match policies.partitionable {
            Some(PartitionableText { min, step }) => Some(Partitionable { min, step }),
            None => seats.map(one_seat),
        };
        let service = if let Kind::Service(service) = &kind { service.name.clone() } else { String::new() };
        let mut offer = Self {
            name,
            kind,
            base,
            policies: Policies {
                partitionable,
                aggregatable: policies
                    .aggregatable
                    .map(|AggregatableText { min_count, max_count }| Aggregatable { min_count, max_count }),
            },
            price: Price { amount, currency, period, priced },
            gpu_price: per_gpu,
            properties: Properties {
                latency_ms: properties.latency_ms,
                security_standards: properties.security_standards,
                carbon: properties.carbon,
                network: NetworkRules { denied: properties.network.denied, mandatory: properties.network.mandatory },
                tags: properties.tags,
                additional: properties.additional,
            },
            location,
            expires_in,
            access,
        };
        offer.announce_access(&service);
        Ok(offer)
    }
}

impl From<Offer> for OfferText {
    fn from(offer: Offer) -> Self {
        let Offer { name, kind, base, policies, price, gpu_price, mut properties, location, expires_in, access } =
            offer;
        let Access { endpoints, account } = access.unwrap_or_default();
        let Resources { cpu, memory, pods, storage, gpu } = base;
        let mut characteristics = Characteristics { cpu, memory, pods, storage, gpu, ..Characteristics::default() };
        let kind = characteristics.fill(kind);
        characteristics.fill_gpus(&mut properties.additional);
        Self {
            name,
            kind,
            expires_in,
            characteristics,
            policies: PoliciesText {
                partitionable: policies
                    .partitionable
                    .map(|Partitionable { min, step }| PartitionableText { min, step }),
                aggregatable: policies
                    .aggregatable
                    .map(|Aggregatable { min_count, max_count }| AggregatableText { min_count, max_count }),
            },
            price: PriceText {
                amount: price.amount,
                currency: price.currency,
                period: price.period,
                priced: Some(price.priced),
                per_gpu: gpu_price,
            },
            location,
            properties: PropertiesText {
                latency_ms: properties.latency_ms,
                security_standards: properties.security_standards,
                carbon: properties.carbon,
                network: NetworkText { denied: properties.network.denied, mandatory: properties.network.mandatory },
                tags: properties.tags,
                additional: properties.additional,
            },
            endpoints,
            account: account.into(),
        }
    }
}
