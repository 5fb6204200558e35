//! Makes the job for a task, or says why there can be none.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow, ensure};
use client::{
    jobs::{input::Sources, mounts::Mount},
    submission::{Gpus, Job, PackageChoice, SubmitOptions},
};
use kernel::Quantity;
use rear_proto::{
    pod::MAX_VOLUMES,
    tasks::{INPUT_FOLDER, JOB_FOLDER},
};

use crate::{
    folders::{Folders, Source},
    script::{self, RESULTS},
    task::{GPU_PARAMETER, Input, Task},
};

/// An input with this many bytes or files is mounted, so that providers keep it. Sending a smaller one again takes a few seconds at
/// most, and its copy can be changed.
const LARGE_BYTES: u64 = 8 << 20;
const MANY_FILES: u64 = 1000;
/// The worker needs two of a pod's volumes.
const MAX_MOUNTS: usize = MAX_VOLUMES - 2;
/// The worker shares the task's memory, which the engine doesn't know.
const LEAST_MEMORY: u64 = 256 << 20;
/// The name of the script in the working folder.
const SCRIPT: &str = "run";

/// What the user has chosen for all tasks.
pub struct Settings {
    pub folders: Folders,
    /// The space for what a task writes if it asks for none, besides the size of its inputs.
    pub disk: Quantity,
    /// The job that each task's job starts from, with the placement, the price and the like.
    pub job: Job,
    pub options: SubmitOptions,
}

/// Returns the job, and writes its script and its literal inputs to the empty folder `scratch`.
pub(crate) fn of(task: &Task, settings: &Settings, scratch: &Path) -> anyhow::Result<Job> {
    let image = supported_image(task)?;
    for output in &task.outputs {
        settings.folders.destination(&output.url)?;
    }

    let mut copies = BTreeMap::new();
    let mut found = Vec::new();
    let mut copied = 0;
    for (index, (path, input)) in distinct_inputs(task)?.into_iter().enumerate() {
        // The client splits `SOURCE:NAME` where a file exists, and none can have the new id in its name.
        let name = format!("{}-{index}", task.id);
        if let Some(url) = input.source() {
            found.push((path, name, settings.folders.source(url)?));
        } else {
            let content = input.content.as_deref().unwrap_or_default();
            write(&scratch.join(&name), content)?;
            copied += content.len() as u64;
            copies.insert(path, name);
        }
    }

    found.sort_by_key(|(_, _, source)| Reverse(source.bytes));
    let mut paths = vec![scratch.to_owned()];
    let mut mounts = Vec::new();
    let mut mounted = 0;
    for (path, name, source) in found {
        if mounts.len() < MAX_MOUNTS
            && let Some(mount) = mount(task, &path, &source)
        {
            mounts.push(mount);
            mounted = source.bytes.saturating_add(mounted);
        } else {
            let mut written = source.path.into_os_string();
            written.push(format!(":{name}"));
            paths.push(written.into());
            copied = source.bytes.saturating_add(copied);
            copies.insert(path, name);
        }
    }
    write(&scratch.join(SCRIPT), &script::of(task, &copies))?;

    let resources = &task.resources;
    let by_default = settings.disk.to_units().saturating_add(copied).saturating_add(mounted);
    let written = bytes(resources.disk_gb).unwrap_or(by_default);
    let gpus = resources.backend_parameters.get(GPU_PARAMETER).map(|count| count.parse::<Quantity>()).transpose()?;
    Ok(Job {
        command: vec!["/bin/sh".to_owned(), SCRIPT.to_owned()],
        name: Some(task.id.clone()),
        image: Some(image.to_owned()),
        // No other user could create the task's paths.
        runs_as_root: true,
        packages: PackageChoice::None,
        sources: Sources { paths, follow_links: true, whole_folders: true },
        mounts,
        out: vec![format!("{RESULTS}/").parse().map_err(|why| anyhow!("{why}"))?],
        cpu: resources.cpu_cores.filter(|cores| *cores > 0).map(|cores| Quantity::units(cores.into())),
        memory: bytes(resources.ram_gb).map(|bytes| Quantity::bytes(bytes.max(LEAST_MEMORY))),
        gpus: Gpus::Amount(gpus.unwrap_or(Quantity::ZERO)),
        // The script copies both.
        disk: Some(Quantity::bytes(written.saturating_add(copied).saturating_mul(2))),
        ..settings.job.clone()
    })
}

/// Returns the image of a task that a single container can run.
fn supported_image(task: &Task) -> anyhow::Result<&str> {
    let image = &task.executors.first().context("the task has no executors")?.image;
    ensure!(
        task.executors.iter().all(|executor| executor.image == *image),
        "executors with different images aren't supported: make a task of each"
    );
    ensure!(task.resources.zones.is_empty(), "zones aren't supported: pass --where to `tombolo tes` instead");
    for path in container_paths(task) {
        let is_reserved = [JOB_FOLDER, INPUT_FOLDER].iter().any(|own| path.starts_with(own));
        ensure!(!is_reserved, "{} is for the job's own files: use another path in the container", path.display());
    }
    Ok(image)
}

fn container_paths(task: &Task) -> impl Iterator<Item = &Path> {
    task.inputs.iter().map(|input| Path::new(&input.path)).chain(written_paths(task))
}

