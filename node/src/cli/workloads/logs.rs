//! `tombolo logs`: prints the log of a replica, and follows it over restarts and moves.
//!
//! Lines have numbers from 0. A new placement may have a new log. A provider also rebuilds a log when its daemon restarts, which
//! shows only in that the last printed line is missing or different.

use std::{
    collections::{BTreeSet, VecDeque},
    io::{self, IsTerminal as _},
    pin::pin,
    time::Duration,
};

use clap::Args;
use client::{
    PatientClient,
    jobs::Selection,
    read,
    routes::{self, Get, Route},
};
use daemon::api::schema::{ApiError, Intent, LogLine, LogStream, Logs};
use serde_json::Value;
use system::clock::Stopwatch;

use super::{job, services};
use crate::{
    cells::Cell,
    cli::{Global, arguments::complete},
    terminal,
};

/// Maximum time for which the daemon delays a response to wait for a line.
const LONG_POLL: Duration = Duration::from_secs(5);
/// Pause before the next request while the replica doesn't run.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// The workload's name, id, or a prefix of its id
    #[arg(add = complete::intents())]
    id: String,
    /// The service, workload or replica whose log to print, if there are several
    #[arg(conflicts_with = "workload", add = complete::services())]
    service: Option<String>,
    /// An alternative to the SERVICE argument
    #[arg(long, visible_alias = "service", add = complete::services())]
    workload: Option<String>,
    /// Keep printing new lines until the workload ends or is stopped
    #[arg(short, long)]
    follow: bool,
    /// Start this many lines from the end of the log
    #[arg(long, value_name = "LINES")]
    tail: Option<u64>,
}

impl LogsArgs {
    fn name(&self) -> Option<&str> {
        self.workload.as_deref().or(self.service.as_deref())
    }
}

/// Prints a workload's log. With `--follow`, runs until the workload ends, which counts as success.
pub(crate) async fn logs(global: &Global, args: &LogsArgs) -> anyhow::Result<()> {
    let mut client = PatientClient::new(global.client()?);
    let intent: Intent = client.read(routes::intent(&args.id)).await?;
    let is_job = |tasks: &daemon::api::schema::Tasks| {
        tasks.ended && intent.workloads.len() == 1 || tasks.running.len() == intent.workloads.len()
    };
    if args.name().is_none() && intent.tasks.as_ref().is_some_and(is_job) {
        return job::logs(global, Selection::all(intent.id.to_string()), args.follow).await;
    }
    let mut warns_of_mixture = !global.json();
    // Scripts get the lines as the programs have printed them.
    let shows_services = io::stdout().is_terminal();
    let services = services::of(&global.client()?, intent.id).await;
    // Stopped services have logs, but aren't listed among the replicas.
    let defined: BTreeSet<_> = services.services.iter().map(|service| &service.workload).collect();
    let replicas = if intent.workloads.is_empty() { defined.len() } else { intent.workloads.len() };
    let mut has_noted = global.json() || replicas < 2;
    let workload = args.name().map(|name| services::workload_of(&services, name));
    let mut source = Source { client, args, workload, intent, has_answered: false };
    let mut position = Position::default();
    if let Some(tail) = args.tail {
        // Nothing has the greatest number, so the response only tells where the log ends.
        let Some(end) = source.lines(u64::MAX, Duration::ZERO).await? else { return Ok(()) };
        let end: Logs = read(&end)?;
        position = Position::tail(&end, tail);
        if end.skipped.is_some() && position.next > 0 && tail > 0 {
            position.next = source.start_of_tail(end.next, tail).await?;
        }
    }
    let mut closed = pin!(terminal::closed());
    loop {
        let response = tokio::select! {
            response = source.lines(position.next, if args.follow { LONG_POLL } else { Duration::ZERO }) => response?,
            error = &mut closed => return Err(error.into()),
        };
        let Some(response) = response else { return Ok(()) };
        let log: Logs = read(&response)?;
        let replica = source.intent.workloads.iter().find(|workload| Some(&workload.name) == log.workload.as_ref());
        let replica = replica.map(|replica| services::name_of(&services, replica)).or(log.workload.as_deref());
        let replica = replica.filter(|name| workload != Some(*name));
        if let Some(replica) = replica.filter(|_| !std::mem::replace(&mut has_noted, true)) {
            note(&format!(
                "this is the log of '{replica}', one of {replicas} replicas; use --workload NAME to see another"
            ));
        }
        let reread = match position.last.as_ref().filter(|_| args.follow && !log.lines.is_empty()) {
            Some(last) => source.line(last.seq).await,
            None => None,
        };
        match position.advance(&log, reread) {
            Progress::Rebuilt => {
                note("the provider has restarted this log, so some lines may repeat");
                continue;
            }
            Progress::BegunAgain => {
                let replica = log.workload.cell();
                note(&format!(
                    "the workload has restarted or moved: showing the log of '{replica}' from the beginning"
                ));
                continue;
            }
            Progress::Missing(1) => note("1 earlier line was discarded: only the most recent lines are kept"),
            Progress::Missing(count) => {
                note(&format!("{count} earlier lines were discarded: only the most recent lines are kept"))
            }
            Progress::Whole => {}
        }
        if global.json() {
            let lines = response.get("lines").and_then(Value::as_array).into_iter().flatten();
            lines.map(Value::to_string).try_for_each(|line| terminal::print_line(&line))?;
        } else {
            for line in &log.lines {
                // The provider's own messages have no service either, but they go to standard error.
                let is_mixed = log.skipped.is_some() && line.service.is_none() && line.stream == LogStream::Stdout;
                if is_mixed && std::mem::take(&mut warns_of_mixture) {
                    note("this provider keeps one log for all services that share a workload");
                }
                let service = line.service.as_ref().filter(|_| shows_services && log.skipped.is_none());
                let prefix = service.map(|name| format!("{} | ", name.cell())).unwrap_or_default();
                terminal::print_line(&(prefix + &line.text.cell()))?;
            }
        }
        if log.ended || !args.follow && log.lines.is_empty() {
            return Ok(());
        }
    }
}

