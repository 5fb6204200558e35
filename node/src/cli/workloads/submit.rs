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
    Client, PatientClient,
    handover::Keeper,
    intents::{Submission, delete_data, is_taken},
    jobs::{packing::upload_for_document, record},
    read, routes,
    volumes::fetch,
};
use daemon::{
    api::schema::{Applied, Created},
    clock::Stopwatch,
    data_dir::home,
    documents::{self, Described, Origin, Source},
    text,
};
use kernel::{Digest, IntentId, Span};
use manifests::InvalidManifests;
use orchestrator::intent::{Component, DEFAULT_WAIT, Image, Intent};
use rear_proto::user::UserName;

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
    terminal::{self, DIM},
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

    fn submission(&self) -> Submission {
        Submission {
            replaces: self.replace,
            deletes_data: self.delete_data,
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

/// Reads intents, uploads their components, submits them, and waits for them if `--wait` is set.
pub(crate) async fn submit(global: &Global, args: &SubmitArgs) -> anyhow::Result<()> {
    // Read all files before sending anything: a mistake in the last file must not leave the others submitted.
    let files = files(&args.paths())?;
    let (mut intents, components) = match args.container()? {
        Some(container) if args.dry_run && global.json() => return container.print(),
        Some(container) => (vec![container.described], Components::new()),
        None => read_all(args, &files)?,
    };
    intents.iter_mut().try_for_each(|intent| args.image.constrain(&mut intent.intent.place))?;
    let folder = files.first().and_then(|file| file.parent()).unwrap_or(Path::new(""));
    let mut images = Vec::new();
    for Described { intent, sent, .. } in &intents {
        images.push(args.local.plan(intent, &sent.builds, folder).await?);
    }
    let mut mounts = Vec::new();
    for Described { sent, .. } in &mut intents {
        mounts.push(compose::list_large_mounts(sent)?);
    }
    let mut packages = Vec::new();
    for Described { intent, .. } in &intents {
        packages.push(args.image.packages(intent)?);
    }
    if args.dry_run {
        for file in packages.iter().flatten().map(|packages| packages.source.shown.cell()) {
            terminal::eprint_line(&format!("note: would also install and send the packages of {file}"));
        }
        return intents.iter().zip(&images).try_for_each(|(described, images)| plan::show(global, described, images));
    }
    intents.iter().try_for_each(|described| fetch::check_paths(&described.sent.writable))?;
    crate::cli::process::background::start_for_person(global).await?;
    let client = global.client()?;
    let submission = args.submission();
    if args.image.image.is_some() && !args.replace && !args.delete_data && args.user.is_none() {
        refuse_taken_names(&client, &intents).await?;
    }
    if !args.delete_data
        && args.from_backup.is_none()
        && !global.json()
        && io::stdin().is_terminal()
        && io::stderr().is_terminal()
    {
        for Described { intent, .. } in &intents {
            confirm_empty_start(&client, &intent.name).await?;
        }
    }
    let mut keepers = Vec::new();
    for described in &intents {
        keepers.push(keeper(&client, args, described).await?);
    }
    let clients: Vec<_> = keepers.iter().map(|keeper| keeper.client(&client)).collect();
    for ((Described { intent, .. }, packages), client) in intents.iter_mut().zip(packages).zip(&clients) {
        if let Some(packages) = packages {
            let environment = packages.prepare(client, intent, |text| terminal::eprint_line(&text.cell())).await?;
            environment.add_to(intent)?;
        }
    }
    for ((Described { intent, origin, .. }, images), client) in intents.iter_mut().zip(images).zip(&clients) {
        images.apply(client, intent, submission.replaces(origin)).await?;
        args.logins.parsed().attach(client, intent).await;
    }
    for ((Described { intent, sent, .. }, mounts), client) in intents.iter_mut().zip(mounts).zip(&clients) {
        for mut mount in mounts {
            fetch::remember_sent(&intent.name, &sent.writable, &mount)?;
            let _list = fetch::add_fetched(client, &intent.name, &sent.writable, &mut mount).await?;
            if let Some(warning) = mount.store_for(client, intent).await? {
                terminal::eprint_line(&warning.cell());
            }
        }
    }
    for (Described { intent, .. }, client) in intents.iter().zip(&clients) {
        for bytes in components_of(intent, &components) {
            client.upload(routes::modules(), bytes.clone()).await?;
        }
    }
    let mut records = BTreeMap::new();
    for (number, (Described { intent, origin, .. }, client)) in intents.iter_mut().zip(&clients).enumerate() {
        if let Origin::Job { source, files: named } = origin {
            let base = files.get(*source).and_then(|file| file.parent()).unwrap_or(Path::new("."));
            records.insert(number, upload_for_document(client, intent, base, named).await?);
        }
    }
    for (Described { bundles, notes, sent, .. }, client) in intents.iter().zip(&clients) {
        compose::note_sent(sent);
        for note in notes {
            terminal::eprint_line(&format!("note: {}", note.to_string().cell()));
        }
        for bytes in bundles {
            client.upload(routes::bundles(), bytes.clone()).await?;
        }
    }
    let mut ids = Vec::new();
    for (number, (Described { intent, origin, sent, .. }, keeper)) in intents.iter().zip(&keepers).enumerate() {
        let response = submission.send(&keeper.client(&client), intent, origin).await?;
        if matches!(origin, Origin::Application { .. }) && args.contract.is_none() && args.from_backup.is_none() {
            let Applied { id, name, outcome, .. } = read(&response)?;
            terminal::eprint_line(&format!("workload {} {}", name.cell(), outcome.cell()));
            services::print_warnings(&services::of(&client, id).await.ports);
        }
        let Created { id, notes, .. } = read(&response)?;
        if let Some(described) = records.get(&number) {
            record::send(&keeper.client(&client), id, &intent.name, described).await;
        }
        notes.iter().for_each(|note| terminal::eprint_line(&format!("note: {}", note.cell())));
        if let Some(advice) = handover::advice(keeper) {
            terminal::eprint_line(&format!("{}: {advice}", intent.name.cell()));
        }
        fetch::remember(id, sent.writable.clone())?;
        if args.delete_data {
            delete_data(&client, id).await?;
        }
        if !args.waits() && global.json() {
            terminal::print_line(&response.to_string())?;
        } else if !global.json() {
            terminal::print_line(&id.to_string())?;
        }
        ids.push(id);
    }
    // Only now, so that no intent waits for it.
    if !global.json() && !args.replace && args.contract.is_none() && args.user.is_none() {
        for described in &intents {
            print_notes(&client, described, &ids, args.waits()).await?;
        }
    }
    if !args.waits() {
        if !global.json() && io::stdout().is_terminal() {
            let list = global.command("tombolo intents");
            terminal::eprint_line(&format!("{DIM}run `{list}` to see its state and address{DIM:#}"));
        }
        return Ok(());
    }
    let mut client = PatientClient::new(global.client()?);
    let mut failed = false;
    let watch = Stopwatch::start();
    for (id, Described { intent, sent, .. }) in ids.iter().zip(&intents) {
        volume_copies::follow(&mut client, *id, args.timeout).await?;
        let patience = args.patience(intent, watch.elapsed());
        if wait_until_running(global, client.now(), *id, patience).await? {
            super::paths::note_dependence(client.now(), *id).await;
        } else {
            failed = true;
        }
        if !sent.writable.is_empty() {
            bring_home(global, *id).await?;
        }
    }
    if failed { Err(AlreadyReported.into()) } else { Ok(()) }
}

/// Returns the node that is to look after an intent. An update goes to the node that has the earlier version.
async fn keeper(
    client: &Client,
    args: &SubmitArgs,
    Described { intent, origin, .. }: &Described,
) -> anyhow::Result<Keeper> {
    if matches!(origin, Origin::Application { .. }) || args.contract.is_some() || args.from_backup.is_some() {
        return Ok(Keeper::Here);
    }
    if args.replace || args.delete_data {
        let namesakes = intents::named(client, &intent.name).await?;
        if let Some(live) = namesakes.into_iter().filter(intents::is_live).min_by_key(|live| live.lab.is_some()) {
            return Ok(Keeper::of(live.lab));
        }
    }
    if args.here || intent.job().is_none() { Ok(Keeper::Here) } else { Keeper::choose(client, intent).await }
}

/// Returns the components that an intent runs.
fn components_of<'a>(intent: &Intent, all: &'a Components) -> Vec<&'a Vec<u8>> {
    let scheduled = intent.schedules.iter().flat_map(|schedule| &schedule.workloads);
    let images: Vec<_> = intent.workloads.iter().chain(scheduled).map(|component| &component.workload.image).collect();
    let is_run =
        |known: &Digest| images.iter().any(|image| matches!(image, Image::Wasm { digest, .. } if digest == known));
    all.iter().filter(|(digest, _)| is_run(digest)).map(|(_, bytes)| bytes).collect()
}

/// Refuses an intent if a live one has its name. Two images of the same name may be two versions or two uses.
async fn refuse_taken_names(client: &Client, intents: &[Described]) -> anyhow::Result<()> {
    for Described { intent, .. } in intents {
        if is_taken(client, &intent.name).await? {
            let name = intent.name.cell();
            bail!(
                "the workload '{name}' already exists: pass `--replace` to update it, or `--name NAME` to run a second \
                 one"
            )
        }
    }
    Ok(())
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
    Described { intent, origin, sent, .. }: &Described,
    ids: &[IntentId],
    waits: bool,
) -> anyhow::Result<()> {
    let all = intents::named(client, &intent.name).await?;
    let name = intent.name.cell();
    if !sent.writable.is_empty() {
        let paths = Vec::from_iter(sent.writable.keys().map(|path| path.trim_end_matches("/.").cell())).join(", ");
        terminal::eprint_line(&format!(
            "note: what containers write to {paths} comes home when you run `tombolo wait {name}`, `stop` or `delete`"
        ));
    }
    if !matches!(origin, Origin::Application { .. }) && all.iter().filter(|intent| intents::is_live(intent)).count() > 1
    {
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
