//! HTTP client of the local daemon's API.

pub(super) mod api_path;
pub(super) mod blob_writer;
pub(super) mod complete;
mod hanging;
pub(super) mod patient;
pub(super) mod response;
pub(super) mod stamps;
mod version;

use std::{
    fs,
    io::{Cursor, Read},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    time::Duration,
};

use anyhow::Context as _;
use daemon::{
    api::schema::{ApiError, Partner, names::with_partners},
    data_dir::DataDir,
    system,
};
use futures::{Stream, StreamExt as _, stream};
use reqwest::{Body, Method, RequestBuilder, StatusCode, Url};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

pub(super) use self::hanging::{OUTAGE_LIMIT, Unresponsive};
pub(super) use self::version::VersionMismatch;
use self::{
    hanging::{stay_awake, until_hung},
    version::VersionCheck,
};
use super::{Global, exit::NoDaemon, names, terminal};
use api_path::ApiPath;

/// Size of the parts in which files are sent.
const CHUNK: usize = 256 * 1024;
/// Time for reading a table. The daemon itself waits for at most 30 s, such as for changes.
const READ_TIMEOUT: Duration = Duration::from_secs(45);

/// Time for each response to `doctor` and `debug`, which must end although the daemon hangs.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Holds the daemon's address and API token.
#[derive(Clone)]
pub(crate) struct Client {
    http: reqwest::Client,
    base: Url,
    token: String,
    /// Whether this user only belongs to the group of the system's node.
    is_shared: bool,
    /// `None` if a daemon of any version will do.
    version_check: Option<VersionCheck>,
}

/// The body of a response, for a thread that may block.
pub(crate) struct BlockingBody {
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

/// Returns the token that the user has set instead of the node's.
fn own_token() -> Option<String> {
    std::env::var("TOMBOLO_TOKEN").ok().map(|token| token.trim().to_owned()).filter(|token| !token.is_empty())
}

impl Client {
    /// Finds the daemon's address in the data directory, unless `--api` gives it. Requests fail if it has another version.
    pub(crate) fn find(global: &Global) -> anyhow::Result<Self> {
        Ok(Self { version_check: Some(VersionCheck::new(global)), ..Self::find_any_version(global)? })
    }

    /// Finds the daemon for the commands that start, stop or examine it, which must work whatever its version is.
    pub(super) fn find_any_version(global: &Global) -> anyhow::Result<Self> {
        if let Some(shared) = global.shared_node() {
            return Self::of_system(shared);
        }
        let data = global.data_dir();
        let fallback = global.fallback_api();
        let base = match global.api().or(fallback.as_deref()) {
            Some(api) if api.contains("://") => api.trim_end_matches('/').to_owned(),
            Some(api) => format!("http://{api}"),
            None => data.read_api_address()?.ok_or_else(|| {
                let start = super::system_node::start_command(global);
                if global.means_system() {
                    return NoDaemon(format!("the system's node is stopped: start it with `{start}`"));
                }
                let dir = data.path().display();
                let user = std::env::var("SUDO_USER").ok().filter(|_| !data.has_node().unwrap_or(true));
                if let Some(user) = user {
                    return NoDaemon(format!(
                        "the user root has no node in {dir}: leave out `sudo` to use the node owned by {user}"
                    ));
                }
                NoDaemon(format!(
                    "no daemon is running on {dir}: start one with `{start}`, or choose another --data-dir"
                ))
            })?,
        };
        let base = Url::parse(&base)
            .ok()
            .filter(Url::has_host)
            .with_context(|| format!("{base} is not a valid daemon address"))?;
        let token = match own_token() {
            Some(token) => token,
            None => data.token()?.to_string(),
        };
        Self::new(base, token, false)
    }

    /// Connects to the daemon of a data directory with the node's own token, whatever the options and variables say.
    pub(super) fn of_owner(data: &DataDir) -> Option<Self> {
        let base = Url::parse(&data.read_api_address().ok()??).ok().filter(Url::has_host)?;
        Self::new(base, data.token().ok()?.to_string(), false).ok()
    }

    pub(super) fn address(&self) -> &str {
        self.base.as_str().trim_end_matches('/')
    }

    fn new(base: Url, token: String, is_shared: bool) -> anyhow::Result<Self> {
        // Use no proxy from the environment: it would receive the token, and could not reach this machine anyway.
        let http = reqwest::Client::builder().no_proxy().connect_timeout(Duration::from_secs(5)).build()?;
        Ok(Self { http, base, token, is_shared, version_check: None })
    }

