//! Reads the values of tasks: lines or columns of a file, files of the working folder, or a list.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read as _},
    path::Path,
};

use anyhow::{Context as _, bail, ensure};
use daemon::text;
use globset::Glob;
use orchestrator::intent::table::Table;
use rear_proto::tasks::MAX_TASKS;
use worker::values::{List, Values};

use super::{columns, input::File};

/// The most bytes of a value, and of a file with values.
const MAX_VALUE: usize = 4 << 10;
const MAX_FILE: usize = 64 << 20;

/// Reads the sources, and returns their values with notes for the user. `files` is `None` if the job has no working folder.
/// Paths are relative to `base`.
pub(super) fn read(
    base: &Path,
    sources: &[String],
    files: Option<&[File]>,
    command: &[String],
) -> anyhow::Result<(Values, Vec<String>)> {
    let mut names: BTreeSet<_> = command.iter().flat_map(|word| worker::command::names(word)).collect();
    names.retain(|name| !sources.iter().any(|source| named_list(base, source).is_some_and(|list| list.0 == *name)));
    let mut reader = Reader { base, files, names, notes: Vec::new() };
    let mut values = Values::default();
    for source in sources {
        values.lists.extend(
            reader.lists(source).with_context(|| format!("cannot use '{source}' as the source of task values"))?,
        );
        let count = values.count();
        ensure!(count > 0, "cannot use '{source}' as the source of task values: it has no values");
        ensure!(
            count <= MAX_TASKS.into(),
            "{count} tasks exceed the limit of {MAX_TASKS} per job: divide them among several jobs"
        );
    }
    for name in reader.names.into_iter().filter(|name| !name.is_empty()) {
        let columns = values.lists.iter().filter(|list| list.name.as_deref() == Some(name));
        ensure!(columns.count() <= 1, "several columns are named '{name}': rename all but one");
    }
    Ok((values, reader.notes))
}

struct Reader<'a> {
    base: &'a Path,
    files: Option<&'a [File]>,
    /// The names in the command that may be those of columns.
    names: BTreeSet<&'a str>,
    notes: Vec<String>,
}

impl Reader<'_> {
    fn lists(&mut self, source: &str) -> anyhow::Result<Vec<List>> {
        let path = if source == "-" { source.into() } else { self.base.join(source) };
        let (name, values) = if let Some((name, values)) = named_list(self.base, source) {
            (Some(name.to_owned()), values.split(',').map(str::to_owned).collect())
        } else if worker::is_pattern(source) && !path.exists() {
            let found = matching(source, self.files)?;
            let depth = |path: &str| path.trim_start_matches("./").matches('/').count();
            if let Some(deep) = found.iter().find(|name| !source.contains("**") && depth(name) > depth(source)) {
                self.notes.push(format!(
                    "'{source}' also matches files in subfolders, such as {deep}; to leave those out, pipe the names \
                     of the files that you want to `--each -`"
                ));
            }
            (None, found)
        } else {
            let text = text_of(&path)?;
            if let Some(table) = self.table(source, &text) {
                return columns::read(table, &self.names, check);
            }
            (None, lines(&text)?)
        };
        Ok(vec![List { name, values, is_column: false }])
    }

    /// Returns the text as a table, if the command names one of its columns and never the whole line.
    fn table<'a>(&mut self, source: &str, text: &'a str) -> Option<Table<'a>> {
        let has_ending = |ending| Path::new(source).extension().is_some_and(|it| it.eq_ignore_ascii_case(ending));
        let is_table = has_ending("csv") || has_ending("tsv");
        let table = Table::open(text, if has_ending("csv") { ',' } else { '\t' })?;
        // `{2}` is more likely a part of a regular expression.
        let names: Vec<_> = table.header.iter().filter(|name| name.contains(char::is_alphabetic)).collect();
        if (is_table || table.header.len() > 1) && names.iter().any(|name| self.names.contains(name.as_str())) {
            if !["", ".", "/", "/."].iter().any(|name| self.names.contains(name)) {
                return Some(table);
            }
            self.notes.push(format!(
                "every line of {source} becomes a task and isn't split into columns, because the command contains \
                 {{}}; remove that placeholder to use the file's columns"
            ));
            return None;
        }
        if let Some(first) = names.first().filter(|_| is_table) {
            self.notes.push(format!(
                "every line of {source} becomes a task, including the first; to use its columns, name one in the \
                 command, such as {{{first:.40}}}"
            ));
        }
        None
    }
}

/// Returns the name and the values of `NAME=A,B`, unless that is a file.
fn named_list<'a>(base: &Path, source: &'a str) -> Option<(&'a str, &'a str)> {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "_-".contains(it));
    source.split_once('=').filter(|(name, _)| is_name(name) && !base.join(source).exists())
}

/// Reads a file, or standard input. [`text::read`] would replace the no-break spaces in values.
fn text_of(path: &Path) -> anyhow::Result<String> {
    let source: Box<dyn io::Read> =
        if path.as_os_str() == "-" { Box::new(io::stdin().lock()) } else { Box::new(fs::File::open(path)?) };
    let mut bytes = Vec::new();
    source.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() <= MAX_FILE, "it exceeds the limit of {} MiB: divide it among several jobs", MAX_FILE >> 20);
    let text = text::decode(&bytes)?;
    let text = if text.contains('\n') { text.into_owned() } else { text.replace('\r', "\n") };
    // A list that was copied from Markdown.
    Ok(if text.trim_start().starts_with("```") { text::normalised(text) } else { text })
}

