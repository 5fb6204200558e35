//! Checks which crates may depend on each other, and which files may use certain libraries and functions.
//!
//! `docs/architecture.md` has the overview. To change a rule, change it there and here, with the reason in `docs/design/code.md`; don't
//! work around it.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use cargo_metadata::{DependencyKind, Metadata, MetadataCommand, PackageId};
use kernel::planted::Bug;

/// Our crates, each with those of ours that it may use.
const MAY_USE: &[(&str, &[&str])] = &[
    ("kernel", &[]),
    ("rear-proto", &["kernel"]),
    ("manager-messages", TYPES),
    ("intent", MANAGER),
    ("orchestrator", &["kernel", "rear-proto", "manager-messages", "intent"]),
    ("rear", MANAGER),
    ("discovery", MANAGER),
    ("contract", MANAGER),
    ("network", MANAGER),
    ("vfabric", MANAGER),
    ("federation", MANAGER),
    ("library", MANAGER),
    ("handover", MANAGER),
    ("manifests", &["kernel", "rear-proto", "intent"]),
    ("compose", &["kernel", "rear-proto", "intent", "manifests"]),
    ("documents", &["kernel", "intent", "manifests", "compose"]),
    (
        "virtual-node",
        &[
            "kernel",
            "rear-proto",
            "manager-messages",
            "orchestrator",
            "manifests",
            "places",
            "proxying",
            "kubernetes",
            "memory-cluster",
        ],
    ),
    (
        "agent",
        &[
            "kernel",
            "rear-proto",
            "manager-messages",
            "orchestrator",
            "rear",
            "discovery",
            "contract",
            "network",
            "vfabric",
            "federation",
            "library",
            "handover",
        ],
    ),
    (
        "simulations",
        &[
            "kernel",
            "rear-proto",
            "orchestrator",
            "rear",
            "discovery",
            "contract",
            "network",
            "vfabric",
            "federation",
            "library",
            "handover",
            "agent",
        ],
    ),
    ("system", &["kernel"]),
    ("places", &[]),
    ("proxying", &[]),
    ("transport", &["kernel", "places"]),
    ("driver", &["kernel", "rear-proto", "proxying"]),
    ("wasm", &["system", "driver"]),
    ("pod-files", &["kernel", "rear-proto", "system", "archive", "tree", "durable", "volume-sync"]),
    ("pod-streams", &["rear-proto"]),
    ("gpus", TYPES),
    ("packages", &["kernel", "rear-proto", "system"]),
    ("worker", &["kernel", "rear-proto", "system", "archive", "tree"]),
    (
        "containers",
        &[
            "proxying",
            "kernel",
            "rear-proto",
            "system",
            "durable",
            "archive",
            "volume-sync",
            "driver",
            "pod-files",
            "pod-streams",
            "gpus",
        ],
    ),
    (
        "kubernetes",
        &[
            "kernel",
            "rear-proto",
            "places",
            "proxying",
            "durable",
            "archive",
            "tree",
            "volume-sync",
            "driver",
            "pod-files",
            "memory-cluster",
        ],
    ),
    ("apptainer", &["kernel", "rear-proto", "driver", "gpus", "pod-streams"]),
    ("memory-cluster", &["kernel"]),
    ("ledger", &["rear-proto"]),
    ("migrate", &["kernel", "rear-proto", "intent", "orchestrator", "rear", "discovery", "federation", "ledger"]),
    ("archive", &["kernel"]),
    ("tree", &["kernel", "system", "archive"]),
    ("durable", &["kernel", "system"]),
    ("volume-sync", &["rear-proto", "system", "durable", "archive", "tree"]),
    ("layout", &["kernel", "rear-proto", "intent", "archive", "worker", "daemon-schema"]),
    ("blob-store", &["kernel", "system", "durable", "archive", "tree"]),
    (
        "daemon",
        &[
            "kernel",
            "rear-proto",
            "manager-messages",
            "orchestrator",
            "rear",
            "discovery",
            "contract",
            "network",
            "vfabric",
            "federation",
            "library",
            "handover",
            "system",
            "durable",
            "blob-store",
            "archive",
            "tree",
            "volume-sync",
            "agent",
            "ledger",
            "migrate",
            "places",
            "proxying",
            "transport",
            "driver",
            "wasm",
            "containers",
            "gpus",
            "kubernetes",
            "apptainer",
            "worker",
            "virtual-node",
            "compose",
            "documents",
            "layout",
        ],
    ),
    (
        "tes",
        &[
            "kernel",
            "rear-proto",
            "system",
            "archive",
            "tree",
            "durable",
            "layout",
            "worker",
            "daemon-schema",
            "client",
        ],
    ),
    ("slurm", &["kernel", "system", "proxying", "durable", "apptainer"]),
    (
        "client",
        &[
            "kernel",
            "rear-proto",
            "orchestrator",
            "compose",
            "system",
            "durable",
            "archive",
            "tree",
            "volume-sync",
            "driver",
            "pod-files",
            "worker",
            "packages",
            "documents",
            "layout",
            "daemon-schema",
        ],
    ),
    (
        "tombolo",
        &[
            "client",
            "slurm",
            "tes",
            "packages",
            "kernel",
            "rear-proto",
            "manager-messages",
            "orchestrator",
            "manifests",
            "compose",
            "rear",
            "federation",
            "agent",
            "simulations",
            "system",
            "transport",
            "driver",
            "wasm",
            "containers",
            "gpus",
            "kubernetes",
            "worker",
            "memory-cluster",
            "ledger",
            "archive",
            "volume-sync",
            "durable",
            "documents",
            "layout",
            "daemon",
        ],
    ),
    (
        "tombolo-sim",
        &["kernel", "rear-proto", "orchestrator", "rear", "agent", "simulations", "system", "daemon", "tombolo"],
    ),
    (
        "benchmarks",
        &[
            "kernel",
            "rear-proto",
            "manager-messages",
            "discovery",
            "federation",
            "simulations",
            "system",
            "transport",
            "daemon",
            "tombolo",
        ],
    ),
    ("dev-features", &["transport", "daemon", "simulations", "tombolo"]),
    (
        "fuzz",
        &[
            "kernel",
            "rear-proto",
            "orchestrator",
            "manifests",
            "compose",
            "ledger",
            "blob-store",
            "archive",
            "tree",
            "volume-sync",
            "transport",
        ],
    ),
];

