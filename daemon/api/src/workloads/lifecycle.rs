//! Stops, starts and moves a live intent.

use agent::Managers;
use daemon_http::body::{Json, Path};
use orchestrator::messages::UserCommand;

use super::{jobs, own_files};
use crate::{
    State,
    answer::Answer,
    labs::Labs,
    schema::{MoveBody, ServiceNames, Submitted},
    tables::resolve,
};

pub(crate) async fn stop(state: State, Path(id): Path<String>, Json(body): Json<ServiceNames>) -> Answer<Submitted> {
    change(&state, &id, UserCommand::Stop(body.services)).await
}

pub(crate) async fn start(state: State, Path(id): Path<String>, Json(body): Json<ServiceNames>) -> Answer<Submitted> {
    change(&state, &id, UserCommand::Start(body.services)).await
}

pub(crate) async fn move_to(state: State, Path(id): Path<String>, Json(body): Json<MoveBody>) -> Answer<Submitted> {
    let mut lab = body.to;
    let labs = Labs::translate(&state, vec![&mut lab]).await?;
    labs.check(std::slice::from_ref(&lab))?;
    if !body.discard_files {
        let intent = resolve::intent(&state, &id).await?;
        let domain = lab.clone();
        let left = move |managers: &Managers, _| managers.orchestrator.containers_left_by_move(&intent, domain);
        own_files::check_move(&state, intent, &state.0.agent.read(left).await?).await?;
    }
    change(&state, &id, UserCommand::Move(lab)).await
}

async fn change(state: &State, id: &str, control: UserCommand) -> Answer<Submitted> {
    let _turn = state.0.applying.lock().await;
    jobs::control(state, id, control).await
}
