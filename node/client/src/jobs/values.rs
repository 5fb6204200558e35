//! Reads the values of tasks: lines or columns of a file, files of the working folder, or a list.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Read as _},
    path::Path,
};

use anyhow::{Context as _, bail, ensure};
use globset::GlobBuilder;
use orchestrator::intent::table::Table;
use rear_proto::tasks::MAX_TASKS;
use system::text;
use worker::{
    Pattern,
    command::Task,
    values::{List, Values},
};

use super::{
    columns,
    placeholders::{WHOLE_VALUE, unknown_names},
};
use crate::{packing::listing::File, text::count};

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
    variables: &BTreeMap<String, String>,
) -> anyhow::Result<(Values, Vec<String>)> {
    let mut names: BTreeSet<_> = command.iter().flat_map(|word| worker::command::names(word)).collect();
    // A variable's `{}` may be JSON, so it doesn't keep a table from being split.
    names.extend(variables.values().flat_map(|value| worker::command::names(value)).filter(|name| !name.is_empty()));
    names.retain(|name| !sources.iter().any(|source| named_list(base, source).is_some_and(|list| list.0 == *name)));
    let mut reader = Reader { base, files, names, notes: Vec::new(), columns: Vec::new(), unsplit_table: None };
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
    if !sources.is_empty() {
        reader.check_table(command, &values)?;
        check_placeholders(command, &values, &reader.columns)?;
    }
    for name in reader.names.into_iter().filter(|name| !name.is_empty()) {
        let columns = values.lists.iter().filter(|list| list.name.as_deref() == Some(name));
        ensure!(columns.count() <= 1, "several columns are named '{name}': rename all but one");
    }
    Ok((values, reader.notes))
}

/// Refuses a sweep whose command has a name in braces that is none of its placeholders. `columns` may be unused.
pub(super) fn check_placeholders(command: &[String], values: &Values, columns: &[String]) -> anyhow::Result<()> {
    let unknown = unknown_names(command, values);
    let Some(first) = unknown.first() else { return Ok(()) };
    let task = Task { number: 1, values: values.of(1) };
    let lists = values.lists.iter().filter_map(|list| list.name.as_ref()).filter(|name| !columns.contains(name));
    let known: Vec<_> = ["#".to_owned()].iter().chain(lists).chain(columns).cloned().collect();
    bail!(
        "this job has no placeholder {}: it has {}{}. Correct the command, or write {{={first}}} to pass {{{first}}} as text",
        columns::listed(&unknown),
        if task.knows("") { "{}, " } else { "" },
        columns::listed(&known)
    )
}

struct Reader<'a> {
    /// The names of all columns of the tables.
    columns: Vec<String>,
    base: &'a Path,
    files: Option<&'a [File]>,
    /// The names in the command and the variables that may be those of columns.
    names: BTreeSet<&'a str>,
    notes: Vec<String>,
    /// The name and the columns of a CSV or TSV file of which the command names no column.
    unsplit_table: Option<(String, String)>,
}

