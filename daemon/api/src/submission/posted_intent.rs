//! Posted intents: resolved ones, as `tombolo submit` sends them, and documents as users write them.

use std::{sync::Arc, time::Duration};

use daemon_files::config::RUNTIME;
use daemon_http::problem::Problem;
use kernel::Digest;
use orchestrator::{
    intent::{DataRules, Image, Intent, LocalBuild},
    job_providers::{asks_for_hosts, depends_on_gpus, fit_to_gpus, require_allowed_hosts},
    parse,
};
use rear_proto::library::Reference;
use serde_json::Value;
use wasm_driver::CacheError;

use crate::{State, answer::of_cache, callers::ownership, labs::Labs};

/// How long the container engine may take to name an image.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(2);
/// Enough for a busy engine to tag an image. A hanging one must not block a submission.
const KEEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Parses an intent, and finds its images and files in the library. In a document, `wasm` is the digest that `POST /v1/modules` has
/// returned.
///
/// # Errors
/// When the intent is invalid, one of its components was not uploaded, or the library lacks a revision.
pub(crate) async fn read(state: &State, posted: Value) -> Result<Intent, Problem> {
    let mut intent = parsed(state, posted).await?;
    pin(state, &mut intent).await?;
    Ok(intent)
}

/// Finds the images and files of an intent in the library, and notes which images its other references mean on this machine.
/// A job without files does without workers if only providers without them suit it. Refuses networks that this domain does
/// not belong to, labs that don't exist, and notifications that this node can't send.
pub(crate) async fn pin(state: &State, intent: &mut Intent) -> Result<(), Problem> {
    crate::partners::network_names::check(state, intent).await?;
    super::notify::check(state, intent).await?;
    let place = &mut intent.place;
    if !place.domains.is_empty() || !place.not_domains.is_empty() {
        let names = place.domains.iter_mut().chain(&mut place.not_domains).collect();
        let labs = Labs::translate(state, names).await?;
        labs.check(&place.domains)?;
    }
    if let Some(library) = &state.0.library {
        let references: Vec<_> = intent.library_references().chain(intent.inputs()).collect();
        for reference in references {
            library.check_reference(state.user(), reference).await?;
        }
        library.pin(intent, &state.0.cache).await?;
        // An image of the library may turn out to be a component, which has no disk.
        let components =
            intent.workloads.iter_mut().filter(|workload| matches!(workload.workload.image, Image::Wasm { .. }));
        components.for_each(|component| component.workload.data = DataRules::default());
    }
    if intent.can_do_without_worker() && super::runnable::lacks_workers(state, intent).await? {
        intent.drop_worker();
    }
    if asks_for_hosts(intent) {
        require_allowed_hosts(intent, &super::survey::take(state).await?);
    }
    if depends_on_gpus(intent) {
        fit_to_gpus(intent, &super::survey::current(state).await?);
    }
    for build in Vec::from_iter(intent.local_builds()) {
        keep_build(state, &build).await;
    }
    note_images(state, intent).await
}

/// Returns whether a tag of an intent meant no image on this machine.
pub(crate) fn lacks_images(intent: &Intent) -> bool {
    intent
        .workloads
        .iter()
        .any(|workload| workload.workload.images.is_none() && !movable(&workload.workload.image).is_empty())
}

/// Notes which images the tags of an intent mean on this machine.
pub(crate) async fn note_images(state: &State, intent: &mut Intent) -> Result<(), Problem> {
    if !state.0.agent.read(|managers, _| managers.vfabric.provider().runs(RUNTIME)).await? {
        return Ok(());
    }
    for workload in intent.workloads.iter_mut().map(|component| &mut component.workload) {
        let references = movable(&workload.image);
        if references.is_empty() {
            continue;
        }
        workload.images = image_ids(references).await.map(|ids| Digest::of(ids.join(" ").as_bytes()));
    }
    Ok(())
}

/// Protects a build from a rebuild until the node has stored the intent that needs it.
pub(super) async fn keep_build(state: &State, build: &LocalBuild) {
    if let Some(surroundings) = &state.0.surroundings {
        let id = build.engine_id();
        let _ = tokio::time::timeout(KEEP_TIMEOUT, surroundings.backends.for_pods().keep_image(&id)).await;
    }
}

/// Returns the ids of images in this node's engine, if it has all of them.
pub(crate) async fn image_ids(references: Vec<String>) -> Option<Vec<String>> {
    // A hanging engine must not keep the user waiting: then a rebuilt image is no change.
    tokio::time::timeout(ENGINE_TIMEOUT, containers::image_ids(references)).await.ok().flatten()
}

/// Returns the references of images that can mean another image later.
fn movable(image: &Image) -> Vec<String> {
    let images = image.references().into_iter();
    images.filter(|image| !image.contains('@') && !Reference::is_one(image)).map(str::to_owned).collect()
}

/// Parses an intent, and makes it the caller's.
pub(crate) async fn parsed(state: &State, posted: Value) -> Result<Intent, Problem> {
    let mut intent = decode(state, posted).await?;
    ownership::claim(state, &mut intent)?;
    Ok(intent)
}

async fn decode(state: &State, posted: Value) -> Result<Intent, Problem> {
    if posted.get("apiVersion").is_none() {
        return serde_json::from_value(posted).map_err(|error| Problem::malformed(format!("invalid body: {error}")));
    }
    let parsed = parse::parse(&posted.to_string()).map_err(|error| Problem::malformed(error.to_string()))?;
    if !parsed.job_files().is_empty() {
        return Err(unreadable_input());
    }
    let uploaded = components(state);
    // Reading megabytes would block the serving tasks.
    let resolved = tokio::task::spawn_blocking(move || parsed.resolve(uploaded));
    resolved.await?
}

/// Returns the problem of a document whose job names files.
pub(crate) fn unreadable_input() -> Problem {
    Problem::malformed(
        "the node can't read the local files named in 'in' and 'each': use `tombolo submit`, which uploads them. API \
         clients must pass the reference that POST /v1/inputs returns",
    )
}

/// Returns a function that finds an uploaded component by its digest, or one of this program, and returns its digest and size.
pub(crate) fn components(state: &State) -> impl Fn(&str) -> Result<(Digest, u64), Problem> + Send + 'static {
    let cache = Arc::clone(&state.0.cache);
    move |wasm| {
        if let Some(example) = documents::example(wasm) {
            return Ok((Digest(cache.put(example).map_err(of_cache)?.0), example.len() as u64));
        }
        let digest: Digest = wasm.parse().map_err(|_| {
            Problem::malformed(format!(
                "the node can't read the file '{wasm}': use `tombolo submit`, which uploads it. API clients must pass \
                 the digest that POST /v1/modules returns"
            ))
        })?;
        let bytes = cache.get(digest).map_err(|error| match error {
            CacheError::Unknown(_) | CacheError::Damaged(_) => {
                Problem::not_found(format!("cannot read component {digest}: {error}; upload it with POST /v1/modules"))
            }
            error => of_cache(error),
        })?;
        Ok((digest, bytes.len() as u64))
    }
}
