//! The routes of images from the user's machine.

use rear_proto::workload::{Cause, Reason};

use super::{queue::offering, *};
use crate::{
    build_architectures,
    intent::{Image, LocalBuild},
    local_images::{Route, route},
};

fn web(image: &str) -> Intent {
    let mut intent = intent(&[("web", 1)]);
    intent.workloads[0].workload.image = Image::Oci(image.to_owned());
    intent
}

pub(super) fn pinned() -> String {
    LocalBuild { name: "app".to_owned(), id: Digest([1; 32]) }.to_string()
}

#[test]
fn image_is_only_imported_for_providers_that_can_use_it() {
    let engine = "oci library-images";
    for (own, other, expected) in [
        (engine, "wasm", Route::OwnEngine),
        (engine, engine, Route::Library),
        ("wasm", "oci", Route::Name),
        ("wasm", "wasm", Route::Library),
    ] {
        let all = [own, other].map(|runtimes| offering(runtimes, 4, 0, None));
        assert_eq!(route(&web("app"), "app", &all, &all[1..]), expected, "{own}, {other}");
    }
}

#[test]
fn images_are_built_for_the_providers_that_can_run_them() {
    let machines = [("amd64", "oci library-images"), ("riscv64", "wasm"), ("s390x", "oci")];
    let machines = machines.into_iter().chain([("arm64", "oci library-images"); 2]);
    let mut providers = Vec::new();
    for (architecture, runtimes) in machines {
        let mut provider = offering(runtimes, 4, 0, None);
        if let rear_proto::flavour::Kind::K8Slice(slice) = &mut provider.offers[0].flavour.kind {
            slice.architecture = architecture.to_owned();
        }
        providers.push(provider);
    }
    let images = ["app".to_owned()];
    let mut app = web("app");
    assert_eq!(build_architectures::offered(&app, &images, &providers), ["arm64", "amd64"]);
    app.place.domains.push("carla".to_owned());
    assert!(build_architectures::offered(&app, &images, &providers).is_empty());
    app.place.architecture = Some("amd64".to_owned());
    assert_eq!(build_architectures::offered(&app, &images, &providers), ["amd64"]);
}

#[test]
fn running_application_keeps_its_architecture() {
    let mut harness = Harness::new();
    let request = RequestId(1);
    let mut first = web("app");
    first.workloads[0].workload.image_needs.architectures = vec!["amd64".to_owned()];
    harness.submit_intent(first);
    let mut update = web("app");
    assert_eq!(harness.manager.kept_architectures(&ID, &update, harness.now), None, "it hasn't run yet");
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([3; 16])) }));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    assert_eq!(harness.manager.kept_architectures(&ID, &update, harness.now).unwrap(), ["amd64"]);
    update.place.domains.push("ben".to_owned());
    assert_eq!(harness.manager.kept_architectures(&ID, &update, harness.now), None);
}

#[test]
fn running_application_keeps_its_route_unless_that_ignores_the_local_image() {
    let imported = format!("library.internal/imported/app@sha256:{}", Digest([1; 32]));
    for (image, kept) in [("app", Route::Name), (&imported, Route::Library), (&pinned(), Route::OwnEngine)] {
        let mut harness = Harness::new();
        let request = RequestId(1);
        let mut update = web("app");
        let current = |harness: &Harness, update: &Intent| {
            harness.manager.updated_route(&ID, update, "app", Route::Library, harness.now)
        };
        let mut first = web(image);
        first.workloads[0].workload.images = Some(Digest([2; 32]));
        harness.submit_intent(first);
        assert_eq!(current(&harness, &update), Route::Library, "it hasn't run yet");
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([3; 16])) }));
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
        harness.restart();
        let expected = |fresh| if kept == Route::Name { fresh } else { kept };
        assert_eq!(current(&harness, &update), expected(Route::Library));
        let mut larger = web("app");
        larger.workloads[0].replicas = 2;
        assert_eq!(current(&harness, &larger), Route::Library);
        for fresh in [Route::Name, Route::OwnEngine] {
            assert_eq!(harness.manager.updated_route(&ID, &larger, "app", fresh, harness.now), expected(fresh));
        }
        assert_eq!(harness.manager.has_images(&larger), image == "app");
        update.place.domains.push("ben".to_owned());
        assert_eq!(current(&harness, &update), Route::Library);
    }
}

#[test]
fn pinned_workload_never_asks_other_nodes() {
    let mut harness = Harness::new();
    harness.submit_intent(web(&pinned()));
    let out = harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(1), local: None }));
    assert!(!out.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::Acquire { .. }))), "{out:?}");
    let problem = harness.view().standing.problem.unwrap();
    assert!(problem.starts_with("this node"), "{problem}");
    assert!(problem.ends_with("docker-daemon:app"), "{problem}");
}

#[test]
fn pinned_job_ends_when_this_node_cannot_start_it() {
    let workload =
        format!("{{name: a, image: '{}', resources: {{cpu: 1, memory: 1Gi}}, tasks: {{count: 1}}}}", pinned());
    let text =
        format!("{{apiVersion: tombolo/v1, kind: Intent, metadata: {{name: a}}, spec: {{workloads: [{workload}]}}}}");
    let mut harness = Harness::new();
    harness.submit_intent(crate::parse::parse(&text).unwrap().resolve(|_| Err(())).unwrap());
    for request in (1..=3).map(RequestId) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([3; 16])) }));
        let status = Status::Failed { reason: Reason::new(Cause::NotStarted, "the build is gone") };
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status }));
        let out = harness.handle(Input::Manager(ToOrchestrator::LastLines { request, lines: Vec::new() }));
        assert!(!out.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::Avoid { .. }))), "{out:?}");
        let later = harness.now + Span::secs(60);
        while harness.manager.next_wake().is_some_and(|wake| wake.0 <= later) {
            harness.wake();
        }
    }
    assert_eq!(harness.view().phase, Phase::Failed);
    assert!(harness.view().reason.unwrap().contains("the build is gone"));
}
