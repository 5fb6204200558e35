//! `/v1/federator`: descriptions of domains as operators.

use rear_proto::operator::Description;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The details that a domain publishes about its operator. A partner may omit any of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Federator {
    /// The id that identifies the domain to its partners. This is normally the domain's key, but a partner that
    /// connects over HTTP chooses its own id.
    pub federation_id: Option<String>,
    /// The operator's name.
    pub operator: Option<String>,
    /// The operator's country, as a two-letter code.
    pub country: Option<String>,
    /// The operator's mobile country code.
    pub mcc: Option<String>,
    /// The operator's mobile network codes.
    pub mnc: Vec<String>,
    /// The URL of a telecom operator's locator service. Tombolo passes it on to partners, but doesn't use it.
    pub locator: Option<String>,
}

impl From<&Description> for Federator {
    fn from(description: &Description) -> Self {
        let Description { id, operator, country, mcc, mnc, locator } = description.clone();
        Self {
            federation_id: id.map(|id| id.to_string()),
            operator,
            country: country.map(|country| country.to_string()),
            mcc,
            mnc,
            locator,
        }
    }
}

/// The details that partners see about this domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OwnFederator {
    /// The description that partners receive.
    #[serde(flatten)]
    pub federator: Federator,
    /// The address of this supernode's gateway, for partners that use HTTP.
    pub gateway: Option<String>,
}

/// The body of `PUT /v1/federator`; missing fields keep their value.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FederatorBody {
    /// The operator's name.
    pub operator: Option<String>,
    /// The operator's country, as a two-letter code.
    pub country: Option<String>,
    /// The operator's mobile country code.
    pub mcc: Option<String>,
    /// The operator's mobile network codes.
    pub mnc: Option<Vec<String>>,
    /// The URL of a telecom operator's locator service. Tombolo passes it on to partners, but doesn't use it.
    pub locator: Option<String>,
}

/// The secret that other operators need to add this domain as a partner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Secret {
    /// 32 hexadecimal digits.
    pub secret: String,
}
