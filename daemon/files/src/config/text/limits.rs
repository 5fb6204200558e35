//! Checks the tables of limits in `docs/reference/limits.md`: they have every setting that limits something, with its real default, and
//! name only tests that exist.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::{collections::BTreeMap, fs, path::Path};

use super::{Config, SECTIONS, setting, table};

/// The settings that limit no amount, by section: names, addresses, switches, permissions and weights; and the timeouts, pauses
/// and lifetimes of this node's own work.
const NO_LIMITS: &[(&str, &str)] = &[
    (
        "",
        "role role-is-default name listen announce external-addresses bootstrap mdns api metrics traces gateway expose",
    ),
    ("transport", "ping-every ping-failures redial-most port-443 map-ports"),
    (
        "runtime",
        "reach own-reach scratch registries shared-images data-sets oci-runtime sudo containers docker-stats cdi-dirs
         check-gpus-every kube-context count-outside-use always-lent-cores kube-guest-class kube-firm-class kube-reclaim-class
         kube-storage-class kube-gpu-class
         reaches-pods isolates-pods kube-image kube-image-port kube-role kube-service time-sliced-for-partners liqo liqo-namespace",
    ),
    ("virtual-nodes", "enabled delay idle port service-ports fluidos kube-role liqo"),
    ("orchestrator", "first-retry longest-retry steady-after"),
    ("rear", "candidates max-age settle rating-kept-every"),
    ("rear.ranking", "fit price latency rating"),
    (
        "discovery",
        "list-deadline first-contact gather explore hedge-least relay-margin ask-partners digests digest-growth digest-shrink
         digest-heartbeat margin save-every feed-every feed-deadline subscribe-within subscribe expose",
    ),
    (
        "contract",
        "answer-within repeat-after release-answer-within nesting-margin hop-margin activate-within renew-at-percent
         capacity-back-within keys-kept",
    ),
    ("vfabric", "runtimes open-within check-every answer-within ship-within first-retry longest-retry stuck-after"),
    (
        "federation",
        "certificate-life descriptor-life list-life hello-deadline hello-retry spread-every renew-retry describe-every
         accept-deadline introductions requests renewals outer-addresses catalogues blocked",
    ),
];

/// Words with which the explanation of a setting gives it away as a limit.
const SIGNS: [&str; 5] = ["Maximum number", "Maximum size", "The most", "The highest", "The same limit"];

/// A line of a table of limits.
struct Line {
    /// The settings in its first cell.
    settings: Vec<String>,
    defaults: String,
    tests: String,
}

fn docs() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference")
}

fn lines() -> Vec<Line> {
    let page = fs::read_to_string(docs().join("limits.md")).unwrap();
    let rows = page.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| limit |"));
    let line = |row: &str| {
        let cells: Vec<_> = row.trim_matches('|').split('|').map(str::trim).collect();
        let [limit, defaults, effect, tests] = cells[..] else { panic!("a line needs four cells: {row}") };
        assert!(!defaults.is_empty(), "a cell is empty: {row}");
        assert!(!effect.is_empty(), "a cell is empty: {row}");
        let settings = limit.split('`').skip(1).step_by(2).filter(|word| word.contains('.') || *word == "offer");
        Line { settings: settings.map(str::to_owned).collect(), defaults: defaults.to_owned(), tests: tests.to_owned() }
    };
    rows.map(line).collect()
}

fn full_name(section: &str, key: &str) -> String {
    if section.is_empty() { key.to_owned() } else { format!("{section}.{key}") }
}

/// Returns all settings of the program, each with its default as the tables write it, and its explanation.
fn settings() -> BTreeMap<String, (String, &'static str)> {
    let mut all = BTreeMap::new();
    let defaults = table(&Config::default());
    for section in SECTIONS {
        for (field, about) in section.fields {
            let key = field.replace('_', "-");
            if let Some(value) = setting(&defaults, section.name, &key).filter(|value| !value.is_table()) {
                let text = value.to_string();
                let text = if matches!(&*text, "\"\"" | "[]") { "none" } else { text.trim_matches('"') };
                all.insert(full_name(section.name, &key), (text.to_owned(), *about));
            }
        }
    }
    all
}

#[test]
fn every_setting_has_one_line_or_is_declared_to_limit_nothing() {
    let mut left = settings();
    for name in lines().iter().flat_map(|line| &line.settings) {
        assert!(left.remove(name).is_some(), "{name} in docs/reference/limits.md is unknown or listed twice");
    }
    for (section, keys) in NO_LIMITS {
        for name in keys.split_whitespace().map(|key| full_name(section, key)) {
            let Some((_, about)) = left.remove(&name) else {
                panic!("{name} in NO_LIMITS is not a setting, or is also in docs/reference/limits.md")
            };
            assert!(!SIGNS.iter().any(|sign| about.trim_start().starts_with(sign)), "{name} is a limit: {about}");
        }
    }
    let left: Vec<_> = left.keys().collect();
    assert!(
        left.is_empty(),
        "give these settings a line in docs/reference/limits.md, or add them to NO_LIMITS: {left:?}"
    );
}

#[test]
fn the_defaults_are_those_of_the_program() {
    let all = settings();
    for Line { settings, defaults, .. } in lines().into_iter().filter(|line| !line.settings.is_empty()) {
        let real: Vec<_> = settings.iter().filter_map(|name| Some(all.get(name)?.0.as_str())).collect();
        assert_eq!(defaults, real.join("; "), "{settings:?}");
    }
}

#[test]
fn every_line_names_tests_that_exist() {
    for Line { tests, .. } in lines() {
        for link in tests.split(", ") {
            let parts = link.strip_prefix('[').and_then(|link| link.strip_suffix(')')?.split_once("]("));
            let Some((name, file)) = parts else { panic!("'{link}' is no link such as [name_of_test](../path.rs)") };
            let code = fs::read_to_string(docs().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
            assert!(has_test(&code, name), "{file} has no test {name} that runs");
        }
    }
}

/// Returns whether the code has a test with this name that is not ignored.
fn has_test(code: &str, name: &str) -> bool {
    code.match_indices(&format!("fn {name}(")).any(|(at, _)| {
        let above = code[..at].rsplit('\n').skip(1).map(str::trim);
        let attributes: Vec<_> = above.take_while(|line| line.starts_with("#[")).collect();
        let has = |start: &str| attributes.iter().any(|line| line.starts_with(start));
        (has("#[test]") || has("#[tokio::test")) && !has("#[ignore")
    })
}
