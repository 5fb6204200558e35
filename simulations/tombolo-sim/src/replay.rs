//! Replays a job trace, and prints what each group gains or loses by sharing machines.

use std::{io, path::Path};

use anyhow::bail;
use kernel::Span;
use simulations::{
    outcome::Violation,
    replay::{GroupFigures, JobTrace, Replay, replay},
    run::Progress,
    search::SearchProgress,
};
use system::text;
use tombolo::cli::{WrongUsage, terminal};

use crate::{
    Sim,
    bar::Bar,
    show::{self, percentiles, row, short, thousands},
    trace::Trace,
};

/// The size limit of a job trace: enough for the most intents that a run may have.
const MAX_BYTES: usize = 256 << 20;

impl Sim {
    /// Replays the jobs in a file, whose path is relative to the scenario's folder.
    pub(super) fn replay(&self, file: &Path) -> anyhow::Result<()> {
        self.check_replay_flags()?;
        let path = Path::new(&self.scenario_name).with_file_name(file);
        let invalid = |why: String| WrongUsage(format!("cannot replay {}: {why}", text::shown(&path)));
        let text = text::read(&path, MAX_BYTES).map_err(|error| invalid(error.to_string()))?;
        let jobs = text.parse::<JobTrace>().map_err(|error| invalid(error.0))?;
        let mut scenario = self.scenario.clone();
        scenario.length = self.trim.length.unwrap_or(scenario.length);
        let seed = self.args.seed;
        let trace = self.args.trace.as_deref().map(Trace::create).transpose()?;
        let bar = Bar::searching(1);
        let mut watch = |Progress { age, of, events }| {
            bar.show(&SearchProgress { passed: 0, of: 1, events, share: age.to_std().div_duration_f64(of.to_std()) });
            self.check_interrupted()
        };
        let result = replay(&scenario, &jobs, seed, trace.as_ref().map(Trace::reader), &mut watch);
        bar.clear();
        trace.as_ref().map(Trace::end).transpose()?;
        if self.check_interrupted().is_break() {
            bail!("interrupted: use --for to replay only the start of the job trace");
        }
        let replay = result.map_err(|error| invalid(terminal::escape_controls(&error.0).to_string()))?;
        let violation = replay.shared.violations.first().or(replay.alone.violations.first());
        if self.json {
            terminal::print_json(&replay)?;
        } else if violation.is_none() {
            print(&replay)?;
        }
        let Some(Violation { what, at_ms, node, detail }) = violation else { return Ok(()) };
        bail!(
            "the replay failed after {} at {node}: {what}: {}",
            short(Span(*at_ms)),
            terminal::escape_controls(detail)
        )
    }

    fn check_replay_flags(&self) -> Result<(), WrongUsage> {
        let flags = [
            ("--seeds", self.args.seeds.is_some()),
            ("--nodes", self.args.nodes.is_some()),
            ("--acts", self.args.acts.is_some()),
            ("--arrivals", self.args.arrivals.is_some()),
            ("--report", self.args.report.is_some()),
        ];
        let Some((flag, _)) = flags.into_iter().find(|(_, is_set)| *is_set) else { return Ok(()) };
        Err(WrongUsage(format!("{flag} doesn't work with a scenario that replays a job trace: leave it out")))
    }
}

fn print(Replay { shared, alone, .. }: &Replay) -> io::Result<()> {
    let count = |count: usize| thousands(count as u64);
    let jobs = &shared.jobs;
    let succeeded = count(jobs.iter().filter(|job| job.succeeded).count());
    let failed = count(jobs.iter().filter(|job| job.failed).count());
    row("jobs", &format!("{}: {succeeded} succeeded, {failed} failed", count(jobs.len())))?;
    row("restarts", &count(jobs.iter().map(|job| job.restarts).sum()))?;
    row("delay", &percentiles(shared.delay))?;
    row("delay alone", &percentiles(alone.delay))?;
    row("owners wait", &percentiles(shared.owner_wait))?;
    row("capacity", &format!("{:.1} % useful, {:.1} % wasted", shared.useful * 100.0, shared.wasted * 100.0))?;
    row("trace", &shared.trace_hash)?;
    terminal::print_line("")?;
    let p95 = |group: &GroupFigures| show::or_dash(group.delay.p95.map(short).unwrap_or_default());
    let groups = shared.groups.iter().zip(alone.groups.values()).map(|((name, shared), alone)| {
        vec![
            name.clone(),
            count(shared.jobs),
            short(shared.mean_delay),
            short(alone.mean_delay),
            p95(shared),
            p95(alone),
        ]
    });
    let header = ["GROUP", "JOBS", "MEAN DELAY", "ALONE", "P95 DELAY", "ALONE"];
    terminal::table(&header, &groups.collect::<Vec<_>>(), &[], terminal::width())
}
