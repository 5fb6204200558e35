//! Pods that run the node's own program: the workers of jobs, and those that inspect images.

use driver::data::{Lifetimes, PodOptions};
use driver::pod::PodSpec;
use driver::{Cause, Status};
use kernel::{Quantity, Resources};
use serde_json::{Value, json};

use crate::provider::{PROGRAM, Provider, Setup, WEB, beside, web_with};
use crate::volumes::stop_and_keep;

#[tokio::test(start_paused = true)]
async fn worker_runs_the_command_of_its_container_and_has_time_to_hand_over_its_result() {
    let provider = Setup::inside().start().await;
    let worker = web_with(|spec| {
        let container = &mut spec.pod.containers[0];
        (container.worker, container.image) = (true, "127.0.0.1:1/web".to_owned());
        (container.command, container.args) = (vec!["python3".to_owned()], vec!["fit.py".to_owned()]);
        spec.pod.grace_seconds = Some(0);
    });
    let pod =
        provider.schedule(PodSpec { within: Resources { pods: Quantity::units(1), ..worker.within }, ..worker }).await;
    let spec = &provider.object(&pod)["spec"];
    let bytes = |amount: &Value| amount.as_str().unwrap().parse::<u64>().unwrap();
    let quota = provider.object(&beside(&pod, "resourcequotas/tombolo.contract"));
    let limit = bytes(&spec["containers"][0]["resources"]["limits"]["ephemeral-storage"]);
    assert!(limit > 1 << 30);
    assert!(limit <= bytes(&quota["spec"]["hard"]["limits.ephemeral-storage"]));
    let installer = &spec["initContainers"][0];
    let main = &spec["containers"][0];
    assert_eq!([&installer["image"], &installer["args"][0]], [PROGRAM, "install-program"]);
    assert!(main["command"].as_array().unwrap().ends_with(&[
        json!("/.tombolo/bin/program"),
        json!("run-tasks"),
        json!("--")
    ]));
    assert_eq!(main["args"], json!(["python3", "fit.py"]));
    assert_eq!(
        main["volumeMounts"],
        json!([{"name": "tombolo-program", "mountPath": "/.tombolo/bin", "readOnly": true}])
    );
    assert_eq!(spec["terminationGracePeriodSeconds"], 60);
}

