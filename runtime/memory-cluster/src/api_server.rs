//! The HTTP interface of the API server in memory, and the faults that a test plans for it.

mod logs;
mod sessions;
mod watches;

use std::{convert::Infallible, error::Error, future::pending, io, ops::Deref, sync::Arc, time::Duration};

use http_body_util::{BodyExt as _, Full, combinators::UnsyncBoxBody};
use hyper::{
    Method, Request, Response,
    body::Bytes,
    header::{CONTENT_TYPE, UPGRADE},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use kube::{Client, client};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::watch,
    time::{sleep, timeout},
};

pub use self::sessions::Session;
use self::{
    logs::Logs,
    sessions::{BUFFER, Sessions},
    watches::Watches,
};
use crate::{
    admission::Refusal,
    clock::Clock,
    objects::{Objects, Refused},
    selectors::{Query, is_selected},
};

/// The token of a user with the right to call virtual nodes.
pub const ADMIN: &str = "admin";
/// The token of a user without rights.
pub const GUEST: &str = "guest";
/// Time after which the connection of a call without a response breaks.
const READ_TIMEOUT: Duration = Duration::from_secs(295);

type Body = UnsyncBoxBody<Bytes, io::Error>;

/// A fault of a call.
#[derive(Debug, Clone, Copy)]
pub enum Fault {
    /// The API server refuses it with this HTTP status.
    Refused(Refused),
    /// The API server refuses it with this HTTP status and message.
    Explained(Refused, &'static str),
    /// The API server doesn't respond.
    Silence,
    /// The API server carries it out, but the response is lost.
    Lost,
    /// The API server carries it out, and the response arrives after this time.
    Late(Duration),
}

/// Returns the fault for a call, such as `PATCH /api/v1/nodes/a`.
type Faults = Box<dyn FnMut(&str) -> Option<Fault> + Send>;

/// An API server in memory.
pub struct ApiServer {
    objects: Objects,
    faults: Mutex<Faults>,
    calls: watch::Sender<Vec<String>>,
    /// The rights that the client lacks, such as `patch nodes/status`.
    denied: Mutex<Vec<String>>,
    /// The second number of its version.
    pub(crate) minor: u32,
    has_admission: bool,
    watches: watch::Sender<Watches>,
    logs: watch::Sender<Logs>,
    sessions: Sessions,
}

impl Deref for ApiServer {
    type Target = Objects;

    fn deref(&self) -> &Objects {
        &self.objects
    }
}

impl ApiServer {
    /// Creates a server without objects, which accepts all new ones.
    pub fn new(clock: Clock) -> Self {
        Self {
            objects: Objects::new(clock),
            faults: Mutex::new(Box::new(|_| None)),
            calls: watch::Sender::default(),
            denied: Mutex::default(),
            minor: 36,
            has_admission: false,
            watches: watch::Sender::default(),
            logs: watch::Sender::default(),
            sessions: Sessions::default(),
        }
    }

    /// Checks and completes the objects that clients create, as Kubernetes 1.`minor` does.
    #[must_use]
    pub fn with_admission(self, minor: u32) -> Self {
        Self { minor, has_admission: true, ..self }
    }

    /// Plans the faults of all later calls.
    pub fn fail(&self, faults: impl FnMut(&str) -> Option<Fault> + Send + 'static) {
        *self.faults.lock() = Box::new(faults);
    }

    /// Lets reviews of the client's own rights deny one, such as `patch nodes/status`.
    pub fn deny(&self, right: &str) {
        self.denied.lock().push(right.to_owned());
    }

    /// Returns all calls with their parameters, such as `GET /api/v1/pods?limit=1`, and later ones.
    pub fn calls(&self) -> watch::Receiver<Vec<String>> {
        self.calls.subscribe()
    }

    /// Returns a client that needs no socket.
    pub fn client(self: &Arc<Self>) -> Client {
        let server = Arc::clone(self);
        Client::new(tower::service_fn(move |request| Arc::clone(&server).call(request)), "default")
    }

    /// Answers the calls of one connection, in HTTP/1.1 without TLS.
    pub async fn serve(self: Arc<Self>, connection: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let answering = service_fn(move |request| Arc::clone(&self).answer(request));
        // Clients may leave at any time.
        let _ = http1::Builder::new().serve_connection(TokioIo::new(connection), answering).with_upgrades().await;
    }

    async fn call(self: Arc<Self>, request: Request<client::Body>) -> io::Result<Response<Body>> {
        if !request.headers().contains_key(UPGRADE) {
            return self.answer(request).await;
        }
        // Only a connection can be upgraded.
        let (near, far) = tokio::io::duplex(BUFFER);
        tokio::spawn(self.serve(far));
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(near)).await.map_err(io::Error::other)?;
        tokio::spawn(connection.with_upgrades());
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        Ok(response.map(|body| body.map_err(io::Error::other).boxed_unsync()))
    }

