//! The decisions, from FLUIDOS' requests to the JSON of the responses.

mod listing;
mod ordering;

use kernel::{ContractId, DomainKey, FlavourId, IntentId, NodeId, Quantity, Resource, Resources, Span, Time};
use orchestrator::intent::Intent;
use rear_proto::{
    flavour::{Domain, Epoch, Flavour, K8Slice, Kind, Location, Partitionable, Party, Policies, Properties},
    price::{Currency, Period, Price},
};
use serde_json::{Value, json};
use virtual_node::{ClaimPhase, Limits, NodeClaim};

use crate::{
    book::{Book, Bought, Observed, Purchase},
    failure::Failure,
    filter::Filter,
    messages::{Cluster, Identity},
};

/// A node with its book; providers grant every intent.
struct Shop {
    book: Book,
    now: Time,
    offers: Vec<Flavour>,
    claims: Vec<NodeClaim>,
    limits: Limits,
    /// The submitted intents.
    intents: Vec<Intent>,
    calls: u64,
}

fn amounts(cpu: &str, memory: &str, pods: u64) -> Resources {
    let cpu = cpu.parse().unwrap();
    let memory = memory.parse().unwrap();
    Resources { cpu, memory, pods: Quantity::units(pods), ..Resources::default() }
}

/// Returns an offer of 8 cores, 16Gi and 80 pods for 0.8 euros an hour.
fn offer(number: u8) -> Flavour {
    let node = NodeId([number; 32]);
    let base = amounts("8", "16Gi", 80);
    let step = amounts("500m", "256Mi", 1);
    let priced = vec![Resource::Cpu, Resource::Memory];
    Flavour {
        id: FlavourId([number; 16]),
        epoch: Epoch::default(),
        owner: node,
        domain: Domain { key: DomainKey([9; 32]), name: "beta".to_owned() },
        provider: Party { node, addresses: Vec::new() },
        kind: Kind::K8Slice(K8Slice { architecture: "arm64".to_owned(), ..K8Slice::default() }),
        base,
        available: base,
        properties: Properties {
            latency_ms: Some(7),
            security_standards: vec!["ISO27001".to_owned()],
            ..Properties::default()
        },
        policies: Policies { partitionable: Some(Partitionable { min: step, step }), aggregatable: None },
        price: Price { amount: "0.8".parse().unwrap(), currency: Currency::EUR, period: Period::Hour, priced },
        location: Some(Location {
            country: Some("PT".to_owned()),
            city: Some("Faro".to_owned()),
            ..Location::default()
        }),
        origin: FlavourId([number; 16]),
        expires_in: Span::secs(60),
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    }
}

/// Returns an order as FLUIDOS writes it.
fn order(flavour: &Value, data: Value) -> Value {
    let cluster = json!({"liqoID": "lisbon", "kubeconfig": "c2VjcmV0"});
    let buyer = json!({"ID": "n1", "IP": "10.0.0.7:30001", "domain": "example.org", "additionalInformation": cluster});
    let configuration = data.is_object().then(|| json!({"type": "k8slice", "data": data}));
    json!({"flavorID": flavour["flavorID"], "buyerID": buyer, "configuration": configuration})
}

impl Shop {
    fn new() -> Self {
        let size = Resources { storage: Quantity::units(u64::MAX), ..amounts("32", "128Gi", 110) };
        let limits =
            Limits { nodes: 4, size, max_price: None, max_gpu_price: None, delay: Span::ZERO, idle: Span::ZERO };
        let book = Book::default();
        let now = Time(1_800_000_000_000);
        Self { book, now, offers: vec![offer(1)], claims: Vec::new(), limits, intents: Vec::new(), calls: 0 }
    }

    /// Makes a call, which gets its own number.
    fn call<T>(&mut self, call: impl FnOnce(&mut Book, &Observed<'_>, u64) -> T) -> T {
        let id = "tombolo-a".to_owned();
        let cluster = Cluster { id: "tombolo-a".to_owned() };
        let seller = Identity { id, address: "seller:3004".to_owned(), domain: "alpha".to_owned(), cluster };
        self.calls += 1;
        let Self { book, now, offers, claims, limits, .. } = self;
        call(book, &Observed { now: *now, offers, claims, limits, seller: &seller }, self.calls)
    }

    fn list(&mut self, query: &str) -> Vec<Value> {
        let filter = filter(query).unwrap();
        self.call(|book, seen, number| book.list(seen, &filter, number)).iter().map(|flavour| json!(flavour)).collect()
    }

    fn reserve(&mut self, order: Value) -> Result<Value, Failure> {
        let order = serde_json::from_value(order).unwrap();
        let id = |number: u64| IntentId::derive("test", &[&number.to_le_bytes()]);
        self.call(|book, seen, number| book.reserve(seen, id(number), order)).map(|reservation| json!(reservation))
    }

    /// Reserves from the first flavour of a new listing.
    fn reserve_first(&mut self, data: Value) -> Result<Value, Failure> {
        let flavour = self.list("").remove(0);
        self.reserve(order(&flavour, data))
    }

    /// Purchases a transaction; its intent buys the first offer.
    fn purchase(&mut self, transaction: &Value) -> Result<Value, Failure> {
        let id = transaction["transactionID"].as_str().unwrap().parse().unwrap();
        let intent = match self.call(|book, seen, _| book.purchase(seen, &id))? {
            Purchase::Signed(contract) => return Ok(json!(contract)),
            Purchase::Buy(intent) => *intent,
        };
        intent.check().unwrap();
        let offer = &mut self.offers[0];
        let partition = intent.capacity.unwrap();
        let contract = ContractId(id.0);
        offer.available = offer.available.checked_sub(&partition).unwrap();
        let price = offer.price_of(&partition).unwrap();
        let known = Some(offer.clone());
        let bought = Bought { id: contract, offer: offer.id, known, partition, price, start: self.now };
        self.claims.push(claim(id));
        self.intents.push(intent);
        self.book.sign(&id, &bought).map(|contract| json!(contract))
    }
}

fn claim(id: IntentId) -> NodeClaim {
    NodeClaim {
        id,
        phase: ClaimPhase::Open,
        contract: None,
        is_ordered: true,
        has_notice: false,
        is_connected: true,
        place: Default::default(),
        resources: Resources::default(),
        gpus: None,
        labels: Vec::new(),
    }
}

fn filter(query: &str) -> Result<Filter, Failure> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    Filter::parse(&pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect::<Vec<_>>())
}

fn status<T: std::fmt::Debug>(result: Result<T, Failure>) -> u16 {
    result.unwrap_err().status().as_u16()
}
