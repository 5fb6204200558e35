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
use daemon_http::{
    body::{Path, UrlQuery},
    problem::Problem,
};
use daemon_views::consequences;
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
    pod::{PodAction, PodCommand, PodRequest, Streams, Upgrade},
};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::io::{AsyncBufRead, AsyncWriteExt as _, BufReader};
use tokio_util::io::ReaderStream;
use vfabric::Program;

use self::mark::Mark;
use super::{
    jobs, own_files, services, suspension,
    target::{Target, first_line, pod_place},
};
use crate::{
    State,
    answer::Answer,
    callers::caller::Caller,
    operation::{Input, Operation, Output},
    schema::{ReplicaStatus, Restarted, Submitted, routes},
    tables::resolve,
};

/// The most bytes of a command, which must fit into the first message of a stream.
const MAX_COMMAND: usize = 8 << 10;
/// Bytes of an archive that are passed on at once.
pub(crate) const PIECE: usize = 256 << 10;

impl Target {
    async fn find(state: &State, id: &str, workload: Option<String>, name: Option<String>) -> Result<Self, Problem> {
        let id = resolve::intent(state, id).await?;
        let found = state.0.agent.read(move |managers, _| target(managers, &id, workload.as_deref(), name)).await?;
        Ok(suspension::explain(state, id, found).await?)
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
    let (access, target) = match Target::find(&state, &id, workload.clone(), container.clone()).await {
        Ok(running) => (None, running),
        Err(problem) => {
            let id = resolve::intent(&state, &id).await?;
            let stopped = own_files::stopped(&state, id, workload, container, path.clone()).await?;
            stopped.map(|(access, target)| (Some(access), target)).ok_or(problem)?
        }
    };
    let stream = target.copy(&state, PodAction::Read { container: target.container.clone(), path }).await?;
    let mut stream = BufReader::new(stream);
    confirmation(&mut stream).await?;
    // The access must last as long as the download.
    let pieces = ReaderStream::with_capacity(stream, PIECE).inspect(move |_| {
        let _access = &access;
    });
    Ok(Body::from_stream(pieces))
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
    let named = place.as_ref().map(|place| place.workload.clone());
    let losses = move |managers: &Managers, now| consequences::of_restart(managers, now, &intent, named.as_deref());
    note = note
        .into_iter()
        .chain(state.0.agent.read(losses).await?.warnings)
        .reduce(|one, other| format!("{one}; {other}"));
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
