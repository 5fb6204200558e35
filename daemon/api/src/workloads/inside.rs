//! Calls to running workloads: commands and files in their containers, and restarts.

mod mark;

use std::io;

use agent::Managers;
use axum::{
    Extension,
    body::Body,
    extract::FromRequestParts,
    http::{HeaderMap, HeaderName, StatusCode, request::Parts},
    response::{IntoResponse, Response},
};
use containers::{COPIED, command_client};
use daemon_channels::tunnel::PodPlace;
use daemon_http::{
    body::{Path, UrlQuery},
    problem::Problem,
};
use driver::Stream;
use futures::StreamExt as _;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use kernel::IntentId;
use orchestrator::{
    intent::{ServicePlace, current_name},
    messages::UserCommand,
};
use rear_proto::{
    Code, Refusal,
    local::Placement,
    pod::{PodAction, PodAnswer, PodCall, PodCommand, PodRequest, Streams, Upgrade},
};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio_util::io::ReaderStream;
use vfabric::Program;

use self::mark::Mark;
use super::{jobs, services, suspension};
use crate::{
    State,
    answer::Answer,
    callers::caller::Caller,
    operation::{Input, Operation, Output},
    schema::{ReplicaStatus, Restarted, Submitted, routes},
    tables::resolve,
};

/// The most bytes of a provider's reason.
const MAX_REASON: u64 = 1024;
/// The most bytes of a command, which must fit into the first message of a stream.
const MAX_COMMAND: usize = 8 << 10;
/// Bytes of an archive that are passed on at once.
pub(crate) const PIECE: usize = 256 << 10;

/// A container of a running replica.
struct Target {
    intent: IntentId,
    place: PodPlace,
    workload: String,
    container: String,
}

impl Target {
    async fn find(state: &State, id: &str, workload: Option<String>, name: Option<String>) -> Result<Self, Problem> {
        let id = resolve::intent(state, id).await?;
        let found = state.0.agent.read(move |managers, _| target(managers, &id, workload.as_deref(), name)).await?;
        Ok(suspension::explain(state, id, found).await?)
    }

    /// Carries out a call, and returns the answer unless that is a refusal.
    async fn call(&self, state: &State, call: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        let here = state.0.surroundings.as_ref().ok_or(Code::Unavailable)?;
        let called = here.tunnels.call_pod_at(self.place, &self.workload, call).await;
        let (answer, stream) = suspension::explain(state, self.intent, called).await?;
        let code = match answer.status {
            101 | 200 => return Ok((answer, stream)),
            404 => Code::NotFound,
            501 => Code::UnsupportedVersion,
            400 => Code::Closed,
            _ => Code::Unavailable,
        };
        Err(Refusal::new(code, first_line(&mut BufReader::new(stream)).await))
    }

    async fn copy(&self, state: &State, action: PodAction) -> Result<Box<dyn Stream>, Refusal> {
        Ok(self.call(state, PodCall { action, upgrade: None }.into()).await?.1)
    }
}

