//! Calls of borrowers to the containers of their pods. This node builds each request to the API server itself, so that a
//! borrower reaches its own pod and nothing else. It joins the raw bytes only after the API server has agreed to the upgrade.
//!
//! | file | contents |
//! |---|---|
//! | `files.rs` | copies files from and into containers |
//! | `usage.rs` | the usage of a pod |

mod files;
mod usage;

use std::io;

use driver::program::{ENTER_VARIABLE, entrance};
use driver::{CallError, Stream};
use futures::TryStreamExt as _;
use http_body_util::BodyExt as _;
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use kube::client::Body;
use rear_proto::pod::{LogLines, PodAction, PodAnswer, PodCall, Streams, Upgrade};
use tokio_util::io::StreamReader;

use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::cluster::own_pods::Key;
use crate::pod::Workload;
use crate::volumes::first_files::is_preparer;

impl Workload {
    /// Carries out a call to its pod.
    pub(super) async fn call(&self, mut call: PodCall) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        if let PodAction::Read { container, path } = &call.action {
            return Ok(self.read_files(container, path).await);
        }
        if let PodAction::Write { container, path } = &call.action {
            return Ok(self.write_files(container, path).await);
        }
        if let PodAction::Exec { container, .. } | PodAction::Attach { container, .. } = &call.action
            && is_preparer(container)
        {
            return Err(CallError::Refused(StatusCode::BAD_REQUEST.as_u16()));
        }
        if let PodAction::Exec { container, command, .. } = &mut call.action {
            command.splice(..0, self.entrance(container).unwrap_or_default());
        }
        match self.cluster.call(&self.key, call).await {
            Err(CallError::Refused(404)) if self.cluster.pods.find(&self.key).is_none() => Err(CallError::Unavailable),
            result => result,
        }
    }

    /// Returns the words with which a command in a job's container enters the running task; `None` for other containers.
    fn entrance(&self, name: &str) -> Option<Vec<String>> {
        let pod = self.cluster.pods.find(&self.key)?;
        let container = pod.spec.as_ref()?.containers.iter().find(|container| container.name == name)?;
        let can_enter = container.env.iter().flatten().any(|variable| variable.name == ENTER_VARIABLE);
        entrance(container.command.as_ref().filter(|_| can_enter)?)
    }
}

impl Cluster {
    async fn call(
        &self,
        key @ (namespace, name): &Key,
        call: PodCall,
    ) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        let Some((part, query)) = part_and_query(&call.action) else { return self.usage(key).await };
        let uri = format!("/api/v1/namespaces/{namespace}/pods/{name}/{part}?{query}");
        let request = request(uri, call.upgrade).map_err(|_| CallError::Invalid)?;
        let response = self.client.send(request).await.map_err(|error| {
            tracing::debug!(name, part, error = message(&error), "cannot forward a request to a pod");
            CallError::Unavailable
        })?;
        let status = response.status();
        let is_wanted = |(name, value): (&HeaderName, &HeaderValue)| {
            let is_upgrade = Upgrade::HEADERS.contains(&name.as_str());
            is_upgrade.then_some((name.to_string(), value.to_str().ok()?.to_owned()))
        };
        let headers = response.headers().iter().filter_map(is_wanted).collect();
        let answer = PodAnswer { status: status.as_u16(), headers };
        match status {
            StatusCode::SWITCHING_PROTOCOLS => {
                let upgraded = hyper::upgrade::on(response).await.map_err(|_| CallError::Unavailable)?;
                Ok((answer, Box::new(TokioIo::new(upgraded))))
            }
            StatusCode::OK => {
                let body = response.into_body().into_data_stream().map_err(io::Error::other);
                Ok((answer, Box::new(tokio::io::join(StreamReader::new(body), tokio::io::empty()))))
            }
            // The texts of the API server name objects of this cluster.
            status => Err(CallError::Refused(status.as_u16())),
        }
    }
}