impl Reader<'_> {
    fn lists(&mut self, source: &str) -> anyhow::Result<Vec<List>> {
        let path = if source == "-" { source.into() } else { self.base.join(source) };
        let (name, values) = if let Some((name, values)) = named_list(self.base, source) {
            (Some(name.to_owned()), values.split(',').map(str::to_owned).collect())
        } else if worker::is_pattern(source) && !path.exists() {
            (None, matching(source, self.files)?)
        } else {
            ensure!(
                !source.contains('=') || path.exists(),
                "there is no such file, and the name of a list can only have letters, digits, dots, - and _"
            );
            let text = text_of(&path)?;
            if let Some(table) = self.table(source, &text) {
                self.columns.extend(table.header.iter().cloned());
                let (lists, notes) = columns::read(table, &self.names, check)?;
                self.notes.extend(notes.iter().map(|note| format!("in {source}, {note}")));
                return Ok(lists);
            }
            (None, lines(&text)?)
        };
        Ok(vec![List { name, values, is_column: false }])
    }

    /// Returns the text as a table, if the command names one of its columns and never the whole line.
    fn table<'a>(&mut self, source: &str, text: &'a str) -> Option<Table<'a>> {
        let has_ending =
            |ending| Path::new(source).extension().is_some_and(|extension| extension.eq_ignore_ascii_case(ending));
        let is_table = has_ending("csv") || has_ending("tsv");
        let delimiter = if has_ending("csv") { ',' } else { '\t' };
        let first_line = Table::open(text, delimiter);
        let has_named_column = |table: &Table<'_>| !columns::named_columns(&table.header, &self.names).is_empty();
        if self.uses_whole_value() && first_line.as_ref().is_some_and(has_named_column) {
            if is_table || first_line?.header.len() > 1 {
                self.notes.push(format!(
                    "every line of {source} becomes a task and isn't split into columns, because the command contains \
                     {{}}; remove that placeholder to use the file's columns"
                ));
            }
            return None;
        }
        if !is_table {
            return first_line.filter(|table| table.header.len() > 1 && has_named_column(table));
        }
        if !self.uses_whole_value()
            && let Some((table, title_lines)) = columns::find_header(text, delimiter, &self.names)
        {
            if title_lines > 0 {
                self.notes.push(format!("skipped {} above the header of {source}", count(title_lines, "line")));
            }
            return Some(table);
        }
        let header = first_line.map(|table| table.header).unwrap_or_default();
        if let Some(first) = header.iter().find(|name| name.contains(char::is_alphabetic)) {
            self.notes.push(format!(
                "every line of {source} becomes a task, including the first; to use its columns, name one in the \
                 command, such as {{{first:.40}}}"
            ));
        }
        self.unsplit_table = Some((source.to_owned(), columns::listed(&header)));
        None
    }

    fn uses_whole_value(&self) -> bool {
        WHOLE_VALUE.iter().any(|name| self.names.contains(name))
    }

    /// Refuses a command whose placeholders were meant for a table, but are none of its columns.
    fn check_table(&self, command: &[String], values: &Values) -> anyhow::Result<()> {
        let Some((source, columns)) = self.unsplit_table.as_ref().filter(|_| !self.uses_whole_value()) else {
            return Ok(());
        };
        let unknown = unknown_names(command, values);
        ensure!(
            unknown.is_empty(),
            "{source} has no column for {}: its first line has {columns}. Correct the command or the header. To pass \
             each whole line instead, put {{}} into the command",
            columns::listed(&unknown)
        );
        Ok(())
    }
}

/// Returns the name and the values of `NAME=A,B`, unless that is a file.
fn named_list<'a>(base: &Path, source: &'a str) -> Option<(&'a str, &'a str)> {
    let is_word = |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    source.split_once('=').filter(|(name, _)| name.split('.').all(is_word) && !base.join(source).exists())
}

/// Reads a file, or standard input.
fn text_of(path: &Path) -> anyhow::Result<String> {
    let source: Box<dyn io::Read> =
        if path.as_os_str() == "-" { Box::new(io::stdin().lock()) } else { Box::new(fs::File::open(path)?) };
    let mut bytes = Vec::new();
    source.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() <= MAX_FILE, "it exceeds the limit of {} MiB: divide it among several jobs", MAX_FILE >> 20);
    let is_spreadsheet = path.extension().is_some_and(|ending| ending == "xlsx" || ending == "xls" || ending == "ods");
    ensure!(!is_spreadsheet, "it is a spreadsheet: save it as CSV, and name that file");
    Ok(text::with_unix_line_ends(&text::decode(&bytes)?))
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
    Ok(())
}