    /// Finds the system's node, which members of its group may use.
    fn of_system(folder: &Path) -> anyhow::Result<Self> {
        let read = |name| {
            let join = "join the node's group with `sudo adduser $USER tombolo`, and log in again";
            fs::read_to_string(folder.join(name))
                .with_context(|| format!("this user doesn't have permission to use the system's node; {join}"))
        };
        let base = Url::parse(read(system::ADDRESS)?.trim())?;
        match own_token() {
            Some(token) => Self::new(base, token, false),
            None => Self::new(base, read(system::TOKEN)?.trim().to_owned(), true),
        }
    }

    /// Sends a GET request.
    pub(crate) async fn get(&self, path: impl Into<ApiPath>) -> anyhow::Result<Value> {
        tokio::select! {
            response = self.send(self.request(Method::GET, path)) => response,
            () = stay_awake(READ_TIMEOUT) => Err(Unresponsive(READ_TIMEOUT).into()),
        }
    }

    /// Sends a GET request and reads the response into its type of the API's schema.
    pub(crate) async fn read<T: DeserializeOwned>(&self, path: impl Into<ApiPath>) -> anyhow::Result<T> {
        response::read(&self.get(path).await?)
    }

    /// Sends a POST request with a JSON body.
    pub(crate) async fn post(&self, path: impl Into<ApiPath>, body: &impl Serialize) -> anyhow::Result<Value> {
        self.send(self.request(Method::POST, path).json(body)).await
    }

    /// Sends a POST request with an empty body, for calls whose path says everything.
    pub(crate) async fn post_empty(&self, path: impl Into<ApiPath>) -> anyhow::Result<Value> {
        self.post(path, &json!({})).await
    }

    /// Sends a PUT request with a JSON body.
    pub(crate) async fn put(&self, path: impl Into<ApiPath>, body: &impl Serialize) -> anyhow::Result<Value> {
        self.send(self.request(Method::PUT, path).json(body)).await
    }

    /// Sends a DELETE request.
    pub(crate) async fn delete(&self, path: impl Into<ApiPath>) -> anyhow::Result<Value> {
        self.send(self.request(Method::DELETE, path)).await
    }

    /// Sends a POST request with raw bytes.
    pub(crate) async fn upload(&self, path: impl Into<ApiPath>, bytes: Vec<u8>) -> anyhow::Result<Value> {
        self.send(self.request(Method::POST, path).body(bytes)).await
    }

    /// Sends a POST request with the bytes of a file.
    pub(crate) async fn upload_file(&self, path: impl Into<ApiPath>, file: &Path) -> anyhow::Result<Value> {
        let cannot = || format!("cannot read {}", file.display());
        let open = tokio::fs::File::open(file).await.with_context(cannot)?;
        let length = open.metadata().await.with_context(cannot)?.len();
        let bar = terminal::transfer(&file.display().to_string(), length);
        let chunks = stream::try_unfold((open, bar.clone()), async |(mut open, bar)| {
            let mut chunk = vec![0; CHUNK];
            let count = open.read(&mut chunk).await?;
            chunk.truncate(count);
            bar.inc(count as u64);
            Ok::<_, std::io::Error>((count > 0).then_some((chunk, (open, bar))))
        });
        let mut request = self.request(Method::POST, path).body(Body::wrap_stream(chunks));
        // The daemon makes room for that much. Files of /proc have the length 0, although they have content.
        if length > 0 {
            request = request.header(reqwest::header::CONTENT_LENGTH, length);
        }
        let response = self.send(request).await;
        bar.finish_and_clear();
        response
    }

    /// Sends a POST request with bytes that are still being made.
    pub(crate) async fn upload_pieces(
        &self,
        path: impl Into<ApiPath>,
        pieces: impl Stream<Item = Vec<u8>> + Send + 'static,
    ) -> anyhow::Result<Value> {
        self.send(self.request(Method::POST, path).body(Body::wrap_stream(pieces.map(Ok::<_, std::io::Error>)))).await
    }

    /// Sends a GET request whose response is bytes.
    async fn open(&self, path: impl Into<ApiPath>) -> anyhow::Result<reqwest::Response> {
        self.accepted(self.request(Method::GET, path)).await
    }

