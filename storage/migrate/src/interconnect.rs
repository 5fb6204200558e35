//! Rewrites zones, descriptions and relationships, whose optional fields were in maps of numbered byte strings.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, DomainKey};
use rear_proto::{
    Epoch, Party,
    operator::{
        Certificates, Country, Description, Federator, FederatorId, Geo, HttpPartnerState, Introductions, ManagedState,
        Nodes, Quota, RelationshipState, Statement, Zone, ZoneId, ZoneInfo, ZoneRequestNumber, ZoneResponse,
    },
    wire::codec,
};
use serde::{Deserialize, de::DeserializeOwned};

use crate::decode;

/// The optional fields of a value, by number. A malformed field counts as absent, as it did for the old readers.
#[derive(Deserialize)]
struct Numbered(BTreeMap<u16, Vec<u8>>);

impl Numbered {
    fn has(&self, number: u16) -> bool {
        self.0.contains_key(&number)
    }

    fn value<T: DeserializeOwned>(&self, number: u16) -> Option<T> {
        codec::decode(self.0.get(&number)?).ok()
    }

    /// Reads a value that was split over up to four numbers.
    fn pieces<T: DeserializeOwned>(&self, first: u16) -> Option<T> {
        let bytes: Vec<u8> = self.0.range(first..first + 4).flat_map(|(_, piece)| piece).copied().collect();
        codec::decode(&bytes).ok()
    }
}

#[derive(Deserialize)]
struct OldFederator(FederatorId, String, Country, Option<String>, Vec<String>, Option<String>, Numbered);

impl From<OldFederator> for Federator {
    fn from(OldFederator(id, operator, country, mcc, mnc, locator, _unused): OldFederator) -> Self {
        Self { id, operator, country, mcc, mnc, locator }
    }
}

#[derive(Deserialize)]
struct OldZoneInfo(ZoneId, Option<Geo>, Option<String>, Option<String>, Option<String>, Option<Country>, u32, Numbered);

impl From<OldZoneInfo> for ZoneInfo {
    fn from(OldZoneInfo(id, geo, city, state, locality, country, nodes, _unused): OldZoneInfo) -> Self {
        Self { id, geo, city, state, locality, country, nodes }
    }
}

#[derive(Deserialize)]
struct OldStatement {
    number: Epoch,
    federator: Option<OldFederator>,
    registers: Option<ZoneRequestNumber>,
    wants: BTreeMap<ZoneId, ZoneRequestNumber>,
    admits: Option<ZoneRequestNumber>,
    shares: BTreeMap<ZoneId, OldZoneInfo>,
    grants: BTreeMap<ZoneId, ZoneResponse>,
    is_gone: bool,
    numbered: Numbered,
}

impl OldStatement {
    fn partial_description(&self) -> Option<Box<Description>> {
        self.numbered.value(3)
    }

    fn has_ended_loan(&self) -> bool {
        self.numbered.has(8)
    }
}

impl From<OldStatement> for Statement {
    fn from(old: OldStatement) -> Self {
        let OldStatement { number, federator, registers, wants, admits, shares, grants, is_gone, numbered } = old;
        Self {
            number,
            federator: federator.map(Federator::from),
            registers,
            wants,
            admits,
            shares: shares.into_iter().map(|(id, info)| (id, info.into())).collect(),
            grants,
            is_gone,
            shares_all: numbered.value(4),
            federation_zones: numbered.value(5).unwrap_or_default(),
            registered_for_federations: numbered.value(6).unwrap_or_default(),
            follows: numbered.value(7),
            introductions: Introductions {
                may_be_named: numbered.has(1),
                named: numbered.value(2).unwrap_or_default(),
                pool_members: numbered.pieces(10).unwrap_or_default(),
            },
        }
    }
}

/// An HTTP partner's address, fingerprint, id, API key and unshared zones.
type OldHttpPartner = (String, [u8; 32], String, String, BTreeSet<ZoneId>);

#[derive(Deserialize)]
struct OldRelationship {
    name: String,
    ours: OldStatement,
    acknowledged: Option<Epoch>,
    theirs: Option<OldStatement>,
    quotas: BTreeMap<ZoneId, Quota>,
    given_back: BTreeMap<ZoneId, ZoneRequestNumber>,
    dial: Option<(Party, [u8; 16], String)>,
    web: Option<OldHttpPartner>,
    written_name: Option<String>,
    certificates: Option<Certificates>,
    planned_description: Option<Description>,
}

/// Turns version 1 of the domain's description as an operator into version 2.
pub(crate) fn federator(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (federator, secret): (OldFederator, Option<Digest>) = decode(bytes)?;
    Ok(codec::encode(&(Federator::from(federator), secret)))
}

/// Turns version 1 of a zone into version 2.
pub(crate) fn zone(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (info, nodes): (OldZoneInfo, Nodes) = decode(bytes)?;
    Ok(codec::encode(&Zone { info: info.into(), nodes }))
}

/// Turns version 3 of a relationship into version 4.
pub(crate) fn relationship(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let old: OldRelationship = decode(bytes)?;
    let appended = (old.theirs.as_ref().and_then(OldStatement::partial_description), old.ours.has_ended_loan());
    let statements = (Statement::from(old.ours), old.acknowledged, old.theirs.map(Statement::from));
    let contact = (old.dial, old.web.map(|web| (web, old.certificates.unwrap_or_default())));
    let plan = (old.written_name, old.planned_description);
    Ok(codec::encode(&(old.name, statements, old.quotas, old.given_back, contact, plan, appended)))
}