/// The parts of the daemon, each with the other parts that it uses directly. Besides these, they may use the same crates as `daemon`.
const DAEMON_PARTS: &[(&str, &[&str])] = &[
    ("schema", &[]),
    ("files", &[]),
    ("host", &[]),
    ("views", &["schema", "host"]),
    ("http", &["schema", "files", "host", "views"]),
    ("library", &["schema", "files", "host", "views", "http"]),
    ("gateway", &["files", "host", "http", "library"]),
    ("channels", &["schema", "files", "host", "views", "library"]),
    ("jobs", &["schema", "host", "views", "library", "channels"]),
    ("volumes", &["schema", "host", "channels"]),
    ("virtual-nodes", &["schema", "files", "host", "views", "library", "channels"]),
    ("fluidos", &["files", "host", "http", "virtual-nodes"]),
    ("metrics", &["schema", "host", "views", "channels", "virtual-nodes"]),
    (
        "api",
        &[
            "schema",
            "files",
            "host",
            "views",
            "http",
            "library",
            "channels",
            "jobs",
            "volumes",
            "virtual-nodes",
            "metrics",
        ],
    ),
];

/// The only other crate whose name differs from its folder's; it has the program's name.
const PROGRAM: (&str, &str) = ("tombolo", "node");

/// The crates that all deciders may use.
const TYPES: &[&str] = &["kernel", "rear-proto"];

/// The crates that a manager may use.
const MANAGER: &[&str] = &["kernel", "rear-proto", "manager-messages"];

/// The crates that decide, and those with the types for it. None of their dependencies may have an async runtime,
/// network, disk or clock.
const PURE: &[&str] = &[
    "kernel",
    "rear-proto",
    "manager-messages",
    "orchestrator",
    "rear",
    "discovery",
    "contract",
    "network",
    "vfabric",
    "federation",
    "library",
    "handover",
    "agent",
    "intent",
    "manifests",
    "compose",
];

/// The crates that do I/O.
const IO_CRATES: &[&str] = &[
    "places",
    "proxying",
    "transport",
    "driver",
    "wasm",
    "pod-files",
    "pod-streams",
    "gpus",
    "worker",
    "containers",
    "apptainer",
    "kubernetes",
    "memory-cluster",
    "ledger",
    "blob-store",
    "volume-sync",
    "virtual-node",
    "daemon",
    "slurm",
    "tes",
    "client",
    "tombolo",
    "tombolo-sim",
    "benchmarks",
];

