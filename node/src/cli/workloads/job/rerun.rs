//! `tombolo job rerun`: starts a new job from the record of an earlier one, unless something differs from that record.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use client::{
    Client,
    handover::Keeper,
    jobs::{
        Selection,
        after::EarlierJobs,
        follow::Follow,
        input::Sources,
        packing::Input,
        record,
        repetition::{self, Missing, RecordedImage, Repetition, check_in_project},
    },
    local_images::Replaces,
    packages::Packages,
    packing::decisions::with_decisions,
    routes,
    text::{count, listed},
};
use daemon::{
    api::schema::{JobOrigin, RecordBody},
    layout::program,
};
use kernel::Digest;
use orchestrator::{
    intent::{Intent, PACKAGES_FOLDER, Workload},
    local_images::{Source, escaped, unescaped},
};
use rear_proto::{
    Selector,
    pod::{Value, Variable},
    tasks::EXPECTED_IMAGE_VARIABLE,
};

use super::{
    defaults, follow, handover,
    interrupts::Interrupt,
    mounts::{self, MountArg, Mounts},
    packages,
    preview::note,
    run::{self, Manner},
    sources::SourceArgs,
};
use crate::{
    cells::Cell as _,
    cli::{
        Global, paths,
        process::background,
        workloads::options::{LocalImageArgs, LoginArgs, Variables, constraints, parse_place},
    },
    terminal::{self, Console},
};

#[derive(Debug, Args)]
#[command(mut_arg("in", |arg| arg.help("Take the input from here, instead of from the recorded paths; the syntax is that of `job run --in`")))]
#[command(mut_arg("env", |arg| arg.help("A variable of the job, or a value that the record hides as <hidden:NAME>; if you omit the value, it is taken from your shell")))]
pub(crate) struct RerunArgs {
    /// A job's name, or a file such as results/record.yaml. To run only one task, add its number, as in render-1/17
    #[arg(value_name = "NAME|FILE[/TASK]")]
    record: String,
    /// Run even if files, packages, variables, the commit or the image differ from the record
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    sources: SourceArgs,
    /// Take the files that are mounted at DIR from here, instead of from the recorded path
    #[arg(long, value_name = "DIR=SOURCE", value_parser = mounts::parse)]
    mount: Vec<MountArg>,
    /// Take the packages from this file, instead of from the recorded one
    #[arg(long, value_name = "FILE", value_parser = paths())]
    packages: Option<PathBuf>,
    /// Use this image, instead of the recorded one
    #[arg(long)]
    image: Option<String>,
    #[command(flatten)]
    local: LocalImageArgs,
    #[command(flatten)]
    logins: LoginArgs,
    #[command(flatten)]
    variables: Variables,
    /// The name of a lab, or placement conditions, instead of the recorded ones
    #[arg(long = "where", value_name = "SELECTOR", value_parser = parse_place)]
    place: Option<Selector>,
    /// Keep the job on this node, instead of handing it over to your lab's node
    #[arg(long)]
    here: bool,
    /// The name of the new job [default: the recorded name, followed by -rerun and a number]
    #[arg(long)]
    name: Option<String>,
    /// Print only the name of the new job, and let it run in the background
    #[arg(short, long)]
    detach: bool,
}

