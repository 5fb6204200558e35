//! The limits of pods on the disk, with a real engine. Without one, these tests only say so.

use std::{fs, path::PathBuf, process::Stdio};

use serde_json::Value;
use tokio::process::{Child, Command};
use tombolo::sandbox::{Node, PrivateDisk, Sandbox};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, docker},
    support::{self, Pair, ask_until, flavour, rows, running, submit, text},
};

/// The size of the small engine's disk, and its floor, in MiB.
const DISK_MIB: u64 = 240;
const FLOOR_MIB: u64 = 80;
/// Starts an engine. Its namespaces keep it away from the machine's network and engine, and end its processes with the test.
const ENGINE: &str = r#"mount -t tmpfs run /run && exec dockerd --data-root "$1" --exec-root /run/docker -H "$2" \
    --config-file "$3" --bridge none --iptables=false"#;
const NAMESPACES: [&str; 6] = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// Writes a pod that is in no hurry to stop; `more` has further fields of its specification.
fn pod(sandbox: &Sandbox, name: &str, image: &str, script: &str, more: &str) -> PathBuf {
    let manifest = format!(
        "apiVersion: v1
kind: Pod
metadata: {{ name: {name} }}
spec:
  terminationGracePeriodSeconds: 3600
  {more}
  containers:
    - name: main
      image: {image}
      command: [/bin/sh, -c, '{script}; busybox sleep 3600']
      resources: {{ limits: {{ cpu: 500m, memory: 256Mi }} }}
"
    );
    let file = sandbox.path().join(format!("{name}.yaml"));
    fs::write(&file, manifest).unwrap();
    file
}

/// Returns a script that makes a file of this size. Engines count its size, although it has no blocks.
fn sparse(mib: u64) -> String {
    format!("busybox dd if=/dev/zero of=/file bs=1M count=0 seek={mib}")
}

fn offer_with_storage() -> String {
    container_offer("4", 8)
        .replace("memory = \"1Gi\"", "memory = \"2Gi\", storage = \"1Gi\"")
        .replace("memory = \"16Mi\"", "memory = \"16Mi\", storage = \"1Mi\"")
}