/// External crates (or families, with `*`), each with those of ours that may list it in their manifest.
const NAMED_BY: &[(&str, &[&str])] = &[
    // A test of the command line plays a node with another protocol.
    ("libp2p*", &["transport", "tombolo"]),
    ("quinn*", &["transport"]),
    ("sled", &["ledger"]),
    ("bincode", &["rear-proto"]),
    ("wasmtime*", &["wasm"]),
    ("bollard*", &["containers"]),
    ("tokio*", IO_CRATES),
    ("futures*", IO_CRATES),
    ("kube", &["kubernetes", "memory-cluster", "virtual-node"]),
    ("axum", &["daemon", "tes"]),
    ("reqwest", &["daemon", "client", "tombolo"]),
    ("clap*", &["tombolo", "tombolo-sim", "benchmarks"]),
    ("indicatif", &["tombolo", "tombolo-sim"]),
    ("plotters*", &["simulations"]),
];

/// Crates without code that runs. They name the features and the types of any dependency.
const DECLARATIONS_ONLY: &[&str] = &["dev-features"];

/// Crates on which no pure crate may depend, not even indirectly.
const NEVER_BELOW_PURE: &[&str] =
    &["tokio*", "libp2p*", "sled", "mio", "async-std", "wasmtime*", "axum", "hyper*", "reqwest", "futures*", "socket2"];

/// The daemon's large dependencies, which a program that only submits work must not have to build.
const NEVER_BELOW_CLIENT: &[&str] = &["wasmtime*", "kube*", "libp2p*", "sled", "bollard*"];

/// Words that only these files or folders may use in code.
const ALLOWED_IN: &[(&str, &[&str])] = &[
    ("sled", &["storage/ledger/src/store.rs", "storage/ledger/src/store/"]),
    ("bincode", &["rear-proto/src/wire/codec.rs"]),
    ("libp2p", &["transport/", "node/tests/versions.rs"]),
    ("target_os", &["system/", "runtime/containers/src/namespace/rules.rs"]),
    ("os::linux", &["system/"]),
    // The others measure how long guests, simulations and benchmarks run; no decision depends on it.
    (
        "Instant::now",
        &[
            "system/src/clock.rs",
            "runtime/driver/src/clock.rs",
            "runtime/worker/src/clock.rs",
            "simulations/src/search/stopwatch.rs",
            "simulations/benchmarks/",
            "transport/src/bare.rs",
            // The silence of connections, by the clock of tokio's timers.
            "transport/places/src/clock.rs",
            "transport/src/tunnel/tests.rs",
            // Its tests need any instant.
            "transport/src/quic/congestion.rs",
            // These two read virtual time.
            "simulations/stack/src/clock.rs",
            "simulations/stack/shims/",
            // The simulated clock of tests.
            "runtime/memory-cluster/src/clock.rs",
        ],
    ),
    ("SystemTime::now", &["system/src/clock.rs", "runtime/worker/src/clock.rs"]),
    // Signatures that prove nothing. Code that uses them has to name the module in one of these ways.
    ("cheap::", NAME_CHEAP),
    ("::cheap", NAME_CHEAP),
    ("cheap as", NAME_CHEAP),
];

/// The signature scheme of simulations, and the files that may use it: none of a daemon or a decider.
const NAME_CHEAP: &[&str] = &["rear-proto/src/signed.rs", "rear-proto/src/signed/", "simulations/src/"];

/// Words that pure crates must not use in code, except in tests.
const FORBIDDEN_WORDS: &[&str] = &[
    "std::fs",
    "std::net",
    "std::thread",
    "std::process",
    "std::env::var",
    "std::env::args",
    "std::env::current_dir",
    "std::time::Instant",
    "std::time::SystemTime",
    "tokio",
    "async fn",
    "async move",
    ".await",
    "rand::rng",
    "rand::random",
    "thread_rng",
    "OsRng",
    "SysRng",
    "getrandom",
];

/// The maximum length of a file, in lines.
const LONGEST: usize = 800;

pub(crate) fn metadata() -> Metadata {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml");
    // Building this test has downloaded the packages, except those for other platforms. So leave these out, and stay
    // offline.
    let options = ["--offline", "--filter-platform", &format!("{}-unknown-linux-gnu", std::env::consts::ARCH)];
    let options = options.map(str::to_owned).to_vec();
    MetadataCommand::new().manifest_path(manifest).other_options(options).exec().unwrap()
}

