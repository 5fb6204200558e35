//! Libraries of three domains with real daemons: a partner follows an item and gets its files, also over a kill; another one learns
//! nothing.

use std::fs;

use crate::containers::{IMAGE, create_image, docker};
use crate::support::{self, FAST, refused, rows, text};
use serde_json::Value;

/// Returns whether a node has a whole revision.
fn has_all(library: &Value, item: &str, revision: &str) -> bool {
    let is_it = |row: &&Value| text(row, "item") == item && text(row, "revision") == revision;
    rows(library).iter().find(is_it).is_some_and(|row| row["presentBytes"] == row["bytes"])
}

#[tokio::test(flavor = "multi_thread")]
async fn partner_gets_released_revisions_and_nobody_else() {
    let sandbox = support::sandbox();
    let create = |name: &'static str| sandbox.create_domain_as(name, name, "supernode", FAST);
    let alpha = create("alpha").await.unwrap();
    let mut beta = create("beta").await.unwrap();
    let gamma = create("gamma").await.unwrap();
    sandbox.make_partners(&alpha, &beta, "beta", "alpha").await.unwrap();
    sandbox.make_partners(&alpha, &gamma, "gamma", "alpha").await.unwrap();
    let model = sandbox.path().join("model");
    fs::create_dir_all(model.join("data")).unwrap();
    // More than two pieces of a copy.
    let weights: Vec<u8> = (0..40_000_000_u32).map(|number| (number % 251) as u8).collect();
    fs::write(model.join("weights.bin"), &weights).unwrap();
    fs::write(model.join("data/schema.json"), "{}").unwrap();
    let model = model.to_str().unwrap();

    // A draft is nobody else's business, and a release needs a licence.
    alpha.expect(&["library", "publish", "heart:1", model]).await.unwrap();
    alpha.expect(&["library", "share", "heart", "--partner", "beta"]).await.unwrap();
    refused(&alpha.command(&["library", "release", "heart:1"]).await.unwrap(), 1, &["licence", "Apache-2.0"]);
    for follower in [&beta, &gamma] {
        follower.expect(&["library", "subscribe", "alpha", "--files", "--every", "1s"]).await.unwrap();
    }
    let asked = |table: &Value| rows(table).iter().any(|row| row["askedSAgo"].is_u64() && row["failure"].is_null());
    beta.until("/v1/library/subscriptions", asked).await.unwrap();
    assert!(rows(&beta.get("/v1/library").await.unwrap()).is_empty());

    alpha.expect(&["library", "release", "heart:1", "--licence", "MIT"]).await.unwrap();
    refused(&alpha.command(&["library", "publish", "heart:1", model]).await.unwrap(), 1, &["can no longer be changed"]);
    beta.until("/v1/library", |table| !rows(table).is_empty()).await.unwrap();
    // The pieces that have arrived stay.
    beta.kill().await.unwrap();
    beta.start().await.unwrap();
    beta.until("/v1/library", |table| has_all(table, "alpha/heart", "1")).await.unwrap();
    let copy = sandbox.path().join("copy");
    beta.expect(&["library", "fetch", "alpha/heart:1", "--to", copy.to_str().unwrap()]).await.unwrap();
    assert!(fs::read(copy.join("weights.bin")).unwrap() == weights, "the copy has other bytes");
    assert_eq!(fs::read_to_string(copy.join("data/schema.json")).unwrap(), "{}");

    // Without the right to pass it on, beta can't share it. Gamma has asked meanwhile, and got nothing.
    refused(
        &beta.command(&["library", "share", "alpha/heart", "--partner", "alpha"]).await.unwrap(),
        1,
        &["NotShared"],
    );
    gamma.until("/v1/library/subscriptions", asked).await.unwrap();
    assert!(rows(&gamma.get("/v1/library").await.unwrap()).is_empty());

    alpha.expect(&["library", "withdraw", "heart:1", "--reason", "it is wrong"]).await.unwrap();
    let is_withdrawn = |table: &Value| rows(table).iter().any(|row| row["reason"] == "it is wrong");
    beta.until("/v1/library", is_withdrawn).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn publish_refuses_names_before_it_copies_a_file() {
    let sandbox = support::sandbox();
    let create = |name: &'static str| sandbox.create_domain_as(name, name, "supernode", FAST);
    let alpha = create("alpha").await.unwrap();
    let beta = create("beta").await.unwrap();
    sandbox.make_partners(&alpha, &beta, "beta", "alpha").await.unwrap();
    let [small, weights] = ["small", "weights"].map(|name| {
        fs::write(sandbox.path().join(name), name).unwrap();
        sandbox.path().join(name).to_str().unwrap().to_owned()
    });
    alpha.expect(&["library", "publish", "heart:1", &small, "--release", "--licence", "MIT"]).await.unwrap();
    let cases = [
        (&["Heart:2", &weights][..], "Heart"),
        (&["heart:1", &weights], "can no longer be changed"),
        (&["beta/heart:1", &weights], "copy from a partner"),
        (&["heart:2", &weights, &weights], "two files have the name"),
    ];
    for (arguments, reason) in cases {
        let output = alpha.command(&[&["library", "publish"], arguments].concat()).await.unwrap();
        assert!(output.code != Some(0), "{output:?}");
        assert!(output.stderr.contains(reason), "{output:?}");
    }
    let blob = format!("/v1/library/blobs/{}", kernel::Digest::of(b"weights"));
    assert_eq!(alpha.get(&blob).await.unwrap()["reason"], "NotFound");
}

#[tokio::test(flavor = "multi_thread")]
async fn publish_leaves_out_hidden_files_and_prints_the_size_of_the_list() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    let model = sandbox.path().join("model");
    fs::create_dir_all(model.join(".cache")).unwrap();
    for name in ["weights", ".cache/lock"] {
        fs::write(model.join(name), name).unwrap();
    }
    let published = node.command(&["library", "publish", "heart:1", model.to_str().unwrap()]).await.unwrap();
    assert!(published.stderr.contains("left out"), "{published:?}");
    assert!(published.stderr.contains(".cache"), "{published:?}");
    let (_, size) = published.stdout.trim().split_once("1 file, ").unwrap();
    let list = node.expect(&["library", "list"]).await.unwrap();
    assert!(list.contains(&format!(" {size} ")), "{size}: {list}");
}

