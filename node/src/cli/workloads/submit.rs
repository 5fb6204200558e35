//! `tombolo submit`: reads intents and Kubernetes manifests, and submits them.

mod compose;
pub(crate) mod docker_options;
mod image;
pub(crate) mod plan;
pub(crate) mod progress;
pub(crate) mod volume_copies;

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, bail};
use clap::{Args, ValueHint};
use client::{
    Client, PatientClient, Submission,
    intents::is_taken,
    submission::{Document, Plan, Request, SubmitOptions, Submitted},
};
use daemon::api::schema::Applied;
use documents::{Described, Origin, Source};
use kernel::{Digest, IntentId, Span};
use manifests::InvalidManifests;
use orchestrator::intent::{Component, DEFAULT_WAIT, Image, Intent};
use rear_proto::user::UserName;
use system::{clock::Stopwatch, home, text};

use self::{
    compose::ComposeArgs,
    image::{Container, ImageArgs},
    progress::{Patience, Queued, wait_until_running},
};
use super::{
    intents,
    job::handover,
    options::{LocalImageArgs, LoginArgs},
    services,
    volume::bring_home,
};
use crate::{
    cells::Cell,
    cli::Global,
    exit::AlreadyReported,
    terminal::{self, Console, DIM},
};

#[derive(Debug, Args)]
pub(crate) struct SubmitArgs {
    /// Compose files, Kubernetes manifests or intent files, or folders with them; `-` reads standard input
    #[arg(required_unless_present = "image", value_name = "FILE", value_hint = ValueHint::AnyPath)]
    words: Vec<OsString>,
    /// Wait until the workloads run, and print their providers, prices and addresses; with -v, also print each step of
    /// the protocol
    #[arg(long)]
    wait: bool,
    /// How long to wait for the workloads to start. With --image, the default is 10m. Otherwise, the default is 65s
    /// plus the longest shutdown grace period that a workload requests. If an intent file sets `wait`, the 65s are
    /// replaced by that time plus 5s (at least 1m). The default timeout doesn't count time spent copying volumes, or
    /// waiting for a provider that is making room or will resume lending at a known time. If the providers are busy,
    /// the default is to keep waiting in a terminal, and to return after a minute in a script
    #[arg(long, value_name = "SPAN")]
    timeout: Option<Span>,
    /// The workload's name. Submitting a compose file or manifests under an existing name updates that workload.
    /// The default is the name of the image, compose project or first file. If a different workload already has that
    /// default name, the first service's name is used instead
    #[arg(long)]
    name: Option<String>,
    /// Update the active workload of the same name, if there is one
    #[arg(long, conflicts_with = "contract")]
    replace: bool,
    /// Update the workload of the same name, even if data must be deleted. A replica starts with empty volumes if its
    /// data is unavailable, or can't be moved to its new provider. A workload that has ended also starts again with
    /// empty volumes
    #[arg(long, conflicts_with = "contract")]
    delete_data: bool,
    /// Let a changed `where` move containers that have written files outside volumes, which are then lost
    #[arg(long, conflicts_with = "contract")]
    discard_files: bool,
    /// Fill the volumes from this backup before any service starts; see `tombolo volume backups`
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["contract", "replace", "delete_data"])]
    from_backup: Option<u64>,
    /// With --from-backup, the user whose backup to restore. The restored workload belongs to that user
    #[arg(long, value_name = "NAME", requires = "from_backup")]
    user: Option<UserName>,
    /// Print the workloads and any ignored fields, without running anything. With --image and `-o yaml`, print an
    /// intent file or a compose file that you can save
    #[arg(long)]
    dry_run: bool,
    /// Run on an existing contract, such as one that `reserve` made
    #[arg(long, value_name = "ID")]
    contract: Option<String>,
    /// Keep a job on this node, instead of handing it over to your lab's node
    #[arg(long)]
    here: bool,
    #[command(flatten)]
    local: LocalImageArgs,
    #[command(flatten)]
    logins: LoginArgs,
    #[command(flatten)]
    image: ImageArgs,
    #[command(flatten)]
    compose: ComposeArgs,
}

impl SubmitArgs {
    /// Returns the named files and folders. With `--image`, there are none.
    fn paths(&self) -> Vec<PathBuf> {
        let words = self.words.iter().filter(|_| self.image.image.is_none());
        words.map(|word| home::expand(Path::new(word))).collect()
    }

