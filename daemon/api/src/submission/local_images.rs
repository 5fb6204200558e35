//! Tells a client what to prepare before it submits an intent: which of its images to import or pin, and for which processor to
//! install packages.

use std::collections::BTreeMap;

use agent::Managers;
use daemon_http::body::Json;
use kernel::Digest;
use orchestrator::{
    Destination, build_architectures,
    intent::LocalBuild,
    job_providers::package_targets,
    local_images::{Route, route},
};

use super::{posted_intent, survey};
use crate::{
    State,
    answer::Answer,
    schema::{Architectures, LocalImages, LocalImagesBody, SubmitBody},
};

pub(crate) async fn plan(state: State, Json(body): Json<LocalImagesBody>) -> Answer<LocalImages> {
    let LocalImagesBody { intent, replace, names, present, buildable, missing } = body;
    let intent = posted_intent::parsed(&state, intent).await?;
    let available: Vec<_> = present.keys().cloned().chain(buildable.clone()).collect();
    let all = if available.is_empty() { Vec::new() } else { survey::take(&state).await? };
    let decide = move |managers: &Managers, now| {
        let orchestrator = &managers.orchestrator;
        let mut others = daemon_views::survey::providers(managers, now, &[]);
        others.retain(|provider| !provider.is_this_node);
        let destination = match &names {
            Some(names) => orchestrator.destination(&intent, names),
            None => orchestrator.named(&intent.full_name()),
        };
        let live = match destination {
            Destination::Live(id, _) if replace => Some(id),
            Destination::Live(..) | Destination::New(_) => None,
        };
        let chosen = |image: String| {
            let fresh = route(&intent, &image, &all, &others);
            (live.map_or(fresh, |id| orchestrator.updated_route(&id, &intent, &image, fresh, now)), image)
        };
        let missing =
            missing.into_iter().filter_map(|image| Some((orchestrator.current_route(&live?, &image)?, image)));
        let routes: Vec<_> = available.into_iter().map(chosen).chain(missing).collect();
        let kept = live.and_then(|id| orchestrator.kept_architectures(&id, &intent, now));
        (routes, kept.unwrap_or_else(|| build_architectures::offered(&intent, &buildable, &all)))
    };
    let mut import = Vec::new();
    let mut pinned = BTreeMap::new();
    let (routes, architectures) = state.0.agent.read(decide).await?;
    for (route, image) in routes {
        match route {
            Route::Name => {}
            Route::OwnEngine => match own_build(&state, &image, &present).await {
                Some(build) => pinned.extend([(image, build.to_string())]),
                None => import.push(image),
            },
            Route::Library => import.push(image),
        }
    }
    Ok(axum::Json(LocalImages { import, pinned, architectures }))
}

pub(crate) async fn architectures(state: State, Json(body): Json<SubmitBody>) -> Answer<Architectures> {
    let intent = posted_intent::parsed(&state, body.intent).await?;
    let architectures = package_targets(&intent, &survey::recall(&state).await?);
    Ok(axum::Json(Architectures { architectures, has_older_providers: false }))
}

/// Returns the client's build of an image if this node has it, too. The node may use another engine, or a cluster.
async fn own_build(state: &State, name: &str, present: &BTreeMap<String, String>) -> Option<LocalBuild> {
    // Podman's command line omits `sha256:`.
    let id: Digest = present.get(name)?.trim_start_matches("sha256:").parse().ok()?;
    let has_engine = state.0.agent.read(|managers, _| managers.rear.engine().is_some()).await.ok()?;
    let has_build = has_engine && posted_intent::image_ids(vec![format!("sha256:{id}")]).await.is_some();
    if !has_build {
        return None;
    }
    let build = LocalBuild { name: name.to_owned(), id };
    posted_intent::keep_build(state, &build).await;
    Some(build)
}