/// Turns version 1 of another supernode's zones and partners into version 2.
pub(crate) fn replica(bytes: &[u8]) -> Result<Vec<u8>, String> {
    // The list of relationships was always empty, because they have rows of their own.
    type Old = (Epoch, Option<OldFederator>, Vec<(OldZoneInfo, Nodes)>, Vec<DomainKey>, Vec<()>, Numbered);
    let (number, federator, zones, partners, _, numbered): Old = decode(bytes)?;
    Ok(codec::encode(&ManagedState {
        number,
        federator: federator.map(Federator::from),
        zones: zones.into_iter().map(|(info, nodes)| Zone { info: info.into(), nodes }).collect(),
        partners,
        dealings: Vec::new(),
        written_names: numbered.value(1).unwrap_or_default(),
        federation_shares: numbered.value(2).unwrap_or_default(),
    }))
}

/// Turns version 1 of another supernode's relationship into version 2.
pub(crate) fn replicated_relationship(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (partner, name, ours, theirs, quotas): (_, _, OldStatement, Option<OldStatement>, _) = decode(bytes)?;
    let web = ours.numbered.pieces(100);
    Ok(codec::encode(&RelationshipState {
        partner,
        name,
        quotas,
        web: web.map(|(address, fingerprint, id, certificates)| HttpPartnerState {
            address,
            fingerprint,
            id,
            certificates,
        }),
        partial_description: theirs.as_ref().and_then(OldStatement::partial_description),
        has_ended_loan: ours.has_ended_loan(),
        ours: ours.into(),
        theirs: theirs.map(Statement::from),
    }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use federation::interconnect::Relationship;
    use rear_proto::{Request, RequestMessage, Table, operator::Origin};

    use super::*;

    /// Returns the rewritten rows of one kind. The samples come from the two supernodes of the domain alpha, which has
    /// founded a pool with beta and chem, has borrowed from provider, and has an HTTP partner.
    fn rows<T: DeserializeOwned>(key: &str) -> Vec<T> {
        let samples = include_str!("samples/interconnect.hex").lines().filter_map(|line| line.split_once(' '));
        let old =
            samples.filter(|(kind, _)| *kind == key.trim_end_matches('/')).map(|(_, row)| hex::decode(row).unwrap());
        let new = old.map(|row| crate::current(Table::Interconnect, key.as_bytes(), &row).unwrap().unwrap());
        new.map(|row| decode(&row[2..]).unwrap()).collect()
    }

    #[test]
    fn relationships_keep_their_pools_loans_and_certificates() {
        let [beta, chem, provider, gamma]: [Relationship; 4] = rows("edge/").try_into().unwrap();
        let ours = beta.statement();
        assert_eq!(Vec::from_iter(ours.federation_zones.values()), [&Origin::Federation]);
        assert!(ours.registered_for_federations.iter().eq(beta.theirs().unwrap().federation_zones.keys()));
        assert_eq!(ours.registered_for_federations.len(), 1);
        assert!(ours.introductions.may_be_named);
        assert_eq!(Vec::from_iter(ours.introductions.named.iter().map(|(domain, _)| &domain.name)), ["chem", "lender"]);
        assert_eq!(chem.statement().introductions.pool_members.len(), 1);

        assert_eq!((provider.has_ended_loan(), beta.has_ended_loan()), (true, false));
        assert_eq!(provider.statement().follows, Some(BTreeSet::new()));
        assert_eq!(provider.shares_all().unwrap().limit.cpu, "2".parse().unwrap());
        assert_eq!(provider.shared().count(), 2);

        assert_eq!((gamma.written_name(), gamma.federator()), ("Gamma_East", None));
        assert_eq!(gamma.description().unwrap().operator.unwrap(), "Gamma");
        assert_eq!(gamma.planned_description().unwrap().operator.as_deref(), Some("Gamma"));
        let web = gamma.web().unwrap();
        assert_eq!((&*web.id, &*web.key), ("gamma-federation", "k3y"));
        assert!(web.vouched_chain()[0].len() > 4096, "the replica had it in two pieces");
    }

    #[test]
    fn a_replica_still_matches_the_rows_that_it_copies() {
        let [mut state]: [ManagedState; 1] = rows("kept/").try_into().unwrap();
        let [(federator, _)]: [(Federator, Option<Digest>); 1] = rows("self").try_into().unwrap();
        assert_eq!((&*federator.operator, federator.mcc.as_deref()), ("Alpha", Some("222")));
        assert_eq!(state.federator, Some(federator));
        assert_eq!(state.zones, rows::<Zone>("zone/"));
        assert_eq!(state.zones[1].info.city.as_deref(), Some("Torino"));
        assert_eq!(Vec::from_iter(state.written_names.values()), ["Gamma_East"]);
        assert_eq!(Vec::from_iter(state.federation_shares.keys().map(|(zone, _)| zone)), [&state.zones[0].info.id]);

        let relationships = rows::<Relationship>("edge/");
        state.dealings = relationships
            .iter()
            .zip(&state.partners)
            .map(|(relationship, partner)| relationship.replica(*partner))
            .collect();
        assert_eq!(state.dealings, rows::<RelationshipState>("keptdealing/"));
        RequestMessage { request: Request::Keeping(Box::new(state)), tell: false }.validate().unwrap();
    }
}