    /// Returns the container that the options describe, if they name an image.
    fn container(&self) -> anyhow::Result<Option<Container>> {
        let args = self.words.iter().map(|word| word.to_string_lossy().into_owned());
        self.image.container(self.name.as_deref(), args.collect(), self.compose.allowed()?)
    }

    fn options(&self) -> SubmitOptions {
        SubmitOptions {
            here: self.here,
            local_images: self.local.parsed(),
            logins: self.logins.parsed(),
            replaces: self.replace,
            deletes_data: self.delete_data,
            discards_files: self.discard_files,
            backup: self.from_backup,
            user: self.user,
            contract: self.contract.clone(),
        }
    }

    const fn waits(&self) -> bool {
        self.wait || (self.image.image.is_some() && !self.image.detach)
    }

    /// Returns how long the command waits for an intent, after it has already `waited` for the others.
    fn patience(&self, intent: &Intent, waited: Duration) -> Patience {
        // Its earlier version may have to stop first.
        let grace = |component: &Component| {
            if let Image::Pod(pod) = &component.workload.image { pod.grace_seconds } else { None }
        };
        let grace = Span::secs(intent.workloads.iter().filter_map(grace).max().unwrap_or(0).into());
        // A person can press Ctrl-C, but a script must not hang for a day because a machine is busy.
        let queued = if io::stdin().is_terminal() && io::stderr().is_terminal() {
            Queued::KeepsWaiting
        } else if intent.wait.is_none() && intent.wait_limit() == DEFAULT_WAIT {
            // By then, an intent that fits nowhere has failed.
            Queued::ReturnsAfter(DEFAULT_WAIT.plus(FAILURE_MARGIN).to_std().saturating_sub(waited))
        } else {
            Queued::UntilTimeout
        };
        match self.timeout {
            Some(timeout) => Patience::exactly(timeout),
            None if self.image.image.is_some() => {
                Patience { timeout: IMAGE_TIMEOUT, restarting: Some(IMAGE_RESTARTING), awaits_capacity: true, queued }
            }
            None => Patience {
                timeout: intent.wait.unwrap_or(DEFAULT_WAIT).plus(STATUS_TIMEOUT).max(TIMEOUT).plus(grace),
                restarting: None,
                awaits_capacity: true,
                queued,
            },
        }
    }
}

/// The shortest default timeout of `submit --wait`.
const TIMEOUT: Span = Span::secs(60);
/// Margin by which the default timeout exceeds the intent's own wait for capacity, so that the command sees the result.
const STATUS_TIMEOUT: Span = Span::secs(5);
/// The time for the node to fail an intent whose wait for capacity is over.
const FAILURE_MARGIN: Span = Span::secs(1);

/// The default timeout with `--image`, which allows for the pull of a large image.
const IMAGE_TIMEOUT: Span = Span::secs(600);
/// How long `--image` waits for a container that fails: it has no neighbour to wait for, but another provider may have its image.
const IMAGE_RESTARTING: Span = Span::secs(5);

/// Largest file: some charts yield several megabytes.
const MAX_FILE: usize = 4 << 20;
/// Endings of files that count in a folder.
const ENDINGS: [&str; 3] = ["yaml", "yml", "json"];

/// The bytes of components by their digests.
type Components = BTreeMap<Digest, Vec<u8>>;

/// A workload that the command has planned, with what it prints about it.
struct Planned {
    plan: Plan,
    /// On the objects and fields of its document that are left out or changed.
    notes: Vec<String>,
    is_application: bool,
}

/// A workload that the command has submitted.
struct Accepted {
    id: IntentId,
    intent: Intent,
    /// The local paths of its writable mounts, as the user knows them.
    writable: Vec<String>,
    is_application: bool,
}

