//! Slots that share a GPU, and so a contract.

use rear_proto::{local::Placement, message::EndReason};

use super::*;

/// Returns a job of which two tasks fit on a card.
fn halves(tasks: &str) -> Batch {
    Batch::with(tasks, |_, intent| intent.workloads[0].workload.resources.gpu = kernel::Quantity::millis(500))
}

/// Returns the request and the place of each deployed slot.
fn deployed(batch: &Batch) -> Vec<(RequestId, Placement)> {
    let deployment = |effect: &Effect| match effect {
        Effect::Vfabric(ToVfabric::Deploy { request, on, .. }) => Some((*request, *on)),
        _ => None,
    };
    batch.effects.iter().filter_map(deployment).collect()
}

fn releases(batch: &Batch) -> Vec<RequestId> {
    let release =
        |effect: &Effect| if let Effect::Rear(ToRear::Release { request }) = effect { Some(*request) } else { None };
    batch.effects.iter().filter_map(release).collect()
}

/// Lets the workers of all deployed slots connect, and makes them the slots that the test refers to.
fn connect_all(batch: &mut Batch) {
    batch.slots = deployed(batch).into_iter().map(|(request, _)| request).collect();
    for slot in 0..batch.slots.len() {
        batch.handle(Input::Manager(ToOrchestrator::Status { request: batch.slots[slot], status: Status::Running }));
        batch.connect(slot);
    }
}

fn confirm_stop(batch: &mut Batch, slot: usize) {
    batch.handle(Input::Manager(ToOrchestrator::Undeployed { request: batch.slots[slot], is_confirmed: true }));
}

#[test]
fn a_contract_buys_a_whole_card_with_the_cores_of_all_its_slots() {
    let batch = halves("count: 3");
    let needs = batch.effects.iter().filter_map(|effect| match effect {
        Effect::Rear(ToRear::Acquire { selector, .. }) => Some(selector.need()),
        _ => None,
    });
    let amounts: Vec<_> =
        needs.map(|need| [need.gpu, need.cpu, need.memory].map(|amount| amount.to_string())).collect();
    assert_eq!(amounts, [["1", "2", "2Gi"]; 2]);

    let places: Vec<_> = deployed(&batch).into_iter().map(|(_, on)| on).collect();
    assert!(places.len() == 3 && places[0] == places[1] && places[1] != places[2], "{places:?}");
}

#[test]
fn the_contract_lasts_until_its_last_slot_has_stopped() {
    let mut batch = halves("count: 2");
    let bought = batch.slots.clone();
    connect_all(&mut batch);
    batch.end(0, (1, 1), 0);
    confirm_stop(&mut batch, 0);
    assert_eq!(releases(&batch), []);
    batch.end(1, (2, 1), 0);
    confirm_stop(&mut batch, 1);
    assert_eq!((releases(&batch), batch.counts()), (bought, (2, 0)));
}

#[test]
fn slots_that_lose_their_contract_return_to_their_results_with_one_order() {
    let mut batch = halves("count: 2");
    connect_all(&mut batch);
    batch.effects.clear();
    let text = "it has lapsed".to_owned();
    batch.handle(Input::Manager(ToOrchestrator::Ended { request: batch.slots[0], reason: EndReason::Lost, text }));
    let orders = batch.effects.iter().filter(|effect| matches!(effect, Effect::Rear(ToRear::Acquire { .. })));
    let for_data: Vec<_> =
        orders.map(|order| matches!(order, Effect::Rear(ToRear::Acquire { data: Some(_), .. }))).collect();
    assert_eq!((for_data, deployed(&batch).len()), (vec![true], 2));
}

#[test]
fn a_restarted_node_adopts_a_shared_contract_once() {
    let mut batch = halves("count: 2");
    connect_all(&mut batch);
    batch.effects.clear();
    let out = batch.harness.restart();
    batch.follow(&out);
    let adoptions = batch.effects.iter().filter(|effect| matches!(effect, Effect::Rear(ToRear::Adopt { .. })));
    assert_eq!((adoptions.count(), deployed(&batch).len()), (1, 2));
}
