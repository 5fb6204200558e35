//! Queries over a million offers at one supernode.

use std::time::{Duration, Instant};

use discovery::{Config, Effect, Input, Manager};
use kernel::{DomainKey, FlavourId, Manager as _, NodeId, Quantity, RequestId, Resource, Resources, Rng, Span, Time};
use manager_messages::{OfferQuery, Partner, ToDiscovery, ToRear};
use rear_proto::{
    Epoch, Flavour, Kind, Policies, Properties, Row as StoredRow, Selector, Table,
    flavour::{Domain, K8Slice, Partitionable, Party},
    local::{DomainSecret, NodeIdentity},
    membership::Role,
    price::{Money, Period, Price},
    signed::Signer,
};
use serde::{Deserialize, Serialize};

use crate::table::{Aim, Row, percentile};

const CANDIDATES: u64 = 1_000_000;
const NOW: Time = Time(1_000_000);
const HOME: DomainKey = DomainKey([1; 32]);
const PARTNER: DomainKey = DomainKey([2; 32]);
/// Matches one in 25,000 candidates, that is, forty.
const SELECTIVE: &str = "cpu>=48, memory>=64Gi, arch=amd64, tag=rare";

/// Number of queries in each case.
const QUERIES: usize = 200;
/// Most offers in a response.
const PAGE: usize = 64;

pub(crate) fn measure() -> Vec<Row> {
    let mut manager = supernode(CANDIDATES);
    let mut time = |selector: &str| {
        let selector: Selector = selector.parse().expect("the selector is valid");
        let took: Vec<Duration> = (0..QUERIES).map(|_| search(&mut manager, &selector)).collect();
        percentile(&mut { took }, 50).as_secs_f64() * 1e6
    };
    vec![
        Row::new("search that few of 10⁶ offers match, median", time(SELECTIVE), "µs", Aim::AtMost(60.0)),
        Row::new(
            "first page of a search that all of 10⁶ offers match, median",
            time("cpu>=1"),
            "µs",
            Aim::AtMost(1000.0),
        ),
    ]
}

fn search(manager: &mut Manager, selector: &Selector) -> Duration {
    let pick = OfferQuery::Matching(selector.clone());
    let find = ToDiscovery::Find { request: RequestId(1), pick, k: PAGE, max_age: Span::secs(600) };
    let mut out = Vec::new();
    let begun = Instant::now();
    manager.handle(NOW, Input::Manager(find), &mut out);
    let took = begun.elapsed();
    let [Effect::Rear(ToRear::Found { candidates, .. })] = out.as_slice() else { panic!("no result: {out:?}") };
    assert!((10..=PAGE).contains(&candidates.len()), "{} offers", candidates.len());
    took
}

/// The stored form of a candidate, as the manager reads it.
#[derive(Serialize, Deserialize)]
struct Kept {
    flavour: Flavour,
    seen: Time,
    via: NodeId,
    expires: Time,
}

impl rear_proto::Record for Kept {
    const VERSION: u16 = 2;
}

fn offer(n: u64) -> Flavour {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&n.to_be_bytes());
    let mut node = [3; 32];
    // A thousand supernodes with a thousand offers each; every tenth offer is of this domain.
    node[..8].copy_from_slice(&(n / 1000).to_be_bytes());
    let domain = if n.is_multiple_of(10) { HOME } else { PARTNER };
    let cpu = n * 7919 % 64 + 1;
    let amounts = Resources {
        cpu: Quantity::units(cpu),
        memory: Quantity::bytes((cpu * 2) << 30),
        pods: Quantity::units(100),
        ..Resources::default()
    };
    let tag = if n * 31 % 25_000 < 4 { "rare" } else { "common" };
    Flavour {
        id: FlavourId(id),
        epoch: Epoch { starts: 1, changes: 1 },
        owner: NodeId(node),
        domain: Domain { key: domain, name: "somewhere".to_owned() },
        provider: Party { node: NodeId(node), addresses: vec!["/ip4/192.0.2.1/udp/4242/quic-v1".to_owned()] },
        kind: Kind::K8Slice(K8Slice { architecture: "amd64".to_owned(), ..K8Slice::default() }),
        base: amounts,
        available: amounts,
        properties: Properties { tags: vec![tag.to_owned()], ..Properties::default() },
        policies: Policies { partitionable: Some(Partitionable::default()), aggregatable: None },
        price: Price {
            amount: Money(n * 104_729 % 5_000_000),
            currency: "EUR".parse().expect("the sample is valid"),
            period: Period::Hour,
            priced: vec![Resource::Cpu],
        },
        location: None,
        origin: FlavourId(id),
        expires_in: Span::secs(600),
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    }
}

fn row(n: u64) -> StoredRow {
    let flavour = offer(n);
    let via = flavour.provider.node;
    let key = [via.as_bytes(), flavour.id.as_bytes() as &[u8]].concat();
    let expires = NOW + flavour.expires_in;
    StoredRow::put(Table::Candidates, key, &Kept { flavour, seen: NOW, via, expires })
}

/// Creates a supernode with this number of candidates, each with its aliases.
fn supernode(candidates: u64) -> Manager {
    let me = NodeIdentity { signer: Signer::from_secret(&[1; 32]), domain: HOME, role: Role::Supernode };
    let mut manager = Manager::new(Config::default(), me, Rng::from_number(1));
    let mut out = Vec::new();
    manager.handle(NOW, Input::Manager(ToDiscovery::Secret(DomainSecret([1; 32]))), &mut out);
    for n in 0..candidates {
        let row = row(n);
        manager
            .restore(row.table, &row.key, row.value.as_ref().expect("the sample is valid"))
            .expect("the sample is valid");
    }
    let domain = Domain { key: PARTNER, name: "somewhere".to_owned() };
    let partner = Partner {
        domain,
        name: "somewhere".to_owned(),
        on: true,
        is_suspended: false,
        is_of_pool: false,
        loan: None,
        supernodes: Vec::new(),
    };
    manager.handle(NOW, Input::Manager(ToDiscovery::Partners([partner].into())), &mut out);
    manager
}
