//! The HTTP interface of the API server in memory, and the faults that a test plans for it.

use std::{
    convert::Infallible,
    future::pending,
    io,
    ops::Deref,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::stream;
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Method, Request, Response,
    body::{Bytes, Frame},
    header::CONTENT_TYPE,
};
use kube::{Client, client};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{
    clock::Clock,
    objects::{Objects, Query, Refused, is_selected},
};

/// The token of a user with the right to call virtual nodes.
pub const ADMIN: &str = "admin";
/// The token of a user without rights.
pub const GUEST: &str = "guest";
/// The read timeout of the client in the program.
const READ_TIMEOUT: Duration = Duration::from_secs(295);

type Body = UnsyncBoxBody<Bytes, io::Error>;

/// A fault of a call.
#[derive(Debug, Clone, Copy)]
pub enum Fault {
    /// The API server refuses it with this HTTP status.
    Refused(Refused),
    /// The API server doesn't respond.
    Silence,
    /// The API server carries it out, but the response is lost.
    Lost,
}

/// Returns the fault for a call, such as `PATCH /api/v1/nodes/a`.
type Faults = Box<dyn FnMut(&str) -> Option<Fault> + Send>;

/// An API server in memory.
pub struct ApiServer {
    objects: Objects,
    faults: Mutex<Faults>,
}

impl Deref for ApiServer {
    type Target = Objects;

    fn deref(&self) -> &Objects {
        &self.objects
    }
}

impl ApiServer {
    /// Creates a server without objects.
    pub fn new(clock: Clock) -> Self {
        Self { objects: Objects::new(clock), faults: Mutex::new(Box::new(|_| None)) }
    }

    /// Plans the faults of all later calls.
    pub fn fail(&self, faults: impl FnMut(&str) -> Option<Fault> + Send + 'static) {
        *self.faults.lock().unwrap_or_else(PoisonError::into_inner) = Box::new(faults);
    }

    /// Returns a client that needs no socket.
    pub fn client(self: &Arc<Self>) -> Client {
        let server = Arc::clone(self);
        Client::new(tower::service_fn(move |request| Arc::clone(&server).answer(request)), "default")
    }

    async fn answer(self: Arc<Self>, request: Request<client::Body>) -> io::Result<Response<Body>> {
        let (head, body) = request.into_parts();
        let (method, path) = (head.method, head.uri.path().to_owned());
        let is_strategic =
            head.headers.get(CONTENT_TYPE).is_some_and(|it| it == "application/strategic-merge-patch+json");
        let fault = self.faults.lock().unwrap_or_else(PoisonError::into_inner)(&format!("{method} {path}"));
        match fault {
            Some(Fault::Refused(status)) => return Ok(refusal(status)),
            Some(Fault::Silence) => {
                let Err(elapsed) = timeout(READ_TIMEOUT, pending::<Infallible>()).await;
                return Err(elapsed.into());
            }
            Some(Fault::Lost) | None => {}
        }
        let query = head.uri.query().unwrap_or_default();
        let query: Query = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let body = serde_json::from_slice(&body).unwrap_or_default();
        let response = match method {
            Method::GET if query.get("watch").is_some_and(|watch| watch == "true") => Ok(self.watch(path, query)),
            Method::GET => self.get(&path, &query).map(|found| json(&found)),
            _ => self.change(&method, &path, &query, body, is_strategic).map(|changed| json(&changed)),
        };
        match fault {
            Some(_) => Err(io::ErrorKind::ConnectionReset.into()),
            None => Ok(response.unwrap_or_else(refusal)),
        }
    }

    fn get(&self, path: &str, query: &Query) -> Result<Value, Refused> {
        let kinds = || ["flavours", "contracts", "intents"].map(|name| json!({"name": name}));
        match path {
            "/version" => Ok(json!({"gitVersion": "v1.36.0", "major": "1", "minor": "36"})),
            "/apis/tombolo.io/v1" => Ok(json!({"groupVersion": "tombolo.io/v1", "resources": kinds()})),
            _ if is_object(path) => self.find(path).ok_or(404),
            _ => {
                let version = self.version().to_string();
                let items: Vec<_> = self.list(path).into_iter().filter(|object| is_selected(object, query)).collect();
                Ok(json!({
                    "apiVersion": "v1", "kind": "List", "metadata": {"resourceVersion": version}, "items": items,
                }))
            }
        }
    }

    fn change(
        &self,
        method: &Method,
        path: &str,
        query: &Query,
        body: Value,
        is_strategic: bool,
    ) -> Result<Value, Refused> {
        let subresource = ["/status", "/approval"].into_iter().find(|name| path.ends_with(name));
        let object = subresource.map_or(path, |name| path.trim_end_matches(name));
        match *method {
            Method::POST if path.ends_with("/tokenreviews") => {
                let user = json!({"username": body["spec"]["token"]});
                let is_known = user["username"] == ADMIN || user["username"] == GUEST;
                Ok(json!({"spec": body["spec"], "status": {"authenticated": is_known, "user": user}}))
            }
            Method::POST if path.ends_with("/subjectaccessreviews") => {
                let is_allowed = body["spec"]["user"] == ADMIN;
                Ok(json!({"spec": body["spec"], "status": {"allowed": is_allowed}}))
            }
            // This cluster signs no certificates.
            Method::POST if path.ends_with("/certificatesigningrequests") => Err(403),
            Method::POST if path.ends_with("/eviction") => {
                self.delete(path.trim_end_matches("/eviction"), &body["deleteOptions"])
            }
            Method::POST => self.create(&format!("{path}/{}", body["metadata"]["name"].as_str().ok_or(422_u16)?), body),
            Method::PATCH if query.contains_key("fieldManager") && self.find(object).is_none() => {
                self.create(object, body)
            }
            Method::PATCH => self.patch(object, subresource, body, is_strategic),
            Method::DELETE => self.delete(object, &body),
            _ => Err(405),
        }
    }

    fn watch(self: Arc<Self>, collection: String, query: Query) -> Response<Body> {
        let from: usize = query["resourceVersion"].parse().unwrap();
        let changes = self.changes();
        let events = stream::unfold((from, changes), move |(mut next, mut changes)| {
            let (server, collection, query) = (Arc::clone(&self), collection.clone(), query.clone());
            async move {
                loop {
                    changes.mark_unchanged();
                    while let Some(change) = server.objects.change(next) {
                        next += 1;
                        if let Some(event) = change.event(&collection, &query) {
                            return Some((Ok(Frame::data(Bytes::from(format!("{event}\n")))), (next, changes)));
                        }
                    }
                    changes.changed().await.ok()?;
                }
            }
        });
        Response::new(StreamBody::new(events).boxed_unsync())
    }
}

/// Returns whether a path is that of an object, and not of a collection.
fn is_object(path: &str) -> bool {
    let parts: Vec<_> = path.trim_start_matches('/').split('/').collect();
    let group = if parts[0] == "api" { 2 } else { 3 };
    let is_namespaced = parts.get(group) == Some(&"namespaces") && parts.len() > group + 2;
    parts.len() - group == if is_namespaced { 4 } else { 2 }
}

fn json(value: &Value) -> Response<Body> {
    Response::new(Full::new(Bytes::from(value.to_string())).map_err(|never| match never {}).boxed_unsync())
}

fn refusal(status: Refused) -> Response<Body> {
    let message = format!("refused with {status}");
    let mut response = json(&json!({"kind": "Status", "status": "Failure", "code": status, "message": message}));
    *response.status_mut() = status.try_into().unwrap();
    response
}
