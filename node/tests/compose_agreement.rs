//! Compares how compose files are combined here and in Docker Compose, on small random projects.
//!
//! `docker-compose config` turns each project into a single file. Both forms must then give the same containers.

use std::{collections::BTreeMap, fs, path::Path, process::Command};

use compose::{Application, Machine as _, Memory, Project};
use kernel::Digest;
use rand::{
    RngExt as _, SeedableRng as _,
    rngs::StdRng,
    seq::{IndexedRandom as _, SliceRandom as _},
};
use rear_proto::pod::{Bundle, Value, VolumeSource};

use crate::support;

const PROJECTS: u64 = 100;
const SERVICES: [&str; 3] = ["api", "db", "web"];
const OVERRIDES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// Keys of a service, each with its possible values.
const KEYS: [(&str, &[&str]); 14] = [
    ("image", &["shop:1", "shop:2", "'shop:${TAG}'"]),
    ("command", &["run", "[run, more]", "null", "!reset null"]),
    // Compose 5.5 ignores a `!reset` of one variable if the earlier ones are a list, so none is drawn.
    ("environment", &["[A=1, B=1]", "{ A: 2, HOST: db }", "[B]", "{ A: null }", "!reset {}", "!override [C=3]"]),
    ("env_file", &["one.env", "[one.env, two.env]", "[two.env]", "[{ path: none.env, required: false }]", "!reset []"]),
    ("ports", &["['80']", "['80', '81']", "[{ target: 80 }]", "!override ['82']"]),
    ("volumes", &["['./one.env:/a:ro']", "['./two.env:/a:ro', './two.env:/b:ro']", "['/data']", "!reset []"]),
    ("tmpfs", &["/run", "[/run, /tmp]"]),
    ("cap_drop", &["[CHOWN]", "[CHOWN, KILL]"]),
    ("restart", &["always", "on-failure", "'no'", "!reset null"]),
    ("mem_limit", &["64m", "128m"]),
    ("healthcheck", &["{ test: [CMD, a] }", "{ test: b, retries: 5 }", "{ interval: 5s }"]),
    ("ulimits", &["{ nofile: 100 }", "{ nproc: 50 }"]),
    ("pre_stop", &["[{ command: [save] }]"]),
    (
        "deploy",
        &[
            // Single replicas would share their GPU, and the order of their services would name the workload.
            "{ replicas: 2, resources: { reservations: { devices: [{ driver: nvidia, count: 1, capabilities: [gpu] }] } } }",
            "{ replicas: 2, resources: { reservations: { devices: [{ capabilities: [gpu], count: 1, driver: nvidia }] } } }",
            "{ restart_policy: { condition: on-failure, max_attempts: 3 } }",
        ],
    ),
];

/// Returns the text of a service. Without `has_tags`, it has neither `!reset` nor `!override`.
fn service(random: &mut StdRng, name: &str, mut lines: Vec<String>, has_tags: bool) -> String {
    let mut keys = KEYS;
    keys.shuffle(random);
    for (key, values) in keys.into_iter().take(random.random_range(1..7)) {
        let value = values.choose(random).unwrap();
        if (has_tags || !value.contains('!')) && !lines.iter().any(|line| line.starts_with(key)) {
            lines.push(format!("{key}: {value}"));
        }
    }
    lines.push("x-drawn: true".to_owned());
    format!("  {name}:\n{}", lines.iter().map(|line| format!("    {line}\n")).collect::<String>())
}

/// Returns the texts of a project, by their paths.
fn draw(random: &mut StdRng) -> BTreeMap<String, String> {
    let image = || vec!["image: shop:0".to_owned()];
    let mut files = BTreeMap::from([(".env".to_owned(), "TAG=7\nB=top\n".to_owned())]);
    for folder in ["", "base/", "part/"] {
        files.insert(format!("{folder}one.env"), format!("A={folder}one\nURL=${{HOST:-none}}/${{A}}\n"));
        files.insert(format!("{folder}two.env"), format!("A={folder}two\nD=${{URL:-none}}\n"));
    }
    let base =
        service(random, "root", image(), false) + &service(random, "leaf", vec!["extends: root".to_owned()], true);
    files.insert("base/common.yaml".to_owned(), format!("services:\n{base}"));
    let included = service(random, "db", image(), false) + &service(random, "cache", image(), false);
    files.insert("part/compose.yaml".to_owned(), format!("services:\n{included}"));

    let mut main = "include: [part/compose.yaml]\nservices:\n".to_owned();
    for name in SERVICES {
        let start = match (name, random.random_range(0..3)) {
            ("db", 0) => continue,
            ("db", _) => Vec::new(),
            (_, 0) => vec!["extends: { file: base/common.yaml, service: leaf }".to_owned()],
            (_, 1) => vec!["extends: cache".to_owned()],
            _ => vec!["image: shop:0".to_owned(), "depends_on: { db: { condition: service_healthy } }".to_owned()],
        };
        main += &service(random, name, start, true);
    }
    files.insert(["compose.yaml", "docker-compose.yml"].choose(random).unwrap().to_string(), main);

    for name in OVERRIDES {
        if random.random_bool(0.4) {
            let web = service(random, "web", vec!["depends_on: [db]".to_owned()], true);
            files.insert(name.to_owned(), format!("services:\n{web}{}", service(random, "db", Vec::new(), true)));
        }
    }
    files
}

