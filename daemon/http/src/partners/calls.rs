//! The JSON of the calls between operators' gateways, as the interconnect defines it. Memory is in GiB and cores are
//! whole numbers. In a response, "orig" and "dest" refer to the responder and the caller.
//!
//! Names are read without regard to case, as by the original servers: the aliases are in small letters.

use kernel::{Digest, Quantity, Resources};
use rear_proto::{
    Code, Refusal,
    operator::{Description, Federator, ParseNameError, Quota, ZoneInfo, ZoneRequestNumber},
};
use serde::{Deserialize, Serialize};

const GIB: u64 = 1 << 30;

/// The body of all calls: common fields, and optional ones for some of them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Call {
    #[serde(alias = "requestid")]
    pub request_id: String,
    pub operator: String,
    pub country: String,
    #[serde(alias = "origfederationid")]
    pub orig_federation_id: String,
    #[serde(alias = "destfederationid")]
    pub dest_federation_id: String,
    #[serde(rename = "MCC", alias = "mcc", skip_serializing_if = "Option::is_none")]
    pub mcc: Option<String>,
    #[serde(rename = "MNC", alias = "mnc", skip_serializing_if = "Vec::is_empty")]
    pub mnc: Vec<String>,
    #[serde(rename = "locatorEndPoint", alias = "locatorendpoint", skip_serializing_if = "Option::is_none")]
    pub locator: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    #[serde(alias = "partnerzone", skip_serializing_if = "Option::is_none")]
    pub partner_zone: Option<ZoneDescription>,
}

/// A zone, as described to partners.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ZoneDescription {
    #[serde(alias = "zoneid")]
    pub(super) zone_id: String,
    #[serde(alias = "geolocation")]
    pub(super) geo_location: String,
    pub(super) city: String,
    pub(super) state: String,
    pub(super) locality: String,
    #[serde(alias = "edgecount")]
    pub(super) edge_count: u32,
}

/// The response to a partner that registers with this domain.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RegistrationResponse {
    #[serde(alias = "requestid")]
    pub request_id: String,
    #[serde(alias = "origoperatorid")]
    pub orig_operator_id: String,
    #[serde(alias = "partneroperatorid")]
    pub partner_operator_id: String,
    #[serde(alias = "origfederationid")]
    pub orig_federation_id: String,
    #[serde(alias = "destfederationid")]
    pub dest_federation_id: String,
    #[serde(rename = "MCC", alias = "mcc")]
    pub mcc: String,
    #[serde(rename = "MNC", alias = "mnc")]
    pub mnc: Vec<String>,
    #[serde(rename = "locatorEndPoint", alias = "locatorendpoint")]
    pub locator: String,
    /// Few partners send it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub country: String,
    #[serde(alias = "partnerzone")]
    pub partner_zone: Vec<ZoneDescription>,
}

/// The response to a partner that registers zones.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ZoneRegistrationResponse {
    #[serde(alias = "requestid")]
    pub request_id: String,
    #[serde(alias = "leadoperatorid")]
    pub lead_operator_id: String,
    #[serde(alias = "partneroperatorid")]
    pub partner_operator_id: String,
    #[serde(alias = "federationid")]
    pub federation_id: String,
    pub zone: Vec<GrantedZone>,
}

/// A registered zone with its quota.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GrantedZone {
    #[serde(alias = "zoneid")]
    pub zone_id: String,
    #[serde(alias = "registrationtoken")]
    pub registration_token: String,
    #[serde(alias = "guaranteedresources")]
    pub guaranteed_resources: Amounts,
    #[serde(alias = "upperlimitquota")]
    pub upper_limit_quota: Amounts,
}

/// Whole cores, GiB of memory and disk, and accelerators.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Amounts {
    pub(super) cpu: u64,
    pub(super) ram: u64,
    pub(super) disk: u64,
    pub(super) gpu: u64,
}

impl Amounts {
    /// Converts and rounds down, so that no partner is promised more than exists.
    pub fn of(resources: &Resources) -> Self {
        Self {
            cpu: resources.cpu.to_units(),
            ram: resources.memory.to_units() / GIB,
            disk: resources.storage.to_units() / GIB,
            gpu: resources.gpu.to_units(),
        }
    }

