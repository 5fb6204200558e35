//! Volumes that their provider's administrator has removed.

use rear_proto::data::VolumeState;

use super::{data::*, volume_changes::*, *};
use crate::{
    view::Tie,
    volumes::{
        DataAccess,
        VolumeUse::{self, Idle, InUse, Missing},
    },
};

fn states(harness: &Harness) -> Vec<VolumeUse> {
    harness.manager.volumes().iter().map(|volume| volume.state).collect()
}

fn list(harness: &mut Harness, keys: &[&str]) {
    let used = keys.iter().map(|key| ((*key).to_owned(), 1)).collect();
    send(harness, ToOrchestrator::VolumeUse { request: RequestId(1), used });
}

#[test]
fn volumes_are_missing_until_their_provider_lists_them() {
    let mut harness = at_engine(shop());
    list(&mut harness, &["data", "db:/of-image"]);
    report(&mut harness, 1, VolumeState::Missing);
    assert_eq!(states(&harness), [Missing, Missing]);
    assert_eq!(harness.manager.needs(&ID)[0].tie, Some(Tie::MissingData));
    report(&mut harness, 1, VolumeState::Present);
    assert_eq!(states(&harness), [InUse, InUse]);
    report(&mut harness, 1, VolumeState::Missing);
    list(&mut harness, &["data"]);
    control(&mut harness, UserCommand::Stop(Vec::new()));
    harness.restart();
    assert_eq!(states(&harness), [Idle, Missing]);
}

#[test]
fn stored_use_is_outdated_until_the_provider_reports_again_or_confirms_a_stop() {
    for is_confirmed in [false, true] {
        let mut harness = at_engine(shop());
        list(&mut harness, &["data"]);
        assert!(!volume(&harness).is_use_outdated);
        if is_confirmed {
            control(&mut harness, UserCommand::Stop(Vec::new()));
            release(&mut harness, 1);
        }
        harness.restart();
        assert_eq!(volume(&harness).is_use_outdated, !is_confirmed);
    }
}

#[test]
fn a_refused_empty_order_means_missing_data_unless_the_provider_is_too_old_for_it() {
    for (mut harness, expected) in [(at_engine(shop()), Missing), (running(shop()), Idle)] {
        control(&mut harness, UserCommand::Stop(Vec::new()));
        release(&mut harness, 1);
        let place = volume(&harness).place;
        control(&mut harness, ExecutorReport::OpenData { access: 1, place, writes: false });
        send(&mut harness, ToOrchestrator::Failed { request: RequestId(2), refusal: Code::BelowMinimum.into() });
        let access = harness.manager.data_access(&ID, 1);
        assert_eq!(
            matches!(access, DataAccess::Failed(refusal) if refusal.code() == Code::NotFound),
            expected == Missing
        );
        assert_eq!(states(&harness), [expected]);
    }
}

#[test]
fn a_volume_that_is_listed_by_its_id_is_recognised() {
    let mut harness = at_engine(shop());
    list(&mut harness, &["3a6eb0790f39"]);
    let volumes: Vec<_> = harness.manager.volumes().into_iter().map(|volume| (volume.key, volume.used)).collect();
    assert_eq!(volumes, [("data".into(), Some(1))]);
}
