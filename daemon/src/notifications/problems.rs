//! Runs `tombolo doctor` at intervals, and queues an event for each problem that appears or goes.
//!
//! A problem is known by the name of its check, because its text may contain figures that change. A change only counts
//! once two rounds in a row agree, so that one slow write or a restarting peer wakes nobody.

use std::collections::BTreeMap;

use daemon_schema::{Check, Outcome};
use federation::WarningKind;
use kernel::Span;
use system::clock;

use super::{event::Event, outbox::Outbox};

/// The name of the problem that `doctor` itself doesn't run.
const DOCTOR: &str = "doctor";
/// If one of these checks fails, `doctor` leaves out others, whose problems may well persist.
const PREREQUISITES: [&str; 4] = [DOCTOR, "data-directory", "configuration", "daemon"];

/// The worst result of each check that has found a problem, by name.
type Problems = BTreeMap<String, Check>;

#[derive(Debug, PartialEq, Eq)]
enum Change {
    /// Also for a warning that has become a failure, and for a problem that concerns another node.
    Appeared(Check),
    Resolved(Check),
}

/// Runs until the node shuts down.
pub(super) async fn follow(api: daemon_api::State, outbox: Outbox, node: String, interval: Span) {
    let mut previous = round(&api, interval).await;
    loop {
        let current = round(&api, interval).await;
        for change in changes(&outbox.problems(), &previous, &current) {
            let now = clock::wall();
            let noted = match change {
                Change::Appeared(check) => {
                    let event = Event::problem_appeared(&node, &check, now);
                    let name = check.id.to_string();
                    outbox.note_problem(name, Some(check), event).await
                }
                Change::Resolved(check) => {
                    let event = Event::problem_resolved(&node, &check, now);
                    outbox.note_problem(check.id.to_string(), None, event).await
                }
            };
            if noted.is_err() {
                return;
            }
        }
        previous = current;
    }
}

/// Runs the checks after a pause, in which a node that has just started connects to its peers.
async fn round(api: &daemon_api::State, pause: Span) -> Problems {
    tokio::time::sleep(pause.to_std()).await;
    match api.checkup().await {
        Ok(checkup) => problems(checkup.checks),
        Err(error) => problems(vec![Check::failed(DOCTOR, format!("{error:#}"), "run it by hand to see why")]),
    }
}

fn problems(checks: Vec<Check>) -> Problems {
    let mut found = Problems::new();
    // In a busy lab, jobs wait all the time.
    for check in checks.into_iter().filter(|check| *check.id != *WarningKind::Intents.name()) {
        if is_worse(&check, found.get(&*check.id)) {
            found.insert(check.id.to_string(), check);
        }
    }
    found
}

/// Returns whether a check has found something worse than the `known` problem of the same name.
fn is_worse(check: &Check, known: Option<&Check>) -> bool {
    let has_spread = |known: &Check| check.nodes.iter().any(|node| !known.nodes.contains(node));
    match check.result {
        Outcome::Ok | Outcome::Skipped => false,
        Outcome::Warning => known.is_none_or(has_spread),
        Outcome::Failed => known.is_none_or(|known| known.result != Outcome::Failed || has_spread(known)),
    }
}

/// Returns how the latest two rounds both differ from the `announced` problems.
fn changes(announced: &Problems, previous: &Problems, current: &Problems) -> Vec<Change> {
    let mut all = Vec::new();
    for (name, check) in current {
        let known = announced.get(name);
        let was_worse = previous.get(name).is_some_and(|earlier| is_worse(earlier, known));
        if was_worse && is_worse(check, known) {
            all.push(Change::Appeared(check.clone()));
        }
    }
    for (name, check) in announced {
        if rules_out(previous, name) && rules_out(current, name) {
            all.push(Change::Resolved(check.clone()));
        }
    }
    all
}

/// Returns whether a round shows that the check of this name has no problem.
fn rules_out(found: &Problems, name: &str) -> bool {
    let is_partial = found.values().any(|check| check.result == Outcome::Failed && PREREQUISITES.contains(&&*check.id));
    !is_partial && !found.contains_key(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn low(free: &str) -> Check {
        Check::warning("disk-space", free, "free some")
    }

    fn only(check: Check) -> Problems {
        problems(vec![check])
    }

    #[test]
    fn change_counts_once_two_rounds_agree() {
        let none = only(Check::ok("disk-space", "plenty"));
        let some = only(low("99 MiB"));
        assert!(changes(&none, &none, &some).is_empty());
        assert_eq!(changes(&none, &some, &some), [Change::Appeared(low("99 MiB"))]);
        assert!(changes(&some, &some, &none).is_empty());
        assert_eq!(changes(&some, &none, &none), [Change::Resolved(low("99 MiB"))]);
    }

    #[test]
    fn known_problem_is_only_repeated_if_it_becomes_a_failure() {
        let announced = only(low("99 MiB"));
        assert!(changes(&announced, &only(low("98 MiB")), &only(low("97 MiB"))).is_empty());

        let full = Check::failed("disk-space", "1 MiB", "free some");
        let worse = problems(vec![low("1 MiB"), full.clone(), low("1 MiB")]);
        assert_eq!(changes(&announced, &worse, &worse), [Change::Appeared(full)]);
        assert!(changes(&worse, &announced, &announced).is_empty());
    }

    #[test]
    fn each_further_lost_server_is_announced() {
        let lost = |numbers: &[u8]| Check {
            nodes: numbers.iter().map(|number| kernel::NodeId([*number; 32])).collect(),
            ..Check::warning("members", "not connected", "start them")
        };
        let one = only(lost(&[1]));
        let two = only(lost(&[1, 2]));
        assert_eq!(changes(&one, &two, &two), [Change::Appeared(lost(&[1, 2]))]);
        assert!(changes(&two, &one, &one).is_empty());
    }

    #[test]
    fn a_queue_is_no_problem() {
        assert!(only(Check::warning(WarningKind::Intents.name(), "waiting for capacity", "wait")).is_empty());
    }

    #[test]
    fn checks_that_could_not_run_resolve_nothing() {
        let silent = Check::failed("daemon", "no answer", "restart it");
        let partial = only(silent.clone());
        assert_eq!(changes(&only(low("99 MiB")), &partial, &partial), [Change::Appeared(silent)]);
    }
}
