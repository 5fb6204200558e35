//! The calls that upload an intent, new or changed, and the components and bundles that it refers to.

use std::sync::Arc;

use daemon_http::{
    body::{Json, Path, Raw, UrlQuery},
    problem::Problem,
};
use kernel::Digest;
use rear_proto::{Code, Refusal};

use super::{posted_intent, runnable::check_images, survey};
use crate::{
    State,
    answer::{Answer, of_cache},
    callers::ownership,
    schema::{self, SubmitBody, Uploaded},
    tables::resolve,
};

/// Stores an uploaded component.
pub(crate) async fn upload(state: State, Raw(bytes): Raw) -> Answer<Uploaded> {
    let size = bytes.len();
    let cache = Arc::clone(&state.0.cache);
    // Hashing and writing megabytes would block the serving tasks.
    let stored = tokio::task::spawn_blocking(move || {
        wasm_driver::inspect(&bytes).map_err(|error| Problem::malformed(error.to_string()))?;
        cache.put(&bytes).map_err(of_cache)
    });
    let digest = stored.await??;
    Ok(axum::Json(Uploaded { digest: Digest(digest.0), size }))
}

/// Stores the contents of ConfigMaps and Secrets for an intent that follows.
pub(crate) async fn upload_bundle(state: State, Raw(bytes): Raw) -> Answer<Uploaded> {
    let size = bytes.len();
    let bundles = Arc::clone(&state.0.bundles);
    let digest = tokio::task::spawn_blocking(move || bundles.put(&bytes)).await??;
    Ok(axum::Json(Uploaded { digest, size }))
}

pub(crate) async fn submit(
    state: State,
    UrlQuery(query): UrlQuery<schema::CreateQuery>,
    Json(body): Json<SubmitBody>,
) -> Answer<schema::Created> {
    let contract = match &body.contract {
        Some(id) => {
            ownership::deny_to_users(&state, "use an existing contract")?;
            Some(resolve::contract(&state, id).await?)
        }
        None => None,
    };
    let intent = posted_intent::parsed(&state, body.intent).await?;
    super::create(&state, intent, contract, query).await.map(axum::Json)
}

/// Changes a live intent.
pub(crate) async fn update(
    state: State,
    Path(id): Path<String>,
    UrlQuery(query): UrlQuery<schema::SubmitQuery>,
    Json(body): Json<SubmitBody>,
) -> Answer<schema::Created> {
    if body.contract.is_some() {
        return Err(
            Refusal::new(Code::Malformed, "an active workload can't be switched to a different contract").into()
        );
    }
    let id = resolve::intent(&state, &id).await?;
    let mut intent = posted_intent::read(&state, body.intent).await?;
    check_images(&state, &intent).await?;
    let before = state.0.agent.read(move |managers, _| managers.orchestrator.bundles_of(&id)).await?;
    let uploaded = state.0.bundles.reuse(&before, &mut intent);
    let notes = survey::retention_notices(&state, &intent).await?;
    let name = Some(intent.name.clone());
    let read_job =
        || state.0.agent.read(move |managers, _| Some(managers.orchestrator.definition(&id)?.job()?.0.clone()));
    let earlier_job = read_job().await?;
    super::update(&state, id, intent, query).await?;
    state.0.bundles.mark_submitted(uploaded);
    if read_job().await? != earlier_job
        && let Some(surroundings) = &state.0.surroundings
    {
        surroundings.jobs.remove_record(id).await;
    }
    Ok(axum::Json(schema::Created { id, name, notes }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use axum::{body::Bytes, http::StatusCode, response::IntoResponse as _};
    use kernel::Time;
    use wasm_driver::{Cache, CacheLimits};

    use super::*;
    use crate::Tokens;

    #[tokio::test]
    async fn upload_distinguishes_invalid_modules_from_disk_errors() {
        let directory = tempfile::tempdir().unwrap();
        let modules = directory.path().join("modules");
        let cache = Arc::new(Cache::open(&modules, CacheLimits::default()).unwrap());
        std::fs::remove_dir(&modules).unwrap();
        let (agent, _inbox) = daemon_host::host::channel();
        let bundles = Arc::new(daemon_channels::bundles::Bundles::new(directory.path().join("bundles")));
        let tokens = Tokens::open(String::new(), directory.path().join("tokens"), Arc::new(Time::default)).unwrap();
        let state = State::new(crate::Parts::bare(agent, cache, bundles, tokens));
        let component = include_bytes!("../../../../examples/batch.wasm");
        for (body, status) in
            [(&component[..], StatusCode::INSUFFICIENT_STORAGE), (b"text", StatusCode::UNPROCESSABLE_ENTITY)]
        {
            let problem = upload(state.clone(), Raw(Bytes::from_static(body))).await.unwrap_err();
            assert_eq!(problem.into_response().status(), status);
        }
    }
}
