//! Reads a new task, and refuses a malformed one. Whether its files and its image can be had only shows when it is submitted.

use std::path::{Component, Path};

use anyhow::{Context as _, bail, ensure};
use client::text::listed;
use kernel::Quantity;
use serde_json::Value;

use crate::task::{Executor, GPU_PARAMETER, Output, Resources, Task, TaskLog, remove_nulls};

/// The fields that the server sets. Generated clients send defaults for them.
const READ_ONLY: [&str; 4] = ["id", "state", "logs", "creation_time"];
/// The most bytes of a path, as in Linux.
const MAX_PATH: usize = 4096;
/// The most bytes of a task's name and tags together, which stay in memory.
const MAX_LABELS: usize = 16 << 10;
/// More than any machine has, and far from an overflow.
const MAX_GIGABYTES: f64 = 1e6;

/// Returns the task in the body of a request.
pub(crate) fn parse(body: &[u8]) -> anyhow::Result<Task> {
    let mut value: Value = serde_json::from_slice(body).context("the body is not JSON")?;
    remove_nulls(&mut value);
    let fields = value.as_object_mut().context("the body is not a task: send a JSON object")?;
    fields.retain(|name, _| !READ_ONLY.contains(&name.as_str()));
    let mut task: Task = serde_path_to_error::deserialize(value).context("the body is not a task")?;

    let tags: usize = task.tags.iter().map(|(key, value)| key.len() + value.len()).sum();
    let labels = tags + task.name.as_ref().map_or(0, String::len);
    ensure!(labels <= MAX_LABELS, "the name and the tags have more than {MAX_LABELS} bytes: shorten them");
    ensure!(!task.executors.is_empty(), "the task has no executors: give it at least one");
    task.executors.iter().try_for_each(check_executor)?;
    task.executor_paths().chain(&task.volumes).try_for_each(|path| check_path(path))?;
    for input in &task.inputs {
        check_file_path(&input.path)?;
        ensure!(input.source().is_some() || input.content.is_some(), "the input {} needs a url or content", input.path);
    }
    task.outputs.iter().try_for_each(check_output)?;

    let warnings = read_resources(&mut task.resources)?;
    task.logs = vec![TaskLog::default()];
    task.note(warnings);
    Ok(task)
}

fn check_executor(executor: &Executor) -> anyhow::Result<()> {
    ensure!(!executor.image.is_empty(), "an executor has no image: name one");
    ensure!(!executor.command.is_empty(), "an executor has an empty command: name its program");
    let mut texts = executor.command.iter().chain(executor.env.values());
    ensure!(texts.all(|text| !text.contains('\0')), "a command or a variable has a zero byte: remove it");
    for name in executor.env.keys() {
        let has_first_letter = name.starts_with(|letter: char| !letter.is_ascii_digit());
        ensure!(
            has_first_letter && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_'),
            "cannot set the variable '{name}': use letters, digits and underscores, and don't start with a digit"
        );
    }
    Ok(())
}

fn check_output(output: &Output) -> anyhow::Result<()> {
    let path = &output.path;
    check_file_path(path)?;
    ensure!(!output.url.is_empty(), "the output {path} needs a url");
    let Some((pattern, prefix)) = output.wildcards() else {
        // A bracket alone is more likely to be part of a name.
        ensure!(!path.contains(['*', '?']), "the output {path} has wildcards, so it needs a path_prefix");
        return Ok(());
    };
    ensure!(
        pattern.folder().starts_with(prefix),
        "the path_prefix of the output {path} must be a folder before its first wildcard"
    );
    let has_class = path.split("[:").skip(1).any(|rest| rest.contains(":]"));
    ensure!(!has_class, "the output {path} has a class of characters: list them instead, as in [0-9]");
    Ok(())
}

fn check_file_path(path: &str) -> anyhow::Result<()> {
    check_path(path)?;
    ensure!(Path::new(path).parent().is_some(), "an input or an output can't be '/': name a folder below it");
    Ok(())
}

/// Checks a path in the container.
fn check_path(path: &str) -> anyhow::Result<()> {
    ensure!(path.len() <= MAX_PATH, "a path has more than {MAX_PATH} bytes: shorten it");
    let goes_up = Path::new(path).components().any(|part| part == Component::ParentDir);
    if !path.starts_with('/') || goes_up || path.contains('\0') {
        bail!("'{}' is not valid in the container: use an absolute path without '..'", path.escape_debug());
    }
    Ok(())
}