pub(super) async fn rerun(global: &Global, args: RerunArgs) -> anyhow::Result<()> {
    background::start_for_person(global).await?;
    let own = global.client()?;
    let (named, task) = split_task(&args.record);
    let file = Some(Path::new(named)).filter(|path| path.is_file() && named.contains(['.', '/']));
    let recorded = match file {
        Some(file) => repetition::read_file(file)?,
        None if named.contains('/') => bail!("there is no file {named}: pass a record, or a job and at most one task"),
        None => record::find(&own, named).await?,
    };
    let mut earlier = Repetition::new(recorded, task)?;
    let given = args.given_values(&earlier)?;
    let variables = earlier.supply(given)?;
    let name = match &args.name {
        Some(name) => name.clone(),
        None => {
            let recorded = earlier.record.metadata.get("name").map_or("job", String::as_str);
            defaults::name(&[format!("{recorded}-rerun")], &own.read(routes::intents()).await?)
        }
    };

    let (mut intent, component) = args.intent(&earlier, &name)?;
    let awaited = awaited_jobs(&own, &mut earlier, &name).await?;
    if let Some(worker) = intent.worker_mut() {
        worker.after.clone_from(&awaited.named);
    }
    let outs = intent.worker().map(|worker| worker.out.clone()).unwrap_or_default();
    let values = earlier.values_for(&mut intent)?;
    let is_sweep = values.only.is_some() || intent.job().is_some_and(|(_, tasks)| tasks.count > 1);
    let sources =
        if args.sources.paths.is_empty() { earlier.sources(args.sources.follow_links)? } else { args.sources.parsed() };
    let mount_args = args.mounts(&earlier)?;
    let mut mounts = with_decisions(&Console, |undecided| Mounts::list(&mount_args, sources.follow_links, undecided))?;
    let written = args.image.as_ref().unwrap_or(&earlier.origin.program);
    let mut origin = earlier.new_origin(written.clone(), variables.clone());
    origin.here |= args.here;
    mounts.add_to(workload(&mut intent)?)?;
    add_variables(workload(&mut intent)?, variables);
    run::check(&intent)?;

    let keeper = if origin.here { Keeper::Here } else { Keeper::choose(&own, &intent).await? };
    let keeper = awaited.keeper(keeper)?;
    let client = keeper.client(&own);
    if let Some(packages) = args.packages(&earlier.origin, &intent, &sources)? {
        let environment = packages.prepare(&client, &intent, |text| note(&name, text)).await?;
        environment.add_to(&mut intent)?;
        environment.describe(&mut origin);
    }
    mounts.prepare(&client, &mut intent, &mut origin).await?;
    mounts.describe(&mut origin).await?;
    let mut listing = sources.list(Path::new(""), if is_sweep { &outs } else { &[] }, &Console)?;
    if let Some(listing) = &mut listing {
        // With `--out .`, a new part of the program can't be told from a result.
        let mut certain = [outs.clone(), awaited.outs()].concat();
        certain.retain(|out| !args.force || out.path != ".");
        earlier.leave_out_results(listing, &certain, file);
    }
    let mut input = Input::repeating(listing, values, earlier.origin.stdin.is_some(), &sources, &mut intent)?;
    input.announce(&client, &name, "comparing");
    let version = input.describe(&client, Path::new(""), &sources, &mut origin).await?;
    let mut differences = earlier.differences(&origin, &version);
    differences.extend(args.choose_image(&client, &earlier, &mut intent).await?);

    differences.iter().for_each(|line| note(&name, &line.cell()));
    ensure!(
        differences.is_empty() || args.force,
        "found {} from the record, so nothing was run: restore what the job had, in its project's folder, or pass \
         --force to run it anyway",
        count(differences.len(), "difference")
    );
    if differences.is_empty() {
        note(&name, "the files, packages and commit are as recorded");
    }
    if earlier.origin.variable_digests.len() < earlier.origin.variables.len() {
        note(&name, "the values of variables can't be compared, because this record has no digests of them");
    }
    for out in intent.worker().iter().flat_map(|worker| &worker.out).filter(|out| !outs.contains(out)) {
        note(&name, &format!("{} will be written to {}", out.path.cell(), out.shared.cell()));
    }
    args.logins.parsed().attach(&client, &mut intent).await;
    if let Some(bytes) = component {
        client.upload(routes::modules(), bytes).await?;
    }
    mounts.store_for(&client, &mut intent, &mut origin).await?;
    let version = input.upload_for(&client, &mut intent, Path::new(""), &sources, &mut origin).await?;
    let body = RecordBody { origin: Some(origin), input: version };
    let manner = Manner { may_rename: args.name.is_none(), detaches: args.detach };
    let id = run::create(global, &keeper, intent, &body, manner).await?;
    if args.detach {
        return Ok(());
    }
    let all = Follow::of(Selection::all(id.to_string()));
    let plan = Follow { prints: true, writes: true, waits: true, advice: handover::later_advice(&keeper), ..all };
    follow::run(global, plan, Interrupt::Stops).await
}

impl RerunArgs {
    /// Returns the recorded job without its files, and its bytes if it is a component.
    fn intent(&self, earlier: &Repetition, name: &str) -> anyhow::Result<(Intent, Option<Vec<u8>>)> {
        let mut component = None;
        let mut intent = earlier.parse(name)?.resolve(|path| {
            check_in_project(Path::new(path), "`tombolo job run`")?;
            let bytes = component.insert(fs::read(path).with_context(|| format!("cannot read {path}"))?);
            anyhow::Ok((Digest::of(bytes), bytes.len() as u64))
        })?;
        if let Some(place) = &self.place {
            intent.place = constraints(place.clone())?;
        }
        if let Some(image) = &self.image {
            set_image(&mut intent, &escaped(image));
        } else if let Source::Archive(path) = Source::of(&program(&intent)) {
            check_in_project(Path::new(&unescaped(path)), "--image")?;
        }
        Ok((intent, component))
    }

