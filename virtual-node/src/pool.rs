//! The node's agent and its tunnels, as virtual nodes use them.

use std::{collections::BTreeSet, io};

use async_trait::async_trait;
use kernel::{ContractId, IntentId, Resources};
use kubernetes::{
    Stream,
    liqo::{Answer, ClusterId},
};
use orchestrator::intent::{Constraints, Intent};
use rear_proto::{
    Refusal,
    gpu::Description,
    pod::{PodAnswer, PodCall, PodReport, Volume},
    workload::Reason,
};
use tokio::sync::{mpsc, watch};

/// The capacity of other clusters.
#[async_trait]
pub trait Pool: Send + Sync + 'static {
    /// Submits an intent with the bundles that it needs. Repeating this changes nothing.
    async fn submit(&self, id: IntentId, intent: Intent, bundles: Vec<Vec<u8>>) -> Result<(), Refusal>;

    /// Deletes an intent; it is gone when everything that it used is released.
    async fn delete(&self, id: IntentId) -> Result<(), Refusal>;

    /// Returns all claims; `None` if the agent is shutting down.
    async fn claims(&self) -> Option<Vec<NodeClaim>>;

    /// Returns the intents that use the capacity of a claim.
    async fn inside(&self, claim: IntentId) -> Vec<IntentId>;

    /// Returns a channel that changes with each intent.
    fn changes(&self) -> watch::Receiver<u64>;

    /// Returns the progress of an intent with one workload; `None` if there is no such intent.
    async fn progress(&self, id: IntentId) -> Option<Progress>;

    /// Follows the containers of a contract's pods until the connection ends.
    async fn follow(
        &self,
        contract: ContractId,
        names: watch::Receiver<BTreeSet<String>>,
        reports: mpsc::Sender<(String, PodReport)>,
    ) -> Result<(), Refusal>;

    /// Replaces the contents of files in a pod's volumes; `bundle` has their values.
    async fn refresh(
        &self,
        contract: ContractId,
        pod: &str,
        volumes: Vec<Volume>,
        bundle: Option<Vec<u8>>,
    ) -> Result<(), Refusal>;

    /// Carries out a call to a pod.
    async fn call(
        &self,
        contract: ContractId,
        pod: &str,
        call: PodCall,
    ) -> Result<(PodAnswer, Box<dyn Stream>), Refusal>;

    /// Returns the output of a pod, once it has ended and that is known.
    async fn last_lines(&self, id: IntentId) -> Option<Vec<String>>;

    /// Returns the rows of a table, each with its id.
    async fn table(&self, table: Table) -> Vec<(String, serde_json::Value)>;

    /// Asks the provider of a contract to give it to this cluster of Liqo. Repeating this changes nothing.
    async fn ask_for_liqo(&self, contract: ContractId, cluster: &ClusterId) -> Result<Answer, Refusal>;

    /// Opens a connection to a port of a pod.
    async fn connect(&self, contract: ContractId, pod: &str, port: u16) -> io::Result<Box<dyn Stream>>;
}

/// A table that the cluster shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Table {
    /// Offers of other nodes.
    Flavours,
    /// Contracts that have not ended.
    Contracts,
    /// Intents that have not ended.
    Intents,
}

/// An intent that buys capacity for pods.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeClaim {
    /// The intent.
    pub id: IntentId,
    pub phase: ClaimPhase,
    /// Its contract, while it has one.
    pub contract: Option<ContractId>,
    /// Whether somebody has ordered its node, which then stays without pods.
    pub is_ordered: bool,
    /// Whether the provider responds.
    pub is_connected: bool,
    /// Whether the provider has given notice, and so starts no more pods.
    pub has_notice: bool,
    /// The place for which it was bought.
    pub place: Constraints,
    /// The requested resources, or those of the contract once there is one.
    pub resources: Resources,
    /// The kind of its GPUs, if the offer is known.
    pub gpus: Option<Description>,
    /// Labels for the Node object.
    pub labels: Vec<(String, String)>,
}

/// The phase of a claim.
#[derive(Debug, Clone, PartialEq)]
pub enum ClaimPhase {
    /// There is no contract yet.
    Pending,
    /// Pods can run there.
    Open,
    /// The purchase has failed, or the contract has ended or ends soon.
    Failed(String),
    /// It is being released.
    Ending,
}

/// The progress of an intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// Its pod will start, perhaps again; with the reason for the delay.
    Starting(Option<String>),
    /// Its pod runs.
    Running,
    /// Its pod has succeeded.
    Succeeded,
    /// Its pod has failed, and the provider won't start it again.
    Failed(Reason),
    /// The provider doesn't run the pod.
    Refused(Reason),
}
