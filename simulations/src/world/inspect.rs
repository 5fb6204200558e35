//! Read access to a world, for observers and tests. Nothing here changes the world.

use agent::{Agent, Managers};
use federation::governance::GovernanceState;
use kernel::{ContractId, Digest, DomainKey, IntentId, NodeId, Rng, Span, Ticket, Time};
use network::messages::RelayRoute;

use super::{Rows, World};
use crate::{
    outcome::Violation,
    plan::{DomainNo, NodeNo, Plan},
    scenario::LinkSpec,
};

impl World {
    /// Returns the time since the plan's times began.
    pub fn age(&self) -> Span {
        self.now.since(self.plan_start)
    }

    /// Returns the world's time; clocks of nodes can differ.
    pub const fn now(&self) -> Time {
        self.now
    }

    /// Returns the time at which the plan's times begin.
    pub const fn begun(&self) -> Time {
        self.plan_start
    }

    /// Returns the plan.
    pub const fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns the properties that a link keeps when a fault changes others.
    pub(crate) const fn usual_link(&self) -> LinkSpec {
        self.usual_link
    }

    /// Returns the number of nodes.
    pub fn count(&self) -> NodeNo {
        self.nodes.len() as NodeNo
    }

    /// Returns a node's name.
    pub fn name(&self, node: NodeNo) -> &str {
        &self.plan.nodes[node as usize].name
    }

    /// Returns a node's domain.
    pub fn domain(&self, node: NodeNo) -> DomainNo {
        self.plan.nodes[node as usize].domain
    }

    /// Returns the key of a node's domain.
    pub fn domain_key(&self, node: NodeNo) -> DomainKey {
        self.node(node).identity.domain
    }

    /// Returns a node's id.
    pub fn id(&self, node: NodeNo) -> NodeId {
        self.node(node).id
    }

    /// Returns a node's keys, domain and role.
    pub fn identity(&self, node: NodeNo) -> &agent::Identity {
        &self.node(node).identity
    }

    /// Returns a node's addresses.
    pub fn addresses(&self, node: NodeNo) -> &[String] {
        &self.node(node).addresses
    }

    /// Returns the node with this id.
    pub fn index(&self, id: &NodeId) -> Option<NodeNo> {
        self.ids.get(id).copied()
    }

    /// Returns a node's managers while it is up.
    pub fn managers(&self, node: NodeNo) -> Option<&Managers> {
        self.node(node).agent.as_ref().map(|agent| agent.managers())
    }

    /// Returns the settings of a node's domain.
    pub(crate) fn config(&self, node: NodeNo) -> &agent::Config {
        &self.plan.domains[self.domain(node) as usize].config
    }

    /// Returns what a node knows about federations, if it is up and takes part in their governance.
    pub(crate) fn governance(&self, node: NodeNo) -> Option<&GovernanceState> {
        self.managers(node)?.federation.governance()
    }

    /// Returns whether a node is up, and knows another node's domain as a partner.
    pub(crate) fn has_as_partner(&self, node: NodeNo, other: NodeNo) -> bool {
        let mut partners = self.managers(node).into_iter().flat_map(|manager| manager.federation.partners(self.now));
        partners.any(|partner| partner.domain.key == self.domain_key(other))
    }

    /// Returns a node's agent while it is up.
    pub fn agent(&self, node: NodeNo) -> Option<&Agent> {
        self.node(node).agent.as_deref()
    }

    /// Returns the time of a node's own clock.
    pub fn clock(&self, node: NodeNo) -> Time {
        self.node(node).clock.peek(self.now)
    }

    /// Returns the instances that run on a node.
    pub fn instances(&self, node: NodeNo) -> impl Iterator<Item = &vfabric::messages::Instance> {
        self.node(node).running.instances.iter()
    }

    /// Returns the instances with volumes on a node's disk.
    pub fn volumes(&self, node: NodeNo) -> impl Iterator<Item = &vfabric::messages::Instance> {
        self.node(node).volumes.keys()
    }

    /// Returns the number of an instance's volume, which no other one has.
    pub fn volume(&self, node: NodeNo, instance: &vfabric::messages::Instance) -> Option<u64> {
        self.node(node).volumes.get(instance).copied()
    }

