//! Runs the container of `submit --image` as the only service of a compose file, if it has options that an intent file lacks.

use std::path::PathBuf;

use anyhow::{Context as _, bail};
use compose::Project;
use documents::{Described, Origin};
use kernel::Quantity;
use manifests::{InvalidManifests, Note};
use orchestrator::{
    intent::{COMPOSE_VOLUME, Intent, PERMITTED_HOSTS},
    local_images::Source,
};
use serde_json::{Value, json};

use super::{Document, ImageArgs, PortOption};
use crate::cli::workloads::submit::{compose::convert, docker_options::option_of};

/// Returns the compose file that has the settings of a document, and the options of `docker run`.
pub(super) fn file(args: &ImageArgs, document: &Document) -> Value {
    let [workload] = &document.spec.workloads;
    let mut service = args.docker.0.clone();
    service["image"] = json!(args.image);
    service["command"] = json!(workload.args);
    service["environment"] = json!(workload.env);
    service["ports"] = args.port.iter().map(mapping).collect();
    service["scale"] = json!(args.replicas);
    service["mem_limit"] = size(args.memory);
    service["gpus"] = match args.gpu {
        Some(client::submission::Gpus::All) => json!("all"),
        _ => json!(workload.resources.gpu.filter(|count| *count > 0)),
    };
    let cores = json!(workload.resources.cpu.to_millis() as f64 / 1000.0);
    if workload.burstable {
        service["deploy"] = json!({ "resources": { "reservations": { "cpus": cores } } });
    } else {
        service["cpus"] = cores;
    }
    let mut file = json!({
        "name": document.metadata.name,
        "volumes": named_volumes(&service),
        "services": { &workload.name: service },
        "x-tombolo": {
            "size": size(volume_size(args)),
            "disk": size(args.disk),
            "ephemeral": args.ephemeral,
            "where": document.spec.place,
            "price": document.spec.price,
        },
    });
    if workload.reach != [PERMITTED_HOSTS] {
        file["x-tombolo"]["reach"] = json!(workload.reach);
    }
    tidy(&mut file);
    file
}

/// Converts the file, with messages that speak of options. `plain` is the intent without the options of `docker run`.
pub(super) fn read(
    args: &ImageArgs,
    file: &Value,
    plain: Intent,
    mut allowed: Vec<PathBuf>,
) -> anyhow::Result<Described> {
    let name = plain.name;
    if let Some(Source::Archive(path)) = args.image.as_deref().map(Source::of) {
        allowed.push(std::path::absolute(path)?);
    }
    let folder = std::env::current_dir().context("cannot find the current folder")?;
    let project = Project::new(vec![(PathBuf::new(), file.to_string())], Some(folder));
    let project = Project { name: Some(name.clone()), allowed, is_from_options: true, ..project };
    let mut described = match convert(&project) {
        Ok(described) => Described { origin: Origin::Intent, ..described },
        Err(error) => {
            let InvalidManifests(problems) = error.downcast()?;
            let texts: Vec<_> = problems.into_iter().map(|problem| for_options(problem).to_string()).collect();
            bail!("{}", texts.join("; "));
        }
    };
    // The defaults and the ports of `submit --image` stay the same, and need no notes.
    described.notes.retain(|note| {
        let is_general = note.path.is_empty() && [&*name, "application", "ports"].contains(&&*note.object);
        !is_general && !note.path.starts_with("ports")
    });
    let mut notes: Vec<_> = described.notes.into_iter().map(for_options).collect();
    for (component, plain) in described.intent.workloads.iter_mut().zip(plain.workloads) {
        component.workload.ports = plain.workload.ports;
        component.local = plain.local;
        component.port_sources.clear();
        if component.workload.declares_volumes() {
            let size = volume_size(args);
            let text = format!(
                "each volume belongs to this workload, and holds up to {size} (see --volume-size); `tombolo cp` copies \
                 files in and out"
            );
            notes.push(note("--volume", text));
        }
        let memory = component.workload.resources.memory;
        if memory > args.memory {
            notes.push(note("--memory", format!("raised to {memory}, to make room for --shm-size and --tmpfs")));
        }
    }
    if args.docker.0.get("tty").is_some() && !args.detach {
        notes.push(note("--tty", format!("no terminal is attached: for a shell, run `tombolo exec {name} -- sh`")));
    }
    Ok(Described { notes, ..described })
}

/// Makes a message about a key of the service one about the option that has set it.
fn for_options(message: Note) -> Note {
    match option_of(&message.path) {
        Some(option) => note(option, message.text),
        None => message,
    }
}

fn note(option: &str, text: String) -> Note {
    Note { object: option.to_owned(), path: String::new(), text }
}

fn volume_size(args: &ImageArgs) -> Quantity {
    args.volume_size.unwrap_or(Quantity::bytes(COMPOSE_VOLUME))
}

/// Writes a size for Compose, which has no units for powers of ten.
fn size(size: Quantity) -> Value {
    let bytes = size.to_units();
    if bytes.is_multiple_of(1 << 20) { format!("{}m", bytes >> 20).into() } else { bytes.into() }
}

fn mapping(PortOption { port, local, protocol }: &PortOption) -> String {
    let local = local.map_or(String::new(), |local| format!("{local}:"));
    format!("{local}{port}/{}", protocol.unwrap_or("tcp"))
}

/// Declares the volumes that a service mounts by name, as a compose file must.
fn named_volumes(service: &Value) -> Value {
    let mut volumes = json!({});
    for mount in service["volumes"].as_array().into_iter().flatten() {
        let source = match mount.as_str() {
            Some(short) => short.split_once(':').map(|(source, _)| source),
            None => mount["source"].as_str().filter(|_| mount["type"] == "volume"),
        };
        if let Some(name) = source.filter(|source| !source.starts_with(['.', '~']) && !source.contains('/')) {
            volumes[name] = json!({ "driver": "local" });
        }
    }
    volumes
}

/// Removes the keys that are empty, and escapes `$`: the shell has already replaced the variables that the user means.
fn tidy(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.replace('$', "$$"),
        Value::Array(items) => items.iter_mut().for_each(tidy),
        Value::Object(entries) => {
            entries.retain(|_, entry| ![json!(null), json!([]), json!({})].contains(entry));
            entries.values_mut().for_each(tidy);
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
