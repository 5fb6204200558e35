//! The line in the daemon's log that tells the operator who has started what.

use agent::Managers;
use daemon_host::host::AgentHandle;
use daemon_views::{providers::Names, ps};
use driver::data::PodOptions;
use vfabric::{Deployment, messages::Instance};

pub(super) struct StartLine {
    agent: AgentHandle,
    instance: Instance,
    name: String,
    image: String,
}

impl StartLine {
    pub(super) fn new(agent: &AgentHandle, instance: &Instance, workload: &Deployment, options: &PodOptions) -> Self {
        let row = ps::described(options.data.application.map(String::from), workload);
        Self { agent: agent.clone(), instance: instance.clone(), name: row.name, image: row.images.join(",") }
    }

    pub(super) async fn owner(&self) -> Option<String> {
        let instance = self.instance.clone();
        let query = move |managers: &Managers, now| {
            ps::user(managers, &instance)
                .or_else(|| ps::owner(managers, &Names::new(managers, now), instance.allocation))
        };
        self.agent.read(query).await.ok()?
    }

    /// Writes the line. The log quotes and escapes the names, since they are fields.
    pub(super) fn write(&self, owner: Option<&str>) {
        tracing::info!(owner, workload = self.name.as_str(), image = self.image.as_str(), "starting a workload");
    }
}
