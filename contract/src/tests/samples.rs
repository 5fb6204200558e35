//! Fixed keys, domains and orders for the tests of this crate.

use kernel::{DomainKey, FlavourId, Key, NodeId, Quantity, Resources, Rng, Span, Time};
use manager_messages::{OrderPlan, Partner, ToContract};
use rear_proto::{
    Epoch, Mode, Party, Signed, Signer,
    flavour::Domain,
    local::NodeIdentity,
    membership::{Certificate, Credentials, IssuerList, Role},
    price::Rate,
};

use crate::{Config, Input, Manager};

pub(super) const NOW: Time = Time(1_700_000_000_000);

pub(super) fn signer(number: u8) -> Signer {
    Signer::from_secret(&[number; 32])
}

/// The signer number of domain alpha.
pub(super) const ALPHA: u8 = 250;
/// The signer number of domain beta.
pub(super) const BETA: u8 = 240;

pub(super) fn domain_key() -> DomainKey {
    domain(ALPHA)
}

pub(super) fn domain(number: u8) -> DomainKey {
    DomainKey(signer(number).id().0)
}

pub(super) fn partner(number: u8, supernode: NodeId) -> Partner {
    let domain = Domain { key: domain(number), name: format!("domain {number}") };
    Partner {
        name: domain.name.clone(),
        domain,
        on: true,
        is_suspended: false,
        is_of_pool: false,
        loan: None,
        supernodes: vec![supernode],
    }
}

pub(super) fn credentials(node: NodeId) -> Credentials {
    proof(ALPHA, node, Role::Node)
}

/// Credentials of a node in the domain with this number.
pub(super) fn proof(number: u8, node: NodeId, role: Role) -> Credentials {
    let domain = signer(number);
    let issuer = signer(number + 1);
    let key = DomainKey(domain.id().0);
    let expires = NOW + Span::secs(10_000_000);
    let list =
        IssuerList { domain: Domain { key, name: "alpha".to_owned() }, number: 1, issuers: vec![issuer.id()], expires };
    let certificate =
        Certificate { domain: key, node, role, issuer: issuer.id(), issued: NOW, expires, temporary: None };
    Credentials { list: Signed::new(list, &domain), certificate: Signed::new(certificate, &issuer) }
}

pub(super) fn rate(text: &str) -> Rate {
    text.parse().unwrap()
}

pub(super) fn cores(number: u64) -> Resources {
    Resources { cpu: Quantity::units(number), ..Resources::default() }
}

pub(super) fn party(node: NodeId) -> Party {
    Party { node, addresses: vec!["/ip4/127.0.0.1/udp/4001/quic-v1".to_owned()] }
}

pub(super) fn order_plan(seller: NodeId, key: u8, mode: Mode) -> OrderPlan {
    OrderPlan {
        is_of_domain: false,
        user: None,
        is_probe: false,
        data_label: None,
        workload: None,
        standby: None,
        key: Key([key; 16]),
        seller: party(seller),
        flavour: FlavourId([6; 16]),
        epoch: Epoch { starts: 1, changes: 1 },
        partition: cores(1),
        mode,
        term: Span::secs(3600),
        renewal: Span::secs(3600),
        away: Span::ZERO,
        channel: None,
        renew: false,
        activate_within: None,
        ceiling: rate("0.25EUR/h"),
    }
}

/// A manager in a domain, with `other` as its partner domain.
pub(super) fn domain_member(number: u8, own_domain: u8, role: Role, other: Option<Partner>, config: Config) -> Manager {
    let me = NodeIdentity { signer: signer(number), domain: domain(own_domain), role };
    let mut manager = Manager::new(config, me, Rng::from_number(u64::from(number)));
    let credentials = Box::new(proof(own_domain, manager.me.id, role));
    let mut out = Vec::new();
    kernel::Manager::handle(&mut manager, NOW, Input::Manager(ToContract::Credentials(credentials)), &mut out);
    kernel::Manager::handle(
        &mut manager,
        NOW,
        Input::Manager(ToContract::Partners(other.into_iter().collect())),
        &mut out,
    );
    assert!(out.is_empty());
    manager
}

/// A manager that is a member of domain alpha.
pub(super) fn member(number: u8, config: Config) -> Manager {
    let mut manager = non_member(number, config);
    let credentials = Box::new(credentials(manager.me.id));
    kernel::Manager::handle(&mut manager, NOW, Input::Manager(ToContract::Credentials(credentials)), &mut Vec::new());
    manager
}

/// A manager without a proof of membership.
pub(super) fn non_member(number: u8, config: Config) -> Manager {
    let me = NodeIdentity { signer: signer(number), domain: domain_key(), role: Role::Node };
    Manager::new(config, me, Rng::from_number(u64::from(number)))
}
