//! Runs every row of `regressions.toml`; all must succeed.
//!
//! A failure prints the command that repeats it. A new failure becomes a row before it is corrected; `tombolo sim`
//! prints the row.

use std::{collections::BTreeSet, ops::ControlFlow};

use simulations::{
    regressions::{self, Regression},
    run,
    search::{Watch, command, processors, search},
    shipped,
};

/// Runs a row; returns a description of the failure, if any.
fn run(row: &Regression) -> Option<String> {
    let Regression { scenario: name, seed, .. } = row;
    let scenario = shipped::by_name(name).unwrap_or_else(|| panic!("unknown scenario {name}"));
    let trim = row.trim();
    let once = |seed, watch: &mut Watch<'_>| run::run(&scenario, seed, &trim, watch);
    let found = search(&once, *seed..seed + 1, 1, &mut |_| ControlFlow::Continue(())).unwrap();
    let violation = found.failed?.violation;
    let repeat = command(name, *seed, &trim);
    Some(format!("{}: {}\nformer failure: {}\nrepeat: {repeat}", violation.what, violation.detail, row.found))
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn recorded_failures_stay_corrected() {
    let rows = regressions::all().unwrap();
    let each = rows.len().div_ceil(processors()).max(1);
    let failed: Vec<String> = std::thread::scope(|scope| {
        let all: Vec<_> =
            rows.chunks(each).map(|rows| scope.spawn(|| rows.iter().filter_map(run).collect::<Vec<_>>())).collect();
        all.into_iter().flat_map(|some| some.join().unwrap()).collect()
    });
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn rows_are_unique_and_complete() {
    let rows = regressions::all().unwrap();
    assert!(!rows.is_empty());
    let mut runs = BTreeSet::new();
    for row in &rows {
        let repeat = command(&row.scenario, row.seed, &row.trim());
        assert!(row.found.ends_with('.'), "{repeat}");
        assert!(row.mended.ends_with('.'), "{repeat}");
        assert!(runs.insert(repeat.clone()), "duplicate row: {repeat}");
    }
}
