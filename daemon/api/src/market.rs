//! The handlers: each parses a request, sends it to the agent, and returns the response.

pub(super) mod accounting;
pub(super) mod archives;
pub(super) mod receipts;

use std::{collections::BTreeMap, str::FromStr, sync::Arc, time::Duration};

use agent::{Command, CommandResponse};
use axum::{
    Extension,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use daemon_channels::accounts;
use daemon_files::{config::add_runtimes, measure};
use daemon_http::{
    body::{Json, Path, Raw, UrlQuery},
    problem::Problem,
};
use daemon_views::{page::Page, tables as view};
use kernel::{Digest, Key, NodeId, Quantity, Resources, Span};
use rear::offer::Offer;
use rear_proto::{Code, Mode, Refusal, Selector, library, membership::Role};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    State,
    answer::{Answer, of_cache, unexpected},
    callers::{caller::Caller, ownership},
    operation::{Operation, Output},
    partners::invitations,
    schema::{
        self, AmountsBody, Deal, DeleteQuery, DiscoverBody, DrainBody, InviteBody, Invited, Logs, OfferBody,
        ReleaseBody, Removed, Renewed, ReserveBody, Scope, SubmitBody, Submitted, Uploaded,
    },
    submission::{posted_intent, runnable::check_images},
    tables::resolve,
};

/// The longest delay of a response that waits for a change.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(30);

// -- tables ---------------------------------------------------------------------------------------------------

pub(crate) async fn status(state: State) -> Result<Page<[schema::Status; 1]>, Problem> {
    let backups = state.0.surroundings.as_ref().map(|it| it.backups.warnings()).unwrap_or_default();
    let host = view::Host {
        id: state.0.id,
        domain: state.0.domain,
        starts: state.0.starts,
        refused_requests: state.0.agent.overloaded(),
        warnings: state.repaired().await.into_iter().chain(backups).collect(),
        cluster: state.0.surroundings.as_ref().and_then(|it| Some(it.cluster.as_ref()?.status())),
    };
    let page = state.0.reader.table("status", move |managers, now| view::status(managers, now, &host)).await?;
    Ok(super::partners::federations::added_to_status(&state, page).await)
}

pub(crate) async fn peers(state: State) -> Result<Page<Vec<schema::Peer>>, Problem> {
    let connections = state.0.surroundings.as_ref().map(|it| it.net.connections()).unwrap_or_default();
    Ok(state.0.reader.table("peers", move |managers, now| view::peers(managers, now, &connections)).await?)
}

pub(crate) async fn members(state: State) -> Result<Page<Vec<schema::Member>>, Problem> {
    Ok(state.0.reader.table("members", view::members).await?)
}

/// Returns the metrics for Prometheus.
pub(crate) async fn metrics(state: State) -> Result<MetricsText, Problem> {
    let surroundings = state.0.surroundings.as_ref().ok_or_else(|| Problem::not_found("this node has no metrics"))?;
    let repaired = state.repaired().await.map(|warning| warning.kind);
    Ok(MetricsText(surroundings.metrics.text(&state.0.agent, repaired, surroundings.net.relayed()).await?))
}

/// Metrics in the format OpenMetrics.
pub(crate) struct MetricsText(String);

impl IntoResponse for MetricsText {
    fn into_response(self) -> Response {
        let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
        ([(header::CONTENT_TYPE, kind)], self.0).into_response()
    }
}

impl Output for MetricsText {
    fn describe(operation: &mut Operation<'_>) {
        operation.returns_text("application/openmetrics-text");
    }
}

/// Returns the last lines of the log, without the colours of a terminal.
pub(crate) async fn log() -> String {
    daemon_host::recent_log::lines()
}

pub(crate) async fn names(state: State) -> Result<Page<BTreeMap<NodeId, String>>, Problem> {
    Ok(state.0.reader.table("names", view::names).await?)
}

pub(crate) async fn flavours(state: State) -> Result<Page<Vec<schema::Flavour>>, Problem> {
    Ok(state.0.reader.table("flavours", view::flavours).await?)
}

pub(crate) async fn candidates(state: State) -> Result<Page<Vec<schema::Candidate>>, Problem> {
    Ok(state.0.reader.table("candidates", view::candidates).await?)
}

pub(crate) async fn reservations(state: State) -> Result<Page<Vec<schema::Reservation>>, Problem> {
    Ok(state.0.reader.table("reservations", view::reservations).await?)
}

