//! `tombolo volume`: its subcommands, and the ones that copy no data.

mod backups;
mod copies;

use std::io::{self, IsTerminal as _};

use anyhow::{Context as _, anyhow, ensure};
use clap::{Args, Subcommand};
use client::{
    Client, routes,
    volumes::{fetch::Mounts, meter::waiting, remote::Patience, select},
};
use daemon::api::schema::{HostedVolume, ResizeBody, Volume, VolumeState};
use futures::{FutureExt as _, future::LocalBoxFuture};
use kernel::{IntentId, Quantity, Span};
use serde_json::{Value, json};

use crate::{
    cells::{self, Cell as _},
    cli::{
        Global, TableArgs,
        arguments::{amounts, complete},
        output::tables,
    },
    exit::WrongUsage,
    signals, terminal,
};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct VolumeArgs {
    #[command(subcommand)]
    command: Option<VolumeCommand>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(Debug, Subcommand)]
enum VolumeCommand {
    /// List volumes, including those of stopped and deleted workloads
    #[command(alias = "ls")]
    List {
        /// Only list the volumes of this workload
        #[arg(value_name = "APP", conflicts_with_all = ["hosted", "limit"], add = complete::intents())]
        application: Option<String>,
        #[command(flatten)]
        list: ListArgs,
    },
    /// Change the size of a volume
    ///
    /// This restarts the services that use it. The new size is kept when you submit the workload again, unless you
    /// have changed the volume's size in the file that you submit.
    #[command(alias = "extend")]
    Resize {
        /// The volume, as APP/VOLUME
        #[arg(add = complete::volumes())]
        volume: String,
        /// The new size, such as 20Gi
        #[arg(value_parser = parse_size)]
        size: Quantity,
    },
    /// Delete volumes and their data
    ///
    /// First stop the services that use the volumes. When you start those services again, they get empty volumes.
    #[command(alias = "rm")]
    Delete(DeleteArgs),
    /// Fetch what containers have written to mounted folders and files
    ///
    /// `stop`, `wait` and `delete` do this too. Running services are paused for a moment, so that the copy is consistent.
    Fetch(copies::FetchArgs),
    /// Save a volume as a tar archive
    ///
    /// Running services are paused for a moment, so that the copy is consistent. If an export to a file is interrupted,
    /// repeat the command to resume it.
    Export(copies::ExportArgs),
    /// Fill a volume from a tar archive or a folder
    ///
    /// The services that use it must be stopped. If the import is interrupted, repeat the command to resume it.
    Import(copies::ImportArgs),
    /// Back up a workload's volumes to this node, once or on a schedule
    Backup(backups::BackupArgs),
    /// List the backups of volumes
    Backups,
    /// Restore volumes from a backup
    ///
    /// The services that use them must be stopped.
    Restore(copies::RestoreArgs),
    /// Delete backups of a workload
    DeleteBackup(backups::DeleteArgs),
}

#[derive(Debug, Args)]
struct ListArgs {
    /// List the volumes that this node stores as a provider
    #[arg(long)]
    hosted: bool,
    #[command(flatten)]
    table: TableArgs,
}

#[derive(Debug, Args)]
struct DeleteArgs {
    /// The volumes, each as APP/VOLUME
    #[arg(required = true, value_name = "VOLUME", add = complete::volumes())]
    volumes: Vec<String>,
    /// Don't ask for confirmation on a terminal
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    patience: PatienceArgs,
}

#[derive(Debug, Clone, Copy, Args)]
struct PatienceArgs {
    /// How long to keep retrying while the provider or this node is unreachable
    #[arg(long, value_name = "SPAN", default_value = "5m")]
    timeout: Span,
}

impl PatienceArgs {
    const fn parsed(self) -> Patience {
        Patience { timeout: self.timeout }
    }
}

pub(crate) async fn volume(global: &Global, args: VolumeArgs) -> anyhow::Result<()> {
    match args.command.unwrap_or(VolumeCommand::List { application: None, list: args.list }) {
        VolumeCommand::List { application: Some(name), list } => {
            let intent = global.client()?.get(routes::intent(&name)).await?;
            tables::show_some(global, &tables::VOLUMES, &list.table, |row| row["intent"] == intent["id"]).await
        }
        VolumeCommand::List { application: None, list: args } => list(global, &args).await,
        VolumeCommand::Resize { volume, size } => resize(global, &volume, size).await,
        VolumeCommand::Delete(args) => delete(global, &args).await,
        VolumeCommand::Fetch(args) => interruptible(copies::fetch(global, args)).await,
        VolumeCommand::Export(args) => interruptible(copies::export(global, args)).await,
        VolumeCommand::Import(args) => interruptible(copies::import(global, args)).await,
        VolumeCommand::Backup(args) => backups::back_up(global, &args).await,
        VolumeCommand::Backups => backups::list(global).await,
        VolumeCommand::Restore(args) => interruptible(copies::restore(global, args)).await,
        VolumeCommand::DeleteBackup(args) => backups::delete(global, &args).await,
    }
}

