//! The files that containers have written outside volumes: reaches those of stopped ones, and keeps a move from losing any.

use std::{path::Path, time::Duration};

use agent::Managers;
use daemon_http::problem::Problem;
use daemon_volumes::Access;
use kernel::IntentId;
use orchestrator::volumes::ContainerPlace;
use rear_proto::{Code, Refusal, pod::PodRequest};
use tokio::{io::AsyncReadExt as _, time::timeout};

use super::{
    services,
    target::{Target, pod_place},
    volumes::providers,
};
use crate::State;

/// Room for a few paths of the greatest length.
const MAX_ANSWER: u64 = 64 << 10;
/// The time for a provider to compare a container with its image. Clients don't wait much longer for a response.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);

/// Reaches a stopped container that has a `path` outside its volumes; `None` if there is no such container.
pub(super) async fn stopped(
    state: &State,
    id: IntentId,
    service: Option<String>,
    container: Option<String>,
    path: String,
) -> Result<Option<(Access, Target)>, Problem> {
    let find = move |managers: &Managers, _| find_stopped(managers, &id, service.as_deref(), container, path.as_ref());
    let Some((place, container)) = state.0.agent.read(find).await? else { return Ok(None) };
    Ok(Some(reach(state, id, &place, container).await?))
}

/// Returns the place and the name of the named container, or else of the first one.
fn find_stopped(
    managers: &Managers,
    id: &IntentId,
    service: Option<&str>,
    container: Option<String>,
    path: &Path,
) -> Option<(ContainerPlace, String)> {
    let wanted = service.map(|name| services::find(managers, id, name)).transpose().ok()?;
    let is_wanted = |found: &ContainerPlace| {
        wanted.as_ref().is_none_or(|wanted| [&found.component, &found.workload].contains(&&wanted.workload))
    };
    let place = managers.orchestrator.containers_of(id).into_iter().filter(|place| !place.is_placed).find(is_wanted)?;
    // A stream to a volume can resume, and needs no container.
    let volumes = managers.orchestrator.volumes_of(id);
    let mut mounts = volumes
        .iter()
        .filter(|volume| service.is_none() || volume.place == place.place)
        .flat_map(|volume| &volume.mounts);
    if mounts.any(|mount| path.starts_with(&mount.path)) {
        return None;
    }
    let pod = managers.orchestrator.definition(id)?.component(&place.component)?.pod();
    let first = pod.and_then(|pod| pod.containers.first()).map_or("main", |first| &first.name);
    let name = container.or(wanted.and_then(|wanted| wanted.container)).unwrap_or_else(|| first.to_owned());
    Some((place, name))
}

async fn reach(
    state: &State,
    intent: IntentId,
    place: &ContainerPlace,
    container: String,
) -> Result<(Access, Target), Refusal> {
    let providers = providers(state).map_err(|_| Code::Unavailable)?;
    let access = providers.access(intent, place.place, false).await?;
    let (on, workload) = providers.placement(&access).await?;
    Ok((access, Target { intent, place: pod_place(on), workload, container }))
}

/// Refuses a move if one of the containers that it would leave behind has files of its own.
pub(crate) async fn check_move(state: &State, id: IntentId, left: &[ContainerPlace]) -> Result<(), Problem> {
    let silent = || Refusal::new(Code::Timeout, "its provider is not responding");
    let answers = left.iter().map(|place| timeout(CHECK_TIMEOUT, names(state, id, place)));
    for (place, answer) in left.iter().zip(futures::future::join_all(answers).await) {
        let problem = match answer.unwrap_or_else(|_| Err(silent())) {
            Ok(names) if names.is_empty() => continue,
            // It hasn't started there, or its provider no longer has it.
            Err(refusal) if refusal.code() == Code::NotFound => continue,
            Ok(names) => format!(
                "it has written files outside volumes, which a move would lose, such as {}. Save them with `tombolo \
                 cp`, and mount a volume for them",
                names.iter().map(|name| name.escape_debug().to_string()).collect::<Vec<_>>().join(", ")
            ),
            Err(refusal) => format!(
                "a move would lose its files outside volumes, and these can't be checked ({}). Try again later",
                refusal.text()
            ),
        };
        let text = format!("cannot move '{}': {problem}, or add --discard-files to move without them", place.component);
        return Err(Refusal::new(Code::Closed, text).into());
    }
    Ok(())
}

async fn names(state: &State, id: IntentId, place: &ContainerPlace) -> Result<Vec<String>, Refusal> {
    let (_access, target) = reach(state, id, place, String::new()).await?;
    let (_, stream) = target.call(state, PodRequest::OwnFiles).await?;
    let mut answer = Vec::new();
    let invalid = |error: &dyn std::error::Error| Refusal::new(Code::Unavailable, error.to_string());
    stream.take(MAX_ANSWER).read_to_end(&mut answer).await.map_err(|error| invalid(&error))?;
    serde_json::from_slice(&answer).map_err(|error| invalid(&error))
}
