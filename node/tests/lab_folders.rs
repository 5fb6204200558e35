//! Each user has separate folders in the library of the lab's node, and a share of its space.

use std::{fs, path::PathBuf};

use kernel::Digest;
use reqwest::StatusCode;
use serde_json::{Value, json};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    lab_route::{lab, laptop_of_ana},
    support::{self, BATCH, rows, text},
    users::User,
};

const MIB: usize = 1 << 20;

/// Creates a folder with a short file and a long one, which both depend on its name.
fn folder(sandbox: &Sandbox, name: &str, bytes: usize) -> PathBuf {
    let folder = sandbox.path().join(name);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("name"), format!("this is {name}\n")).unwrap();
    // It compresses well, but no chunk repeats.
    let lines = (0..bytes.div_ceil(1024)).map(|number| format!("{:1024}", format!("{name} {number}")));
    fs::write(folder.join("filler"), &lines.collect::<String>()[..bytes]).unwrap();
    folder
}

/// Returns the arguments of a job that prints the short file of a mount.
fn job(sandbox: &Sandbox, source: &str, options: &[&str]) -> Vec<String> {
    let program = sandbox.path().join("batch.wasm");
    fs::write(&program, BATCH).unwrap();
    let mount = format!("--mount=/data={source}");
    let start = ["job", "run", "--cpu=100m", "--memory=64Mi", "--env=INPUT=/data/name", &mount];
    [&start[..], options, &["--", program.to_str().unwrap()]].concat().into_iter().map(str::to_owned).collect()
}

fn words(arguments: &[String]) -> Vec<&str> {
    arguments.iter().map(String::as_str).collect()
}

/// Returns the names of some folders, without the hashes of their paths.
fn names(folders: &Value) -> Vec<&str> {
    let mut names: Vec<_> = rows(folders).iter().map(|row| text(row, "name").split('-').next().unwrap()).collect();
    names.sort_unstable();
    names
}

async fn folders(node: &Node) -> Value {
    node.get("/v1/library/folders").await.unwrap()
}

async fn folders_of(user: &User<'_>) -> Value {
    user.call("get", "/v1/library/folders", json!({})).await.1
}