    /// Returns the values of `-e` and `--env-file`. At a terminal, it asks for the others that the record lacks.
    fn given_values(&self, earlier: &Repetition) -> anyhow::Result<BTreeMap<String, String>> {
        let mut given = self.variables.read()?;
        if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            return Ok(given);
        }
        for Missing { name, place } in earlier.missing(&given) {
            let question = match place {
                Some(place) => format!("Enter the value for {}:", place.cell()),
                None => format!("Enter the value of the variable {}:", name.cell()),
            };
            let answer = terminal::ask_secret(&question)?;
            // Without an answer, the error says how else to pass it.
            if answer.is_empty() {
                break;
            }
            given.insert(name, answer);
        }
        Ok(given)
    }

    fn mounts(&self, earlier: &Repetition) -> anyhow::Result<Vec<MountArg>> {
        let replaced: BTreeSet<_> = self.mount.iter().map(|mount| &mount.target).collect();
        let mut all = self.mount.clone();
        for text in earlier.mounts() {
            let mount = mounts::parse(&text).with_context(|| format!("the record has an invalid mount {text}"))?;
            if replaced.contains(&mount.target) {
                continue;
            }
            if let Some(path) = mount.local_path() {
                check_in_project(path, &format!("--mount {}=PATH", mount.target))?;
            }
            all.push(mount);
        }
        Ok(all)
    }

    fn packages(&self, recorded: &JobOrigin, job: &Intent, sources: &Sources) -> anyhow::Result<Option<Packages>> {
        let image = program(job);
        let named = |file: &Path| Packages::named(file, PACKAGES_FOLDER, Some(&image), sources.folders()?).map(Some);
        if let Some(file) = &self.packages {
            return named(file);
        }
        let Some(file) = recorded.packages.get(PACKAGES_FOLDER).map(|packages| &packages.file) else { return Ok(None) };
        // The usual search also finds the file of a workspace above this folder, and knows which member this is.
        let command = job.job().map(|(component, _)| component.command()).unwrap_or_default();
        if let Ok(Some(found)) = packages::search(&command, sources)
            && Path::new(&found.source.shown).file_name() == Path::new(file).file_name()
            && (found.source.shown == *file || Path::new(file).is_absolute())
        {
            return Ok(Some(Packages { image: Some(image), is_required: true, ..found }));
        }
        check_in_project(Path::new(file), "--packages")?;
        named(Path::new(file))
    }

    /// Gives the job the recorded image if that is possible, and otherwise returns the difference.
    async fn choose_image(
        &self,
        client: &Client,
        earlier: &Repetition,
        intent: &mut Intent,
    ) -> anyhow::Result<Option<String>> {
        let recorded = earlier.image();
        if let RecordedImage::Pinned(image) = recorded
            && self.image.is_none()
        {
            set_image(intent, image);
        }
        // An image of this machine with the same tag must not stand in for one that a provider had.
        if self.image.is_some() || matches!(recorded, RecordedImage::Sent(_) | RecordedImage::Unused) {
            self.local.plan(intent, &[], Path::new("")).await?.apply(client, intent, Replaces::Nothing).await?;
        }
        let now = program(intent);
        let digest = |image: &str| image.rsplit_once("sha256:").map(|(_, digest)| digest.to_owned());
        Ok(match recorded {
            RecordedImage::Unused => None,
            RecordedImage::Unknown => Some("the record doesn't have a single digest for the tasks' image".to_owned()),
            RecordedImage::AtProvider(image) if digest(&now).is_none() => {
                if !self.force {
                    add_variables(workload(intent)?, [(EXPECTED_IMAGE_VARIABLE.to_owned(), image.to_owned())].into());
                }
                None
            }
            RecordedImage::Pinned(image) | RecordedImage::Sent(image) | RecordedImage::AtProvider(image) => {
                (digest(&now) != digest(image)).then(|| format!("the image is {now}, but was {image}"))
            }
        })
    }
}

/// Finds the jobs whose results the recorded one got with `--after`. If they are gone, the user's folder must have those results.
async fn awaited_jobs(client: &Client, recorded: &mut Repetition, name: &str) -> anyhow::Result<EarlierJobs> {
    let ids: Vec<_> = recorded.record.status.after.iter().map(ToString::to_string).collect();
    if ids.is_empty() {
        return Ok(EarlierJobs::default());
    }
    match EarlierJobs::find(client, &ids).await {
        Ok(jobs) => {
            note(
                name,
                &format!("using the stored results of {}, rather than your copies", listed(&jobs.names()).cell()),
            );
            Ok(jobs)
        }
        Err(_) if recorded.expect_earlier_results_here() => {
            note(
                name,
                "the jobs that it waited for aren't available, so their results must be among the files of --in",
            );
            Ok(EarlierJobs::default())
        }
        Err(error) => {
            Err(error.context("cannot find a job that this one waited for: start it again with `tombolo job run`"))
        }
    }
}

/// Splits `NAME/TASK` or `FILE/TASK`.
fn split_task(text: &str) -> (&str, Option<u32>) {
    let split = text.rsplit_once('/').and_then(|(record, task)| Some((record, Some(task.parse().ok()?))));
    split.unwrap_or((text, None))
}

fn workload(job: &mut Intent) -> anyhow::Result<&mut Workload> {
    job.all_workloads_mut().next().context("the record has no workload")
}

fn set_image(job: &mut Intent, image: &str) {
    job.image_names_mut().for_each(|(reference, _)| image.clone_into(reference));
}

fn add_variables(workload: &mut Workload, variables: BTreeMap<String, String>) {
    let Some(pod) = workload.make_pod() else { return workload.env.extend(variables) };
    for container in &mut pod.containers {
        for (name, value) in &variables {
            // In a pod, `$(NAME)` would stand for a variable.
            container.env.push(Variable { name: name.clone(), value: Value::Text(value.replace('$', "$$")) });
        }
    }
}