/// Reads intents, submits them, and waits for them if `--wait` is set.
pub(crate) async fn submit(global: &Global, args: &SubmitArgs) -> anyhow::Result<()> {
    // Plan everything before sending anything: a mistake in the last file must not leave the others submitted.
    let files = files(&args.paths())?;
    let (documents, components) = match args.container()? {
        Some(container) if args.dry_run && global.json() => return container.print(),
        Some(container) => (vec![container.described], Components::new()),
        None => read_all(args, &files)?,
    };
    let mut plans = Vec::new();
    for described in documents {
        plans.push(plan_document(args, described, &files, &components).await?);
    }
    if args.dry_run {
        for Planned { plan, notes, .. } in plans {
            plan::show(global, plan, notes).await?;
        }
        return Ok(());
    }

    crate::cli::process::background::start_for_person(global).await?;
    let client = global.client()?;
    for Planned { plan, .. } in &plans {
        check_name(global, args, &client, &plan.intent().name).await?;
    }
    let accepted = submit_all(global, args, &client, plans).await?;
    // Only now, so that no intent waits for it.
    if !global.json() && !args.replace && args.contract.is_none() && args.user.is_none() {
        let ids: Vec<_> = accepted.iter().map(|workload| workload.id).collect();
        for workload in &accepted {
            print_notes(&client, workload, &ids, args.waits()).await?;
        }
    }
    if args.waits() {
        return wait_for_all(global, args, &accepted).await;
    }
    if !global.json() && io::stdout().is_terminal() {
        let list = global.command("tombolo intents");
        terminal::eprint_line(&format!("{DIM}run `{list}` to see its state and address{DIM:#}"));
    }
    Ok(())
}

async fn plan_document(
    args: &SubmitArgs,
    mut described: Described,
    files: &[PathBuf],
    components: &Components,
) -> anyhow::Result<Planned> {
    args.image.constrain(&mut described.intent.place)?;
    let file = match described.origin {
        Origin::Job { source, .. } => files.get(source),
        Origin::Intent | Origin::Application { .. } => files.first(),
    };
    let notes = described.notes.iter().map(ToString::to_string).collect();
    let is_application = matches!(described.origin, Origin::Application { .. });
    let document = Document {
        folder: file.and_then(|file| file.parent()).unwrap_or(Path::new("")).to_owned(),
        components: components_of(&described.intent, components).into_iter().cloned().collect(),
        packages: args.image.packages(&described.intent)?,
        described,
    };
    let submission = Submission { request: Request::Document(Box::new(document)), options: args.options() };
    Ok(Planned { plan: submission.plan(None, &Console).await?, notes, is_application })
}

/// Refuses or asks if an earlier workload of this name is in the way.
async fn check_name(global: &Global, args: &SubmitArgs, client: &Client, name: &str) -> anyhow::Result<()> {
    // Two images of the same name may be two versions or two uses.
    let must_be_new = args.image.image.is_some() && !args.replace && !args.delete_data && args.user.is_none();
    if must_be_new && is_taken(client, name).await? {
        bail!(
            "the workload '{}' already exists: pass `--replace` to update it, or `--name NAME` to run a second one",
            name.cell()
        );
    }
    let can_ask = !global.json() && io::stdin().is_terminal() && io::stderr().is_terminal();
    if can_ask && !args.delete_data && args.from_backup.is_none() {
        confirm_empty_start(client, name).await?;
    }
    Ok(())
}

/// Uploads the files of all workloads, and then submits them and prints their ids.
async fn submit_all(
    global: &Global,
    args: &SubmitArgs,
    client: &Client,
    plans: Vec<Planned>,
) -> anyhow::Result<Vec<Accepted>> {
    let mut uploads = Vec::new();
    for Planned { plan, notes, is_application } in plans {
        compose::note_sent(plan.sent());
        notes.iter().for_each(|note| terminal::eprint_line(&format!("note: {}", note.cell())));
        let writable = plan.sent().writable.keys().cloned().collect();
        uploads.push((Box::pin(plan.upload(client)).await?, writable, is_application));
    }

    let mut accepted = Vec::new();
    for (uploaded, writable, is_application) in uploads {
        let Submitted { id, intent, keeper, notes, applied, response } = uploaded.submit().await?;
        if let Some(Applied { name, outcome, .. }) = applied {
            terminal::eprint_line(&format!("workload {} {}", name.cell(), outcome.cell()));
            services::print_warnings(&services::of(client, id).await.ports);
        }
        notes.iter().for_each(|note| terminal::eprint_line(&format!("note: {}", note.cell())));
        if let Some(advice) = handover::advice(&keeper) {
            terminal::eprint_line(&format!("{}: {advice}", intent.name.cell()));
        }
        if !global.json() {
            terminal::print_line(&id.to_string())?;
        } else if !args.waits() {
            terminal::print_line(&response.to_string())?;
        }
        accepted.push(Accepted { id, intent, writable, is_application });
    }
    Ok(accepted)
}

