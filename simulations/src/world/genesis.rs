//! Creates the nodes: the first node of each domain founds it, and the others join with tokens, through the real JOIN
//! messages.

use agent::{Agent, Batch, Command, CommandResponse, Event, Identity, Output};
use kernel::{DomainKey, Rng, Ticket};
use rear_proto::{
    RequestMessage, Response, Row, Signer,
    local::DomainSecret,
    membership::{Role, Token},
    signed::cheap,
};

use super::{
    START,
    node::{Disk, Node},
    retries::INVITED,
    rows::SharedRows,
};
use crate::plan::{DomainNo, Plan, PlanError};

/// Creates the nodes of a plan.
pub(super) fn nodes(
    plan: &Plan,
    rng: &mut Rng,
    cheaply: bool,
    shared: &mut SharedRows,
) -> Result<Vec<Node>, PlanError> {
    let mut nodes: Vec<Node> = Vec::with_capacity(plan.nodes.len());
    let mut issuer: Option<(DomainNo, Issuer)> = None;
    let make = |secret: [u8; 32]| if cheaply { cheap::signer(&secret) } else { Signer::from_secret(&secret) };
    for (number, node) in plan.nodes.iter().enumerate() {
        let signer = make(rng.bytes());
        let addresses = if node.dials_only { Vec::new() } else { vec![address(number)] };
        let name = &plan.domains[node.domain as usize].name;
        let failed = |what: String| PlanError(format!("cannot create node {}: {what}", node.name));
        let (domain, rows) = match &mut issuer {
            Some((domain, issuer)) if *domain == node.domain => {
                (issuer.domain, issuer.join_node(&signer, node.role, shared).map_err(failed)?)
            }
            _ => {
                let domain = make(rng.bytes());
                let secret = DomainSecret(rng.bytes());
                let config = &plan.domains[node.domain as usize].config;
                let rows =
                    federation::genesis::found(name, &domain, &signer, node.role, START, &config.federation, secret);
                let key = DomainKey(domain.id().0);
                let me = Identity { signer: signer.clone(), domain: key, role: node.role };
                if let Some((_, issuer)) = issuer.take() {
                    issuer.store_disk(&mut nodes);
                }
                let next = Issuer::new(number, me, config, &rows, &addresses, rng.number(), shared).map_err(failed)?;
                issuer = Some((node.domain, next));
                (key, rows)
            }
        };
        nodes.push(Node::new(Identity { signer, domain, role: node.role }, addresses, &rows, shared));
    }
    if let Some((_, issuer)) = issuer {
        issuer.store_disk(&mut nodes);
    }
    Ok(nodes)
}

/// Returns a node's address.
fn address(node: usize) -> String {
    let node = node + 1;
    format!("/ip4/10.{}.{}.{}/udp/4001/quic-v1", node >> 16 & 255, node >> 8 & 255, node & 255)
}

/// The first node of a domain, while the others join.
struct Issuer {
    node: usize,
    domain: DomainKey,
    agent: Agent,
    disk: Disk,
    tickets: u64,
}

impl Issuer {
    fn new(
        node: usize,
        me: Identity,
        config: &agent::Config,
        rows: &[Row],
        addresses: &[String],
        seed: u64,
        shared: &mut SharedRows,
    ) -> Result<Self, String> {
        let domain = me.domain;
        let mut agent = Agent::new(config.clone(), me, Rng::from_number(seed));
        let mut disk = Disk::default();
        for row in rows {
            let value = row.value.as_deref().unwrap_or_default();
            agent.restore(row.table, &row.key, value).map_err(|error| error.to_string())?;
            disk.rows.apply(row, shared);
        }
        let mut issuer = Self { node, domain, agent, disk, tickets: 0 };
        let batch = issuer.agent.start(START, 1);
        issuer.store(batch, shared);
        issuer.send_event(Event::Addresses(addresses.to_vec()), shared);
        Ok(issuer)
    }

    fn store(&mut self, batch: Batch, shared: &mut SharedRows) -> Vec<Output> {
        batch.rows.iter().for_each(|row| self.disk.rows.apply(row, shared));
        batch.outputs
    }

    fn send_event(&mut self, event: Event, shared: &mut SharedRows) -> Vec<Output> {
        let batch = self.agent.handle(START, event);
        self.store(batch, shared)
    }

    fn ticket(&mut self) -> Ticket {
        self.tickets += 1;
        Ticket(self.tickets)
    }

    /// Admits a new node; returns its rows.
    fn join_node(&mut self, newcomer: &Signer, role: Role, shared: &mut SharedRows) -> Result<Vec<Row>, String> {
        let command = Command::Invite { role, ttl: INVITED };
        let ticket = self.ticket();
        let outputs = self.send_event(Event::Command { ticket, command: Box::new(command) }, shared);
        let token: Token = outputs
            .into_iter()
            .find_map(|output| match output {
                Output::Respond { result: Ok(CommandResponse::Invited(token)), .. } => Some(*token),
                _ => None,
            })
            .ok_or("the issuer did not create an invitation")?;
        let request =
            federation::genesis::join_request(&token, newcomer.id(), START).map_err(|error| error.to_string())?;
        let message = Box::new(RequestMessage { request, tell: false });
        let ticket = self.ticket();
        let outputs = self.send_event(Event::Request { ticket, from: newcomer.id(), message }, shared);
        let joined = outputs.into_iter().find_map(|output| match output {
            Output::Reply { response, .. } => Some(response.answer),
            _ => None,
        });
        match joined {
            Some(Response::Joined(joined)) => {
                federation::genesis::joined(&token, newcomer.id(), &joined, START).map_err(|error| error.to_string())
            }
            other => Err(format!("the issuer did not admit the node: {other:?}")),
        }
    }

    /// Stores the issuer's rows after all nodes have joined.
    fn store_disk(self, nodes: &mut [Node]) {
        nodes[self.node].disk = self.disk;
    }
}
