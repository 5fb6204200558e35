//! The pod that the cluster gets for a workload.

use std::sync::Arc;
use std::time::Duration;

use driver::Cause;
use driver::pod::{PodSpec, Pull};
use driver::spec::Restart;
use kernel::Quantity;
use rear_proto::pod::{Bundle, CAPABILITIES, Check, Container, PreStop, Probe, Value as Source, Variable};
use serde_json::{Value, json};

use crate::provider::{Provider, Setup, WEB, beside, container, failed, web, web_with, workload};

/// Returns the specification of the pod for a changed workload.
async fn pod(change: impl FnOnce(&mut PodSpec)) -> Value {
    let (provider, pod) = Provider::running(web_with(change)).await;
    provider.object(&pod)["spec"].take()
}

/// Returns the container of the pod for a workload with a changed container.
async fn main_container(change: impl FnOnce(&mut Container)) -> Value {
    pod(|spec| change(&mut spec.pod.containers[0])).await["containers"][0].take()
}

fn words(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

fn variable(name: &str, value: Source) -> Variable {
    Variable { name: name.to_owned(), value }
}

fn bundle(value: impl Into<Vec<u8>>) -> Option<Arc<Bundle>> {
    Some(Arc::new(Bundle::new([0; 32], [value.into()])))
}

#[tokio::test(start_paused = true)]
async fn container_has_its_image_command_and_folder() {
    let made = main_container(|container| {
        (container.command, container.args) = (words("sh -c"), words("serve"));
        (container.working_dir, container.stdin) = (Some("/srv".to_owned()), true);
    });
    let made = made.await;
    assert_eq!([&made["name"], &made["image"], &made["workingDir"]], ["main", "docker.io/library/web:1", "/srv"]);
    assert_eq!(
        [&made["command"], &made["args"], &made["stdin"]],
        [&json!(["sh", "-c"]), &json!(["serve"]), &json!(true)]
    );
}

#[tokio::test(start_paused = true)]
async fn pod_has_no_access_to_its_cluster_or_machine() {
    let made = pod(|_| ()).await;
    assert_eq!([&made["automountServiceAccountToken"], &made["enableServiceLinks"]], [false, false]);
    assert_eq!(made["dnsPolicy"], "None");
    assert_eq!(made["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
    assert_eq!(
        made["containers"][0]["securityContext"],
        json!({
            "allowPrivilegeEscalation": false, "privileged": false, "readOnlyRootFilesystem": false,
            "capabilities": {"drop": ["ALL"], "add": CAPABILITIES},
        })
    );
}

#[tokio::test(start_paused = true)]
async fn container_can_restrict_itself_further() {
    let made = main_container(|container| {
        (container.user, container.group, container.non_root, container.read_only) =
            (Some(1000), Some(2000), true, true);
        (container.drop_capabilities, container.add_capabilities) = (words("ALL"), words("NET_BIND_SERVICE"));
    });
    assert_eq!(
        made.await["securityContext"],
        json!({
            "allowPrivilegeEscalation": false, "privileged": false, "readOnlyRootFilesystem": true,
            "runAsUser": 1000, "runAsGroup": 2000, "runAsNonRoot": true,
            "capabilities": {"drop": ["ALL"], "add": ["NET_BIND_SERVICE"]},
        })
    );
}

#[tokio::test(start_paused = true)]
async fn pod_has_its_hostname_groups_and_grace_period() {
    let made = pod(|PodSpec { pod, .. }| {
        (pod.hostname, pod.share_processes, pod.grace_seconds) = (Some("till".to_owned()), true, Some(7));
        (pod.fs_group, pod.groups) = (Some(50), vec![60, 70]);
    });
    let made = made.await;
    assert_eq!(made["hostname"], "till");
    assert_eq!(made["shareProcessNamespace"], true);
    assert_eq!(made["terminationGracePeriodSeconds"], 7);
    assert_eq!(made["securityContext"]["fsGroup"], 50);
    assert_eq!(made["securityContext"]["supplementalGroups"], json!([60, 70]));
}

#[tokio::test(start_paused = true)]
async fn containers_divide_the_limits_and_the_first_one_has_that_of_the_disk() {
    let made = pod(|spec| {
        spec.pod.containers.push(Container { cpu: Quantity::millis(100), ..container("proxy") });
        spec.limits.storage_bytes = 1 << 29;
    });
    let made = made.await;
    let main = json!({"cpu": "400m", "memory": "33554432"});
    let proxy = json!({"cpu": "100m", "memory": "33554432"});
    let mut with_disk = main.clone();
    with_disk["ephemeral-storage"] = json!("536870912");
    assert_eq!(made["containers"][0]["resources"], json!({"requests": main, "limits": with_disk}));
    assert_eq!(made["containers"][1]["resources"], json!({"requests": proxy, "limits": proxy}));
}

#[tokio::test(start_paused = true)]
async fn kubelet_gets_the_restart_policy() {
    for (restart, name) in [
        (Restart::Always, "Always"),
        (Restart::OnFailure, "OnFailure"),
        (Restart::Never, "Never"),
        (Restart::OnInterruption, "Never"),
    ] {
        assert_eq!(pod(|spec| spec.restart = restart).await["restartPolicy"], name);
    }
}

#[tokio::test(start_paused = true)]
async fn time_limit_is_a_deadline_of_at_least_a_second() {
    for (millis, seconds) in [(None, None), (Some(10), Some(1)), (Some(90_000), Some(90))] {
        let made = pod(|spec| spec.limits.wall = millis.map(Duration::from_millis)).await;
        assert_eq!(made["activeDeadlineSeconds"].as_u64(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn image_is_always_pulled_if_the_provider_or_the_borrower_asks_for_it() {
    let policy = async |change: fn(&mut PodSpec)| pod(change).await["containers"][0]["imagePullPolicy"].take();
    assert_eq!(policy(|_| ()).await, "IfNotPresent");
    assert_eq!(policy(|spec| spec.pull = Pull::Always).await, "Always");
    assert_eq!(policy(|spec| spec.pod.containers[0].always_pull = true).await, "Always");
    assert_eq!(policy(|spec| (spec.pull, spec.local_images) = (Pull::Always, words("web:1"))).await, "IfNotPresent");
}

#[tokio::test(start_paused = true)]
async fn variables_name_the_replica_and_the_node_instead_of_the_objects_of_the_cluster() {
    let made = pod(|spec| {
        spec.node_name = "$(HOME)".to_owned();
        spec.pod.containers[0].env = vec![
            variable("URL", Source::Text("http://$(IP)".to_owned())),
            variable("POD", Source::PodName),
            variable("NODE", Source::NodeName),
            variable("IP", Source::PodIp),
        ];
    });
    let expected = json!([
        {"name": "URL", "value": "http://$(IP)"},
        {"name": "POD", "value": "web"},
        {"name": "NODE", "value": "$$(HOME)"},
        {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
        {"name": "NVIDIA_VISIBLE_DEVICES", "value": "void"},
    ]);
    assert_eq!(made.await["containers"][0]["env"], expected);
}

#[tokio::test(start_paused = true)]
async fn bundled_value_is_only_in_a_secret() {
    let spec = web_with(|spec| {
        spec.bundle = bundle("hunter2");
        spec.pod.containers[0].env = vec![variable("PASSWORD", Source::Bundled(0))];
    });
    let (provider, path) = Provider::running(spec).await;
    let pod = provider.object(&path);
    let reference = &pod["spec"]["containers"][0]["env"][0]["valueFrom"]["secretKeyRef"];
    assert_eq!(*reference, json!({"name": "web-values", "key": "0"}));
    assert_eq!(provider.object(&beside(&path, "secrets/web-values"))["data"], json!({"0": "aHVudGVyMg=="}));
    assert!(!pod.to_string().contains("hunter2"));
}

#[tokio::test(start_paused = true)]
async fn login_for_a_registry_becomes_a_pull_secret() {
    let (provider, pod) =
        Provider::running(web_with(|spec| (spec.bundle, spec.pod.pull_secrets) = (bundle("{}"), vec![0]))).await;
    assert_eq!(provider.object(&pod)["spec"]["imagePullSecrets"], json!([{"name": "web-pull-0"}]));
    let secret = provider.object(&beside(&pod, "secrets/web-pull-0"));
    assert_eq!([&secret["type"], &secret["data"][".dockerconfigjson"]], ["kubernetes.io/dockerconfigjson", "e30="]);
}

#[tokio::test(start_paused = true)]
async fn workload_fails_without_a_pod_if_a_value_is_missing_or_too_large() {
    let missing = (None, "the pod refers to ConfigMap or Secret value 0, which was not sent with it");
    let text = "the ConfigMap and Secret values for one volume, or for all environment variables together, \
                exceed the cluster's limit of 1048576 bytes";
    for (bundle, text) in [missing, (bundle(vec![0; (1 << 20) + 1]), text)] {
        let provider = Provider::new().await;
        let mut spec = PodSpec { bundle, ..web() };
        spec.pod.containers[0].env = vec![variable("KEY", Source::Bundled(0))];
        provider.start(spec).await;
        assert_eq!(provider.end(WEB).await, failed(Cause::NotStarted, text));
        assert_eq!(provider.calls("POST", "/pods"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn probes_keep_their_checks_and_times() {
    let headers = vec![("Host".to_owned(), "shop".to_owned())];
    let http =
        json!({"port": 443, "path": "/up", "scheme": "HTTPS", "httpHeaders": [{"name": "Host", "value": "shop"}]});
    for (check, field, action) in [
        (Check::Http { port: 443, path: "/up".to_owned(), tls: true, headers }, "httpGet", http),
        (Check::Tcp { port: 80 }, "tcpSocket", json!({"port": 80})),
        (Check::Grpc { port: 90, service: String::new() }, "grpc", json!({"port": 90})),
        (Check::Command(words("test -f up")), "exec", json!({"command": ["test", "-f", "up"]})),
    ] {
        let probe =
            |delay| Some(Probe { check: check.clone(), delay, period: 4, timeout: 5, failures: 6, successes: 1 });
        let made = main_container(|container| {
            (container.startup_probe, container.readiness_probe, container.liveness_probe) =
                (probe(1), probe(2), probe(3))
        });
        let made = made.await;
        for (kind, delay) in [("startupProbe", 1), ("readinessProbe", 2), ("livenessProbe", 3)] {
            let expected = json!({
                field: action, "initialDelaySeconds": delay, "periodSeconds": 4, "timeoutSeconds": 5,
                "failureThreshold": 6, "successThreshold": 1,
            });
            assert_eq!(made[kind], expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn wait_before_a_stop_is_a_program_only_in_old_clusters() {
    for (minor, action, expected) in [
        (30, PreStop::Sleep(5), json!({"sleep": {"seconds": 5}})),
        (29, PreStop::Sleep(5), json!({"exec": {"command": ["sleep", "5"]}})),
        (30, PreStop::Command(words("drain")), json!({"exec": {"command": ["drain"]}})),
    ] {
        let provider = Setup::of_version(minor).start().await;
        let pod = provider.run(web_with(|spec| spec.pod.containers[0].pre_stop = Some(action))).await;
        assert_eq!(provider.object(&pod)["spec"]["containers"][0]["lifecycle"]["preStop"], expected);
    }
}

fn add_sidecar(spec: &mut PodSpec) {
    spec.pod.init_containers = vec![container("migrate"), Container { sidecar: true, ..container("proxy") }];
}

#[tokio::test(start_paused = true)]
async fn sidecar_is_an_init_container_that_restarts() {
    let init = pod(add_sidecar).await["initContainers"].take();
    let policy = |number: usize| (init[number]["name"].as_str().unwrap(), init[number]["restartPolicy"].as_str());
    assert_eq!([policy(0), policy(1)], [("migrate", None), ("proxy", Some("Always"))]);
}

#[tokio::test(start_paused = true)]
async fn workload_with_a_sidecar_fails_in_a_cluster_without_sidecars() {
    let provider = Setup::of_version(28).start().await;
    provider.start(web_with(add_sidecar)).await;
    let text = "the provider's cluster runs no sidecars: they need Kubernetes 1.29 or later";
    assert_eq!(provider.end(WEB).await, failed(Cause::NotStarted, text));
    assert_eq!(provider.pod_of(WEB), None);
}

#[tokio::test(start_paused = true)]
async fn replicas_with_names_that_the_cluster_refuses_get_different_pods() {
    for names in [["Web_1", "web_1"], ["3scale", "-"], [&"x".repeat(62), &"x".repeat(63)]] {
        let (provider, first) = Provider::running(workload(&format!("shop/{}", names[0]))).await;
        assert_ne!(provider.run(workload(&format!("shop/{}", names[1]))).await, first);
    }
}

#[tokio::test(start_paused = true)]
async fn pod_has_a_controller_so_that_its_machine_can_be_drained() {
    let (provider, pod) = Provider::running(web()).await;
    let uid = provider.uid(&beside(&pod, "configmaps/web"));
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "web", "uid": uid, "controller": true});
    assert_eq!(provider.object(&pod)["metadata"]["ownerReferences"], json!([owner]));
}
