//! The parts of pods that compose files rely on, at a provider with a real engine. Without Docker, these tests only say so.

use std::{fs, os::unix::fs::symlink, process::Command, sync::OnceLock};

use serde_json::{Value, json};

use crate::{
    containers::{self, SETTINGS, container_offer, docker, leftovers},
    support::{Pair, ask_until, fetch, running, text},
};

/// An image with the user `app`, a folder of that user, and a health check that passes once `/tmp/well` exists.
const IMAGE: &str = "tombolo/app:1";
const SERVER: &str = "busybox httpd -f -p 80 -h /home";

fn create_image() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    ["bin", "etc", "home"].iter().for_each(|name| fs::create_dir(root.join(name)).unwrap());
    fs::copy("/bin/busybox", root.join("bin/busybox")).unwrap();
    symlink("busybox", root.join("bin/sh")).unwrap();
    fs::write(root.join("etc/passwd"), "root:x:0:0::/:/bin/sh\napp:x:70:71::/home:/bin/sh\n").unwrap();
    fs::write(root.join("etc/group"), "root:x:0:\napp:x:71:\n").unwrap();
    fs::write(root.join("home/index.html"), "of the image").unwrap();
    for args in ["-cf image.tar --mode=a+rX bin etc", "-rf image.tar --mode=go= --owner=:70 --group=:71 home"] {
        assert!(Command::new("tar").args(args.split(' ')).current_dir(root).status().unwrap().success());
    }
    let check = "HEALTHCHECK --interval=1s --retries=1 CMD busybox test -e /tmp/well";
    docker(&["import", "--change", check, root.join("image.tar").to_str().unwrap(), IMAGE]).unwrap();
}

async fn pair() -> Option<Pair> {
    static HAS_IMAGE: OnceLock<bool> = OnceLock::new();
    let has_image = *HAS_IMAGE.get_or_init(|| containers::create_image().then(create_image).is_some());
    if has_image { Some(Pair::new(&container_offer("2", 8), SETTINGS).await) } else { None }
}