#[tokio::test(flavor = "multi_thread")]
async fn publish_refuses_files_whose_contents_are_not_stable() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    // The first has new contents whenever it is read.
    for (path, reason) in [("/proc/sys/kernel/random/uuid", "changed during the upload"), ("/dev/null", "special file")]
    {
        refused(&node.command(&["library", "publish", "heart:1", path]).await.unwrap(), 1, &[path, reason]);
    }
    assert!(rows(&node.get("/v1/library").await.unwrap()).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_that_cannot_write_a_whole_file_keeps_the_older_one() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    let weights = sandbox.path().join("weights");
    let copy = sandbox.path().join("copy");
    fs::write(&weights, vec![7; 1 << 20]).unwrap();
    node.expect(&["library", "publish", "heart:1", weights.to_str().unwrap()]).await.unwrap();
    fs::create_dir(&copy).unwrap();
    fs::write(copy.join("weights"), "older").unwrap();
    // A limit on the size of files fails a write as a full disk does.
    let mut fetch = tokio::process::Command::new("sh");
    fetch.args(["-c", "trap '' XFSZ; ulimit -f 16; exec \"$@\"", "sh", env!("CARGO_BIN_EXE_tombolo"), "--data-dir"]);
    let output = fetch.arg(node.dir()).args(["library", "fetch", "heart:1", "--to"]).arg(&copy).output().await.unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("cannot write"), "{output:?}");
    assert_eq!(fs::read_to_string(copy.join("weights")).unwrap(), "older");
    assert_eq!(fs::read_dir(&copy).unwrap().count(), 1);
}

/// Without Docker and a static busybox, this test only says so.
#[tokio::test(flavor = "multi_thread")]
async fn docker_pushes_drafts_and_pulls_revisions() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let node = sandbox.create_domain_as("alpha", "alpha", "node", FAST).await.unwrap();
    let login = node.json(&["library", "login"]).await.unwrap();
    let registry = text(&login, "registry");
    let user = text(&login, "user");
    let token = text(&login, "token");
    // The client's own file of logins stays as it is.
    let config = sandbox.path().join("docker");
    let client = |args: &[&str]| docker(&[&["--config", config.to_str().unwrap()], args].concat());
    let log_in = |token: &str| client(&["login", registry, "--username", user, "--password", token]);
    assert!(log_in("wrong").is_none());
    log_in(token).unwrap();
    let image = format!("{registry}/team/hello:1");
    client(&["tag", IMAGE, &image]).unwrap();
    client(&["push", &image]).unwrap();
    let library = node.get("/v1/library").await.unwrap();
    assert_eq!((text(&library[0], "item"), text(&library[0], "state")), ("team/hello", "Draft"));
    assert_eq!(library[0]["bytes"], library[0]["presentBytes"]);
    node.expect(&["library", "release", "team/hello:1", "--licence", "GPL-2.0-only"]).await.unwrap();

    client(&["rmi", &image]).unwrap();
    client(&["pull", &image]).unwrap();
    let id = |image: &str| docker(&["inspect", "--format", "{{.Id}}", image]).unwrap();
    assert_eq!(id(&image), id(IMAGE));
    // A release never changes.
    let other = docker(&["create", IMAGE, "sh"]).unwrap();
    docker(&["commit", "--message", "another", &other, &image]).unwrap();
    docker(&["rm", &other]).unwrap();
    assert!(client(&["push", &image]).is_none());
    docker(&["rmi", "--force", &image]).unwrap();
}
