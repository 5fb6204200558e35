//! `POST /v1/local-images`: tells a client which of its images to import before it submits an intent.

use agent::Managers;
use axum::extract::State as Extract;
use daemon_http::body::Json;
use daemon_views::survey::others;
use orchestrator::{
    Destination,
    local_images::{Route, route},
};

use super::{
    State,
    answer::Answer,
    posted_intent,
    schema::{LocalImages, LocalImagesBody},
    survey,
};

pub(crate) async fn plan(Extract(state): Extract<State>, Json(body): Json<LocalImagesBody>) -> Answer<LocalImages> {
    let LocalImagesBody { intent, replace, names, present, buildable, missing } = body;
    let intent = posted_intent::parsed(&state, intent).await?;
    let available: Vec<_> = present.keys().cloned().chain(buildable).collect();
    let all = if available.is_empty() { Vec::new() } else { survey::take(&state).await? };
    let decide = move |managers: &Managers, now| {
        let (orchestrator, others) = (&managers.orchestrator, others(managers, now));
        let destination = match &names {
            Some(names) => orchestrator.destination(&intent, names),
            None => orchestrator.named(&intent.name),
        };
        let current = |image: &str| match &destination {
            Destination::Live(id, _) if replace => orchestrator.current_route(id, &intent, image, now),
            Destination::Live(..) | Destination::New(_) => None,
        };
        let chosen = |image: String| (current(&image).unwrap_or_else(|| route(&intent, &image, &all, &others)), image);
        let missing = missing.into_iter().filter_map(|image| Some((current(&image)?, image)));
        available.into_iter().map(chosen).chain(missing).collect::<Vec<_>>()
    };
    let mut import = Vec::new();
    for (route, image) in state.0.agent.read(decide).await? {
        let is_needed = match route {
            Route::Name => false,
            // The client may use a different engine than the node.
            Route::OwnEngine => {
                let own = posted_intent::image_ids(vec![image.clone()]).await.unwrap_or_default();
                // Podman's command line omits `sha256:`.
                !own.first().zip(present.get(&image)).is_some_and(|(own, id)| own.ends_with(id))
            }
            Route::Library => true,
        };
        import.extend(is_needed.then_some(image));
    }
    Ok(axum::Json(LocalImages { import }))
}