fn note(text: &str) {
    terminal::eprint_line(&format!("tombolo: {text}"));
}

/// Requests the lines of a log.
struct Source<'a> {
    client: PatientClient,
    args: &'a LogsArgs,
    /// The chosen workload or replica, or that of the chosen service.
    workload: Option<&'a str>,
    /// The intent before the latest request.
    intent: Intent,
    has_answered: bool,
}

impl Source<'_> {
    /// Returns the lines from a number on. With `--follow`, waits while the replica has no place or its provider is away, and
    /// returns `None` if the intent ends without a log.
    async fn lines(&mut self, from: u64, wait: Duration) -> anyhow::Result<Option<Value>> {
        let mut is_waiting = false;
        loop {
            let request = self.request(from, wait);
            let watch = Stopwatch::start();
            let error = match self.client.get(request).await {
                Ok(response) => {
                    self.has_answered = true;
                    // A provider that has not started the workload yet responds at once.
                    if !wait.is_zero() && response["next"] == from && response["ended"] != true {
                        tokio::time::sleep(RETRY_PAUSE.saturating_sub(watch.elapsed())).await;
                    }
                    return Ok(Some(response));
                }
                Err(error) => error,
            };
            // Waiting gives no token more rights.
            let refusal = error.downcast_ref::<ApiError>().filter(|refusal| !matches!(refusal.status, 401 | 403));
            if refusal.is_none() || !self.args.follow {
                return Err(error);
            }
            if !self.expects_lines() {
                return if self.has_answered { Ok(None) } else { Err(error) };
            }
            self.intent = self.client.read(routes::intent(self.intent.id)).await?;
            if self.expects_lines() && !std::mem::replace(&mut is_waiting, true) {
                note("the replica has no provider yet, or its provider is unreachable: waiting for its log");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns where the last lines of a service start, in a shared log that has this `end`.
    async fn start_of_tail(&mut self, end: u64, count: u64) -> anyhow::Result<u64> {
        let mut last = VecDeque::new();
        let mut from = 0;
        while from < end
            && let Some(response) = self.lines(from, Duration::ZERO).await?
        {
            let log: Logs = read(&response)?;
            last.extend(log.lines.iter().map(|line| line.seq));
            last.drain(..last.len().saturating_sub(usize::try_from(count).unwrap_or(usize::MAX)));
            from = if log.next > from { log.next } else { end };
        }
        Ok(last.front().copied().unwrap_or(0))
    }

    /// Returns one line, if the provider still has it and responds.
    async fn line(&mut self, seq: u64) -> Option<LogLine> {
        let request = self.request(seq, Duration::ZERO);
        let log: Logs = read(&self.client.get(request).await.ok()?).ok()?;
        log.lines.into_iter().find(|line| line.seq == seq)
    }

    fn request(&self, from: u64, wait: Duration) -> Route<Get, Logs> {
        routes::logs(self.intent.id)
            .with_query("from", from)
            .with_query("waitMs", wait.as_millis())
            .with_optional("workload", self.args.name())
    }

    /// Returns whether the intent is live, and has the chosen replica or workload.
    fn expects_lines(&self) -> bool {
        let is_chosen = |replica: &str| {
            let workload = replica.rsplit_once('-').filter(|(_, number)| number.parse::<u16>().is_ok());
            self.workload.is_none_or(|name| name == replica || workload.is_some_and(|workload| workload.0 == name))
        };
        !self.intent.phase.has_ended()
            && self.intent.workloads.iter().any(|replica| is_chosen(&replica.name) || is_chosen(&replica.workload))
    }
}

/// The place in a log up to which lines were printed.
#[derive(Default)]
struct Position {
    next: u64,
    replica: Option<String>,
    placement: Option<String>,
    last: Option<LogLine>,
}

/// How a response continues the lines before it.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    Whole,
    /// The log has dropped this number of lines before them.
    Missing(u64),
    /// It belongs to another log, which is to be read from its start.
    BegunAgain,
    /// The same, but the workload may have kept running.
    Rebuilt,
}

impl Position {
    /// Returns the place before the last lines.
    fn tail(end: &Logs, lines: u64) -> Self {
        // A log without any line repeats the number of the request.
        let next = if end.next == u64::MAX { 0 } else { end.next.saturating_sub(lines) };
        Self { next, replica: end.workload.clone(), placement: end.placement.clone(), last: None }
    }

    /// `reread` is the line that now has the number of the last printed one.
    fn advance(&mut self, log: &Logs, reread: Option<LogLine>) -> Progress {
        let has_moved = differ(&self.replica, &log.workload) || differ(&self.placement, &log.placement);
        if self.next > 0 && (has_moved || log.next < self.next || differ(&self.last, &reread)) {
            *self = Self::default();
            return if has_moved { Progress::BegunAgain } else { Progress::Rebuilt };
        }
        self.replica.clone_from(&log.workload);
        self.placement.clone_from(&log.placement);
        self.last = log.lines.last().cloned().or(self.last.take());
        let first = log.next.saturating_sub(log.lines.len() as u64).saturating_sub(log.skipped.unwrap_or(0));
        match first.saturating_sub(std::mem::replace(&mut self.next, log.next)) {
            0 => Progress::Whole,
            missing => Progress::Missing(missing),
        }
    }
}

/// Returns whether both values are known, and different.
fn differ<T: PartialEq>(one: &Option<T>, other: &Option<T>) -> bool {
    one.is_some() && other.is_some() && one != other
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn log(replica: &str, numbers: Range<u64>) -> Logs {
        let line = |seq| LogLine { seq, stream: LogStream::Stdout, text: String::new(), service: None };
        Logs {
            next: numbers.end,
            lines: numbers.map(line).collect(),
            ended: false,
            workload: Some(replica.to_owned()),
            placement: Some("1".into()),
            skipped: None,
        }
    }

    #[test]
    fn dropped_lines_are_counted() {
        let mut position = Position::default();
        let progress = [3..5, 5..5, 5..7, 17..18].map(|numbers| position.advance(&log("web", numbers), None));
        assert_eq!(progress, [Progress::Missing(3), Progress::Whole, Progress::Whole, Progress::Missing(10)]);
    }

    #[test]
    fn lines_of_other_services_are_not_missing() {
        let shared = |skipped| Logs { next: 9, skipped: Some(skipped), ..log("web", 3..5) };
        assert_eq!(
            [7, 5].map(|length| Position::default().advance(&shared(length), None)),
            [Progress::Whole, Progress::Missing(2)]
        );
    }

    #[test]
    fn another_log_is_read_from_its_start_even_if_it_is_longer() {
        let line = |text: &str| Some(LogLine { seq: 4, stream: LogStream::Stdout, text: text.into(), service: None });
        for (other, reread, expected) in [
            (log("web-0", 5..9), line(""), (Progress::Whole, 9)),
            (log("web-0", 5..9), line("other"), (Progress::Rebuilt, 0)),
            (log("web-0", 2..2), None, (Progress::Rebuilt, 0)),
            (log("web-1", 5..9), line(""), (Progress::BegunAgain, 0)),
            (Logs { placement: Some("2".into()), ..log("web-0", 5..9) }, line(""), (Progress::BegunAgain, 0)),
        ] {
            let mut position = Position::default();
            position.advance(&log("web-0", 0..5), None);
            assert_eq!((position.advance(&other, reread), position.next), expected);
        }
    }

    #[test]
    fn a_tail_misses_only_lines_that_belong_to_it() {
        let end = log("web", 100..100);
        assert_eq!(Position::tail(&end, 10).advance(&log("web", 90..100), None), Progress::Whole);
        assert_eq!(Position::tail(&end, 30).advance(&log("web", 90..100), None), Progress::Missing(20));
        assert_eq!(Position::tail(&log("web", u64::MAX..u64::MAX), 10).next, 0);
    }
}
