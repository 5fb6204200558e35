//! `exec`, `cp` and `restart`, for containers on another node and on this one. Without Docker and a static busybox, the tests of
//! containers only say so.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    process::Stdio,
    time::Duration,
};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tombolo::sandbox::{Node, Output};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image},
    support::{Pair, intent, live_contracts, offer, page, refused, running, submit},
};

/// Runs the container `box`, with a file of the library at `/models`, for the borrower or for the provider itself.
async fn with_box(is_local: bool, check: impl AsyncFnOnce(&Pair, &Node)) {
    if !create_image() {
        return;
    }
    let pair = Pair::new(&container_offer("2", 8), SETTINGS).await;
    let owner = if is_local { &pair.provider } else { &pair.borrower };
    let model = pair.sandbox.path().join("model");
    fs::write(&model, "weights").unwrap();
    owner.expect(&["library", "publish", "heart:1", model.to_str().unwrap()]).await.unwrap();
    let spec = format!(
        "  workloads:
    - name: shell
      image: {IMAGE}
      args: [/bin/sh, -c, 'trap exit TERM; busybox sleep 3600 & wait']
      mounts: {{ /models: 'library.internal/heart:1' }}
      resources: {{ cpu: 500m, memory: 64Mi }}
"
    );
    let id = submit(owner, &intent(&pair.sandbox, "box", &spec)).await;
    running(owner, &id).await;
    check(&pair, owner).await;
    owner.expect(&["delete", &id, "--wait"]).await.unwrap();
}

async fn shell(node: &Node, script: &str) -> Output {
    node.command(&["exec", "box", "--", "sh", "-c", script]).await.unwrap()
}

