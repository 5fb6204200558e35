//! The architectures of images, and registry logins.

use super::*;
use crate::intent::{Image, ImageNeeds};

const FIRST: RequestId = RequestId(1);
const HERE: Placement = Placement::Local(AllocationId([3; 16]));

fn web(image: &str, needs: ImageNeeds) -> Intent {
    let mut intent = intent(&[("web", 1)]);
    let workload = &mut intent.workloads[0].workload;
    (workload.image, workload.image_needs) = (Image::Oci(image.to_owned()), needs);
    intent
}

fn login(number: u8, shares_logins: bool) -> ImageNeeds {
    ImageNeeds { logins: Some(Digest([number; 32])), shares_logins, ..ImageNeeds::default() }
}

fn built_for(architecture: &str) -> ImageNeeds {
    ImageNeeds { architectures: vec![architecture.to_owned()], ..ImageNeeds::default() }
}

fn running(intent: Intent) -> Harness {
    let mut harness = Harness::new();
    harness.submit_intent(intent);
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: FIRST, local: None }));
    harness.handle(ready(FIRST, 7));
    harness.handle(Input::Manager(ToOrchestrator::Status { request: FIRST, status: Status::Running }));
    harness
}

fn update(harness: &mut Harness, intent: Intent) -> Vec<String> {
    requests_in(&harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent }))
}

#[test]
fn latest_submission_decides_who_gets_which_login_and_replaces_nothing() {
    let mut harness = running(web("web:1", ImageNeeds::default()));
    for needs in [login(1, false), login(2, true), login(2, false), built_for("amd64")] {
        let intent = web("web:1", needs.clone());
        assert!(harness.manager.is_submitted(&ID, &intent));
        assert_eq!(update(&mut harness, intent), ["respond 2"]);
        harness.restart();
        let logins = |on| harness.manager.registry_access(FIRST, on).unwrap().1;
        assert_eq!(logins(HERE), needs.logins);
        assert_eq!(logins(Placement::Remote(contract(7))), needs.logins.filter(|_| needs.shares_logins));
        assert_eq!(harness.manager.bundles(), BTreeSet::from_iter(needs.logins));
    }
}

#[test]
fn images_are_checked_again_after_a_submission_or_a_restart() {
    let mut harness = running(web("web:1", ImageNeeds::default()));
    let key = |harness: &Harness| harness.manager.registry_access(FIRST, HERE).unwrap().0;
    let mut keys = BTreeSet::from([key(&harness)]);
    update(&mut harness, web("web:1", ImageNeeds::default()));
    assert!(keys.insert(key(&harness)));
    harness.handle(Input::Control { ticket: Ticket(3), id: ID, control: UserCommand::Restart(None).into() });
    assert!(keys.insert(key(&harness)));
    harness.now = harness.now + Span::secs(1);
    harness.restart();
    assert!(keys.insert(key(&harness)));
}

#[test]
fn image_restricts_the_providers_unless_the_user_names_an_architecture() {
    for (chosen, filter) in [(None, "pods>=1, arch in (arm64)"), (Some("amd64"), "pods>=1, arch=amd64")] {
        let mut intent = web("web:1", built_for("arm64"));
        intent.place.architecture = chosen.map(str::to_owned);
        let mut harness = running(intent);
        harness.restart();
        let selector = harness.manager.needs(&ID)[0].selector.to_string();
        assert!(selector.ends_with(filter), "{selector}");
    }
}

#[test]
fn old_replica_only_makes_room_for_an_image_that_its_provider_can_run() {
    for (architecture, stops) in [("amd64", true), ("arm64", false)] {
        let mut harness = running(web("web:1", built_for("amd64")));
        let mut out = update(&mut harness, web("web:2", built_for(architecture)));
        for request in (2..6).map(RequestId) {
            let refused = Input::Manager(ToOrchestrator::Failed { request, refusal: no_capacity() });
            out.extend(requests_in(&harness.handle(refused)));
            harness.wake();
        }
        assert_eq!(out.iter().any(|line| line.starts_with("undeploy 1")), stops, "{out:?}");
    }
}
