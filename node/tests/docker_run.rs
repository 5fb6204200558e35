//! The options of `docker run`, written for `submit --image`.

use std::fs;

use serde_json::{Value, json};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image},
    support::{self, Pair, refused},
};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

#[tokio::test]
async fn options_mean_what_they_mean_in_a_compose_file() {
    let sandbox = support::sandbox();
    let node = sandbox.node("node");
    let line = "submit --dry-run -o yaml -dit --name db --image postgres -v data:/data -v /cache --restart=unless-stopped \
                --mount src=log,dst=/log,ro --volume-size 3g -m 300M --cpus 1.5 -w /app --user 7:8 -h host -e A=$B \
                --entrypoint /init --platform linux/arm64 --max-price 1EUR/h --reach example.org -- -c ${C}";
    let file = sandbox.path().join("saved.yaml");
    fs::write(&file, node.expect(&words(line)).await.unwrap()).unwrap();
    let plan = node.expect(&["submit", "--dry-run", "--json", file.to_str().unwrap()]).await.unwrap();
    let plan: Value = serde_json::from_str(&plan).unwrap();
    let intent: orchestrator::intent::Intent = serde_json::from_value(plan["intent"].clone()).unwrap();

    assert_eq!(intent.place.architecture.as_deref(), Some("arm64"));
    assert_eq!(intent.ceiling, Some("1EUR/h".parse().unwrap()));
    let workload = &intent.workloads[0].workload;
    assert_eq!(workload.restart, rear_proto::workload::Restart::Always);
    assert_eq!(workload.reach, ["example.org"]);
    let resources = workload.resources;
    assert_eq!(json!([resources.cpu, resources.memory, resources.storage]), json!(["1500m", "300M", "9Gi"]));
    let pod = intent.workloads[0].pod().unwrap();
    assert_eq!(pod.hostname.as_deref(), Some("host"));
    let container = &pod.containers[0];
    let mounts: Vec<_> = container.mounts.iter().map(|mount| (&*mount.path, mount.read_only)).collect();
    assert_eq!(mounts, [("/cache", false), ("/data", false), ("/log", true)]);
    assert_eq!(container.command, ["/init"]);
    assert_eq!(container.args, ["-c", "${C}"]);
    assert_eq!(container.env[0].value, rear_proto::pod::Value::Text("$B".to_owned()));
    assert_eq!((container.user, container.group), (Some(7), Some(8)));
    assert_eq!(container.working_dir.as_deref(), Some("/app"));
}

#[tokio::test]
async fn refusals_speak_of_options_and_name_the_alternative() {
    let sandbox = support::sandbox();
    let node = sandbox.node("node");
    let outside = sandbox.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("secret"), "x").unwrap();
    let mount = format!("-v {}:/etc/app:ro", outside.display());
    for (options, code, advice) in [
        ("--privileged", 1, "--privileged: privileged containers aren't supported: remove it"),
        ("--cap-add SYS_ADMIN", 1, "--cap-add: "),
        ("--device /dev/ttyUSB0", 1, "--device: "),
        ("-v /var/run/docker.sock:/var/run/docker.sock", 1, "--volume: the host's container engine"),
        (&mount, 1, "--allow"),
        ("-v data:data", 2, "NAME:/PATH"),
        ("-v C:/data:/data", 2, "NAME:/PATH"),
        ("--net host", 2, "with -p"),
        ("--gpus device=0", 2, "number of GPUs"),
    ] {
        let output = node.command(&words(&format!("submit --dry-run --image app {options}"))).await.unwrap();
        assert_eq!(output.code, Some(code), "{output:?}");
        assert!(output.stderr.contains(advice), "{output:?}");
        assert!(!output.stderr.contains("--without"), "{output:?}");
        assert!(!output.stderr.contains("line 1"), "{output:?}");
    }
    let allowed = format!("submit --dry-run --image app {mount} --allow {}", outside.display());
    assert!(node.expect(&words(&allowed)).await.unwrap().contains("secret"));
}

#[tokio::test(flavor = "multi_thread")]
async fn named_volume_outlasts_a_stop_and_a_replacement() {
    if !create_image() {
        return;
    }
    let offer = container_offer("2", 4).replace("architecture", "storage = \"1Gi\", architecture");
    let pair = Pair::new(&offer, SETTINGS).await;
    let node = &pair.borrower;
    let submit = format!("submit --name box --image {IMAGE} -m 64m -v data:/data --volume-size 8m --stop-timeout 1");
    node.expect(&words(&format!("{submit} -- busybox sleep 1d"))).await.unwrap();
    node.expect(&["exec", "box", "--", "sh", "-c", "echo kept >/data/file"]).await.unwrap();
    node.expect(&["stop", "box"]).await.unwrap();
    node.expect(&["start", "box"]).await.unwrap();
    refused(&node.command(&words(&submit)).await.unwrap(), 1, &["already exists"]);
    node.expect(&words(&format!("{submit} --replace -- busybox sleep 2d"))).await.unwrap();
    assert_eq!(node.expect(&["exec", "box", "--", "cat", "/data/file"]).await.unwrap().trim(), "kept");
    node.expect(&["delete", "box", "--delete-data", "--wait"]).await.unwrap();
    pair.audited().await;
}
