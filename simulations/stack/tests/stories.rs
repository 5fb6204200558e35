//! The four stories with the daemon's real code, in virtual time.

use crate::plans::{self, PlanBuilder};

/// Runs a story with several seeds. Checks that its intent runs with the steps of that story, and serves a page that
/// names `who`.
fn check(plan: &PlanBuilder, story: u8, steps: usize, who: Option<&str>) {
    for seed in 0..3 {
        let report = plan.run_checked(seed);
        let intent = &report.intents[0];
        assert_eq!(intent.story, Some((story, steps)), "seed {seed}: {intent:?}");
        let page = intent.page.as_deref().unwrap_or_else(|| panic!("seed {seed}: no page: {intent:?}"));
        assert!(page.starts_with("run by "), "{page}");
        if let Some(who) = who {
            assert_eq!(page, format!("run by {who}"), "seed {seed}");
        }
        eprintln!("story {story}: {}", serde_json::to_string(&report.outcome).unwrap());
    }
}

#[test]
fn story_one_runs_within_a_domain() {
    check(&plans::story_one(), 1, 31, None);
}

#[test]
fn story_two_runs_through_a_supernode() {
    check(&plans::story_two(), 2, 31, None);
}

#[test]
fn story_three_runs_across_a_border_and_names_no_node_beyond_it() {
    check(&plans::story_three(), 3, 41, Some("beta"));
}

#[test]
fn story_four_runs_through_a_catalogue() {
    check(&plans::story_four(), 4, 41, Some("beta"));
}
