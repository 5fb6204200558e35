//! Responses during shutdown.

#![allow(clippy::unwrap_used)]

use std::sync::Mutex;

use agent::{Command, Identity};
use kernel::{DomainKey, IntentId, Rng};
use ledger::{
    commit::{CommitEnded, CommitError},
    row::{Row, Tables},
};
use rear_proto::{Code, Signer, membership::Role};
use tokio::sync::watch;

use super::*;
use crate::{clock::SystemClocks, epoch, run::NodeRun};

/// A log that stops the node as soon as it has a response to store, and stores everything only when it is closed.
struct SlowCommitLog {
    stop: CancellationToken,
    outputs: Mutex<Vec<Output>>,
    durable: mpsc::UnboundedSender<Vec<Output>>,
    health: watch::Sender<Health>,
}

#[async_trait::async_trait]
impl CommitLog<Vec<Output>> for SlowCommitLog {
    fn submit(&self, _: Vec<Row>, outputs: Vec<Output>) -> Result<(), CommitEnded> {
        if outputs.iter().any(|output| matches!(output, Output::Respond { .. })) {
            self.stop.cancel();
        }
        self.outputs.lock().unwrap().extend(outputs);
        Ok(())
    }

    fn has_capacity(&self) -> bool {
        true
    }

    async fn capacity(&self) {}

    fn health(&self) -> watch::Receiver<Health> {
        self.health.subscribe()
    }

    async fn close(self: Box<Self>) -> Result<(), CommitError> {
        let outputs = std::mem::take(&mut *self.outputs.lock().unwrap());
        self.durable.send(outputs).unwrap();
        Ok(())
    }
}

/// Carries out nothing.
struct Idle;

impl Executor for Idle {
    fn perform(&mut self, _: Output) {}
}

#[tokio::test]
#[allow(clippy::disallowed_methods, reason = "the host reads the outputs to the end")]
async fn response_that_becomes_durable_during_shutdown_reaches_its_caller() {
    let stop = CancellationToken::new();
    let (durable_sender, durable) = mpsc::unbounded_channel();
    let commit_log = SlowCommitLog {
        stop: stop.clone(),
        outputs: Mutex::default(),
        durable: durable_sender,
        health: watch::Sender::new(Health::Ok),
    };
    let run = NodeRun::next(&Tables::default(), Arc::new(SystemClocks::new())).unwrap();
    let (epoch, row) = epoch::next(&Tables::default(), run.number, run.clock.now()).unwrap();
    let identity = Identity { signer: Signer::from_secret(&[1; 32]), domain: DomainKey([2; 32]), role: Role::Node };
    let (agent_handle, inbox) = channel();
    let host = Host {
        agent: Box::new(Agent::new(agent::Config::default(), identity, Rng::from_number(3))),
        clock: run.clock,
        jumps: run.jumps,
        set: run.set,
        signer: Signer::from_secret(&[1; 32]),
        commit_log: Box::new(commit_log),
        durable,
        executors: Idle,
        agent_handle: agent_handle.clone(),
        first_rows: vec![row.clone()],
        time_row: Box::new(move |_, _| row.clone()),
        observer: Box::new(()),
        failpoint: Failpoint::default(),
    };
    let running = tokio::spawn(host.run(inbox, epoch, stop));
    let refusal = agent_handle.command(Command::Delete(IntentId([4; 16]))).await.unwrap_err();
    assert_eq!(refusal.code(), Code::NotFound, "must be the agent's own response: {refusal}");
    assert!(running.await.unwrap().is_ok());
}

#[tokio::test]
async fn a_report_waits_for_space_in_a_full_queue() {
    let (agent, mut inbox) = channel();
    for _ in 0..inbox.0.max_capacity() {
        agent.send_event(Event::ClockJumped).await.unwrap();
    }
    let make_room = async {
        tokio::task::yield_now().await;
        inbox.0.try_recv().unwrap();
    };
    tokio::join!(biased; agent.report(Command::Drain(true)), make_room);
    let last = std::iter::from_fn(|| inbox.0.try_recv().ok()).last();
    assert!(matches!(last, Some(HostMessage::Command { .. })));
}
