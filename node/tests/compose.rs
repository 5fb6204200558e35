//! `submit` with compose files: their files on a real disk, and an application on a real engine.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};
use tombolo::sandbox::Sandbox;

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, leftovers},
    support::{self, FAST, Pair, ask_until, refused, rows, running, text},
};

const SHOP: &str = include_str!("containers/compose.yaml");

fn project(sandbox: &Sandbox, files: &[(&str, &[u8])]) -> PathBuf {
    let folder = sandbox.path().join("shop");
    for (name, bytes) in files {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
    folder
}

fn word(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn application_runs_with_its_names_order_files_and_volumes() {
    if !create_image() {
        return;
    }
    let offer = container_offer("2", 8).replace("architecture", "storage = \"1Gi\", architecture");
    let pair = Pair::new(&offer, SETTINGS).await;
    let env = format!("IMAGE={IMAGE}\nPASSWORD='s3$cret'\n");
    let page = b"#!/bin/sh\nprintf 'Content-Type: text/plain\\r\\n\\r\\n'\necho $PASSWORD $(cat /shared/* /motto /seeded/note)\n";
    let files: [(_, &[u8]); 5] = [
        ("compose.yaml", SHOP.as_bytes()),
        (".env", env.as_bytes()),
        ("www/cgi-bin/index.cgi", page),
        ("motto.txt", b"fresh\n"),
        ("seeded/note", b"daily\n"),
    ];
    let folder = project(&pair.sandbox, &files);
    fs::set_permissions(folder.join("www/cgi-bin/index.cgi"), fs::Permissions::from_mode(0o755)).unwrap();

    let id = support::submit(&pair.borrower, &folder).await;
    let shop = running(&pair.borrower, &id).await;
    let web = rows(&shop["workloads"]).iter().find(|row| row["name"] == "web").unwrap();
    // The container runs before its program listens.
    let url = text(&web["endpoints"][0], "url");
    let page = ask_until(|| async { reqwest::get(url).await.ok()?.text().await.ok() }).await;
    assert_eq!(page, "s3$cret page of a container migrated fresh daily\n");
    assert!(!shop.to_string().contains("s3$cret"));

    let again = pair.borrower.command(&["submit", word(&folder.join("compose.yaml"))]).await.unwrap();
    assert!(again.stderr.contains("workload shop unchanged"), "{again:?}");
    pair.borrower.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
    assert_eq!(leftovers(pair.provider.id()), "");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn project_leaves_the_one_with_a_number_after_its_name_alone() {
    if !create_image() {
        return;
    }
    let pair = Pair::new(&container_offer("2", 8), SETTINGS).await;
    for (name, outcome) in [("shop-2", "created"), ("shop", "created"), ("shop", "unchanged")] {
        let text = format!("name: {name}\nservices:\n  web: {{ image: '{IMAGE}', scale: 0 }}\n");
        let folder = project(&pair.sandbox, &[("compose.yaml", text.as_bytes())]);
        let output = pair.borrower.command(&["submit", word(&folder)]).await.unwrap();
        assert!(output.stderr.contains(&format!("workload {name} {outcome}")), "{output:?}");
    }
    pair.borrower.expect(&["delete", "shop", "shop-2", "--wait"]).await.unwrap();
    pair.audited().await;
}

#[tokio::test]
async fn a_folder_stands_for_one_project_inside_it() {
    let sandbox = support::sandbox();
    let node = sandbox.node("node");
    let text: &[u8] = b"services:\n  web: { image: nginx }\n";
    let folder =
        project(&sandbox, &["dev.yaml", "live.yaml", "a/compose.yaml", "b/compose.yaml"].map(|name| (name, text)));
    let a = folder.join("a");
    let b = folder.join("b");
    let submit = async |words: &[&str]| node.command(&[&["submit", "--dry-run"], words].concat()).await.unwrap();
    refused(&submit(&[word(&folder)]).await, 1, &["has no compose.yaml"]);
    refused(&submit(&[word(&a), word(&b)]).await, 1, &["submit it separately"]);
    symlink("../live.yaml", a.join("compose.override.yaml")).unwrap();
    refused(&submit(&[word(&a)]).await, 1, &["compose.override.yaml points outside"]);
    // The file lies inside, but its folder would become that of the project.
    symlink("..", b.join("up")).unwrap();
    symlink("b/compose.yaml", folder.join("back.yaml")).unwrap();
    fs::write(b.join(".env"), "COMPOSE_FILE=up/back.yaml").unwrap();
    refused(&submit(&[word(&b)]).await, 1, &["back.yaml points outside"]);
    assert_eq!(submit(&["--image", "nginx", "--without", "web"]).await.code, Some(2));
}

#[test]
fn the_shell_completes_files_and_standard_input_has_no_folder() {
    let sandbox = support::sandbox();
    let folder = project(&sandbox, &[("compose.yaml", b"services:\n  web: { image: nginx }\n")]);
    let printed = |command: &mut Command| String::from_utf8(command.output().unwrap().stdout).unwrap();
    let program = || Command::new(env!("CARGO_BIN_EXE_tombolo"));
    let words = ["--", "tombolo", "submit", "co"];
    assert_eq!(printed(program().current_dir(&folder).env("TOMBOLO_COMPLETE", "fish").args(words)), "compose.yaml\n");
    let input = fs::File::open(folder.join("compose.yaml")).unwrap();
    let plan = printed(program().args(["submit", "--dry-run", "/dev/stdin"]).stdin(input));
    assert_eq!(plan.lines().next(), Some("web"));
}

#[tokio::test]
async fn files_are_read_as_people_save_them() {
    let sandbox = support::sandbox();
    let node = sandbox.node("node");
    let texts = ["services:\n  web:\n    image: nginx:${TAG}\n    command: >\n      a\n      b\n", "TAG=\"1.27\"\n"];
    let encodings: [fn(&str) -> Vec<u8>; 3] = [
        |text| text.into(),
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into(),
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ];
    for encode in encodings {
        let folder = project(&sandbox, &[("docker-compose.yml", &encode(texts[0])), (".env", &encode(texts[1]))]);
        let plan = node.json(&["submit", "--dry-run", word(&folder)]).await.unwrap();
        let container = plan.pointer("/intent/workloads/0/workload/image/Pod/containers/0");
        let expected = json!({ "name": "web", "image": "nginx:1.27", "args": ["a", "b"], "addCapabilities": ["ALL"], "restart": "OnInterruption" });
        assert_eq!(container, Some(&expected));
    }
}

#[tokio::test]
async fn links_that_leave_the_folder_need_consent() {
    let sandbox = support::sandbox();
    let node = sandbox.node("node");
    let text = b"services:\n  web: { image: nginx, volumes: ['./www:/www:ro'] }\n";
    let folder = project(&sandbox, &[("compose.yaml", text), ("www/index.html", b"page")]);
    let key = sandbox.path().canonicalize().unwrap().join("key");
    fs::write(&key, "private").unwrap();
    symlink("../../key", folder.join("www/logo")).unwrap();
    let args = ["submit", "--dry-run", word(&folder)];
    refused(&node.command(&args).await.unwrap(), 1, &["web: volumes[0]", &format!("--allow {}", word(&key)), "line 2"]);

    let args = [&args[..], &["--allow", word(&key)]].concat();
    assert_eq!(node.json(&args).await.unwrap()["files"], json!({ "www/index.html": 4, word(&key): 7 }));
    assert!(node.expect(&args).await.unwrap().contains("sends www/index.html"));

    // A link that makes a loop can't be replaced by copies, so the folder travels packed, with its links.
    symlink(".", folder.join("www/again")).unwrap();
    assert!(node.expect(&args).await.unwrap().contains("sends www ("));
}

#[tokio::test(flavor = "multi_thread")]
async fn posted_text_gets_neither_files_nor_variables_of_the_daemon() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", FAST).await.unwrap();
    let client = node.client().unwrap();
    let post = async |keys: &str| -> String {
        let text = format!("services: {{ web: {{ image: nginx, {keys} }} }}");
        let posted: anyhow::Result<Value> = client.upload("/v1/manifests?dryRun=true", text.into_bytes()).await;
        format!("{:#}", posted.unwrap_err())
    };
    assert!(post("env_file: config.toml").await.contains("run 'tombolo submit FOLDER'"));
    assert!(post("command: ['${PATH:?}']").await.contains("the variable PATH has no value"));
    // The text itself is valid.
    assert!(post("ports: [80]").await.contains("can run containers"));
    node.stop().await.unwrap();
}
