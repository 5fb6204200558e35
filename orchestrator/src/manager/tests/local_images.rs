//! The routes of images from the user's machine.

use super::{queue::offering, *};
use crate::{
    intent::Image,
    local_images::{Route, route},
};

fn web(image: &str) -> Intent {
    let mut intent = intent(&[("web", 1)]);
    intent.workloads[0].workload.image = Image::Oci(image.to_owned());
    intent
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
fn running_application_keeps_its_route() {
    let imported = format!("library.internal/imported/app@sha256:{}", Digest([1; 32]));
    for (image, same_place, elsewhere) in
        [("app", Route::Name, None), (&imported, Route::Library, Some(Route::Library))]
    {
        let (mut harness, request, mut update) = (Harness::new(), RequestId(1), web("app"));
        let current =
            |harness: &Harness, update: &Intent| harness.manager.current_route(&ID, update, "app", harness.now);
        let mut first = web(image);
        first.workloads[0].workload.images = Some(Digest([2; 32]));
        harness.submit_intent(first);
        assert_eq!(current(&harness, &update), elsewhere, "it hasn't run yet");
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, 7));
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
        harness.restart();
        assert_eq!(current(&harness, &update), Some(same_place));
        let mut larger = web("app");
        larger.workloads[0].replicas = 2;
        assert_eq!(current(&harness, &larger), elsewhere);
        assert_eq!(harness.manager.has_images(&larger), image == "app");
        update.place.domains.push("ben".to_owned());
        assert_eq!(current(&harness, &update), elsewhere);
    }
}
