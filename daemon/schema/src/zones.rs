//! `/v1/zones`: the domain's zones, and those shared by partners.

use std::collections::BTreeMap;

use kernel::{FederationId, NodeId, Quantity};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, AmountsBody, EnumValue};

/// A zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Zone {
    /// Its name.
    pub zone: String,
    /// Number of its nodes.
    pub nodes: u32,
    /// A readable description of its location.
    #[serde(rename = "where")]
    pub place: String,
    /// Its latitude and longitude.
    pub geolocation: Option<String>,
    /// Its city.
    pub city: Option<String>,
    /// Its state or region within the country.
    pub region: Option<String>,
    /// Its part of the city.
    pub locality: Option<String>,
    /// The country's two-letter code.
    pub country: Option<String>,
    /// `own`, or the local name of the partner that shares it.
    pub owner: String,
    /// For one of this domain's zones: `Private`, `Shared` or `KeptElsewhere`. For a partner's: the state of this
    /// domain's registration.
    pub state: EnumValue,
    /// For one of this domain's zones: its nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<ZoneMembers>,
    /// The supernode that manages it, or at which to reserve; left out if it is this node, or if no use is granted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<NodeId>,
    /// A problem with it; left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// Fields only for zones managed by this node.
    #[serde(flatten)]
    pub own: Option<OwnZone>,
    /// Fields only for zones of partners.
    #[serde(flatten)]
    pub offered: Option<OfferedZone>,
}

/// Fields only for zones managed by this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OwnZone {
    /// The partners with which it is shared.
    pub partners: Vec<ZoneUser>,
    /// The federations with which it is shared; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub federations: Vec<ZoneFederation>,
    /// The capacity that its nodes lack for the partners' guarantees.
    pub short_of_guarantees: Option<Amounts>,
}

/// Fields only for zones of partners.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct OfferedZone {
    /// Why the partner has refused the registration; left out otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The maximum that this domain may use; left out if no use is granted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<Limits>,
    /// The capacity reserved for this domain; left out if no use is granted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guaranteed: Option<Limits>,
    /// The number of the registration request, which is the same for both operators.
    pub request: Option<String>,
}

/// Amounts by resource name; resources without a limit are left out.
pub type Limits = BTreeMap<EnumValue, Quantity>;

/// The nodes of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum ZoneMembers {
    /// Listed nodes.
    Listed(Vec<NodeId>),
    /// All nodes whose offers have this property: `NAME=VALUE`.
    Labelled(String),
}

/// A partner's use of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneUser {
    /// The partner's local name.
    pub name: String,
    /// The state of its registration.
    pub state: EnumValue,
    /// The maximum that it may use.
    pub limit: Limits,
    /// The capacity reserved for it, which other partners can't use.
    pub guaranteed: Limits,
    /// Its current use.
    pub used: Amounts,
    /// The number of its registration request, which is the same for both operators.
    pub request: Option<String>,
}

/// A federation whose members have a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneFederation {
    /// The federation's id.
    pub id: FederationId,
    /// Its name.
    pub name: String,
    /// The maximum that each member may use.
    pub limit: Limits,
}

/// The body of `PUT /v1/zones/{zone}/federations/{which}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FederationShareBody {
    /// The maximum that each member may use.
    pub limit: Option<AmountsBody>,
}

/// The body of `POST /v1/zones`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ZoneBody {
    /// The zone's name.
    pub id: String,
    /// Its nodes; empty if it has a label.
    #[serde(default)]
    pub nodes: Vec<String>,
    /// `NAME=VALUE`: includes all nodes whose offers have this property.
    pub label: Option<String>,
    /// Its latitude and longitude.
    pub geolocation: Option<String>,
    /// Its city.
    pub city: Option<String>,
    /// Its state or region within the country.
    #[serde(alias = "region")]
    pub state: Option<String>,
    /// Its part of the city.
    pub locality: Option<String>,
    /// The country's two-letter code.
    pub country: Option<String>,
}

/// The body of `POST /v1/zones/{zone}/share`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShareBody {
    /// The partner's local name.
    pub partner: String,
    /// The maximum that it may use.
    pub limit: Option<AmountsBody>,
    /// The capacity reserved for it, which other partners can't use.
    pub guaranteed: Option<AmountsBody>,
}

/// The body of `POST /v1/zones/{zone}/unshare`, `…/register` and `…/deregister`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PartnerBody {
    /// The partner's local name.
    pub partner: String,
}
