//! Downloads the configuration of an image, as the OCI distribution specification describes it.
//!
//! A borrower chooses the registry, and the crate `oci-client` would read its responses without any limit on their size.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::LazyLock;
use std::time::Duration;

use base64::Engine as _;
use driver::Stream;
use driver::image::{DEFAULT_REGISTRY, Login, registry_of};
use driver::tls::TlsClient;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, HOST, HeaderName, LOCATION, USER_AGENT, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;

use super::known;

/// The media types of manifests and of their lists.
const MANIFESTS: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";
/// The header with the digest of a manifest.
const DIGEST: HeaderName = HeaderName::from_static("docker-content-digest");
/// The largest document, as registries limit manifests.
const MAX_DOCUMENT: usize = 4 << 20;
/// Registries redirect once or twice, to the storage of their files.
const MAX_REDIRECTS: usize = 5;
/// A firewall that drops the node's connections delays each start of a pod by this time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

static TLS: LazyLock<TlsClient> = LazyLock::new(TlsClient::default);

/// Why there is no configuration.
#[derive(Debug)]
pub(super) enum Failure {
    /// The registry is overloaded or failing.
    Passing(String),
    /// This node can't reach the registry, or the registry doesn't give it the image.
    Lasting(String),
    /// The registry permits no more pulls for now.
    Limited,
}

/// A manifest, or a list of them.
#[derive(Deserialize)]
struct Manifest {
    config: Option<Descriptor>,
    #[serde(default)]
    manifests: Vec<Descriptor>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
}

#[derive(Deserialize)]
struct Platform {
    os: String,
    architecture: String,
}

#[derive(Deserialize)]
struct Token {
    token: Option<String>,
    access_token: Option<String>,
}

/// Requests about one repository, with one login.
struct Repository<'a> {
    name: &'a ImageName<'a>,
    scheme: &'a str,
    login: Option<Login>,
    authorisation: Option<String>,
}

impl Failure {
    pub(super) fn passing(error: impl Display) -> Self {
        Self::Passing(error.to_string())
    }

    pub(super) fn lasting(error: impl Display) -> Self {
        Self::Lasting(error.to_string())
    }
}

/// Returns the configuration file of an image for an architecture, or for any if that is empty.
pub(super) async fn config(reference: &str, architecture: &str, logins: Vec<Login>) -> Result<Vec<u8>, Failure> {
    let name = &ImageName::parse(reference);
    // The last attempts have no login: an expired one must not block a public image, and none may travel without TLS.
    let secure = logins.into_iter().map(Some).chain([None]).map(|login| ("https", login));
    let mut result = Err(Failure::lasting("no attempt"));
    for (scheme, login) in secure.chain(is_local(name.host).then_some(("http", None))) {
        result = Repository { name, scheme, login, authorisation: None }.config(architecture).await;
        if !matches!(result, Err(Failure::Lasting(_))) {
            break;
        }
    }
    result
}

/// Returns whether a registry has no public name, so that it may well lack a certificate.
fn is_local(host: &str) -> bool {
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    let last = name.rsplit_once('.').map(|(_, last)| last);
    name.parse::<IpAddr>().is_ok() || last.is_none_or(|last| matches!(last, "local" | "localhost" | "internal" | "svc"))
}

impl Repository<'_> {
    /// Asks for the image's digest, which doesn't count as a pull, and shows that this login may read the image.
    async fn config(&mut self, architecture: &str) -> Result<Vec<u8>, Failure> {
        let ImageName { host, repository, version } = self.name;
        let response = self.request(Method::HEAD, &format!("manifests/{version}")).await?;
        let digest = header(&response, DIGEST);
        let config = if response.status() == StatusCode::OK && !digest.is_empty() {
            let key = format!("{host}/{repository}@{digest} {architecture}");
            known::get_or(key, self.download(digest, architecture)).await?
        } else {
            self.download(version, architecture).await?
        };
        Ok(config.into())
    }

    async fn download(&mut self, version: &str, architecture: &str) -> Result<Bytes, Failure> {
        let mut manifest = self.manifest(version).await?;
        let fits = |platform: &Platform| {
            platform.os == "linux" && (architecture.is_empty() || platform.architecture == architecture)
        };
        if let Some(listed) = manifest.manifests.iter().find(|manifest| manifest.platform.as_ref().is_none_or(fits)) {
            manifest = self.manifest(&listed.digest).await?;
        }
        let config = manifest
            .config
            .ok_or_else(|| Failure::lasting("the registry has no version of the image for this platform"))?;
        self.document(&format!("blobs/{}", config.digest)).await
    }

    async fn manifest(&mut self, version: &str) -> Result<Manifest, Failure> {
        serde_json::from_slice(&self.document(&format!("manifests/{version}")).await?).map_err(Failure::lasting)
    }

    async fn document(&mut self, path: &str) -> Result<Bytes, Failure> {
        body(self.request(Method::GET, path).await?)
    }

    async fn request(&mut self, method: Method, path: &str) -> Result<Response<Bytes>, Failure> {
        let url = format!("{}://{}/v2/{}/{path}", self.scheme, self.name.host, self.name.repository);
        let mut response = follow(&method, &url, self.authorisation.as_deref()).await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.authorisation = self.authorise(header(&response, WWW_AUTHENTICATE)).await?;
            response = follow(&method, &url, self.authorisation.as_deref()).await?;
        }
        Ok(response)
    }

    /// Returns the header that meets a challenge.
    async fn authorise(&self, challenge: &str) -> Result<Option<String>, Failure> {
        let Login { username, password, registry_token, .. } = self.login.clone().unwrap_or_default();
        let encoded = |(user, password)| base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
        let basic = username.zip(password).map(|pair| format!("Basic {}", encoded(pair)));
        let parameter = |name: &str| challenge.split_once(&format!("{name}=\""))?.1.split('"').next();
        let Some(realm) = parameter("realm").filter(|_| challenge.to_ascii_lowercase().starts_with("bearer")) else {
            return Ok(basic);
        };
        if let Some(token) = registry_token {
            return Ok(Some(format!("Bearer {token}")));
        }
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("scope", &format!("repository:{}:pull", self.name.repository))
            .extend_pairs(parameter("service").map(|service| ("service", service)))
            .finish();
        let url = format!("{realm}{}{query}", if realm.contains('?') { '&' } else { '?' });
        let response = follow(&Method::GET, &url, basic.as_deref().filter(|_| realm.starts_with("https:"))).await?;
        let issued: Token = serde_json::from_slice(&body(response)?).map_err(Failure::lasting)?;
        Ok(issued.token.or(issued.access_token).map(|token| format!("Bearer {token}")))
    }
}

