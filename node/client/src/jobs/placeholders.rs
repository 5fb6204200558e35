//! Makes sure that the values of a sweep reach its tasks, and that no placeholder is left as text.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};
use orchestrator::intent::{OutKind, Worker};
use worker::{
    command::{Task, has_several_programs, names},
    templates::Template,
    values::Values,
};

use super::{columns, scripts::Script};

/// The placeholders for a task's whole value, or for a part of it.
pub(super) const WHOLE_VALUE: [&str; 4] = ["", ".", "/", "/."];

/// Returns the variables in which the tasks of a sweep replace something.
pub(super) fn templates(command: &[String], variables: &BTreeMap<String, String>, values: &Values) -> Vec<Template> {
    let task = Task { number: 1, values: values.of(1) };
    let mut templates = Vec::new();
    for (name, value) in variables {
        let template = Template::new(name, value);
        if names(&template.text).any(|name| task.knows(name)) || task.fill(&template.text) != *value {
            templates.push(template);
        }
    }
    // A job that refers to each list by its name has no use for `{}`, which is then an empty object of JSON.
    if names_all_lists(&used_names(command, &templates), values) {
        templates.retain(|template| template.text != "{}");
    }
    templates
}

fn names_all_lists(used: &BTreeSet<&str>, values: &Values) -> bool {
    values.lists.iter().all(|list| list.name.as_deref().is_some_and(|name| used.contains(name)))
}

fn used_names<'a>(command: &'a [String], templates: &'a [Template]) -> BTreeSet<&'a str> {
    let texts = command.iter().chain(templates.iter().map(|template| &template.text));
    texts.flat_map(|text| names(text)).collect()
}

/// Refuses a sweep with a list whose values no task would get.
pub(super) fn check_lists(
    command: &[String],
    templates: &[Template],
    scripts: &[Script],
    values: &Values,
) -> anyhow::Result<()> {
    let has_braces = used_names(command, &[]).contains("");
    let completed = Task { number: 1, values: values.of(1) }.complete(command, templates);
    let used = used_names(&completed, templates);
    let reads_variable = scripts.iter().any(|script| script.text.contains("TOMBOLO_VALUE"));
    let is_appended = !has_braces && used_names(&completed, &[]).contains("");
    ensure!(
        !is_appended || reads_variable || !has_several_programs(command),
        "the command has several programs, and only the last one would get the task's value: put {{}} where it belongs"
    );
    ensure!(
        !has_braces || values.lists.is_empty() || !names_all_lists(&used, values),
        "the command uses each list by its name, but also has {{}}, which would be replaced by the task's values: write \
         {{=}} to keep it as text, or use the name of a list"
    );
    if reads_variable || WHOLE_VALUE.iter().any(|name| used.contains(name)) {
        return Ok(());
    }
    let mut seen = BTreeSet::new();
    for list in &values.lists {
        let name = list.name.as_deref().unwrap_or_default();
        let is_first = seen.insert(name);
        ensure!(is_first, "several lists are named '{name}': join their values, or rename all but one");
        let which = if name.is_empty() { "--each".to_owned() } else { format!("the list '{name}'") };
        ensure!(
            used.contains(name),
            "the tasks would never get the values of {which}: put {{{name}}} into the command, or pass it in a \
             variable, as in -e VALUE={{{name}}}"
        );
    }
    Ok(())
}

/// Refuses the values of GNU parallel after the command, unless they are for that program.
pub(super) fn check_separators(command: &[String]) -> anyhow::Result<()> {
    let mut own_words = command.iter().take_while(|word| !word.ends_with("parallel"));
    if let Some(separator) = own_words.find(|word| matches!(word.trim_end_matches('+'), ":::" | "::::")) {
        bail!(
            "'{separator}' doesn't give tasks their values: pass them before the command, as in --each x=a,b or --each \
             FILE. If the word is meant for your program, put the whole command in quotes"
        );
    }
    Ok(())
}

