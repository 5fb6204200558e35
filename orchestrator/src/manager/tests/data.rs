//! Replicas with data or a result: they wait for their provider, and find it again.

use kernel::{FlavourId, Key};
use manager_messages::{DataPlace, DataTerms, Keep, RemoteData};
use rear_proto::{
    data::{DataOptions, Deletion, VolumeState},
    pod::{Container, Pod, Volume, VolumeSource},
    workload::{Cause, Reason, Restart},
};

use super::*;
use crate::intent::{Image, UsedService};

pub(super) const WEEK: Span = Span::secs(7 * 86_400);
pub(super) const DELETED: Keep = Keep::Nothing(Deletion::Owner);
/// A silence after which each replica acts that ever does.
pub(super) const LONG: Span = Span::secs(3600);

pub(super) fn send(harness: &mut Harness, message: ToOrchestrator) -> Vec<Effect> {
    harness.handle(Input::Manager(message))
}

pub(super) fn pod(volumes: Vec<Volume>) -> Image {
    let container = Container { name: "db".into(), image: "postgres:17".into(), ..Container::default() };
    Image::Pod(Box::new(Pod { volumes, ..Pod::single(container) }))
}

pub(super) fn database() -> Intent {
    let mut intent = intent(&[("db", 1)]);
    let workload = &mut intent.workloads[0].workload;
    workload.image = pod(vec![Volume { name: "data".into(), source: VolumeSource::Kept { size: 1 } }]);
    workload.restart = Restart::Always;
    intent
}

fn job(restart: Restart) -> Intent {
    let mut intent = intent(&[("job", 1)]);
    intent.workloads[0].workload.restart = restart;
    intent
}

/// Gives a request a place at the provider with this number, which keeps data for a week.
pub(super) fn place(harness: &mut Harness, request: u64, number: u8) -> Vec<Effect> {
    send(harness, ToOrchestrator::LookedUp { request: RequestId(request), local: None });
    sell(harness, request, number)
}

/// The same for a request that has left this node already.
pub(super) fn sell(harness: &mut Harness, request: u64, number: u8) -> Vec<Effect> {
    let request = RequestId(request);
    send(
        harness,
        ToOrchestrator::Ready {
            request,
            contract: contract(number),
            provider: NodeId([number; 32]),
            price: rate(),
            place: Some(DataPlace::Remote(RemoteData { origin: FlavourId([number; 16]), channel: Key([number; 16]) })),
            data: Some(DataTerms { kept_for: WEEK, is_there: true, becomes_overdue: false }),
            notice: None,
        },
    )
}

pub(super) fn status(harness: &mut Harness, request: u64, status: Status) -> Vec<Effect> {
    send(harness, ToOrchestrator::Status { request: RequestId(request), status })
}

pub(super) fn finish(harness: &mut Harness, request: u64, end: Status) -> Vec<Effect> {
    status(harness, request, end);
    send(harness, ToOrchestrator::LastLines { request: RequestId(request), lines: Vec::new() })
}

pub(super) fn silent(harness: &mut Harness, lasts: Span) -> Vec<String> {
    requests_in(&send(harness, ToOrchestrator::Silent { request: RequestId(1), lasts }))
}

/// Confirms the stop of a replica, and the release of its place.
pub(super) fn release(harness: &mut Harness, request: u64) -> Vec<Effect> {
    confirm(harness, request);
    send(harness, ToOrchestrator::Released { request: RequestId(request) })
}

pub(super) fn confirm(harness: &mut Harness, request: u64) -> Vec<Effect> {
    send(harness, ToOrchestrator::Undeployed { request: RequestId(request), is_confirmed: true })
}

pub(super) fn report(harness: &mut Harness, request: u64, state: VolumeState) {
    send(harness, ToOrchestrator::Volumes { request: RequestId(request), state });
}

/// Reports the terms of request 1: those of a free loan.
pub(super) fn terms(harness: &mut Harness, longest_grace: Span) {
    let data = Some(DataTerms { kept_for: WEEK, is_there: false, becomes_overdue: true });
    send(harness, ToOrchestrator::Terms { request: RequestId(1), data, longest_grace });
}

pub(super) fn update(harness: &mut Harness, intent: Intent) -> Vec<Effect> {
    harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent })
}

pub(super) fn control(harness: &mut Harness, control: impl Into<Control>) -> Vec<Effect> {
    harness.handle(Input::Control { ticket: Ticket(2), id: ID, control: control.into() })
}

