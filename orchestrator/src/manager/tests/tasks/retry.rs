//! Repairs, and results that are lost after they were stored.

use super::*;

#[test]
fn repair_of_an_ended_job_keeps_its_results() {
    let mut batch = Batch::new("count: 2, atOnce: 1");
    let memory = "3Gi".parse().ok();
    let time = Some(Span::secs(7));
    let retry = UserCommand::RetryTasks(Box::new(Repair { memory, time, ..Repair::default() }));
    batch.connect(0);
    batch.control(retry.clone());
    assert!(matches!(batch.effects.last(), Some(Effect::Respond { result: Err(_), .. })));
    (1..=2).for_each(|task| batch.end(0, (task, 1), i32::from(task == 2)));
    batch.effects.clear();
    batch.control(retry);
    batch.connect(1);
    assert_eq!((batch.counts(), batch.plan(1)), ((1, 0), &[2][..]));
    for effect in &batch.effects {
        match effect {
            Effect::Vfabric(ToVfabric::Deploy { workload, .. }) => assert_eq!(Some(workload.resources.memory), memory),
            Effect::Job(JobOrder::Serve { brief, .. }) => assert_eq!(brief.time, time),
            other => assert!(!matches!(other, Effect::Job(JobOrder::Forget { .. }))),
        }
    }
}

#[test]
fn lost_results_are_computed_again_from_the_same_input() {
    let input = format!("library.internal/input@sha256:{}", Digest([7; 32]));
    let mut batch = Batch::with("count: 2, atOnce: 1", |_, intent| intent.worker_mut().unwrap().input = Some(input));
    batch.connect(0);
    batch.end(0, (1, 1), 0);
    batch.control(ExecutorReport::LoseResults(vec![0, 1, 1, 2, u32::MAX]));
    batch.end(0, (2, 1), 0);
    assert_eq!((batch.counts(), batch.plan(0)), ((1, 0), &[1][..]));
    batch.end(0, (1, 2), 0);
    assert_eq!((batch.harness.view().phase, batch.harness.manager.library_references().count()), (Phase::Succeeded, 1));

    batch.control(ExecutorReport::LoseResults(vec![2]));
    batch.harness.restart();
    assert_eq!(
        (batch.harness.view().phase, batch.harness.manager.ended_tasks(&ID)),
        (Phase::Failed, vec![(1, None), (2, Some(0))])
    );
    batch.control(UserCommand::RetryTasks(Box::default()));
    batch.connect(1);
    assert_eq!(batch.plan(1), [2]);
}

#[test]
fn retry_checks_the_image_again_with_the_latest_logins() {
    let mut batch = Batch::new("count: 2, atOnce: 1");
    let mut keys = BTreeSet::new();
    let bundle = Digest([5; 32]);
    for (logins, sent) in [(Some((bundle, false)), None), (Some((bundle, true)), Some(bundle)), (None, Some(bundle))] {
        batch.control(UserCommand::RetryTasks(Box::new(Repair { logins, ..Repair::default() })));
        let (key, granted) =
            batch.harness.manager.registry_access(batch.slots[0], Placement::Remote(contract(1))).unwrap();
        assert!(keys.insert(key));
        assert_eq!(granted, sent);
    }
    batch.harness.restart();
    assert!(batch.harness.manager.bundles().contains(&bundle));
}