/// Returns the paths in the container at which the task may write.
fn written_paths(task: &Task) -> impl Iterator<Item = &Path> {
    let outputs = task.outputs.iter().map(|output| &output.path);
    let of_executors = task.executors.iter().flat_map(|one| [&one.workdir, &one.stdout, &one.stderr]).flatten();
    outputs.chain(&task.volumes).chain(of_executors).map(Path::new)
}

/// Returns the inputs by their paths. Cromwell repeats a file that a call gets twice.
fn distinct_inputs(task: &Task) -> anyhow::Result<BTreeMap<PathBuf, &Input>> {
    let mut inputs = BTreeMap::new();
    for input in &task.inputs {
        let earlier = inputs.insert(PathBuf::from_iter(Path::new(&input.path).components()), input);
        let is_same = |earlier: &Input| earlier.source() == input.source() && earlier.content == input.content;
        ensure!(earlier.is_none_or(is_same), "two inputs have the path {}: give each its own", input.path);
    }
    Ok(inputs)
}

/// Returns the mount for a large input, unless the task is to write there, or a mount can't have its paths.
fn mount(task: &Task, path: &Path, source: &Source) -> Option<Mount> {
    if source.bytes < LARGE_BYTES && source.files < MANY_FILES {
        return None;
    }
    let is_written = written_paths(task).any(|other| other.starts_with(path));
    let mut inputs = task.inputs.iter().map(|input| Path::new(&input.path));
    let is_nested = inputs.any(|other| other != path && (other.starts_with(path) || path.starts_with(other)));
    let target = path.to_str().filter(|target| !is_written && !is_nested && !target.contains(':'))?;
    Some(Mount::local(target.to_owned(), source.path.to_str()?.to_owned()))
}

/// Returns an amount that isn't zero. Both Cromwell and Nextflow mean 2³⁰ bytes by a gigabyte.
fn bytes(gigabytes: Option<f64>) -> Option<u64> {
    gigabytes.map(|amount| ((amount * 1024.0).ceil() as u64) << 20).filter(|bytes| *bytes > 0)
}

fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    fs::write(path, text).with_context(|| format!("cannot write {}: free space, or set TMPDIR", path.display()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::{Value, json};

    use super::*;

    fn job_for(folder: &Path, mut task: Value) -> anyhow::Result<Job> {
        task.as_object_mut().unwrap().entry("executors").or_insert(json!([{"image": "a", "command": ["b"]}]));
        let settings = Settings {
            folders: Folders::new(&[folder.to_owned()], &[]).unwrap(),
            disk: Quantity::bytes(1 << 30),
            job: Job::new(Vec::new()),
            options: SubmitOptions::default(),
        };
        of(&serde_json::from_value(task).unwrap(), &settings, tempfile::tempdir().unwrap().path())
    }

    #[test]
    fn resources_become_those_of_the_job() {
        let folder = tempfile::tempdir().unwrap();
        let resources =
            json!({"cpu_cores": 3, "ram_gb": 1.5, "disk_gb": 4, "backend_parameters": {"gpuCount": "0.25"}});
        let job = job_for(folder.path(), json!({"resources": resources})).unwrap();
        assert_eq!(job.cpu, Some(Quantity::units(3)));
        assert_eq!(job.memory, Some(Quantity::bytes(1536 << 20)));
        assert_eq!(job.disk, Some(Quantity::bytes(8 << 30)));
        assert_eq!(job.gpus, Gpus::Amount(Quantity::millis(250)));

        let job = job_for(folder.path(), json!({"resources": {"cpu_cores": 0, "ram_gb": 0, "disk_gb": 0}})).unwrap();
        assert_eq!((job.cpu, job.memory, job.disk), (None, None, Some(Quantity::bytes(2 << 30))));
    }

    #[test]
    fn large_inputs_are_mounted_unless_the_task_writes_there() {
        let folder = tempfile::tempdir().unwrap();
        let large = folder.path().join("large");
        fs::File::create(&large).unwrap().set_len(LARGE_BYTES).unwrap();
        let mounts = |paths: &[String], outputs: Value| {
            let inputs: Vec<_> = paths.iter().map(|path| json!({"url": large, "path": path})).collect();
            job_for(folder.path(), json!({"inputs": inputs, "outputs": outputs})).unwrap().mounts.len()
        };
        assert_eq!(mounts(&["/a".into(), "/./a".into()], json!([])), 1);
        assert_eq!(mounts(&["/a".into()], json!([{"url": large, "path": "/a"}])), 0);
        assert_eq!(mounts(&["/a:b".into()], json!([])), 0);
        assert_eq!(mounts(&Vec::from_iter((0..100).map(|number| format!("/{number}"))), json!([])), MAX_MOUNTS);
    }

    #[test]
    fn what_no_job_can_do_is_refused_by_name() {
        let folder = tempfile::tempdir().unwrap();
        for (task, reason) in [
            (json!({"executors": [{"image": "a", "command": ["b"]}, {"image": "c", "command": ["b"]}]}), "images"),
            (json!({"resources": {"zones": ["a"]}}), "zones"),
            (json!({"volumes": ["/job/a"]}), "/job/a"),
            (json!({"inputs": [{"path": "/a", "content": "1"}, {"path": "/a", "content": "2"}]}), "two inputs"),
            (json!({"inputs": [{"path": "/a", "url": "s3://bucket/a"}]}), "s3://"),
            (json!({"outputs": [{"path": "/a", "url": "/elsewhere"}]}), "may not write"),
        ] {
            let error = job_for(folder.path(), task).unwrap_err().to_string();
            assert!(error.contains(reason), "{reason}: {error}");
        }
    }
}