/// Confirms that a provider has room for a change.
pub(super) fn grant(harness: &mut Harness, request: u64) -> Vec<Effect> {
    send(harness, ToOrchestrator::Held { request: RequestId(request) })
}

/// Returns what stays of each stopped replica.
pub(super) fn keeps(out: &[Effect]) -> Vec<Keep> {
    out.iter()
        .filter_map(
            |effect| if let Effect::Vfabric(ToVfabric::Undeploy { keep, .. }) = effect { Some(*keep) } else { None },
        )
        .collect()
}

pub(super) fn options(out: &[Effect]) -> DataOptions {
    out.iter()
        .find_map(
            |effect| {
                if let Effect::Vfabric(ToVfabric::Deploy { options, .. }) = effect { Some(*options) } else { None }
            },
        )
        .unwrap()
}

/// Runs an intent with request 1 at provider 5.
pub(super) fn running(intent: Intent) -> Harness {
    let mut harness = Harness::new();
    harness.submit_intent(intent);
    place(&mut harness, 1, 5);
    status(&mut harness, 1, Status::Running);
    harness
}

/// Returns the request that asks for data, and the number of the provider that it asks.
pub(super) fn asked(out: &[Effect]) -> Option<(RequestId, u8)> {
    out.iter().find_map(|effect| match effect {
        Effect::Rear(ToRear::Acquire { request, data: Some(data), .. }) => Some((*request, data.origin.0[0])),
        _ => None,
    })
}

/// Refuses each search for data, until the replica no longer asks for it; returns how long that has taken.
pub(super) fn refuse_all(harness: &mut Harness, mut out: Vec<Effect>) -> Span {
    let began = harness.now;
    while let Some((request, _)) = asked(&out) {
        send(harness, ToOrchestrator::Failed { request, refusal: no_capacity() });
        out = if harness.manager.next_wake().is_some() { harness.wake() } else { Vec::new() };
    }
    harness.now.since(began)
}

#[test]
fn a_replica_that_returns_to_a_silent_provider_has_its_data_there() {
    for restarts in [false, true] {
        let mut harness = Harness::new();
        harness.submit_intent(database());
        place(&mut harness, 1, 5);
        assert_eq!(silent(&mut harness, LONG), ["look up 2"]);
        assert_eq!(requests_in(&place(&mut harness, 2, 6)), ["deploy 2 db contract 6"]);
        if restarts {
            assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 5"]);
            harness.handle(ready(RequestId(1), 5));
        } else {
            send(&mut harness, ToOrchestrator::Heard { request: RequestId(1) });
        }
        status(&mut harness, 1, Status::Running);
        assert_eq!(asked(&harness.handle(ended(RequestId(1)))).map(|(_, provider)| provider), Some(5));
    }
}

#[test]
fn a_job_waits_for_as_long_as_it_has_run_also_after_a_restart() {
    let mut harness = running(job(Restart::OnFailure));
    harness.now = harness.now + LONG.times(6);
    harness.restart();
    harness.handle(ready(RequestId(1), 5));
    assert_eq!(silent(&mut harness, LONG), [""; 0]);
    harness.now = harness.now + LONG.times(4);
    assert_eq!(silent(&mut harness, LONG.times(5)), ["look up 2"]);
}

#[test]
fn a_woken_machine_asks_for_the_result_of_its_job_until_it_has_a_network() {
    let mut harness = running(job(Restart::OnFailure));
    let out = harness.handle(ended(RequestId(1)));
    let waited = refuse_all(&mut harness, out);
    assert!((Span::secs(45)..Span::secs(180)).contains(&waited), "{waited}");
    assert_eq!(harness.view().phase, Phase::Discovering);
}

#[test]
fn a_job_that_may_run_once_fails_when_its_result_is_gone() {
    // Its owner has not even seen it start.
    let mut harness = Harness::new();
    harness.submit_intent(job(Restart::Never));
    place(&mut harness, 1, 5);
    let out = harness.handle(ended(RequestId(1)));
    let waited = refuse_all(&mut harness, out);
    assert!((WEEK..WEEK.plus(Span::secs(60))).contains(&waited), "{waited}");
    assert_eq!(harness.view().phase, Phase::Failed);
}

