//! Tells the driver of components for which borrower a workload runs.

use std::sync::Arc;

use daemon_host::host::AgentHandle;
use rear::Role;
use tokio::sync::SetOnce;
use vfabric::messages::Instance;

/// The borrowers of this node's allocations. The driver needs it at its start, so it exists before the agent, and waits for it.
#[derive(Clone, Default)]
pub(crate) struct Borrowers(Arc<SetOnce<AgentHandle>>);

impl Borrowers {
    /// Provides the agent of the started node.
    pub(crate) fn connect(&self, agent: AgentHandle) {
        let _ = self.0.set(agent);
    }
}

#[async_trait::async_trait]
impl wasm_driver::Borrowers for Borrowers {
    async fn of(&self, id: &str) -> Option<String> {
        let allocation = Instance::parse(id)?.allocation;
        let agent = self.0.wait().await;
        let role = agent.read(move |managers, _| {
            Some(managers.rear.living().find(|candidate| candidate.id == allocation)?.role.clone())
        });
        match role.await.ok().flatten() {
            Some(Role::Node { buyer, .. }) => Some(buyer.to_string()),
            Some(Role::Local { .. }) => None,
            // The allocation has just ended, and the workload's stop follows.
            Some(Role::VirtualNode { .. } | Role::Forwarding { .. } | Role::Found { .. }) | None => {
                Some(allocation.to_string())
            }
        }
    }
}
