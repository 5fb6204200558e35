//! Sample domains, settings, queries and offers.

use discovery::{Config, config::Expose};
use kernel::{DomainKey, FlavourId, Quantity, QueryId, Resource, Resources, Span};
use rear_proto::{
    Epoch, Flavour, Kind, Policies, Properties, Selector,
    flavour::{Domain, K8Slice, Partitionable, Party},
    message::{List, Scope},
    price::{Money, Period, Price},
};

use super::node::Node;

pub const fn domain(n: u8) -> DomainKey {
    DomainKey([n; 32])
}

pub fn name_of(domain: &DomainKey) -> String {
    ["", "alpha", "beta", "gamma"][usize::from(domain.0[0])].to_owned()
}

pub fn everything() -> Config {
    let rule = Expose { partners: vec!["*".to_owned()], what: Selector::default(), resale: false };
    Config { expose: vec![rule], digests: true, ..Config::default() }
}

pub fn list(query: u8, text: &str, limit: u32) -> List {
    List {
        query: QueryId([query; 16]),
        selector: text.parse().unwrap(),
        limit,
        scope: Scope::Domain,
        exclude: Vec::new(),
        hops_left: 2,
        trail: Vec::new(),
        deadline: Span::secs(2),
        only: None,
        with_data: None,
        with_busy: false,
    }
}

/// Returns an offer of a node, with this number of 8 cores free.
pub fn offer(node: &Node, id: u16, cpu: u64, changes: u64) -> Flavour {
    let amounts = |cpu: u64| Resources {
        cpu: Quantity::units(cpu),
        memory: Quantity::bytes(cpu << 30),
        pods: Quantity::units(8),
        ..Resources::default()
    };
    let mut bytes = [0; 16];
    bytes[..2].copy_from_slice(&id.to_be_bytes());
    Flavour {
        id: FlavourId(bytes),
        epoch: Epoch { starts: node.starts, changes },
        owner: node.id,
        domain: Domain { key: node.domain, name: name_of(&node.domain) },
        provider: Party { node: node.id, addresses: vec!["/ip4/127.0.0.1/udp/1/quic-v1".to_owned()] },
        kind: Kind::K8Slice(K8Slice { architecture: "amd64".to_owned(), ..K8Slice::default() }),
        base: amounts(8),
        available: amounts(cpu),
        properties: Properties::default(),
        policies: Policies {
            partitionable: Some(Partitionable {
                min: Resources { cpu: Quantity::millis(100), ..Resources::default() },
                step: Resources::default(),
            }),
            aggregatable: None,
        },
        price: Price {
            amount: Money(1_000_000),
            currency: "EUR".parse().unwrap(),
            period: Period::Hour,
            priced: vec![Resource::Cpu],
        },
        location: None,
        origin: FlavourId(bytes),
        expires_in: Span::secs(60),
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    }
}
