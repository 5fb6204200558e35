//! Containers on another node, with a real engine. Without Docker and a static busybox, these tests only say so.

use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::symlink,
    path::Path,
    process::{Command, Stdio},
    sync::OnceLock,
};

use kernel::Resources;
use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

use crate::support::{
    self, FAST, Pair, ask_until, available, borders::TwoDomains, fetch, intent, offer, restored, rows, running, submit,
    text,
};

const BUSYBOX: &str = "/bin/busybox";
pub(crate) const IMAGE: &str = "tombolo/test:1";
const SHOP: &str = include_str!("containers/shop.yaml");
const MEMBERS: &str = include_str!("containers/members.yaml");
pub(crate) const SETTINGS: &str = "[vfabric]\nruntimes = [\"wasm\", \"oci\"]\n";

pub(crate) fn docker(args: &[&str]) -> Option<String> {
    let output = Command::new("docker").args(args).stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Creates the image of all tests; `false` if this machine can't run it.
pub(crate) fn create_image() -> bool {
    static HAS_IMAGE: OnceLock<bool> = OnceLock::new();
    *HAS_IMAGE.get_or_init(|| {
        let has_engine = docker(&["version"]).is_some() && Path::new(BUSYBOX).exists();
        if has_engine {
            import(IMAGE, "page of a container\n");
        } else {
            support::skip("needs Docker, and busybox-static for an image");
        }
        has_engine
    })
}

/// Creates an image of busybox with a page.
pub(crate) fn import(name: &str, page: &str) {
    let sandbox = tempfile::tempdir().unwrap();
    let root = sandbox.path().join("image");
    fs::create_dir_all(root.join("bin")).unwrap();
    fs::create_dir(root.join("www")).unwrap();
    fs::copy(BUSYBOX, root.join("bin/busybox")).unwrap();
    for command in ["sh", "cat"] {
        symlink("busybox", root.join("bin").join(command)).unwrap();
    }
    fs::write(root.join("www/index.html"), page).unwrap();
    let archive = sandbox.path().join("image.tar");
    let tar = Command::new("tar").arg("-C").arg(&root).arg("-cf").arg(&archive).arg(".").status().unwrap();
    assert!(tar.success());
    docker(&["import", archive.to_str().unwrap(), name]).unwrap();
}

/// Returns an offer of a node that runs containers.
pub(crate) fn container_offer(cpu: &str, pods: u32) -> String {
    offer(cpu, "1Gi", pods).replace("architecture", "runtimes = [\"wasm\", \"oci\"], architecture")
}

/// Creates two nodes, of which the provider runs containers, and an image; `None` if this machine can't run it.
async fn containers() -> Option<Pair> {
    if !create_image() {
        return None;
    }
    Some(Pair::new(&container_offer("2", 8), SETTINGS).await)
}

/// Returns the containers of a node, running or not.
fn containers_of(id: &str) -> String {
    docker(&["ps", "--all", "--quiet", "--filter", &format!("label=io.tombolo.node={id}")]).unwrap()
}

/// Returns everything that a node has left on the engine.
pub(crate) fn leftovers(id: &str) -> String {
    let volumes = docker(&["volume", "ls", "--quiet", "--filter", &format!("label=io.tombolo.node={id}")]);
    containers_of(id) + &volumes.unwrap()
}

/// Submits the shop with three tiers, and returns its id.
async fn submit_shop(sandbox: &Sandbox, node: &Node, manifest: &str) -> String {
    let file = sandbox.path().join("shop.yaml");
    fs::write(&file, manifest).unwrap();
    submit(node, &file).await
}

async fn shop_works(node: &Node, id: &str) {
    shop_sells(node, id, "42 apples").await;
}

/// Waits until the page of the first tier contains the data of all others.
async fn shop_sells(node: &Node, id: &str, goods: &str) {
    let is_whole = |page: &str| ["web of web", "key s3cret", goods].iter().all(|part| page.contains(part));
    ask_until(|| async {
        let shop = running(node, id).await;
        let url = shop.pointer("/workloads/0/endpoints/0/url").and_then(Value::as_str).unwrap();
        let page = reqwest::get(format!("{url}cgi-bin/page")).await.ok()?.text().await.ok()?;
        is_whole(&page).then_some(())
    })
    .await;
}

fn spec(script: &str, more: &str) -> String {
    format!(
        "  workloads:
    - name: web
      image: {IMAGE}
      args: [/bin/sh, -c, '{script}']
      resources: {{ cpu: 100m, memory: 32Mi }}
      {more}
"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn container_serves_its_port_through_a_crash_and_leaves_nothing_behind() {
    let Some(mut pair) = containers().await else { return };
    let before = available(&pair.provider).await;
    let port = "ports: [{ name: http, port: 80 }]";
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "web", &spec("busybox httpd -f -p 80 -h /www", port))).await;
    let page = async |pair: &Pair| fetch(&running(&pair.borrower, &id).await).await;
    // The container runs before its program listens.
    while page(&pair).await.as_deref() != Ok("page of a container\n") {}

    pair.provider.kill().await.unwrap();
    pair.provider.start().await.unwrap();
    while page(&pair).await.as_deref() != Ok("page of a container\n") {}

    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    restored(&pair.provider, &before).await;
    assert_eq!(leftovers(pair.provider.id()), "");
    pair.audited().await;
}

