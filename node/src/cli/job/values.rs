//! Reads the values of tasks: lines of a file, files of the working folder, or a list.

use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use daemon::text;
use globset::Glob;
use rear_proto::tasks::MAX_TASKS;
use worker::values::{List, Values};

use super::input::File;

/// The most bytes of a value, and of a file with values.
const MAX_VALUE: usize = 4 << 10;
const MAX_FILE: usize = 64 << 20;

/// Reads the sources; `None` for `files` if the job has no working folder. Paths are relative to `base`.
pub(super) fn read(base: &Path, sources: &[String], files: Option<&[File]>) -> anyhow::Result<Values> {
    let lists = sources
        .iter()
        .map(|source| list(base, source, files).with_context(|| format!("cannot use '{source}' for each task")));
    let values = Values { lists: lists.collect::<anyhow::Result<_>>()? };
    let count = values.count();
    ensure!(count <= MAX_TASKS.into(), "{count} tasks exceed the limit of {MAX_TASKS}: divide them among several jobs");
    Ok(values)
}

fn list(base: &Path, source: &str, files: Option<&[File]>) -> anyhow::Result<List> {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "_-".contains(it));
    let path = if source == "-" { source.into() } else { base.join(source) };
    let (name, values) = match source.split_once('=').filter(|(name, _)| is_name(name) && !path.exists()) {
        Some((name, values)) => (Some(name.to_owned()), values.split(',').map(str::to_owned).collect()),
        None if worker::is_pattern(source) && !path.exists() => (None, matching(source, files)?),
        None => (None, lines(&text::read_or_stdin(&path, MAX_FILE)?)?),
    };
    ensure!(!values.is_empty(), "it has no values");
    Ok(List { name, values })
}

fn lines(text: &str) -> anyhow::Result<Vec<String>> {
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
    let count = lines.clone().count();
    ensure!(
        count <= MAX_TASKS as usize,
        "{count} tasks exceed the limit of {MAX_TASKS}: divide them among several jobs"
    );
    let checked = lines.map(|(line, number): (&str, usize)| {
        ensure!(
            line.len() <= MAX_VALUE,
            "line {number} has {} bytes, and the limit is {MAX_VALUE}: put it into a file of --in",
            line.len()
        );
        ensure!(!line.contains('\0'), "line {number} has a zero byte, which no argument can have");
        Ok(line.to_owned())
    });
    checked.collect()
}

fn matching(pattern: &str, files: Option<&[File]>) -> anyhow::Result<Vec<String>> {
    let Some(files) = files else { bail!("a pattern selects files of the working folder: name that with --in") };
    let glob = Glob::new(pattern.trim_start_matches("./"))?.compile_matcher();
    let found = files.iter().filter(|file| !file.is_folder && glob.is_match(&file.name));
    let names: Vec<_> = found
        .map(|file| {
            file.name
                .to_str()
                .map(str::to_owned)
                .with_context(|| format!("the name {} is not UTF-8", file.name.display()))
        })
        .collect::<anyhow::Result<_>>()?;
    ensure!(!names.is_empty(), "no file of the working folder matches it");
    Ok(names)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn files_as_people_save_them_have_the_same_values() {
        let folder = tempfile::tempdir().unwrap();
        let utf16 = [0xff, 0xfe].into_iter().chain("a b\r\nü\r\n".encode_utf16().flat_map(u16::to_le_bytes)).collect();
        for bytes in [b"a b\n\xc3\xbc".to_vec(), b"\xef\xbb\xbfa b\r\n\r\n\xc3\xbc\r\n \r\n".to_vec(), utf16] {
            std::fs::write(folder.path().join("list"), bytes).unwrap();
            let values = read(folder.path(), &["list".to_owned(), "n=1,2,3".to_owned()], None).unwrap();
            assert_eq!((&values.lists[0].values, values.count()), (&vec!["a b".to_owned(), "ü".to_owned()], 6));
        }
    }
}
