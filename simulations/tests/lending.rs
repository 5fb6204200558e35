//! What owners and borrowers experience on lent machines, measured by replaying small job traces.

use std::ops::ControlFlow;

use kernel::Span;
use simulations::{
    replay::{Replay, replay},
    scenario::Scenario,
};

/// Ben lends four cores to three borrowers. The text ends inside `[replay]`.
const WORLD: &str = r#"
partners = { pairs = [["ben", "guest"]] }
signing = "cheap"
domains = [{ name = "ben", nodes = 1, cpu = 4, price = 0 }, { name = "guest", count = 3, nodes = 1, offering = 0 }]
lending = [{ who = "ben", notice = "2m" }]
[replay]
file = "jobs.csv"
"#;

/// An endless batch of the first borrower, which fills the machine with tasks of 20 s.
const BATCH: &str = r#"
[[load]]
program = { tasks = { count = 10000, duration = "20s", at-once = 4 } }
from = "guest-1"
per-second = 1
pattern = { first = 1 }
cpu = 1
memory = "16Mi"
term = "1h"
lives = "1d"
"#;

/// Replays jobs that are separated by spaces.
fn run(length: &str, more: &str, jobs: &str) -> Replay {
    let scenario = Scenario::read("test", &format!("length = '{length}'{WORLD}{more}")).unwrap();
    let jobs = format!("submitted,group,gpus,seconds {jobs}").replace(' ', "\n").parse().unwrap();
    let replay = replay(&scenario, &jobs, 1, None, &mut |_| ControlFlow::Continue(())).unwrap();
    assert_eq!(replay.shared.violations, []);
    assert_eq!(replay.alone.violations, []);
    replay
}

#[test]
fn preempted_job_repeats_its_work_unless_it_has_a_checkpoint() {
    // The guest is interrupted after 130 s, a quarter into its notice.
    for (checkpoints, lost) in [(0, 130), (1, 0)] {
        let Replay { shared, alone, .. } =
            run("10m", &format!("checkpoints = {checkpoints}"), "0,guest-1,4,200 100,ben,4,60");
        let [guest, owner] = &shared.jobs[..] else { panic!("{shared:#?}") };
        assert!(guest.succeeded, "{guest:?}");
        assert!(guest.restarts == 1, "{guest:?}");
        assert!(!guest.met_guests, "{guest:?}");
        assert!((60 + lost..120 + lost).contains(&guest.delay.as_secs()), "{guest:?}");
        assert!(owner.succeeded, "{owner:?}");
        assert!((30..45).contains(&owner.wait.as_secs()), "{owner:?}");
        assert_eq!(shared.owner_wait.p99, Some(owner.wait));
        assert!((shared.useful * 600.0 - 260.0).abs() < 1.0, "{shared:#?}");
        assert!((shared.wasted * 600.0 - lost as f64).abs() < 10.0, "{shared:#?}");
        assert_eq!(alone.groups["guest-1"].mean_delay, Span::secs(600));
    }
}

#[test]
fn owner_preempts_only_the_youngest_guest() {
    let jobs = run("3m", "", "0,guest-1,2,900 20,guest-2,2,900 60,ben,1,900").shared.jobs;
    assert!(jobs[0].delay < Span::secs(5), "{jobs:#?}");
    assert!(jobs[1].work == Span::ZERO, "{jobs:#?}");
}

#[test]
fn jobs_that_an_owner_submits_together_wait_for_one_notice() {
    let jobs = format!("{}{}", "0,guest-1,1,900 ".repeat(4), "60,ben,1,900 ".repeat(4));
    let jobs = run("4m", "", &jobs).shared.jobs;
    assert!(jobs[4..].iter().all(|job| job.met_guests && job.wait < Span::secs(60)), "{jobs:#?}");
}

#[test]
fn second_borrower_starts_within_one_task_and_30_seconds() {
    let jobs = run("3m", BATCH, "0,ben,1,1 90,guest-2,1,10").shared.jobs;
    assert!(jobs[1].succeeded, "{jobs:#?}");
    assert!(jobs[1].wait < Span::secs(50), "{jobs:#?}");
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn three_borrowers_with_long_queues_share_one_place() {
    let jobs = ["0,guest-1,4,40 ", "5,guest-2,4,40 ", "10,guest-3,4,40 "].map(|job| job.repeat(10)).concat();
    let jobs = run("7m", "", &jobs).shared.jobs;
    let done: Vec<_> = jobs.chunks(10).map(|own| own.iter().filter(|job| job.succeeded).count()).collect();
    assert!(done.iter().all(|done| *done >= 2), "{done:?}");
    assert!(jobs.iter().all(|job| job.restarts == 0), "{done:?}");
}

#[test]
fn borrower_that_abandons_its_turns_does_not_block_the_others() {
    let more = format!("{BATCH}[[misbehaviour]]\nwho = 'guest-3/1'\nkind = 'abandon'");
    let jobs = run("6m", &more, "0,ben,1,1 60,guest-3,1,10 90,guest-2,1,10").shared.jobs;
    assert!(!jobs[1].succeeded, "{jobs:#?}");
    assert!(jobs[2].succeeded, "{jobs:#?}");
    assert!(jobs[2].wait < Span::secs(150), "{jobs:#?}");
}

#[test]
fn large_jobs_are_split_and_times_are_divided_by_the_speed() {
    let jobs = run("1m", "speed = 10", "0,ben,1,10 100,ben,6,50 600,ben,1,1").shared.jobs;
    let jobs: Vec<_> = jobs.iter().map(|job| (job.submitted.as_secs(), job.size, job.work.as_secs())).collect();
    assert_eq!(jobs, [(0, 1, 1), (10, 4, 5), (10, 2, 5)]);
}

#[test]
fn invalid_options_are_refused_with_their_line() {
    let text = format!("length = '1m'{WORLD}");
    assert!(Scenario::read("test", &text).unwrap().needs_simulator());
    for (from, to, error) in [
        ("\"2m\"", "'2h'", "line 5, lending[0].notice: 2h exceeds"),
        ("notice", "notise", "line 5, lending[0]: unknown key 'notise': did you mean 'notice'?"),
        ("notice", "change-every", "line 5, lending[0].change-every: requires 'notice'"),
        ("notice", "pause = { after = '0s', lasts = '1s' }, notice", "line 5, lending[0].pause.after: "),
        ("who = \"ben\"", "who = 'bem'", "line 5, lending[0].who: unknown domain"),
        ("price = 0", "price = 1", "line 5, lending[0].notice: paying borrowers"),
        ("file", "speed = 0\nfile", "line 7, replay.speed: "),
    ] {
        let what = Scenario::read("test", &text.replace(from, to)).unwrap_err().what;
        assert!(what.starts_with(error), "{what}");
    }
}