pub(crate) async fn until_it_says(node: &Node, id: &str, words: &str) -> Value {
    node.follow(id, |intent| intent.to_string().contains(words)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_end_a_pod_whatever_its_grace_period() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let node = |name, grace| format!("name = \"{name}\"\n{SETTINGS}grace = \"{grace}\"\n{}", container_offer("2", 8));
    let patient = sandbox.create_domain("patient", "a", &node("patient", "1h")).await.unwrap();
    let usual = sandbox.create_domain("usual", "b", &node("usual", "1s")).await.unwrap();
    let never = "restartPolicy: Never";
    let full = submit(&patient, &pod(&sandbox, "full", IMAGE, &sparse(257), never)).await;
    let forks = "for i in $(busybox seq 1100); do busybox sleep 3600 & done";
    let many = submit(&usual, &pod(&sandbox, "many", IMAGE, forks, never)).await;
    let late = format!("{never}\n  activeDeadlineSeconds: 2");
    let late = submit(&usual, &pod(&sandbox, "late", IMAGE, ":", &late)).await;
    until_it_says(&patient, &full, "exceeded its disk limit of 256Mi").await;
    until_it_says(&usual, &late, "exceeded its time limit").await;
    until_it_says(&usual, &many, "exited with code 2").await;
    for (node, id) in [(&patient, full), (&usual, late), (&usual, many)] {
        node.expect(&["delete", &id, "--wait"]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_without_a_request_share_the_storage_of_their_contract() {
    if !create_image() {
        return;
    }
    let Pair { provider, borrower, sandbox } =
        &Pair::new(&offer_with_storage(), &format!("{SETTINGS}grace = \"1s\"")).await;
    let flavour = flavour(provider).await;
    borrower.expect(&["discover"]).await.unwrap();
    let amounts = ["--cpu", "2", "--memory", "1Gi", "--pods", "4", "--storage", "600Mi"];
    let contract = borrower.json(&[&["reserve", text(&flavour, "id")], &amounts[..]].concat()).await.unwrap();
    let mut ids = Vec::new();
    for (name, mib) in [("small", 200), ("first", 300), ("second", 500)] {
        let file = pod(sandbox, name, IMAGE, &sparse(mib), "restartPolicy: Never");
        let args = ["submit", file.to_str().unwrap(), "--contract", text(&contract, "contract")];
        ids.push(text(&borrower.json(&args).await.unwrap(), "id").to_owned());
    }
    let is_ended = |intent: &Value| intent.to_string().contains("combined storage limit of 600Mi");
    borrower.until("/v1/intents", |all| rows(all).iter().any(is_ended)).await.unwrap();
    running(borrower, &ids[0]).await;
    // The order of their measurements decides which of the large ones ends.
    borrower
        .until("/v1/intents", |all| rows(all).iter().filter(|row| row["phase"] == "Running").count() == 2)
        .await
        .unwrap();
    for id in ids {
        borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    }
}

/// A node whose engine has a small disk.
struct Small {
    node: Node,
    address: String,
    _engine: Child,
    sandbox: Sandbox,
}

impl Small {
    /// Returns `None` if this user can't start an engine.
    async fn new() -> Option<Self> {
        if !create_image() || !rustix::process::geteuid().is_root() {
            return None;
        }
        let sandbox = support::sandbox();
        let root = sandbox.path().join("engine");
        let config = sandbox.path().join("engine.json");
        let address = format!("unix://{}/socket", sandbox.path().display());
        let disk = PrivateDisk::new(&root, DISK_MIB).await.ok()?;
        fs::write(&config, "{}").unwrap();
        let (enter, words) = disk.command_prefix().split_first().unwrap();
        let mut engine = Command::new(enter);
        engine
            .args(words)
            .args(NAMESPACES)
            .args(["sh", "-c", ENGINE, "sh"])
            .arg(root.join("data"))
            .arg(&address)
            .arg(config);
        let mut engine = engine.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        while docker(&["-H", &address, "version"]).is_none() {
            engine.try_wait().unwrap().is_none().then_some(())?;
        }
        let mut node = sandbox.node("node");
        node.use_disk(disk);
        node.use_engine(address.clone());
        Some(Self { node, address, _engine: engine, sandbox })
    }

    /// Puts an image with a file of so many MiB into the node's library, and returns its reference.
    async fn publish(&self, name: &str, mib: u64) -> String {
        let login = self.node.json(&["library", "login"]).await.unwrap();
        let registry = text(&login, "registry");
        let config = self.sandbox.path().join("docker");
        let client = |args: &[&str]| docker(&[&["--config", config.to_str().unwrap()], args].concat()).unwrap();
        client(&["login", registry, "--username", text(&login, "user"), "--password", text(&login, "token")]);
        let image = format!("{registry}/{name}:1");
        let script = format!("busybox dd if=/dev/zero of=/{name} bs=1M count={mib}");
        let container = client(&["create", "--network", "none", IMAGE, "/bin/sh", "-c", &script]);
        for args in [&["start", "--attach", &container][..], &["commit", &container, &image], &["rm", &container]] {
            client(args);
        }
        client(&["push", &image]);
        client(&["rmi", &image]);
        format!("library.internal/{name}:1")
    }

    fn has_image(&self, name: &str) -> bool {
        !docker(&["-H", &self.address, "images", "--quiet", &format!("library.internal/{name}")]).unwrap().is_empty()
    }

    async fn until_image_is_gone(&self, name: &str) {
        ask_until(|| async { (!self.has_image(name)).then_some(()) }).await;
    }

    async fn until_it_sells(&self, sells: bool) {
        self.node.until("/v1/flavours", |all| rows(all).is_empty() != sells).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn below_its_floor_an_engine_sells_nothing_frees_images_then_stops_a_pod_and_recovers() {
    let Some(mut small) = Small::new().await else { return support::skip("needs root, and Docker's engine") };
    small.node.expect(&["init", "--domain", "test", "--runtime", "docker"]).await.unwrap();
    small.node.use_loopback().unwrap();
    small.node.configure(&format!("[vfabric]\ngrace = \"1s\"\n[runtime]\nengine-floor-mib = {FLOOR_MIB}")).unwrap();
    small.node.start().await.unwrap();
    let node = &small.node;
    let sandbox = &small.sandbox;
    let disk = small.node.disk().unwrap();
    assert_eq!(flavour(node).await["characteristics"]["storage"], "128Mi");

    let large = submit(node, &pod(sandbox, "large", &small.publish("large", 150).await, ":", "")).await;
    until_it_says(node, &large, "too little free space").await;
    node.expect(&["delete", &large, "--wait"]).await.unwrap();
    small.until_image_is_gone("large").await;
    small.until_it_sells(true).await;

    let spare = submit(node, &pod(sandbox, "spare", &small.publish("spare", 70).await, ":", "")).await;
    running(node, &spare).await;
    node.expect(&["delete", &spare, "--wait"]).await.unwrap();
    let image = small.publish("plain", 1).await;
    let quiet = submit(node, &pod(sandbox, "quiet", &image, "echo $RANDOM >/mark", "")).await;
    let volume = "volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]";
    let file = pod(sandbox, "writer", &image, "[ -e /data/note ] || echo first >/data/note", volume);
    let claim = "      volumeMounts: [{ name: data, mountPath: /data }]\n---\napiVersion: v1\nkind: PersistentVolumeClaim\n\
                 metadata: { name: data }\nspec: { resources: { requests: { storage: 100Mi } } }\n";
    fs::write(&file, fs::read_to_string(&file).unwrap() + claim).unwrap();
    let writer = submit(node, &file).await;
    running(node, &quiet).await;
    running(node, &writer).await;
    let run = async |id: &str, script: &str| node.expect(&["exec", id, "--", "/bin/sh", "-c", script]).await;
    let mark = run(&quiet, "cat /mark").await.unwrap();
    run(&writer, "echo later >/data/note; busybox dd if=/dev/zero of=/data/file bs=1M count=30").await.unwrap();

    assert!(small.has_image("spare"));
    disk.fill(2 * (FLOOR_MIB - 10)).unwrap();
    small.until_image_is_gone("spare").await;
    small.until_it_sells(true).await;
    assert_eq!(running(node, &writer).await.to_string().matches("nearly full").count(), 0);

    // The pod has grown lately, in case the steps above took long.
    run(&writer, "busybox dd if=/dev/zero of=/data/more bs=1M count=20").await.unwrap();
    disk.fill(FLOOR_MIB).unwrap();
    small.until_it_sells(false).await;
    until_it_says(node, &writer, "the provider's disk is nearly full").await;
    assert!(node.expect(&["status"]).await.unwrap().contains("container engine's disk is nearly full"));
    assert!(node.command(&["doctor"]).await.unwrap().stdout.contains("this node has stopped offering containers"));

    disk.clear().unwrap();
    small.until_it_sells(true).await;
    let note = ask_until(|| async { run(&writer, "cat /data/note").await.ok() }).await;
    assert_eq!((note.trim(), run(&quiet, "cat /mark").await.unwrap()), ("later", mark));
    for id in [quiet, writer] {
        node.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
    }

    small.node.stop().await.unwrap();
    small.node.configure("[runtime]\nmax-image-gib = 0").unwrap();
    small.node.start().await.unwrap();
    let refused = submit(&small.node, &pod(&small.sandbox, "refused", "library.internal/spare:1", ":", "")).await;
    until_it_says(&small.node, &refused, "runtime.max-image-gib").await;
}
