//! Sums up why the tasks of a job have failed, in one short line.

use std::{cmp::Reverse, collections::BTreeMap};

use rear_proto::{tasks::describe, workload::Cause};

use crate::view::FailedTask;

/// The most tasks that a summary names, so that it stays short.
const NAMED_TASKS: usize = 5;
/// The most exit codes that a summary names. A program may use hundreds, which would hide the few other causes.
const NAMED_CODES: usize = 3;

impl FailedTask {
    /// Returns why the task has failed, as a part of a sentence.
    pub fn reason(self) -> String {
        if self.is_result_lost { "its stored result is missing or damaged".to_owned() } else { describe(self.cause) }
    }
}

/// The tasks that have failed for the same reason.
struct Kind {
    first: FailedTask,
    count: usize,
}

/// Names the first tasks and their reason if all have failed alike. Otherwise, gives each reason with its count, the most frequent
/// first. Returns `None` if no task has failed.
pub(super) fn summary(failed: impl Iterator<Item = FailedTask>) -> Option<String> {
    let mut numbers = Vec::new();
    let mut kinds = BTreeMap::new();
    for task in failed {
        if numbers.len() < NAMED_TASKS {
            numbers.push(task.task.to_string());
        }
        let key = (task.cause.name(), exit_code(task.cause), task.is_result_lost);
        kinds.entry(key).or_insert(Kind { first: task, count: 0 }).count += 1;
    }

    let mut kinds: Vec<Kind> = kinds.into_values().collect();
    kinds.sort_by_key(|kind| (Reverse(kind.count), kind.first.task));
    match &kinds[..] {
        [] => None,
        [only] => {
            let more = if only.count > numbers.len() { ", …" } else { "" };
            Some(format!("{}{more}: {}", numbers.join(", "), only.first.reason()))
        }
        several => Some(counts(several)),
    }
}

fn counts(kinds: &[Kind]) -> String {
    let mut parts = Vec::new();
    let mut codes = 0;
    let mut with_other_codes = 0;
    for kind in kinds {
        let is_exit = exit_code(kind.first.cause).is_some();
        codes += usize::from(is_exit);
        if is_exit && codes > NAMED_CODES {
            with_other_codes += kind.count;
        } else {
            parts.push(format!("{} × {}", kind.count, kind.first.reason()));
        }
    }
    if with_other_codes > 0 {
        parts.push(format!("{with_other_codes} × exited with another code"));
    }
    parts.join(", ")
}

const fn exit_code(cause: Cause) -> Option<i32> {
    if let Cause::Exited(code) = cause { Some(code) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary_of(causes: impl IntoIterator<Item = Cause>) -> String {
        let tasks = causes.into_iter().zip(1..).map(|(cause, task)| FailedTask { task, cause, is_result_lost: false });
        summary(tasks).unwrap_or_default()
    }

    #[test]
    fn tasks_that_fail_alike_are_named() {
        assert_eq!(summary_of([]), "");
        assert_eq!(summary_of([Cause::Exited(1); 2]), "1, 2: exited with code 1");
        assert_eq!(summary_of([Cause::OutOfMemory; 6]), "1, 2, 3, 4, 5, …: out of memory");
    }

    #[test]
    fn each_reason_is_counted_over_all_tasks() {
        let causes = [Cause::Exited(3); 30].into_iter().chain([Cause::OutOfMemory; 40]).chain([Cause::TimeLimit]);
        assert_eq!(summary_of(causes), "40 × out of memory, 30 × exited with code 3, 1 × exceeded its time limit");
    }

    #[test]
    fn many_exit_codes_hide_no_other_reason() {
        assert_eq!(
            summary_of((1..=200).map(Cause::Exited).chain([Cause::OutOfMemory])),
            "1 × exited with code 1, 1 × exited with code 2, 1 × exited with code 3, 1 × out of memory, 197 × exited \
             with another code"
        );
    }
}
