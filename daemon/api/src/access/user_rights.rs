//! What a user's token may do, within its scope. Every call passes [`check`], which denies all that isn't listed here.

use axum::{
    RequestPartsExt as _,
    extract::{MatchedPath, RawPathParams},
    http::{Method, request::Parts},
};
use daemon_http::problem::Problem;
use orchestrator::intent::split_name;

use crate::{
    State,
    callers::ownership::{check_owner, deny_to_users},
    tables::resolve,
    workloads::volumes,
};

/// The condition under which a user may make a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    Always,
    /// The first parameter of the path must name an intent of the user.
    OwnIntent,
    OwnVolume,
    OwnBackups,
}

/// The calls that neither change anybody else's workloads, nor reveal their logs, files or secrets.
const ALWAYS: &str = "
    GET    /metrics /v1/status /v1/peers /v1/map /v1/history /v1/lending /v1/hosted /v1/virtual-nodes /v1/events
    GET    /v1/intents /v1/volumes /v1/hosted/volumes /v1/hosted/data /v1/backups /v1/users /v1/ps /v1/loans /v1/usage
    GET    /v1/evictions /v1/flavours /v1/candidates /v1/reservations /v1/contracts /v1/allocations /v1/routers /v1/ratings
    GET    /v1/domain /v1/domain/members /v1/domain/names /v1/partners /v1/partners/requests /v1/partners/known
    GET    /v1/federator /v1/zones /v1/subscriptions /v1/federations /v1/federations/{which} /v1/pools /v1/machines
    GET    /v1/lab /v1/lab/jobs /v1/library /v1/library/subscriptions /v1/library/blobs/{digest} /v1/library/folders
    GET    /v1/records/{name} /v1/queue
    POST   /v1/intents /v1/applications /v1/manifests /v1/modules /v1/bundles /v1/inputs /v1/local-images
    POST   /v1/library/folders /v1/library/folders/delete /v1/library/parts /v1/library/room /v1/architectures
    POST   /v1/library/blobs /v1/library/images /v1/library/files /v1/library/fetch /v1/discover /v1/sessions
    POST   /v1/library/uploads /v1/library/trees /v1/library/trees/base
    PUT    /v1/library/uploads/{digest}
    DELETE /v1/sessions";

const OWN_INTENT: &str = "
    GET    /v1/intents/{id} /v1/intents/{id}/explain /v1/intents/{id}/events /v1/intents/{id}/usage
    GET    /v1/intents/{id}/gpus /v1/intents/{id}/scale /v1/intents/{id}/services /v1/intents/{id}/consequences
    GET    /v1/intents/{id}/logs /v1/intents/{id}/exec /v1/intents/{id}/files /v1/intents/{id}/output
    GET    /v1/intents/{id}/results /v1/intents/{id}/results/{digest} /v1/intents/{id}/download
    GET    /v1/intents/{id}/tasks /v1/intents/{id}/tasks/{task} /v1/intents/{id}/connect
    GET    /v1/intents/{id}/scattered /v1/intents/{id}/stored /v1/intents/{id}/checkpoints/{task}
    GET    /v1/intents/{id}/record /v1/intents/{id}/shell /v1/intents/{id}/output/raw
    GET    /v1/intents/{id}/results/{digest}/files /v1/intents/{id}/unfetched
    GET    /v1/intents/{id}/previews/{task} /v1/intents/{id}/previews/{task}/content
    PUT    /v1/intents/{id} /v1/intents/{id}/record
    POST   /v1/intents/{id}/restore /v1/intents/{id}/files /v1/intents/{id}/restart /v1/intents/{id}/scale
    POST   /v1/intents/{id}/stop /v1/intents/{id}/retry /v1/intents/{id}/fetched
    POST   /v1/intents/{id}/services/stop /v1/intents/{id}/services/start /v1/intents/{id}/move
    DELETE /v1/intents/{id} /v1/intents/{id}/data";

const OWN_VOLUME: &str = "
    GET    /v1/volumes/{id}/stream
    PUT    /v1/volumes/{id}/size
    POST   /v1/volumes/{id}/fetched
    DELETE /v1/volumes/{id}";

const OWN_BACKUPS: &str = "
    GET    /v1/backups/{name} /v1/backups/{name}/{number}
    POST   /v1/backups/{name} /v1/backups/{name}/{number}
    DELETE /v1/backups/{name}/schedule /v1/backups/{name}/{number}";

/// Returns the rule for a call, or `None` if users may not make it.
pub(crate) fn rule(method: &Method, route: &str) -> Option<Rule> {
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    let is_listed = |line: &str| {
        let mut words = line.split_whitespace();
        words.next() == Some(method) && words.any(|path| path == route)
    };
    let lists = [
        (Rule::Always, ALWAYS),
        (Rule::OwnIntent, OWN_INTENT),
        (Rule::OwnVolume, OWN_VOLUME),
        (Rule::OwnBackups, OWN_BACKUPS),
    ];
    lists.into_iter().find(|(_, calls)| calls.lines().any(is_listed)).map(|(rule, _)| rule)
}

/// Refuses a call that the caller's user may not make.
pub(crate) async fn check(state: &State, request: &mut Parts) -> Result<(), Problem> {
    if state.user().is_none() {
        return Ok(());
    }
    let parameters = request.extract::<RawPathParams>().await.ok();
    let subject = parameters.as_ref().and_then(|all| all.iter().next()).map_or("", |(_, value)| value);
    match request.extensions.get::<MatchedPath>().and_then(|route| rule(&request.method, route.as_str())) {
        None => deny_to_users(state, "manage the node"),
        Some(Rule::Always) => Ok(()),
        Some(Rule::OwnIntent) => resolve::intent(state, subject).await.map(drop),
        Some(Rule::OwnVolume) => check_owner(state, split_name(&volumes::find(state, subject).await?.application).1),
        Some(Rule::OwnBackups) => check_owner(state, split_name(&state.full_name(subject)).1),
    }
}
