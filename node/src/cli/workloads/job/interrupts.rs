//! Ctrl-C and SIGTERM for a command that follows a job.

use std::{
    io::{self, IsTerminal as _},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use client::{
    Client,
    routes::{Post, Route},
};
use daemon::api::schema::Submitted;
use tokio::{signal::unix::SignalKind, task::JoinHandle};

/// The effect of Ctrl-C.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interrupt {
    /// Only the command ends.
    Detaches,
    /// At a terminal, the user decides.
    Asks,
    /// The same; without a terminal it stops the job, as does SIGTERM, so that a cancelled script leaves nothing.
    Stops,
}

/// Watches for signals in a task of its own, since the command may be busy with a large result.
pub(super) struct Signals {
    /// Set at the first signal.
    pub(super) has_come: Arc<AtomicBool>,
    task: Option<JoinHandle<Option<bool>>>,
}

impl Signals {
    /// Starts to watch. A signal that stops the job calls `stop` at once.
    pub(super) fn watch(interrupt: Interrupt, client: Client, stop: Route<Post, Submitted>) -> anyhow::Result<Self> {
        let has_come = Arc::new(AtomicBool::new(false));
        if interrupt == Interrupt::Detaches {
            return Ok(Self { has_come, task: None });
        }
        let termination = crate::signals::termination()?;
        let flag = Arc::clone(&has_come);
        let task = tokio::spawn(async move {
            let is_ctrl_c = termination.await == SignalKind::interrupt();
            let can_ask = is_ctrl_c && io::stdin().is_terminal() && io::stderr().is_terminal();
            flag.store(true, Ordering::Relaxed);
            let stops = (!can_ask).then_some(interrupt == Interrupt::Stops);
            if stops == Some(true) {
                // The command repeats it, and reports a failure.
                let _ = client.post_empty(stop).await;
            }
            stops
        });
        Ok(Self { has_come, task: Some(task) })
    }

    /// Waits for a signal. Returns whether it stops the job; `None` if the user decides.
    pub(super) async fn next(&mut self) -> Option<bool> {
        match &mut self.task {
            Some(task) => task.await.ok().flatten(),
            None => std::future::pending().await,
        }
    }
}

/// Asks whether to stop the job; a second Ctrl-C says yes.
pub(super) async fn ask(name: &str) -> bool {
    loop {
        eprint!("\nstop {name}, or detach and leave it running? [s/d] ");
        let (sender, answer) = tokio::sync::oneshot::channel();
        // The thread ends with the program: nothing else interrupts its wait.
        std::thread::spawn(move || sender.send(io::stdin().lines().next().and_then(Result::ok)));
        let line = tokio::select! {
            line = answer => line.ok().flatten(),
            _ = tokio::signal::ctrl_c() => Some("s".to_owned()),
        };
        match line.map(|line| line.trim().to_lowercase().chars().next()) {
            Some(Some('s')) => return true,
            Some(Some('d')) | None => return false,
            Some(_) => {}
        }
    }
}
