//! Domains as operators: how a domain describes itself to other operators, and the zones that it shares.
//!
//! A zone is a named set of a domain's nodes. Other operators learn its name, its location and how many nodes it has,
//! but never which nodes.

mod geo;
mod guarantees;
mod http_partner;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, FederationId, NodeId, Quantity, Resource, Resources};
use serde::{Deserialize, Deserializer, Serialize, de};

use crate::flavour::{Domain, Epoch, Flavour, Party};

pub use geo::{Geo, ParseGeoError};
pub use guarantees::Guarantees;
pub use http_partner::{CertificateFacts, Certificates, HttpPartnerState};

crate::growing!(Federator, ZoneInfo, Statement, Introductions, ManagedState, RelationshipState, HttpPartnerState);

/// The least and the most characters of a zone's name.
const ZONE_ID: std::ops::RangeInclusive<usize> = 8..=32;
/// The least and the most characters of a federator's id.
const FEDERATOR_ID: std::ops::RangeInclusive<usize> = 8..=128;

/// The error for text that is not a valid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "'{text}' is not a valid {what} id: use {} to {} letters, digits, '-' and '_', with a letter or digit at both ends",
    .length.0, .length.1
)]
pub struct ParseNameError {
    text: String,
    what: &'static str,
    length: (usize, usize),
}

fn checked(text: &str, what: &'static str, length: &std::ops::RangeInclusive<usize>) -> Result<(), ParseNameError> {
    let is_inner = |c: u8| c.is_ascii_alphanumeric() || c == b'-' || c == b'_';
    let is_end = |c: Option<&u8>| c.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    if length.contains(&bytes.len())
        && bytes.iter().copied().all(is_inner)
        && is_end(bytes.first())
        && is_end(bytes.last())
    {
        return Ok(());
    }
    let text = text.chars().take(80).collect();
    let length = (*length.start(), *length.end());
    Err(ParseNameError { text, what, length })
}

/// Declares a name type that is checked whenever it is parsed or deserialised.
macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $what:literal, $length:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        pub struct $name(String);

        impl $name {
            /// Returns the name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl std::str::FromStr for $name {
            type Err = ParseNameError;

            fn from_str(text: &str) -> Result<Self, ParseNameError> {
                checked(text, $what, &$length).map(|()| Self(text.to_owned()))
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
            }
        }
    };
}

name! {
    /// The name of a zone, unique in its domain.
    ZoneId, "zone", ZONE_ID
}
name! {
    /// An operator's id towards other operators: its federation id.
    FederatorId, "federator", FEDERATOR_ID
}

/// A country, by its two-letter code (ISO 3166-1 alpha-2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Country([u8; 2]);

/// The error for text that is not a country code.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid country code '{0}': it must be a valid ISO 3166-1 alpha-2 code, such as IT")]
pub struct ParseCountryError(String);

/// The assigned codes.
const COUNTRIES: &str = "AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR BS \
    BT BV BW BY BZ CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET FI FJ \
    FK FM FO FR GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ IR IS IT \
    JE JM JO JP KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK ML MM MN MO MP \
    MQ MR MS MT MU MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF PG PH PK PL PM PN PR PS PT PW PY QA RE \
    RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF TG TH TJ TK TL TM TN TO TR TT TV \
    TW TZ UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS YE YT ZA ZM ZW";

impl std::str::FromStr for Country {
    type Err = ParseCountryError;

    fn from_str(text: &str) -> Result<Self, ParseCountryError> {
        let exists = COUNTRIES.split_ascii_whitespace().any(|code| code == text);
        let letters: Option<[u8; 2]> = text.as_bytes().try_into().ok().filter(|_| exists);
        letters.map(Self).ok_or_else(|| ParseCountryError(text.chars().take(80).collect()))
    }
}

impl std::fmt::Display for Country {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [first, second] = self.0.map(char::from);
        write!(f, "{first}{second}")
    }
}

impl Serialize for Country {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Country {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// A domain's description of itself for other operators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Federator {
    /// Its id towards other operators.
    pub id: FederatorId,
    /// The operator's name.
    pub operator: String,
    /// The country in which it operates.
    pub country: Country,
    /// Its mobile country code, three digits; `None` without a mobile network.
    pub mcc: Option<String>,
    /// Its mobile network codes, two or three digits each.
    pub mnc: Vec<String>,
    /// The URL of its locator service.
    pub locator: Option<String>,
}

/// An operator's description of itself, which may omit any part, such as the country.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// Its id towards other operators.
    pub id: Option<FederatorId>,
    /// The operator's name.
    pub operator: Option<String>,
    /// The country in which it operates.
    pub country: Option<Country>,
    /// Its mobile country code.
    pub mcc: Option<String>,
    /// Its mobile network codes.
    pub mnc: Vec<String>,
    /// The URL of its locator service.
    pub locator: Option<String>,
}

