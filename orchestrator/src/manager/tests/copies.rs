//! The attempts to copy volumes: their retries, their stalls and their cancellation.

use super::{
    data::*,
    moves::{almost_moved, searching},
    volume_changes::*,
    *,
};

fn broken(has_sent: bool) -> CopyFailure {
    CopyFailure::Disconnected { text: "the connection was lost".into(), has_sent }
}

/// Lets each attempt fail until the move is over or this time has passed, and returns the time that has passed.
fn keep_failing(harness: &mut Harness, failure: &CopyFailure, longest: Span) -> Span {
    let start = harness.now;
    while harness.view().is_moving && harness.now.since(start) < longest {
        harness.end_copy(Err(failure.clone()));
        while harness.view().is_moving && harness.copies.is_empty() {
            harness.wake();
        }
    }
    harness.now.since(start)
}

#[test]
fn a_failed_attempt_is_repeated_after_a_pause() {
    for failure in [broken(false), CopyFailure::Disturbed("busy".into()), CopyFailure::Refused(no_capacity())] {
        let mut harness = almost_moved();
        let first = harness.copies[0].clone();
        let failed_at = harness.now;
        harness.end_copy(Err(failure));
        assert_eq!(harness.copies, []);
        harness.wake();
        assert_eq!(harness.now.since(failed_at), Span::secs(1));
        assert_eq!(harness.copies[0].copy, first.copy);
        // A late report of the first attempt says nothing about the second.
        control(&mut harness, ExecutorReport::Copied { attempt: first.number, result: Ok(()) });
        assert!(harness.view().is_moving);
        harness.end_copy(Ok(()));
        assert_eq!(volume(&harness).node.0[0], 6);
    }
}

#[test]
fn a_copy_that_stalls_for_five_minutes_ends_the_move() {
    let mut harness = almost_moved();
    assert_eq!(keep_failing(&mut harness, &broken(false), Span::secs(900)), Span::secs(300));
    assert!(harness.view().move_failure.unwrap().ends_with("the connection was lost"));
    assert_eq!(harness.copies, []);
}

#[test]
fn a_copy_that_makes_progress_does_not_stall() {
    let mut harness = almost_moved();
    keep_failing(&mut harness, &broken(false), Span::secs(200));
    assert_eq!(keep_failing(&mut harness, &broken(true), Span::secs(400)), Span::secs(400));
}

#[test]
fn the_sleep_of_this_node_is_no_stall() {
    let mut harness = almost_moved();
    keep_failing(&mut harness, &broken(false), Span::secs(5));
    harness.now = harness.now + Span::secs(3600);
    harness.end_copy(Err(broken(false)));
    assert!(harness.view().is_moving);
}

#[test]
fn a_provider_that_is_too_old_ends_the_move_at_once() {
    let mut harness = almost_moved();
    harness.end_copy(Err(CopyFailure::Refused(Code::UnsupportedVersion.into())));
    assert!(!harness.view().is_moving);
}

#[test]
fn a_lost_volume_ends_the_move() {
    let mut harness = searching();
    send(&mut harness, ToOrchestrator::VolumeUse { request: RequestId(1), used: [("data".into(), 1)].into() });
    place(&mut harness, 2, 6);
    assert_eq!(harness.copies[0].required, ["data"]);
    harness.end_copy(Err(CopyFailure::Missing("data".into())));
    assert!(harness.view().move_failure.unwrap().ends_with("the provider no longer has the volume 'data'"));
}

#[test]
fn a_cancelled_move_cancels_its_copy() {
    let mut harness = almost_moved();
    assert_eq!(harness.copies.len(), 1);
    update(&mut harness, shop());
    assert_eq!(harness.copies, []);
}
