//! Calls of Podman's own API, for what its Docker-compatible one lacks.

use std::io;

use bollard::errors::Error;
use bytes::Bytes;
use driver::image::HealthCheck;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1;
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use rear_proto::pod::Probe;
use serde::Deserialize;
use tokio::net::UnixStream;

use super::Engine;
use crate::images::Image;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedImage {
    healthcheck: Option<HealthCheck>,
}

impl Engine {
    /// Returns the `HEALTHCHECK` of an image. Podman only reports it in its own API.
    pub(crate) async fn check_of(&self, image: &Image) -> Result<Option<Probe>, Error> {
        if image.check.is_some() || self.profile().is_docker {
            return Ok(image.check.clone());
        }
        let path = format!("images/{}/json", image.id.trim_start_matches("sha256:"));
        let found: InspectedImage =
            serde_json::from_slice(&self.call_podman(Method::GET, &path, String::new()).await?)?;
        Ok(found.healthcheck.and_then(|check| check.probe(None)))
    }

    /// Returns the body of a successful response.
    pub(crate) async fn call_podman(&self, method: Method, path: &str, body: String) -> Result<Bytes, Error> {
        let calling = tokio::time::timeout(self.docker.timeout(), self.exchange(method, path, body));
        Ok(calling.await.map_err(|_| Error::RequestTimeoutError)??)
    }

    async fn exchange(&self, method: Method, path: &str, body: String) -> io::Result<Bytes> {
        let stream = UnixStream::connect(self.socket().ok_or(io::ErrorKind::NotConnected)?).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        driver::tasks::spawn(connection);
        let request =
            Request::builder().method(method).uri(format!("/v4.3.0/libpod/{path}")).header("host", "localhost");
        let request = request.body(Full::new(Bytes::from(body))).map_err(io::Error::other)?;
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        if !response.status().is_success() {
            return Err(io::Error::other(format!("Podman responded with {}", response.status())));
        }
        Ok(response.into_body().collect().await.map_err(io::Error::other)?.to_bytes())
    }
}
