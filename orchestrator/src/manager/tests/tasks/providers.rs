//! Providers that fail every task.

use super::*;

/// Returns a job whose second provider has failed tasks 2 to 4, while the first one still runs task 1.
fn with_suspect() -> Batch {
    let mut batch = Batch::with("count: 9, atOnce: 2, maxFailures: 2", |batch, _| batch.providers = vec![2, 3, 3, 4]);
    (0..2).for_each(|slot| batch.connect(slot));
    (2..=4).for_each(|task| batch.end(1, (task, 1), 132));
    assert!(batch.plan(1).is_empty());
    assert!(batch.closed.is_empty());
    batch
}

#[test]
fn tasks_of_a_faulty_provider_run_elsewhere() {
    let mut batch = with_suspect();
    batch.end(0, (1, 1), 0);
    assert_eq!((batch.counts(), batch.plan(0), &batch.closed[..]), ((1, 0), &[2][..], &batch.slots[1..]));
    // The next search finds the same provider.
    batch.pass(5);
    assert_eq!(requests_in(&batch.effects).iter().filter(|line| line.starts_with("avoid")).count(), 2);
    batch.connect(3);
    assert_eq!(batch.plan(3), [3]);
}

#[test]
fn failures_count_if_every_provider_has_them() {
    let mut batch = with_suspect();
    [1, 5, 6].into_iter().for_each(|task| batch.end(0, (task, 1), 132));
    assert_eq!((batch.has_ended(), batch.counts()), (true, (0, 6)));
}

#[test]
fn provider_is_used_again_if_its_task_also_fails_elsewhere() {
    let mut batch = with_suspect();
    batch.end(0, (1, 1), 0);
    batch.end(0, (2, 2), 132);
    batch.pass(5);
    batch.connect(2);
    assert_eq!((batch.counts(), batch.plan(2)), ((1, 1), &[4][..]));
}
