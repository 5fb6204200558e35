//! The surroundings of the tunnel: a trait for the transport, the agent and the workloads.

use driver::Stream;
use kernel::{ContractId, Digest, NodeId};
use rear_proto::{
    Code, Refusal,
    account::NamedAccount,
    fabric::{FabricRequestMessage, FabricResponseMessage},
    flavour::Party,
    local::Placement,
    pod::{Bundle, PodAnswer, PodReport, PodRequest, Volume},
};
use tokio::sync::watch;

use super::{failure::Failure, messages::RunNumber};

/// The traffic of a contract since the last report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TrafficReport {
    /// Bytes towards the provider since the last report.
    pub(super) up: u64,
    /// Bytes towards the borrower since the last report.
    pub(super) down: u64,
    /// Number of open streams.
    pub(super) streams: u32,
}

/// The surroundings of the tunnel.
#[async_trait::async_trait]
pub(super) trait Environment: Send + Sync + 'static {
    /// Returns the number of this node's current run.
    fn run_number(&self) -> RunNumber;

    /// Returns this node's id, if only it and the peer can read or change their streams. By default, others can.
    fn authenticated_as(&self) -> Option<NodeId> {
        None
    }

    /// Remembers a peer's addresses.
    fn add_addresses(&self, party: &Party);

    /// Opens a stream to a peer.
    async fn dial(&self, peer: &NodeId) -> Result<Box<dyn Stream>, Failure>;

    /// Opens a stream whose unread data counts towards the budget of a contract. By default, there are no budgets.
    async fn dial_for(&self, peer: &NodeId, _contract: ContractId) -> Result<Box<dyn Stream>, Failure> {
        self.dial(peer).await
    }

    /// Passes a request of the remote end to the agent.
    async fn handle_request(
        &self,
        contract: ContractId,
        message: FabricRequestMessage,
    ) -> Result<FabricResponseMessage, Refusal>;

    /// Returns the local id of a replica that runs under a contract.
    async fn instance(&self, contract: ContractId, workload: String) -> Result<String, Refusal>;

    /// Returns the same for a call about files, which a stopped replica can answer too.
    async fn instance_with_files(&self, contract: ContractId, workload: String) -> Result<String, Refusal> {
        self.instance(contract, workload).await
    }

    /// Opens a stream to a port of a local instance.
    async fn connect(&self, instance: &str, port: u16) -> Result<Box<dyn Stream>, Refusal>;

    /// Opens a stream for datagrams to a UDP port of a local instance. By default, there is none.
    async fn connect_udp(&self, _instance: &str, _port: u16) -> Result<Box<dyn Stream>, Refusal> {
        Err(Code::NotFound.into())
    }

    /// Follows the containers of a local pod; `None` if there is none, or its driver doesn't report them.
    fn containers(&self, _instance: &str) -> Option<watch::Receiver<PodReport>> {
        None
    }

    /// Replaces the contents of files in the volumes of a local pod.
    async fn refresh(&self, _instance: &str, _volumes: Vec<Volume>, _bundle: Option<Bundle>) -> Result<(), Refusal> {
        Err(Code::Unavailable.into())
    }

    /// Carries out a call to a local pod.
    async fn call(&self, _instance: &str, _call: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        Err(Code::Unavailable.into())
    }

    /// Opens a stream to the volumes of a workload on this node: one of its own, or one under a contract that it has sold.
    async fn volumes(&self, _on: Placement, _workload: String, _write: bool) -> Result<Box<dyn Stream>, Refusal> {
        Err(Code::UnsupportedVersion.into())
    }

    /// Refuses a sold contract that only lets its buyer reach kept data.
    async fn check_capacity(&self, _contract: ContractId) -> Result<(), Refusal> {
        Ok(())
    }

    /// Returns the accounts at services for a workload of this node's intents that runs under a contract. By default, none.
    ///
    /// # Errors
    /// If one is missing for now.
    async fn accounts(&self, _contract: ContractId, _workload: &str) -> Result<Vec<NamedAccount>, Refusal> {
        Ok(Vec::new())
    }

    /// Returns the maximum size of a component, in bytes.
    fn largest_module(&self) -> u64;

    /// Returns whether a component is stored here.
    fn has(&self, digest: &Digest) -> bool;

    /// Returns a component's bytes.
    async fn load(&self, digest: Digest) -> Result<Vec<u8>, Refusal>;

    /// Stores a component if its content matches the digest.
    async fn keep(&self, digest: Digest, bytes: Vec<u8>) -> Result<(), Refusal>;

    /// Reports the result of a request or a transfer to the agent.
    async fn answered(&self, id: u64, response: Result<FabricResponseMessage, Refusal>);

    /// Reports a contract's traffic to the agent.
    async fn metered(&self, contract: ContractId, reading: TrafficReport);
}
