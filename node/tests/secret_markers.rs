//! A member plants a marker wherever users keep secrets, and works through her lab's node. No node keeps the marker.

use std::{
    fs,
    io::Read as _,
    path::{Path, PathBuf},
};

use flate2::read::GzDecoder;
use ignore::WalkBuilder;
use tombolo::sandbox::{Node, Output, Sandbox};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, leftovers},
    jobs::finish,
    lab_route::laptop_of_ana,
    support::{self, ask_until, rows, text},
};

const MARKER: &str = "tulip4711";
/// A sweep's values are part of its input, which libraries cache like the job's files.
const VALUE_MARKER: &str = "daisy4711";
const CREDENTIALS: [&str; 4] = [".env", "prod.env", "deploy", "hf/token"];

struct Member {
    laptop: Node,
    project: PathBuf,
    cache: PathBuf,
}

impl Member {
    async fn run(&self, args: &[&str]) -> Output {
        let mut command = self.laptop.program();
        command.current_dir(&self.project).env("XDG_CACHE_HOME", &self.cache).env("HF_TOKEN", MARKER).args(args);
        finish(command).await
    }

    /// Starts a job or a shell with the whole project, and with the marker in variables.
    async fn start(&self, command: &str, script: &str) -> Output {
        let options = format!(
            "{command} --image {IMAGE} --no-local-images --cpu 100m --memory 256Mi --disk 64Mi --in . -e HF_TOKEN -e PLAIN={MARKER} \
             --env-file prod.env --"
        );
        let args: Vec<_> = options.split_whitespace().chain([script]).collect();
        self.run(&args).await
    }
}

async fn plant(sandbox: &Sandbox, laptop: Node) -> Member {
    let project = sandbox.path().join("project");
    fs::create_dir_all(project.join("hf/hub")).unwrap();
    let key = format!("-----BEGIN OPENSSH PRIVATE KEY-----\n{}\n-----END OPENSSH PRIVATE KEY-----\n", MARKER.repeat(8));
    let contents = [format!("A={MARKER}\n"), format!("B={MARKER}\n"), key, format!("hf_{}\n", MARKER.repeat(4))];
    for (name, content) in CREDENTIALS.iter().zip(contents) {
        fs::write(project.join(name), content).unwrap();
    }
    let backup = project.join("saved");
    laptop.expect(&["backup", backup.to_str().unwrap()]).await.unwrap();
    fs::write(backup.join("overrides.json"), MARKER).unwrap();
    fs::write(project.join("data"), "apples\n").unwrap();
    Member { laptop, project, cache: sandbox.path().join("cache") }
}

/// Returns the files below a folder that contain a marker.
fn files_with(marker: &str, folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in WalkBuilder::new(folder).standard_filters(false).build().flatten() {
        // A provider has a copy of the program, which would take long to search.
        let is_program = entry.path().ends_with("program/program");
        if entry.file_type().is_some_and(|kind| kind.is_file())
            && !is_program
            && let Ok(bytes) = fs::read(entry.path())
            && String::from_utf8_lossy(&bytes).contains(marker)
        {
            found.push(entry.into_path());
        }
    }
    found
}

async fn debug_archive(sandbox: &Sandbox, node: &Node) -> String {
    let file = sandbox.path().join("debug.tar.gz");
    node.expect(&["debug", "--output", file.to_str().unwrap()]).await.unwrap();
    let mut bytes = Vec::new();
    GzDecoder::new(fs::File::open(&file).unwrap()).read_to_end(&mut bytes).unwrap();
    fs::remove_file(file).unwrap();
    String::from_utf8_lossy_owned(bytes)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_keeps_a_secret_of_a_job_a_sweep_or_a_shell() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let lab = sandbox.create_domain("lab", "test", "").await.unwrap();
    let offer = container_offer("2", 8).replacen("memory =", "storage = \"8Gi\", memory =", 1);
    let server = sandbox.join("server", &lab, &format!("{SETTINGS}\n{offer}")).await.unwrap();
    let ana = plant(&sandbox, laptop_of_ana(&sandbox, &lab, "ready").await).await;

    let refused = ana.start("job run", "echo never").await;
    assert_eq!(refused.code, Some(125), "{refused:?}");
    for name in CREDENTIALS {
        assert!(refused.stderr.contains(name), "{name}: {refused:?}");
    }
    fs::write(ana.project.join(".tomboloignore"), CREDENTIALS.join("\n") + "\n!saved\n").unwrap();

    let script = format!("PGPASSWORD={MARKER} sh -c 'echo ${{#PGPASSWORD}} ${{#HF_TOKEN}} ${{#B}}' --token {MARKER}");
    let job = ana.start("job run", &script).await;
    assert_eq!((job.code, job.stdout.as_str()), (Some(0), "9 9 9\n"), "{job:?}");
    let urls = format!("url=https://ana:{VALUE_MARKER}@example.org/a,https://example.org/b");
    let sweep =
        ana.start(&format!("job run --each {urls} --out results"), "echo {url} | busybox wc -c >results/n").await;
    assert_eq!(sweep.code, Some(0), "{sweep:?}");
    let shell = ana.start("shell --no-tools --detach", "sh").await;
    assert_eq!(shell.code, Some(0), "{shell:?}");

    let nodes = [&lab, &server, &ana.laptop];
    let intents = lab.until("/v1/intents", |all| rows(all).iter().any(|intent| intent["phase"] == "Running"));
    let intents = intents.await.unwrap();
    assert_eq!(rows(&intents).len(), 3, "{intents:#}");
    for node in nodes {
        let archive = debug_archive(&sandbox, node).await;
        assert!(!archive.contains(MARKER), "{}", node.name());
        assert!(!archive.contains(VALUE_MARKER), "{}", node.name());
        assert!(files_with(MARKER, &node.dir().join("ledger")).is_empty(), "{}", node.name());
    }

    for intent in rows(&intents) {
        let deleted = ana.run(&["delete", "--wait", "--delete-data", text(intent, "id")]).await;
        assert_eq!(deleted.code, Some(0), "{deleted:?}");
    }
    ask_until(|| async { leftovers(server.id()).is_empty().then_some(()) }).await;
    let results = ana.project.join("results");
    assert!(results.join("record.yaml").exists());
    for folder in nodes.map(Node::dir).into_iter().chain([ana.cache.as_path(), &results]) {
        let mut found = files_with(VALUE_MARKER, folder);
        found.retain(|file| !file.starts_with(folder.join("library")));
        found.extend(files_with(MARKER, folder));
        assert!(found.is_empty(), "{found:?}");
    }
}
