//! The cores and the memory of tasks whose user has chosen none.

use kernel::Quantity;

use super::{super::queue::offering, *};
use crate::{
    job_providers::{fit_seats, fit_to_gpus, with_more_memory},
    survey::Provider,
};

/// A machine with 8Gi of memory.
fn machine(cores: u64, gpus: u64) -> Provider {
    let mut provider = offering("oci tasks shared-gpus", cores, cores, None);
    let flavour = &mut provider.offers[0].flavour;
    flavour.base.gpu = Quantity::units(gpus);
    flavour.base.storage = Quantity::bytes(100 << 30);
    flavour.available = flavour.base;
    flavour.price.priced = vec![kernel::Resource::Memory];
    provider
}

fn with_defaults(intent: &mut Intent) {
    let tasks = intent.workloads[0].tasks.as_mut().unwrap();
    tasks.default_cpu = true;
    tasks.default_memory = true;
}

fn kill(batch: &mut Batch, slot: usize, attempt: (u32, u32)) {
    let end = TaskEnd { attempt: attempt.into(), failure: Some(Cause::OutOfMemory), duration: Span::secs(1) };
    batch.report(slot, SlotNews::Ended(end));
}

fn memory(batch: &Batch) -> String {
    batch.harness.view().tasks.unwrap().resources.memory.to_string()
}

#[test]
fn memory_doubles_for_the_killed_task_until_no_provider_has_more() {
    let mut batch = Batch::with("count: 2, atOnce: 1", |_, intent| with_defaults(intent));
    batch.connect(0);
    kill(&mut batch, 0, (1, 1));
    batch.end(0, (2, 1), 0);
    for (slot, expected) in (1..).zip(["2Gi", "4Gi", "8Gi"]) {
        assert_eq!((batch.counts(), batch.harness.manager.intents_to_survey()), ((1, 0), vec![(ID, true)]));
        batch.control(ExecutorReport::Survey([machine(4, 0)].into()));
        batch.connect(slot);
        assert_eq!((&*memory(&batch), batch.plan(slot)), (expected, &[1][..]));
        kill(&mut batch, slot, (1, u32::try_from(slot).unwrap() + 1));
    }
    batch.control(ExecutorReport::Survey([machine(4, 0)].into()));
    assert_eq!((batch.has_ended(), batch.counts(), &*memory(&batch)), (true, (1, 1), "8Gi"));
}

#[test]
fn a_chosen_limit_stays_and_so_does_memory_that_would_cost_too_much() {
    let mut batch = Batch::new("count: 1");
    batch.connect(0);
    kill(&mut batch, 0, (1, 1));
    assert!(batch.has_ended());

    let mut batch = Batch::with("count: 1", |_, intent| {
        with_defaults(intent);
        intent.ceiling = Some("0.000001EUR/h".parse().unwrap());
    });
    batch.connect(0);
    kill(&mut batch, 0, (1, 1));
    batch.control(ExecutorReport::Survey([machine(4, 0)].into()));
    assert_eq!((batch.has_ended(), &*memory(&batch)), (true, "1Gi"));
}

#[test]
fn a_task_gets_its_part_of_the_smallest_share_that_comes_with_a_card() {
    let mut job = None;
    Batch::with("count: 100", |_, intent| job = Some(intent.clone()));
    let sized = |gpu: &str, is_all: bool, providers: &[Provider]| {
        let mut intent = job.clone().unwrap();
        with_defaults(&mut intent);
        intent.workloads[0].workload.resources.gpu = gpu.parse().unwrap();
        intent.workloads[0].all_gpus.extend(is_all.then(|| "a".to_owned()));
        fit_to_gpus(&mut intent, providers);
        let resources = intent.workloads[0].workload.resources;
        format!("{} {} {}", resources.gpu, resources.cpu, resources.memory)
    };
    assert_eq!(sized("1", false, &[machine(64, 1)]), "1 8 8Gi");
    assert_eq!(sized("1", false, &[machine(64, 1), machine(12, 2), machine(1, 0)]), "1 6 4Gi");
    assert_eq!(sized("250m", false, &[machine(6, 1)]), "250m 1500m 2Gi");
    assert_eq!(sized("1", true, &[machine(8, 1), machine(16, 4)]), "4 16 8Gi");
    assert_eq!(sized("1", false, &[]), "1 1 1Gi");
}

#[test]
fn fewer_tasks_share_a_card_if_all_of_them_fit_nowhere() {
    let mut job = None;
    Batch::with("count: 100", |_, intent| job = Some(intent.clone()));
    let mut job = job.unwrap();
    job.workloads[0].workload.resources.gpu = Quantity::millis(250);
    let seats = |intent: &Intent| intent.workloads[0].seats();

    for fit in [fit_to_gpus, fit_seats] {
        let mut fitted = job.clone();
        fit(&mut fitted, &[machine(3, 1)]);
        assert_eq!(seats(&fitted), 3);
    }

    with_defaults(&mut job);
    job.workloads[0].workload.resources.memory = Quantity::bytes(2 << 30);
    assert_eq!(seats(&with_more_memory(&job, &[machine(8, 1)], None).unwrap()), 2);
}