impl Description {
    /// Returns this description, with omitted parts taken from an earlier one.
    #[must_use]
    pub fn or(self, before: Self) -> Self {
        Self {
            id: self.id.or(before.id),
            operator: self.operator.or(before.operator),
            country: self.country.or(before.country),
            mcc: self.mcc.or(before.mcc),
            mnc: if self.mnc.is_empty() { before.mnc } else { self.mnc },
            locator: self.locator.or(before.locator),
        }
    }

    /// Returns the complete description, if it has an id, a name and a country.
    pub fn whole(&self) -> Option<Federator> {
        let Self { id, operator, country, mcc, mnc, locator } = self.clone();
        let id = id?;
        let operator = operator?;
        let country = country?;
        Some(Federator { id, operator, country, mcc, mnc, locator })
    }
}

impl From<&Federator> for Description {
    fn from(federator: &Federator) -> Self {
        let Federator { id, operator, country, mcc, mnc, locator } = federator.clone();
        Self { id: Some(id), operator: Some(operator), country: Some(country), mcc, mnc, locator }
    }
}

/// A zone, as other operators see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ZoneInfo {
    /// The zone's name.
    pub id: ZoneId,
    /// Its coordinates.
    pub geo: Option<Geo>,
    /// Its city.
    pub city: Option<String>,
    /// Its state or region.
    pub state: Option<String>,
    /// Its part of the city.
    pub locality: Option<String>,
    /// Its country.
    pub country: Option<Country>,
    /// The number of its nodes.
    pub nodes: u32,
}

/// A named set of the domain's nodes, as the domain itself stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zone {
    /// The part that partners see.
    pub info: ZoneInfo,
    /// Its nodes.
    pub nodes: Nodes,
}

/// The rule for which nodes belong to a zone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Nodes {
    /// These nodes.
    Listed(BTreeSet<NodeId>),
    /// All nodes whose offers have this label among their properties, including future ones.
    Labelled {
        /// The label's name.
        name: String,
        /// Its value.
        value: String,
    },
}

impl Nodes {
    /// Returns whether the owner of an offer belongs to the zone.
    pub fn contain(&self, flavour: &Flavour) -> bool {
        match self {
            Self::Listed(nodes) => nodes.contains(&flavour.owner),
            Self::Labelled { name, value } => flavour.properties.additional.get(name) == Some(value),
        }
    }
}

/// How much of a zone a partner may use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// Capacity that is kept free for the partner: other partners can't take it.
    pub guaranteed: Resources,
    /// The most that the partner may use at once.
    pub limit: Resources,
}

impl Quota {
    /// More than any zone has, so that the zone itself is the limit.
    pub const UNLIMITED: Quantity = Quantity::units(u64::MAX);

    /// Returns a quota that allows the whole zone and guarantees nothing.
    pub fn whole() -> Self {
        let all = Self::UNLIMITED;
        let limit = Resources { cpu: all, memory: all, pods: all, storage: all, gpu: all };
        Self { guaranteed: Resources::default(), limit }
    }

    /// Returns the limits of those resources that have one, for messages.
    pub fn limits(&self) -> Resources {
        let mut limits = self.limit;
        for resource in Resource::ALL.into_iter().filter(|resource| self.limit.of(*resource) == Self::UNLIMITED) {
            *limits.of_mut(resource) = Quantity::ZERO;
        }
        limits
    }
}

/// A partner's permission to use a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZoneGrant {
    /// The zone.
    pub zone: ZoneId,
    /// How much of it the partner may use.
    pub quota: Quota,
    /// The supernode to reserve at. It alone counts the usage.
    pub supernode: NodeId,
    /// Grows whenever another supernode manages the zone.
    pub epoch: u64,
}

/// The complete state that a domain reports to a partner. A later statement replaces an earlier one, so a lost
/// statement does no lasting harm, and none has to be undone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Statement {
    /// The statement's number; the highest counts.
    pub number: Epoch,
    /// The domain's description of itself.
    pub federator: Option<Federator>,
    /// As a borrower: the request for access to the partner's zones.
    pub registers: Option<ZoneRequestNumber>,
    /// As a borrower: its requests for zones of the partner.
    pub wants: BTreeMap<ZoneId, ZoneRequestNumber>,
    /// As a provider: the number of the partner's request that it has accepted, if any.
    pub admits: Option<ZoneRequestNumber>,
    /// As a provider: the zones that it shares with the partner.
    pub shares: BTreeMap<ZoneId, ZoneInfo>,
    /// As a provider: its responses to the partner's requests for zones.
    pub grants: BTreeMap<ZoneId, ZoneResponse>,
    /// Whether the domain has ended the partnership.
    pub is_gone: bool,
    /// As a provider: the quota for each zone, if it shares all of its current and future zones.
    pub shares_all: Option<Quota>,
    /// As a provider: the zones that the partner has as a member of a federation. The partner registers them by itself.
    pub federation_zones: BTreeMap<ZoneId, Origin>,
    /// As a borrower: those of the partner's `federation_zones` that it has registered before.
    pub registered_for_federations: BTreeSet<ZoneId>,
    /// As a borrower that registers every shared zone by itself: the zones that it has registered before.
    pub follows: Option<BTreeSet<ZoneId>>,
    /// The other domains that it introduces to the partner.
    pub introductions: Introductions,
}

