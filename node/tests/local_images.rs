//! Images that the user's engine builds, at a provider that may neither pull nor share any image.

use std::fs;

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, docker, import, leftovers},
    jobs::{Lab, finish},
    support::{self, FAST, ask_until, borders::TwoDomains, refused, rows, text},
};

const NAME: &str = "tombolo-built-web";
const NOTE: &str = "providers will receive your local image";
const PROJECT: &str = "name: tombolo-built
services:
  web:
    build: .
    command: sh -c 'cat /version >>/data/seen; busybox touch /ready; busybox sleep 1d'
    healthcheck: { test: cat /ready, interval: 1s }
    volumes: [/data]
    mem_limit: 64m
    stop_grace_period: 1s
    x-tombolo: { size: 1Mi }";

#[tokio::test(flavor = "multi_thread")]
async fn built_image_runs_in_another_domain_and_a_rebuild_keeps_the_volume() {
    if !create_image() {
        return;
    }
    let settings = FAST.replace("[vfabric]", "[runtime]\nregistries = []\n[vfabric]\nruntimes = [\"wasm\", \"oci\"]");
    let offer = container_offer("2", 4).replace("architecture", "storage = \"1Gi\", architecture");
    let domains = TwoDomains::new(&offer, &settings).await;
    let user = &domains.c;
    let folder = domains.sandbox.path().join("project");
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("compose.yaml"), PROJECT).unwrap();
    fs::write(folder.join("Dockerfile"), format!("FROM {IMAGE}\nCOPY version /")).unwrap();
    let submit = ["submit", "--wait", folder.to_str().unwrap()];

    assert!(user.expect(&[&submit[..], &["--dry-run"]].concat()).await.unwrap().contains("would build"));
    let failed = user.command(&submit).await.unwrap();
    assert!(failed.code == Some(1), "{}", failed.stderr);
    assert!(failed.stderr.contains("nothing was submitted"), "{}", failed.stderr);
    assert!(rows(&user.get("/v1/library").await.unwrap()).is_empty());

    for (version, outcome) in [("1", "built created"), ("1", "built unchanged"), ("2", "built changed")] {
        fs::write(folder.join("version"), version).unwrap();
        let done = user.command(&submit).await.unwrap();
        assert!(done.code == Some(0), "{}", done.stderr);
        assert!(done.stderr.contains(outcome), "{}", done.stderr);
        assert!(done.stderr.contains(NOTE), "{}", done.stderr);
        assert!(done.stderr.contains(" for linux/"), "{}", done.stderr);
    }
    assert_eq!(user.expect(&["exec", "tombolo-built", "--", "cat", "/data/seen"]).await.unwrap(), "12");
    user.expect(&["delete", "tombolo-built", "--wait", "--delete-data"]).await.unwrap();

    let job = ["job", "run", "--rm", "--memory", "128Mi", "--disk", "64Mi", "--image", NAME, "cat", "/version"];
    assert_eq!(user.expect(&job).await.unwrap().trim(), "2");

    let file = folder.join("saved.tar").display().to_string();
    docker(&["save", "--output", &file, NAME]).unwrap();
    refused(&user.command(&["library", "import", &file]).await.unwrap(), 1, &["--as"]);
    user.expect(&["library", "import", &file, "--as", "saved:1"]).await.unwrap();
    let library = user.get("/v1/library").await.unwrap();
    assert_eq!(library[0]["digest"].as_str().unwrap(), library[1]["digest"]);
    docker(&["rmi", NAME]);
    domains.audited().await;
}

/// Two users' `submit` can interleave like this, if their images have the same name.
#[tokio::test(flavor = "multi_thread")]
async fn image_still_runs_if_another_import_takes_its_tag_before_the_submission() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let offer = container_offer("2", 4).replace("architecture", "storage = \"1Gi\", architecture");
    let node = sandbox.create_domain("node", "test", &format!("{SETTINGS}\n{offer}")).await.unwrap();
    let name = "tombolo-namesake:1";
    let mut digests = Vec::new();
    for page in ["first", "second"] {
        import(name, page);
        node.expect(&["library", "import", name, "--as", "imported/namesake:1"]).await.unwrap();
        docker(&["rmi", name]);
        digests.push(text(&node.get("/v1/library").await.unwrap()[0], "digest").to_owned());
    }
    let run = async |digest: &str| {
        let image = format!("library.internal/imported/namesake@sha256:{digest}");
        let job = format!("job run --rm --memory 128Mi --disk 64Mi --image {image} busybox cat /www/index.html");
        node.command(&job.split(' ').collect::<Vec<_>>()).await.unwrap()
    };
    let first = run(&digests[0]).await;
    assert_eq!(first.stdout.trim(), "first", "{first:?}");
    assert!(run(&"0".repeat(64)).await.stderr.contains("the library has no"));
    let id = text(&node.get("/v1/status").await.unwrap()[0], "id").to_owned();
    ask_until(|| async { leftovers(&id).is_empty().then_some(()) }).await;
    docker(&["rmi", &format!("library.internal/imported/namesake:{}", digests[0])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn build_with_a_slash_in_its_name_is_uploaded_unless_the_user_forbids_that() {
    let Some(lab) = Lab::new(SETTINGS).await else { return };
    let name = "tombolo-lab/model:1";
    import(name, "new");
    for (option, is_uploaded) in [("", true), ("--no-local-images", false)] {
        let job = format!("job run --rm --memory 128Mi --disk 64Mi {option} --image {name} cat /www/index.html");
        let output = finish(lab.program(&Vec::from_iter(job.split_whitespace()))).await;
        assert_eq!(output.stdout, "new", "{output:?}");
        assert_eq!(output.stderr.contains(NOTE), is_uploaded, "{output:?}");
    }
    docker(&["rmi", name]);
}