async fn commands_work(_: &Pair, node: &Node) {
    let output = shell(node, "echo out; echo err >&2; exit 7").await;
    assert_eq!((output.code, &*output.stdout, &*output.stderr), (Some(7), "out\n", "err\n"));

    let bytes: Vec<_> = (0..=u8::MAX).cycle().take(3 << 20).collect();
    let mut program = node.program();
    program.args(["exec", "box", "--", "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut cat = program.spawn().unwrap();
    let mut input = cat.stdin.take().unwrap();
    let sent = bytes.clone();
    tokio::spawn(async move { input.write_all(&sent).await.unwrap() });
    let output = cat.wait_with_output().await.unwrap();
    assert!(output.status.success(), "{}: {} bytes", output.status, output.stdout.len());
    assert!(output.stdout == bytes, "{}: {} bytes", output.status, output.stdout.len());

    let has_terminal = ["--", "sh", "-c", "test -t 1"];
    for (flag, code) in [("-tn", 0), ("-i", 1)] {
        let output = node.command(&[&["exec", "box", flag], &has_terminal[..]].concat()).await.unwrap();
        assert_eq!(output.code, Some(code), "{output:?}");
    }
    for (args, reason) in [
        (&["box", "--container", "other"][..], "no container 'other', only main"),
        (&["box", "--workload", "other"], "no running replica 'other'"),
        (&["box/17"], "has no tasks"),
        (&["nothing"], "nothing"),
    ] {
        refused(&node.command(&[&["exec"], args, &["--", "sh"]].concat()).await.unwrap(), 125, &[reason]);
    }
    assert_eq!(node.command(&["exec", "box"]).await.unwrap().code, Some(125));
    command_ends_with_its_token(node).await;
}

async fn command_ends_with_its_token(node: &Node) {
    let token = node.expect(&["token", "create", "colleague", "--scope", "operate"]).await.unwrap();
    let mut program = node.program();
    program.args(["exec", "box", "--", "cat"]).env("TOMBOLO_TOKEN", token.trim());
    let mut cat = program.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    // As long as its input is open, `cat` doesn't end by itself.
    let mut input = cat.stdin.take().unwrap();
    input.write_all(b"x").await.unwrap();
    assert_eq!(cat.stdout.as_mut().unwrap().read_u8().await.unwrap(), b'x');
    node.expect(&["token", "revoke", "colleague"]).await.unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(60), cat.wait()).await;
    assert!(!ended.expect("the command has outlived its token").unwrap().success());
}

async fn copies_work(pair: &Pair, node: &Node) {
    let path = |name: &str| pair.sandbox.path().join(name).to_str().unwrap().to_owned();
    let copy = async |from: &str, to: &str| node.command(&["cp", from, to]).await.unwrap();
    let copied = async |from: &str, to: &str| node.expect(&["cp", from, to]).await.unwrap();
    let bytes: Vec<_> = (0..=250).cycle().take(3 << 20).collect();
    fs::create_dir_all(path("data/deep")).unwrap();
    fs::write(path("data/deep/bytes"), &bytes).unwrap();
    fs::write(path("data/run"), "#!/bin/sh\necho ran").unwrap();
    fs::set_permissions(path("data/run"), fs::Permissions::from_mode(0o755)).unwrap();
    symlink("../run", path("data/deep/link")).unwrap();

    copied(&path("data"), "box:/www").await;
    copied(&path("data/run"), "box:/renamed").await;
    copied(&path("data/."), "box:/www").await;
    let script = "/www/data/deep/link; /renamed; /www/run; cd /www/data; busybox ln -s /etc out; busybox mkfifo pipe";
    assert_eq!(shell(node, script).await.stdout, "ran\nran\nran\n");

    let output = copy("box:/www/data", &path("back")).await;
    assert_eq!((output.code, output.stderr.matches("left out").count()), (Some(0), 2), "{output:?}");
    assert!(fs::read(path("back/deep/bytes")).unwrap() == bytes);
    copied("box:/www/deep/link", &path("back")).await;
    assert_eq!(fs::read(path("back/link")).unwrap(), fs::read(path("back/deep/link")).unwrap());

    refused(&copy("box:/missing", &path("back")).await, 1, &["has no /missing"]);
    refused(&copy(&path("data"), "box:/missing/deep").await, 1, &["has no /missing"]);
    refused(&copy(&path("data"), "box:/renamed").await, 1, &["cannot replace"]);
    refused(&copy(&path("data"), &path("back")).await, 2, &["NAME:PATH"]);
    refused(&copy(&path("data"), "box:/models").await, 1, &["read-only"]);
    shell(node, "busybox ln -s / /root-link").await;
    refused(&copy(&path("data/run"), "box:/root-link/models/model").await, 1, &["read-only"]);
    assert_eq!(shell(node, "cat /models/*").await.stdout, "weights");
    fs::File::create(path("large")).unwrap().set_len(257 << 20).unwrap();
    refused(&copy(&path("large"), "box:/").await, 1, &["free storage"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn command_at_a_provider_has_its_streams_and_its_exit_code() {
    with_box(false, commands_work).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_travel_to_a_provider_and_back_within_the_containers_limits() {
    with_box(false, copies_work).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_of_this_node_take_commands_and_files_too() {
    with_box(true, async |pair, node| {
        commands_work(pair, node).await;
        copies_work(pair, node).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_gives_a_new_container_under_the_same_contract() {
    with_box(false, async |_, node| {
        let contracts = live_contracts(node).await;
        assert_eq!(shell(node, "echo >/mark").await.code, Some(0));
        refused(&node.command(&["restart", "box", "--workload", "other"]).await.unwrap(), 1, &["no running replica"]);
        assert_eq!(node.expect(&["restart", "box"]).await.unwrap().trim(), "restarting box");
        while shell(node, "test -e /mark || echo new").await.stdout != "new\n" {}
        assert_eq!(live_contracts(node).await, contracts);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn components_refuse_commands_and_copies() {
    let pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    running(&pair.borrower, &submit(&pair.borrower, &page(&pair.sandbox, "box")).await).await;
    refused(&shell(&pair.borrower, "true").await, 125, &["'web' is not a container"]);
    let copy = ["cp", "box:/etc", pair.sandbox.path().to_str().unwrap()];
    refused(&pair.borrower.command(&copy).await.unwrap(), 1, &["'web' is not a container"]);
}
