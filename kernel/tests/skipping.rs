//! Checks that no test can be left out without anybody noticing.

use std::collections::BTreeMap;

use crate::sources;

const THIS_FILE: &str = "kernel/tests/skipping.rs";

/// The files with tests that `cargo test --workspace` ignores, and the number of those tests.
const IGNORED: &[(&str, usize)] = &[
    // The stage `build` runs it.
    ("kernel/tests/build.rs", 1),
    // The stage `kubernetes` runs them.
    ("runtime/kubernetes/tests/real_cluster.rs", 3),
    // The child process of other tests.
    ("runtime/wasm/src/compiled/tests.rs", 1),
    // Measurements: `just simulated-tasks`.
    ("simulations/tests/agents/tasks.rs", 1),
    ("simulations/tests/agents/usage.rs", 1),
    // A measurement that docs/performance.md describes.
    ("simulations/tests/agents/pools.rs", 1),
];

/// Any test in `simulations/tests` may have this mark, because the stage `simulator` runs them all with that feature.
const HEAVY: &str = r#"#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]"#;

fn has_tests(text: &str) -> bool {
    text.lines().map(str::trim).any(|line| line.starts_with("#[test]") || line.starts_with("#[tokio::test"))
}

fn declares_test_modules(path: &str, text: &str) -> bool {
    path.contains("/tests") && text.lines().any(|line| line.starts_with("mod ") && line.ends_with(';'))
}

fn has_doctests(text: &str) -> bool {
    let docs = text.lines().map(str::trim).filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
    let mut languages = docs.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
    languages.any(|language| !["text", "yaml", "toml", "json", "sh", "console"].contains(&language))
}

/// Returns whether a table of a manifest, such as `[lib]`, has this line.
fn table_has(manifest: &str, table: &str, line: &str) -> bool {
    manifest
        .lines()
        .skip_while(|line| *line != table)
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .any(|entry| entry == line)
}

/// Manifests turn off empty test targets, which take time to compile and link.
#[test]
fn targets_whose_tests_are_turned_off_have_none() {
    let files = sources::all(".rs");
    for (manifest_path, manifest) in sources::all("Cargo.toml") {
        let folder = manifest_path.replace("Cargo.toml", "src/");
        for (path, text) in files.iter().filter(|(path, _)| path.starts_with(&folder)) {
            let table = if path.ends_with("/src/main.rs") { "[[bin]]" } else { "[lib]" };
            for (line, has_some) in [("test = false", has_tests(text)), ("doctest = false", has_doctests(text))] {
                let never_run = has_some && table_has(&manifest, table, line);
                assert!(!never_run, "tests in {path} never run: remove `{line}` from {table} in {manifest_path}");
            }
        }
    }
}

#[test]
fn only_the_listed_tests_are_ignored() {
    let files = sources::all(".rs");
    let mut found = BTreeMap::new();
    for (path, text) in &files {
        for line in text.lines().map(str::trim) {
            let ignores = line.starts_with("#[ignore") || line.starts_with("#[cfg_attr") && line.contains("ignore");
            let runs_in_simulator = line == HEAVY && path.starts_with("simulations/tests/");
            if ignores && !runs_in_simulator {
                *found.entry(path.as_str()).or_insert(0) += 1;
            }
        }
    }
    let listed: BTreeMap<_, _> = IGNORED.iter().copied().collect();
    assert_eq!(found, listed, "let a stage in .ci/stages run each ignored test, and list it in {THIS_FILE}");
}

#[test]
fn tests_skip_themselves_only_in_the_way_that_fails_in_ci() {
    for (path, text) in sources::all(".rs") {
        let is_test = path.contains("/tests/") || has_tests(&text);
        if !is_test || path == THIS_FILE {
            continue;
        }
        let mut messages = text.split("println!(").skip(1).filter_map(|call| call.trim_start().lines().next());
        let skips = messages.find(|message| message.to_lowercase().contains("skipp"));
        assert_eq!(skips, None, "{path} must use `skip` of node/tests/support/mod.rs");
    }
}

#[test]
fn every_file_of_tests_belongs_to_a_program_that_is_run() {
    let files: BTreeMap<_, _> = sources::all(".rs").into_iter().chain(sources::all("Cargo.toml")).collect();
    let has_line = |file: &str, wanted: &str| {
        let mut lines = files.get(file).into_iter().flat_map(|text| text.lines());
        lines.any(|line| line == wanted || line.starts_with("pub") && line.ends_with(wanted))
    };
    for (path, _) in files.iter().filter(|(path, text)| has_tests(text) || declares_test_modules(path, text)) {
        let module = path.trim_end_matches("/mod.rs").trim_end_matches("/main.rs").trim_end_matches(".rs");
        let (folder, name) = module.rsplit_once('/').unwrap();
        let parents = [".rs", "/mod.rs", "/lib.rs", "/main.rs", "/all.rs"].map(|end| format!("{folder}{end}"));
        let is_module = parents.iter().any(|parent| has_line(parent, &format!("mod {name};")));
        let is_program = folder.strip_suffix("tests").is_some_and(|package| {
            let manifest = format!("{package}Cargo.toml");
            let is_found = files.contains_key(&manifest) && !has_line(&manifest, "autotests = false");
            is_found || has_line(&manifest, &format!("path = \"{}\"", &path[package.len()..]))
        });
        let is_root = path.ends_with("/src/lib.rs") || path.ends_with("/src/main.rs");
        assert!(is_module || is_program || is_root, "tests in {path} never run: declare it with `mod {name};`");
    }
}
