//! Checks that the usual cargo commands share one build of their dependencies.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::Command,
};

/// Packages with their versions, each with the sets of features that it is compiled with. There can be two sets: one
/// for programs, and one for macros and build scripts.
type Build = BTreeMap<String, BTreeSet<String>>;

fn build(arguments: &[&str]) -> Build {
    let output = Command::new(env!("CARGO"))
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .args(["tree", "--locked", "--color", "never", "--prefix", "none", "--format", "{p}|{f}"])
        .args(arguments)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut build = Build::new();
    for (package, features) in
        String::from_utf8(output.stdout).unwrap().lines().filter_map(|line| line.rsplit_once('|'))
    {
        build.entry(package.to_owned()).or_default().insert(features.trim_end_matches(" (*)").to_owned());
    }
    build
}

/// Panics if `later` compiles a package of the `first` build with other features.
fn assert_shares(first: &Build, later: &Build) {
    assert!(first.keys().any(|package| package.starts_with("wasmtime ") && later.contains_key(package)));
    let mut differences = Vec::new();
    for (package, features) in later {
        if let Some(before) = first.get(package)
            && !features.is_subset(before)
        {
            differences.push(format!("{package}: {before:?} in the first build, but {features:?} here"));
        }
    }
    assert!(
        differences.is_empty(),
        "these packages are compiled twice: add the missing features to node/dev-features/Cargo.toml\n{}",
        differences.join("\n")
    );
}

/// Returns the build of `cargo run`.
fn demo() -> Build {
    build(&["--edges", "no-dev"])
}

#[test]
fn the_tests_reuse_the_build_of_the_demo() {
    assert_shares(&demo(), &build(&["--workspace"]));
}

/// Selecting another crate only adds features, and never more than the whole workspace does. So it is enough to check
/// `dev-features` alone, and that it leaves out no package whose features could differ between crates.
#[test]
fn the_tests_of_one_crate_reuse_the_build_of_the_workspace() {
    let workspace = build(&["--workspace"]);
    let shared = build(&["--package", "dev-features"]);
    assert_shares(&workspace, &shared);

    for package in crate::architecture::metadata().workspace_packages() {
        let has_other_dependencies = package.dependencies.iter().any(|dependency| {
            let prefix = format!("{} ", dependency.name);
            !shared.keys().any(|known| known.starts_with(&prefix))
        });
        if has_other_dependencies {
            assert_shares(&workspace, &build(&["--package", "dev-features", "--package", &package.name]));
        }
    }
}

#[test]
#[ignore = "downloads the packages of another workspace: .ci/run build"]
fn the_real_stack_reuses_the_dependencies_of_the_demo() {
    assert_shares(&demo(), &build(&["--manifest-path", "simulations/stack/Cargo.toml"]));
}

#[test]
fn the_installed_program_has_no_features_for_tests() {
    let installed = build(&["--package", "tombolo", "--edges", "no-dev"]);
    let (_, tokio) = installed.iter().find(|(package, _)| package.starts_with("tokio ")).unwrap();
    assert!(!tokio.iter().any(|features| features.contains("test-util")), "{tokio:?}");
}