/// Returns the paths that a shell would list for a pattern, except that a last `**` only stands for files.
fn matching(pattern: &str, files: Option<&[File]>) -> anyhow::Result<Vec<String>> {
    let Some(files) = files else {
        bail!(
            "patterns are matched against files in the working folder: specify the folder with --in. For a mount, write its \
             files' names into a file, and pass that to --each"
        )
    };
    let text = pattern.trim_start_matches("./").trim_end_matches('/');
    let glob = GlobBuilder::new(text).literal_separator(true).build()?.compile_matcher();
    let hiding = Pattern::new(text).context("it is no valid pattern")?;
    let names: Vec<_> = files
        .iter()
        .filter(|file| if file.is_folder { !pattern.ends_with("**") } else { !pattern.ends_with('/') })
        .filter(|file| !file.name.is_empty() && glob.is_match(&file.name) && hiding.is_visible(&file.name))
        .map(|file| {
            file.name
                .to_str()
                .map(str::to_owned)
                .with_context(|| format!("the name {} is not UTF-8", file.name.display()))
        })
        .collect::<anyhow::Result<_>>()?;
    ensure!(
        !names.is_empty(),
        "no file in the working folder matches it: to search subfolders, use ** as in '**/*.csv'"
    );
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
        let (values, _) = read(folder.path(), &sources, None, &[command.to_owned()], &BTreeMap::new())?;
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
    fn names_may_have_dots_between_their_words() {
        let command = "x={model.depth} {.} {/.} f'{a.b}'";
        assert_eq!(tasks("words", "a.txt", &["model.depth=2,3"], command).unwrap(), ["2|a.txt", "3|a.txt"]);
        for source in [".=1", ".a=1", "a.=1", "a..b=1", "/.=1"] {
            assert!(named_list(Path::new(""), source).is_none(), "{source}");
        }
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
    fn header_is_found_below_a_title_and_in_any_letter_case() {
        for text in [
            "Sample,RATE\na,1\nb,2",
            "Runs of 3 May,\n,\nsample,rate\na,1\nb,2",
            "# \"sample\n\n# by rate; second try\nsample;rate\na;1\nb;2",
            "sample,settings\nsample,rate\na,1\nb,2",
        ] {
            assert_eq!(tasks("t.csv", text, &[], "{sample} {rate}").unwrap(), ["a|1", "b|2"], "{text}");
        }
        for text in
            ["Sample;Weight (g, dry)\na;1", "Runs,,\n# first, second, third\nsample,rate,\na,1,", "Runs\nsample\na"]
        {
            assert_eq!(tasks("t.csv", text, &[], "{sample}").unwrap(), ["a"], "{text}");
        }
        assert_eq!(tasks("t.csv", "n,N\n1,2", &[], "{N}").unwrap(), ["2"]);
    }

    #[test]
    fn placeholders_that_miss_their_columns_are_refused() {
        for (text, command, expected) in [
            ("id,speed\na,1", "{sample} {rate}", "no column for {rate}, {sample}: its first line has {id}, {speed}"),
            ("well,type\nA1,Blank\nA2,Sample\nA3,Control", "{sample}", "no column for {sample}"),
            ("a,1\nb,2", "echo '{sample}' {#}", "no column for {sample}"),
            ("sample,rate\na,1", "{sample} {rates}", "write {rate}"),
            (
                "sample,learning_rate\na,1",
                "{sample} {lr}",
                "no placeholder {lr}: it has {}, {#}, {sample}, {learning_rate}",
            ),
            ("a\nb", "cat \"$f\" a.pdf' {} {seed-2}.txt", "write {=seed-2}"),
            ("a\nb", "python -c 'print(f\"{x}\", {n})' {}", "no placeholder {n}:"),
            ("sample,my rate\na,1", "{sample} {my_rate}", "write {my rate}"),
        ] {
            let error = format!("{:#}", tasks("t.csv", text, &[], command).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn code_in_braces_is_no_placeholder() {
        for command in [
            "echo ${x}",
            "awk '{print}'",
            "awk '{print $1}'",
            "grep 'a{2}' {a,b}",
            "jq -c '{name}' {}",
            "find -exec wc {} +",
            "curl -w %{http_code}",
            r"plot --title '\textbf{loss}'",
            r#"python -c 'print(f"it'\''s {x}")'"#,
            "echo {=x} {{x}} {1..3} $h{key}",
            r#"python -c "print(f'{x} {y.z}', '{n}'.format(n={'a': 1}))""#,
            r#"echo {"a": {"b": 1}}"#,
        ] {
            assert_eq!(tasks("t.csv", "a.txt\nb.txt", &[], command).unwrap(), ["a.txt", "b.txt"], "{command}");
        }
        assert_eq!(tasks("t.csv", "file,Print\na,1", &[], "awk '{print}' {file}; f'{x}'").unwrap(), ["a"]);
    }

    #[test]
    fn skipped_and_merged_lines_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("t.tsv"), "Screens\nname\tsize\na\t\"5\nb\t7\"\nc\t9\n").unwrap();
        let (values, notes) =
            read(folder.path(), &["t.tsv".to_owned()], None, &["{name}".to_owned()], &BTreeMap::new()).unwrap();
        assert_eq!(values.count(), 2);
        assert!(notes[0].contains("skipped 1 line above"), "{notes:?}");
        assert!(notes[1].contains("lines 3 to 4 are one task"), "{notes:?}");
    }

    #[test]
    fn comments_in_a_table_are_no_tasks() {
        for text in ["a,b\n#q2:types,numeric\n1,2\n3,#4", "a,b\n1,2\n,\n# \"0,0,0\n##0,0\n#old\n3,#4\n#"] {
            assert_eq!(tasks("t.csv", text, &[], "{a} {b}").unwrap(), ["1|2", "3|#4"], "{text}");
        }
        assert_eq!(tasks("t.csv", "a,b\n#f00,1\n# blue\n#00f,2", &[], "{a}").unwrap(), ["#f00", "#00f"]);
        assert_eq!(tasks("t.csv", "a,b\n\"#f00\",1\nblue,2", &[], "{a}").unwrap(), ["#f00", "blue"]);
        assert_eq!(tasks("lines", "# a\nb", &[], "{}").unwrap(), ["# a", "b"]);
    }

    #[test]
    fn variables_can_name_columns() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("t.csv"), "a,b\n1,2").unwrap();
        let variables = [("B", "{b}"), ("OPTIONS", "{}")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let (values, _) = read(folder.path(), &["t.csv".to_owned()], None, &[], &variables.into()).unwrap();
        assert_eq!(values.of(1), [(Some("b"), "2")]);
    }

    #[test]
    fn patterns_match_as_in_a_shell() {
        let file = |name: &str| File {
            path: name.into(),
            name: name.into(),
            is_folder: !name.contains('.'),
            ..File::default()
        };
        let files = [".b.csv", "a.csv", "old", "old/.c.csv", "old/a.csv"].map(file);
        for (pattern, expected) in [
            ("./*.csv", &["a.csv"][..]),
            ("*/*.csv", &["old/a.csv"]),
            ("**/*.csv", &["a.csv", "old/a.csv"]),
            (".*.csv", &[".b.csv"]),
            ("*", &["a.csv", "old"]),
            ("*/", &["old"]),
            ("**", &["a.csv", "old/a.csv"]),
        ] {
            assert_eq!(matching(pattern, Some(&files)).unwrap(), expected, "{pattern}");
        }
    }

    #[test]
    fn tables_that_would_be_misread_are_refused() {
        for (text, expected) in [
            ("a,b\n# c\n1,2\n#f00,3", "line 4 starts with #"),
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
            let values =
                read(folder.path(), &["list".to_owned(), "n=1,2,3".to_owned()], None, &[], &BTreeMap::new()).unwrap().0;
            assert_eq!((&values.lists[0].values, values.count()), (&vec!["a b".to_owned(), "ü".to_owned()], 6));
        }
    }
}
