//! Runs the operator's command for each job that has ended, and for each problem that has appeared or gone.
//!
//! ```text
//!  orchestrator ──► jobs.rs ─────┐
//!                                ├──► outbox.rs, in the ledger ──► delivery.rs ──► command.rs
//!  doctor ────────► problems.rs ─┘
//! ```
//! An event (`event.rs`) leaves the outbox after the command has succeeded, so a crash can repeat it, but can't lose it.

mod command;
mod delivery;
mod event;
mod jobs;
mod outbox;
mod problems;

use daemon_files::config::Config;
use federation::Warning;
use tokio::sync::watch;

pub(crate) use self::outbox::Outbox;
use crate::node::RunningNode;

/// Starts the tasks. They set `warning` while the command keeps failing.
pub(crate) fn start(
    node: &RunningNode,
    config: &Config,
    api: daemon_api::State,
    warning: watch::Sender<Option<Warning>>,
) {
    let outbox = node.outbox.clone();
    let settings = &config.notify;
    let Some((program, arguments)) = settings.command.split_first() else {
        node.spawn(outbox.clear());
        return;
    };
    let command = command::Command { program: program.clone(), arguments: arguments.to_vec(), limit: settings.timeout };
    node.spawn(jobs::follow(node.agent_handle.clone(), outbox.clone(), config.name.clone()));
    node.spawn(problems::follow(api, outbox.clone(), config.name.clone(), settings.check_every));
    node.spawn(delivery::run(command, outbox, warning));
}
