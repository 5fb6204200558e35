//! `DELETE /v1/users/{name}`: ends a person's access, and lists the data that stays.

use agent::Managers;
use daemon_http::{
    body::{Path, parsed},
    problem::Problem,
};
use federation::commands::OperatorCommand;
use kernel::{Quantity, Time};
use orchestrator::{Phase, intent::split_name};
use rear_proto::user::UserName;

use crate::{
    State,
    answer::{Answer, operate},
    schema::UserRemoved,
};

pub(crate) async fn remove(state: State, Path(name): Path<String>) -> Answer<UserRemoved> {
    let name: UserName = parsed(&name)?;
    let node_user = state.0.agent.read(|managers, _| managers.federation.rosters().node_user()).await?;
    if let Some(user) = node_user {
        return Err(Problem::malformed(format!(
            "this node was invited for {user}, and can't remove users: run this command on your lab's node"
        )));
    }

    let read = move |managers: &Managers, now: Time| UserRemoved {
        name,
        nodes: managers.federation.nodes_of(name),
        tokens: Vec::new(),
        invitations: managers.federation.open_invitations_of(name, now),
        had_limit: managers.federation.rosters().user_limits().contains_key(&name),
        workloads: Vec::new(),
        results: Quantity::bytes(managers.orchestrator.stored_by(name).results),
        folders: Vec::new(),
    };
    let mut removed = state.0.agent.read(read).await?;
    // The agent goes first, since it refuses if this node may not remove members.
    operate(&state, OperatorCommand::RemoveUser(name)).await?;
    removed.tokens = state.0.tokens.revoke_user(name)?;

    let intents = state.0.reader.intents().await?;
    for intent in intents.views().filter(|intent| intent.user == Some(name)) {
        if intent.phase != Phase::Deleted || !intent.kept.is_empty() {
            removed.workloads.push(intent.full_name());
        }
    }
    if let Some(library) = &state.0.library {
        for folder in library.folders_for(None).await {
            if folder.lodger.is_none() && !folder.is_deleted && split_name(&folder.name).1 == Some(name) {
                removed.folders.push(folder.name);
            }
        }
    }

    if !removed.had_access() && removed.workloads.is_empty() && removed.folders.is_empty() {
        return Err(Problem::not_found(format!("there is no user '{name}': see `tombolo user list`")));
    }
    Ok(axum::Json(removed))
}
