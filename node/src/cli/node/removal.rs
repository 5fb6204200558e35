//! `tombolo node remove`: deletes a node with everything that it has created.
//!
//! The node's key identifies its containers, so it goes last, and every step can be repeated.

mod departure;

use std::{
    io::{self, IsTerminal as _},
    path::Path,
};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use client::error::VersionMismatch;
use containers::Footprint;
use daemon::{
    config::{Config, ContainerEngine},
    data_dir::DataDir,
    erase::erase,
    holdings::{Holdings, Hosted},
};
use kernel::NodeId;
use ledger::DirLock;
use serde_json::json;

use crate::{
    cells::{Cell as _, count, listed},
    cli::{
        Global,
        locator::CHECK_TIMEOUT,
        process::{autostart, background, local_daemon::LocalDaemon, presence},
        system_node,
    },
    exit::WrongUsage,
    terminal,
};

#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// Don't ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Skip the cleanup of containers, volumes and images, for example because Docker or the cluster no longer exists
    #[arg(long)]
    skip_containers: bool,
}

pub(crate) async fn remove(global: &Global, args: RemoveArgs) -> anyhow::Result<()> {
    ensure!(
        global.api().is_none(),
        WrongUsage("`node remove` only works on the node's machine, without --api or TOMBOLO_API".into())
    );
    let data = global.files("node remove")?;
    let folder = data.path().display();
    if !data.has_node()? {
        return report(global, false, &format!("there is no node in {folder}"), &[]);
    }
    let id = data.signer()?.id();
    let node = id.to_string();
    let daemon = LocalDaemon::find(&data).await?;
    // This command would end with the daemon, before it has deleted the files.
    ensure!(
        !daemon.as_ref().is_some_and(LocalDaemon::is_init),
        "the daemon is the first process of its container, so remove the container and its volume instead. In Kubernetes, \
         run `tombolo node drain`, then `helm uninstall`, and follow the chart's notes to delete the borrowers' data"
    );
    let is_running = daemon.is_some();
    // A daemon that hangs can be removed, but one that only needs a restart should first end its business with other nodes.
    if is_running
        && let Ok(client) = global.client()
        && let Ok(Err(error)) = tokio::time::timeout(CHECK_TIMEOUT, client.check_version()).await
        && error.is::<VersionMismatch>()
    {
        return Err(error);
    }
    let holdings = Holdings::read(&data);
    let is_in_cluster =
        Config::read(&data.used_config()).is_ok_and(|config| config.runtime.containers == ContainerEngine::Kubernetes);
    let needs_daemon =
        is_in_cluster && !args.skip_containers && holdings.as_ref().is_ok_and(|holdings| !holdings.hosted.is_empty());
    ensure!(
        is_running || !needs_daemon,
        "only the daemon can delete the node's pods and volumes in the cluster: start it, or add --skip-containers"
    );
    // A backup has the key of a node that may still be in use, but not this folder.
    let footprint = if data.containers().is_dir() && !args.skip_containers {
        let remedy = "cannot list the node's containers (start the container engine, or add --skip-containers)";
        Some(Footprint::read(&node, &data.containers()).await.context(remedy)?)
    } else {
        None
    };
    if let Some(footprint) = &footprint {
        check_copies(id, footprint, is_running)?;
        ensure!(
            !footprint.is_missing,
            "the node's containers aren't in the engine at {}: set DOCKER_HOST to the engine that its daemon used, or add \
             --skip-containers if they no longer exist",
            footprint.socket.display()
        );
    }
    print_plan(&data, &holdings, footprint.as_ref(), is_running);
    if !args.yes {
        ensure!(io::stdin().is_terminal(), "nothing was deleted: add --yes to remove the node");
        ensure!(terminal::confirm("Remove the node?")?, "nothing was deleted");
    }

    if is_running {
        terminal::eprint_line("stopping the node's workloads");
        match async { departure::depart(&global.client()?, !args.skip_containers).await }.await {
            Err(error) if needs_daemon => {
                return Err(error.context(
                    "cannot clean up the cluster (repeat this command, or add --skip-containers; to keep the node \
                     instead, run `tombolo node drain --end`)",
                ));
            }
            Err(error) => {
                terminal::eprint_line(&format!("note: other nodes may not learn that this one has left: {error:#}"))
            }
            Ok(()) => {}
        }
    }
    // An entry that stays does nothing once its script is deleted.
    if let Err(error) = autostart::remove_entries(&data) {
        terminal::eprint_line(&format!("note: {error:#}"));
    }
    if system_node::has_service(&data) {
        system_node::remove_service(&data)?;
    }
    if let Some(daemon) = LocalDaemon::find(&data).await? {
        background::stop(global, &data, &daemon).await?;
    }
    let _lock = DirLock::take(data.path())?;
    let unfinished = "the node is only partly removed (fix the cause, and repeat this command)";
    let mut kept = Vec::new();
    if footprint.is_some() {
        let images = Footprint::remove(&node, &data.containers()).await.context(unfinished)?;
        kept.push(("images that other containers use", images));
    }
    let files = erase(&data).context(unfinished)?;
    kept.push(("files that the node didn't create", files.iter().map(|path| path.display().to_string()).collect()));
    if holdings.is_ok_and(|holdings| holdings.members > 0) {
        terminal::eprint_line(&format!(
            "note: to end this node's membership of the domain, run `tombolo domain remove {node}` on another node"
        ));
    }
    report(global, true, &format!("removed the node in {folder}"), &kept)
}