#[tokio::test(flavor = "multi_thread")]
async fn users_list_and_delete_only_their_own_folders() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let ben = User::new(&lab, "ben").await;
    let data = folder(&sandbox, "data", 100).display().to_string();
    let local = folder(&sandbox, "local", 100).display().to_string();
    laptop.expect(&words(&job(&sandbox, &data, &["--rm"]))).await.unwrap();
    laptop.expect(&words(&job(&sandbox, &local, &["--rm", "--here"]))).await.unwrap();
    assert!(ben.run(&["library", "forget", &data]).await.unwrap_err().contains("there is no folder"));
    ben.run(&words(&job(&sandbox, &data, &[]))).await.unwrap();

    let hers = folders(&laptop).await;
    let at_lab = rows(&hers).iter().filter(|row| row["lab"].is_string());
    assert_eq!(names(&hers), ["data", "local"]);
    assert_eq!(names(&at_lab.cloned().collect()), ["data"]);
    assert_eq!(names(&folders_of(&ben).await), ["data"]);
    let all = folders(&lab).await;
    assert!(["@ana", "@ben"].iter().all(|user| rows(&all).iter().any(|row| text(row, "name").ends_with(user))));

    assert_eq!(laptop.json(&["library", "forget", &data]).await.unwrap()["folders"], 1);
    laptop.until("/v1/library/folders", |folders| names(folders) == ["local"]).await.unwrap();
    let his = folders_of(&ben).await;
    assert!(his[0]["deleted"] == false && his[0]["bytes"].as_u64() > Some(100), "{his}");

    let operator = lab.expect(&["token", "create", "operator", "--scope", "operate"]).await.unwrap();
    let mut forget = lab.program();
    forget.env("TOMBOLO_TOKEN", operator.trim()).args(["library", "forget", "--all"]);
    assert!(String::from_utf8(forget.output().await.unwrap().stderr).unwrap().contains("needs admin"));

    lab.stop().await.unwrap();
    assert!(laptop.expect(&["library", "forget", "--all"]).await.unwrap_err().to_string().contains("--here"));
    laptop.expect(&["library", "forget", "--all", "--here"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_has_most_of_the_library_but_leaves_some() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "[library]\nsize = \"100Mi\"\n").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let ben = User::new(&lab, "ben").await;
    let job_with = |name: &str, mebibytes: usize, options: &[&str]| {
        job(&sandbox, folder(&sandbox, name, mebibytes * MIB).to_str().unwrap(), options)
    };
    ben.run(&words(&job_with("his", 1, &["--rm"]))).await.unwrap();

    // Her own unused folder gives way, although his is older.
    laptop.expect(&words(&job_with("first", 45, &["--rm"]))).await.unwrap();
    laptop.expect(&words(&job_with("second", 70, &["--name=kept"]))).await.unwrap();
    assert_eq!(names(&folders(&lab).await), ["his", "second"]);

    let third = job_with("third", 20, &["--rm"]);
    let refusal = laptop.expect(&words(&third)).await.unwrap_err().to_string();
    assert!(refusal.contains("your share of your lab's library"), "{refusal}");
    let body = json!({ "digest": Digest::of(b"third"), "size": 20 * MIB });
    let refusal = laptop.client().unwrap().post("/lab/v1/library/uploads", &body).await.unwrap_err().to_string();
    assert!(refusal.contains("your share"), "{refusal}");
    let ana = User::new(&lab, "ana").await;
    let (status, _) = ana.call("post", "/v1/library/blobs", json!("x".repeat(11 * MIB))).await;
    assert_eq!(status, StatusCode::INSUFFICIENT_STORAGE);
    ben.run(&words(&job_with("more", 10, &["--rm"]))).await.unwrap();

    laptop.expect(&["delete", "kept"]).await.unwrap();
    laptop.expect(&words(&third)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_digest_gives_no_access_to_the_files_of_another_user() {
    let sandbox = support::sandbox();
    let mut lab = lab(&sandbox, "").await;
    let ana = User::new(&lab, "ana").await;
    let ben = User::new(&lab, "ben").await;
    let upload = async |user: &User<'_>, content: Value| user.call("post", "/v1/library/blobs", content).await.1;
    let blob = upload(&ben, json!("secret")).await;
    let files = json!([{ "name": "name", "digest": blob["digest"] }]);
    let input = json!({ "files": files });
    let packed = json!({ "name": "data", "parts": { "files": files, "archives": [] } });
    let his_input = ben.call("post", "/v1/inputs", input.clone()).await.1;
    let his_folder = ben.call("post", "/v1/library/folders", packed.clone()).await.1;
    let his_folder = text(&his_folder, "reference");
    assert!(!his_folder.contains("ben"), "{his_folder}");

    let download = format!("/v1/library/blobs/{}", text(&blob, "digest"));
    assert_eq!(ana.call("get", &download, json!({})).await.0, StatusCode::NOT_FOUND);
    assert_eq!(ana.call("post", "/v1/library/uploads", blob.clone()).await.1["complete"], false);
    assert_eq!(ana.call("post", "/v1/inputs", input).await.0, StatusCode::NOT_FOUND);
    assert_eq!(ana.call("post", "/v1/library/folders", packed).await.0, StatusCode::NOT_FOUND);

    // She knows his manifest, and sends a copy of it.
    let (_, digest) = his_folder.split_once("@sha256:").unwrap();
    let manifest = ben.call("get", &format!("/v1/library/blobs/{digest}"), json!({})).await.1;
    let copy = upload(&ana, manifest).await;
    let image = json!({ "item": "imported/app", "revision": "1", "manifest": copy["digest"] });
    assert!(text(&ana.call("post", "/v1/library/images", image).await.1, "detail").contains("hasn't been uploaded"));
    let empty =
        json!({ "name": "data", "parts": { "files": [{ "name": "a", "digest": copy["digest"] }], "archives": [] } });
    let her_folder = ana.call("post", "/v1/library/folders", empty).await.1;
    let (her_item, _) = text(&her_folder, "reference").split_once('@').unwrap();
    for source in [
        his_folder,
        text(&his_input, "reference"),
        &format!("{her_item}@sha256:{digest}"),
        &format!("{her_item}@sha256:{}", text(&copy, "digest")),
        &format!("library.internal/imported/app@sha256:{digest}"),
    ] {
        let refusal = ana.run(&words(&job(&sandbox, source, &["--rm"]))).await.unwrap_err();
        assert!(refusal.contains("isn't one of your uploads"), "{source}: {refusal}");
    }
    assert!(ben.run(&words(&job(&sandbox, his_folder, &["--rm"]))).await.unwrap().contains("secret"));

    let published = folder(&sandbox, "published", 1).join("name");
    lab.expect(&["library", "publish", "data:1", published.to_str().unwrap()]).await.unwrap();
    ana.run(&["library", "fetch", "data:1", "--to", sandbox.path().join("copy").to_str().unwrap()]).await.unwrap();

    lab.stop().await.unwrap();
    lab.start().await.unwrap();
    lab.expect(&["token", "revoke", "ben"]).await.unwrap();
    assert_eq!(User::new(&lab, "ben").await.call("get", &download, json!({})).await.1, "secret");
}
