//! Chooses the node that manages a job. A lab's node does that for its members, unless the job needs the member.

use daemon_schema::{HandoverState, Lab};
use orchestrator::Intent;

use crate::{Client, routes};

/// The node that manages a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Keeper {
    /// The lab's node of this name.
    Lab(String),
    /// The client's own node, which is always on, or which the user has chosen.
    Here,
    /// The client's own node, which may be a laptop, and why its lab's node doesn't do it.
    Laptop(Obstacle),
}

/// Why a job isn't handed over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// The node has no lab, or doesn't hand its jobs over.
    NoLab,
    Unreachable,
    Refused,
    /// The job uses this item of the library, whose revisions the lab's node lacks.
    OwnItem(String),
    /// Each of several tasks would need ports of its own.
    PortsOfTasks,
    /// The job has servers, volumes, schedules or networks, which are managed at the user's own node.
    NotOnlyTasks,
    /// The job waits for this job, which the client's own node manages.
    EarlierJob(String),
}

impl Keeper {
    /// Chooses the node for a new job, before any of its files are uploaded.
    pub async fn choose(client: &Client, job: &Intent) -> anyhow::Result<Self> {
        let Lab { node, state, is_server, .. } = client.read(routes::lab()).await?;
        let obstacle = match (state, node) {
            (HandoverState::Ready, Some(name)) => match obstacle(client, job).await? {
                Some(obstacle) => obstacle,
                None => return Ok(Self::Lab(name)),
            },
            (HandoverState::Unreachable, _) => Obstacle::Unreachable,
            (HandoverState::Refused, _) => Obstacle::Refused,
            _ if is_server => return Ok(Self::Here),
            _ => Obstacle::NoLab,
        };
        Ok(Self::Laptop(obstacle))
    }

    /// Returns the node of an existing job, from the field `lab` of its view.
    pub fn of(lab: Option<String>) -> Self {
        lab.map_or(Self::Here, Self::Lab)
    }

    /// Returns the client that uploads the job's files to this node, and submits the job there.
    pub fn client(&self, own: &Client) -> Client {
        match self {
            Self::Lab(_) => own.clone().for_lab(),
            Self::Here | Self::Laptop(_) => own.clone(),
        }
    }
}

/// Returns why the lab's node can't give the same result as the client's own.
async fn obstacle(client: &Client, job: &Intent) -> anyhow::Result<Option<Obstacle>> {
    let has_only_tasks = job.workloads.iter().all(|component| {
        let has_networks = !component.networks.is_empty() || !component.shared.is_empty();
        component.tasks.is_some() && !component.workload.declares_volumes() && !has_networks
    });
    if !has_only_tasks || !job.schedules.is_empty() || !job.uses.is_empty() {
        return Ok(Some(Obstacle::NotOnlyTasks));
    }
    if job.workloads.iter().any(|component| component.replicas > 1 && !component.workload.ports.is_empty()) {
        return Ok(Some(Obstacle::PortsOfTasks));
    }

    let items = job.library_references().map(|reference| reference.item);
    let items: Vec<_> = items.filter(|item| item.local_folder().is_none()).map(|item| item.to_string()).collect();
    if items.is_empty() {
        return Ok(None);
    }
    let own = client.read(routes::library()).await?;
    let at_lab = client.clone().for_lab().read(routes::library()).await?;
    let missing = own.into_iter().find(|revision| {
        let mut of_item = at_lab.iter().filter(|other| other.item == revision.item);
        items.contains(&revision.item)
            && !of_item.any(|other| other.revision == revision.revision && other.digest == revision.digest)
    });
    Ok(missing.map(|revision| Obstacle::OwnItem(revision.item)))
}