async fn wait_for_all(global: &Global, args: &SubmitArgs, accepted: &[Accepted]) -> anyhow::Result<()> {
    let mut client = PatientClient::new(global.client()?);
    let mut failed = false;
    let watch = Stopwatch::start();
    for Accepted { id, intent, writable, .. } in accepted {
        volume_copies::follow(&mut client, *id, args.timeout).await?;
        let patience = args.patience(intent, watch.elapsed());
        if wait_until_running(global, client.now(), *id, patience).await? {
            super::paths::note_dependence(client.now(), *id).await;
        } else {
            failed = true;
        }
        if !writable.is_empty() {
            bring_home(global, *id).await?;
        }
    }
    if failed { Err(AlreadyReported.into()) } else { Ok(()) }
}

/// Returns the components that an intent runs.
fn components_of<'a>(intent: &Intent, all: &'a Components) -> Vec<&'a Vec<u8>> {
    let scheduled = intent.schedules.iter().flat_map(|schedule| &schedule.workloads);
    let images: Vec<_> = intent.workloads.iter().chain(scheduled).map(|component| &component.workload.image).collect();
    let is_run =
        |known: &Digest| images.iter().any(|image| matches!(image, Image::Wasm { digest, .. } if digest == known));
    all.iter().filter(|(digest, _)| is_run(digest)).map(|(_, bytes)| bytes).collect()
}

/// Asks before an application starts empty although providers still have the data of its deleted predecessor.
async fn confirm_empty_start(client: &Client, name: &str) -> anyhow::Result<()> {
    let all = intents::named(client, name).await?;
    let latest =
        all.iter().max_by_key(|intent| (intents::is_live(intent) && !intents::is_deleted(intent), intent.created_at));
    let Some(deleted) = latest.filter(|intent| intents::is_deleted(intent) && !intent.kept.is_empty()) else {
        return Ok(());
    };
    eprint!("'{}' was deleted, but its data still exists. Start with empty volumes anyway? [y/N] ", name.cell());
    let answer = io::stdin().lines().next().transpose()?.unwrap_or_default();
    if !matches!(&*answer.trim().to_lowercase(), "y" | "yes") {
        bail!(
            "nothing was submitted. To start the deleted workload with its data, run `tombolo intents restore {}`",
            deleted.id
        );
    }
    Ok(())
}

/// Prints notes about a submitted intent, and about others of its name: live ones, and the data of earlier ones, which it doesn't get.
async fn print_notes(
    client: &Client,
    Accepted { intent, writable, is_application, .. }: &Accepted,
    ids: &[IntentId],
    waits: bool,
) -> anyhow::Result<()> {
    let all = intents::named(client, &intent.name).await?;
    let name = intent.name.cell();
    if !writable.is_empty() {
        let paths = Vec::from_iter(writable.iter().map(|path| path.trim_end_matches("/.").cell())).join(", ");
        terminal::eprint_line(&format!(
            "note: what containers write to {paths} is downloaded when you run `tombolo wait {name}`, `stop` or `delete`"
        ));
    }
    if !is_application && all.iter().filter(|intent| intents::is_live(intent)).count() > 1 {
        terminal::eprint_line(&format!(
            "note: another workload named '{name}' is still active, but the name now refers to the new one; pass \
             `--replace` to update an existing workload instead"
        ));
    }
    for failure in
        all.iter().filter(|intent| ids.contains(&intent.id)).filter_map(|intent| intent.move_failure.as_ref())
    {
        terminal::eprint_line(&format!("note: {name}: {}", failure.cell()));
    }
    if !waits && all.iter().any(|intent| intent.moving && ids.contains(&intent.id)) {
        terminal::eprint_line(&format!(
            "note: the change takes effect once the volumes have been copied: check the progress with `tombolo intents show {name}`"
        ));
    }
    // A command that waits prints these as they come.
    for replica in all.iter().filter(|intent| !waits && ids.contains(&intent.id)).flat_map(|intent| &intent.workloads) {
        replica
            .notes
            .iter()
            .for_each(|note| terminal::eprint_line(&format!("note: {}: {}", replica.name.cell(), note.cell())));
    }
    for note in all.iter().filter(|intent| !ids.contains(&intent.id)).flat_map(intents::notes_of_kept) {
        terminal::eprint_line(&format!("note: an earlier '{name}' left data behind: {note}"));
    }
    Ok(())
}

