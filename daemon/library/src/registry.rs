//! The library as a registry: the OCI Distribution API for `docker`, `podman`, `skopeo` and ORAS.
//!
//! On this machine, a push creates a draft. Every user of the machine reaches its loopback address, so clients need a
//! login. Partners that use HTTP read through the gateway, which identifies them.
//!
//! | file | purpose |
//! |---|---|
//! | `registry/path.rs` | the object that a path names |
//! | `registry/reader.rs` | the revisions and blobs that a reader finds |
//! | `registry/uploads.rs` | pushed blobs |
//! | `registry/manifests.rs` | manifests, and the revisions that lead to them |
//! | `registry/hub.rs` | the calls of the Hugging Face hub, at the same port |

mod hub;
mod manifests;
mod path;
mod reader;
mod uploads;

use std::{
    io,
    io::SeekFrom,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    sync::Arc,
};

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use blob_store::manifest::digest_text;
use daemon_files::data_dir::read_token;
use durable::SmallFile;
use kernel::{Digest, DomainKey, Time};
use rear_proto::{Code, Refusal, library::ItemName};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncSeekExt as _},
    net::TcpListener,
};
use tokio_util::io::ReaderStream;

use self::{path::Target, reader::Reader};
use super::Library;

/// The name with which clients log in.
const USER: &str = "tombolo";
/// Files in the library's folder: the registry's port, which stays, and its token.
const PORT: &str = "registry.port";
const TOKEN: &str = "registry.token";
/// Too many bytes to guess.
const TOKEN_BYTES: usize = 16;

/// Where clients find the registry, and how they log in.
#[derive(Debug, Clone)]
pub struct Login {
    pub address: SocketAddr,
    pub user: &'static str,
    pub token: String,
}

impl Login {
    /// Returns the token for clients of the Hugging Face hub. llama.cpp only sends `hf_` followed by at least 34 letters or digits.
    /// It follows from the password, but doesn't reveal it.
    pub fn hub_token(&self) -> String {
        let Digest(hash) = Digest::of(format!("tombolo hub token 1 {}", self.token).as_bytes());
        format!("hf_tombolo{}", hex::encode(&hash[..TOKEN_BYTES]))
    }
}

/// An answer with an error.
struct Failure {
    status: StatusCode,
    /// A code of the OCI Distribution API.
    code: &'static str,
    text: String,
}

type Answer = Result<Response, Failure>;

impl Failure {
    fn new(status: StatusCode, code: &'static str, text: impl Into<String>) -> Self {
        Self { status, code, text: text.into() }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let (status, code) = match refusal.code() {
            Code::NotFound => (StatusCode::NOT_FOUND, "NAME_UNKNOWN"),
            Code::Closed | Code::NotShared => (StatusCode::FORBIDDEN, "DENIED"),
            Code::Storage => (StatusCode::INSUFFICIENT_STORAGE, "DENIED"),
            Code::Malformed | Code::TooLarge => (StatusCode::BAD_REQUEST, "MANIFEST_INVALID"),
            _ => (StatusCode::SERVICE_UNAVAILABLE, "TOOMANYREQUESTS"),
        };
        Self::new(status, code, refusal.text())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let errors = json!({"errors": [{"code": self.code, "message": self.text}]});
        (self.status, axum::Json(errors)).into_response()
    }
}

impl Library {
    /// Opens the registry's port: that of the last run, unless another program has taken it.
    ///
    /// # Errors
    /// If the port can't be opened, or the login can't be read.
    pub async fn open_registry(folder: &Path) -> io::Result<(TcpListener, Login)> {
        let listener = daemon_http::last_port::listen((Ipv4Addr::LOCALHOST, 0).into(), &folder.join(PORT)).await?;
        let address = listener.local_addr()?;
        let file = SmallFile::new(folder.join(TOKEN));
        let token = read_token(&file)?
            .map_or_else(|| hex::encode(rand::random::<[u8; TOKEN_BYTES]>()), |token| token.to_string());
        if !file.path().exists()
            && let Err(error) = file.write(token.as_bytes())
        {
            tracing::warn!(%error, "cannot write {}: clients must log in again after a restart", file.path().display());
        }
        Ok((listener, Login { address, user: USER, token }))
    }

    /// Returns where clients find the registry; `None` until it serves.
    pub fn login(&self) -> Option<&Login> {
        self.0.login.get()
    }

    /// Serves clients for ever.
    pub async fn serve_registry(self, listener: TcpListener, login: Login) {
        let login = self.0.login.get_or_init(|| login).clone();
        let expected = format!("Basic {}", STANDARD.encode(format!("{}:{}", login.user, login.token)));
        let registry = Registry(Arc::new((self, login, expected)));
        let router = Router::new().fallback(handle).with_state(registry);
        if let Err(error) = axum::serve(daemon_http::listener::Bounded::new(listener), router).await {
            tracing::error!(%error, "the library's registry stopped");
        }
    }

    /// Answers a partner that uses HTTP, whom the caller has identified. It can only read.
    pub async fn answer_partner(&self, partner: DomainKey, request: Request) -> Response {
        respond(self, Reader::Partner(partner), request).await
    }
}

/// The library, its login, and the header of clients that have logged in.
#[derive(Clone)]
struct Registry(Arc<(Library, Login, String)>);

