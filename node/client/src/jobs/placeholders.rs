//! Finds the texts in a job that look like placeholders, but that no task replaces.

use std::collections::BTreeSet;

use orchestrator::intent::Component;
use rear_proto::pod::Value;
use worker::{
    command::{Task, names},
    values::Values,
};

use super::columns;

/// Returns notes on texts that look like placeholders, but aren't replaced.
pub(super) fn unreplaced(component: &Component, values: &Values) -> Vec<String> {
    let task = Task { number: 1, values: values.of(1) };
    let command = component.command();
    let listed = |names: BTreeSet<&str>| names.iter().map(|name| format!("{{{name}}}")).collect::<Vec<_>>().join(", ");
    let mut notes = Vec::new();
    let unknown =
        command.iter().flat_map(|word| names(word)).filter(|name| is_of_gnu_parallel(name) && !task.knows(name));
    let unknown = listed(unknown.collect());
    if !unknown.is_empty() {
        let known = ["", "#"].into_iter().chain(values.lists.iter().filter_map(|list| list.name.as_deref()));
        let known = listed(known.filter(|name| task.knows(name)).collect());
        notes.push(format!("unknown placeholders are left as text: {unknown}; this job has {known}"));
    }
    let mut workload = component.workload.clone();
    let variables =
        workload.make_pod().into_iter().flat_map(|pod| &pod.containers).flat_map(|container| &container.env);
    let mut others: Vec<_> = variables
        .filter_map(
            |variable| if let Value::Text(text) = &variable.value { Some((&*variable.name, text)) } else { None },
        )
        .collect();
    for worker in component.tasks.iter().flat_map(|tasks| &tasks.worker) {
        others.extend(worker.setup.iter().map(|setup| ("--setup", setup)));
        others.extend(worker.out.iter().map(|out| ("--out-file", &out.path)));
    }
    for (place, text) in others {
        if let Some(name) = names(text).find(|name| task.knows(name)) {
            notes.push(format!("{{{name}}} in {place} is left as text: placeholders only work in the command"));
        }
    }
    notes
}

/// Returns whether a text in braces looks like a placeholder of GNU parallel, such as `{1}` or `{//}`.
fn is_of_gnu_parallel(text: &str) -> bool {
    !text.contains("..") && text.chars().all(|c| c.is_ascii_digit() || "./%".contains(c))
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

/// Returns whether the braces between two texts belong to another language, as in `${x}`, `%{x}`, `{{x}}` and `f'{x}'`.
fn is_in_code(before: &str, after: &str) -> bool {
    let is_f_string = |quote: char| {
        let start = before.trim_end_matches(|c| c != quote).trim_end_matches([quote, '\\']);
        let start = start.strip_suffix('f').filter(|_| before.contains(quote));
        start.is_some_and(|start| start.is_empty() || start.ends_with([' ', '\n', '(', '[', ',', '=', '+']))
    };
    let is_format = after.split_once(['\'', '"']).is_some_and(|(_, rest)| rest.starts_with(".format("));
    let program = before.split_whitespace().rfind(|word| !word.starts_with(['-', '\'', '"']));
    before.ends_with(['%', '{', ')'])
        || before.trim_end_matches(|c: char| c.is_alphanumeric() || c == '_').ends_with('$')
        || is_f_string('\'')
        || is_f_string('"')
        || is_format
        || program == Some("jq")
}
