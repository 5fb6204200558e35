//! Prints a job's output while the client follows it, and ends with its exit code.

use std::{
    io::{self, IsTerminal as _, Write as _},
    sync::{Arc, atomic::Ordering},
};

use client::{
    PatientClient,
    error::is_closed,
    jobs::{
        follow::{Follow, Follower, View},
        usage,
    },
    routes,
};
use daemon::api::schema::{Intent, TaskResult};
use futures::future::LocalBoxFuture;

use super::{
    interrupts::{Interrupt, Signals, ask},
    progress::{self, Progress},
    redirection::Redirection,
    screen::Filter,
    stop,
};
use crate::{
    cells::full_name,
    cli::{Global, output::job_state},
    exit::JobFailed,
    terminal,
};

/// The exit code after Ctrl-C, as in shells.
pub(super) const INTERRUPTED: u8 = 130;

/// Standard output and standard error.
struct Screen {
    is_json: bool,
    progress: Progress,
    filters: [Filter; 2],
    /// The bytes of tasks that were written to each stream.
    sent: [u64; 2],
    redirection: Option<Redirection>,
}

pub(super) fn run(global: &Global, plan: Follow, interrupt: Interrupt) -> LocalBoxFuture<'_, anyhow::Result<()>> {
    Box::pin(async move {
        let mut client = PatientClient::expecting_lab(global.client()?);
        let job: Intent = client.read(routes::intent(&plan.selection.name)).await?;
        client.now().learn_names_for(&job).await;
        let name = full_name(&job);
        let stop = routes::stop_job(job.id);

        let attach = global.command(&format!("tombolo job attach {name}"));
        client.limit_wait(format!("run `{attach}` to get the job's output and files"));
        let mut signals = Signals::watch(interrupt, global.client()?, stop.clone())?;
        let mut screen = Screen::new(global);
        screen.progress.advice.clone_from(&plan.advice);
        let mut follower = Follower::new(plan, client, job, screen, Arc::clone(&signals.has_come))?;
        let mut has_reader = true;
        let stops = tokio::select! {
                        followed = follower.follow() => match followed {
                            _ if signals.has_come.load(Ordering::Relaxed) => signals.next().await,
                            // A program here would die of that, too.
                            Err(error) if interrupt == Interrupt::Stops && is_closed(&error) => {
                                has_reader = false;
                                Some(true)
                            }
                            Err(error) => return Err(error),
                            Ok(()) => return conclude(&mut follower).await,
                        },
                        stops = signals.next() => stops,
        };
        follower.view.progress.clear();
        follower.write_table()?;
        let stops = if let Some(stops) = stops { stops } else { ask(&name).await };
        if stops {
            global.client()?.post_empty(stop.clone()).await?;
            if has_reader && follow_stop(&mut follower, Signals::watch(interrupt, global.client()?, stop)?).await? {
                terminal::eprint_line(&format!("{name}: stopped; run {}", follower.retry_advice()));
            } else {
                terminal::eprint_line(&format!(
                    "{name}: stopped; {}",
                    stop::next_steps(&name, &format!("`tombolo job retry {name}` to run its unfinished tasks"))
                ));
            }
        } else {
            terminal::eprint_line(&format!("{name}: still running; run `tombolo job attach {name}` to follow it"));
        }
        Err(JobFailed(INTERRUPTED).into())
    })
}

/// Follows a job that the user has just stopped. Returns whether all its results have arrived before another signal.
async fn follow_stop(follower: &mut Follower<Screen>, mut signals: Signals) -> anyhow::Result<bool> {
    let has_come = Arc::clone(&signals.has_come);
    follower.plan.has_summary = false;
    let following = async {
        follower.resume(has_come).await?;
        stop::waiting(&follower.job).inspect(|waiting| follower.view.note(&follower.job, waiting));
        follower.follow().await?;
        follower.note_files();
        note_cost(follower);
        follower.ensure_complete()
    };
    let followed = tokio::select! {
        followed = following => followed,
        _ = signals.next() => return Ok(false),
    };
    match followed {
        // Ctrl-C also ends the next program of a pipeline.
        Err(error) if is_closed(&error) || signals.has_come.load(Ordering::Relaxed) => Ok(false),
        followed => followed.map(|()| true),
    }
}