/// Returns a node's containers with the times of their starts.
fn starts(node: &str) -> BTreeSet<String> {
    let all = containers_of(node);
    let arguments: Vec<_> =
        ["inspect", "--format", "{{.Id}} {{.State.StartedAt}}"].into_iter().chain(all.lines()).collect();
    docker(&arguments).unwrap().lines().map(str::to_owned).collect()
}

const PAGE: &str = "page of a container\n";

/// Submits a page in a container, waits for it, and returns its intent's id.
async fn submit_page(pair: &Pair) -> String {
    let port = "ports: [{ name: http, port: 80 }]";
    let spec = spec("busybox httpd -f -p 80 -h /www", port);
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "web", &spec)).await;
    answers(pair, &id).await;
    id
}

async fn answers(pair: &Pair, id: &str) {
    while fetch(&running(&pair.borrower, id).await).await.as_deref() != Ok(PAGE) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_container_gets_its_own_limit_after_its_start_and_reports_its_usage() {
    let Some(pair) = containers().await else { return };
    let id = submit_page(&pair).await;
    let has_usage = |usage: &Value| usage["replicas"][0]["memoryBytes"].as_u64().is_some_and(|bytes| bytes > 0);
    pair.borrower.until(&format!("/v1/intents/{id}/usage"), has_usage).await.unwrap();
    let limit = |container: &str| docker(&["inspect", "--format", "{{.HostConfig.NanoCpus}}", container]).unwrap();
    // The container of the namespace has no limit.
    let limits = || containers_of(pair.provider.id()).lines().map(limit).collect::<BTreeSet<_>>();
    let expected = BTreeSet::from(["0", "100000000"].map(str::to_owned));
    pair.provider.until("/v1/status", |_| limits() == expected).await.unwrap();
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_run_on_while_their_node_restarts() {
    let Some(mut pair) = containers().await else { return };
    let before = available(&pair.provider).await;
    let id = submit_page(&pair).await;
    let started = starts(pair.provider.id());
    pair.provider.stop().await.unwrap();
    assert_eq!(starts(pair.provider.id()), started, "they run while the node is down");
    pair.provider.start().await.unwrap();
    answers(&pair, &id).await;
    pair.provider.kill().await.unwrap();
    // As after a crash between the removal of a pod's containers and that of its files.
    let lone = pair.provider.dir().join("containers/tombolo-64b826318a6967162fdafcd3");
    std::fs::create_dir(&lone).unwrap();
    pair.provider.start().await.unwrap();
    answers(&pair, &id).await;
    assert_eq!(starts(pair.provider.id()), started);
    assert!(!lone.exists());
    // A starting node removes the containers of a contract that has ended.
    pair.provider.stop().await.unwrap();
    pair.borrower.expect(&["delete", &id]).await.unwrap();
    pair.provider.start().await.unwrap();
    restored(&pair.provider, &before).await;
    while !leftovers(pair.provider.id()).is_empty() {}
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_not_removed_through_an_engine_that_lacks_its_containers() {
    let Some(mut pair) = containers().await else { return };
    submit_page(&pair).await;
    pair.provider.stop().await.unwrap();
    // The engine now looks like one that the node has never used.
    for container in containers_of(pair.provider.id()).lines() {
        docker(&["rm", "--force", container]).unwrap();
    }
    let refused = pair.provider.command(&["node", "remove", "--yes"]).await.unwrap();
    assert!(refused.stderr.contains("set DOCKER_HOST"), "{refused:?}");
    let key = pair.provider.dir().join("node.key");
    assert!(key.exists());
    pair.provider.expect(&["node", "remove", "--yes", "--skip-containers"]).await.unwrap();
    assert!(!key.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_that_others_restart_are_reachable_again() {
    let Some(mut pair) = containers().await else { return };
    let id = submit_page(&pair).await;
    let restart = |pair: &Pair, filter: &str| {
        let name = format!("name={filter}");
        let label = format!("label=io.tombolo.node={}", pair.provider.id());
        let ids = docker(&["ps", "--quiet", "--filter", &label, "--filter", &name]).unwrap();
        let ids: Vec<_> = ["restart", "--time", "0"].into_iter().chain(ids.lines()).collect();
        assert!(ids.len() > 3);
        docker(&ids).unwrap();
    };
    for filter in ["tombolo", "-net"] {
        restart(&pair, filter);
        answers(&pair, &id).await;
    }
    pair.provider.kill().await.unwrap();
    restart(&pair, "-net");
    pair.provider.start().await.unwrap();
    answers(&pair, &id).await;
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn container_has_no_network_but_its_own_and_its_exit_code_is_the_reason() {
    let Some(pair) = containers().await else { return };
    let script = "busybox ls /sys/class/net; echo $TOMBOLO_NODE >&2; exit 3";
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "once", &spec(script, "restart: never"))).await;
    assert_eq!(pair.borrower.command(&["wait", "once"]).await.unwrap().code, Some(3), "`wait` ends with it");
    let failed = pair.borrower.follow(&id, |intent| intent["phase"] == "Failed").await.unwrap();
    assert!(text(&failed, "reason").ends_with("exited with code 3"), "{failed:#}");
    let log = pair.borrower.expect(&["logs", "once"]).await.unwrap();
    // Standard output and standard error arrive separately, so lines may be in another order.
    let lines: BTreeSet<_> = log.lines().collect();
    assert_eq!(lines, BTreeSet::from(["lo", pair.provider.id()]));
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn submit_does_not_report_a_server_that_ends_at_once_as_running() {
    let Some(pair) = containers().await else { return };
    let file = intent(&pair.sandbox, "web", &spec("exit 3", "ports: [{ name: http, port: 80 }]\n      restart: never"));
    let submitted = pair.borrower.command(&["submit", file.to_str().unwrap(), "--wait"]).await.unwrap();
    support::refused(&submitted, 1, &["web failed", "with code 3"]);
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn submit_does_not_report_a_server_as_running_between_two_crashes() {
    let Some(pair) = containers().await else { return };
    // Like a database that is missing a setting, it takes a moment to fail.
    let script = "busybox sleep 1; exit 3";
    let submit = [
        "submit",
        "--replace",
        "--name=web",
        "--image",
        IMAGE,
        "--memory=64Mi",
        "--restart=on-failure",
        "--",
        "sh",
        "-c",
        script,
    ];
    pair.borrower.command(&submit).await.unwrap();
    // The second command certainly sees a crash, followed by a start.
    crate::engine_disk::until_it_says(&pair.borrower, "web", "retrying in 8 s").await;
    support::refused(&pair.borrower.command(&submit).await.unwrap(), 1, &["keeps failing", "with code 3"]);
    pair.borrower.expect(&["delete", "web", "--delete-data", "--wait"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_without_root_resolves_names_under_the_umask_of_the_system_service() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let settings = format!("{SETTINGS}\n{}", container_offer("2", 8));
    let mut provider = sandbox.create_domain("provider", "test", &settings).await.unwrap();
    provider.stop().await.unwrap();
    provider.use_umask(0o077);
    provider.start().await.unwrap();
    let borrower = sandbox.join("consumer", &provider, SETTINGS).await.unwrap();
    let pair = Pair { provider, borrower, sandbox };
    let file = pair.sandbox.path().join("names.yaml");
    let pod = format!(
        "apiVersion: v1
kind: Pod
metadata: {{ name: names }}
spec:
  restartPolicy: Never
  containers:
    - name: names
      image: {IMAGE}
      securityContext: {{ runAsUser: 4711 }}
      command: [sh, -ec, 'busybox id -u; cat /etc/hostname /etc/resolv.conf /etc/hosts; busybox hostname -i']
"
    );
    fs::write(&file, pod).unwrap();
    let id = submit(&pair.borrower, &file).await;
    let waited = pair.borrower.command(&["wait", &id]).await.unwrap();
    let log = pair.borrower.expect(&["logs", &id]).await.unwrap();
    assert!(waited.code == Some(0), "{waited:?}\n{log}");
    assert!(log.starts_with("4711\n"), "{waited:?}\n{log}");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_of_a_cluster_know_their_full_names_and_listen_on_them() {
    let Some(pair) = containers().await else { return };
    let before = available(&pair.provider).await;
    let file = pair.sandbox.path().join("members.yaml");
    fs::write(&file, MEMBERS).unwrap();
    let id = submit(&pair.borrower, &file).await;
    running(&pair.borrower, &id).await;
    for member in ["member-0", "member-1"] {
        let name = format!("{member}.members.default.svc.cluster.local");
        let is_whole = |log: &str| {
            log.lines().any(|line| line == name) && log.contains("httpd -p") && log.matches("page of a").count() == 2
        };
        while !is_whole(&pair.borrower.expect(&["logs", &id, "--workload", member]).await.unwrap()) {}
    }
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    restored(&pair.provider, &before).await;
    assert_eq!(leftovers(pair.provider.id()), "");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tiers_on_one_provider_reach_each_other_through_crashes() {
    let Some(mut pair) = containers().await else { return };
    let before = available(&pair.provider).await;
    let id = submit_shop(&pair.sandbox, &pair.borrower, SHOP).await;
    shop_works(&pair.borrower, &id).await;

    pair.provider.kill().await.unwrap();
    pair.provider.start().await.unwrap();
    shop_works(&pair.borrower, &id).await;
    pair.borrower.kill().await.unwrap();
    pair.borrower.start().await.unwrap();
    shop_works(&pair.borrower, &id).await;

    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    restored(&pair.provider, &before).await;
    assert_eq!(leftovers(pair.provider.id()), "");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_was_built_again_under_its_tag_replaces_the_old_one() {
    let Some(pair) = containers().await else { return };
    let manifest = pair.sandbox.path().join("site.yaml");
    let site = "apiVersion: v1\nkind: Pod\nmetadata: { name: site }\nspec:\n  containers:\n    - name: site\n      \
                image: tombolo/rebuilt:1\n      command: [busybox, httpd, -f, -p, \"8080\", -h, /www]\n      \
                ports: [{ containerPort: 8080 }]\n";
    fs::write(&manifest, site).unwrap();
    for page in ["first", "second"] {
        import("tombolo/rebuilt:1", page);
        let id = submit(&pair.borrower, &manifest).await;
        ask_until(|| async { fetch(&running(&pair.borrower, &id).await).await.ok().filter(|found| found == page) })
            .await;
    }
    docker(&["rmi", "--force", "tombolo/rebuilt:1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_manifest_replaces_only_the_changed_workload() {
    let Some(pair) = containers().await else { return };
    let id = submit_shop(&pair.sandbox, &pair.borrower, SHOP).await;
    shop_works(&pair.borrower, &id).await;
    // Four pods have five containers, and each pod has another one for its network.
    let settled = || {
        ask_until(|| async {
            let now: BTreeSet<_> = containers_of(pair.provider.id()).lines().map(str::to_owned).collect();
            (now.len() == 9).then_some(now)
        })
    };
    let before = settled().await;

    let changed = SHOP.replace("42 apples", "43 apples");
    assert_eq!(submit_shop(&pair.sandbox, &pair.borrower, &changed).await, id);
    shop_sells(&pair.borrower, &id, "43 apples").await;
    assert_eq!(before.intersection(&settled().await).count(), 6, "only one pod is replaced");
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tiers_in_two_domains_reach_each_other() {
    if !create_image() {
        return;
    }
    let settings = format!("{FAST}runtimes = [\"wasm\", \"oci\"]\n[runtime]\nshared-images = [\"{IMAGE}\"]\n");
    let settings =
        settings.replace("[rear]\nsettle = \"1s\"\n", "").replace("[vfabric]", "[rear]\nsettle = \"1s\"\n[vfabric]");
    // Each provider has room for two of the four replicas.
    let domains = TwoDomains::new(&container_offer("2", 2), &settings).await;
    let near =
        domains.sandbox.join("near", &domains.sc, &format!("{settings}{}", container_offer("2", 2))).await.unwrap();
    domains
        .sc
        .until("/v1/candidates", |table| rows(table).iter().any(|one| text(one, "owner") == near.id()))
        .await
        .unwrap();
    let id = submit_shop(&domains.sandbox, &domains.c, SHOP).await;
    shop_works(&domains.c, &id).await;
    for provider in [&near, &domains.p] {
        assert_eq!(
            available(provider).await.pods,
            Resources::default().pods,
            "half of the replicas run on each provider"
        );
    }
    domains.c.expect(&["delete", &id, "--wait"]).await.unwrap();
    domains.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manifests_are_refused_with_every_unsupported_field() {
    let pair = Pair::new(&offer("1", "64Mi", 1), "").await;
    let file = pair.sandbox.path().join("bad.yaml");
    let pod = "apiVersion: v1
kind: Pod
metadata: { name: bad }
spec:
  hostPID: true
  containers: [{ name: a, image: b, securityContext: { privileged: true }, imagee: c }]
";
    fs::write(&file, pod).unwrap();
    let refused = pair.borrower.command(&["submit", file.to_str().unwrap()]).await.unwrap();
    assert_eq!(refused.code, Some(1));
    for field in ["hostPID", "privileged", "imagee"] {
        assert!(refused.stderr.contains(field), "{field}: {}", refused.stderr);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failure_counts_once_when_the_provider_restarts_before_the_next_try() {
    if !create_image() {
        return;
    }
    let offer = container_offer("2", 8).replace("architecture", "storage = \"1Gi\", architecture");
    let mut pair = Pair::new(&offer, SETTINGS).await;
    let file = pair.sandbox.path().join("job.yaml");
    fs::write(&file, include_str!("containers/retries.yaml")).unwrap();
    let id = submit(&pair.borrower, &file).await;
    let has_ended = |intent: &Value| intent["phase"] == "Succeeded" || intent["phase"] == "Failed";
    let is_pausing = |intent: &Value| intent["problem"].as_str().is_some_and(|problem| problem.contains("code 2"));
    pair.borrower.follow(&id, |intent| is_pausing(intent) || has_ended(intent)).await.unwrap();
    pair.provider.stop().await.unwrap();
    pair.provider.start().await.unwrap();
    let ended = pair.borrower.follow(&id, has_ended).await.unwrap();
    assert_eq!(ended["phase"], "Succeeded", "{ended:#}");
    pair.borrower.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
}
