//! Sends requests to a daemon's API. Every call, stream and upgrade takes its address and token from the client's [`Endpoint`].

pub(crate) mod blob_writer;
mod hanging;
pub(crate) mod patient;
pub(crate) mod reply;
pub(crate) mod resumable;
mod url;
mod version;

use std::{
    fs,
    io::{Cursor, Read},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use daemon_schema::{ApiError, Intent, LAB_PREFIX, names::with_partners};
use futures::{Stream, StreamExt as _, stream};
use reqwest::{Body, Method, RequestBuilder, StatusCode, Url};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use self::{
    hanging::{stay_awake, until_hung},
    reply::{Reply, read},
    version::VersionCheck,
};
use crate::{
    Reporter,
    error::{NoDaemon, Unresponsive},
    events::{Activity, Event},
    names,
    routes::{self, ApiPath, Bytes, Delete, Get, Post, Put, Route, Text, Upgrade},
};

/// Size of the parts in which files are sent.
const CHUNK: usize = 256 * 1024;
/// Time for reading a table. The daemon itself waits for at most 30 s, such as for changes.
const READ_TIMEOUT: Duration = Duration::from_secs(45);

/// Where an API is, and how to use it.
#[derive(Clone)]
pub struct Endpoint {
    /// The paths of all routes are appended to this address, which has a host and may have a path.
    pub base: Url,
    pub token: String,
    /// The message for a request that the token doesn't allow, if it should replace the daemon's.
    pub denial: Option<String>,
}

/// Finds a daemon, and knows the commands that messages about it suggest.
pub trait Locator: Send + Sync {
    /// Returns the daemon's present endpoint, which may change when it restarts.
    fn locate(&self) -> anyhow::Result<Endpoint>;

    /// Returns the command that starts the daemon; `None` if it is only known by its address.
    fn start_command(&self) -> Option<String> {
        None
    }

    fn restart_command(&self) -> Option<String> {
        None
    }

    /// Adds the options to a command that make it reach the same daemon.
    fn command(&self, command: &str) -> String {
        command.to_owned()
    }
}

impl Locator for Endpoint {
    fn locate(&self) -> anyhow::Result<Endpoint> {
        Ok(self.clone())
    }
}

/// A client of one daemon.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    endpoint: Endpoint,
    pub locator: Arc<dyn Locator>,
    pub(crate) reporter: Arc<dyn Reporter>,
    /// `None` if a daemon of any version will do.
    version_check: Option<VersionCheck>,
    /// Whether the daemon forwards the requests to its lab's node.
    pub(crate) is_for_lab: bool,
}

/// The body of a response, for a thread that may block.
pub struct BlockingBody {
    client: Client,
    response: reqwest::Response,
    piece: Cursor<Vec<u8>>,
}

impl Read for BlockingBody {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        loop {
            let count = Read::read(&mut self.piece, buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let next = tokio::runtime::Handle::current().block_on(self.client.unless_hung(self.response.chunk()));
            match next.map_err(std::io::Error::other)?.map_err(std::io::Error::other)? {
                Some(piece) => self.piece = Cursor::new(piece.into()),
                None => return Ok(0),
            }
        }
    }
}

impl Client {
    /// Finds a daemon. Requests fail if it has another version.
    pub fn new(locator: impl Locator + 'static, reporter: impl Reporter + 'static) -> anyhow::Result<Self> {
        // Use no proxy from the environment: it would receive the token, and could not reach this machine anyway.
        let http = reqwest::Client::builder().no_proxy().connect_timeout(Duration::from_secs(5)).build()?;
        Ok(Self {
            http,
            endpoint: locator.locate()?,
            version_check: Some(VersionCheck { restart: locator.restart_command() }),
            is_for_lab: false,
            locator: Arc::new(locator),
            reporter: Arc::new(reporter),
        })
    }

    /// Accepts a daemon of any version, as the commands that start, stop or examine it must.
    pub fn of_any_version(self) -> Self {
        Self { version_check: None, ..self }
    }

    /// Returns a client whose requests go to the node of the daemon's lab.
    pub fn for_lab(self) -> Self {
        Self { is_for_lab: true, ..self }
    }

    /// Returns a client whose events go to another receiver.
    pub fn with_reporter(self, reporter: Arc<dyn Reporter>) -> Self {
        Self { reporter, ..self }
    }

