//! Reads the input files that a job's command names, any of which may be its script.

use std::{collections::BTreeSet, fs, io::Read as _, path::Path};

use crate::packing::listing::File;

/// More than a script that people write, and little of a file with data.
const MAX_BYTES: u64 = 256 << 10;

/// The start of a file, or a word of the command itself.
pub(super) struct Script {
    pub(super) name: String,
    pub(super) text: String,
}

/// Returns the words of a command, and the `files` that they name.
pub(super) fn of(command: &[String], files: &[File]) -> Vec<Script> {
    let mut scripts: Vec<_> =
        command.iter().map(|word| Script { name: "the command".to_owned(), text: word.clone() }).collect();
    let is_separator = |c: char| c.is_whitespace() || ";&|<>()'\"".contains(c);
    let parts = command.iter().flat_map(|word| word.split(is_separator).chain([word.as_str()]));
    let paths: BTreeSet<_> = parts.map(|part| Path::new(part.trim_start_matches("./"))).collect();
    // After a `cd`, the command only has the end of a file's path.
    let changes_folder = paths.contains(Path::new("cd"));
    for file in files.iter().filter(|file| file.stamp.is_some()) {
        let is_end = |path: &&Path| !path.is_empty() && file.name.ends_with(path);
        let is_named = paths.contains(&*file.name) || changes_folder && paths.iter().any(is_end);
        if is_named {
            scripts.extend(read(file));
        }
    }
    scripts
}

/// The upload reports a file that can't be read.
fn read(file: &File) -> Option<Script> {
    let mut bytes = Vec::new();
    fs::File::open(&file.path).ok()?.take(MAX_BYTES).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned();
    Some(Script { name: file.name.display().to_string(), text })
}