fn with(mut object: Value, more: Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

fn container(name: &str, script: &str, more: Value) -> Value {
    with(json!({ "name": name, "image": IMAGE, "command": ["/bin/sh", "-c", script] }), more)
}

/// Returns a workload with all ports, of which 80 is open on this machine.
fn component(name: &str, pod: Value, more: Value) -> Value {
    let workload = json!({
        "name": name, "image": { "Pod": with(pod, json!({ "graceSeconds": 0 })) }, "allPorts": true,
        "ports": [{ "name": "http", "port": 80 }], "args": [], "env": {}, "restart": "OnFailure", "wall": null, "reach": [],
        "resources": { "cpu": "500m", "memory": "256Mi", "pods": "0", "storage": "0", "gpu": "0" },
    });
    with(json!({ "workload": workload, "replicas": 1 }), more)
}

async fn submit(pair: &Pair, workloads: &[Value]) -> String {
    let place = orchestrator::intent::Constraints::default();
    let intent = json!({ "name": "app", "workloads": workloads, "where": place, "ceiling": null, "term": "1h" });
    let body = json!({ "intent": intent });
    text(&pair.borrower.client().unwrap().post("/v1/intents", &body).await.unwrap(), "id").to_owned()
}

/// Returns the output of a script, which is repeated until it succeeds.
async fn output(pair: &Pair, workload: &str, script: &str) -> String {
    let args = ["exec", "app", "--workload", workload, "-n", "--", "sh", "-c", script];
    let output = ask_until(|| async { pair.borrower.expect(&args).await.ok() }).await;
    output.trim().to_owned()
}

async fn delete(pair: Pair, id: &str) {
    pair.borrower.expect(&["delete", id, "--delete-data", "--wait"]).await.unwrap();
    assert_eq!(leftovers(pair.provider.id()), "");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unhealthy_workload_has_open_ports_and_keeps_the_next_one_waiting() {
    let Some(pair) = pair().await else { return };
    let db = json!({
        "containers": [container("db", SERVER, json!({ "imageCheck": true, "mounts": [{ "volume": "tmp", "path": "/tmp" }] }))],
        "volumes": [{ "name": "tmp", "source": { "empty": { "memory": true, "size": 0 } } }],
        "openUnready": true,
    });
    let plain = json!({ "containers": [container("main", SERVER, json!({}))], "hostname": "front" });
    let workloads = [
        component("db", db, json!({ "aliases": ["my_db", "db.shop.test"] })),
        component("web", plain.clone(), json!({ "after": { "db": "ready" } })),
        component("client", plain, json!({})),
    ];
    let id = submit(&pair, &workloads).await;
    let is_open = |intent: &Value| intent.pointer("/workloads/0/endpoints/0").is_some();
    let opened = pair.borrower.follow(&id, is_open).await.unwrap();
    while fetch(&opened).await.as_deref() != Ok("of the image") {}
    for name in ["db", "my_db", "db.shop.test"] {
        assert_eq!(output(&pair, "client", &format!("busybox wget -qO- http://{name}/")).await, "of the image");
    }
    let found = output(&pair, "client", "busybox nslookup -type=a my_db 127.0.0.11").await;
    assert!(found.contains("Address: 10."), "{found}");
    assert_eq!(output(&pair, "client", "busybox hostname").await, "front");
    let waiting = pair.borrower.follow(&id, |_| true).await.unwrap();
    assert_eq!(waiting["reason"], "workload 'web' starts when 'db' is ready");

    output(&pair, "db", "busybox touch /tmp/well").await;
    running(&pair.borrower, &id).await;
    output(&pair, "db", "busybox rm /tmp/well").await;
    pair.borrower.follow(&id, |intent| intent["workloads"][0]["status"] == "Starting").await.unwrap();
    assert_eq!(fetch(&opened).await.as_deref(), Ok("of the image"));
    assert_eq!(output(&pair, "web", "busybox wget -qO- http://my_db/").await, "of the image");
    delete(pair, &id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn volumes_get_their_first_files_once_and_belong_to_the_named_user() {
    let Some(pair) = pair().await else { return };
    let mounts = json!([
        { "volume": "data", "path": "/home" }, { "volume": "settings", "path": "/settings" },
        { "volume": "shm", "path": "/dev/shm" },
    ]);
    let kept = |name: &str| json!({ "name": name, "source": { "kept": { "size": 1 << 20 } } });
    let file = json!({ "path": "app/key", "content": { "text": "first" }, "mode": 0o600 });
    let reader = json!({ "mounts": [{ "volume": "data", "path": "/etc/data" }] });
    let pod = json!({
        "containers": [
            container("main", SERVER, json!({ "userName": "app", "mounts": mounts })),
            container("other", "busybox sleep 9999", reader),
        ],
        "volumes": [kept("data"), kept("settings"), { "name": "shm", "source": { "empty": { "memory": true, "size": 100 << 20 } } }],
        "seeds": [{ "volume": "data", "from": "image" }, { "volume": "settings", "from": { "files": [file] } }],
    });
    let id = submit(&pair, &[component("web", pod, json!({}))]).await;
    running(&pair.borrower, &id).await;
    let state = "busybox stat -c '%u:%g %a' /home /settings/app/key; busybox cat /home/index.html /settings/app/key";
    assert_eq!(output(&pair, "web", state).await, "70:71 700\n70:71 600\nof the imagefirst");
    let memory = output(&pair, "web", "busybox id -u; busybox df -m /dev/shm | busybox awk 'END { print $2 }'").await;
    assert_eq!(memory, "70\n100");

    output(&pair, "web", "echo -n a >/home/index.html; echo -n b >/settings/app/key; echo >/dev/shm/old").await;
    pair.borrower.expect(&["restart", "app"]).await.unwrap();
    output(&pair, "web", "busybox test ! -e /dev/shm/old").await;
    assert_eq!(output(&pair, "web", state).await, "70:71 700\n70:71 600\nab");
    delete(pair, &id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn user_that_the_image_lacks_fails_the_pod() {
    let Some(pair) = pair().await else { return };
    let pod = json!({ "containers": [container("main", SERVER, json!({ "userName": "nobody" }))] });
    let id = submit(&pair, &[component("web", pod, json!({}))]).await;
    let failed = pair.borrower.follow(&id, |intent| intent["phase"] == "Failed").await.unwrap();
    assert!(text(&failed, "reason").contains("unable to find user nobody"), "{failed:#}");
    delete(pair, &id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ports_of_other_workloads_refuse_until_a_program_listens() {
    let Some(pair) = pair().await else { return };
    let pod = |more| json!({ "containers": [container("idle", "busybox sleep 1d", more)], "openUnready": true });
    let pods = [("db", json!({})), ("client", json!({ "addCapabilities": ["ALL"] }))];
    let id = submit(&pair, &pods.map(|(name, more)| component(name, pod(more), json!({})))).await;
    running(&pair.borrower, &id).await;
    let probe = "for port in 80 81; do busybox nc db $port -e busybox true 2>&1 & done; wait";
    assert_eq!(output(&pair, "client", probe).await.matches("Connection refused").count(), 2);
    // This server accepts only once, so the check must not use a connection of its own.
    output(&pair, "db", "busybox setsid busybox nc -l -p 81 -e busybox echo hello >/dev/null 2>&1 &").await;
    assert_eq!(output(&pair, "client", "busybox nc db 81").await, "hello");

    let privileges = "busybox awk '/^(CapBnd|NoNewPrivs)/ { print $2 }' /proc/self/status";
    assert_eq!(output(&pair, "client", privileges).await, "00000000200404eb\n0");
    assert_eq!(output(&pair, "db", privileges).await, "00000000200404eb\n1");
    delete(pair, &id).await;
}
