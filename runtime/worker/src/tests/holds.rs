//! A provider that wants its capacity back holds the worker, and then stops it.

use super::*;

fn hold(worker: &Worker, grace: Span) -> TcpStream {
    let stream = worker.call(KEY, Call::Hold { grace });
    let mut state = worker.shared.state.lock();
    while state.holds == 0 {
        worker.shared.wait(&mut state, Span::secs(1).to_std());
    }
    stream
}

#[test]
fn held_worker_finishes_its_task_and_starts_the_next_only_when_released() {
    let worker =
        Worker::start("mkfifo $TOMBOLO_CHECKPOINT/../go{#}; echo ready; [ {#} = 2 ] || cat $TOMBOLO_CHECKPOINT/../go1");
    let (mut customer, _) = worker.connect(brief(&[]));
    customer.plan(&[1, 2], Share::default());
    worker.wait_for_output(1);
    let mut held = hold(&worker, Span::secs(5));
    fs::write(worker.shared.path("go1"), "").unwrap();
    let first = customer.result().0;
    assert_eq!(first.end.failure, None);
    write(&mut customer.0, &Order::Remove(vec![first.run])).unwrap();
    assert!(read::<bool>(&mut held).unwrap());
    assert!(!worker.shared.path("go2").exists());

    drop(held);
    assert_eq!(customer.result().0.end.attempt.task, 2);
}

#[test]
fn task_gets_only_the_grace_period_of_the_hold() {
    let worker = Worker::start("trap 'echo saved' TERM; echo ready; sleep 600 & wait");
    let (mut customer, _) = worker.connect(brief(&[]));
    customer.plan(&[1], Share::default());
    worker.wait_for_output(1);
    let _held = hold(&worker, Span::ZERO);
    worker.shared.change(state::State::leave);
    let (outcome, found) = customer.result();
    assert!(outcome.details.is_interrupted);
    assert_eq!(found["stdout"], "ready\n");
}

#[test]
fn idle_worker_tells_its_customer_before_it_leaves() {
    let worker = Worker::start("true");
    let (mut customer, _) = worker.connect(brief(&[]));
    worker.shared.change(state::State::leave);
    customer.report(|report| (report == Report::Leaving).then_some(()));
    worker.thread.join().unwrap().unwrap();
}

#[test]
fn customer_of_version_0_gets_the_last_checkpoint_but_no_result() {
    assert_eq!(preempt_version_0(Share { step: 1, ranges: Vec::new() }), Report::Progress(Progress::default()));
    let listed = Progress { running: None, finished: vec![Attempt::first(1)] };
    assert_eq!(preempt_version_0(Share::default()), Report::Progress(listed));
}

/// Returns the report that follows the checkpoint.
fn preempt_version_0(share: Share) -> Report {
    let worker =
        Worker::start("trap 'echo saved >$TOMBOLO_CHECKPOINT/state; exit' TERM; echo ready; while :; do sleep 1; done");
    let mut customer =
        Customer(worker.call(KEY, Call::Control(Hello { brief: brief(&[]), version: 0, scatters: false })));
    customer.plan(&[1], share);
    worker.wait_for_output(1);
    let _held = hold(&worker, Span::secs(600));
    worker.shared.change(state::State::leave);
    loop {
        match customer.report(|report| (report != Report::Alive).then_some(report)) {
            Report::Progress(progress) => assert_eq!(progress.finished, []),
            Report::Checkpoint { id, .. } => {
                assert!(files_in(&worker.fetch(id, 0)).values().any(|text| text == "saved\n"));
                break write(&mut customer.0, &Order::Remove(vec![id])).unwrap();
            }
            other => panic!("{other:?}"),
        }
    }
    let last = customer.report(|report| (report != Report::Alive).then_some(report));
    worker.thread.join().unwrap().unwrap();
    last
}