#[test]
fn a_provider_is_not_blamed_if_no_other_node_has_responded() {
    let mut harness = running(job(Restart::OnFailure));
    silent(&mut harness, LONG);
    send(&mut harness, ToOrchestrator::LookedUp { request: RequestId(2), local: Some(AllocationId([3; 16])) });
    assert_eq!(requests_in(&status(&mut harness, 2, Status::Running)), ["release 1"]);

    let mut harness = running(job(Restart::OnFailure));
    silent(&mut harness, LONG);
    place(&mut harness, 2, 6);
    assert_eq!(requests_in(&status(&mut harness, 2, Status::Running)), ["give up 1"]);
}

#[test]
fn data_whose_place_was_not_stored_is_never_replaced_by_an_empty_volume() {
    let mut harness = Harness::new();
    harness.submit_intent(database());
    send(&mut harness, ToOrchestrator::LookedUp { request: RequestId(1), local: None });
    harness.handle(ready(RequestId(1), 5));
    harness.restart();
    harness.handle(ready(RequestId(1), 5));
    assert_eq!(silent(&mut harness, LONG), [""; 0]);
    assert_eq!(requests_in(&harness.handle(ended(RequestId(1)))), ["undeploy 1 db contract 5", "release 1"]);
    assert!(harness.view().reason.unwrap().ends_with("submit it again with --delete-data"));
}

#[test]
fn the_owner_can_start_empty_as_soon_as_the_provider_is_silent() {
    let mut harness = running(database());
    assert_eq!(silent(&mut harness, Span::secs(60)), [""; 0]);
    let out = harness.handle(Input::DeleteData { ticket: Ticket(2), id: ID });
    assert_eq!(requests_in(&out), ["undeploy 1 db contract 5", "look up 2", "respond 2"]);
}

#[test]
fn a_failed_pod_that_is_submitted_again_gets_its_data() {
    let mut application = database();
    let mut web = application.workloads[0].clone();
    (web.workload.name, web.workload.image) = ("web".into(), pod(Vec::new()));
    application.workloads.push(web);
    let mut harness = Harness::new();
    harness.submit_intent(application.clone());
    place(&mut harness, 1, 5);
    place(&mut harness, 2, 6);
    status(&mut harness, 1, Status::Running);
    status(&mut harness, 2, Status::Running);
    finish(&mut harness, 1, Status::Failed { reason: "exit 3".into() });
    release(&mut harness, 1);
    let out = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: application });
    assert_eq!(asked(&out).map(|(_, provider)| provider), Some(5));
}

/// Runs two pods with requests 1 and 2, and the service that they use with request 3.
fn jobs_with_an_account() -> (Harness, Intent) {
    let db = UsedService { name: "db".to_owned(), service: "postgres".to_owned(), ceiling: None };
    let mut application = Intent { uses: vec![db], ..intent(&[("one", 1), ("other", 1)]) };
    application.workloads.iter_mut().for_each(|component| component.workload.image = pod(Vec::new()));
    let mut harness = Harness::new();
    harness.submit_intent(application.clone());
    for request in [1, 2] {
        let local = Some(AllocationId([3; 16]));
        send(&mut harness, ToOrchestrator::LookedUp { request: RequestId(request), local });
    }
    place(&mut harness, 3, 5);
    status(&mut harness, 3, Status::Running);
    harness.handle(Input::AccountOpened { request: RequestId(3), ports: vec![5432] });
    (harness, application)
}

#[test]
fn an_account_outlasts_its_jobs() {
    for first in [Status::Succeeded, Status::Failed { reason: "exit 3".into() }] {
        let (mut harness, _) = jobs_with_an_account();
        finish(&mut harness, 1, first);
        let keep = finish(&mut harness, 2, Status::Succeeded).into_iter().find_map(|effect| match effect {
            Effect::Vfabric(ToVfabric::Undeploy { request: RequestId(3), keep, .. }) => Some(keep),
            _ => None,
        });
        assert_eq!(keep, Some(Keep::Wanted));
    }
}

#[test]
fn an_application_is_not_moved_away_from_its_account() {
    let (mut harness, mut application) = jobs_with_an_account();
    application.place.domains = vec!["elsewhere".into()];
    let out = requests_in(&harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: application }));
    assert!(out.len() == 1, "{out:?}");
    assert!(out[0].contains("cannot change 'db': its data can't be moved"), "{out:?}");
}

