//! `/v1/zones`: the domain's zones, and those shared by partners.

use std::collections::BTreeMap;

use kernel::{FederationId, NodeId, Quantity};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, AmountsBody, EnumValue, ZoneState};

/// A named group of a domain's nodes that can be shared with partners.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Zone {
    /// The zone's name.
    pub zone: String,
    /// Number of the zone's nodes.
    pub nodes: u32,
    /// A readable description of the zone's location.
    #[serde(rename = "where")]
    pub place: String,
    /// The zone's latitude and longitude.
    pub geolocation: Option<String>,
    /// The zone's city.
    pub city: Option<String>,
    /// The zone's state or region within the country.
    pub region: Option<String>,
    /// The part of the city that the zone is in.
    pub locality: Option<String>,
    /// The country's two-letter code.
    pub country: Option<String>,
    /// `own` if the zone belongs to this domain, or otherwise your name for the partner that shares the zone.
    pub owner: String,
    /// For one of this domain's zones: `Private`, `Shared`, or `KeptElsewhere` if another supernode manages it. For a
    /// partner's zone: the state of this domain's request to use it, such as `Registered`.
    pub state: ZoneState,
    /// The nodes in the zone, if it belongs to this domain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<ZoneMembers>,
    /// For one of this domain's zones, the supernode that manages it; left out if that is this node. For a partner's
    /// zone, the supernode that accepts reservations; left out until the partner grants access.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<NodeId>,
    /// A problem with the zone; left out if there is none.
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
    /// The partners with which the zone is shared.
    pub partners: Vec<ZoneUser>,
    /// The federations with which the zone is shared; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub federations: Vec<ZoneFederation>,
    /// How much more capacity the zone's nodes would need to cover what is guaranteed to partners.
    pub short_of_guarantees: Option<Amounts>,
}

/// Fields only for zones of partners.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct OfferedZone {
    /// Why the partner refused this domain's request to use the zone; left out if it wasn't refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// For a partner's zone, the maximum resources that this domain may use; left out if the partner hasn't granted
    /// access.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<Limits>,
    /// For a partner's zone, the capacity reserved for this domain; left out if the partner hasn't granted access.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guaranteed: Option<Limits>,
    /// The number that identifies this domain's request to use the zone. Both domains see the same number.
    pub request: Option<String>,
}

/// Amounts by resource name; resources without a limit are left out.
pub type Limits = BTreeMap<EnumValue, Quantity>;

/// The nodes in a zone: either a list of node ids, or a `NAME=VALUE` label that selects them.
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
    /// Your name for the partner.
    pub name: String,
    /// The state of the partner's request to use the zone, such as `Registered`.
    pub state: EnumValue,
    /// The maximum resources that the partner may use.
    pub limit: Limits,
    /// The capacity reserved for the partner, which other partners can't use.
    pub guaranteed: Limits,
    /// The resources that the partner is currently using.
    pub used: Amounts,
    /// The number that identifies the partner's request to use the zone. Both domains see the same number.
    pub request: Option<String>,
}

/// A federation that a zone is shared with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneFederation {
    /// The federation's id.
    pub id: FederationId,
    /// The federation's name.
    pub name: String,
    /// The maximum resources that each member may use.
    pub limit: Limits,
}

/// The body of `PUT /v1/zones/{zone}/federations/{which}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FederationShareBody {
    /// The maximum resources that each member may use.
    pub limit: Option<AmountsBody>,
}

/// The body of `POST /v1/zones`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ZoneBody {
    /// The zone's name.
    pub id: String,
    /// The nodes to include in the zone. Leave this empty if you select them with `label`.
    #[serde(default)]
    pub nodes: Vec<String>,
    /// `NAME=VALUE`: includes all nodes whose offers have this property.
    pub label: Option<String>,
    /// The zone's latitude and longitude.
    pub geolocation: Option<String>,
    /// The zone's city.
    pub city: Option<String>,
    /// The zone's state or region within the country.
    #[serde(alias = "region")]
    pub state: Option<String>,
    /// The part of the city that the zone is in.
    pub locality: Option<String>,
    /// The country's two-letter code.
    pub country: Option<String>,
}

/// The body of `POST /v1/zones/{zone}/share`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShareBody {
    /// Your name for the partner.
    pub partner: String,
    /// The maximum resources that the partner may use.
    pub limit: Option<AmountsBody>,
    /// The capacity reserved for the partner, which other partners can't use.
    pub guaranteed: Option<AmountsBody>,
}

/// The body of `POST /v1/zones/{zone}/unshare`, `…/register` and `…/deregister`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PartnerBody {
    /// Your name for the partner.
    pub partner: String,
}