/// The source of a member's quota in a zone that is shared with its federation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The partner has the zone only as a member.
    Federation,
    /// The operator has also shared the zone with this partner by name. That share outlasts the membership.
    Operator,
    /// The partner has the zone only as a member of a pool, but with a quota of its own.
    OwnQuota,
}

/// The domains that one partner names to another, each with a supernode to connect to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Introductions {
    /// Whether the receiver may introduce the sender to its other partners.
    pub may_be_named: bool,
    /// The sender's partners that allow introductions.
    pub named: Vec<(Domain, Party)>,
    /// Other members of a common pool. A domain introduces the members whose admission it has proposed, and introduces all
    /// other members to them.
    pub pool_members: Vec<(DomainKey, Party)>,
}

/// The zones and partners that a supernode manages, as it reports them to its domain's other supernodes. They show the
/// zones' flavours on its behalf, and one of them can take its place.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ManagedState {
    /// The report's number; the highest counts.
    pub number: Epoch,
    /// The domain's description of itself.
    pub federator: Option<Federator>,
    /// All zones that it manages.
    pub zones: Vec<Zone>,
    /// All partners that it deals with.
    pub partners: Vec<DomainKey>,
    /// The state towards some of these partners; earlier reports about the others still hold.
    pub dealings: Vec<RelationshipState>,
    /// The partners' names as the operator has written them, where they differ from the names in this domain.
    pub written_names: BTreeMap<DomainKey, String>,
    /// The zones that are shared with federations, each with the limit of a member.
    pub federation_shares: BTreeMap<(ZoneId, FederationId), Resources>,
}

/// The state between a domain and a partner, as the supernode that manages it stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct RelationshipState {
    /// The partner's key.
    pub partner: DomainKey,
    /// The partner's name in this domain.
    pub name: String,
    /// The last statement to the partner.
    pub ours: Statement,
    /// The partner's last statement.
    pub theirs: Option<Statement>,
    /// The partner's quota for each zone, where it is not the whole zone.
    pub quotas: BTreeMap<ZoneId, Quota>,
    /// How to reach and recognise the partner, if it speaks HTTP.
    pub web: Option<HttpPartnerState>,
    /// What an HTTP partner has said about itself, until that is a complete description.
    pub partial_description: Option<Box<Description>>,
    /// Whether the partner has taken back everything that it had lent to this domain.
    pub has_ended_loan: bool,
}

/// The response to a request for a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZoneResponse {
    /// The partner may use the zone.
    Granted {
        /// The request that this responds to.
        request: ZoneRequestNumber,
        /// How much the partner may use, and where to reserve.
        grant: Box<ZoneGrant>,
    },
    /// The partner may not use the zone.
    Refused {
        /// The request that this responds to.
        request: ZoneRequestNumber,
        /// The reason.
        why: String,
    },
}

/// The number of a request; both domains store the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ZoneRequestNumber(pub [u8; 16]);

impl std::fmt::Display for ZoneRequestNumber {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_zones_and_federators() {
        for good in ["zone-one", "Zone_0001", "a2345678", "a1234567890123456789012345678901"] {
            assert_eq!(good.parse::<ZoneId>().unwrap().as_str(), good);
        }
        for bad in [
            "",
            "zone",
            "-zone-one",
            "zone-one_",
            "_zone-one",
            "zone one",
            "zöne-one",
            "a12345678901234567890123456789012",
        ] {
            let error = bad.parse::<ZoneId>().unwrap_err().to_string();
            assert!(error.contains(bad), "{error}");
            assert!(error.contains("8 to 32"), "{error}");
        }
        assert!("a".repeat(128).parse::<FederatorId>().is_ok());
        assert!("a".repeat(129).parse::<FederatorId>().is_err());
        // Deserialised names are checked as well.
        let bytes = crate::wire::codec::encode(&"zone one".to_owned());
        assert!(crate::wire::codec::decode::<ZoneId>(&bytes).is_err());
    }

    #[test]
    fn only_assigned_country_codes_are_valid() {
        assert_eq!("IT".parse::<Country>().unwrap().to_string(), "IT");
        for bad in ["", "USA", "it", "XX", "I", "ZZ", "AD AE"] {
            assert!(bad.parse::<Country>().is_err(), "{bad}");
        }
        assert_eq!(COUNTRIES.split_ascii_whitespace().count(), 249);
    }
}
