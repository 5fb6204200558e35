//! The accesses of executors to volumes.

use super::{data::*, stops::stopped, volume_changes::*, *};
use crate::volumes::DataAccess;

fn open(harness: &mut Harness, access: u64, writes: bool) -> Vec<String> {
    let place = volume(harness).place;
    requests_in(&control(harness, ExecutorReport::OpenData { access, place, writes }))
}

fn is_ready(harness: &Harness) -> bool {
    harness.manager.data_access(&ID, 7)
        == DataAccess::Ready { on: Placement::Remote(contract(5)), workload: "db".into() }
}

#[test]
fn a_running_workload_lends_its_contract_for_reading_only() {
    let mut harness = at_engine(shop());
    assert!(open(&mut harness, 8, true)[0].contains("tombolo stop test db"));
    assert_eq!(open(&mut harness, 7, false), ["respond 2"]);
    assert!(is_ready(&harness));
}

#[test]
fn a_writer_excludes_others_and_holds_back_the_start() {
    let mut harness = stopped(shop());
    assert_eq!(open(&mut harness, 7, true), ["acquire 2 Direct", "respond 2"]);
    sell(&mut harness, 2, 5);
    assert!(open(&mut harness, 8, false)[0].contains("another command"));
    assert_eq!(requests_in(&control(&mut harness, UserCommand::Start(Vec::new()))), ["respond 2"]);
    assert!(is_ready(&harness));
    assert_eq!(
        requests_in(&control(&mut harness, ExecutorReport::CloseData { access: 7 })),
        ["release 2", "respond 2"]
    );
    assert_eq!(asked(&harness.wake()), None);
    send(&mut harness, ToOrchestrator::Released { request: RequestId(2) });
    assert_eq!(asked(&harness.wake()), Some((RequestId(3), 5)));
}

#[test]
fn a_reader_takes_over_once_the_replica_has_been_refused() {
    let mut harness = at_engine(shop());
    harness.handle(ended(RequestId(1)));
    assert_eq!(open(&mut harness, 7, false), ["respond 2"]);
    send(&mut harness, ToOrchestrator::Failed { request: RequestId(2), refusal: Refusal::new(Code::NotShared, "") });
    assert!(harness.view().standing.problem.unwrap().contains("the loan has ended"));
    sell(&mut harness, 3, 5);
    assert_eq!(asked(&harness.wake()), None);
    assert!(is_ready(&harness));
}

#[test]
fn an_access_gives_up_on_a_silent_provider() {
    let mut harness = stopped(shop());
    open(&mut harness, 7, false);
    assert_eq!(requests_in(&harness.wake()), ["release 2"]);
    assert!(matches!(harness.manager.data_access(&ID, 7), DataAccess::Failed(_)));
}

#[test]
fn a_service_starts_empty_after_its_last_volume_was_deleted() {
    let mut harness = stopped(shop());
    let place = volume(&harness).place;
    control(&mut harness, ExecutorReport::ForgetVolume { place, key: "data".into() });
    assert_eq!(harness.manager.volumes(), []);
    control(&mut harness, UserCommand::Start(Vec::new()));
    assert!(!options(&sell(&mut harness, 2, 5)).expects_data);
}
