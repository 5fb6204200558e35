//! The paths of a kubelet, as API servers call them.

use std::collections::BTreeMap;

use hyper::{Method, Request};
use rear_proto::pod::{LogLines, PodAction, PodCall, Streams, Upgrade};

/// A call to a pod.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Called {
    pub(super) namespace: String,
    pub(super) pod: String,
    pub(super) call: PodCall,
}

/// Returns the call of a request; `None` for other paths.
///
/// # Errors
/// A sentence for the client, if a parameter is invalid.
pub(super) fn called<B>(request: &Request<B>) -> Result<Option<Called>, String> {
    let parts: Vec<_> = request.uri().path().trim_matches('/').split('/').collect();
    let query = Query::read(request.uri().query().unwrap_or_default());
    let (verb, namespace, pod, container) = match *parts {
        [verb, namespace, pod, container] => (verb, namespace, pod, container),
        // The second form has the pod's id, which the name contains already.
        ["portForward", namespace, pod] => ("portForward", namespace, pod, ""),
        _ => return Ok(None),
    };
    let container = container.to_owned();
    let action = match verb {
        "exec" => PodAction::Exec { container, command: query.all("command"), streams: query.streams() },
        "attach" => PodAction::Attach { container, streams: query.streams() },
        "portForward" => {
            let ports = query.all("port").iter().map(|port| port.parse::<u16>()).collect::<Result<_, _>>();
            PodAction::PortForward { ports: ports.map_err(|_| "ports must be numbers from 1 to 65535".to_owned())? }
        }
        "containerLogs" => PodAction::Logs { container, lines: query.lines()? },
        _ => return Ok(None),
    };
    let is_log = matches!(action, PodAction::Logs { .. });
    let upgrade = upgrade(request);
    if is_log != upgrade.is_none() || is_log && request.method() != Method::GET {
        return Err("the request's method or Upgrade header is wrong for this path: use kubectl".to_owned());
    }
    Ok(Some(Called { namespace: namespace.to_owned(), pod: pod.to_owned(), call: PodCall { action, upgrade } }))
}

fn upgrade<B>(request: &Request<B>) -> Option<Upgrade> {
    request.headers().get("upgrade")?;
    let headers = request.headers().iter().filter(|(name, _)| Upgrade::HEADERS.contains(&name.as_str()));
    let headers = headers.filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
    Some(Upgrade { method: request.method().to_string(), headers: headers.collect() })
}

/// The parameters of a request.
struct Query(BTreeMap<String, Vec<String>>);

impl Query {
    fn read(text: &str) -> Self {
        let mut values: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, value) in form_urlencoded::parse(text.as_bytes()) {
            values.entry(name.into_owned()).or_default().push(value.into_owned());
        }
        Self(values)
    }

    fn all(&self, name: &str) -> Vec<String> {
        self.0.get(name).cloned().unwrap_or_default()
    }

    fn first(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.first().map(String::as_str)
    }

    fn is_set(&self, name: &str) -> bool {
        matches!(self.first(name), Some("1" | "true"))
    }

    fn number(&self, name: &str) -> Result<Option<i64>, String> {
        let parsed = self.first(name).map(str::parse).transpose();
        parsed.map_err(|_| format!("the parameter '{name}' is not a number"))
    }

    fn streams(&self) -> Streams {
        Streams {
            stdin: self.is_set("input"),
            stdout: self.is_set("output"),
            stderr: self.is_set("error"),
            tty: self.is_set("tty"),
        }
    }

    fn lines(&self) -> Result<LogLines, String> {
        Ok(LogLines {
            follow: self.is_set("follow"),
            previous: self.is_set("previous"),
            timestamps: self.is_set("timestamps"),
            tail: self.number("tailLines")?,
            since_seconds: self.number("sinceSeconds")?,
            since_time: self.first("sinceTime").map(str::to_owned),
            limit_bytes: self.number("limitBytes")?,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn of(method: &str, uri: &str, upgrade: Option<&str>) -> Result<Option<Called>, String> {
        let request = Request::builder().method(method).uri(uri);
        let request = upgrade.into_iter().fold(request, |request, value| request.header("Upgrade", value));
        called(&request.body(()).unwrap())
    }

    #[test]
    fn calls_are_read_as_api_servers_write_them() {
        let uri = "/exec/shop/web-0/main?command=sh&command=-c&command=a%26b&input=1&output=1&tty=1";
        let exec = of("POST", uri, Some("SPDY/3.1")).unwrap().unwrap();
        let streams = Streams { stdin: true, stdout: true, stderr: false, tty: true };
        let command = ["sh", "-c", "a&b"].map(str::to_owned).to_vec();
        assert_eq!((exec.namespace.as_str(), exec.pod.as_str()), ("shop", "web-0"));
        assert_eq!(exec.call.action, PodAction::Exec { container: "main".to_owned(), command, streams });
        let logs = of("GET", "/containerLogs/shop/web-0/main?follow=true&tailLines=10", None).unwrap().unwrap();
        let lines = LogLines { follow: true, tail: Some(10), ..LogLines::default() };
        assert_eq!(logs.call.action, PodAction::Logs { container: "main".to_owned(), lines });
        assert!(of("POST", "/portForward/shop/web-0", Some("SPDY/3.1")).unwrap().is_some());
    }

    #[test]
    fn ports_and_terminals_are_forwarded_with_the_headers_of_their_protocol() {
        let request = Request::post("/portForward/shop/web-0/6b1f2c1e?port=80&port=8080");
        let request = request.header("Upgrade", "SPDY/3.1").header("Authorization", "Bearer secret");
        let forward = called(&request.body(()).unwrap()).unwrap().unwrap().call;
        assert_eq!(forward.action, PodAction::PortForward { ports: vec![80, 8080] });
        let headers = vec![("upgrade".to_owned(), "SPDY/3.1".to_owned())];
        assert_eq!(
            forward.upgrade,
            Some(Upgrade { method: "POST".to_owned(), headers }),
            "no token leaves the cluster"
        );
        let attach = of("POST", "/attach/shop/web-0/main?input=true&tty=true", Some("websocket")).unwrap().unwrap();
        let streams = Streams { stdin: true, tty: true, ..Streams::default() };
        assert_eq!(attach.call.action, PodAction::Attach { container: "main".to_owned(), streams });
        assert!(of("POST", "/portForward/shop/web-0?port=65536", Some("SPDY/3.1")).unwrap_err().contains("65535"));
    }

    #[test]
    fn other_requests_are_refused() {
        assert_eq!(of("GET", "/pods", None), Ok(None));
        assert!(of("POST", "/exec/shop/web-0/main?command=sh", None).is_err(), "a command needs an upgrade");
        assert!(of("GET", "/containerLogs/shop/web-0/main?tailLines=x", None).unwrap_err().contains("tailLines"));
    }
}