/// Returns the request; a call without an upgrade gets a response with a body.
fn request(uri: String, upgrade: Option<Upgrade>) -> Result<Request<Body>, Box<dyn std::error::Error>> {
    let Upgrade { method, headers } =
        upgrade.unwrap_or_else(|| Upgrade { method: Method::GET.to_string(), headers: Vec::new() });
    let mut request = Request::new(Body::empty());
    *request.method_mut() = match method.as_str() {
        "GET" => Method::GET,
        "POST" => Method::POST,
        _ => return Err("the method is neither GET nor POST".into()),
    };
    *request.uri_mut() = uri.parse::<Uri>()?;
    for (name, value) in headers.iter().filter(|(name, _)| Upgrade::HEADERS.contains(&name.as_str())) {
        request.headers_mut().append(name.parse::<HeaderName>()?, HeaderValue::from_str(value)?);
    }
    Ok(request)
}

/// Returns the part of a pod that an action concerns, and its parameters; `None` for its usage, which is another object.
fn part_and_query(action: &PodAction) -> Option<(&'static str, String)> {
    let mut query = form_urlencoded::Serializer::new(String::new());
    let mut add = |name: &str, value: &str| {
        query.append_pair(name, value);
    };
    let part = match action {
        PodAction::Exec { container, command, streams } => {
            add("container", container);
            command.iter().for_each(|word| add("command", word));
            add_streams(*streams, &mut add);
            "exec"
        }
        PodAction::Attach { container, streams } => {
            add("container", container);
            add_streams(*streams, &mut add);
            "attach"
        }
        PodAction::PortForward { ports } => {
            ports.iter().for_each(|port| add("ports", &port.to_string()));
            "portforward"
        }
        PodAction::Logs { container, lines } => {
            let LogLines { follow, previous, timestamps, tail, since_seconds, since_time, limit_bytes } = lines;
            add("container", container);
            for (name, value) in [("follow", follow), ("previous", previous), ("timestamps", timestamps)] {
                add(name, if *value { "true" } else { "false" });
            }
            for (name, value) in [("tailLines", tail), ("sinceSeconds", since_seconds), ("limitBytes", limit_bytes)] {
                value.iter().for_each(|value| add(name, &value.to_string()));
            }
            since_time.iter().for_each(|time| add("sinceTime", time));
            "log"
        }
        PodAction::Usage | PodAction::Read { .. } | PodAction::Write { .. } => return None,
    };
    Some((part, query.finish()))
}

fn add_streams(streams: Streams, add: &mut impl FnMut(&str, &str)) {
    let Streams { stdin, stdout, stderr, tty } = streams;
    for (name, value) in [("stdin", stdin), ("stdout", stdout), ("stderr", stderr), ("tty", tty)] {
        add(name, if value { "true" } else { "false" });
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn words_of_a_command_stay_words_of_the_command() {
        let streams = Streams { stdout: true, ..Streams::default() };
        let command = vec!["sh".to_owned(), "-c".to_owned(), "echo a&container=other /?".to_owned()];
        let exec = PodAction::Exec { container: "web".to_owned(), command, streams };
        let (part, query) = part_and_query(&exec).unwrap();
        assert_eq!(part, "exec");
        let expected = "container=web&command=sh&command=-c&command=echo+a%26container%3Dother+%2F%3F\
                        &stdin=false&stdout=true&stderr=false&tty=false";
        assert_eq!(query, expected);
    }

    #[test]
    fn only_headers_of_an_upgrade_are_passed_on() {
        let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let headers =
            vec![header("upgrade", "SPDY/3.1"), header("authorization", "Bearer x"), header("impersonate-user", "x")];
        let request = request("/x".to_owned(), Some(Upgrade { method: "POST".to_owned(), headers })).unwrap();
        assert_eq!(request.headers().keys().collect::<Vec<_>>(), ["upgrade"]);
        assert!(
            self::request("/x".to_owned(), Some(Upgrade { method: "DELETE".to_owned(), headers: Vec::new() })).is_err()
        );
    }
}
