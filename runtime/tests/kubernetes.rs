//! Pods in a real cluster, such as `.ci/kubernetes/cluster` starts. `TOMBOLO_TEST_KUBECONFIG` names its kubeconfig.
//! `.ci/full kubernetes` starts a cluster and runs these tests.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::support::{soon, try_fetch};
use kernel::{Quantity, Resources};
use rear_proto::pod::{Container, Pod};
use runtime::{
    Cause, Driver, Event, Isolated, Kubernetes, KubernetesConfig, Limits, Place, Placeholder, PodSpec, Pull, Restart,
    Status,
};
use tokio::sync::mpsc;

/// A small web server in the image.
const SERVER: &str =
    "echo started; mkdir -p /tmp/www; echo hello from a pod > /tmp/www/index.html; httpd -f -p 80 -h /tmp/www";

async fn cluster(owner: &str) -> (Kubernetes, mpsc::Receiver<Event>) {
    let kubeconfig = std::env::var_os("TOMBOLO_TEST_KUBECONFIG").map(PathBuf::from);
    let kubeconfig = kubeconfig.expect("TOMBOLO_TEST_KUBECONFIG must name the kubeconfig of a cluster for tests");
    let (sender, events) = mpsc::channel(64);
    let config = KubernetesConfig {
        owner: owner.to_owned(),
        kubeconfig: Some(kubeconfig),
        context: None,
        relay: None,
        role: None,
        runtime_class: None,
        reaches_pods: false,
        log_bytes: 1 << 20,
        backoff: Duration::from_millis(100),
        backoff_longest: Duration::from_secs(1),
        clock: None,
        network: Arc::new(Isolated),
    };
    (Kubernetes::connect(config, sender).await.unwrap(), events)
}

fn spec(id: &str, script: &str, restart: Restart) -> PodSpec {
    let image = "busybox:1".to_owned();
    let command = ["sh", "-c", script].map(str::to_owned).to_vec();
    let container = Container { name: "main".to_owned(), image, command, ..Container::default() };
    let cpu = Quantity::millis(100);
    let memory = Quantity::units(32 << 20);
    PodSpec {
        id: format!("{id}/web-1"),
        name: "web-1".to_owned(),
        pod: Pod { grace_seconds: Some(1), ..Pod::single(container) },
        bundle: None,
        pull: Pull::IfMissing,
        local_images: Vec::new(),
        ports: vec![80],
        limits: Limits { memory_bytes: memory.to_units(), cpu_millis: cpu.to_millis(), storage_bytes: 0, wall: None },
        within: Resources { cpu, memory, ..Resources::default() },
        restart,
        node_name: "alpha".to_owned(),
        reach: Vec::new(),
        oci_runtime: None,
        place: Place { architecture: "amd64".to_owned(), ..Place::default() },
    }
}

async fn until(events: &mut mpsc::Receiver<Event>, fits: impl Fn(&Status) -> bool) -> Status {
    loop {
        let event = soon(events.recv()).await.unwrap();
        if fits(&event.status) {
            return event.status;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a cluster: .ci/full kubernetes"]
async fn pod_serves_its_port_and_survives_a_restart_of_the_node() {
    let (first, mut events) = cluster("survivor").await;
    let spec = spec("aa", SERVER, Restart::Always);
    first.start_pod(spec.clone()).await.unwrap();
    until(&mut events, |status| *status == Status::Running).await;
    let page = soon(async {
        loop {
            // The pod runs before its program listens.
            if let Ok(stream) = first.connect(&spec.id, 80).await
                && let Ok(page) = try_fetch(stream, "/").await
            {
                break page;
            }
        }
    });
    let page = page.await;
    assert!(page.1.starts_with("hello"), "{page:?}");
    first.shutdown().await;

    let (second, mut events) = cluster("survivor").await;
    second.start_pod(spec.clone()).await.unwrap();
    until(&mut events, |status| *status == Status::Running).await;
    let lines = second.logs(&spec.id, 0).await.lines;
    assert!(lines.iter().filter(|line| line.text == "started").count() <= 1, "it has not started again");
    second.stop(&spec.id, Duration::from_secs(1)).await;
    assert_eq!(second.running(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a cluster: .ci/full kubernetes"]
async fn workload_that_fails_is_reported_with_its_exit_code() {
    let (driver, mut events) = cluster("failing").await;
    let spec = spec("bb", "echo broken; exit 3", Restart::Never);
    driver.start_pod(spec.clone()).await.unwrap();
    let status = until(&mut events, Status::has_ended).await;
    assert_eq!(status.cause(), Some(Cause::Exited(3)), "{status:?}");
    assert_eq!(driver.logs(&spec.id, 0).await.lines[0].text, "broken");
    driver.stop(&spec.id, Duration::ZERO).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a cluster: .ci/full kubernetes"]
async fn room_of_a_contract_is_kept_for_its_pod() {
    let (driver, mut events) = cluster("room").await;
    let mut machines = driver.machines();
    let machine = soon(machines.wait_for(Option::is_some)).await.unwrap().clone().unwrap().remove(0);
    let most = machine.free.cpu.to_millis();
    let of = |id: &str, cpu_millis: u64| {
        let spec = spec(id, SERVER, Restart::Always);
        let place = Place { machine: Some(machine.name.clone()), ..spec.place };
        let cpu = Quantity::millis(cpu_millis);
        PodSpec {
            place,
            limits: Limits { cpu_millis, ..spec.limits },
            within: Resources { cpu, ..spec.within },
            ..spec
        }
    };
    // Together they need more than there is.
    let sold = of("cc", most * 2 / 3);
    let other = of("dd", most / 2);
    let placeholder = Placeholder { contract: "cc".to_owned(), resources: sold.within, place: sold.place.clone() };
    driver.hold(vec![placeholder]).await.unwrap();
    driver.start_pod(other.clone()).await.unwrap();
    until(&mut events, |status| matches!(status, Status::BackingOff { reason, .. } if reason.text().contains("room")))
        .await;

    driver.start_pod(sold.clone()).await.unwrap();
    until(&mut events, |status| *status == Status::Running).await;
    driver.connect(&sold.id, 80).await.unwrap();
    driver.stop(&sold.id, Duration::ZERO).await;
    until(&mut events, |status| *status == Status::Running).await;
    driver.connect(&other.id, 80).await.unwrap();
    driver.stop(&other.id, Duration::ZERO).await;
    driver.hold(Vec::new()).await.unwrap();
}