#[tokio::test]
async fn worker_does_not_guess_an_entrypoint() {
    let provider = Setup::inside().start().await;
    let worker = web_with(|spec| {
        let container = &mut spec.pod.containers[0];
        (container.worker, container.image, container.args) =
            (true, "127.0.0.1:1/web".to_owned(), vec!["-i".to_owned()]);
    });
    provider.start(worker).await;
    let Status::Failed { reason } = provider.end(WEB).await else { panic!() };
    assert!(reason.text().contains("without --use-entrypoint"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn user_name_becomes_the_ids_that_the_image_reports() {
    for report in ["33:34", ""] {
        let provider = Setup::inside().start().await;
        provider.start(web_with(|spec| spec.pod.containers[0].user_name = Some("www".to_owned()))).await;
        let finder = inspector(&provider).await;
        provider.kubelet.end(&finder, json!({"exitCode": 0, "message": report}));
        if report.is_empty() {
            let Status::Failed { reason } = provider.end(WEB).await else { panic!() };
            assert!(reason.text().contains("has no user or group 'www'"), "{reason}");
        } else {
            let security = &provider.object(&provider.scheduled(WEB).await)["spec"]["containers"][0]["securityContext"];
            assert_eq!([&security["runAsUser"], &security["runAsGroup"]], [33, 34]);
        }
        provider.until_gone(&finder).await;
    }
}

async fn inspector(provider: &Provider) -> String {
    let is_one =
        |path: &String| path.contains("/web.inspect-") && provider.object(path)["spec"]["nodeName"].is_string();
    provider.wait("a pod looks", || provider.api.paths(memory_cluster::PODS).into_iter().find(is_one)).await
}

#[tokio::test]
async fn volume_of_an_image_from_an_unreachable_registry_gets_a_claim_or_a_refusal() {
    for has_class in [true, false] {
        let provider = Setup::inside().start().await;
        let mut options = PodOptions::default();
        let annotations = json!({"storageclass.kubernetes.io/is-default-class": has_class.to_string()});
        let class = json!({"metadata": {"annotations": annotations}});
        provider.api.create("/apis/storage.k8s.io/v1/storageclasses/standard", class).unwrap();
        options.data.lifetimes = Lifetimes::Docker;
        let spec = web_with(|spec| spec.pod.containers[0].image = "127.0.0.1:1/db".to_owned());
        provider.start_with(spec, options).await;
        provider.kubelet.end(&inspector(&provider).await, json!({"exitCode": 0, "message": "/var/db"}));
        if has_class {
            let pod = provider.object(&provider.scheduled(WEB).await);
            assert_eq!(pod["spec"]["containers"][0]["volumeMounts"][0]["mountPath"], "/var/db");
        } else {
            let Status::Failed { reason } = provider.end(WEB).await else { panic!() };
            assert!(reason.text().contains("VOLUME /var/db"), "{reason}");
            assert!(reason.text().ends_with("true }'"), "{reason}");
            assert_eq!(provider.pod_of(WEB), None);
        }
    }
}

#[tokio::test]
async fn node_without_its_own_image_finds_volumes_with_the_shell() {
    let with_volume = json!({"exitCode": 0, "message": format!("2 1 8:1 /volumes/{} /var/db", "a".repeat(64))});
    let without_shell = json!({"exitCode": 128, "reason": "StartError"});
    for (end, is_refused) in [(with_volume, true), (json!({"exitCode": 0}), false), (without_shell, false)] {
        let provider = Provider::new().await;
        let mut options = PodOptions::default();
        options.data.lifetimes = Lifetimes::Docker;
        let spec = web_with(|spec| spec.pod.containers[0].image = "127.0.0.1:1/db".to_owned());
        provider.start_with(spec, options).await;
        provider.kubelet.end(&inspector(&provider).await, end);
        if is_refused {
            let Status::Failed { reason } = provider.end(WEB).await else { panic!() };
            assert!(reason.text().contains("VOLUME /var/db"), "{reason}");
        } else {
            assert!(provider.scheduled(WEB).await.ends_with("/web"));
        }
    }
}

/// Starts a compose service whose image's configuration can't be read, and returns the pod that inspects the image.
async fn inspect_compose_service(provider: &Provider) -> String {
    let mut options = PodOptions::default();
    (options.data.lifetimes, options.data.resumes) = (Lifetimes::Docker, true);
    let spec = web_with(|spec| spec.pod.containers[0].image = "127.0.0.1:1/db".to_owned());
    provider.start_with(spec, options).await;
    inspector(provider).await
}

fn found_by(runtime: &str, volumes: &str) -> Value {
    json!({"exitCode": 0, "containerID": format!("{runtime}://1"), "message": volumes})
}

#[tokio::test]
async fn compose_service_does_not_start_while_the_volumes_of_its_image_are_unknown() {
    let failure = json!({"exitCode": 128, "reason": "StartError"});
    for (end, starts) in [(found_by("containerd", ""), true), (found_by("cri-o", ""), false), (failure, false)] {
        let provider = Setup::inside().start().await;
        provider.kubelet.end(&inspect_compose_service(&provider).await, end);
        if starts {
            assert!(provider.scheduled(WEB).await.ends_with("/web"));
        } else {
            let reason = provider.back_off(WEB).await;
            assert_eq!(reason.cause, Some(Cause::NotStarted));
            assert!(reason.text().contains("'127.0.0.1:1/db' for VOLUMEs"), "{reason}");
            assert_eq!(provider.pod_of(WEB), None);
        }
    }
}

#[tokio::test]
async fn compose_service_whose_image_does_not_exist_fails_for_that_reason() {
    let provider = Setup::inside().start().await;
    provider.kubelet.wait(&inspect_compose_service(&provider).await, "ErrImagePull", "manifest unknown");
    let Status::Failed { reason } = provider.end(WEB).await else { panic!() };
    assert!(reason.text().starts_with("cannot get image"), "{reason}");
}

#[tokio::test]
async fn compose_service_starts_with_the_volumes_of_its_earlier_run_if_an_inspection_cannot_tell() {
    let provider = Setup::inside().start().await;
    let class = json!({"metadata": {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}});
    provider.api.create("/apis/storage.k8s.io/v1/storageclasses/standard", class).unwrap();
    for end in [found_by("containerd", "/var/db"), found_by("cri-o", "")] {
        provider.kubelet.end(&inspect_compose_service(&provider).await, end);
        let pod = provider.scheduled(WEB).await;
        assert_eq!(provider.object(&pod)["spec"]["containers"][0]["volumeMounts"][0]["mountPath"], "/var/db");
        stop_and_keep(&provider).await;
        provider.until_gone(&pod).await;
    }
}
