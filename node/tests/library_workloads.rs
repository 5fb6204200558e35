//! Images, components and files of a library, for workloads in another domain. Without Docker and a static busybox, the first test only
//! says so.

use std::fs;

use kernel::Digest;
use serde_json::Value;
use tombolo::sandbox::Node;

use crate::{
    containers::{IMAGE, container_offer, create_image, docker, leftovers},
    support::{
        BATCH, FAST, Pair, available, borders::TwoDomains, fetch, intent, offer, refused, restored, running, submit,
        text,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn another_domain_runs_an_image_with_files_that_no_registry_has() {
    if !create_image() {
        return;
    }
    let settings = format!("{FAST}runtimes = [\"wasm\", \"oci\"]\n");
    let settings =
        settings.replace("[rear]\nsettle = \"1s\"\n", "").replace("[vfabric]", "[rear]\nsettle = \"1s\"\n[vfabric]");
    let mut domains = TwoDomains::new(&container_offer("2", 4), &settings).await;
    let borrower = &domains.c;
    let provider = &domains.p;
    let folder = domains.sandbox.path();
    let before = available(provider).await;

    // An interrupted run of this test leaves its image.
    for image in docker(&["images", "--format", "{{.Repository}}:{{.Tag}}", "library.internal/pages"]).unwrap().lines()
    {
        docker(&["rmi", image]);
    }
    let login = borrower.json(&["library", "login"]).await.unwrap();
    let registry = text(&login, "registry");
    let config = folder.join("docker");
    let client = |args: &[&str]| docker(&[&["--config", config.to_str().unwrap()], args].concat()).unwrap();
    client(&["login", registry, "--username", text(&login, "user"), "--password", text(&login, "token")]);
    let image = format!("{registry}/pages:1");
    client(&["tag", IMAGE, &image]);
    client(&["push", &image]);
    client(&["rmi", &image]);
    // The borrower has the image, and its supernode has the files.
    let page = folder.join("index.html");
    for revision in ["1", "2"] {
        fs::write(&page, format!("model {revision}\n")).unwrap();
        let name = format!("heart:{revision}");
        domains.sc.expect(&["library", "publish", &name, page.to_str().unwrap()]).await.unwrap();
    }
    let copy = folder.join("copy");
    borrower.expect(&["library", "fetch", "heart:1", "--to", copy.to_str().unwrap()]).await.unwrap();
    assert_eq!(fs::read_to_string(copy.join("index.html")).unwrap(), "model 1\n");

    let spec = |files: &str| {
        format!(
            "  workloads:
    - name: web
      image: library.internal/pages:1
      mounts: {{ /models: 'library.internal/{files}' }}
      args: [/bin/sh, -c, 'busybox httpd -f -p 80 -h /models']
      ports: [{{ name: http, port: 80 }}]
      resources: {{ cpu: 100m, memory: 32Mi }}
"
        )
    };
    let unknown = intent(&domains.sandbox, "unknown", &spec("heart:3"));
    let output = borrower.command(&["submit", unknown.to_str().unwrap()]).await.unwrap();
    refused(&output, 1, &["heart:3", "the newest revisions are 2, 1"]);

    let id = submit(borrower, &intent(&domains.sandbox, "web", &spec("heart:2"))).await;
    // The container runs before its program listens.
    while fetch(&running(borrower, &id).await).await.as_deref() != Ok("model 2\n") {}
    let log = borrower.expect(&["logs", &id]).await.unwrap();
    assert!(log.contains("unpacking library.internal/pages"), "{log}");
    borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    restored(provider, &before).await;
    while !leftovers(provider.id()).is_empty() {}

    // The engine keeps the image for the next workload.
    let id = submit(borrower, &intent(&domains.sandbox, "again", &spec("heart:2"))).await;
    running(borrower, &id).await;
    let log = borrower.expect(&["logs", &id]).await.unwrap();
    assert!(log.contains("copying"), "{log}");
    assert!(!log.contains("unpacking"), "{log}");
    borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    restored(provider, &before).await;

    // An hour later it goes, also after a restart.
    domains.p.stop().await.unwrap();
    let list = domains.p.dir().join("containers/pulled-images");
    let image = fs::read_to_string(&list).unwrap().split_whitespace().take(2).collect::<Vec<_>>().join(" ");
    fs::write(&list, format!("{image} unused-since=0\n")).unwrap();
    domains.p.start().await.unwrap();
    while docker(&["images", "--quiet", "library.internal/pages"]).is_some_and(|images| !images.is_empty()) {}
    domains.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_component_in_another_domain_reads_files_and_cannot_change_them() {
    let domains = TwoDomains::new(&offer("4", "4Gi", 8), FAST).await;
    let borrower = &domains.c;
    let folder = domains.sandbox.path();
    fs::write(folder.join("batch.wasm"), BATCH).unwrap();
    fs::write(folder.join("words.txt"), "model 1\n").unwrap();
    for (name, file) in [("batch:1", "batch.wasm"), ("heart:1", "words.txt")] {
        borrower.expect(&["library", "publish", name, folder.join(file).to_str().unwrap()]).await.unwrap();
    }
    let start = async |name: &str, program: &str, files: &str, output: &str| {
        let spec = format!(
            "  workloads:
    - name: reader
      wasm: {program}
      mounts: {{ /models: 'library.internal/{files}' }}
      env: {{ INPUT: /models/words.txt{output} }}
      restart: never
      resources: {{ cpu: 500m, memory: 64Mi }}
  term: 1h
"
        );
        submit(borrower, &intent(&domains.sandbox, name, &spec)).await
    };
    let run = async |name: &str, program: &str, output: &str, phase: &str| {
        let id = start(name, program, "heart:1", output).await;
        borrower.follow(&id, |intent| intent["phase"] == phase).await.unwrap();
        borrower.expect(&["logs", name]).await.unwrap()
    };
    let log = run("reading", "library.internal/batch:1", "", "Succeeded").await;
    assert!(log.lines().any(|line| line == "model 1"), "{log}");
    let log = run("writing", "./batch.wasm", ", OUTPUT: /models/words.txt", "Failed").await;
    assert!(log.contains("/models/words.txt: "), "{log}");

    // The provider has the same file in its own library. But the borrower only knows its digest: somebody has removed the file.
    let file = folder.join("words.txt");
    let secret = "the provider's model\n";
    fs::write(&file, secret).unwrap();
    for node in [borrower, &domains.p] {
        node.expect(&["library", "publish", "secret:1", file.to_str().unwrap()]).await.unwrap();
    }
    let digest = Digest::of(secret.as_bytes()).to_string();
    fs::remove_file(borrower.dir().join("library/blobs").join(digest)).unwrap();
    let id = start("knowing", "./batch.wasm", "secret:1", "").await;
    let is_refused = |intent: &Value| text(intent, "reason").contains("cannot get library.internal/secret");
    borrower.follow(&id, is_refused).await.unwrap();
    borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    domains.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_files_of_a_borrower_leave_room_for_the_provider_and_go_when_it_needs_more() {
    let pair = Pair::new(&offer("4", "4Gi", 8), &format!("{FAST}[library]\nsize = \"1Mi\"\n")).await;
    let borrower = &pair.borrower;
    let provider = &pair.provider;
    let publish = async |node: &Node, name: &str, kibibytes: usize| {
        let file = pair.sandbox.path().join(name);
        fs::write(&file, &name.repeat(kibibytes << 10).as_bytes()[..kibibytes << 10]).unwrap();
        node.expect(&["library", "publish", &format!("{name}:1"), file.to_str().unwrap()]).await.unwrap();
    };
    let mount = async |name: &str| {
        let spec = format!(
            "  workloads:
    - name: web
      wasm: ./hello.wasm
      mounts: {{ /models: 'library.internal/{name}:1' }}
      ports: [{{ name: http, port: 8080 }}]
      resources: {{ cpu: 100m, memory: 64Mi }}
"
        );
        submit(borrower, &intent(&pair.sandbox, name, &spec)).await
    };
    publish(borrower, "large", 600).await;
    publish(borrower, "small", 300).await;
    // Neither intent requests storage.
    let large = mount("large").await;
    running(borrower, &large).await;
    let small = mount("small").await;
    borrower.follow(&small, |intent| intent.to_string().contains("one borrower may use at most")).await.unwrap();
    publish(provider, "first", 200).await;

    for id in [small, large] {
        borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    }
    publish(provider, "second", 700).await;
}