fn body(response: Response<Bytes>) -> Result<Bytes, Failure> {
    match response.status() {
        StatusCode::OK => Ok(response.into_body()),
        StatusCode::TOO_MANY_REQUESTS => Err(Failure::Limited),
        status if status.is_server_error() => Err(Failure::passing(status)),
        status => Err(Failure::lasting(status)),
    }
}

fn header(response: &Response<Bytes>, name: HeaderName) -> &str {
    response.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Sends a request and follows its redirects. Only the first host gets the authorisation.
async fn follow(method: &Method, url: &str, authorisation: Option<&str>) -> Result<Response<Bytes>, Failure> {
    let first: Uri = url.parse().map_err(Failure::lasting)?;
    let origin = |url: &Uri| format!("{}://{}", url.scheme_str().unwrap_or_default(), authority(url));
    let mut url = first.clone();
    for _ in 0..=MAX_REDIRECTS {
        let response = send(method, &url, authorisation.filter(|_| origin(&url) == origin(&first))).await?;
        if !response.status().is_redirection() {
            return Ok(response);
        }
        let next = header(&response, LOCATION);
        let start = if next.starts_with('/') { origin(&url) } else { String::new() };
        url = format!("{start}{next}").parse().map_err(Failure::lasting)?;
    }
    Err(Failure::lasting("too many redirects"))
}

fn authority(url: &Uri) -> &str {
    url.authority().map_or("", |authority| authority.as_str())
}

async fn send(method: &Method, url: &Uri, authorisation: Option<&str>) -> Result<Response<Bytes>, Failure> {
    let stream = tokio::time::timeout(CONNECT_TIMEOUT, connect(url)).await.map_err(Failure::lasting)?;
    let stream = TokioIo::new(stream.map_err(Failure::lasting)?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(Failure::lasting)?;
    let _connection = AbortOnDropHandle::new(driver::tasks::spawn(connection));
    let mut request = Request::builder()
        .method(method)
        .uri(url.path_and_query().map_or("/", |path| path.as_str()))
        .header(HOST, authority(url))
        .header(ACCEPT, MANIFESTS)
        .header(USER_AGENT, "tombolo");
    if let Some(authorisation) = authorisation {
        request = request.header(AUTHORIZATION, authorisation);
    }
    let request = request.body(Empty::<Bytes>::new()).map_err(Failure::lasting)?;
    let (head, body) = sender.send_request(request).await.map_err(Failure::lasting)?.into_parts();
    let body = Limited::new(body, MAX_DOCUMENT).collect().await.map_err(Failure::passing)?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

async fn connect(url: &Uri) -> std::io::Result<Box<dyn Stream>> {
    let host = url.host().unwrap_or_default();
    let is_plain = url.scheme_str() == Some("http");
    let port = url.port_u16().unwrap_or(if is_plain { 80 } else { 443 });
    let stream = Box::new(TcpStream::connect(format!("{host}:{port}")).await?);
    if is_plain { Ok(stream) } else { TLS.start(host, stream).await }
}

/// The place of an image in its registry.
#[derive(Debug, PartialEq, Eq)]
struct ImageName<'a> {
    /// The host of the registry's API, with its port if it has one.
    host: &'a str,
    repository: String,
    /// Its digest, or else its tag.
    version: &'a str,
}

impl<'a> ImageName<'a> {
    fn parse(reference: &'a str) -> Self {
        let registry = registry_of(reference);
        let rest = reference.strip_prefix(registry).and_then(|rest| rest.strip_prefix('/')).unwrap_or(reference);
        let (name, digest) = rest.split_once('@').map_or((rest, None), |(name, digest)| (name, Some(digest)));
        let (name, tag) = name.split_once(':').unwrap_or((name, "latest"));
        let is_hub = matches!(registry, DEFAULT_REGISTRY | "index.docker.io");
        Self {
            host: if is_hub { "registry-1.docker.io" } else { registry },
            repository: if is_hub && !name.contains('/') { format!("library/{name}") } else { name.to_owned() },
            version: digest.unwrap_or(tag),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::convert::Infallible;
    use std::net::SocketAddr;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use http_body_util::Full;
    use hyper::body::Incoming;
    use hyper::service::service_fn;
    use serde_json::json;
    use tokio::net::TcpListener;

    use super::*;

    /// A registry like Docker Hub: it demands a token, has a list of platforms, and redirects to its files.
    fn respond(host: &str, request: &Request<Incoming>) -> Response<Full<Bytes>> {
        let with = |status, name, value: String| Response::builder().status(status).header(name, value);
        let document = |value: serde_json::Value| (Response::builder(), value.to_string());
        let platform =
            |name| json!({ "digest": format!("sha256:{name}"), "platform": { "os": "linux", "architecture": name } });
        let has_token = request.headers().get(AUTHORIZATION).is_some_and(|header| header == "Bearer t");
        let (head, body) = match &*request.uri().to_string() {
            "/token?scope=repository%3Aweb%3Apull&service=test" => document(json!({ "token": "t" })),
            _ if !has_token => {
                let challenge = format!(r#"Bearer realm="http://{host}/token",service="test""#);
                (with(401, WWW_AUTHENTICATE, challenge), String::new())
            }
            "/v2/web/manifests/1" | "/v2/web/manifests/sha256:list" => {
                let (head, list) = document(json!({ "manifests": [platform("amd64"), platform("arm64")] }));
                (head.header(DIGEST, "sha256:list"), list)
            }
            "/v2/web/manifests/sha256:arm64" => document(json!({ "config": { "digest": "sha256:c" } })),
            "/v2/web/blobs/sha256:c" => (with(307, LOCATION, "/files/c".to_owned()), String::new()),
            "/files/c" => document(json!("for arm64")),
            "/v2/web/manifests/busy" => (Response::builder().status(429), String::new()),
            _ => (Response::builder().status(404), String::new()),
        };
        head.body(body.into()).unwrap()
    }

    /// Starts that registry. Returns its address, and the number of downloads of the list, which count as pulls.
    async fn registry() -> (SocketAddr, Arc<AtomicUsize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let pulls = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&pulls);
        let service = service_fn(move |request: Request<Incoming>| {
            let response = respond(&address.to_string(), &request);
            if request.method() == Method::GET && response.headers().contains_key(DIGEST) {
                counter.fetch_add(1, Ordering::Relaxed);
            }
            async { Ok::<_, Infallible>(response) }
        });
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let builder = hyper::server::conn::http1::Builder::new();
                tokio::spawn(builder.serve_connection(TokioIo::new(stream), service.clone()));
            }
        });
        (address, pulls)
    }

    #[tokio::test]
    async fn the_slots_of_a_job_share_one_pull() {
        let (address, pulls) = registry().await;
        let image = format!("{address}/web:1");
        let slots = (0..64).map(|_| config(&image, "arm64", Vec::new()));
        futures::future::try_join_all(slots).await.unwrap();
        assert_eq!(pulls.load(Ordering::Relaxed), 1);
    }

    #[tokio::test]
    async fn configuration_is_that_of_the_architecture() {
        let (address, _) = registry().await;
        let of =
            async |tag: &str, architecture| config(&format!("{address}/web:{tag}"), architecture, Vec::new()).await;
        assert_eq!(of("1", "arm64").await.unwrap(), br#""for arm64""#);
        assert!(matches!(of("1", "riscv64").await, Err(Failure::Lasting(_))));
        assert!(matches!(of("2", "arm64").await, Err(Failure::Lasting(_))));
        assert!(matches!(of("busy", "arm64").await, Err(Failure::Limited)));
    }

    #[test]
    fn only_registries_without_a_public_name_may_lack_tls() {
        let hosts = ["10.0.0.5:5000", "localhost", "registry.tools.svc", "ghcr.io", "registry.example.org:5000"];
        assert_eq!(hosts.map(is_local), [true, true, true, false, false]);
    }

    #[test]
    fn references_have_the_defaults_of_docker() {
        for (reference, host, repository, version) in [
            ("nginx", "registry-1.docker.io", "library/nginx", "latest"),
            ("docker.io/grafana/loki:3", "registry-1.docker.io", "grafana/loki", "3"),
            ("lan:5000/web:1@sha256:00", "lan:5000", "web", "sha256:00"),
        ] {
            assert_eq!(ImageName::parse(reference), ImageName { host, repository: repository.to_owned(), version });
        }
    }
}