/// Refuses to delete containers that a copy of the node uses. They have the same labels.
fn check_copies(node: NodeId, footprint: &Footprint, is_running: bool) -> anyhow::Result<()> {
    const REMEDY: &str = "to delete only this directory, stop the daemon that uses it, and add --skip-containers";
    if let Some(copy) = footprint.other_folder.as_deref().and_then(Path::parent) {
        bail!("the node's containers belong to a copy of the node in {}: {REMEDY}", copy.display());
    }
    ensure!(is_running || !presence::is_announced(node), "a copy of this node is running on this machine: {REMEDY}");
    Ok(())
}

fn print_plan(data: &DataDir, holdings: &anyhow::Result<Holdings>, footprint: Option<&Footprint>, is_running: bool) {
    let item = |text: &str| terminal::eprint_line(&format!("  - {text}"));
    terminal::eprint_line("Removing this node permanently deletes:");
    match holdings {
        Ok(Holdings { hosted, applications, members }) => {
            hosted.iter().for_each(|(owner, hosted)| item(&describe(owner.as_deref(), hosted)));
            if !applications.is_empty() {
                let extent = if is_running { "with" } else { "and your access to" };
                item(&format!("your workloads, {extent} their data on other machines: {}", listed(applications)));
            }
            if *members > 0 && data.domain_key().exists() {
                item(&format!(
                    "the root key of your domain, although the domain still has {}: only this node can renew \
                     their membership, which will otherwise expire",
                    count(*members, "other node")
                ));
            }
        }
        Err(error) => item(&format!("the data of all its workloads (cannot list their owners: {error:#})")),
    }
    if let Some(Footprint { socket, containers, volumes, images, .. }) = footprint {
        item(&format!(
            "{} and {} in the engine at {}",
            count(*containers, "container"),
            count(*volumes, "volume"),
            socket.display()
        ));
        if !images.is_empty() {
            item(&format!("the images that it has pulled: {}", listed(images)));
        }
    }
    item(&format!("its keys, contracts, library, job results and volume backups in {}", data.path().display()));
    if system_node::has_service(data) {
        terminal::eprint_line("Its systemd service will be disabled.");
    } else if data.autostart_script().exists() {
        terminal::eprint_line("It will no longer start automatically.");
    }
    if !is_running {
        terminal::eprint_line(
            "The daemon isn't running, so other nodes won't be told that this node has left, and it stays a member of its pools. \
             To tell them, start the daemon first.",
        );
    }
}

fn describe(owner: Option<&str>, Hosted { workloads, volumes }: &Hosted) -> String {
    let whose =
        owner.map_or_else(|| "your own workloads".to_owned(), |name| format!("the workloads of {}", name.cell()));
    if workloads.is_empty() {
        return whose;
    }
    let volumes = if *volumes > 0 { format!(" ({})", count(*volumes, "volume")) } else { String::new() };
    format!("{whose}, with their data{volumes}: {}", listed(workloads))
}

fn report(global: &Global, is_removed: bool, outcome: &str, kept: &[(&str, Vec<String>)]) -> anyhow::Result<()> {
    if global.json() {
        let kept: Vec<_> = kept.iter().flat_map(|(_, names)| names).collect();
        return terminal::print_json(&json!({ "removed": is_removed, "kept": kept }));
    }
    terminal::print_line(outcome)?;
    for (what, names) in kept.iter().filter(|(_, names)| !names.is_empty()) {
        terminal::print_line(&format!("kept the {what}: {}", listed(names)))?;
    }
    Ok(())
}
