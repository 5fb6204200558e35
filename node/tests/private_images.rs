//! Images that need a login or another architecture, with a real engine. A node's library stands in for a private registry.

use std::{fs, path::Path};

use kernel::Digest;
use serde_json::json;
use tombolo::sandbox::Node;

use crate::{
    containers::{SETTINGS, container_offer, create_image, docker, import},
    support::{Pair, refused, text},
};

/// Submits a server with the logins in `config`. Returns the messages if it doesn't start.
async fn submit(node: &Node, config: &Path, image: &str, options: &[&str]) -> Result<(), String> {
    let mut command = node.program();
    command.env("DOCKER_CONFIG", config).args(["submit", "--cpu", "100m", "--memory", "32Mi", "--image", image]);
    let server = "trap exit TERM; busybox sleep 600 & wait";
    let output = command.args(options).args(["--", "/bin/sh", "-c", server]).output().await.unwrap();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

#[tokio::test(flavor = "multi_thread")]
async fn provider_only_runs_images_with_a_shared_login_and_its_own_architecture() {
    if !create_image() {
        return;
    }
    let pair = Pair::new(&container_offer("2", 8), SETTINGS).await;
    let provider = &pair.provider;
    let borrower = &pair.borrower;
    let login = borrower.json(&["library", "login"]).await.unwrap();
    let registry = text(&login, "registry");
    let token = text(&login, "token");
    let config = pair.sandbox.path().join("docker");
    let client = |args: &[&str]| docker(&[&["--config", config.to_str().unwrap()], args].concat()).unwrap();
    client(&["login", registry, "--username", text(&login, "user"), "--password", token]);
    let [private, foreign] = ["private", "foreign"].map(|name| format!("{registry}/{name}:1"));
    import(&private, "private\n");
    let mut archive = tar::Builder::new(Vec::new());
    let layer = "\0".repeat(1024);
    let rootfs = json!({ "type": "layers", "diff_ids": [format!("sha256:{}", Digest::of(layer.as_bytes()))] });
    let settings = json!({ "os": "linux", "architecture": "s390x", "rootfs": rootfs });
    let list = json!([{ "Config": "config", "RepoTags": [foreign], "Layers": ["layer"] }]);
    for (name, content) in [("layer", layer), ("config", settings.to_string()), ("manifest.json", list.to_string())] {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, name, content.as_bytes()).unwrap();
    }
    let saved = pair.sandbox.path().join("foreign.tar");
    fs::write(&saved, archive.into_inner().unwrap()).unwrap();
    client(&["load", "--input", saved.to_str().unwrap()]);
    for image in [&private, &foreign] {
        client(&["push", image]);
        client(&["rmi", image]);
    }

    submit(provider, &config, &private, &[]).await.unwrap();
    // The provider has the image now, but not for this borrower.
    let refusal = submit(borrower, &config, &private, &["--name", "refused"]).await.unwrap_err();
    assert!(refusal.contains("--with-registry-auth"), "{refusal}");
    submit(borrower, &config, &private, &["--with-registry-auth"]).await.unwrap();

    let output = borrower.command(&["submit", "--image", "library.internal/foreign:1"]).await.unwrap();
    refused(&output, 1, &["built for s390x", "docker build --platform linux/"]);

    for node in [provider, borrower] {
        node.expect(&["delete", "private", "--wait"]).await.unwrap();
    }
    docker(&["rmi", &private]);
}
