//! Decides how a task has ended, from its job's failure and the report of its script.

use daemon_schema::{Failure, FailureCause, TaskResult};
use kernel::Time;

use crate::{
    result::Report,
    task::{Executor, ExecutorLog, State, TaskLog, timestamp},
};

/// The exit code of a program that is killed. Workflows take it as the sign to ask for more memory.
const KILLED: i32 = 137;
/// The last lines of standard error, in which the script or the worker says what has failed.
const ERROR_LINES: usize = 5;

/// The end of a task.
#[derive(Debug, Default)]
pub(crate) struct Ending {
    pub(crate) state: State,
    /// The logs of the runs that were repeated.
    pub(crate) earlier: Vec<TaskLog>,
    pub(crate) log: TaskLog,
    /// Lines for the system log. Engines show the last one as the reason for a failure.
    pub(crate) notes: Vec<String>,
    /// Whether the outputs are whole, and agree with the state. If a failed task's exit file said 0, an engine would later resume
    /// with its outputs.
    pub(crate) delivers: bool,
    /// Whether the job may have outputs that the user lacks.
    pub(crate) keeps_job: bool,
}

impl Ending {
    /// Returns the end of a task whose job has no result.
    pub(crate) fn early(state: State, reason: String) -> Self {
        Self { state, notes: vec![reason], ..Self::default() }
    }

    /// Returns the end that the last run of a task means.
    pub(crate) fn of(executors: &[Executor], run: &TaskResult, report: Report) -> Self {
        let Report { mut exit_codes, is_collected, streams: [stdout, stderr] } = report;
        exit_codes.truncate(executors.len());
        let is_collected = is_collected && !run.incomplete;
        let has_failed = exit_codes.iter().zip(executors).any(|(code, executor)| *code != 0 && !executor.ignore_error);
        let have_all_ended = has_failed || exit_codes.len() == executors.len();

        let mut ending = Self { log: log_of(run), notes: run.notes.clone(), ..Self::default() };
        match &run.failure {
            None if is_collected && have_all_ended && !has_failed => ending.state = State::Complete,
            Some(Failure { cause: FailureCause::Exited, .. }) if has_failed => ending.state = State::ExecutorError,
            Some(Failure { cause: FailureCause::OutOfMemory, .. }) => {
                if have_all_ended {
                    exit_codes.pop();
                }
                exit_codes.push(KILLED);
                ending.state = State::ExecutorError;
                ending.notes.push("the task ran out of memory: ask for more".to_owned());
            }
            failure => {
                ending.state = State::SystemError;
                ending.keeps_job = is_collected;
                let lines: Vec<_> = stderr.lines().map(str::to_owned).collect();
                ending.notes.extend_from_slice(&lines[lines.len().saturating_sub(ERROR_LINES)..]);
                ending.notes.push(explain(failure.as_ref(), !exit_codes.is_empty(), is_collected));
            }
        }
        ending.delivers = is_collected && (ending.state == State::Complete || has_failed);
        ending.keeps_job &= !ending.delivers;

        let logs = &mut ending.log.logs;
        logs.extend(exit_codes.into_iter().map(|exit_code| ExecutorLog { exit_code, ..ExecutorLog::default() }));
        if let Some(last) = logs.last_mut() {
            last.stdout = Some(stdout);
            last.stderr = Some(stderr);
        }
        ending
    }
}

/// Returns the log of a run that was repeated.
pub(crate) fn log_of_repeated(run: &TaskResult) -> TaskLog {
    let failure = run.failure.as_ref().filter(|_| !run.interrupted);
    let what = failure.map_or_else(|| "was interrupted".to_owned(), |failure| format!("failed ({})", failure.reason));
    TaskLog { system_logs: Some(vec![format!("this run {what}, so the task ran again")]), ..log_of(run) }
}

fn log_of(run: &TaskResult) -> TaskLog {
    TaskLog {
        metadata: run.node.iter().map(|node| ("provider".to_owned(), node.to_string())).collect(),
        start_time: timestamp(run.started_at),
        end_time: timestamp(Time(run.started_at.0.saturating_add(run.duration_ms))),
        ..TaskLog::default()
    }
}

/// Says why a job has failed although no executor has.
fn explain(failure: Option<&Failure>, has_run: bool, is_collected: bool) -> String {
    let Some(Failure { cause, reason, .. }) = failure else { return "the job's result is incomplete".to_owned() };
    if *cause == FailureCause::DiskLimit {
        "the task exceeded its disk space: ask for more in the workflow, or raise --disk of `tombolo tes`".to_owned()
    } else if *cause != FailureCause::Exited {
        format!("the task's job has failed: {reason}")
    } else if is_collected {
        "the task has left processes running: end its command with `wait`, or stop them with `kill`".to_owned()
    } else if has_run {
        "cannot collect the outputs: they must only have files, folders, and links that lead to those".to_owned()
    } else {
        "cannot prepare the container: its image needs /bin/sh, cp and mkdir, and must be writable".to_owned()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    /// Returns the state, the exit codes and whether it delivers, for a task whose first executor may fail.
    fn end(cause: Option<FailureCause>, codes: &[i32], is_collected: bool) -> (State, Vec<i32>, bool) {
        let executors = [true, false].map(|ignores| {
            serde_json::from_value(json!({"image": "a", "command": ["b"], "ignore_error": ignores})).unwrap()
        });
        let failure = cause.map(|cause| Failure { cause, exit_code: None, reason: String::new() });
        let report = Report { exit_codes: codes.to_vec(), is_collected, ..Report::default() };
        let ending = Ending::of(&executors, &TaskResult { failure, ..TaskResult::default() }, report);
        (ending.state, ending.log.logs.iter().map(|log| log.exit_code).collect(), ending.delivers)
    }

    #[test]
    fn only_a_whole_success_is_complete() {
        assert_eq!(end(None, &[3, 0], true), (State::Complete, vec![3, 0], true));
        assert_eq!(end(None, &[0, 0], false), (State::SystemError, vec![0, 0], false));
        assert_eq!(end(None, &[0], true), (State::SystemError, vec![0], false));
        for cause in [FailureCause::Exited, FailureCause::DiskLimit, FailureCause::Lost] {
            assert_eq!(end(Some(cause), &[0, 0], true), (State::SystemError, vec![0, 0], false));
        }
    }

    #[test]
    fn failed_executor_has_its_exit_code_and_its_outputs() {
        assert_eq!(end(Some(FailureCause::Exited), &[0, 42], true), (State::ExecutorError, vec![0, 42], true));
        assert_eq!(end(Some(FailureCause::Exited), &[], false), (State::SystemError, vec![], false));
    }

    #[test]
    fn running_out_of_memory_is_code_137_whatever_the_script_says() {
        let cause = || Some(FailureCause::OutOfMemory);
        assert_eq!(end(cause(), &[0], false), (State::ExecutorError, vec![0, 137], false));
        assert_eq!(end(cause(), &[0, 0], true), (State::ExecutorError, vec![0, 137], false));
        assert_eq!(end(cause(), &[0, 1], true), (State::ExecutorError, vec![0, 137], true));
    }
}
