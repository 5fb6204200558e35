//! Writes the program of a task's job: it copies the inputs to their paths, runs the executors, and copies the outputs back.
//!
//! A job only sends and returns the files of its working folder. Links to that folder would save the copies, but `find`, `tar` and `cp`
//! treat a link differently from a folder.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use worker::command::quoted;

use crate::task::{Executor, FileType, Task};

/// The folder that the job returns. What the output with index N names is in its folder N, under its whole path.
pub(crate) const RESULTS: &str = "tes-results";
/// The file in that folder with the exit code of each executor that has ended.
pub(crate) const EXIT_CODES: &str = "exit-codes";
/// The file that exists once all outputs have been copied.
pub(crate) const COLLECTED: &str = "collected";

/// The variables have a prefix, because one that the image exports would reach the executors.
const START: &str = r#"set -e
tes_home=$PWD
tes_exit=0
tes_parent() {
    [ -d "${1%/*}/" ] || mkdir -p "${1%/*}"
}
tes_place() {
    tes_parent "$2"
    if [ -d "$tes_home/$1" ]; then mkdir -p "$2"; cp -RPp "$tes_home/$1/." "$2"; else cp -p "$tes_home/$1" "$2"; fi
}
tes_collect() {
    tes_to=$tes_home/$1
    shift
    for tes_path in "$@"; do
        case $tes_path/ in */./* | */../*) continue ;; esac
        if [ -e "$tes_path" ]; then tes_parent "$tes_to$tes_path"; cp -RLp "$tes_path" "$tes_to$tes_path"; fi
    done
}
"#;

/// Returns the script for `sh`. `copies` has the path of each input in the container, and its name in the working folder.
pub(crate) fn of(task: &Task, copies: &BTreeMap<PathBuf, String>) -> String {
    let mut lines = vec![START.to_owned()];
    lines.extend(copies.iter().map(|(path, name)| format!("tes_place {} {}", quoted(name), word(path))));
    lines.extend(folders(task).iter().map(|folder| format!("mkdir -p {}", word(folder))));
    lines.extend(task.executors.iter().map(run));
    for (index, output) in task.outputs.iter().enumerate() {
        let paths = output.wildcards().map_or_else(|| word(&output.path), |(pattern, _)| pattern.for_shell());
        lines.push(format!("tes_collect {RESULTS}/{index} {paths}"));
    }
    lines.push(format!(": >\"$tes_home/{RESULTS}/{COLLECTED}\"\nexit \"$tes_exit\"\n"));
    lines.join("\n")
}

/// Returns the lines that run an executor, unless an earlier one has failed.
fn run(executor: &Executor) -> String {
    // The worker stays in the working folder of the image.
    let folder = executor.workdir.as_ref().map_or_else(|| "/proc/$PPID/cwd".to_owned(), word);
    let exports = executor.env.iter().map(|(name, value)| format!("export {name}={}; ", quoted(value)));
    let words: Vec<_> = executor.command.iter().map(|text| quoted(text)).collect();
    let mut command = format!("({}exec {})", String::from_iter(exports), words.join(" "));
    command.extend(executor.stdin.iter().map(|path| format!(" <{}", word(path))));
    command.extend(executor.stdout.iter().map(|path| format!(" >{}", word(path))));
    match &executor.stderr {
        Some(_) if executor.stderr == executor.stdout => command += " 2>&1",
        Some(path) => command += &format!(" 2>{}", word(path)),
        None => {}
    }
    let exit = if executor.ignore_error { "0" } else { "$tes_code" };
    format!(
        r#"if [ "$tes_exit" = 0 ]; then
    cd -P {folder}
    tes_code=0
    {command} || tes_code=$?
    echo "$tes_code" >>"$tes_home/{RESULTS}/{EXIT_CODES}"
    tes_exit={exit}
fi"#
    )
}

/// Returns the folders that exist when the first executor starts. Those of outputs only count if they aren't inside another's: the
/// commands of workflows create such folders themselves, and `mkdir` would fail.
fn folders(task: &Task) -> BTreeSet<PathBuf> {
    let mut of_outputs = BTreeSet::new();
    for output in &task.outputs {
        let path = Path::new(&output.path);
        of_outputs.extend(match output.wildcards() {
            Some((pattern, _)) => Some(pattern.folder()),
            None if output.kind == FileType::Directory => Some(path.to_owned()),
            None => path.parent().map(Path::to_owned),
        });
    }
    of_outputs.remove(Path::new("/"));
    let is_outermost = |folder: &&PathBuf| !folder.ancestors().skip(1).any(|outer| of_outputs.contains(outer));

    let mut folders: BTreeSet<_> = of_outputs.iter().filter(is_outermost).cloned().collect();
    folders.extend(task.volumes.iter().map(PathBuf::from));
    for executor in &task.executors {
        folders.extend(executor.workdir.iter().map(PathBuf::from));
        let streams = executor.stdout.iter().chain(&executor.stderr);
        folders.extend(streams.filter_map(|path| Path::new(path).parent()).map(Path::to_owned));
    }
    folders
}

/// Returns a path as a word for the shell, without a slash at its end.
fn word(path: impl AsRef<Path>) -> String {
    quoted(&PathBuf::from_iter(path.as_ref().components()).to_string_lossy())
}
