//! Reads the signed values of the releases up to 0.5, whose optional fields were in a map of numbered byte strings.
//!
//! Archives, receipts and the histories of federations can't be signed again, so these formats stay for good. Nothing
//! writes them. The other signed types of those releases ended in an empty map, whose one byte today's reader skips.

use std::collections::BTreeMap;

use kernel::{Digest, DomainKey, Span};
use serde::{Deserialize, de::DeserializeOwned};

use super::Format;
use crate::{
    contract::{Contract, Order, OrderOptions, Reserved, ShareTerms},
    flavour::Domain,
    governance::{Change, FederationRules, Policy, Proposal},
    membership::Certificate,
    wire::codec,
};

pub(crate) const ORDER_V1: Format<Order> = Format { tag: "tombolo order 1", decode: order };
pub(crate) const RESERVED_V1: Format<Reserved> = Format { tag: "tombolo reserved 1", decode: reserved };
pub(crate) const CONTRACT_V1: Format<Contract> = Format { tag: "tombolo contract 1", decode: contract };
pub(crate) const CERTIFICATE_V1: Format<Certificate> = Format { tag: "tombolo certificate 1", decode: certificate };
pub(crate) const PROPOSAL_V1: Format<Proposal> = Format { tag: "tombolo proposal 1", decode: proposal };

/// The optional fields of a value, by number. A malformed field counts as absent.
#[derive(Deserialize)]
struct Numbered(BTreeMap<u16, Vec<u8>>);

impl Numbered {
    fn has(&self, number: u16) -> bool {
        self.0.contains_key(&number)
    }

    fn value<T: DeserializeOwned>(&self, number: u16) -> Option<T> {
        codec::decode(self.0.get(&number)?).ok()
    }

    /// Reads milliseconds in 8 bytes, little-endian.
    fn span(&self, number: u16) -> Option<Span> {
        self.value(number).map(u64::from_le_bytes).map(Span)
    }

    fn order_options(&self) -> OrderOptions {
        let cpu = self.value(14).unwrap_or_default();
        OrderOptions {
            away: self.span(1).unwrap_or_default(),
            channel: self.value(2),
            renewal: self.span(3),
            is_for_itself: self.has(4),
            returns: self.has(5),
            share: self.value(6).map(|(partner, zone, storage, is_loan)| ShareTerms {
                partner,
                zone,
                storage,
                is_loan,
                cpu,
            }),
            is_probe: self.has(7),
            standby: self.value(8),
            user: self.value(9),
            holder: self.value(10),
            excess: self.value(11),
            workload: self.value(12),
            data_label: self.value(13),
        }
    }
}

fn order(bytes: &[u8]) -> Option<Order> {
    let (parties, offer, terms, tunnel_key, numbered) = codec::decode(bytes).ok()?;
    let (key, buyer, seller, placed) = parties;
    let (flavour, epoch, partition) = offer;
    let (mode, term, activate_within, ceiling) = terms;
    let options = Numbered::order_options(&numbered);
    Some(Order {
        key,
        buyer,
        seller,
        placed,
        flavour,
        epoch,
        partition,
        mode,
        term,
        activate_within,
        ceiling,
        tunnel_key,
        options,
    })
}

fn reserved(bytes: &[u8]) -> Option<Reserved> {
    let ((order, price, term, purchase_within, at), numbered): (_, Numbered) = codec::decode(bytes).ok()?;
    let away = numbered.span(1).unwrap_or_default();
    Some(Reserved {
        order,
        price,
        term,
        purchase_within,
        at,
        away,
        firm_for: numbered.span(2),
        notice: numbered.span(3),
    })
}

fn contract(bytes: &[u8]) -> Option<Contract> {
    let (fields, numbered): (_, Numbered) = codec::decode(bytes).ok()?;
    let (order, held, price, start, term, activate_within, backed_by, tunnel_key, endorsement) = fields;
    Some(Contract {
        order,
        held,
        price,
        start,
        term,
        activate_within,
        backed_by,
        tunnel_key,
        endorsement,
        away: numbered.span(1).unwrap_or_default(),
        firm_for: numbered.span(2),
        notice: numbered.span(3),
    })
}

fn certificate(bytes: &[u8]) -> Option<Certificate> {
    let ((domain, node, role, issuer, issued, expires), numbered): (_, Numbered) = codec::decode(bytes).ok()?;
    Some(Certificate { domain, node, role, issuer, issued, expires, temporary: numbered.value(1) })
}

fn proposal(bytes: &[u8]) -> Option<Proposal> {
    let (fields, numbered): (_, Numbered) = codec::decode(bytes).ok()?;
    let (federation, parents, change, initiator, teller, opened, ends, nonce) = fields;
    let purpose = purpose(change);
    Some(Proposal { federation, parents, purpose, initiator, teller, opened, ends, nonce, absent: numbered.has(1) })
}

type RulesV1 = (Policy, bool, Span, Numbered);

#[derive(Deserialize)]
enum ChangeV1 {
    CreateFederation(String, String, RulesV1, Vec<Domain>),
    AddMember(Domain),
    RemoveMember(DomainKey, bool),
    DissolveFederation,
    ChangePolicy(RulesV1),
    CreateNetwork(String, Vec<DomainKey>),
    DissolveNetwork(Digest),
    LeaveNetwork(Digest),
}

fn purpose(change: ChangeV1) -> Change {
    match change {
        ChangeV1::CreateFederation(name, description, rules, members) => {
            Change::CreateFederation { name, description, statute: statute(rules), members }
        }
        ChangeV1::AddMember(member) => Change::AddMember { member },
        ChangeV1::RemoveMember(member, at_once) => Change::RemoveMember { member, at_once },
        ChangeV1::DissolveFederation => Change::DissolveFederation,
        ChangeV1::ChangePolicy(rules) => Change::ChangePolicy { statute: statute(rules) },
        ChangeV1::CreateNetwork(name, members) => Change::CreateNetwork { name, members },
        ChangeV1::DissolveNetwork(network) => Change::DissolveNetwork { network },
        ChangeV1::LeaveNetwork(network) => Change::LeaveNetwork { network },
    }
}

fn statute((policy, closed, least_term, numbered): RulesV1) -> FederationRules {
    FederationRules { policy, closed, least_term, pool: numbered.has(1) }
}