async fn handle(State(Registry(registry)): State<Registry>, request: Request) -> Response {
    let (library, login, expected) = &*registry;
    if hub::has(request.uri().path()) {
        return hub::respond(library, login, request).await;
    }
    let sent = request.headers().get(header::AUTHORIZATION).map(HeaderValue::as_bytes).unwrap_or_default();
    if !daemon_http::secrets::same(sent, expected.as_bytes()) {
        let text = "run `tombolo library login` to get the user name and the token for this registry";
        let mut response = Failure::new(StatusCode::UNAUTHORIZED, "UNAUTHORIZED", text).into_response();
        response
            .headers_mut()
            .insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"the library of tombolo\""));
        return with_version(response);
    }
    respond(library, Reader::Owner, request).await
}

async fn respond(library: &Library, reader: Reader, request: Request) -> Response {
    let is_head = request.method() == Method::HEAD;
    let response = answer(library, reader, request).await.unwrap_or_else(Failure::into_response);
    let response = with_version(response);
    if is_head { response.map(|_| Body::empty()) } else { response }
}

/// Adds the header by which older clients recognise a registry, also when it refuses them.
fn with_version(mut response: Response) -> Response {
    response.headers_mut().insert("docker-distribution-api-version", HeaderValue::from_static("registry/2.0"));
    response
}

async fn answer(library: &Library, reader: Reader, request: Request) -> Answer {
    let unknown = || Failure::new(StatusCode::NOT_FOUND, "UNSUPPORTED", "there is no such path in the registry");
    let target = Target::of(request.uri().path()).map_err(Failure::from)?.ok_or_else(unknown)?;
    let method = request.method().clone();
    let is_read = matches!(method, Method::GET | Method::HEAD);
    if !is_read && matches!(reader, Reader::Partner(_)) {
        return Err(Failure::new(StatusCode::METHOD_NOT_ALLOWED, "UNSUPPORTED", "partners can only read the library"));
    }
    match target {
        Target::Base if is_read => Ok(axum::Json(json!({})).into_response()),
        Target::Catalogue if is_read => manifests::items(library, reader).await,
        Target::Blob(item, digest) if is_read => blob(library, reader, item, digest, request.headers()).await,
        Target::Uploads(item) if method == Method::POST => uploads::begin(library, item, request).await,
        Target::Upload(item, id) => uploads::proceed(library, item, id, request).await,
        Target::Manifest(item, reference) if is_read => manifests::read(library, reader, item, reference).await,
        Target::Manifest(item, reference) if method == Method::PUT => {
            manifests::write(library, item, reference, request).await
        }
        Target::Tags(item) if is_read => manifests::tags(library, reader, item, request.uri()).await,
        _ => Err(Failure::new(
            StatusCode::METHOD_NOT_ALLOWED,
            "UNSUPPORTED",
            "the registry doesn't support this operation: use `tombolo library` instead",
        )),
    }
}

/// Returns a blob that the reader may read.
async fn blob(library: &Library, reader: Reader, item: ItemName, digest: Digest, headers: &HeaderMap) -> Answer {
    let missing =
        || Failure::new(StatusCode::NOT_FOUND, "BLOB_UNKNOWN", format!("blob {digest} is not in this node's library"));
    if !reader.may_read(library, item, digest).await {
        return Err(missing());
    }
    let mut response = send_file(library, digest, headers).await.ok_or_else(missing)?;
    set(response.headers_mut(), "docker-content-digest", &digest_text(digest));
    Ok(response)
}

/// Returns the bytes of a blob, or the part that the client lacks; `None` if it isn't here.
async fn send_file(library: &Library, digest: Digest, headers: &HeaderMap) -> Option<Response> {
    library.check_blob(digest).await;
    let size = library.store().touch(digest, library.now())?;
    let mut file = tokio::fs::File::from_std(library.store().open_blob(digest).ok()?);
    // A client that asks for several parts gets everything, as the protocol permits.
    let range = headers.get(header::RANGE).and_then(|range| range.to_str().ok()?.strip_prefix("bytes="));
    let range = range.filter(|range| !range.contains(',')).and_then(|range| range.split_once('-'));
    let range = range.and_then(|(from, to)| {
        let from = from.parse::<u64>().ok()?;
        let last = to.parse::<u64>().unwrap_or(u64::MAX).min(size.checked_sub(1)?);
        (from <= last).then_some((from, last))
    });
    let (status, from, length) = match range {
        Some((from, last)) => (StatusCode::PARTIAL_CONTENT, from, last - from + 1),
        None => (StatusCode::OK, 0, size),
    };
    file.seek(SeekFrom::Start(from)).await.ok()?;
    let mut response = Response::new(Body::from_stream(ReaderStream::with_capacity(file.take(length), super::BLOCK)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_LENGTH, length.into());
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    if let Some((from, last)) = range {
        set(headers, "content-range", &format!("bytes {from}-{last}/{size}"));
    }
    Some(response)
}

/// Sets a header. Digests, names and numbers are valid in one.
fn set(headers: &mut HeaderMap, name: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(name, value);
    }
}

impl Library {
    fn now(&self) -> Time {
        self.0.clock.read()
    }
}