    /// Sends a GET request with the headers of an upgrade, and returns the connection.
    pub(crate) async fn upgrade(
        &self,
        path: ApiPath,
        headers: impl IntoIterator<Item = (&'static str, String)>,
    ) -> anyhow::Result<reqwest::Upgraded> {
        // Such a request starts a program.
        self.check_version().await?;
        let request = self.request(Method::GET, path);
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
    pub(crate) async fn reader(&self, path: impl Into<ApiPath>) -> anyhow::Result<BlockingBody> {
        Ok(BlockingBody { client: self.clone(), response: self.open(path).await?, piece: Cursor::default() })
    }

    /// Sends a GET request whose response is text.
    pub(crate) async fn text(&self, path: impl Into<ApiPath>) -> anyhow::Result<String> {
        let request = self.request(Method::GET, path);
        let response = self.exchange(request).await?;
        Ok(response.error_for_status()?.text().await?)
    }

    /// Writes the response to a GET request to a file.
    pub(crate) async fn download(&self, path: impl Into<ApiPath>, file: &Path) -> anyhow::Result<()> {
        let mut response = self.open(path).await?;
        let cannot = || format!("cannot write {}", file.display());
        // An older file stays until the new one is whole.
        let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let part = tempfile::NamedTempFile::new_in(folder).with_context(cannot)?;
        let mut target = tokio::fs::File::from_std(part.reopen().with_context(cannot)?);
        let bar = terminal::transfer(&file.display().to_string(), response.content_length().unwrap_or_default());
        while let Some(bytes) =
            self.unless_hung(response.chunk()).await?.context("the daemon's response was cut off")?
        {
            target.write_all(&bytes).await.with_context(cannot)?;
            bar.inc(bytes.len() as u64);
        }
        bar.finish_and_clear();
        target.sync_all().await.with_context(cannot)?;
        // Temporary files are private, and this one is like any other.
        let mode = fs::metadata(file).map_or(0o644, |old| old.permissions().mode());
        fs::set_permissions(part.path(), fs::Permissions::from_mode(mode)).with_context(cannot)?;
        part.persist(file).map(drop).with_context(cannot)
    }

    /// Returns whether the daemon has something at a path.
    pub(crate) async fn has(&self, path: impl Into<ApiPath>) -> anyhow::Result<bool> {
        let request = self.request(Method::HEAD, path);
        let response = self.exchange(request).await?;
        Ok(response.status().is_success())
    }

    /// Fails if the daemon has another version. Only asks it if no response has told that yet.
    pub(super) async fn check_version(&self) -> anyhow::Result<()> {
        match self.version_check.as_ref().filter(|_| VersionCheck::is_due()) {
            Some(check) => Ok(check.apply(&self.execute(self.request(Method::GET, "/healthz")).await?)?),
            None => Ok(()),
        }
    }

    /// Learns the names of nodes, for tables and stories. Supernodes of partners are called like their domain.
    pub(crate) async fn learn_names(&self) {
        let (own, partners) = tokio::join!(self.read("/v1/domain/names"), self.read::<Vec<Partner>>("/v1/partners"));
        names::set(with_partners(own.unwrap_or_default(), partners.unwrap_or_default()));
    }

    /// Returns the address of the dashboard, with a fragment that only the browser sees.
    pub(crate) fn link(&self, fragment: &str) -> String {
        format!("{}#{fragment}", self.base)
    }

    /// Returns the port of the API.
    pub(crate) fn port(&self) -> u16 {
        self.base.port_or_known_default().unwrap_or_default()
    }

    fn request(&self, method: Method, path: impl Into<ApiPath>) -> RequestBuilder {
        self.http.request(method, path.into().to_url(&self.base)).bearer_auth(&self.token)
    }

    fn unless_hung<T>(&self, step: impl Future<Output = T>) -> impl Future<Output = Result<T, Unresponsive>> {
        Box::pin(async move {
            tokio::select! {
                result = step => Ok(result),
                hung = until_hung(|| self.request(Method::GET, "/v1/daemon")) => Err(hung),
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
        if self.is_shared && status == StatusCode::FORBIDDEN {
            // `shell-words` would leave a pattern such as `{a,b}` for the shell to expand.
            let words: Vec<_> = std::env::args().skip(1).map(|word| worker::command::quoted(&word)).collect();
            anyhow::bail!("only the owner of the system's node may do this: run `sudo tombolo {}`", words.join(" "));
        }
        Err(ApiError::read(status, &value).into())
    }
}