#[test]
fn a_deleted_intent_is_not_forgotten_while_it_has_data() {
    let mut harness = running(database());
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    send(&mut harness, ToOrchestrator::Undeployed { request: RequestId(1), is_confirmed: true });
    send(&mut harness, ToOrchestrator::Released { request: RequestId(1) });
    harness.manager.config.intents = 1;
    let other = Input::Submit { ticket: Ticket(3), id: IntentId([8; 16]), intent: database(), contract: None };
    assert!(requests_in(&harness.handle(other))[0].contains("Overloaded"));
    assert_eq!(harness.view().kept.len(), 1);
}

#[test]
fn an_image_that_arrives_after_the_submission_is_noticed_when_it_is_built_again() {
    let mut site = intent(&[("web", 1)]);
    site.workloads[0].workload.image = pod(Vec::new());
    let mut harness = running(site.clone());
    let mut submit = |image| {
        site.workloads[0].workload.images = Some(Digest([image; 32]));
        requests_in(&harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: site.clone() }))
    };
    assert_eq!(submit(1), ["respond 2"]);
    assert_eq!(submit(2), ["look up 2", "respond 2"]);
}

#[test]
fn a_replica_that_has_found_its_data_again_is_no_longer_silent() {
    let mut harness = running(database());
    silent(&mut harness, LONG);
    harness.handle(ended(RequestId(1)));
    place(&mut harness, 2, 5);
    status(&mut harness, 2, Status::Running);
    assert_eq!(harness.view().workloads[0].silence, None);
    let out = requests_in(&harness.handle(Input::DeleteData { ticket: Ticket(2), id: ID }));
    assert!(out.len() == 1, "{out:?}");
    assert!(out[0].contains("NotFound"), "{out:?}");
}

#[test]
fn an_intent_on_a_contract_made_by_hand_waits_for_its_provider() {
    let mut harness = Harness::new();
    let intent = job(Restart::Always);
    harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: Some(contract(5)) });
    harness.handle(ready(RequestId(1), 5));
    status(&mut harness, 1, Status::Running);
    assert_eq!(silent(&mut harness, LONG), [""; 0]);
}

#[test]
fn a_job_that_may_run_once_is_not_repeated_while_it_waits_for_its_account_after_a_restart() {
    let db = UsedService { name: "db".to_owned(), service: "postgres".to_owned(), ceiling: None };
    let mut harness = Harness::new();
    harness.submit_intent(Intent { uses: vec![db], ..job(Restart::Never) });
    for request in [1, 2].map(RequestId) {
        send(&mut harness, ToOrchestrator::LookedUp { request, local: None });
        harness.handle(ready(request, 5));
    }
    status(&mut harness, 2, Status::Running);
    harness.handle(Input::AccountOpened { request: RequestId(2), ports: vec![5432] });
    status(&mut harness, 1, Status::Running);
    harness.restart();
    harness.handle(ready(RequestId(1), 5));
    harness.handle(ended(RequestId(1)));
    assert_eq!(harness.view().phase, Phase::Failed);
}

fn deployed() -> Harness {
    let mut harness = Harness::new();
    harness.submit_intent(database());
    assert!(!options(&place(&mut harness, 1, 5)).expects_data);
    harness
}

fn fail_to_start(harness: &mut Harness) -> Vec<String> {
    let failure =
        |seconds| Status::BackingOff { reason: Reason::new(Cause::NotStarted, "no"), delay: Span::secs(seconds) };
    (1..=3).flat_map(|seconds| requests_in(&status(harness, 1, failure(seconds)))).collect()
}

#[test]
fn a_pod_that_was_never_ready_returns_to_its_volumes() {
    let mut harness = deployed();
    report(&mut harness, 1, VolumeState::Present);
    let end = ToOrchestrator::Ended { request: RequestId(1), reason: EndReason::Released, text: String::new() };
    assert_eq!(asked(&send(&mut harness, end)), Some((RequestId(2), 5)));
    assert!(options(&place(&mut harness, 2, 5)).expects_data);
}

#[test]
fn a_pod_whose_image_cannot_be_pulled_tries_another_provider() {
    let mut harness = deployed();
    terms(&mut harness, LONG);
    assert_eq!(fail_to_start(&mut harness).last().unwrap(), "look up 2");
}

#[test]
fn a_missing_volume_stops_a_replica_until_its_owner_starts_afresh() {
    let mut harness = deployed();
    report(&mut harness, 1, VolumeState::Missing);
    assert_eq!(fail_to_start(&mut harness), [""; 0]);
    assert!(harness.view().standing.problem.unwrap().ends_with("with --delete-data"));
    assert_eq!(keeps(&harness.handle(Input::DeleteData { ticket: Ticket(2), id: ID })), [DELETED]);
    assert!(!options(&confirm(&mut harness, 1)).expects_data);
}

