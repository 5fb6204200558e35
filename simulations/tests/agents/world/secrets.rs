//! Searches all bytes that a node receives for data that must not leave other domains.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use rear_proto::{
    Response, ResponseMessage, Table,
    fabric::{FabricRequest, FabricRequestMessage},
    membership::Role,
    wire::codec,
};
use simulations::{
    observe::{Observer, WorldEvent},
    outcome::Violation,
    plan::{DomainNo, NodeNo},
    world::World as Engine,
};

use super::World;

/// The length of the prefix by which secrets are found.
const HEAD: usize = 8;

/// The secrets of each domain.
#[derive(Debug, Default)]
pub(crate) struct Secrets {
    by_head: BTreeMap<[u8; HEAD], Vec<Secret>>,
    known: BTreeSet<Vec<u8>>,
}

#[derive(Debug, Clone)]
struct Secret {
    bytes: Vec<u8>,
    domain: DomainNo,
    what: String,
    /// Whether it is a contract's id: a digest of a backing contract crosses one border, by design.
    contract: bool,
}

impl Secrets {
    /// Collects the data that no other domain may see: ids and addresses of ordinary nodes, and ids of flavours.
    fn of(world: &Engine) -> Self {
        let mut secrets = Self::default();
        for node in 0..world.count() {
            let domain = world.domain(node);
            let name = world.name(node);
            let id = world.id(node);
            if world.identity(node).role == Role::Node {
                secrets.add(domain, format!("the id of {name}"), id.as_bytes(), false);
                secrets.add(domain, format!("the text of the id of {name}"), id.to_string().as_bytes(), false);
                for address in world.addresses(node) {
                    secrets.add(domain, format!("an address of {name}"), address.as_bytes(), false);
                }
            }
            for offer in &world.plan().nodes[node as usize].offers {
                let flavour = offer.flavour(&id);
                secrets.add(domain, format!("the id of a flavour of {name}"), flavour.as_bytes(), false);
                let text = flavour.to_string();
                secrets.add(domain, format!("the text of the id of a flavour of {name}"), text.as_bytes(), false);
            }
        }
        secrets
    }

    fn add(&mut self, domain: DomainNo, what: String, bytes: &[u8], contract: bool) {
        if self.known.insert(bytes.to_vec()) {
            let head = bytes[..HEAD].try_into().unwrap();
            self.by_head.entry(head).or_default().push(Secret { bytes: bytes.to_vec(), domain, what, contract });
        }
    }

    /// Returns the first secret of another domain in these bytes.
    fn find(&self, domain: DomainNo, bytes: &[u8], backed: bool) -> Option<&Secret> {
        let may = |secret: &&Secret| secret.domain != domain && !(secret.contract && backed);
        bytes.windows(HEAD).enumerate().find_map(|(at, head)| {
            let secrets = self.by_head.get(head)?;
            secrets.iter().filter(may).find(|secret| bytes[at..].starts_with(&secret.bytes))
        })
    }

    /// Adds the ids of contracts between two nodes of the same domain.
    fn learn_contracts(&mut self, world: &Engine, node: NodeNo) {
        for contract in world.managers(node).into_iter().flat_map(|managers| managers.contract.contracts()) {
            let other = if contract.buyer == world.id(node) { contract.seller } else { contract.buyer };
            let is_inner = world.index(&other).is_some_and(|other| world.domain(other) == world.domain(node));
            if is_inner && !self.known.contains(contract.id.as_bytes()) {
                let what = format!("the id of contract {}", contract.id);
                self.add(world.domain(node), what, contract.id.as_bytes(), true);
            }
        }
    }
}

/// The observer that searches messages.
pub(super) struct Watch(pub(super) Rc<RefCell<Option<Secrets>>>);

impl Observer for Watch {
    fn see(&mut self, world: &Engine, event: &WorldEvent<'_>) -> Option<Violation> {
        if let WorldEvent::Settled { node, batch, .. } = event
            && batch.rows.iter().any(|row| row.table == Table::Contracts)
            && let Some(secrets) = &mut *self.0.borrow_mut()
        {
            secrets.learn_contracts(world, *node);
        }
        None
    }

    fn read(&mut self, world: &Engine, from: NodeNo, at: NodeNo, bytes: &[u8]) -> Option<Violation> {
        let secrets = self.0.borrow();
        let secrets = secrets.as_ref()?;
        let domain = world.domain(at);
        secrets.find(domain, bytes, false)?;
        let backed = world.domain(from) != domain && names_what_backs_it(bytes);
        let secret = secrets.find(domain, bytes, backed)?;
        let detail = format!(
            "a message contains {}, which must not leave its domain; sender: {}",
            secret.what,
            world.name(from)
        );
        Some(world.violation("secrets", Some(at), detail))
    }
}

impl World {
    /// Searches all messages from now on.
    pub(crate) fn watch_borders(&mut self) {
        let mut secrets = Secrets::of(self);
        (0..self.count()).for_each(|node| secrets.learn_contracts(self, node));
        *self.secrets.borrow_mut() = Some(secrets);
    }

    /// Stops searching, because the test itself sends secrets across borders.
    pub(crate) fn stop_watching_borders(&mut self) {
        *self.secrets.borrow_mut() = None;
    }

    /// Searches a node's rows and its visible state for secrets of other domains.
    pub(crate) fn check_keeps_no_secrets(&self, node: NodeNo) {
        let secrets = self.secrets.borrow();
        let secrets = secrets.as_ref().expect("the test must call watch_borders first");
        // A supernode stores contracts signed by its partners, which name the contracts that back them.
        let domain = self.domain(node);
        let backed = self.identity(node).role == Role::Supernode;
        for (table, key, value) in self.pending_rows(node).iter() {
            for bytes in [key, value] {
                if let Some(secret) = secrets.find(domain, bytes, backed) {
                    self.fail(format!("{} stores {} in its table {}", self.name(node), secret.what, table.name()));
                }
            }
        }
        let managers = self.managers_of(node);
        let now = self.now();
        let mut text = String::new();
        let mut print = |what: &dyn std::fmt::Debug| text.push_str(&format!("{what:?}\n"));
        managers.discovery.candidates(now).for_each(|candidate| print(&candidate));
        managers.discovery.endpoints().for_each(|endpoint| print(&endpoint));
        managers.contract.contracts().for_each(|contract| print(&contract));
        managers.contract.reservations(now).for_each(|reservation| print(&reservation));
        managers.rear.allocations().for_each(|allocation| print(allocation));
        managers.rear.ratings().for_each(|rating| print(&rating));
        managers.network.routers().for_each(|router| print(&router));
        managers.vfabric.peerings().for_each(|peering| print(&peering));
        managers.vfabric.provider().workloads().for_each(|workload| print(&workload));
        managers.orchestrator.intents().for_each(|intent| print(&intent));
        managers.federation.members().for_each(|member| print(&member));
        if let Some(secret) = secrets.find(domain, text.as_bytes(), backed) {
            self.fail(format!("the state of {} contains {}", self.name(node), secret.what));
        }
    }
}

/// Returns whether the message is a contract, which names the one that backs it, or the opening of a peering, in which
/// the borrower names its own contract.
fn names_what_backs_it(bytes: &[u8]) -> bool {
    let contract = |response: ResponseMessage| matches!(response.answer, Response::Contract(_));
    let opening = |message: FabricRequestMessage| matches!(message.request, FabricRequest::ResourceRequest(_));
    codec::decode(bytes).is_ok_and(contract) || codec::decode(bytes).is_ok_and(opening)
}
