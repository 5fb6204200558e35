//! `record.yaml`: writes a job as an intent file, without its variables.

use std::{collections::BTreeMap, path::Path};

use daemon_schema::{JobOrigin, JobRecord, RecordStatus, ValueList};
use intent::{Image, Intent, OutKind, Workload};
use kernel::Digest;
use rear_proto::{
    library::Reference,
    pod::{self, VolumeSource},
};
use serde_json::{Map, Value, json};
use worker::values::{List, Values};

/// The record of a sweep, beside its table.
pub const RECORD: &str = "record.yaml";
/// Shorter contents may be a password, whose plain digest anybody could look up.
const SHORT: u64 = 1 << 10;

/// Returns the contents of [`RECORD`].
///
/// # Errors
/// If a text can't be written as YAML.
pub fn record_text(record: &JobRecord) -> anyhow::Result<String> {
    let yaml = serde_saphyr::to_string(record)?;
    Ok(format!("# To run this job again, pass this file to `tombolo job rerun` in its project's folder.\n{yaml}"))
}

/// Returns the digest of so many bytes as a record has it.
pub fn digest_text(digest: Digest, size: u64, salt: &str) -> String {
    if size < SHORT {
        format!("salted:{}", Digest::of(format!("{salt}{digest}").as_bytes()))
    } else {
        format!("sha256:{digest}")
    }
}

/// Returns what a record has in place of a digest for a symbolic link.
pub fn symlink_text(target: &Path) -> String {
    format!("link:{}", name_text(target))
}

/// Returns a file's name as a record has it. A byte that isn't UTF-8 becomes an escape such as `\xE4`, so that names stay distinct.
pub fn name_text(name: &Path) -> String {
    let mut text = String::new();
    for chunk in name.as_os_str().as_encoded_bytes().utf8_chunks() {
        text += &chunk.valid().replace(r"\x", r"\x5Cx");
        text.extend(chunk.invalid().iter().map(|byte| format!(r"\x{byte:02X}")));
    }
    text
}

/// Returns the values of a job's tasks.
pub fn recorded_values(status: &RecordStatus) -> Values {
    let lists = status.values.iter().cloned();
    let lists = lists.map(|ValueList { name, values, is_column }| List { name, values, is_column });
    Values { lists: lists.collect(), only: status.task.zip(status.of_tasks) }
}

/// Returns the `spec` of an intent file with the job alone. `sources` are those of its current input. It still has the
/// secrets of the command.
pub fn spec(intent: &Intent, origin: Option<&JobOrigin>, sources: &[String]) -> Option<Value> {
    let (component, tasks) = intent.job()?;
    let workload = &component.workload;
    let worker = tasks.worker.clone().unwrap_or_default();
    let each = origin.map(|origin| &origin.each).filter(|each| !each.is_empty());
    let (files, out): (Vec<_>, Vec<_>) = worker.out.iter().partition(|out| out.kind == OutKind::File);
    let resources = workload.resources;
    let mut fields = json!({
        "name": workload.name,
        "args": workload.args,
        "in": sources,
        "out": Vec::from_iter(out.iter().map(ToString::to_string)),
        "outFile": Vec::from_iter(files.iter().map(|file| &file.path)),
        "setup": worker.setup,
        "reach": workload.reach,
        "wall": workload.wall,
        "resources": {
            "cpu": resources.cpu,
            "memory": resources.memory,
            "storage": resources.storage,
            "gpu": Some(resources.gpu).filter(|gpu| !gpu.is_zero()),
        },
        "tasks": {
            "count": (tasks.is_sweep() && each.is_none()).then_some(tasks.count),
            "each": each,
            "atOnce": tasks.is_sweep().then_some(component.replicas),
            // Without any field of `tasks`, the workload would be no job.
            "retries": workload.retries.unwrap_or(0),
            "maxFailures": tasks.max_failures,
            "resume": worker.resume,
            "sharedFolder": worker.shared_folder,
            "scatter": worker.scatter,
        },
    });

    let mut mounts = Vec::new();
    match &workload.image {
        Image::Wasm { mounts: own, .. } => mounts.extend(own),
        Image::Oci(_) => {}
        Image::Pod(pod) => {
            let container = pod.containers.first()?;
            fields["command"] = json!(container.command);
            fields["args"] = json!(container.args);
            for mount in &container.mounts {
                let volume = pod.volumes.iter().find(|volume| volume.name == mount.volume);
                if let Some(VolumeSource::Library { reference }) = volume.map(|volume| &volume.source) {
                    mounts.push((&mount.path, reference));
                }
            }
        }
    }
    // The origin lists the files of local folders. Their references mean nothing on another node.
    let is_local = |text: &str| text.parse::<Reference>().is_ok_and(|found| found.item.local_folder().is_some());
    mounts.retain(|(_, reference)| origin.is_none() || !is_local(reference));
    fields["mounts"] = Map::from_iter(mounts.into_iter().map(|(path, text)| (path.clone(), json!(text)))).into();
    let key = if matches!(workload.image, Image::Wasm { .. }) { "wasm" } else { "image" };
    fields[key] = json!(origin.map_or_else(|| program(intent), |origin| origin.program.clone()));

    Some(without_defaults(json!({
        "workloads": [without_defaults(fields)],
        "where": intent.place,
        "price": intent.ceiling.map(|ceiling| ceiling.to_string()),
        "priority": Some(intent.priority).filter(|priority| !priority.is_normal()),
        "wait": intent.wait,
        "away": intent.away,
        "notify": intent.notify,
    })))
}