/// Returns the named container, or else the first one, of the named service or replica, or else of the first one that runs.
fn target(managers: &Managers, id: &IntentId, wanted: Option<&str>, name: Option<String>) -> Result<Target, Refusal> {
    let missing = |text: String| Refusal::new(Code::NotFound, text);
    let stopped = |service: &str| {
        let why = services::stopped(service).text();
        missing(format!(
            "{why}. To repair its files, keep its container running: set 'entrypoint: [sleep, infinity]' on the \
             service, and submit the workload again"
        ))
    };
    let mut replicas = managers.orchestrator.workloads(id);
    let place = wanted.map(|name| services::find(managers, id, name)).transpose()?;
    if let Some(place) = &place {
        let first = managers.orchestrator.log_of(id, Some(&place.workload));
        replicas.retain(|replica| first.as_ref().is_some_and(|first| first.replica == replica.name));
    }
    replicas.sort_by_key(|replica| ReplicaStatus::from_name(&replica.status) != ReplicaStatus::Running);
    let placed = replicas.into_iter().filter_map(|replica| {
        let on = placement(managers, id, &replica)?;
        Some((managers.vfabric.borrower().deployment_at(on, &replica.name)?, on, replica.name))
    });
    let (deployment, on, workload) =
        placed.min_by_key(|(deployment, ..)| !deployment.has_containers()).ok_or_else(|| {
            if let Some(hint) = managers.orchestrator.waiting_hint(id, place.as_ref().map(|place| &*place.workload)) {
                return missing(hint);
            }
            if let Some(service) = wanted.filter(|_| services::is_compose(managers, id)) {
                return stopped(service);
            }
            let intent = managers.orchestrator.name(id).map_or_else(|| id.to_string(), str::to_owned);
            let which = wanted.map(|name| format!(" '{name}'")).unwrap_or_default();
            missing(format!("workload '{intent}' has no running replica{which}"))
        })?;
    let names = match &deployment.program {
        Program::Container(_) => vec!["main".to_owned()],
        Program::Pod(pod) => {
            pod.containers.iter().chain(&pod.init_containers).map(|container| container.name.clone()).collect()
        }
        Program::Component { .. } | Program::Account { .. } => {
            let text = format!(
                "workload '{workload}' is not a container: WebAssembly components and purchased services have \
                     no shell or files"
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
    };
    let service = place.and_then(|place| place.container);
    if let Some(service) = service.as_ref().filter(|service| name.is_none() && !names.contains(service)) {
        return Err(stopped(service));
    }
    let container = name.or(service).or_else(|| names.first().cloned()).unwrap_or_default();
    if !names.contains(&container) {
        return Err(missing(format!(
            "workload '{workload}' has no container '{container}', only {}",
            names.join(", ")
        )));
    }
    Ok(Target { intent: *id, place: pod_place(on), workload, container })
}

/// Returns the place of a replica, if it has one.
pub(crate) fn placement(
    managers: &Managers,
    id: &IntentId,
    replica: &orchestrator::view::WorkloadView,
) -> Option<Placement> {
    let request = managers.orchestrator.request_of(id, Some(&replica.name))?;
    replica.contract.map(Placement::Remote).or_else(|| {
        let mut here = managers.rear.living().map(|allocation| Placement::Local(allocation.id));
        here.find(|on| managers.vfabric.borrower().request_at(*on, &replica.name) == Some(request))
    })
}

pub(crate) const fn pod_place(on: Placement) -> PodPlace {
    match on {
        Placement::Local(allocation) => PodPlace::Here(allocation),
        Placement::Remote(contract) => PodPlace::There(contract),
    }
}

async fn first_line(stream: &mut (impl AsyncBufRead + Unpin)) -> String {
    let mut line = Vec::new();
    let _ = stream.take(MAX_REASON).read_until(b'\n', &mut line).await;
    let line = String::from_utf8_lossy(line.trim_ascii());
    if line.is_empty() { "the connection to the workload was closed".to_owned() } else { line.into_owned() }
}

/// Reads the line with which a provider confirms a copy.
async fn confirmation(stream: &mut (impl AsyncBufRead + Unpin)) -> Result<(), Refusal> {
    let line = first_line(stream).await;
    if line == COPIED { Ok(()) } else { Err(Refusal::new(Code::Closed, line)) }
}

/// A request for a WebSocket.
pub(crate) struct WebSocket(OnUpgrade, Upgrade);

impl FromRequestParts<State> for WebSocket {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &State) -> Result<Self, Problem> {
        let is_asked =
            parts.headers.get("upgrade").is_some_and(|header| header.as_bytes().eq_ignore_ascii_case(b"websocket"));
        let connection = parts.extensions.remove::<OnUpgrade>().filter(|_| is_asked);
        let connection = connection.ok_or_else(|| Problem::malformed("this call needs a WebSocket"))?;
        let headers = parts.headers.iter().filter(|(name, _)| is_passed(name.as_str()));
        let headers = headers.filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
        Ok(Self(connection, Upgrade { method: parts.method.to_string(), headers: headers.collect() }))
    }
}

/// Returns whether a header passes between client and provider. The relay knows no extensions.
fn is_passed(header: &str) -> bool {
    Upgrade::HEADERS.contains(&header) && header != "sec-websocket-extensions"
}

/// The response that upgrades a connection.
pub(crate) struct Switching(pub(crate) HeaderMap);

impl IntoResponse for Switching {
    fn into_response(self) -> Response {
        (StatusCode::SWITCHING_PROTOCOLS, self.0).into_response()
    }
}

impl Input for WebSocket {
    fn describe(_: &mut Operation<'_>) {}
}

impl Output<routes::Upgrade> for Switching {
    fn describe(operation: &mut Operation<'_>) {
        <Body as Output<_>>::describe(operation);
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExecQuery {
    /// The program and its arguments, as a JSON array.
    command: String,
    /// The service, workload or replica; by default the first that runs.
    workload: Option<String>,
    /// The container; by default the first.
    container: Option<String>,
    /// Whether the command gets input.
    #[serde(default)]
    stdin: bool,
    /// Whether the command gets a terminal.
    #[serde(default)]
    tty: bool,
    /// `USER` or `USER:GROUP`, by name or number; by default that of the container.
    user: Option<String>,
    /// Whether to run the command in a one-off container with the same settings. It may then be empty.
    #[serde(default)]
    new: bool,
    /// Replaces the entry point of a one-off container; an empty text removes it.
    entrypoint: Option<String>,
}

pub(crate) async fn exec(
    state: State,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    UrlQuery(ExecQuery { command, workload, container, stdin, tty, user, new, entrypoint }): UrlQuery<ExecQuery>,
    WebSocket(connection, upgrade): WebSocket,
) -> Result<Switching, Problem> {
    if command.len() + user.iter().chain(&entrypoint).map(String::len).sum::<usize>() > MAX_COMMAND {
        return Err(Problem::malformed(
            "the command exceeds 8 KiB: run `sh` instead, and send the command to its standard input",
        ));
    }
    let command = serde_json::from_str::<Vec<String>>(&command)
        .ok()
        .filter(|words| !words.is_empty() || new && entrypoint.as_deref() != Some(""));
    let command = command.ok_or_else(|| Problem::malformed("'command' must be a JSON array of one or more strings"))?;
    let target = Target::find(&state, &id, workload, container).await?;
    let mut request = PodCommand::default();
    request.container.clone_from(&target.container);
    request.command = command;
    request.streams = Streams { stdin, stdout: true, stderr: !tty, tty };
    request.upgrade = Some(upgrade);
    request.user = user;
    request.one_off = new;
    request.entry_point = entrypoint;
    // A one-off container ends with its connection, and the node's own token can't be revoked.
    let mark = if new || caller.name.is_none() { None } else { Mark::put_on(&state, &target, &mut request).await };
    let (answer, pod) = target.call(&state, request.into()).await.map_err(|refusal| {
        let text =
            "the provider is a Kubernetes cluster, so it doesn't support this request: leave out --user and --new";
        if refusal.code() == Code::UnsupportedVersion { Refusal::new(refusal.code(), text) } else { refusal }
    })?;
    tokio::spawn(state.0.stop.clone().run_until_cancelled_owned(async move {
        if let Ok(client) = connection.await {
            tokio::select! {
                () = command_client::relay(TokioIo::new(client), pod) => {}
                // A shell can stay open for weeks.
                () = state.ended(&caller) => {}
            }
            if let Some(mark) = mark
                && !state.is_valid(&caller).await
            {
                mark.end_processes(&state, &target).await;
            }
        }
    }));
    let headers = answer.headers.iter().filter(|(name, _)| is_passed(name));
    let headers = headers.filter_map(|(name, value)| Some((name.parse::<HeaderName>().ok()?, value.parse().ok()?)));
    Ok(Switching(headers.collect()))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FilesQuery {
    /// The absolute path in the container.
    path: String,
    /// The service, workload or replica; by default the first that runs.
    workload: Option<String>,
    /// The container; by default the first.
    container: Option<String>,
}

pub(crate) async fn read(
    state: State,
    Path(id): Path<String>,
    UrlQuery(FilesQuery { path, workload, container }): UrlQuery<FilesQuery>,
) -> Result<Body, Problem> {
    let target = Target::find(&state, &id, workload, container).await?;
    let stream = target.copy(&state, PodAction::Read { container: target.container.clone(), path }).await?;
    let mut stream = BufReader::new(stream);
    confirmation(&mut stream).await?;
    Ok(Body::from_stream(ReaderStream::with_capacity(stream, PIECE)))
}

pub(crate) async fn write(
    state: State,
    Path(id): Path<String>,
    UrlQuery(FilesQuery { path, workload, container }): UrlQuery<FilesQuery>,
    archive: Body,
) -> Answer<Submitted> {
    let mut pieces = archive.into_data_stream().fuse();
    let writing = async {
        let intent = resolve::intent(&state, &id).await?;
        let target = Target::find(&state, &id, workload, container).await?;
        let stream = target.copy(&state, PodAction::Write { container: target.container.clone(), path }).await?;
        let (reader, mut writer) = tokio::io::split(stream);
        let sending = async {
            while let Some(Ok(piece)) = pieces.next().await {
                writer.write_all(&piece).await?;
            }
            writer.shutdown().await?;
            Ok::<_, io::Error>(())
        };
        let mut reader = BufReader::new(reader);
        let mut confirmed = std::pin::pin!(confirmation(&mut reader));
        tokio::select! {
            confirmed = &mut confirmed => confirmed?,
            _ = sending => confirmed.await?,
        }
        Ok::<_, Problem>(axum::Json(Submitted { id: intent }))
    };
    let written = writing.await;
    // A client that is still sending would lose the response.
    while let Some(Ok(_)) = pieces.next().await {}
    written
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RestartQuery {
    /// The service, workload or replica; by default all that run.
    workload: Option<String>,
}

pub(crate) async fn restart(
    state: State,
    Path(id): Path<String>,
    UrlQuery(RestartQuery { workload }): UrlQuery<RestartQuery>,
) -> Answer<Restarted> {
    let intent = resolve::intent(&state, &id).await?;
    let find = move |managers: &Managers, _| workload.map(|name| services::find(managers, &intent, &name)).transpose();
    let place = state.0.agent.read(find).await??;
    let mut note = None;
    if let Some(ServicePlace { workload, container: Some(service) }) = place.clone() {
        if restart_alone(&state, intent, workload, service.clone()).await? {
            return Ok(axum::Json(Restarted { id: intent, note }));
        }
        note = Some(format!(
            "{service} can't be restarted alone, because it has ended or its provider can't restart individual \
             containers. The other services in the same workload will restart too"
        ));
    }
    let restarted = jobs::control(&state, &id, UserCommand::Restart(place.map(|place| place.workload))).await?;
    Ok(axum::Json(Restarted { id: restarted.id, note }))
}

/// Restarts one container in the replicas of a workload. Returns `false` if only their whole pods can restart.
async fn restart_alone(state: &State, id: IntentId, workload: String, service: String) -> Result<bool, Problem> {
    let find = move |managers: &Managers, _| {
        let replicas = managers.orchestrator.workloads(&id).into_iter();
        let first = managers.orchestrator.log_of(&id, Some(&workload)).map(|log| log.replica);
        let named = replicas.filter(|replica| first == Some(&replica.name) || replica.component == workload);
        let targets = named.filter(|replica| placement(managers, &id, replica).is_some()).map(|replica| {
            let name = current_name(&replica.name, &replica.component);
            target(managers, &id, Some(name), Some(service.clone())).map_err(|_| services::stopped(&service))
        });
        targets.collect::<Result<Vec<_>, _>>()
    };
    let targets = state.0.agent.read(find).await??;
    for target in &targets {
        match target.call(state, PodRequest::Restart(target.container.clone())).await {
            Err(refusal) if refusal.code() == Code::UnsupportedVersion => return Ok(false),
            restarted => drop(restarted?),
        }
    }
    Ok(!targets.is_empty())
}