/// Returns the name of a crate, or `daemon` for a part of it.
fn whole(name: &str) -> &str {
    if name.starts_with("daemon-") { "daemon" } else { name }
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |start| name.starts_with(start))
}

#[test]
fn each_crate_uses_only_those_of_ours_that_it_may() {
    let metadata = metadata();
    let table: BTreeMap<_, _> = MAY_USE.iter().copied().collect();
    let parts: BTreeMap<_, _> = DAEMON_PARTS.iter().copied().collect();
    let ours: BTreeSet<_> = metadata.workspace_packages().iter().map(|package| package.name.to_string()).collect();
    let known = table.keys().map(|name| (*name).to_owned()).chain(parts.keys().map(|part| format!("daemon-{part}")));
    assert_eq!(ours, known.collect(), "MAY_USE or DAEMON_PARTS lists each crate of the workspace");
    for package in metadata.workspace_packages() {
        let part = package.name.strip_prefix("daemon-");
        for dependency in package.dependencies.iter().filter(|dependency| ours.contains(&dependency.name)) {
            let user = &package.name;
            let used = &dependency.name;
            let is_allowed = match used.strip_prefix("daemon-") {
                Some(used) if whole(user) == "daemon" => part.is_none_or(|part| parts[part].contains(&used)),
                _ => table[whole(user)].contains(&used.as_str()),
            };
            assert!(is_allowed, "{user} must not use {used}");
            let is_for_tests = dependency.kind == DependencyKind::Development;
            assert!(used != "memory-cluster" || is_for_tests, "only the tests of {user} may use {used}");
        }
        let folder = package.manifest_path.parent().and_then(|path| path.file_name());
        let (program, programs_folder) = PROGRAM;
        let expected = if package.name.as_str() == program { programs_folder } else { part.unwrap_or(&package.name) };
        assert_eq!(folder, Some(expected), "a crate's folder has the crate's name");
    }
}

#[test]
fn outside_crates_are_named_only_by_those_that_may() {
    for package in metadata().workspace_packages() {
        if DECLARATIONS_ONLY.contains(&package.name.as_str()) {
            continue;
        }
        for dependency in &package.dependencies {
            for (pattern, by) in NAMED_BY.iter().filter(|(pattern, _)| matches(pattern, &dependency.name)) {
                let name = &package.name;
                assert!(by.contains(&whole(name)), "{name} must not depend on {} ({pattern})", dependency.name);
            }
        }
    }
}

/// Checks all direct and indirect dependencies of these crates.
fn assert_never_below(crates: &[&str], forbidden: &[&str]) {
    let metadata = metadata();
    let resolve = metadata.resolve.as_ref().unwrap();
    let below: BTreeMap<&PackageId, Vec<&PackageId>> = resolve
        .nodes
        .iter()
        .map(|node| {
            let normal =
                node.deps.iter().filter(|dep| dep.dep_kinds.iter().any(|kind| kind.kind == DependencyKind::Normal));
            (&node.id, normal.map(|dep| &dep.pkg).collect())
        })
        .collect();
    for package in metadata.workspace_packages().into_iter().filter(|package| crates.contains(&package.name.as_str())) {
        let mut seen = BTreeMap::from([(&package.id, package.name.to_string())]);
        let mut queue = vec![&package.id];
        while let Some(id) = queue.pop() {
            let path = seen[id].clone();
            for dep in &below[id] {
                let name = metadata[*dep].name.to_string();
                let path = format!("{path} → {name}");
                assert!(!forbidden.iter().any(|pattern| matches(pattern, &name)), "{path}");
                if seen.insert(dep, path).is_none() {
                    queue.push(dep);
                }
            }
        }
        assert!(
            seen.len() > 1 || package.name.as_str() == "kernel",
            "the dependency graph of {} is not empty",
            package.name
        );
    }
}

#[test]
fn deciders_depend_on_no_runtime_network_or_disk() {
    assert_never_below(PURE, NEVER_BELOW_PURE);
}

#[test]
fn the_client_depends_on_no_runtime_transport_or_database() {
    assert_never_below(&["client", "tes"], NEVER_BELOW_CLIENT);
}

/// The crates with the feature `planted`, which defines planted bugs or turns them on for tests.
const PLANTED: &[&str] = &["kernel", "simulations", "tombolo-sim"];

