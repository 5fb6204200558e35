//! Sends calls to the API of this member's lab, each over a stream of its own.

use std::{fmt::Display, time::Duration};

use agent::Managers;
use axum::{
    body::{Body, Bytes, to_bytes},
    extract::Request,
    http::{StatusCode, header},
    response::Response,
};
use daemon_http::problem::Problem;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use kernel::NodeId;
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    State,
    schema::{ApiError, LAB_REFUSES},
};

/// The header with the scope of the caller at the member, which limits the scope of a forwarded call.
pub(super) const SCOPE_HEADER: &str = "tombolo-scope";

/// How long a list waits for the lab's node. Users call lists when something hangs.
pub(crate) const LIST_TIMEOUT: Duration = Duration::from_secs(3);
/// The largest JSON document that is read from the lab's node.
const MAX_DOCUMENT: usize = 64 << 20;

/// The node that invited this one for its user.
#[derive(Debug, Clone)]
pub(crate) struct LabNode {
    pub(super) id: NodeId,
    pub(crate) name: String,
}

/// Why a call to the lab's node has no result.
#[derive(Debug, Clone)]
pub(crate) enum LabError {
    /// There was no response.
    Unreachable(String),
    /// The lab's node accepts no calls from this member.
    Refused(String),
}

impl From<LabError> for Problem {
    fn from(error: LabError) -> Self {
        match error {
            LabError::Unreachable(detail) => Self::lab_unreachable(detail),
            LabError::Refused(detail) => Self::lab_refuses(detail),
        }
    }
}

impl LabNode {
    /// Returns this node's lab, whether or not it is meant to manage jobs.
    pub(super) fn of(managers: &Managers) -> Option<Self> {
        let id = managers.federation.rosters().inviter()?;
        let name = managers.federation.own_domain().names().get(&id).cloned().unwrap_or_else(|| id.short());
        Some(Self { id, name })
    }

    /// Returns the node that may have jobs of the caller, even if it gets no new ones.
    pub(crate) async fn in_use(state: &State) -> Option<Self> {
        if state.0.lab.hand_over_jobs.is_none() || state.user().is_some() {
            return None;
        }
        state.0.agent.read(|managers, _| Self::of(managers)).await.ok()?
    }

    /// Sends a request, and returns the response as soon as its head has arrived.
    pub(crate) async fn send(&self, state: &State, request: Request) -> Result<Response, LabError> {
        let own = state.0.id;
        let is_removed = state.0.agent.read(move |managers, _| managers.federation.own_domain().is_revoked(&own)).await;
        if is_removed.unwrap_or_default() {
            let text = "this node was removed from its domain: ask your lab's operator for the results of your jobs";
            return Err(LabError::Refused(text.to_owned()));
        }
        let surroundings = state.0.surroundings.as_ref().ok_or_else(|| self.unreachable("this node has no network"))?;
        let stream = surroundings.net.open_api(self.id).await.map_err(|error| match error {
            transport::OpenError::Incompatible { other, .. } => {
                LabError::Unreachable(format!("{}, your lab's node, {other}", self.name))
            }
            error => self.unreachable(error),
        })?;
        let stream = super::stream::start(stream, request.headers()).await.map_err(|error| self.unreachable(error))?;
        let (mut sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(|error| self.unreachable(error))?;
        tokio::spawn(state.0.stop.clone().run_until_cancelled_owned(connection.with_upgrades()));
        let response = sender.send_request(request).await.map_err(|error| self.unreachable(error))?;
        Ok(response.map(Body::new))
    }

    /// Sends a GET request, and returns the body of its successful response.
    pub(super) async fn get(&self, state: &State, path: &str) -> Result<Body, LabError> {
        let request = Request::get(path).body(Body::empty()).map_err(|error| self.unreachable(error))?;
        self.call(state, request).await
    }

    /// Posts a JSON document, and reads that of the response.
    pub(crate) async fn post<T: DeserializeOwned>(
        &self,
        state: &State,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> Result<T, LabError> {
        let json = serde_json::to_vec(body).map_err(|error| self.unreachable(error))?;
        let request = Request::post(path).header(header::CONTENT_TYPE, "application/json").body(Body::from(json));
        let request = request.map_err(|error| self.unreachable(error))?;
        self.parse(self.call(state, request).await?).await
    }

    async fn call(&self, state: &State, request: Request) -> Result<Body, LabError> {
        let response = self.send(state, request).await?;
        if response.status() == StatusCode::OK {
            return Ok(response.into_body());
        }
        let error: ApiError = self.parse(response.into_body()).await?;
        Err(if error.reason == LAB_REFUSES { LabError::Refused(error.detail) } else { self.unreachable(error.detail) })
    }

    /// Reads a JSON document.
    pub(crate) async fn read<T: DeserializeOwned>(&self, state: &State, path: &str) -> Result<T, LabError> {
        self.parse(self.get(state, path).await?).await
    }

    pub(super) async fn bytes(&self, body: Body) -> Result<Bytes, LabError> {
        to_bytes(body, MAX_DOCUMENT).await.map_err(|error| self.unreachable(error))
    }

    pub(super) async fn parse<T: DeserializeOwned>(&self, body: Body) -> Result<T, LabError> {
        serde_json::from_slice(&self.bytes(body).await?).map_err(|error| self.unreachable(error))
    }

    pub(super) fn unreachable(&self, cause: impl Display) -> LabError {
        tracing::debug!(%cause, "a call to the lab's node has failed");
        LabError::Unreachable(format!(
            "cannot reach {}, your lab's node: check your network, and that it is running",
            self.name
        ))
    }
}