fn convert(files: &[impl AsRef<Path>], folder: &Path, machine: &Memory) -> Application {
    let files = files.iter().map(|path| (path.as_ref().to_owned(), machine.text(path.as_ref()).unwrap()));
    let project = Project { name: Some("shop".to_owned()), ..Project::new(files.collect(), Some(folder.to_owned())) };
    compose::convert(&project, machine, || [7; 32]).unwrap_or_else(|errors| panic!("{errors}"))
}

/// Returns a sorted line for everything that an application's containers get.
fn describe(application: &Application) -> Vec<String> {
    let mut lines = Vec::new();
    for component in &application.intent.workloads {
        let workload = &component.workload;
        let pod = component.pod().unwrap();
        let bundle = application.bundles.iter().find(|bytes| Some(Digest::of(bytes)) == pod.bundle);
        let text = |value: &Value| match value {
            Value::Bundled(number) => {
                String::from_utf8_lossy(Bundle::decode(bundle.unwrap()).unwrap().get(*number).unwrap()).into_owned()
            }
            Value::Text(text) => text.clone(),
            other => panic!("{other:?}"),
        };
        let mut container = pod.containers[0].clone();
        let mut facts =
            vec![format!("{:?}", (workload.resources, workload.restart, workload.retries, &component.after))];
        facts.extend(workload.ports.iter().map(|port| format!("port {}", port.port)));
        facts.extend(container.env.drain(..).map(|variable| format!("{}={}", variable.name, text(&variable.value))));
        facts.append(&mut container.drop_capabilities);
        for mount in container.mounts.drain(..) {
            let source = match &pod.volumes.iter().find(|volume| volume.name == mount.volume).unwrap().source {
                VolumeSource::Files { files } => text(&files[0].content),
                other => format!("{other:?}"),
            };
            facts.push(format!("{}: {source}", mount.path));
        }
        facts.push(format!("{container:?}"));
        lines.extend(facts.iter().map(|fact| format!("{} {fact}", workload.name)));
    }
    lines.sort();
    lines
}

#[test]
fn projects_with_includes_overrides_and_extensions_combine_as_in_compose() {
    let version = Command::new("docker-compose").args(["version", "--short"]).output();
    // The build of conda-forge doesn't know its version.
    if !version.is_ok_and(|output| output.stdout.starts_with(b"5.") || output.stdout.starts_with(b"dev")) {
        return support::skip("this needs docker-compose 5");
    }
    for seed in 0..PROJECTS {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().canonicalize().unwrap();
        let files = draw(&mut StdRng::seed_from_u64(seed));
        let mut machine = Memory::default();
        for (name, text) in &files {
            let path = folder.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            machine.files.insert(path, text.clone().into());
        }
        let shown: String = files.iter().map(|(name, text)| format!("# {name}\n{text}")).collect();
        let ours = describe(&convert(&compose::files_in(&folder, &machine).unwrap(), &folder, &machine));

        let mut command = Command::new("docker-compose");
        command.args(["--project-name", "shop", "config"]).current_dir(&folder);
        let output = command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).output().unwrap();
        assert!(output.status.success(), "seed {seed}: {}\n{shown}", String::from_utf8_lossy(&output.stderr));
        let combined = folder.join("combined.yaml");
        machine.files.insert(combined.clone(), output.stdout);
        let theirs = describe(&convert(&[combined], &folder, &machine));

        let only =
            |one: &[String], other: &[String]| Vec::from_iter(one.iter().filter(|line| !other.contains(line)).cloned());
        assert_eq!(only(&ours, &theirs), only(&theirs, &ours), "seed {seed}:\n{shown}");
    }
}
