//! `POST /v1/applications`: runs an application from Kubernetes manifests, or changes the one that runs already.

use agent::Managers;
use daemon_http::{
    body::{Json, UrlQuery},
    problem::Problem,
};
use orchestrator::{Destination, intent::Intent};
use rear_proto::{Code, Refusal};

use super::{posted_intent, runnable::check_images, survey};
use crate::{
    State,
    answer::Answer,
    schema::{ApplicationBody, Applied, SubmitQuery},
    submission,
};

/// What a submission does if a live intent has its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfTaken {
    Replace,
    Refuse,
    /// Run a second intent with that name.
    Add,
}

pub(crate) async fn apply(
    state: State,
    UrlQuery(query): UrlQuery<SubmitQuery>,
    Json(body): Json<ApplicationBody>,
) -> Answer<Applied> {
    let ApplicationBody { intent, names } = body;
    let intent = posted_intent::read(&state, intent).await?;
    check_images(&state, &intent).await?;
    let notes = survey::retention_notices(&state, &intent).await?;
    let applied = run(&state, intent, names, IfTaken::Replace, query).await?;
    Ok(axum::Json(Applied { notes, ..applied }))
}

/// Returns the live intent that a submission would change, or else its name. With `names`, that is the first free one.
pub(super) async fn destination(
    state: &State,
    intent: Intent,
    names: Option<Vec<String>>,
    if_taken: IfTaken,
) -> Result<Destination, Problem> {
    let find = move |managers: &Managers, _| match &names {
        Some(names) => managers.orchestrator.destination(&intent, names),
        None => managers.orchestrator.named(&intent.full_name()),
    };
    match (state.0.agent.read(find).await?, if_taken) {
        (Destination::Live(_, name), IfTaken::Refuse) => {
            let text = format!("the workload '{name}' already exists: replace it, or choose another name");
            Err(Refusal::new(Code::Closed, text).into())
        }
        (Destination::Live(_, name), IfTaken::Add) => Ok(Destination::New(name)),
        (found @ Destination::New(_), _) | (found, IfTaken::Replace) => Ok(found),
    }
}

/// Runs an intent, or changes the one that is its [`destination`].
pub(crate) async fn run(
    state: &State,
    mut intent: Intent,
    names: Option<Vec<String>>,
    if_taken: IfTaken,
    query: SubmitQuery,
) -> Result<Applied, Problem> {
    let deletes_data = query.delete_data;
    // Of two calls at the same time, the second one must see the result of the first.
    let _turn = state.0.applying.lock().await;
    let (id, outcome) = match destination(state, intent.clone(), names, if_taken).await? {
        Destination::New(name) => {
            intent.name = name;
            (submission::submit(state, intent.clone(), None, deletes_data).await?, "created")
        }
        Destination::Live(id, name) => {
            intent.name = name;
            let bundles = state.0.agent.read(move |managers, _| managers.orchestrator.bundles_of(&id)).await?;
            let uploaded = state.0.bundles.reuse(&bundles, &mut intent);
            let new = intent.clone();
            let is_same = move |managers: &Managers, _| {
                managers.orchestrator.is_submitted(&id, &new)
                    && !(deletes_data && managers.orchestrator.is_cut_off(&id))
            };
            let outcome = if state.0.agent.read(is_same).await? { "unchanged" } else { "changed" };
            // An unchanged intent may know more of its images.
            submission::update(state, id, intent.clone(), query).await?;
            state.0.bundles.mark_submitted(uploaded);
            (id, outcome)
        }
    };
    Ok(Applied { id, name: intent.name, outcome: outcome.into(), notes: Vec::new() })
}
