//! Checks that links and paths in the documents lead somewhere.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the project's own documents.
fn documents() -> impl Iterator<Item = (String, String)> {
    crate::sources::all(".md").into_iter().filter(|(path, _)| !path.contains("node_modules"))
}

/// Returns the anchors that the headings of a document get.
fn anchors(text: &str) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let kept = heading.trim().chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    text.lines().filter(|line| line.starts_with('#')).map(|line| anchor(line.trim_start_matches('#'))).collect()
}

#[test]
fn links_lead_to_files_and_headings() {
    let mut broken = Vec::new();
    for (path, text) in documents() {
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(target, _)| target);
        for target in targets.filter(|target| !target.contains("://")) {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = if file.is_empty() { root().join(&path) } else { root().join(&path).with_file_name(file) };
            let has_anchor = || fs::read_to_string(&file).is_ok_and(|text| anchors(&text).contains(anchor));
            if !file.exists() || !anchor.is_empty() && !has_anchor() {
                broken.push(format!("{path}: {target}"));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn paths_of_source_files_exist() {
    let mut broken = Vec::new();
    for (path, text) in documents() {
        let is_whole = |name: &&str| name.contains("/src/") && name.ends_with(".rs") && !name.contains(['<', ' ']);
        for name in text.split('`').filter(is_whole) {
            // Tables of the drivers leave out their common folder.
            if !root().join(name).exists() && !root().join("runtime").join(name).exists() {
                broken.push(format!("{path}: {name}"));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}
