//! Checks that `deny.toml` allows the licences of all crates in the program.

use std::{collections::BTreeMap, path::Path};

use cargo_metadata::MetadataCommand;
use serde::Deserialize;
use spdx::{Expression, Licensee, ParseMode};

/// The part of `deny.toml` that this test reads.
#[derive(Deserialize)]
struct Deny {
    licenses: Licences,
}

#[derive(Deserialize)]
struct Licences {
    allow: Vec<String>,
    exceptions: Vec<Exception>,
}

#[derive(Deserialize)]
struct Exception {
    #[serde(rename = "crate")]
    name: String,
    allow: Vec<String>,
}

#[test]
fn every_crate_has_a_licence_that_is_allowed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let Deny { licenses } = toml::from_str(&std::fs::read_to_string(root.join("deny.toml")).unwrap()).unwrap();
    let parse = |names: &[String]| names.iter().map(|name| Licensee::parse(name).unwrap()).collect::<Vec<_>>();
    let allowed = parse(&licenses.allow);
    let exceptions: BTreeMap<_, _> =
        licenses.exceptions.iter().map(|exception| (&*exception.name, parse(&exception.allow))).collect();

    // Building this test has downloaded the packages, except those for other platforms. So leave these out, and stay
    // offline.
    let options = ["--offline", "--filter-platform", &format!("{}-unknown-linux-gnu", std::env::consts::ARCH)];
    let metadata = MetadataCommand::new()
        .manifest_path(root.join("Cargo.toml"))
        .other_options(options.map(str::to_owned).to_vec())
        .exec()
        .unwrap();
    let mut refused = Vec::new();
    for package in &metadata.packages {
        let text = package.license.as_deref().unwrap_or_default();
        let more = exceptions.get(package.name.as_str()).map(Vec::as_slice).unwrap_or_default();
        let is_allowed = Expression::parse_mode(text, ParseMode::LAX).is_ok_and(|licence| {
            licence.evaluate(|asked| allowed.iter().chain(more).any(|licensee| licensee.satisfies(asked)))
        });
        if !is_allowed {
            refused.push(format!("{} {}: {text:?}", package.name, package.version));
        }
    }
    assert!(metadata.packages.len() > 100, "the packages were found");
    assert_eq!(refused, Vec::<String>::new(), "deny.toml allows none of these licences");
}
