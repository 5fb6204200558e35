//! Calls that only Podman understands, for what Docker's API lacks.

use std::io;

use bollard::errors::Error;
use bollard::models::ContainerCreateBody;
use bollard::query_parameters::InspectImageOptions;
use bytes::Bytes;
use driver::image::{HealthCheck, is_variable, search_path};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use rear_proto::pod::Probe;
use serde::{Deserialize, Serialize};
use tokio::net::UnixStream;

use super::Engine;
use crate::images::Image;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedImage {
    healthcheck: Option<HealthCheck>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Creation {
    #[serde(flatten)]
    body: ContainerCreateBody,
    unset_env_all: bool,
}

#[derive(Deserialize)]
struct Refusal {
    message: String,
}

impl Engine {
    /// Creates a container that has only its own variables and those of its image. Podman can only drop its defaults together with
    /// the image's variables, so the request repeats those.
    pub(super) async fn create_without_default_variables(
        &self,
        name: &str,
        body: ContainerCreateBody,
    ) -> Result<(), Error> {
        let image = body.image.as_deref().unwrap_or_default();
        let image = self.docker.inspect_image(image, None::<InspectImageOptions>).await?;
        // A later entry replaces an earlier one with the same name.
        let mut variables = vec![format!("PATH={}", search_path::USUAL)];
        if body.tty == Some(true) {
            variables.push("TERM=xterm".to_owned());
        }
        variables.extend(image.config.and_then(|config| config.env).unwrap_or_default());
        variables.extend(body.env.iter().flatten().cloned());
        variables.retain(|entry| is_variable(entry));

        let creation = Creation { body: ContainerCreateBody { env: Some(variables), ..body }, unset_env_all: true };
        let path = format!("/v1.41/containers/create?name={name}");
        self.request(Method::POST, &path, serde_json::to_string(&creation)?).await.map(drop)
    }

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

    /// Calls Podman's own API.
    pub(crate) async fn call_podman(&self, method: Method, path: &str, body: String) -> Result<Bytes, Error> {
        self.request(method, &format!("/v4.3.0/libpod/{path}"), body).await
    }

    /// Returns the body of a successful response.
    async fn request(&self, method: Method, path: &str, body: String) -> Result<Bytes, Error> {
        let calling = tokio::time::timeout(self.docker.timeout(), self.exchange(method, path, body));
        let (status, body) = calling.await.map_err(|_| Error::RequestTimeoutError)??;
        if status.is_success() {
            return Ok(body);
        }
        let message = match serde_json::from_slice(&body) {
            Ok(Refusal { message }) => message,
            Err(_) => format!("Podman responded with {status}"),
        };
        Err(Error::DockerResponseServerError { status_code: status.as_u16(), message })
    }

    async fn exchange(&self, method: Method, path: &str, body: String) -> io::Result<(StatusCode, Bytes)> {
        let stream = UnixStream::connect(self.socket().ok_or(io::ErrorKind::NotConnected)?).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        driver::tasks::spawn(connection);
        let request = Request::builder().method(method).uri(path).header("host", "localhost");
        let request = request.body(Full::new(Bytes::from(body))).map_err(io::Error::other)?;
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        Ok((response.status(), response.into_body().collect().await.map_err(io::Error::other)?.to_bytes()))
    }
}
