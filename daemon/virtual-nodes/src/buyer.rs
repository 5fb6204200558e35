//! The one way to buy capacity for a virtual node, for pods and for orders alike.

use std::sync::Arc;

use agent::Command;
use daemon_files::config::{self, Config};
use daemon_host::host::AgentHandle;
use kernel::{IntentId, Quantity, Resources};
use orchestrator::intent::Intent;
use rear_proto::{Code, Refusal};
use tokio::sync::Semaphore;
use virtual_node::Limits;

/// Buys capacity for virtual nodes, up to their highest number.
#[derive(Clone)]
pub struct Buyer {
    pub agent: AgentHandle,
    pub limits: Limits,
    /// Lets one purchase at a time count the nodes and add its own.
    turn: Arc<Semaphore>,
}

impl Buyer {
    /// # Errors
    /// If a highest price in the configuration is not a price.
    pub fn new(config: &Config, agent: AgentHandle) -> anyhow::Result<Self> {
        let config::VirtualNodes { nodes, cpu, memory, pods, delay, idle, .. } = config.virtual_nodes;
        let unlimited = Quantity::units(u64::MAX);
        let limits = Limits {
            nodes,
            size: Resources { cpu, memory, pods: Quantity::units(pods.into()), storage: unlimited, gpu: unlimited },
            max_price: config.virtual_nodes.ceiling().map_err(anyhow::Error::msg)?,
            max_gpu_price: config.virtual_nodes.gpu_ceiling().map_err(anyhow::Error::msg)?,
            delay,
            idle,
        };
        Ok(Self { agent, limits, turn: Arc::new(Semaphore::new(1)) })
    }

    /// Submits an intent that buys capacity.
    ///
    /// # Errors
    /// `QuotaExceeded` if there are as many virtual nodes as allowed; the agent's refusal.
    pub async fn buy(&self, id: IntentId, intent: Intent) -> Result<(), Refusal> {
        let _turn = self.turn.acquire().await;
        let others = self.agent.read(move |managers, _| {
            managers.orchestrator.capacity_intents().filter(|(other, ..)| *other != id).count()
        });
        let others = others.await.map_err(|_| Refusal::from(Code::Unavailable))?;
        if others >= self.limits.nodes {
            let text = format!("there are already {others} virtual nodes, the most that virtual-nodes.nodes allows");
            return Err(Refusal::new(Code::QuotaExceeded, text));
        }
        self.agent.command(Command::Submit { id, intent, contract: None }).await.map(drop)
    }
}

/// Returns the name of an intent whose node was ordered, and so stays without pods. The name stores that across restarts.
pub fn ordered_name(id: &IntentId) -> String {
    format!("ordered-{id:.8}", id = id.to_string())
}