    /// Returns the number of a node's routers, including those that join two contracts.
    pub fn routers(&self, node: NodeNo) -> usize {
        self.node(node).running.routes.len() + self.node(node).running.junctions.len()
    }

    /// Returns whether a node is an end of a contract's channel.
    pub fn is_channel_end(&self, node: NodeNo, contract: &ContractId) -> bool {
        self.node(node).running.routes.contains_key(contract)
    }

    /// Returns the junction of a contract at a relay.
    pub fn junction(&self, node: NodeNo, contract: &ContractId) -> Option<&RelayRoute> {
        self.node(node).running.junctions.get(contract)
    }

    /// Returns the number of a node's contracts that are joined with another.
    pub fn junctions(&self, node: NodeNo) -> usize {
        self.node(node).running.junctions.len()
    }

    /// Returns the node that waits for the response to a request, inside a channel or not.
    pub fn waiting_node(&self, node: NodeNo, ticket: Ticket) -> Option<NodeNo> {
        let now = &self.node(node).running;
        let inside = || now.channel_requests.get(&ticket).map(|back| back.waiter.node);
        now.requests.get(&ticket).map(|(waiter, _)| waiter.node).or_else(inside)
    }

    /// Returns the milliseconds by which a node's clock is ahead of the world.
    pub fn clock_ahead(&self, node: NodeNo) -> i64 {
        self.node(node).clock.ahead
    }

    /// Returns whether a node stores a component.
    pub fn has_component(&self, node: NodeNo, digest: &Digest) -> bool {
        self.node(node).modules.contains(digest)
    }

    /// Returns the number of times that a node has started.
    pub fn starts(&self, node: NodeNo) -> u32 {
        self.node(node).starts
    }

    /// Returns whether two nodes can exchange messages over a connection that both know.
    pub fn are_in_touch(&self, a: NodeNo, b: NodeNo) -> bool {
        let conn = |at: NodeNo, of: NodeNo| self.node(at).running.peers.get(&of).map(|connection| connection.conn);
        conn(a, b).is_some() && conn(a, b) == conn(b, a) && !self.is_cut(a, b)
    }

    /// Returns the number of other nodes' requests that wait for a response of this node.
    pub fn questions(&self, node: NodeNo) -> usize {
        self.node(node).running.requests.len() + self.node(node).running.channel_requests.len()
    }

    /// Returns the number of commands that a node has not responded to.
    pub fn commands(&self, node: NodeNo) -> usize {
        self.node(node).running.commands.len()
    }

    /// Returns the synced rows of a node.
    pub fn disk(&self, node: NodeNo) -> &Rows {
        &self.node(node).disk.rows
    }

    /// Returns the number of batches with rows that were lost when a node last stopped.
    pub(crate) fn lost_batches(&self, node: NodeNo) -> usize {
        self.node(node).disk.lost_batches
    }

    /// Returns whether all rows of a node are on its disk.
    pub(crate) fn is_synced(&self, node: NodeNo) -> bool {
        self.node(node).disk.waiting.is_empty()
    }

    /// Returns a node's rows as they will be after all pending syncs.
    pub fn pending_rows(&self, node: NodeNo) -> Rows {
        self.node(node).disk.all()
    }

    /// Returns whether a node has left for good.
    pub fn is_gone(&self, node: NodeNo) -> bool {
        self.node(node).gone
    }

    /// Creates the agent that a node would have after a crash at this moment, from its synced rows; with `waits`, also
    /// from the rows that wait for a sync.
    ///
    /// # Errors
    /// Fails if the rows can't be read.
    pub fn reborn(&self, node: NodeNo, waits: bool) -> Result<Agent, rear_proto::RecordError> {
        let disk = &self.node(node).disk;
        let rows = if waits { &disk.all() } else { &disk.rows };
        self.restore_agent(node, rows, Rng::from_number(0))
    }

    /// Returns the number of events that the agents have handled, including wake-ups.
    pub const fn events(&self) -> u64 {
        self.events
    }

    /// Returns the violations so far.
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Returns the digest of all events so far.
    pub fn trace_hash(&self) -> String {
        self.trace.hash()
    }

    /// Returns the id of an intent of the plan.
    pub fn intent(number: u32) -> IntentId {
        IntentId::derive("simulation", &[&number.to_le_bytes()])
    }
}