/// Reads all files, and the components that their intents name.
fn read_all(args: &SubmitArgs, files: &[PathBuf]) -> anyhow::Result<(Vec<Described>, Components)> {
    let read = |file: &PathBuf| {
        let name = text::shown(file).into_owned();
        let text = text::read_or_stdin(file, MAX_FILE).with_context(|| format!("cannot read {name}"))?;
        anyhow::Ok(Source { name, text })
    };
    let sources: Vec<_> = files.iter().map(read).collect::<anyhow::Result<_>>()?;
    let mut components = Components::new();
    let component = |number: usize, name: &str| {
        let bytes = match documents::example(name) {
            Some(example) => example.to_vec(),
            None => {
                let directory = files.get(number).and_then(|file| file.parent()).unwrap_or(Path::new("."));
                let mut path = directory.join(home::expand(Path::new(name)));
                // A path from Windows.
                if name.contains('\\') && !path.exists() {
                    path = directory.join(name.replace('\\', "/"));
                }
                let bytes = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
                wasm_driver::inspect(&bytes).with_context(|| format!("cannot run {}", path.display()))?;
                bytes
            }
        };
        let digest = Digest::of(&bytes);
        let size = bytes.len() as u64;
        components.insert(digest, bytes);
        Ok((digest, size))
    };
    let read = match args.compose.read(args.name.as_deref(), &args.paths(), files, &sources, args.local).transpose() {
        Some(project) => project.map(|described| vec![described]),
        None => documents::read(sources, args.name.clone(), &default_name(&args.paths()), component),
    };
    let described = read.map_err(|error| match error.downcast::<InvalidManifests>() {
        Ok(InvalidManifests(problems)) => {
            let texts = problems.iter().map(|problem| format!("tombolo: {}", problem.to_string().cell()));
            texts.for_each(|text| terminal::eprint_line(&text));
            AlreadyReported.into()
        }
        Err(error) => error,
    })?;
    Ok((described, components))
}

/// Returns the files, with those of folders in the order of their names.
fn files(paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in paths {
        if is_like_image(path) && path.try_exists().is_ok_and(|exists| !exists) {
            let word = path.display();
            bail!(
                "cannot read {word}: there is no such file; if you meant an image, run `tombolo submit --image {word}`"
            );
        }
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        if let project @ [_, ..] = &compose::files_in(path)?[..] {
            files.extend_from_slice(project);
            continue;
        }
        let entries = fs::read_dir(path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let mut inside: Vec<PathBuf> =
            entries.map_err(|error: io::Error| error).with_context(|| format!("cannot read {}", path.display()))?;
        let is_text =
            |file: &PathBuf| file.extension().is_some_and(|ending| ENDINGS.iter().any(|known| ending == *known));
        inside.retain(is_text);
        if inside.iter().any(|file| file.file_stem().is_some_and(|name| name == "kustomization")) {
            let folder = path.display();
            bail!("{folder} is a Kustomize folder: run `kubectl kustomize {folder} | tombolo submit --name NAME -`");
        }
        if path.join("Chart.yaml").exists() {
            let folder = path.display();
            bail!("{folder} is a Helm chart: run `helm template NAME {folder} | tombolo submit --name NAME -`");
        }
        inside.sort();
        if inside.is_empty() {
            bail!("there is no YAML or JSON file in {}", path.display());
        }
        files.extend(inside);
    }
    Ok(files)
}

/// Returns whether a word looks more like the name of an image than that of a file, as `nginx` and `redis:7.2` do.
fn is_like_image(word: &Path) -> bool {
    let word = word.to_string_lossy();
    word.starts_with(|first: char| first.is_ascii_alphanumeric()) && (word.contains(':') || !word.contains('.'))
}

/// Returns the name for an application, from the first file or folder.
fn default_name(paths: &[PathBuf]) -> String {
    let path = paths.first().and_then(|path| path.canonicalize().ok());
    valid_name(&path.as_deref().and_then(Path::file_stem).unwrap_or_default().to_string_lossy())
}

/// Returns the valid name that is nearest to a text.
fn valid_name(text: &str) -> String {
    let letter = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
    let name: String = text.to_lowercase().chars().map(letter).take(63).collect();
    let name = name.trim_matches('-');
    if name.is_empty() { "app".to_owned() } else { name.to_owned() }
}
