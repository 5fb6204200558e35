//! Carries the schedules of volume backups through a backup of the node, which lacks the volume backups themselves.

use std::{collections::BTreeMap, io, path::Path};

use kernel::Span;

use super::{History, index_files, read_index};

/// Copies the schedules from one folder of volume backups to another, and returns the interval of each application.
///
/// The destination keeps any backups and schedules that it already has.
pub fn copy_schedules(from: &Path, to: &Path) -> io::Result<BTreeMap<String, Span>> {
    let files = index_files(to);
    let mut index = read_index(&files);
    let mut schedules = BTreeMap::new();
    for (application, original) in read_index(&index_files(from)) {
        let Some(every) = original.every else { continue };
        let copy = History {
            every: Some(every),
            keep: original.keep,
            last_number: original.last_number,
            ..History::new(rand::random())
        };
        index.entry(application.clone()).or_insert(copy);
        schedules.insert(application, every);
    }
    if !schedules.is_empty() {
        for file in &files {
            file.write_json(&index)?;
        }
    }
    Ok(schedules)
}
