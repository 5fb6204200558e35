//! Keeps a user's calls to what that user owns.

use daemon_http::problem::Problem;
use orchestrator::intent::Intent;
use rear_proto::user::UserName;

use crate::State;

/// Refuses access to an application of somebody else.
pub(crate) fn check_owner(state: &State, owner: Option<UserName>) -> Result<(), Problem> {
    if state.has_access(owner) {
        return Ok(());
    }
    let owner = owner.as_ref().map_or("the node's owner", UserName::as_str);
    Err(Problem::denied(format!("this workload belongs to {owner}: run `tombolo intents` to list your own")))
}

/// Makes a posted intent the caller's, and refuses the fields that would connect it to the workloads of others.
pub(crate) fn claim(state: &State, intent: &mut Intent) -> Result<(), Problem> {
    crate::lab::serving::check_acceptance(state)?;
    intent.user = state.user();
    intent.forwards_ports = state.is_from_member();
    if intent.within.is_some() || intent.run.is_some() {
        deny_to_users(state, "attach an intent to another one")?;
    }
    // Workloads with the same name in a network receive each other's connections.
    let scheduled = intent.schedules.iter().flat_map(|schedule| &schedule.workloads);
    if intent.workloads.iter().chain(scheduled).any(|workload| !workload.shared.is_empty()) {
        deny_to_users(state, "share a port in a federation's network")?;
    }
    Ok(())
}

/// Fails if the caller's token has a user.
pub(crate) fn deny_to_users(state: &State, action: &str) -> Result<(), Problem> {
    let Some(user) = state.user() else { return Ok(()) };
    Err(Problem::denied(format!(
        "this token is only for {user}'s workloads, and can't {action}: ask the node's owner to do this"
    )))
}