/// Checks the resources, and removes unknown backend parameters. Returns a warning if there were any.
fn read_resources(resources: &mut Resources) -> anyhow::Result<Vec<String>> {
    for (field, amount) in [("ram_gb", resources.ram_gb), ("disk_gb", resources.disk_gb)] {
        let is_valid = amount.is_none_or(|amount| (0.0..=MAX_GIGABYTES).contains(&amount));
        ensure!(is_valid, "resources.{field} must be a number from 0 to {MAX_GIGABYTES}");
    }

    let mut unknown = Vec::new();
    for (key, value) in std::mem::take(&mut resources.backend_parameters) {
        if key.eq_ignore_ascii_case(GPU_PARAMETER) {
            ensure!(value.parse::<Quantity>().is_ok(), "{key} must be a number of GPUs, such as 1 or 0.25");
            resources.backend_parameters.insert(GPU_PARAMETER.to_owned(), value);
        } else {
            unknown.push(key);
        }
    }
    if unknown.is_empty() {
        return Ok(Vec::new());
    }
    let unknown = listed(&unknown);
    ensure!(
        !resources.backend_parameters_strict,
        "unsupported backend parameters ({unknown}): only use {GPU_PARAMETER}, or unset backend_parameters_strict"
    );
    Ok(vec![format!("ignored unsupported backend parameters: {unknown}")])
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    /// Reads a task with these fields besides a valid executor.
    fn parse_with(mut fields: Value) -> anyhow::Result<Task> {
        fields.as_object_mut().unwrap().entry("executors").or_insert(json!([{"image": "a", "command": ["b"]}]));
        parse(fields.to_string().as_bytes())
    }

    #[test]
    fn nulls_and_the_fields_of_the_server_are_ignored() {
        let parameters = json!({"GPUCOUNT": "0.25", "other": "x", "unset": null});
        let fields = json!({
            "id": 7, "state": "COMPLETE", "inputs": null, "tags": {"parent": null, "own": "1"},
            "resources": {"backend_parameters": parameters},
        });
        let task = parse_with(fields).unwrap();
        assert!(!task.state.has_ended());
        assert_eq!(json!(task.tags), json!({"own": "1"}));
        assert_eq!(json!(task.resources.backend_parameters), json!({"gpuCount": "0.25"}));
        assert_eq!(json!(task.logs[0].system_logs), json!(["ignored unsupported backend parameters: other"]));
    }

    #[test]
    fn malformed_tasks_are_refused_by_name() {
        let output =
            |path: &str, prefix: &str| json!({"outputs": [{"url": "/u", "path": path, "path_prefix": prefix}]});
        for (fields, reason) in [
            (json!({"executors": []}), "no executors"),
            (json!({"executors": [{"image": "a"}]}), "command"),
            (json!({"executors": [{"image": "a", "command": []}]}), "empty command"),
            (json!({"executors": [{"image": "a", "command": ["\0"]}]}), "zero byte"),
            (json!({"executors": [{"image": "a", "command": ["b"], "env": {"a;b": ""}}]}), "a;b"),
            (json!({"executors": [{"image": "a", "command": ["b"], "stdout": "out"}]}), "absolute"),
            (json!({"inputs": [{"path": "/a"}]}), "url or content"),
            (json!({"inputs": [{"path": "/a/../b", "content": ""}]}), "without '..'"),
            (json!({"inputs": [{"path": "/a", "url": "/a", "type": "LINK"}]}), "inputs[0].type"),
            (output("/", ""), "can't be '/'"),
            (output("/a/*", ""), "needs a path_prefix"),
            (output("/a/*", "/b"), "before its first wildcard"),
            (output("/a/[[:digit:]]", "/a"), "class"),
            (json!({"resources": {"cpu_cores": -1}}), "resources.cpu_cores"),
            (json!({"resources": {"ram_gb": 1e30}}), "ram_gb"),
            (json!({"resources": {"backend_parameters": {"gpuCount": "many"}}}), "gpuCount"),
            (json!({"resources": {"backend_parameters": {"vm": "a"}, "backend_parameters_strict": true}}), "(vm)"),
            (json!({"name": "n".repeat(MAX_LABELS + 1)}), "shorten"),
        ] {
            let error = format!("{:#}", parse_with(fields).unwrap_err());
            assert!(error.contains(reason), "{reason}: {error}");
        }
        for body in ["", "[]", "{", &"[".repeat(100_000)] {
            assert!(parse(body.as_bytes()).is_err());
        }
    }
}