/// Prints the state of the job, removes it if the user has asked for that, and returns its exit code.
async fn conclude(follower: &mut Follower<Screen>) -> anyhow::Result<()> {
    follower.view.progress.clear();
    follower.note_files();
    if follower.plan.has_summary {
        note_cost(follower);
    }
    follower.ensure_complete()?;
    if !follower.plan.has_summary {
        return Ok(());
    }
    let tasks = follower.tasks();
    let is_removed = follower.plan.removes && follower.remove().await?;
    if is_removed && tasks.is_shell && tasks.stopped {
        follower.view.note(&follower.job, "stopped; its changed files have been downloaded");
        return Ok(());
    }
    let code = progress::exit_code(&tasks);
    // A single program speaks for itself.
    let has_exited = tasks.count == 1
        && (tasks.succeeded == 1 || tasks.failures.iter().any(|failure| failure.failure.exit_code.is_some()));
    if is_removed && tasks.count > 1 && tasks.failed > 0 {
        // The usual summary would suggest a retry.
        follower.view.note(&follower.job, &format!("{} succeeded, {} failed", tasks.succeeded, tasks.failed));
    } else if !has_exited || !follower.plan.prints {
        let state = job_state::state(&follower.job);
        if tasks.ended && code != 0 {
            follower.view.note(&follower.job, &state);
        } else {
            follower.view.inform(&follower.job, &state);
        }
    }
    if let Some(advice) = usage::advice(&tasks, &follower.most_used) {
        follower.view.inform(&follower.job, &advice);
    }
    match code {
        1.. if follower.plan.waits => Err(JobFailed(code).into()),
        _ => Ok(()),
    }
}

fn note_cost(follower: &mut Follower<Screen>) {
    follower.view.show_prices(&follower.job);
    if let Some(cost) = progress::cost(&follower.tasks()) {
        follower.view.inform(&follower.job, &cost);
    }
}

impl Screen {
    fn new(global: &Global) -> Self {
        Self {
            is_json: global.json(),
            progress: Progress::new(),
            filters: Default::default(),
            sent: [0; 2],
            redirection: Redirection::find(io::stdout(), io::stderr()),
        }
    }
}

impl View for Screen {
    fn note(&mut self, job: &Intent, text: &str) {
        self.progress.note(job, text);
    }

    fn inform(&mut self, job: &Intent, text: &str) {
        self.progress.inform(job, text);
    }

    fn show_prices(&mut self, job: &Intent) {
        self.progress.show_prices(job);
    }

    fn show_state(&mut self, job: &Intent) {
        self.progress.show(job);
    }

    fn takes_results(&self) -> bool {
        self.is_json
    }

    fn show_result(&mut self, result: &TaskResult) -> anyhow::Result<()> {
        Ok(terminal::print_line(&serde_json::to_string(result)?)?)
    }

    fn write(&mut self, stream: usize, bytes: &[u8]) -> io::Result<()> {
        self.progress.clear();
        let is_terminal = if stream == 0 { io::stdout().is_terminal() } else { io::stderr().is_terminal() };
        let shown = if is_terminal { &self.filters[stream].apply(bytes) } else { bytes };
        if stream == 0 {
            io::stdout().write_all(shown).and_then(|()| io::stdout().flush())?;
        } else {
            // There is no other place to report a failure.
            let _ = io::stderr().write_all(shown);
        }
        self.sent[stream] += shown.len() as u64;
        Ok(())
    }

    fn is_kept(&self) -> bool {
        !io::stdout().is_terminal()
    }

    fn rewind(&mut self, is_exact: bool) -> io::Result<Option<[bool; 2]>> {
        let Some(mut file) = self.redirection.take().filter(|file| !is_exact || file.has_errors) else {
            return Ok(None);
        };
        let [output, errors] = self.sent;
        Ok(file.rewind(output, errors + self.progress.written)?.then_some([true, file.has_errors]))
    }
}