/// Does not compile if bugs can be planted, since `Bug::is_active` is not constant then.
const NO_BUG: () = {
    let mut at = 0;
    while at < Bug::ALL.len() {
        assert!(!Bug::ALL[at].is_active());
        at += 1;
    }
};

#[test]
fn released_builds_plant_no_bug() {
    let () = NO_BUG;
    let metadata = metadata();
    for package in metadata.workspace_packages() {
        let name = package.name.as_str();
        for dependency in package.dependencies.iter().filter(|dependency| PLANTED.contains(&dependency.name.as_str())) {
            assert!(
                !dependency.features.iter().any(|feature| feature == "planted"),
                "{name} plants bugs in {}",
                dependency.name
            );
        }
        for (feature, enables) in &package.features {
            let plants = feature == "planted" || enables.iter().any(|enabled| enabled.contains("planted"));
            let may = PLANTED.contains(&name) && feature == "planted";
            assert!(!plants || may, "the feature {feature} of {name} plants bugs");
        }
    }
    // The metadata's graph is that of the default features.
    for node in &metadata.resolve.as_ref().unwrap().nodes {
        let planted = node.features.iter().any(|feature| feature.as_str() == "planted");
        assert!(!planted, "the default features of {} plant bugs", node.id);
    }
}

/// Returns the lines of code, numbered from 1, without comments.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines().enumerate().map(|(at, line)| (at + 1, line.split("//").next().unwrap_or_default()))
}

#[test]
fn only_listed_files_name_restricted_libraries() {
    for (path, text) in crate::sources::all(".rs") {
        if path == "kernel/tests/architecture.rs" {
            continue;
        }
        for (at, line) in code(&text) {
            for (word, files) in ALLOWED_IN.iter().filter(|(word, _)| contains_word(line, word)) {
                assert!(files.iter().any(|file| path.starts_with(file)), "{path}:{at} must not name {word}: {line}");
            }
        }
    }
}

/// Returns whether a line contains `word` as a whole word; words that start with `libp2p` count, too.
fn contains_word(line: &str, word: &str) -> bool {
    let is_word_char = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
    line.match_indices(word).any(|(at, _)| {
        let before = is_word_char(word.chars().next()) && is_word_char(line[..at].chars().next_back());
        let after = is_word_char(word.chars().next_back()) && is_word_char(line[at + word.len()..].chars().next());
        !before && (!after || word == "libp2p")
    })
}

#[test]
fn deciders_use_no_clock_disk_or_randomness() {
    for (path, text) in crate::sources::all(".rs") {
        let folder = path.split_once("/src/").and_then(|(folder, _)| folder.rsplit('/').next());
        let pure = folder.is_some_and(|name| PURE.contains(&name)) && !path.starts_with("daemon/");
        if !pure || path.ends_with("/tests.rs") || path.contains("/tests/") {
            continue;
        }
        for (at, line) in code(&text).take_while(|(_, line)| !line.contains("#[cfg(test)]")) {
            let forbidden = FORBIDDEN_WORDS.iter().find(|word| contains_word(line, word));
            assert_eq!(forbidden, None, "{path}:{at} must not name it: {line}");
        }
    }
}

#[test]
fn the_command_line_names_no_path_of_the_api() {
    for (path, text) in crate::sources::all(".rs").into_iter().filter(|(path, _)| path.starts_with("node/src/cli")) {
        for (at, line) in code(&text) {
            assert!(!line.contains("\"/v1"), "{path}:{at} must use a route of the client: {line}");
        }
    }
}

#[test]
fn the_client_never_prints() {
    // This file only asks which files the output goes to.
    let is_checked = |path: &str| path.starts_with("node/client/") && path != "node/client/src/stamps.rs";
    for (path, text) in crate::sources::all(".rs").into_iter().filter(|(path, _)| is_checked(path)) {
        for (at, line) in code(&text).take_while(|(_, line)| !line.contains("mod tests {")) {
            let words = ["print!", "println!", "eprint!", "eprintln!", "io::stdout", "io::stderr"];
            let printing = words.iter().find(|word| contains_word(line, word));
            assert_eq!(printing, None, "{path}:{at} must report an event instead: {line}");
        }
    }
}

#[test]
fn every_file_is_short_and_starts_with_its_purpose() {
    for (path, text) in crate::sources::all(".rs") {
        assert!(text.starts_with("//!"), "{path} must start with a `//!` comment");
        let lines = text.lines().count();
        assert!(lines <= LONGEST, "{path} has {lines} lines, more than {LONGEST}");
    }
}