/// Returns the reference of a job's image, or the digest of its component.
pub fn program(intent: &Intent) -> String {
    match intent.job().map(|(component, _)| &component.workload.image) {
        Some(Image::Wasm { digest, .. }) => format!("sha256:{digest}"),
        Some(Image::Oci(reference)) => reference.clone(),
        Some(Image::Pod(pod)) => pod.containers.first().map(|container| container.image.clone()).unwrap_or_default(),
        None => String::new(),
    }
}

/// Returns the variables of a workload as its program gets them. Those whose values only the provider knows are empty.
pub fn variables(workload: &Workload) -> BTreeMap<String, String> {
    let mut workload = workload.clone();
    let Some(pod) = workload.make_pod() else { return workload.env };
    let mut variables = BTreeMap::new();
    for variable in pod.containers.iter().flat_map(|container| &container.env) {
        let value = if let pod::Value::Text(text) = &variable.value { text.replace("$$", "$") } else { String::new() };
        variables.insert(variable.name.clone(), value);
    }
    variables
}

/// Removes the fields that are empty or false.
fn without_defaults(value: Value) -> Value {
    let Value::Object(fields) = value else { return value };
    let defaults = [Value::Null, json!(false), json!([]), json!({})];
    let fields = fields.into_iter().map(|(name, field)| (name, without_defaults(field)));
    fields.filter(|(_, field)| !defaults.contains(field)).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use intent::parse;

    use super::*;

    fn intent(spec: &Value) -> Intent {
        let file = json!({ "apiVersion": "tombolo/v1", "kind": "Intent", "metadata": { "name": "a" }, "spec": spec });
        parse::parse(&file.to_string()).unwrap().resolve(|path| Err(path.to_owned())).unwrap()
    }

    #[test]
    fn different_names_have_different_texts() {
        let text =
            |name: &[u8]| name_text(Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(name)));
        assert_eq!(text("a/mäller\\b".as_bytes()), "a/mäller\\b");
        assert_eq!(text(b"m\xe4ller"), r"m\xE4ller");
        assert_eq!(text(b"m\xfcller"), r"m\xFCller");
        assert_eq!(text(br"m\xE4ller"), r"m\x5CxE4ller");
    }

    #[test]
    fn spec_is_an_intent_file_that_means_the_same_job() {
        let job = intent(&json!({
            "priority": "low", "wait": "2h", "notify": "end", "price": "0.5EUR/h",
            "where": { "domains": ["ben"], "gpu": "gpu-memory>=24Gi" },
            "workloads": [{
                "name": "a", "image": "python:3.13", "command": ["echo", "$$x", "", "1"], "out": ["a/", "b:c"],
                "outFile": "OUT", "setup": "true", "wall": "1h", "reach": ["pypi.org"],
                "mounts": { "/data": "data:imagenet" },
                "tasks": { "count": 5, "atOnce": 2, "retries": 1, "maxFailures": 0, "sharedFolder": true },
                "resources": { "cpu": "0.5", "memory": "1Gi", "storage": "3Gi", "gpu": 1 },
            }],
        }));
        assert_eq!(intent(&spec(&job, None, &[]).unwrap()), job);
    }

    #[test]
    fn spec_tells_a_sweep_of_one_task_from_a_plain_job() {
        for tasks in [json!({ "count": 1, "retries": 0 }), json!({ "retries": 0 })] {
            let resources = json!({ "cpu": 1, "memory": "1Gi", "storage": "1Gi" });
            let workload = json!({ "name": "a", "image": "box", "tasks": tasks, "resources": resources });
            let job = intent(&json!({ "workloads": [workload] }));
            assert_eq!(intent(&spec(&job, None, &[]).unwrap()), job);
        }
    }
}