/// Refuses a sweep with a placeholder that its tasks would get as text. Returns notes on those that may be meant as text.
pub(super) fn check_unreplaced(
    command: &[String],
    variables: &BTreeMap<String, String>,
    worker: &Worker,
    values: &Values,
) -> anyhow::Result<Vec<String>> {
    let task = Task { number: 1, values: values.of(1) };
    // The user's shell turns `--each seed={1..3}` into three words, of which the second starts the command.
    if let Some((name, _)) = command.first().and_then(|program| program.split_once('='))
        && values.lists.iter().any(|list| list.name.as_deref() == Some(name))
    {
        bail!("your shell has split the list '{name}' into several words: use commas, as in --each {name}=1,2,3");
    }
    if let Some(name) = name_of_gnu_parallel(&command.join(" "), values) {
        bail!(
            "this job has no placeholder {{{name}}}: write {{}} for the task's value, or name a list or a column, as in \
             --each lr=1,2 with {{lr}}. To pass {{{name}}} as text, write {{={name}}}"
        );
    }
    // Braces within a longer value are often meant for the program, as in the format of a log.
    for (variable, value) in variables {
        let Some(name) = names(value).next().filter(|name| *value == format!("{{{name}}}")) else { continue };
        let is_unknown = !unknown_names(std::slice::from_ref(value), values).is_empty();
        ensure!(
            !is_unknown && name_of_gnu_parallel(value, values).is_none(),
            "this job has no placeholder {value}: correct the variable {variable}, or write {{={name}}} to pass {value} \
             as text"
        );
    }
    let files = worker.out.iter().filter(|out| out.kind == OutKind::File).map(|out| ("--out-file", &out.path));
    let mut notes = Vec::new();
    for (place, text) in worker.setup.iter().map(|setup| ("--setup", setup)).chain(files) {
        for name in names(text).filter(|name| task.knows(name)).collect::<BTreeSet<_>>() {
            let why = "placeholders only work in the command and in variables";
            // A setup may run `find -exec`, or `xargs`.
            ensure!(name.is_empty() && place == "--setup", "{place} contains {{{name}}}, but {why}: remove it");
            notes.push(format!("{{}} in {place} is left as text: {why}"));
        }
    }
    if values.lists.is_empty() && used_names(command, &[]).contains("") {
        notes.push("{} is left as text, because only --each gives tasks values; their number is {#}".to_owned());
    }
    Ok(notes)
}

/// Returns the first placeholder that only GNU parallel has, such as `{1}`, `{2/.}` or `{//}`.
fn name_of_gnu_parallel<'a>(text: &'a str, values: &Values) -> Option<&'a str> {
    let task = Task { number: 1, values: values.of(1) };
    for (at, _) in text.match_indices('{') {
        let (name, after) = text[at + 1..].split_once('}')?;
        let before = &text[..at];
        let is_foreign = match name.trim_end_matches(['.', '/']).parse::<usize>() {
            Ok(position) => (1..=values.lists.len().max(1)).contains(&position) && !is_repetition(before, position),
            Err(_) => matches!(name, "//" | "%"),
        };
        if is_foreign && !task.knows(name) && !is_in_code(before, after) {
            return Some(name);
        }
    }
    None
}

/// Returns whether a number in braces after a text repeats a part of a regular expression, as in `[0-9]{1}` and `a{2}`.
fn is_repetition(before: &str, number: usize) -> bool {
    let follows_class = before.ends_with(']') || before.chars().rev().nth(1) == Some('\\');
    follows_class || number > 1 && before.ends_with(char::is_alphanumeric)
}

/// Returns the names in braces that the tasks don't know, and that aren't code.
pub(super) fn unknown_names(command: &[String], values: &Values) -> Vec<String> {
    let task = Task { number: 1, values: values.of(1) };
    let command = command.join(" ");
    let mut unknown = BTreeSet::new();
    for (at, _) in command.match_indices('{') {
        let Some((name, after)) = command[at + 1..].split_once('}') else { break };
        let is_name = name.starts_with(char::is_alphabetic)
            && name.ends_with(char::is_alphanumeric)
            && !name.contains("..")
            && name.chars().all(|c| c.is_alphanumeric() || " _-.".contains(c));
        if is_name && !task.knows(name) && !columns::is_code(name) && !is_in_code(&command[..at], after) {
            unknown.insert(name.to_owned());
        }
    }
    unknown.into_iter().collect()
}