pub(crate) async fn contracts(state: State) -> Result<Page<Vec<schema::Contract>>, Problem> {
    Ok(state.0.reader.table("contracts", view::contracts).await?)
}

pub(crate) async fn allocations(state: State) -> Result<Page<Vec<schema::Allocation>>, Problem> {
    Ok(state.0.reader.table("allocations", view::allocations).await?)
}

pub(crate) async fn routers(state: State) -> Result<Page<Vec<schema::Router>>, Problem> {
    Ok(state.0.reader.table("routers", view::routers).await?)
}

pub(crate) async fn ratings(state: State) -> Result<Page<Vec<schema::Rating>>, Problem> {
    Ok(state.0.reader.table("ratings", view::ratings).await?)
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct IntentsQuery {
    /// Only the caller's intents with this name, or those of a user if it has the form `NAME@USER`.
    name: Option<String>,
}

pub(crate) async fn intents(
    state: State,
    UrlQuery(query): UrlQuery<IntentsQuery>,
) -> Result<Page<Vec<schema::Intent>>, Problem> {
    let intents = state.0.reader.intents().await?;
    let name = query.name.map(|name| state.full_name(&name));
    if name.is_none() && state.user().is_none() {
        return Ok(intents.page());
    }
    Ok(intents.list(|view| state.has_access(view.user) && name.as_ref().is_none_or(|name| view.full_name() == *name)))
}

// -- intents --------------------------------------------------------------------------------------------------

/// Stores an uploaded component.
pub(crate) async fn upload(state: State, Raw(bytes): Raw) -> Answer<Uploaded> {
    let size = bytes.len();
    let cache = Arc::clone(&state.0.cache);
    // Hashing and writing megabytes would block the serving tasks.
    let stored = tokio::task::spawn_blocking(move || {
        runtime::inspect(&bytes).map_err(|error| Problem::malformed(error.to_string()))?;
        cache.put(&bytes).map_err(of_cache)
    });
    let digest = stored.await??;
    Ok(axum::Json(Uploaded { digest: Digest(digest.0), size }))
}

/// Stores the contents of ConfigMaps and Secrets for an intent that follows.
pub(crate) async fn upload_bundle(state: State, Raw(bytes): Raw) -> Answer<Uploaded> {
    let (size, bundles) = (bytes.len(), Arc::clone(&state.0.bundles));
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
    super::submission::create(&state, intent, contract, query).await.map(axum::Json)
}

/// Changes a live intent.
pub(crate) async fn update(
    state: State,
    Path(id): Path<String>,
    UrlQuery(query): UrlQuery<schema::SubmitQuery>,
    Json(body): Json<SubmitBody>,
) -> Answer<Submitted> {
    if body.contract.is_some() {
        return Err(
            Refusal::new(Code::Malformed, "an active workload can't be switched to a different contract").into()
        );
    }
    let id = resolve::intent(&state, &id).await?;
    let mut intent = posted_intent::read(&state, body.intent).await?;
    check_images(&state, &intent).await?;
    let before = state.0.agent.read(move |managers, _| managers.orchestrator.bundles_of(&id)).await?;
    state.0.bundles.reuse(&before, &mut intent);
    super::submission::update(&state, id, intent, query.delete_data).await?;
    Ok(axum::Json(Submitted { id }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Wait {
    /// Responds as soon as the intent's `version` exceeds this; one from an earlier run of the daemon counts as old.
    after: Option<u64>,
    /// How long to wait for that in milliseconds, at most 30,000.
    wait_ms: Option<u64>,
}

pub(crate) async fn intent(
    state: State,
    Path(id): Path<String>,
    UrlQuery(wait): UrlQuery<Wait>,
) -> Answer<schema::Intent> {
    let id = resolve::intent(&state, &id).await?;
    if let Some(after) = wait.after {
        let time = Duration::from_millis(wait.wait_ms.unwrap_or(0)).min(MAX_WAIT);
        state.0.seen.wait(&id, after, time).await;
    }
    // Read before the intents: a change in between is then reported again instead of missed.
    let version = state.0.seen.of(&id);
    let intents = state.0.reader.intents().await?;
    intents.shown(&id, version).map(axum::Json).ok_or_else(|| Problem::not_found(format!("there is no workload {id}")))
}

pub(crate) async fn intent_events(state: State, Path(id): Path<String>) -> Answer<Vec<schema::IntentEvent>> {
    let id = resolve::intent(&state, &id).await?;
    Ok(axum::Json(state.0.agent.read(move |managers, now| daemon_views::events::of_intent(managers, now, &id)).await?))
}

pub(crate) async fn delete_intent(
    state: State,
    Path(id): Path<String>,
    UrlQuery(query): UrlQuery<DeleteQuery>,
) -> Answer<Submitted> {
    let id = resolve::intent(&state, &id).await?;
    let command = if query.delete_data { Command::DeleteWithData(id) } else { Command::Delete(id) };
    state.0.agent.command(command).await?;
    Ok(axum::Json(Submitted { id }))
}

pub(crate) async fn delete_data(state: State, Path(id): Path<String>) -> Answer<Submitted> {
    let id = resolve::intent(&state, &id).await?;
    state.0.agent.command(Command::DeleteData(id)).await?;
    Ok(axum::Json(Submitted { id }))
}

pub(crate) async fn restore(state: State, Path(id): Path<String>) -> Answer<Submitted> {
    let id = resolve::restored(&state, &id).await?;
    state.0.agent.command(Command::Restore(id)).await?;
    Ok(axum::Json(Submitted { id }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct LogsQuery {
    /// The service or the replica; by default the first replica.
    workload: Option<String>,
    /// The number of the first line.
    #[serde(default)]
    from: u64,
    /// How long to wait for a line in milliseconds, at most 30,000.
    #[serde(default)]
    wait_ms: u64,
}

pub(crate) async fn logs(state: State, Path(id): Path<String>, UrlQuery(query): UrlQuery<LogsQuery>) -> Answer<Logs> {
    let intent = resolve::intent(&state, &id).await?;
    if let Some(workload) = &query.workload {
        resolve::not_empty("workload", workload)?;
    }
    let longest = u64::try_from(MAX_WAIT.as_millis()).unwrap_or(u64::MAX);
    let wait = Span::millis(query.wait_ms.min(longest));
    super::workloads::logs::read(&state, intent, query.workload, query.from, wait).await
}

// -- the market -----------------------------------------------------------------------------------------------

/// Default and maximum number of flavours that `discover` returns.
const DISCOVER_LIMIT: usize = 256;

pub(crate) async fn discover(
    state: State,
    Json(body): Json<DiscoverBody>,
) -> Result<Page<schema::Discovered>, Problem> {
    let selector = Selector::from_str(&body.selector).map_err(|error| Problem::malformed(error.to_string()))?;
    let k = body.limit.unwrap_or(DISCOVER_LIMIT).clamp(1, DISCOVER_LIMIT);
    let command = Command::Discover { selector, k, explain: body.explain };
    match state.0.agent.command(command).await? {
        CommandResponse::Discovered(found) => {
            let render = state.0.agent.read(move |managers, now| view::discovered(managers, now, *found)).await?;
            Ok(render())
        }
        other => Err(unexpected(&other)),
    }
}

pub(crate) async fn offer(
    state: State,
    Extension(caller): Extension<Caller>,
    Json(body): Json<OfferBody>,
) -> Answer<Deal> {
    if directs_the_daemon(&body) && caller.scope < Scope::Admin {
        return Err(caller.forbidden("an offer with `endpoints` or `account`", Scope::Admin));
    }
    let OfferBody(mut offer) = body;
    if let (Some(access), Some(around)) = (&offer.access, state.0.surroundings.as_ref()) {
        accounts::check(&access.account, &around.data).map_err(Problem::malformed)?;
    }
    let words = [
        library::IMAGES,
        library::FILES,
        orchestrator::intent::ALL_PORTS,
        orchestrator::intent::UDP,
        rear_proto::tasks::WORKERS,
        rear_proto::tasks::WORKERS_2,
        rear_proto::pod::COMPOSE,
    ];
    let known = state.0.agent.read(move |managers, _| words.map(|word| managers.vfabric.runs(word).then_some(word)));
    add_runtimes(&mut offer, &known.await?.into_iter().flatten().collect::<Vec<_>>());
    let mut answer = deal(state.0.agent.command(Command::Offer(Box::new(offer))).await?)?;
    let flavours: Vec<_> = state.0.agent.read(|managers, _| managers.rear.flavours().collect()).await?;
    if let Deal::Offered { warning, .. } = &mut answer.0 {
        *warning = measure::oversold(flavours);
    }
    Ok(answer)
}

/// Returns whether an offer names programs, files or addresses that the daemon would use. The pattern names every field, so that
/// a new one needs a decision here.
#[allow(clippy::unneeded_field_pattern)]
fn directs_the_daemon(OfferBody(offer): &OfferBody) -> bool {
    let Offer {
        access,
        name: _,
        kind: _,
        base: _,
        policies: _,
        price: _,
        gpu_price: _,
        properties: _,
        location: _,
        expires_in: _,
    } = offer;
    access.is_some()
}

pub(crate) async fn withdraw(state: State, Path(id): Path<String>) -> Answer<Deal> {
    let flavour = resolve::flavour(&state, &id).await?;
    deal(state.0.agent.command(Command::Withdraw(flavour)).await?)
}

pub(crate) async fn reserve(state: State, Json(body): Json<ReserveBody>) -> Answer<Deal> {
    let AmountsBody { cpu, memory, pods, storage, gpu } = body.resources;
    // Explicit amounts are requested exactly, and refused if they are not a valid partition.
    let exactly = [cpu, memory, storage, gpu].iter().any(Option::is_some);
    let need = Resources {
        cpu: cpu.unwrap_or_default(),
        memory: memory.unwrap_or_default(),
        pods: pods.unwrap_or(Quantity::units(1)),
        storage: storage.unwrap_or_default(),
        gpu: gpu.unwrap_or_default(),
    };
    let provider = match &body.provider {
        Some(node) => Some(resolve::node(&state, node).await?),
        None => None,
    };
    let command = Command::Reserve {
        flavour: resolve::flavour(&state, &body.flavour).await?,
        provider,
        need,
        exactly,
        mode: if body.hold { Mode::Hold } else { Mode::Direct },
        term: body.term,
        activate_within: body.activate_within,
        key: Key(rand::random()),
    };
    deal(state.0.agent.command(command).await?)
}

pub(crate) async fn purchase(state: State, Path(id): Path<String>) -> Answer<Deal> {
    let reservation = resolve::reservation(&state, &id).await?;
    deal(state.0.agent.command(Command::Purchase(reservation)).await?)
}

pub(crate) async fn renew(state: State, Path(id): Path<String>) -> Answer<Renewed> {
    let contract = resolve::contract(&state, &id).await?;
    state.0.agent.command(Command::Renew(contract)).await?;
    Ok(axum::Json(Renewed { contract, renewed: true }))
}

pub(crate) async fn release(
    state: State,
    Extension(caller): Extension<Caller>,
    Json(body): Json<ReleaseBody>,
) -> Answer<Deal> {
    let Key(id) = resolve::released(&state, &body.id).await?;
    check_deletion(&state, &caller, Some(id), body.delete_data).await?;
    // The data outlasts the contract, by whose id the caller may have named it.
    let sale = move |managers: &agent::Managers, _| {
        let mut sales = managers.rear.living().filter(|it| matches!(it.role, rear::Role::Node { .. }));
        sales.find(|it| it.id.0 == id || it.contract.is_some_and(|it| it.0 == id)).map(|it| it.id)
    };
    let doomed = if body.delete_data { state.0.agent.read(sale).await? } else { None };
    let evicted = if body.allow_return { None } else { super::lending::evictions::evict_borrower(&state, id).await? };
    if let Some(sale) = doomed {
        super::lending::loans::delete_data(&state, sale).await?;
    } else if evicted.is_none() {
        let command = if body.delete_data { Command::ReleaseWithData(id) } else { Command::Release(id) };
        return deal(state.0.agent.command(command).await?);
    }
    Ok(axum::Json(Deal::Released { released: true, evicted: evicted.unwrap_or_default() }))
}

pub(crate) async fn drain(
    state: State,
    Extension(caller): Extension<Caller>,
    Json(body): Json<DrainBody>,
) -> Answer<Deal> {
    if body.on {
        check_deletion(&state, &caller, None, false).await?;
    }
    if body.on && !body.delete_data {
        let endangered = state.0.agent.read(|managers, _| managers.endangered_by_drain()).await?;
        if let Some(name) = endangered {
            let text = format!(
                "workload '{name}' would lose the data in its volumes, because rear.keep-data is 0s: copy any data \
                 that you need, then repeat this command with --delete-data"
            );
            return Err(Refusal::new(Code::Unavailable, text).into());
        }
    }
    deal(state.0.agent.command(Command::Drain(body.on)).await?)
}

/// Checks that only an administrator deletes the data of others: by request, or by ending a sale after which none is kept. `id`
/// names an allocation or its contract; without it, all end.
async fn check_deletion(
    state: &State,
    caller: &Caller,
    id: Option<[u8; 16]>,
    is_requested: bool,
) -> Result<(), Problem> {
    let deletes = move |managers: &agent::Managers, _| {
        let is_named =
            |it: &&rear::Allocation| id.is_none_or(|id| it.id.0 == id || it.contract.is_some_and(|it| it.0 == id));
        let has_data = |id| {
            managers.vfabric.with_data().any(|it| it.allocation == id) || managers.vfabric.kept_on(id).next().is_some()
        };
        let is_lost = |id| !managers.rear.keeps_data(&id) && has_data(id);
        let of_others =
            managers.rear.living().filter(|it| matches!(it.role, rear::Role::Node { .. } | rear::Role::Found { .. }));
        of_others.filter(is_named).any(|it| is_requested || is_lost(it.id))
    };
    if caller.scope < Scope::Admin && state.0.agent.read(deletes).await? {
        return Err(caller.forbidden("deleting a borrower's data", Scope::Admin));
    }
    Ok(())
}

/// Returns the REAR Manager's response.
fn deal(response: CommandResponse) -> Answer<Deal> {
    match response {
        CommandResponse::Rear(response) => Ok(axum::Json(Deal::from(&response))),
        other => Err(unexpected(&other)),
    }
}

// -- the domain -----------------------------------------------------------------------------------------------

pub(crate) async fn invite(state: State, Json(body): Json<InviteBody>) -> Answer<Invited> {
    let command = match (body.role.unwrap_or(Role::Node), body.user) {
        (role, None) => Command::Invite { role, ttl: body.ttl() },
        (Role::Node, Some(user)) => {
            Command::Operate(federation::commands::OperatorCommand::InviteUser(user, body.ttl()))
        }
        (Role::Supernode | Role::Catalogue, Some(_)) => {
            return Err(Problem::malformed(
                "supernodes and catalogues serve all users, so they can't be invited for one user: leave out either the \
                 user or the role",
            ));
        }
    };
    match state.0.agent.command(command).await? {
        CommandResponse::Invited(token) => Ok(axum::Json(Invited {
            command: Some(invitations::join_command(&token)),
            warning: invitations::warning(&token.issuer.addresses),
            token: token.to_string(),
            role: token.role.name().into(),
            issuer: token.issuer.node,
            domain: token.domain.name,
        })),
        other => Err(unexpected(&other)),
    }
}

pub(crate) async fn remove(state: State, Path(node): Path<String>) -> Answer<Removed> {
    let node = resolve::node(&state, &node).await?;
    state.0.agent.command(Command::Remove(node)).await?;
    Ok(axum::Json(Removed { node, removed: true }))
}

// -- the machine ----------------------------------------------------------------------------------------------

pub(crate) async fn healthy() -> &'static str {
    "ok\n"
}

/// Returns 200 when the agent responds.
pub(crate) async fn ready(state: State) -> Result<&'static str, StatusCode> {
    state.0.agent.read(|_, _| ()).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok("ready\n")
}

pub(crate) async fn unknown(uri: axum::http::Uri) -> Problem {
    Problem::not_found(format!("unknown path {}", uri.path()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use axum::body::Bytes;
    use kernel::Time;
    use runtime::{Cache, CacheLimits};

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
        let component = include_bytes!("../../../examples/batch.wasm");
        for (body, status) in
            [(&component[..], StatusCode::INSUFFICIENT_STORAGE), (b"text", StatusCode::UNPROCESSABLE_ENTITY)]
        {
            let problem = upload(state.clone(), Raw(Bytes::from_static(body))).await.unwrap_err();
            assert_eq!(problem.into_response().status(), status);
        }
    }

    #[test]
    fn an_unexpected_response_of_the_agent_is_an_internal_error() {
        let problem = unexpected(&CommandResponse::Renewed);
        assert_eq!(problem.into_response().status(), StatusCode::INTERNAL_SERVER_ERROR);
    }
}