async fn list(global: &Global, ListArgs { hosted, table }: &ListArgs) -> anyhow::Result<()> {
    if *hosted {
        return tables::show(global, &tables::HOSTED_VOLUMES, table).await;
    }
    tables::show(global, &tables::VOLUMES, table).await?;
    if global.json() || table.state.is_some() || table.limit.is_some() {
        return Ok(());
    }
    let mut hosted: Vec<HostedVolume> = global.client()?.read(routes::hosted_volumes()).await?;
    hosted.retain(|volume| volume.borrower.is_some());
    if !hosted.is_empty() {
        terminal::print_line("\nstored here for others:")?;
        tables::print(&tables::HOSTED_VOLUMES, &hosted)?;
    }
    Ok(())
}

fn parse_size(text: &str) -> anyhow::Result<Quantity> {
    let size = amounts::bytes(text)?;
    anyhow::ensure!(size >= Quantity::bytes(1 << 20), "use a size of at least 1Mi, such as 500Mi or 20Gi");
    Ok(size)
}

async fn resize(global: &Global, name: &str, size: Quantity) -> anyhow::Result<()> {
    let client = global.client()?;
    let volume = select::one(&select::all(&client).await?, name)?;
    let body = ResizeBody { size };
    let resizing = waiting(&client, "asking the provider", client.put(routes::volume_size(&volume.id), &body));
    resizing.await.with_context(|| format!("cannot resize {}", volume.name))?;
    let bytes = size.to_units();
    let restarts = volume.state == VolumeState::InUse && volume.size_bytes != Some(bytes);
    let effect = if restarts { format!("; {} is restarting", volume.workload) } else { String::new() };
    let name = &volume.name;
    let size = cells::size(bytes);
    let text = match volume.capacity_bytes.filter(|capacity| *capacity > bytes).map(cells::size) {
        Some(capacity) => format!(
            "set the size of {name} to {size}, but a Kubernetes cluster can't shrink a volume, so the volume takes up \
             {capacity} until you move it to another provider{effect}"
        ),
        None => format!("resized {name} to {size}{effect}"),
    };
    report(global, &json!({ "volume": volume.name, "sizeBytes": bytes }), &text)
}

async fn delete(global: &Global, args: &DeleteArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let all = select::all(&client).await?;
    // A mistake in one name must not leave the others deleted.
    let mut volumes = Vec::new();
    for name in &args.volumes {
        let volume = select::one(&all, name)?;
        ensure!(name.contains('/'), WrongUsage(format!("give the volume's full name, {}", volume.name)));
        select::require_stopped(&all, &volume)?;
        volumes.extend((!volumes.contains(&volume)).then_some(volume));
    }
    ensure!(args.yes || !io::stdin().is_terminal() || is_confirmed(&volumes)?, "nothing was deleted");
    for volume in volumes {
        let attempt = async |client: &Client, _: &_| client.delete(routes::volume(&volume.id)).await;
        let deleted = args.patience.parsed().retry(&client, &format!("deleting {}", volume.name), attempt).await;
        deleted.with_context(|| format!("cannot delete {}", volume.name))?;
        report(global, &json!({ "volume": volume.name }), &format!("deleted {}", volume.name))?;
    }
    Ok(())
}

fn is_confirmed(volumes: &[Volume]) -> io::Result<bool> {
    let names: Vec<_> = volumes.iter().map(|volume| volume.name.cell()).collect();
    terminal::confirm(&format!("Delete all data in {}? This can't be undone.", names.join(", ")))
}

/// Brings home the mounts of a workload's services that no longer run.
pub(super) async fn bring_home(global: &Global, id: IntentId) -> anyhow::Result<()> {
    let client = global.client()?;
    match Mounts::ended(&client, id).await? {
        Some(mounts) => interruptible(mounts.fetch(&client, Patience::FOR_RESTART)).await,
        None => Ok(()),
    }
}

/// Ends a command with an error at Ctrl-C, so that it removes its temporary files.
pub(crate) fn interruptible<'a>(
    command: impl Future<Output = anyhow::Result<()>> + 'a,
) -> LocalBoxFuture<'a, anyhow::Result<()>> {
    let command = Box::pin(command);
    async move {
        let signal = signals::termination()?;
        tokio::select! {
            result = command => result,
            _ = signal => Err(anyhow!("interrupted before the copy was complete: repeat the command to finish it")),
        }
    }
    .boxed_local()
}

/// Prints the result of a command.
fn report(global: &Global, json: &Value, text: &str) -> anyhow::Result<()> {
    Ok(terminal::print_line(&if global.json() { json.to_string() } else { text.cell() })?)
}
