//! `/v1/federator`: descriptions of domains as operators.

use rear_proto::operator::Description;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An operator's description; a partner may omit any part of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Federator {
    /// Its federation id: the domain's key, or the id chosen by a partner that uses HTTP.
    pub federation_id: Option<String>,
    /// The operator's name.
    pub operator: Option<String>,
    /// Its country's two-letter code.
    pub country: Option<String>,
    /// Its mobile country code.
    pub mcc: Option<String>,
    /// Its mobile network codes.
    pub mnc: Vec<String>,
    /// The address of its locator service.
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

/// This domain's description.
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
    /// Its country's two-letter code.
    pub country: Option<String>,
    /// Its mobile country code.
    pub mcc: Option<String>,
    /// Its mobile network codes.
    pub mnc: Option<Vec<String>>,
    /// The address of its locator service.
    pub locator: Option<String>,
}

/// The secret with which planned partners may connect to this domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Secret {
    /// 32 hexadecimal digits.
    pub secret: String,
}