    async fn answer<B>(self: Arc<Self>, request: Request<B>) -> io::Result<Response<Body>>
    where
        B: hyper::body::Body,
        B::Error: Error + Send + Sync + 'static,
    {
        let (head, body) = request.into_parts();
        let method = head.method.clone();
        let path = head.uri.path().to_owned();
        let kind = head.headers.get(CONTENT_TYPE).map(|header| header.to_str().unwrap().to_owned()).unwrap_or_default();
        self.calls.send_modify(|calls| calls.push(format!("{method} {}", head.uri)));
        let fault = self.faults.lock()(&format!("{method} {path}"));
        match fault {
            Some(Fault::Refused(status)) => return Ok(refusal(status.into())),
            Some(Fault::Explained(status, message)) => return Ok(refusal(Refusal(status, message.to_owned()))),
            Some(Fault::Silence) => {
                let Err(elapsed) = timeout(READ_TIMEOUT, pending::<Infallible>()).await;
                return Err(elapsed.into());
            }
            Some(Fault::Lost | Fault::Late(_)) | None => {}
        }
        let query = head.uri.query().unwrap_or_default();
        let query: Query = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let body = serde_json::from_slice(&body).unwrap_or_default();
        let response = match method {
            _ if head.headers.contains_key(UPGRADE) => self.upgrade(head, &query),
            Method::GET if query.get("watch").is_some_and(|watch| watch == "true") => Ok(self.watch(path, query)),
            Method::GET if path.strip_suffix("/log").is_some_and(is_object) => self.log(&path, &query),
            Method::GET => self.get(&path, &query).map(|found| json(&found)).map_err(Refusal::from),
            _ => self.change(&method, &path, &query, body, &kind).map(|changed| json(&changed)),
        };
        match fault {
            Some(Fault::Late(delay)) => sleep(delay).await,
            Some(_) => return Err(io::ErrorKind::ConnectionReset.into()),
            None => {}
        }
        Ok(response.unwrap_or_else(refusal))
    }

    fn get(&self, path: &str, query: &Query) -> Result<Value, Refused> {
        let kinds = || ["flavours", "contracts", "intents"].map(|name| json!({"name": name}));
        match path {
            "/version" => {
                let minor = self.minor.to_string();
                Ok(json!({"gitVersion": format!("v1.{minor}.0"), "major": "1", "minor": minor}))
            }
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

    /// Carries out a call that changes objects; `kind` is the media type of its body.
    fn change(&self, method: &Method, path: &str, query: &Query, body: Value, kind: &str) -> Result<Value, Refusal> {
        let subresource = ["/status", "/approval"].into_iter().find(|name| path.ends_with(name));
        let object = subresource.map_or(path, |name| path.trim_end_matches(name));
        Ok(match *method {
            Method::POST if path.ends_with("reviews") => {
                json!({"spec": body["spec"], "status": self.review(path, &body["spec"])})
            }
            // This cluster signs no certificates.
            Method::POST if path.ends_with("/certificatesigningrequests") => return Err(403.into()),
            Method::POST if path.ends_with("/eviction") => {
                self.delete(path.trim_end_matches("/eviction"), &body["deleteOptions"])?
            }
            Method::POST => {
                self.admit(&format!("{path}/{}", body["metadata"]["name"].as_str().ok_or(422_u16)?), body)?
            }
            Method::PATCH if kind == "application/apply-patch+yaml" && subresource.is_none() => {
                let manager = query.get("fieldManager").ok_or(422_u16)?;
                if self.find(object).is_some() {
                    return Ok(self.apply(object, manager, body)?);
                }
                let created = self.admit(object, body.clone())?;
                self.record_applied(&created, manager, body);
                created
            }
            Method::PATCH => self.patch(object, subresource, body, kind == "application/strategic-merge-patch+json")?,
            Method::DELETE if is_object(object) => self.delete(object, &body)?,
            Method::DELETE => {
                let list = self.get(path, query)?;
                for found in list["items"].as_array().unwrap() {
                    self.delete(&format!("{path}/{}", found["metadata"]["name"].as_str().unwrap()), &body)?;
                }
                list
            }
            _ => return Err(405.into()),
        })
    }

    /// Creates an object for a client.
    fn admit(&self, path: &str, mut object: Value) -> Result<Value, Refusal> {
        if self.has_admission {
            self.check_new(path, &mut object)?;
        }
        Ok(self.create(path, object)?)
    }

    /// Returns the result of a review of a token or of a right.
    fn review(&self, path: &str, spec: &Value) -> Value {
        if path.ends_with("/tokenreviews") {
            let is_known = spec["token"] == ADMIN || spec["token"] == GUEST;
            return json!({"authenticated": is_known, "user": {"username": spec["token"]}});
        }
        if path.ends_with("/subjectaccessreviews") {
            return json!({"allowed": spec["user"] == ADMIN});
        }
        let part = |name: &str| spec["resourceAttributes"][name].as_str().unwrap_or_default();
        let right = format!("{} {}/{}", part("verb"), part("resource"), part("subresource"));
        let is_denied = self.denied.lock().iter().any(|denied| denied == right.trim_end_matches('/'));
        json!({"allowed": !is_denied})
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

fn refusal(Refusal(status, message): Refusal) -> Response<Body> {
    let reason = match status {
        403 => "Forbidden",
        404 => "NotFound",
        422 => "Invalid",
        _ => "",
    };
    let body = json!({"kind": "Status", "status": "Failure", "code": status, "reason": reason, "message": message});
    let mut response = json(&body);
    *response.status_mut() = status.try_into().unwrap();
    response
}
