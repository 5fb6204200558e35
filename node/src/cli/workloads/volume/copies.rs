//! `tombolo volume fetch`, `export`, `import` and `restore`.

use std::{
    fs::File,
    io::{self, IsTerminal as _},
    os::fd::AsFd as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use clap::Args;
use client::volumes::{
    export,
    fetch::Mounts,
    import::{self, Input, OldFiles, Writer},
    output::Output,
    select,
};
use daemon::api::schema::Volume;
use serde_json::json;
use volume_sync::Summary;

use super::{PatienceArgs, report};
use crate::{
    cells::{Cell as _, count, size},
    cli::{Global, arguments::complete, paths},
    exit::WrongUsage,
};

#[derive(Debug, Args)]
pub(super) struct FetchArgs {
    /// The workload's name, id, or a prefix of its id
    #[arg(value_name = "APP", add = complete::intents())]
    application: String,
    /// The project's folder, if it has moved, or if the workload was submitted on another machine
    #[arg(long, value_name = "FOLDER", value_parser = paths())]
    to: Option<PathBuf>,
    #[command(flatten)]
    patience: PatienceArgs,
}

#[derive(Debug, Args)]
pub(super) struct ExportArgs {
    /// The volume, as APP/VOLUME
    #[arg(add = complete::volumes())]
    volume: String,
    /// The archive to write, or - for standard output; a name that ends in .gz or .tgz selects gzip
    #[arg(value_parser = paths())]
    file: PathBuf,
    /// Export the volume from this backup, without contacting its provider
    #[arg(long, value_name = "NUMBER")]
    backup: Option<u64>,
    #[command(flatten)]
    patience: PatienceArgs,
}

#[derive(Debug, Args)]
pub(super) struct ImportArgs {
    /// The volume, as APP/VOLUME
    #[arg(add = complete::volumes())]
    volume: String,
    /// A tar archive (plain, gzip or zstd), a folder, or - for an archive on standard input
    #[arg(value_parser = paths())]
    source: PathBuf,
    /// Remove this many leading folders from the paths in the archive
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    strip_components: usize,
    /// Overwrite the old files directly, if the provider has no room for both them and the new ones; a failure then loses them
    #[arg(long, requires = "replace")]
    in_place: bool,
    #[command(flatten)]
    writer: WriterArgs,
}

#[derive(Debug, Args)]
pub(super) struct RestoreArgs {
    /// The workload, or a single volume as APP/VOLUME
    #[arg(value_name = "APP", add = complete::intents())]
    name: String,
    /// The backup's number, from `tombolo volume backups`
    backup: u64,
    #[command(flatten)]
    writer: WriterArgs,
}

#[derive(Debug, Args)]
struct WriterArgs {
    /// Delete the files that the volume already has
    #[arg(long)]
    replace: bool,
    /// Set the owner of all files to these numeric ids, instead of keeping the original owners
    #[arg(long, value_name = "USER:GROUP", value_parser = parse_owner)]
    owner: Option<(u32, u32)>,
    #[command(flatten)]
    patience: PatienceArgs,
}

impl WriterArgs {
    const fn parsed(&self) -> Writer {
        Writer { replace: self.replace, owner: self.owner, patience: self.patience.parsed() }
    }
}

pub(super) async fn fetch(global: &Global, args: FetchArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let mounts = Mounts::all(&client, &args.application).await?;
    if let Some(project) = &args.to {
        mounts.move_to(project)?;
    }
    mounts.fetch(&client, args.patience.parsed()).await?;
    let paths: Vec<_> = mounts.volumes.iter().map(|(_, mount)| &mount.path).collect();
    let text = format!("fetched {} of {}", count(paths.len(), "mount"), mounts.intent.name.cell());
    report(global, &json!({ "id": mounts.intent.id, "mounts": paths }), &text)
}

pub(super) async fn export(global: &Global, args: ExportArgs) -> anyhow::Result<()> {
    let ExportArgs { volume: mut name, file, backup, patience } = args;
    let client = global.client()?;
    if let Some(number) = backup {
        export::export_backup(&client, &name, number, || open(&file)).await?;
    } else {
        let volume = select::one(&select::all(&client).await?, &name)?;
        export::export(&client, patience.parsed(), &volume, open(&file)?).await?;
        name = volume.name;
    }
    if is_stdout(&file) || !file.is_file() {
        return Ok(());
    }
    let bytes = file.metadata()?.len();
    let text = format!("exported {name} to {} ({})", file.display(), size(bytes));
    report(global, &json!({ "volume": name, "file": file.to_string_lossy(), "bytes": bytes }), &text)
}

fn is_stdout(path: &Path) -> bool {
    path == "-" || path == "/dev/stdout"
}

fn open(path: &Path) -> anyhow::Result<Output> {
    if is_stdout(path) {
        ensure!(
            !io::stdout().is_terminal(),
            WrongUsage("cannot write an archive to a terminal: redirect the output, or give a file name".into())
        );
        return Ok(Output::Stream(io::stdout().as_fd().try_clone_to_owned()?.into()));
    }
    Output::open(path)
}

pub(super) async fn import(global: &Global, args: ImportArgs) -> anyhow::Result<()> {
    let ImportArgs { volume, source, strip_components, in_place, writer } = args;
    let client = global.client()?;
    let all = select::all(&client).await?;
    let volume = select::one(&all, &volume)?;
    let input = if source == *"-" {
        ensure!(!io::stdin().is_terminal(), WrongUsage("pipe an archive into this command, or name a file".into()));
        Input::Archive(io::stdin().as_fd().try_clone_to_owned()?.into(), strip_components)
    } else if source.is_dir() {
        ensure!(strip_components == 0, WrongUsage("--strip-components only applies to archives".into()));
        Input::Folder(source)
    } else {
        let file = File::open(&source).with_context(|| format!("cannot read {}", source.display()))?;
        Input::Archive(file, strip_components)
    };
    let old_files = if in_place { OldFiles::Overwritten } else { OldFiles::Kept };
    let on_written = |volume: &Volume, summary: &Summary| report_written(global, volume, summary);
    import::import(&client, &writer.parsed(), &all, &volume, input, old_files, on_written).await
}

pub(super) async fn restore(global: &Global, RestoreArgs { name, backup, writer }: RestoreArgs) -> anyhow::Result<()> {
    let on_written = |volume: &Volume, summary: &Summary| report_written(global, volume, summary);
    import::restore(&global.client()?, &writer.parsed(), &name, backup, on_written).await
}

fn report_written(global: &Global, Volume { name, .. }: &Volume, summary: &Summary) -> anyhow::Result<()> {
    let text = format!("wrote {} ({}) to {name}", count(summary.files as usize, "file"), size(summary.bytes));
    report(global, &json!({ "volume": name, "files": summary.files, "bytes": summary.bytes }), &text)
}

fn parse_owner(text: &str) -> Result<(u32, u32), &'static str> {
    let (user, group) = text.split_once(':').unwrap_or((text, text));
    user.parse().ok().zip(group.parse().ok()).ok_or("use numeric ids, such as 1000:1000")
}
