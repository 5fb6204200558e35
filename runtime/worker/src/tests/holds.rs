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
    let (mut borrower, _) = worker.connect(brief(&[]));
    borrower.plan(&[1, 2], Share::default());
    worker.wait_for_output(1);
    let mut held = hold(&worker, Span::secs(5));
    fs::write(worker.shared.path("go1"), "").unwrap();
    let first = borrower.result().0;
    assert_eq!(first.end.failure, None);
    write(&mut borrower.0, &Order::Remove(vec![first.run])).unwrap();
    assert!(read::<bool>(&mut held).unwrap());
    assert!(!worker.shared.path("go2").exists());

    drop(held);
    assert_eq!(borrower.result().0.end.attempt.task, 2);
}

#[test]
fn task_gets_only_the_grace_period_of_the_hold() {
    let worker = Worker::start("trap 'echo saved' TERM; echo ready; sleep 600 & wait");
    let (mut borrower, _) = worker.connect(brief(&[]));
    borrower.plan(&[1], Share::default());
    worker.wait_for_output(1);
    let _held = hold(&worker, Span::ZERO);
    worker.shared.change(state::State::leave);
    let (outcome, found) = borrower.result();
    assert!(outcome.details.is_interrupted);
    assert_eq!(found["stdout"], "ready\n");
}

#[test]
fn idle_worker_tells_its_borrower_before_it_leaves() {
    let worker = Worker::start("true");
    let (mut borrower, _) = worker.connect(brief(&[]));
    worker.shared.change(state::State::leave);
    borrower.report(|report| (report == Report::Leaving).then_some(()));
    worker.thread.join().unwrap().unwrap();
}