#[test]
fn data_that_was_not_there_is_looked_for_again_within_seconds() {
    let mut harness = running(database());
    harness.handle(ended(RequestId(1)));
    let Input::Manager(mut empty) = ready(RequestId(2), 5) else { panic!("expected a message") };
    if let ToOrchestrator::Ready { data, .. } = &mut empty {
        *data = Some(DataTerms { kept_for: WEEK, ..DataTerms::default() });
    }
    assert_eq!(requests_in(&send(&mut harness, empty)), ["release 2"]);
    let began = harness.now;
    assert_eq!((asked(&harness.wake()), harness.now.since(began)), (Some((RequestId(3), 5)), Span::secs(2)));
}

#[test]
fn a_replica_whose_row_lacks_the_place_is_protected_once_its_provider_keeps_data() {
    let mut harness = Harness::new();
    let request = RequestId(1);
    harness.submit_intent(database());
    send(&mut harness, ToOrchestrator::LookedUp { request, local: None });
    harness.handle(ready(request, 5));
    harness.restart();
    let place = DataPlace::Remote(RemoteData { origin: FlavourId([5; 16]), channel: Key([5; 16]) });
    send(&mut harness, ToOrchestrator::Place { request, place });
    harness.handle(ready(request, 5));
    send(&mut harness, ToOrchestrator::Terms { request, data: None, longest_grace: LONG });
    assert_eq!(harness.manager.data_at_risk(harness.now).count(), 1);
    terms(&mut harness, LONG);
    assert_eq!(harness.manager.data_at_risk(harness.now).count(), 0);
    assert_eq!(asked(&harness.handle(ended(request))), Some((RequestId(2), 5)));
}

/// Restarts three days after the contract with provider 5 has run out, and returns the time of that end.
fn restart_after_contract(harness: &mut Harness) -> Time {
    let end = harness.now + LONG;
    harness.now = end + Span::secs(3 * 86_400);
    harness.restart();
    harness.manager.restore_contract_ends(|id| (*id == contract(5)).then_some(end));
    end
}

fn deletable_after(harness: &Harness) -> Option<Time> {
    let volumes = harness.view().workloads[0].volumes.unwrap();
    assert_eq!(volumes.node, NodeId([5; 32]));
    volumes.deletable_after
}

#[test]
fn volumes_at_an_unreachable_provider_have_a_date_and_are_never_forgotten() {
    let mut harness = running(database());
    assert_eq!(deletable_after(&harness), None);
    let date = Some(restart_after_contract(&mut harness) + WEEK);
    assert_eq!(deletable_after(&harness), date);

    harness.handle(ended(RequestId(1)));
    harness.now = harness.now + WEEK + WEEK;
    let mut search = harness.restart();
    for _ in 0..3 {
        assert_eq!(deletable_after(&harness), date);
        let (request, provider) = asked(&search).unwrap();
        assert_eq!(provider, 5);
        send(&mut harness, ToOrchestrator::Failed { request, refusal: Code::Unavailable.into() });
        assert_eq!(harness.manager.needs(&ID)[0].tie, Some(crate::view::Tie::Data(NodeId([5; 32]))));
        search = harness.wake();
    }
}

#[test]
fn volumes_have_no_date_if_their_provider_responds_or_keeps_them_until_told() {
    let mut harness = running(database());
    restart_after_contract(&mut harness);
    harness.handle(ready(RequestId(1), 5));
    assert!(deletable_after(&harness).is_some());
    let data = Some(DataTerms { kept_for: WEEK, is_there: true, becomes_overdue: false });
    send(&mut harness, ToOrchestrator::Terms { request: RequestId(1), data, longest_grace: LONG });
    assert_eq!(deletable_after(&harness), None);

    terms(&mut harness, LONG);
    restart_after_contract(&mut harness);
    assert_eq!(deletable_after(&harness), None);
}

#[test]
fn only_a_replica_that_waits_for_its_data_is_tied_to_its_provider() {
    for (intent, tie) in [(database(), Some(crate::view::Tie::Data(NodeId([5; 32])))), (job(Restart::Always), None)] {
        let mut harness = running(intent);
        assert_eq!(harness.manager.needs(&ID)[0].tie, None);
        harness.handle(ended(RequestId(1)));
        assert_eq!(harness.manager.needs(&ID)[0].tie, tie);
    }
}
