//! The JSON of FLUIDOS node 0.1.2. Unknown fields of a request are skipped, among them the buyer's kubeconfig.

use std::collections::BTreeMap;

use kernel::{Quantity, Resources, Time};
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// The only kind of flavour that this seller has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    #[serde(rename = "k8slice")]
    K8Slice,
}

/// The statement of a party about itself; nothing proves it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    #[serde(rename = "ID")]
    pub(crate) id: String,
    /// The host and the port at which it takes orders.
    #[serde(rename = "IP", default)]
    pub(crate) address: String,
    #[serde(default)]
    pub(crate) domain: String,
    #[serde(rename = "additionalInformation", default)]
    pub(crate) cluster: Cluster,
}

/// The cluster of a party. It has no field for the kubeconfig, so that none can be stored, logged or returned.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Cluster {
    #[serde(rename = "liqoID", default)]
    pub(crate) id: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Flavour {
    #[serde(rename = "flavorID")]
    pub(crate) id: String,
    #[serde(rename = "providerID")]
    pub(crate) provider: String,
    #[serde(rename = "type")]
    pub(crate) kind: FlavourType,
    pub(crate) network_property_type: String,
    pub(crate) timestamp: String,
    pub(crate) location: Location,
    pub(crate) price: Price,
    pub(crate) owner: Identity,
    pub(crate) availability: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FlavourType {
    pub(crate) name: Kind,
    pub(crate) data: Slice,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Slice {
    /// FLUIDOS reads only this spelling.
    #[serde(rename = "charateristics")]
    pub(crate) characteristics: Characteristics,
    pub(crate) properties: Properties,
    pub(crate) policies: Policies,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Characteristics {
    pub(crate) architecture: String,
    pub(crate) cpu: Quantity,
    pub(crate) memory: Quantity,
    pub(crate) pods: Quantity,
    pub(crate) gpu: Gpus,
    /// Never left out: FLUIDOS crashes if it filters a candidate without it by storage.
    pub(crate) storage: Quantity,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Gpus {
    pub(crate) model: String,
    pub(crate) cores: Quantity,
    pub(crate) memory: Quantity,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Properties {
    /// In milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) latency: Option<u32>,
    pub(crate) security_standards: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) carbon_footprint: Option<CarbonFootprint>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CarbonFootprint {
    pub(crate) embodied: u32,
    pub(crate) operational: Vec<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Policies {
    pub(crate) partitionability: Partitionability,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Partitionability {
    pub(crate) cpu_min: Quantity,
    pub(crate) memory_min: Quantity,
    pub(crate) pods_min: Quantity,
    pub(crate) cpu_step: Quantity,
    pub(crate) memory_step: Quantity,
    pub(crate) pods_step: Quantity,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Location {
    pub(crate) latitude: String,
    pub(crate) longitude: String,
    /// FLUIDOS reads the country under this name.
    #[serde(rename = "altitude")]
    pub(crate) country: String,
    pub(crate) city: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Price {
    pub(crate) amount: String,
    pub(crate) currency: String,
    pub(crate) period: String,
}

/// The body of a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Order {
    #[serde(rename = "flavorID")]
    pub(crate) flavour: String,
    #[serde(rename = "buyerID")]
    pub(crate) buyer: Identity,
    /// `None` orders the flavour as it was listed.
    pub(crate) configuration: Option<Configuration>,
}

/// The ordered or the sold part of a flavour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Configuration {
    #[serde(rename = "type")]
    pub(crate) kind: Kind,
    pub(crate) data: Amounts,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Amounts {
    pub(crate) cpu: Quantity,
    pub(crate) memory: Quantity,
    pub(crate) pods: Quantity,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) gpu: Option<Gpus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) storage: Option<Quantity>,
}

/// A reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Transaction {
    #[serde(rename = "transactionID")]
    pub(crate) id: String,
    #[serde(rename = "flavorID")]
    pub(crate) flavour: String,
    pub(crate) configuration: Configuration,
    pub(crate) buyer: Identity,
    /// The buyer's cluster.
    #[serde(rename = "clusterID")]
    pub(crate) cluster: String,
    pub(crate) expiration_time: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Contract {
    #[serde(rename = "contractID")]
    pub(crate) id: String,
    #[serde(rename = "transactionID")]
    pub(crate) transaction: String,
    #[serde(rename = "flavor")]
    pub(crate) flavour: Flavour,
    #[serde(rename = "buyerID")]
    pub(crate) buyer: Identity,
    #[serde(rename = "buyerClusterID")]
    pub(crate) buyer_cluster: String,
    pub(crate) seller: Identity,
    pub(crate) peering_target_credentials: Credentials,
    pub(crate) expiration_time: String,
    pub(crate) configuration: Configuration,
    pub(crate) extra_information: BTreeMap<String, String>,
}

/// The means for a peering with the seller. This seller's kubeconfig is empty, since its node appears without one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credentials {
    #[serde(rename = "clusterID")]
    pub(crate) cluster: String,
    pub(crate) kubeconfig: String,
}

impl Order {
    /// Reads a body. The error has only the position: the parser's own text quotes values, and one may be a kubeconfig.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, Failure> {
        serde_json::from_slice(body).map_err(|error| {
            Failure::Malformed(format!(
                "invalid order at line {}, column {}: send flavorID, buyerID and a configuration of the type k8slice",
                error.line(),
                error.column()
            ))
        })
    }
}

impl From<&Resources> for Configuration {
    fn from(&Resources { cpu, memory, pods, storage, .. }: &Resources) -> Self {
        let storage = Some(storage).filter(|storage| !storage.is_zero());
        Self { kind: Kind::K8Slice, data: Amounts { cpu, memory, pods, gpu: None, storage } }
    }
}

impl From<&Configuration> for Resources {
    fn from(configuration: &Configuration) -> Self {
        let Amounts { cpu, memory, pods, ref gpu, storage } = configuration.data;
        let gpu = gpu.as_ref().map(|gpus| gpus.cores).unwrap_or_default();
        Self { cpu, memory, pods, storage: storage.unwrap_or_default(), gpu }
    }
}

/// Returns a time in whole seconds, as RFC 3339 writes it.
pub(crate) fn timestamp(time: Time) -> String {
    let seconds = i64::try_from(time.0 / 1000).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX).to_string()
}