    pub fn resources(self) -> Resources {
        let bytes = |gib: u64| Quantity::bytes(gib.saturating_mul(GIB));
        Resources {
            cpu: Quantity::units(self.cpu),
            memory: bytes(self.ram),
            pods: Quota::UNLIMITED,
            storage: bytes(self.disk),
            gpu: Quantity::units(self.gpu),
        }
    }
}

impl ZoneDescription {
    pub fn of(info: &ZoneInfo) -> Self {
        Self {
            zone_id: info.id.to_string(),
            geo_location: info.geo.map(|geo| geo.to_string()).unwrap_or_default(),
            city: info.city.clone().unwrap_or_default(),
            state: info.state.clone().unwrap_or_default(),
            locality: info.locality.clone().unwrap_or_default(),
            edge_count: info.nodes,
        }
    }

    /// Converts to the internal form.
    ///
    /// # Errors
    /// When the zone's name is invalid, or a text is too long.
    pub fn info(&self) -> Result<ZoneInfo, Refusal> {
        let info = ZoneInfo {
            id: self
                .zone_id
                .parse()
                .map_err(|error: ParseNameError| Refusal::new(Code::Malformed, error.to_string()))?,
            geo: self.geo_location.parse().ok(),
            city: non_empty(&self.city),
            state: non_empty(&self.state),
            locality: non_empty(&self.locality),
            country: None,
            nodes: self.edge_count,
        };
        info.validate().map(|()| info)
    }
}

impl Call {
    /// Fills in this domain's description.
    pub fn describe(&mut self, own: &Federator) {
        self.mcc.clone_from(&own.mcc);
        self.mnc.clone_from(&own.mnc);
        self.locator.clone_from(&own.locator);
    }

    /// Returns the caller's description.
    ///
    /// # Errors
    /// When a code has the wrong number of digits, or a text is too long.
    pub fn description(&self) -> Result<Description, Refusal> {
        let description = Description {
            id: self.orig_federation_id.parse().ok(),
            operator: non_empty(&self.operator),
            country: self.country.parse().ok(),
            mcc: self.mcc.as_deref().and_then(non_empty),
            mnc: self.mnc.clone(),
            locator: self.locator.as_deref().and_then(non_empty),
        };
        description.validate().map(|()| description)
    }
}

impl RegistrationResponse {
    /// Returns the description of the partner with this federation id.
    ///
    /// # Errors
    /// When a code has the wrong number of digits, or a text is too long.
    pub fn description(&self, id: &str) -> Result<Description, Refusal> {
        let description = Description {
            id: id.parse().ok(),
            operator: non_empty(&self.orig_operator_id),
            country: self.country.parse().ok(),
            mcc: non_empty(&self.mcc),
            mnc: self.mnc.clone(),
            locator: non_empty(&self.locator),
        };
        description.validate().map(|()| description)
    }
}

/// Returns a text unless it is empty.
fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Returns the number of a request: parsed if its id is one, else derived from the id by hashing.
pub fn number(request: &str) -> ZoneRequestNumber {
    let own = hex::decode(request).ok().and_then(|bytes| <[u8; 16]>::try_from(bytes).ok());
    let derived = || {
        let mut number = [0; 16];
        number.copy_from_slice(&Digest::of(request.as_bytes()).0[..16]);
        number
    };
    ZoneRequestNumber(own.unwrap_or_else(derived))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_whole_and_never_more_than_there_is() {
        let resources = Resources {
            cpu: Quantity::millis(2500),
            memory: Quantity::bytes(3 * GIB - 1),
            storage: Quantity::bytes(10 * GIB),
            ..Resources::default()
        };
        let amounts = Amounts::of(&resources);
        assert_eq!(amounts, Amounts { cpu: 2, ram: 2, disk: 10, gpu: 0 });
        assert_eq!(Amounts::of(&amounts.resources()), amounts);
    }

    #[test]
    fn a_request_keeps_its_number_and_others_get_one() {
        let number = ZoneRequestNumber([7; 16]);
        assert_eq!(self::number(&number.to_string()), number);
        assert_eq!(self::number("r1"), self::number("r1"));
        assert_ne!(self::number("r1"), self::number("r2"));
    }
}