fn lines(text: &str) -> anyhow::Result<Vec<String>> {
    let lines = text.lines().zip(1_usize..).filter(|(line, _)| !line.trim().is_empty());
    let checked = lines.zip(1..).map(|((line, number), task)| {
        check(task, line).with_context(|| format!("line {number}")).map(|()| line.to_owned())
    });
    checked.collect()
}

fn check(task: usize, value: &str) -> anyhow::Result<()> {
    ensure!(
        task <= MAX_TASKS as usize,
        "the tasks exceed the limit of {MAX_TASKS} per job: divide them among several jobs"
    );
    let size = value.len();
    ensure!(
        size <= MAX_VALUE,
        "the value is {size} bytes long, but the limit is {MAX_VALUE}: put it into a file and send the file with --in"
    );
    ensure!(!value.contains('\0'), "it contains a zero byte, which isn't allowed in a command's arguments");
    Ok(())
}

fn matching(pattern: &str, files: Option<&[File]>) -> anyhow::Result<Vec<String>> {
    let Some(files) = files else {
        bail!("patterns are matched against files in the working folder: specify the folder with --in")
    };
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
    ensure!(!names.is_empty(), "no file in the working folder matches it");
    Ok(names)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// Returns the values of all tasks for a file and a further list.
    fn tasks(file: &str, text: &str, list: &[&str], command: &str) -> anyhow::Result<Vec<String>> {
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join(file), text)?;
        let sources: Vec<_> = list.iter().chain([&file]).map(ToString::to_string).collect();
        let (values, _) = read(folder.path(), &sources, None, &[command.to_owned()])?;
        let task = |task| values.of(task).iter().map(|(_, value)| *value).collect::<Vec<_>>().join("|");
        Ok((1..=u32::try_from(values.count())?).map(task).collect())
    }

    #[test]
    fn tables_as_people_save_them_have_the_same_values() {
        for text in [
            "\u{feff}name,my rate\r\n\"\"\"a\"\" b\",\"0,1\"\r\nc,\r\n,\r\n",
            "sep=;\nname;my rate;\n\"\"\"a\"\" b\";0,1;\n\nc;;",
            "\tname\tmy rate\r0\t\"a\" b\t0,1\r1\tc\t\r",
            "\"name\", \"my rate\"\n\"\"\"a\"\" b\", \"0,1\"\nc, \n",
        ] {
            assert_eq!(tasks("runs", text, &[], "{my rate} {name}").unwrap(), ["\"a\" b|0,1", "c|"], "{text}");
        }
        let combined = tasks("t.csv", "a,b\n1,\"2\n\"\n3, 4", &["n=x,y"], "{a} {b} {n}").unwrap();
        assert_eq!(combined, ["x|1|2\n", "x|3| 4", "y|1|2\n", "y|3| 4"]);
    }

    #[test]
    fn lines_stay_whole_unless_the_command_names_a_column() {
        assert_eq!(tasks("t.csv", "a,2\nb:\u{a0}c", &[], "${a} x{2} {}").unwrap(), ["a,2", "b:\u{a0}c"]);
        assert_eq!(tasks("t.csv", "a,b", &["a=1"], "{a}").unwrap(), ["1|a,b"]);
        assert_eq!(tasks("t.csv", "a,b\n1,2", &[], "f'{a}' {}").unwrap(), ["a,b", "1,2"]);
        assert_eq!(tasks("words", "print\nx", &[], "awk '{print}' {}").unwrap(), ["print", "x"]);
        assert_eq!(tasks("t.csv", "a\nx", &[], "{a}").unwrap(), ["x"]);
    }

    #[test]
    fn tables_that_would_be_misread_are_refused() {
        for (text, expected) in [
            ("a,b\n1,2\n3", "line 3 has 1"),
            ("a,b\n1,2,3", "line 2 has 3"),
            ("a,b\n1,\"2\n3,4", "line 2: a quotation mark"),
            ("a,a\n1,2", "several columns"),
            ("a,b\n", "no values"),
            (&"a\n".repeat(MAX_TASKS as usize + 2), "limit of 100000"),
        ] {
            let error = format!("{:#}", tasks("t.csv", text, &[], "{a}").unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn files_as_people_save_them_have_the_same_values() {
        let folder = tempfile::tempdir().unwrap();
        let utf16 = [0xff, 0xfe].into_iter().chain("a b\r\nü\r\n".encode_utf16().flat_map(u16::to_le_bytes)).collect();
        for bytes in [b"a b\n\xc3\xbc".to_vec(), b"\xef\xbb\xbfa b\r\n\r\n\xc3\xbc\r\n \r\n".to_vec(), utf16] {
            std::fs::write(folder.path().join("list"), bytes).unwrap();
            let values = read(folder.path(), &["list".to_owned(), "n=1,2,3".to_owned()], None, &[]).unwrap().0;
            assert_eq!((&values.lists[0].values, values.count()), (&vec!["a b".to_owned(), "ü".to_owned()], 6));
        }
    }
}
