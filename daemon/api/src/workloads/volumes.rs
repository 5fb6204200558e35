//! `/v1/volumes`: lists, resizes and deletes volumes, and relays streams to them.

use agent::{Command, Managers};
use axum::{
    Extension,
    extract::FromRequestParts,
    http::{HeaderValue, header, request::Parts},
};
use daemon_http::{
    body::{Json, Path, UrlQuery},
    problem::Problem,
};
use daemon_views::{
    page::{Page, deferred, small},
    volumes as view,
};
use daemon_volumes::Providers;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use orchestrator::{
    messages::{ExecutorReport, UserCommand},
    volumes::VolumeView,
};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, split};

use super::{
    inside::{PIECE, Switching},
    suspension,
};
use crate::{
    State,
    answer::Answer,
    callers::caller::Caller,
    operation::{Input, Operation},
    schema::{HostedVolume, ResizeBody, Submitted, VOLUME_PROTOCOL, Volume},
};

pub(crate) async fn list(state: State) -> Result<Page<Vec<Volume>>, Problem> {
    if state.user().is_some() {
        let mut rows = view::own(&state.0.agent.read(|managers, _| managers.orchestrator.volumes()).await?);
        rows.retain(|row| state.has_access(row.user));
        for row in &mut rows {
            let (application, volume) = row.names();
            row.name = format!("{}/{volume}", state.short_name(application));
        }
        return Ok(Page::of(&rows));
    }
    let read = |managers: &Managers, _| {
        let views = managers.orchestrator.volumes();
        deferred(move || view::own(&views))
    };
    Ok(state.0.reader.table("volumes", read).await?)
}

pub(crate) async fn hosted(state: State) -> Result<Page<Vec<HostedVolume>>, Problem> {
    Ok(state.0.reader.table("hosted-volumes", |managers, now| small(view::hosted(managers, now))).await?)
}

pub(crate) async fn resize(state: State, Path(id): Path<String>, Json(body): Json<ResizeBody>) -> Answer<Submitted> {
    // An application that is submitted at the same time compares itself with the intent first.
    let _turn = state.0.applying.lock().await;
    let VolumeView { intent, place, key, .. } = find(&state, &id).await?;
    let resize = UserCommand::ResizeVolume { place, key, size: body.size.to_units() };
    state.0.agent.command(Command::Control(intent, resize.into())).await?;
    Ok(axum::Json(Submitted { id: intent }))
}

pub(crate) async fn delete(state: State, Path(id): Path<String>) -> Answer<Submitted> {
    let volume = find(&state, &id).await?;
    let deleted = providers(&state)?.delete(&volume).await;
    suspension::explain(&state, volume.intent, deleted).await?;
    Ok(axum::Json(Submitted { id: volume.intent }))
}

pub(crate) async fn fetched(state: State, Path(id): Path<String>) -> Answer<Submitted> {
    let VolumeView { intent, place, key, .. } = find(&state, &id).await?;
    state.0.agent.command(Command::Control(intent, ExecutorReport::VolumeFetched { place, key }.into())).await?;
    Ok(axum::Json(Submitted { id: intent }))
}

/// A request to switch to the protocol of volumes.
pub(crate) struct Upgrade(OnUpgrade);

impl FromRequestParts<State> for Upgrade {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &State) -> Result<Self, Problem> {
        let is_asked = parts.headers.get(header::UPGRADE).is_some_and(|header| header == VOLUME_PROTOCOL);
        let connection = parts.extensions.remove().filter(|_| is_asked);
        connection.map(Self).ok_or_else(|| Problem::malformed(format!("this call needs `Upgrade: {VOLUME_PROTOCOL}`")))
    }
}

impl Input for Upgrade {
    fn describe(_: &mut Operation<'_>) {}
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StreamQuery {
    /// Whether to allow changes. The volume's workload must be stopped, and can't start while the stream is open.
    #[serde(default)]
    write: bool,
}

pub(crate) async fn stream(
    state: State,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    UrlQuery(StreamQuery { write }): UrlQuery<StreamQuery>,
    Upgrade(connection): Upgrade,
) -> Result<Switching, Problem> {
    let volume = find(&state, &id).await?;
    let providers = providers(&state)?;
    let opened = providers.open(&volume, write).await;
    let (access, provider) = suspension::explain(&state, volume.intent, opened).await?;
    tokio::spawn(state.0.stop.clone().run_until_cancelled_owned(async move {
        let Ok(client) = connection.await else { return };
        tokio::select! {
            () = relay(TokioIo::new(client), provider) => {}
            () = state.ended(&caller) => {}
        }
        if write {
            // If this fails, the workload's next start corrects the figure.
            let _ = providers.measure(&access, &volume).await;
        }
    }));
    let headers = [(header::CONNECTION, "upgrade"), (header::UPGRADE, VOLUME_PROTOCOL)];
    Ok(Switching(headers.into_iter().map(|(name, value)| (name, HeaderValue::from_static(value))).collect()))
}

/// Copies both ways until either side ends, so that a silent provider can't prolong the access.
async fn relay(client: impl AsyncRead + AsyncWrite, provider: impl AsyncRead + AsyncWrite) {
    let (from_client, to_client) = split(client);
    let (from_provider, to_provider) = split(provider);
    tokio::select! {
        _ = forward(from_client, to_provider) => {}
        _ = forward(from_provider, to_client) => {}
    }
}

async fn forward(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> std::io::Result<()> {
    let mut piece = vec![0; PIECE];
    while let count @ 1.. = from.read(&mut piece).await? {
        to.write_all(&piece[..count]).await?;
        to.flush().await?;
    }
    Ok(())
}

pub(crate) async fn find(state: &State, id: &str) -> Result<VolumeView, Problem> {
    let all = state.0.agent.read(|managers, _| managers.orchestrator.volumes()).await?;
    let found = all.into_iter().find(|volume| view::id(volume) == id);
    found.ok_or_else(|| Problem::not_found("the volume doesn't exist, or has moved: see `tombolo volume list`"))
}

pub(super) fn providers(state: &State) -> Result<Providers, Problem> {
    let here = state.0.surroundings.as_ref().ok_or_else(|| Problem::not_found("this node has no volumes"))?;
    Ok(Providers { agent: state.0.agent.clone(), tunnels: here.tunnels.clone() })
}
