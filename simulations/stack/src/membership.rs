//! Creates the nodes' memberships before the simulation starts: the first node of each domain founds it, and the others
//! join with a token, through the real JOIN messages.

use agent::{Agent, Command, CommandResponse, Event, Identity, Output};
use anyhow::{Context as _, bail};
use kernel::{DomainKey, NodeId, Rng, Ticket, Time};
use rear_proto::{
    RequestMessage, Response, Row, Signer, Table,
    local::DomainSecret,
    membership::{Role, Token},
    record::encrypted,
};
use simulations::plan::Plan;

/// The initial data of a node.
pub(crate) struct InitialNode {
    /// The seed of the node's key.
    pub(crate) secret: [u8; 32],
    /// The node's key.
    pub(crate) signer: Signer,
    /// The node's domain.
    pub(crate) domain: DomainKey,
    /// The rows on the node's disk at its first start.
    pub(crate) rows: Vec<Row>,
}

impl InitialNode {
    /// Returns the node's id.
    pub(crate) fn id(&self) -> NodeId {
        self.signer.id()
    }
}

/// Creates the nodes of a plan. `addresses` has the addresses of each, for the other nodes.
///
/// # Errors
/// If a domain rejects one of its own nodes.
pub(crate) fn create_nodes(
    plan: &Plan,
    addresses: &[Vec<String>],
    now: Time,
    rng: &mut Rng,
) -> anyhow::Result<Vec<InitialNode>> {
    let mut nodes: Vec<InitialNode> = Vec::new();
    let mut issuers: Vec<Option<(usize, DomainKey)>> = vec![None; plan.domains.len()];
    for (number, node) in plan.nodes.iter().enumerate() {
        let domain = node.domain as usize;
        let config = &plan.domains[domain].config;
        let secret: [u8; 32] = rng.bytes();
        let signer = Signer::from_secret(&secret);
        let (domain, rows) = match issuers[domain] {
            None => {
                let key = Signer::from_secret(&rng.bytes());
                let id = DomainKey(key.id().0);
                issuers[domain] = Some((number, id));
                let domain_secret = DomainSecret(rng.bytes());
                let name = &plan.domains[domain].name;
                let rows =
                    federation::genesis::found(name, &key, &signer, node.role, now, &config.federation, domain_secret);
                (id, rows)
            }
            Some((issuer, key)) => {
                let role = plan.nodes[issuer].role;
                let identity = Identity { signer: nodes[issuer].signer.clone(), domain: key, role };
                let mut agent = Agent::new(config.clone(), identity, rng.fork());
                let rows = join(&mut agent, &mut nodes[issuer], &addresses[issuer], &signer, node.role, now)
                    .with_context(|| format!("{} cannot join", node.name))?;
                (key, rows)
            }
        };
        nodes.push(InitialNode { secret, signer, domain, rows });
    }
    Ok(nodes)
}

/// Lets a new node join through the issuer, and updates the issuer's rows. Returns the new node's rows.
fn join(
    agent: &mut Agent,
    issuer: &mut InitialNode,
    addresses: &[String],
    newcomer: &Signer,
    role: Role,
    now: Time,
) -> anyhow::Result<Vec<Row>> {
    // Later rows with the same key replace earlier ones.
    for row in &issuer.rows {
        if let Some(value) = &row.value {
            agent.restore(row.table, &row.key, value)?;
        }
    }
    let mut send = |event: Event| {
        let batch = agent.handle(now, event);
        batch.rows.into_iter().for_each(|row| replace_row(&mut issuer.rows, row));
        batch.outputs
    };
    send(Event::Addresses(addresses.to_vec()));
    let invite = Command::Invite { role, ttl: kernel::Span::secs(600) };
    let outputs = send(Event::Command { ticket: Ticket(1), command: Box::new(invite) });
    let token: Token = match outputs.into_iter().next() {
        Some(Output::Respond { result: Ok(CommandResponse::Invited(token)), .. }) => *token,
        other => bail!("unexpected response to the invite command: {other:?}"),
    };
    let request = federation::genesis::join_request(&token, newcomer.id(), now)?;
    let message = Box::new(RequestMessage { request, tell: false });
    let outputs = send(Event::Request { ticket: Ticket(2), from: newcomer.id(), message });
    let joined = outputs.into_iter().find_map(|output| match output {
        Output::Reply { response, .. } => Some(response.answer),
        _ => None,
    });
    match joined {
        Some(Response::Joined(joined)) => Ok(federation::genesis::joined(&token, newcomer.id(), &joined, now)?),
        other => bail!("unexpected response to JOIN: {other:?}"),
    }
}

/// Inserts a row, and removes the one that it replaces.
fn replace_row(rows: &mut Vec<Row>, row: Row) {
    rows.retain(|old| (old.table, &old.key) != (row.table, &row.key));
    if row.value.is_some() {
        rows.push(row);
    }
}

/// Restores an agent from the contents of a disk, as a restart would, to inspect it.
///
/// # Errors
/// If a row can't be read.
pub(crate) fn restore_agent(
    rows: &ledger::row::Tables,
    config: agent::Config,
    identity: Identity,
) -> anyhow::Result<Agent> {
    let signer = identity.signer.clone();
    let mut agent = Agent::new(config, identity, Rng::from_number(0));
    for table in Table::ALL {
        for (key, value) in rows.iter(table.into()) {
            agent.restore(table, key, &encrypted::decrypt_row(&signer, table, key, value)?)?;
        }
    }
    Ok(agent)
}
