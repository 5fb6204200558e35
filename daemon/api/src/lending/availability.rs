//! The calls with which the owner of this machine decides when it is lent.

use agent::Command;
use daemon_http::body::{Json, parsed};
use rear::LendingChange;

use crate::{
    State,
    answer::Answer,
    schema::{LendingStatus, LendingTermsBody, PauseBody},
};

pub(crate) async fn terms(state: State, Json(body): Json<LendingTermsBody>) -> Answer<LendingStatus> {
    let notice = body.notice.map(|text| (text != "none").then(|| parsed(&text)).transpose()).transpose()?;
    let hours = body.hours.map(|text| (text != "always").then(|| parsed(&text)).transpose()).transpose()?;
    // Only the notice can be refused, so it goes first.
    let changes = [notice.map(LendingChange::Notice), hours.map(LendingChange::Hours)];
    change(&state, changes.into_iter().flatten().collect()).await
}

pub(crate) async fn pause(state: State, Json(body): Json<PauseBody>) -> Answer<LendingStatus> {
    change(&state, vec![LendingChange::Pause(body.duration)]).await
}

pub(crate) async fn resume(state: State) -> Answer<LendingStatus> {
    change(&state, vec![LendingChange::Resume]).await
}

async fn change(state: &State, changes: Vec<LendingChange>) -> Answer<LendingStatus> {
    for change in changes {
        state.0.agent.command(Command::Lending(change)).await?;
    }
    let me = state.0.id;
    Ok(axum::Json(state.0.agent.read(move |managers, now| daemon_views::lending::status(managers, now, me)).await?))
}