/// Returns whether the braces between two texts belong to another language, as in `${x}`, `%{x}`, `{{x}}`, `\emph{x}` and `f'{x}'`.
fn is_in_code(before: &str, after: &str) -> bool {
    let is_f_string = |quote: char| {
        let start = before.trim_end_matches(|c| c != quote).trim_end_matches([quote, '\\']);
        let start = ["rf", "fr", "f"].into_iter().find_map(|prefix| start.strip_suffix(prefix));
        let start = start.filter(|_| before.contains(quote));
        start.is_some_and(|start| start.is_empty() || start.ends_with([' ', '\n', '(', '[', ',', '=', '+']))
    };
    let is_format = after.split_once(['\'', '"']).is_some_and(|(_, rest)| rest.starts_with(".format("));
    let program = before.split_whitespace().rfind(|word| !word.starts_with(['-', '\'', '"']));
    before.ends_with(['%', '{', ')'])
        || before.trim_end_matches(|c: char| c.is_alphanumeric() || c == '_').ends_with('$')
        || before.trim_end_matches(char::is_alphabetic).ends_with('\\')
            && !before.ends_with("\\n")
            && !before.ends_with("\\t")
        || is_f_string('\'')
        || is_f_string('"')
        || is_format
        || program == Some("jq")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use worker::values::List;

    use super::{super::scripts, *};

    /// Returns the names of the variables with placeholders. The command is a script, and an empty name is an unnamed list.
    fn check(lists: &[&str], variable: &str, script: &str) -> anyhow::Result<Vec<String>> {
        let list = |name: &&str| List {
            name: (!name.is_empty()).then(|| (*name).to_owned()),
            values: vec!["1".to_owned(), "2".to_owned()],
            is_column: false,
        };
        let values = Values { lists: lists.iter().map(list).collect(), only: None };
        let command = ["sh", "-c", script].map(str::to_owned);
        let variables = BTreeMap::from([("V".to_owned(), variable.to_owned())]);
        let templates = templates(&command, &variables, &values);
        check_unreplaced(&command, &variables, &Worker::default(), &values)?;
        check_lists(&command, &templates, &scripts::of(&command, &[]), &values)?;
        Ok(templates.into_iter().map(|template| template.name).collect())
    }

    #[test]
    fn sweep_whose_values_never_arrive_is_refused() {
        for (lists, variable, script, expected) in [
            (&["lr", "seed"][..], "", "train {lr}", "the list 'seed'"),
            (&["lr", "seed"], "{lr}", "train", "the list 'seed'"),
            (&["lr", "lr"], "", "train {lr}", "several lists"),
            (&["lr", ""], "", "train {lr}", "values of --each"),
            (&["lr"], "", "train {#}", "the list 'lr'"),
            (&["lr"], "", "train;", "the list 'lr'"),
            (&["lr"], "", "train 2>&1 | tee log", "several programs"),
            (&["lr"], "", "cd a && train && echo done", "several programs"),
            (&["n"], "", "seq {n} | xargs -I{} echo {}", "write {=}"),
            (&["lr"], "", "train # slowly", "the list 'lr'"),
            (&["lr"], r#"{"a": {}}"#, "train;", "the list 'lr'"),
            (&["lr"], "", "train run{1}", "no placeholder {1}"),
            (&["a", "b"], "", "train {a} {b} {2/.}", "no placeholder {2/.}"),
            (&[""], "", "cp {} {//}", "no placeholder {//}"),
            (&["lr"], "{rate}", "train", "correct the variable V"),
            (&["lr"], "{1}", "train", "correct the variable V"),
        ] {
            let error = check(lists, variable, script).unwrap_err().to_string();
            assert!(error.contains(expected), "{script}: {error}");
        }
    }

    #[test]
    fn values_arrive_as_arguments_or_in_variables() {
        for (lists, variable, script, is_template) in [
            (&["lr", "seed"][..], "{asctime} {message}", "train", false),
            (&["lr", "seed"], "", "train {#} $TOMBOLO_VALUE", false),
            (&["lr", "seed"], "s{seed}", "train {lr}", true),
            (&["lr"], "{}", "train {lr}", false),
            (&["lr"], "", r"cd a && train 'b|c' d\; 2>&1", false),
            (&["n"], "", "seq {n} | xargs -I{=} echo {=}", false),
            (&["lr"], "{}", "train;", true),
            (&[""], "{}", "train {}", true),
            (&[], "{#}", "train", true),
            (&["a", "b"], "{=a}", r"grep -E 'x{2}[0-9]{1}\d{1} {3}' ${1} {=1} {}", true),
        ] {
            assert_eq!(check(lists, variable, script).unwrap().len(), usize::from(is_template), "{variable} {script}");
        }
    }

    #[test]
    fn separators_are_only_for_gnu_parallel() {
        let check = |command: &str| check_separators(&command.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert!(check("gzip {} ::: a b").is_err());
        assert!(check("gzip ::::+ list").is_err());
        assert!(check("/usr/bin/parallel gzip ::: a b").is_ok());
    }

    #[test]
    fn setup_has_no_placeholders() {
        let values = Values { lists: vec![List { values: vec!["a".to_owned()], ..List::default() }], only: None };
        let check = |setup: &str| {
            let worker = Worker { setup: Some(setup.to_owned()), ..Worker::default() };
            check_unreplaced(&[], &BTreeMap::new(), &worker, &values)
        };
        assert!(check("fetch {#}").is_err());
        assert_eq!(check("find -exec rm {} +").unwrap().len(), 1);
    }
}
