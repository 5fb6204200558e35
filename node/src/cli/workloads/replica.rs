//! Chooses the replica and the container for `exec`, `cp` and `restart`.

use anyhow::Context as _;
use clap::Args;
use client::{
    Client,
    routes::{self, Route},
};
use daemon::api::schema::Intent;

use crate::{cli::arguments::complete, exit::WrongUsage};

#[derive(Debug, Default, Args)]
pub(crate) struct ReplicaArgs {
    /// The service, workload or replica; by default the first one that is running
    #[arg(long, visible_alias = "service", add = complete::services())]
    pub(super) workload: Option<String>,
    /// The container to use if the pod has several; by default the first
    #[arg(long)]
    pub(super) container: Option<String>,
}

impl ReplicaArgs {
    /// Returns the route of a call for `NAME`, or for the replica that runs the task `NAME/TASK`.
    pub(super) async fn route<'a, M, R>(
        &self,
        client: &Client,
        name: &'a str,
        call: fn(&'a str) -> Route<M, R>,
    ) -> anyhow::Result<Route<M, R>> {
        let (name, workload) = match name.split_once('/') {
            None => (name, self.workload.clone()),
            Some(_) if self.workload.is_some() => {
                return Err(WrongUsage(format!("{name} refers to a single task, so leave out --workload")).into());
            }
            Some((name, task)) => (name, Some(replica_of_task(client, name, task).await?)),
        };
        Ok(call(name).with_optional("workload", workload).with_optional("container", self.container.as_ref()))
    }
}

async fn replica_of_task(client: &Client, name: &str, task: &str) -> anyhow::Result<String> {
    let task: u32 = task.parse().map_err(|_| {
        WrongUsage(format!("'{task}' is not a task number: write {name}/17 for a task, or `{name} --service {task}`"))
    })?;
    let intent: Intent = client.read(routes::intent(name)).await?;
    let tasks = intent.tasks.with_context(|| format!("{name} has no tasks"))?;
    let running = tasks.running.into_iter().find(|running| running.task == task);
    Ok(running.with_context(|| format!("task {task} of {name} isn't running"))?.workload)
}