    /// Finds the daemon again, since it may have restarted on another port.
    pub fn relocate(&self) -> anyhow::Result<Self> {
        Ok(Self { endpoint: self.locator.locate()?, ..self.clone() })
    }

    pub fn step(&self, text: &str) {
        self.reporter.report(Event::Step(text));
    }

    pub fn note(&self, text: &str) {
        self.reporter.report(Event::Note(text));
    }

    pub(crate) fn job_note(&self, name: &str, text: &str) {
        self.reporter.report(Event::Job { name, text });
    }

    pub fn warn(&self, text: &str) {
        self.reporter.report(Event::Warning(text));
    }

    pub fn address(&self) -> &str {
        self.endpoint.base.as_str().trim_end_matches('/')
    }

    pub(crate) fn is_on_this_machine(&self) -> bool {
        matches!(self.endpoint.base.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"))
    }

    /// Sends a GET request.
    pub async fn get(&self, path: impl Into<ApiPath>) -> anyhow::Result<Value> {
        tokio::select! {
            response = self.send(self.request(Method::GET, path)?) => response,
            () = stay_awake(READ_TIMEOUT) => Err(Unresponsive(READ_TIMEOUT).into()),
        }
    }

    /// Sends a GET request and reads the response into its type of the API's schema.
    pub async fn read<T: DeserializeOwned>(&self, route: Route<Get, T>) -> anyhow::Result<T> {
        read(&self.get(route).await?)
    }

    /// Sends a POST request with a JSON body.
    pub async fn post<T, B: Serialize>(&self, route: Route<Post<B>, T>, body: &B) -> anyhow::Result<Reply<T>> {
        self.send(self.request(Method::POST, route.path)?.json(body)).await.map(Reply::new)
    }

    /// Sends a POST request with an empty body, for calls whose path says everything.
    pub async fn post_empty<T>(&self, route: Route<Post, T>) -> anyhow::Result<Reply<T>> {
        self.send(self.request(Method::POST, route.path)?.json(&json!({}))).await.map(Reply::new)
    }

    /// Sends a PUT request with a JSON body.
    pub async fn put<T, B: Serialize>(&self, route: Route<Put<B>, T>, body: &B) -> anyhow::Result<Reply<T>> {
        self.send(self.request(Method::PUT, route.path)?.json(body)).await.map(Reply::new)
    }

    /// Sends a DELETE request.
    pub async fn delete<T>(&self, route: Route<Delete, T>) -> anyhow::Result<Reply<T>> {
        self.send(self.request(Method::DELETE, route.path)?).await.map(Reply::new)
    }

    /// Sends a POST request with raw bytes.
    pub async fn upload<T>(&self, route: Route<Post<Bytes>, T>, bytes: Vec<u8>) -> anyhow::Result<Reply<T>> {
        self.send(self.request(Method::POST, route.path)?.body(bytes)).await.map(Reply::new)
    }

    /// Sends a POST request with the bytes of a file.
    pub(crate) async fn upload_file<T>(&self, route: Route<Post<Bytes>, T>, file: &Path) -> anyhow::Result<Reply<T>> {
        let cannot = || format!("cannot read {}", file.display());
        let open = tokio::fs::File::open(file).await.with_context(cannot)?;
        let length = open.metadata().await.with_context(cannot)?.len();
        let bar = self.reporter.begin(Activity::Transfer { name: &file.display().to_string(), bytes: length });
        let chunks = stream::try_unfold((open, bar.clone()), async |(mut open, bar)| {
            let mut chunk = vec![0; CHUNK];
            let count = open.read(&mut chunk).await?;
            chunk.truncate(count);
            bar.advance(count as u64);
            Ok::<_, std::io::Error>((count > 0).then_some((chunk, (open, bar))))
        });
        let mut request = self.request(Method::POST, route.path)?.body(Body::wrap_stream(chunks));
        // The daemon makes room for that much. Files of /proc have the length 0, although they have content.
        if length > 0 {
            request = request.header(reqwest::header::CONTENT_LENGTH, length);
        }
        let response = self.send(request).await;
        bar.finish();
        response.map(Reply::new)
    }

    /// Sends a request with bytes that are still being made.
    pub(crate) async fn upload_pieces<M: routes::Method<Body = Bytes>, T>(
        &self,
        route: Route<M, T>,
        pieces: impl Stream<Item = Vec<u8>> + Send + 'static,
    ) -> anyhow::Result<Reply<T>> {
        let body = Body::wrap_stream(pieces.map(Ok::<_, std::io::Error>));
        self.send(self.request(M::NAME.parse()?, route.path)?.body(body)).await.map(Reply::new)
    }

    /// Sends a GET request whose response is bytes.
    async fn open(&self, path: impl Into<ApiPath>) -> anyhow::Result<reqwest::Response> {
        self.accepted(self.request(Method::GET, path)?).await
    }

    /// Sends a GET request with the headers of an upgrade, and returns the connection.
    pub async fn upgrade(
        &self,
        path: Route<Get, Upgrade>,
        headers: impl IntoIterator<Item = (&'static str, String)>,
    ) -> anyhow::Result<reqwest::Upgraded> {
        // Such a request starts a program.
        self.check_version().await?;
        let request = self.request(Method::GET, path)?;
        let request = headers.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        self.accepted(request)
            .await?
            .upgrade()
            .await
            .context("the daemon did not upgrade the HTTP connection to a two-way stream")
    }

    async fn accepted(&self, request: RequestBuilder) -> anyhow::Result<reqwest::Response> {
        let response = self.exchange(request).await?;
        if !response.status().is_success() && response.status() != StatusCode::SWITCHING_PROTOCOLS {
            let status = response.status();
            let bytes = response.bytes().await?;
            return Err(ApiError::read(status, &serde_json::from_slice(&bytes).unwrap_or_default()).into());
        }
        Ok(response)
    }

    /// Returns the response to a GET request, for a thread that may block.
    pub async fn reader(&self, path: impl Into<ApiPath>) -> anyhow::Result<BlockingBody> {
        Ok(BlockingBody { client: self.clone(), response: self.open(path).await?, piece: Cursor::default() })
    }

    /// Sends a GET request whose response is small enough for the memory.
    pub async fn bytes(&self, path: Route<Get, Bytes>) -> anyhow::Result<Vec<u8>> {
        let response = self.open(path).await?;
        Ok(self.unless_hung(response.bytes()).await?.context("the daemon's response was cut off")?.into())
    }

    /// Sends a GET request whose response is text.
    pub async fn text(&self, path: Route<Get, Text>) -> anyhow::Result<String> {
        let request = self.request(Method::GET, path)?;
        let response = self.exchange(request).await?;
        Ok(response.error_for_status()?.text().await?)
    }

    /// Writes the response to a GET request to a file.
    pub async fn download(&self, path: impl Into<ApiPath>, file: &Path) -> anyhow::Result<()> {
        let mut response = self.open(path).await?;
        let cannot = || format!("cannot write {}", file.display());
        // An older file stays until the new one is whole.
        let folder = file.parent().filter(|folder| !folder.is_empty()).unwrap_or(Path::new("."));
        let part = tempfile::NamedTempFile::new_in(folder).with_context(cannot)?;
        let mut target = tokio::fs::File::from_std(part.reopen().with_context(cannot)?);
        let bar = self.reporter.begin(Activity::Transfer {
            name: &file.display().to_string(),
            bytes: response.content_length().unwrap_or_default(),
        });
        while let Some(bytes) =
            self.unless_hung(response.chunk()).await?.context("the daemon's response was cut off")?
        {
            target.write_all(&bytes).await.with_context(cannot)?;
            bar.advance(bytes.len() as u64);
        }
        bar.finish();
        target.sync_all().await.with_context(cannot)?;
        // Temporary files are private, and this one is like any other.
        let mode = fs::metadata(file).map_or(0o644, |old| old.permissions().mode());
        fs::set_permissions(part.path(), fs::Permissions::from_mode(mode)).with_context(cannot)?;
        part.persist(file).map(drop).with_context(cannot)
    }

    /// Returns whether the daemon has something at a path.
    pub async fn has(&self, path: impl Into<ApiPath>) -> anyhow::Result<bool> {
        let request = self.request(Method::HEAD, path)?;
        let response = self.exchange(request).await?;
        Ok(response.status().is_success())
    }

    /// Fails if the daemon has another version. Only asks it if no response has told that yet.
    pub async fn check_version(&self) -> anyhow::Result<()> {
        match self.version_check.as_ref().filter(|_| VersionCheck::is_due()) {
            Some(check) => Ok(check.apply(&self.execute(self.probe(routes::health())?).await?)?),
            None => Ok(()),
        }
    }

    /// Learns the names of nodes, for tables and stories. Supernodes of partners are called like their domain.
    pub async fn learn_names(&self) {
        let (own, partners) = tokio::join!(self.read(routes::names()), self.read(routes::partners()));
        names::set(with_partners(own.unwrap_or_default(), partners.unwrap_or_default()));
    }

    /// Learns the names from the node that looks after a job. Only that node knows the providers that have come and
    /// gone while this one was off.
    pub async fn learn_names_for(&self, job: &Intent) {
        let is_for_lab = self.is_for_lab || job.lab.is_some();
        Self { is_for_lab, ..self.clone() }.learn_names().await;
    }

    /// Returns the address of the dashboard, with a fragment that only the browser sees.
    pub fn dashboard_url(&self, fragment: &str) -> String {
        format!("{}#{fragment}", self.endpoint.base)
    }

    /// Returns the port of the API.
    pub fn port(&self) -> u16 {
        self.endpoint.base.port_or_known_default().unwrap_or_default()
    }

    fn request(&self, method: Method, path: impl Into<ApiPath>) -> anyhow::Result<RequestBuilder> {
        let Endpoint { base, token, .. } = &self.endpoint;
        let mut base = base.clone();
        if self.is_for_lab {
            base.set_path(&format!("{}{LAB_PREFIX}", base.path().trim_end_matches('/')));
        }
        Ok(self.http.request(method, url::of(&path.into(), &base)?).bearer_auth(token))
    }

    /// Returns a request about the daemon itself, which never goes to its lab's node.
    fn probe(&self, route: impl Into<ApiPath>) -> anyhow::Result<RequestBuilder> {
        Self { is_for_lab: false, ..self.clone() }.request(Method::GET, route)
    }

    fn unless_hung<T>(&self, step: impl Future<Output = T>) -> impl Future<Output = Result<T, Unresponsive>> {
        Box::pin(async move {
            tokio::select! {
                result = step => Ok(result),
                hung = until_hung(|| self.probe(routes::daemon()), &*self.reporter) => Err(hung),
            }
        })
    }

    /// Sends a request and checks the daemon's version: beforehand if the request changes something, or else in its response.
    async fn exchange(&self, request: RequestBuilder) -> anyhow::Result<reqwest::Response> {
        // Only the requests that stream a body can't be cloned, and those are all changes.
        let is_read =
            request.try_clone().and_then(|copy| copy.build().ok()).is_some_and(|copy| copy.method().is_safe());
        if !is_read {
            self.check_version().await?;
            return self.execute(request).await;
        }
        let response = self.execute(request).await?;
        if let Some(check) = self.version_check.as_ref().filter(|_| VersionCheck::is_due()) {
            check.apply(&response)?;
        }
        Ok(response)
    }

    async fn execute(&self, request: RequestBuilder) -> anyhow::Result<reqwest::Response> {
        let at = self.address();
        self.unless_hung(request.send()).await?.map_err(|error| {
            if error.is_connect() {
                anyhow::Error::from(NoDaemon(format!("no daemon is responding at {at}")))
            } else {
                anyhow::Error::from(error).context(format!("the daemon at {at} did not answer"))
            }
        })
    }

    async fn send(&self, request: RequestBuilder) -> anyhow::Result<Value> {
        let response = self.exchange(request).await?;
        let status = response.status();
        let bytes = self.unless_hung(response.bytes()).await?.context("cannot read the daemon's response")?;
        if status == StatusCode::NO_CONTENT || bytes.is_empty() {
            return if status.is_success() {
                Ok(Value::Null)
            } else {
                anyhow::bail!("the daemon responded with {status}")
            };
        }
        let value: Value = serde_json::from_slice(&bytes).context("the daemon's response is not valid JSON")?;
        if status.is_success() {
            return Ok(value);
        }
        if let Some(denial) = &self.endpoint.denial
            && status == StatusCode::FORBIDDEN
        {
            anyhow::bail!("{denial}");
        }
        Err(ApiError::read(status, &value).into())
    }
}
