//! Container tools push to the registry of a machine, and read the library as a partner with a certificate. Without its tool, a
//! test only says so.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tombolo::sandbox::{Node, Sandbox};

use super::{domain, plan};
use crate::{
    registry::Registry,
    support::{self, rows, text},
};

/// Runs a tool, and returns its output; `None` after a failure.
fn run(program: &str, args: &[&str]) -> Option<String> {
    let output = Command::new(program).args(args).stdin(Stdio::null()).output().ok()?;
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Returns whether a tool works here.
fn works(program: &str, args: &[&str]) -> bool {
    let works = run(program, args).is_some();
    if !works {
        support::skip(&format!("needs {program} {}", args.join(" ")));
    }
    works
}

/// A domain that shares the image `team/app:1` with gamma.
struct Shared {
    // Declared before the sandbox, so that the process ends before its directory is removed.
    alpha: Node,
    registry: Registry,
    /// Host and port of the gateway.
    gateway: String,
    /// The folder with the certificates that gamma's tools use.
    certificates: String,
    sandbox: Sandbox,
}

impl Shared {
    async fn new() -> Self {
        let sandbox = support::sandbox();
        let (alpha, described) = domain(&sandbox, "alpha").await;
        let gateway = text(&described, "gateway").split(['/', '#']).nth(2).unwrap().to_owned();
        let made = rcgen::generate_simple_self_signed(vec!["gamma".to_owned()]).unwrap();
        let fingerprint = hex::encode(Sha256::digest(made.cert.der()));
        plan(&alpha, "gamma", &"f3".repeat(32), &format!("https://127.0.0.1:1#{fingerprint}")).await;
        let certificates = sandbox.path().join("certificates");
        fs::create_dir(&certificates).unwrap();
        let end = "-----END CERTIFICATE-----\n";
        let own = fs::read_to_string(alpha.dir().join("gateway.pem")).unwrap();
        fs::write(certificates.join("ca.crt"), own.split_inclusive(end).next().unwrap()).unwrap();
        fs::write(certificates.join("client.cert"), made.cert.pem()).unwrap();
        fs::write(certificates.join("client.key"), made.signing_key.serialize_pem()).unwrap();
        let registry = Registry::of(&alpha).await;
        registry.push_image("1", &layer(sandbox.path())).await;
        let certificates = certificates.to_str().unwrap().to_owned();
        let shared = Self { alpha, registry, gateway, certificates, sandbox };
        shared.share("team/app").await;
        shared
    }

    async fn share(&self, item: &str) {
        let revision = format!("{item}:1");
        self.alpha.expect(&["library", "release", &revision, "--licence", "MIT"]).await.unwrap();
        self.alpha.expect(&["library", "share", item, "--partner", "gamma"]).await.unwrap();
    }

    /// Returns the digest of a revision's manifest.
    async fn digest(&self, item: &str) -> String {
        let library = self.alpha.get("/v1/library").await.unwrap();
        let is_it = |row: &&Value| text(row, "item") == item;
        text(rows(&library).iter().find(is_it).unwrap(), "digest").to_owned()
    }

    fn path(&self, name: &str) -> String {
        self.sandbox.path().join(name).to_str().unwrap().to_owned()
    }
}

/// Returns a layer with one file.
fn layer(folder: &Path) -> Vec<u8> {
    let root = folder.join("image");
    let archive = folder.join("layer.tar");
    fs::create_dir(&root).unwrap();
    fs::write(root.join("hello"), "a file of an image\n").unwrap();
    run("tar", &["-C", root.to_str().unwrap(), "-cf", archive.to_str().unwrap(), "hello"]).unwrap();
    fs::read(archive).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn skopeo_reads_with_a_certificate_and_pushes_the_same_manifest() {
    if !works("skopeo", &["--version"]) {
        return;
    }
    let shared = Shared::new().await;
    let Shared { gateway, certificates, registry, .. } = &shared;
    let from = format!("docker://{gateway}/team/app");
    let copy = format!("dir:{}", shared.path("copy"));
    let tags = run("skopeo", &["list-tags", "--cert-dir", certificates, &from]).unwrap();
    assert!(tags.contains("\"1\""), "{tags}");
    let from = format!("{from}:1");
    assert_eq!(run("skopeo", &["copy", "--src-tls-verify=false", &from, &copy]), None, "without a certificate");
    run("skopeo", &["copy", "--src-cert-dir", certificates, &from, &copy]).unwrap();

    let again = format!("docker://{}/team/again:1", registry.address);
    let login = format!("{}:{}", registry.user, registry.token);
    run("skopeo", &["copy", "--dest-tls-verify=false", "--dest-creds", &login, &copy, &again]).unwrap();
    assert_eq!(shared.digest("team/again").await, shared.digest("team/app").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn podman_pulls_with_a_certificate_and_pushes_the_same_image() {
    let storage = tempfile::tempdir().unwrap();
    let [root, state] = ["root", "state"].map(|name| storage.path().join(name).to_str().unwrap().to_owned());
    let own = ["--root", &root, "--runroot", &state, "--storage-driver", "vfs"];
    if !works("podman", &[&own[..], &["info"]].concat()) {
        return;
    }
    let podman = |args: &[&str]| run("podman", &[&own[..], args].concat());
    let shared = Shared::new().await;
    let Shared { gateway, certificates, registry, .. } = &shared;
    let image = format!("{gateway}/team/app:1");
    let id = podman(&["pull", "--cert-dir", certificates, &image]).unwrap();
    let again = format!("{}/team/again:1", registry.address);
    let login = format!("{}:{}", registry.user, registry.token);
    podman(&["push", "--tls-verify=false", "--creds", &login, &id, &again]).unwrap();
    // Podman compresses layers, so its manifest differs. The configuration is the image's id.
    podman(&["rmi", "--force", &id]).unwrap();
    assert_eq!(podman(&["pull", "--tls-verify=false", "--creds", &login, &again]), Some(id));
}

#[tokio::test(flavor = "multi_thread")]
async fn oras_pushes_files_and_pulls_them_with_a_certificate() {
    if !works("python3", &["-c", "import oras.client"]) {
        return;
    }
    let shared = Shared::new().await;
    let Shared { gateway, certificates, registry, .. } = &shared;
    let oras = |args: &[&str]| run("python3", &[&["-c", include_str!("oras.py")], args].concat()).unwrap();
    let [from, to] = ["from", "to"].map(|name| shared.path(name));
    fs::create_dir(&from).unwrap();
    fs::write(Path::new(&from).join("weights.bin"), "the weights").unwrap();
    oras(&["push", &format!("{}/heart:1", registry.address), &from, &registry.user, &registry.token]);
    shared.share("heart").await;
    oras(&["pull", &format!("{gateway}/heart:1"), &to, certificates]);
    let files = walk(Path::new(&to));
    assert_eq!(files, ["the weights"]);
}

/// Returns the contents of all files in a folder and its subfolders.
fn walk(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { walk(&path) } else { vec![fs::read_to_string(path).unwrap()] }).collect()
}
