//! `tombolo job rerun`: starts a new job from the record of an earlier one, unless something differs from that record.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
};

use anyhow::bail;
use clap::Args;
use client::{
    Submission,
    jobs::{
        Selection,
        follow::Follow,
        mounts::Mount,
        record,
        repetition::{self, Missing, Repetition},
    },
    submission::{Request, Rerun, SubmitOptions, Submitted},
};
use orchestrator::intent::NotifyOn;
use rear_proto::Selector;

use super::{follow, handover, interrupts::Interrupt, preview, sources::SourceArgs, submit};
use crate::{
    cells::Cell as _,
    cli::{
        Global, paths,
        process::background,
        workloads::options::{LocalImageArgs, LoginArgs, Variables, constraints, parse_place},
    },
    terminal,
};

#[derive(Debug, Args)]
#[command(mut_arg("in", |arg| arg.help("Take the input from here, instead of from the recorded paths; the syntax is that of `job run --in`")))]
#[command(mut_arg("env", |arg| arg.help("A variable of the job, or a value that the record hides as <hidden:NAME>; if you omit the value, it is taken from your shell")))]
pub(crate) struct RerunArgs {
    /// A job's name, or a file such as results/record.yaml. To run only one task, add its number, as in render-1/17
    #[arg(value_name = "NAME|FILE[/TASK]")]
    record: String,
    /// Run even if files, packages, variables or the image differ from the record
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    sources: SourceArgs,
    /// Take the files that are mounted at DIR from here, instead of from the recorded path
    #[arg(long, value_name = "DIR=SOURCE")]
    mount: Vec<Mount>,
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
    /// When to send a notification, instead of the recorded choice: end, fail or never
    #[arg(long, value_name = "WHEN")]
    notify: Option<NotifyOn>,
    /// The name of the new job [default: the recorded name, followed by -rerun and a number]
    #[arg(long)]
    name: Option<String>,
    /// Print only the name of the new job, and let it run in the background
    #[arg(short, long)]
    detach: bool,
    /// Compare the files with the record, and print what would be sent and run, without sending or running anything
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn rerun(global: &Global, args: RerunArgs) -> anyhow::Result<()> {
    background::start_for_person(global).await?;
    let client = global.client()?;
    let (named, task) = split_task(&args.record);
    let file = Some(Path::new(named)).filter(|path| path.is_file() && named.contains(['.', '/']));
    let record = match file {
        Some(file) => repetition::read_file(file)?,
        None if named.contains('/') => bail!("there is no file {named}: pass a record, or a job and at most one task"),
        None => record::find(&client, named).await?,
    };
    let recorded = Repetition::new(record, task)?;
    let rerun = Rerun {
        values: args.given_values(&recorded)?,
        recorded,
        file: file.map(Path::to_owned),
        force: args.force,
        name: args.name,
        sources: args.sources.parsed(),
        mounts: args.mount,
        packages: args.packages,
        image: args.image,
        notify: args.notify,
        place: args.place.map(constraints).transpose()?,
    };
    let options = SubmitOptions {
        here: args.here,
        local_images: args.local.parsed(),
        logins: args.logins.parsed(),
        ..SubmitOptions::default()
    };
    let plan = submit::plan(Submission { request: Request::Rerun(Box::new(rerun)), options }, Some(&client)).await?;
    if args.dry_run {
        return preview::show(global, plan, Vec::new()).await;
    }

    let Submitted { id, keeper, .. } = submit::execute(global, plan, args.detach).await?;
    if args.detach {
        return Ok(());
    }
    let all = Follow::of(Selection::all(id.to_string()));
    let plan = Follow { prints: true, writes: true, waits: true, advice: handover::later_advice(&keeper), ..all };
    follow::run(global, plan, Interrupt::Stops).await
}

impl RerunArgs {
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
}

/// Splits `NAME/TASK` or `FILE/TASK`.
fn split_task(text: &str) -> (&str, Option<u32>) {
    let split = text.rsplit_once('/').and_then(|(record, task)| Some((record, Some(task.parse().ok()?))));
    split.unwrap_or((text, None))
}
