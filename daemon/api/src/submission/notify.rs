//! Refuses an intent that asks for a notification which would never be sent.

use daemon_http::problem::Problem;
use orchestrator::intent::{Intent, NotifyOn};

use crate::{State, lab::calling::LabNode};

pub(super) async fn check(state: &State, intent: &Intent) -> Result<(), Problem> {
    match intent.notify {
        None | Some(NotifyOn::Never) => return Ok(()),
        Some(NotifyOn::End | NotifyOn::Fail) => {}
    }
    if intent.job().is_none() {
        return Err(Problem::malformed("only jobs cause notifications: remove 'notify', or give a workload 'tasks'"));
    }
    let has_command = state.0.agent.read(|managers, _| managers.orchestrator.announces_jobs()).await?;
    if has_command {
        return Ok(());
    }
    if LabNode::in_use(state).await.is_some() {
        return Err(Problem::malformed(
            "this job would stay on your machine instead of going to your lab's node, and your machine can't send \
             notifications: submit it without --here when `tombolo status` reaches the lab, or pass `--notify never`",
        ));
    }
    let node = if state.is_from_member() { "your lab's node" } else { "this node, which would manage the job," };
    Err(Problem::malformed(format!(
        "{node} can't send notifications: choose `never` for `notify`, as in `--notify never`, or ask the node's \
         operator to set `command` under `[notify]` in its config.toml"
    )))
}
