//! Specifications for tests of drivers.

use std::time::Duration;

use kernel::{Quantity, Resources};
use rear_proto::pod::{
    Check, Container, File, Mount, NODE_VARIABLE, Pod, PreStop, Probe, Sudo, Ulimits, Value, Variable, Volume,
    VolumeSource,
};

use super::{Place, PodSpec, Pull};
use crate::data::PodOptions;
use crate::spec::{Limits, Restart};

/// Returns a replica `web-1` of a pod.
pub fn sample(pod: Pod) -> PodSpec {
    PodSpec {
        id: "contract/web-1".to_owned(),
        name: "web-1".to_owned(),
        pod,
        bundle: None,
        is_foreign: false,
        pull: Pull::IfMissing,
        local_images: Vec::new(),
        ports: vec![80],
        limits: Limits { memory_bytes: 64 << 20, cpu_millis: 500, storage_bytes: 0, wall: None },
        within: Resources::default(),
        restart: Restart::Always,
        node_name: "alpha".to_owned(),
        reach: Vec::new(),
        oci_runtime: None,
        place: Place::default(),
        options: PodOptions::default(),
    }
}

/// Returns a replica that has ulimits and forbids `sudo`, after its provider has added variables. It comes first with fields, and
/// then as version 0.5 had it.
pub fn samples_with_ulimits() -> [PodSpec; 2] {
    let limits = "core=-1:-1,nofile=1024:2048";
    let text = |text: &str| Value::Text(text.to_owned());
    let env = [
        ("SERVICE_BINDING_ROOT", text("/bindings")),
        (NODE_VARIABLE, Value::NodeName),
        ("TOMBOLO_ULIMITS", text(limits)),
        ("MODE", text("fast")),
    ];
    let env = env.map(|(name, value)| Variable { name: name.to_owned(), value }).into();
    let mut stored = Container { name: "web".to_owned(), env, ..Container::default() };
    let mut typed = Container { sudo: Sudo::Forbidden, ulimits: Ulimits::parse(limits), ..stored.clone() };
    typed.env.remove(2);
    stored.drop_capabilities.push("NEW_PRIVILEGES".to_owned());
    [typed, stored].map(|container| sample(Pod::single(container)))
}

/// Returns a replica with a value in most fields, for the tests that pin its digests. Existing containers carry those digests, so
/// this must always describe the same pod.
pub fn detailed_sample() -> PodSpec {
    let text = |text: &str| Value::Text(text.to_owned());
    let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let env = [
        ("MODE", text("fast")),
        ("TOMBOLO_ULIMITS", text("nofile=1024:2048")),
        ("POD", Value::PodName),
        ("ADDRESS", Value::PodIp),
        ("NODE", Value::NodeName),
    ];
    let volumes = [
        ("cache", VolumeSource::Empty { memory: true, size: 1 << 20 }),
        ("scratch", VolumeSource::Empty { memory: false, size: 0 }),
        ("data", VolumeSource::Kept { size: 1 << 30 }),
        (
            "settings",
            VolumeSource::Files { files: vec![File { path: "a".to_owned(), content: text("b"), mode: 0o644 }] },
        ),
        ("model", VolumeSource::Library { reference: "library/model:1".to_owned() }),
    ];
    let mount = |(name, _): &(&str, _)| Mount {
        volume: (*name).to_owned(),
        path: format!("/{name}"),
        sub_path: (*name == "data").then(|| "db".to_owned()),
        read_only: *name == "model",
    };
    let probe = |check| Some(Probe { check, delay: 1, period: 2, timeout: 3, failures: 4, successes: 1 });
    let web = Container {
        name: "web".to_owned(),
        image: "nginx:1.27".to_owned(),
        always_pull: true,
        command: texts(&["sh", "-c"]),
        args: texts(&["exec nginx"]),
        env: env.map(|(name, value)| Variable { name: name.to_owned(), value }).into(),
        working_dir: Some("/srv".to_owned()),
        mounts: volumes.iter().map(mount).collect(),
        cpu: Quantity::millis(250),
        memory: Quantity::bytes(32 << 20),
        startup_probe: probe(Check::Tcp { port: 80 }),
        readiness_probe: probe(Check::Http { port: 80, path: "/".to_owned(), tls: false, headers: Vec::new() }),
        liveness_probe: probe(Check::Command(texts(&["true"]))),
        pre_stop: Some(PreStop::Sleep(2)),
        user: Some(1000),
        group: Some(100),
        non_root: true,
        read_only: true,
        drop_capabilities: texts(&["KILL"]),
        sudo: Sudo::Wanted,
        ..Container::default()
    };
    let pod = Pod {
        init_containers: vec![Container {
            name: "prepare".to_owned(),
            image: "busybox".to_owned(),
            ..Container::default()
        }],
        volumes: volumes.map(|(name, source)| Volume { name: name.to_owned(), source }).into(),
        hostname: Some("shop".to_owned()),
        grace_seconds: Some(5),
        fs_group: Some(100),
        groups: vec![4],
        all_ports: true,
        ..Pod::single(web)
    };
    let wall = Some(Duration::from_secs(3600));
    PodSpec {
        is_foreign: true,
        pull: Pull::Always,
        local_images: texts(&["busybox"]),
        limits: Limits { memory_bytes: 64 << 20, cpu_millis: 500, storage_bytes: 0, wall },
        within: Resources { cpu: Quantity::units(1), storage: Quantity::bytes(2 << 30), ..Resources::default() },
        restart: Restart::OnFailure,
        reach: texts(&["models.test"]),
        oci_runtime: Some("runsc".to_owned()),
        place: Place { machine: Some("a".to_owned()), architecture: "amd64".to_owned(), ..Place::default() },
        ..sample(pod)
    }
}
