//! Outgoing HTTP requests of a guest: to allowed hosts and to other workloads of its intent; others return an error.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use driver::Stream;
use driver::outside::{self, OutsideError};
use driver::tls::TlsClient;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::client::conn::http1;
use hyper::http::uri::{Scheme, Uri};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::sync::Semaphore;
use tokio::time::{Sleep, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use wasmtime_wasi_http::{Error, RequestOptions, Result, WasiBody, WasiHttpHooks};

use crate::hosts::HostPattern;
use crate::neighbours::Neighbours;

/// Default timeout for connecting, and then for the head of the response.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// Default for the longest pause within a response body. Event streams are silent for a long time.
const LONGEST_PAUSE: Duration = Duration::from_secs(600);

/// Maximum number of concurrent connections of one workload to other hosts; each uses a file descriptor of the node.
pub(crate) const MAX_CONNECTIONS: usize = 64;
/// Bytes that a guest may add to a body before they are sent; the host buffers two or three times as much.
pub(crate) const BODY_CHUNK: usize = 64 * 1024;
/// Maximum number of unread bytes of a response, and the largest response head.
const MAX_BUFFERED: usize = 64 * 1024;

/// The outgoing requests of one instance, with the allowed hosts.
pub(crate) struct Outgoing {
    allowed: Vec<HostPattern>,
    dialler: Arc<Dialler>,
}

/// Opens the connections of all instances of a workload.
pub(crate) struct Dialler {
    pub(crate) neighbours: Neighbours,
    pub(crate) tls: Arc<TlsClient>,
    /// Limits the connections of all instances together.
    pub(crate) connections: Arc<Semaphore>,
}

impl Outgoing {
    pub(crate) fn new(allowed: &[String], dialler: Arc<Dialler>) -> Self {
        Self { allowed: allowed.iter().map(|entry| HostPattern::read(entry)).collect(), dialler }
    }

    fn route(&self, uri: &Uri) -> Route {
        let (Some(host), Some(port)) = (uri.host(), port(uri)) else { return Route::Neighbour };
        let mut route = Route::Neighbour;
        for entry in self.allowed.iter().filter(|entry| entry.matches_host(host, port)) {
            if !entry.is_whole_internet() {
                return Route::Outside;
            }
            route = Route::NeighbourOrOutside;
        }
        route
    }
}

/// Where a request may go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Route {
    /// To another workload, because the host isn't allowed.
    Neighbour,
    /// To a host outside of this node, even if a workload has its name.
    Outside,
    /// To the workload with this name, or else outside. `*` also matches the names in a federation's networks, and must not hide them.
    NeighbourOrOutside,
}

/// Returns the port in a URI, or the default port of its scheme.
fn port(uri: &Uri) -> Option<u16> {
    uri.port_u16().or_else(|| match uri.scheme_str() {
        Some("http") => Some(80),
        Some("https") => Some(443),
        _ => None,
    })
}

type Sent = Result<(Response<WasiBody>, Box<dyn Future<Output = Result<()>> + Send>)>;

impl WasiHttpHooks for Outgoing {
    fn send_request(
        &mut self,
        request: Request<WasiBody>,
        options: Option<RequestOptions>,
        _processed: Box<dyn Future<Output = Result<()>> + Send>,
    ) -> Box<dyn Future<Output = Sent> + Send> {
        let route = self.route(request.uri());
        // Another domain could share the name of an allowed host in a network, and get the requests to its other ports.
        if route == Route::Neighbour
            && request.uri().host().is_some_and(|host| self.allowed.iter().any(|entry| entry.names_host(host)))
        {
            return Box::new(async { Err(Error::HttpRequestDenied) });
        }
        let dialler = Arc::clone(&self.dialler);
        Box::new(async move { dialler.send(request, options, route).await })
    }

    fn p2_outgoing_body_chunk_size(&mut self) -> usize {
        BODY_CHUNK
    }
}

impl Dialler {
    async fn send(&self, mut request: Request<WasiBody>, options: Option<RequestOptions>, route: Route) -> Sent {
        let options = options.unwrap_or_default();
        let connecting = options.connect_timeout.unwrap_or(DEFAULT_TIMEOUT);
        let answering = options.first_byte_timeout.unwrap_or(DEFAULT_TIMEOUT);
        let pausing = options.between_bytes_timeout.unwrap_or(LONGEST_PAUSE);
        // A request over the limit waits until another one ends.
        let permit = timeout(connecting, Arc::clone(&self.connections).acquire_owned())
            .await
            .map_err(|_| Error::ConnectionLimitReached)?;
        let permit = permit.map_err(|_| Error::ConnectionLimitReached)?;
        let connected = timeout(connecting, self.connect(request.uri(), route)).await;
        let stream = connected.map_err(|_| Error::ConnectionTimeout)??;
        let (mut sender, connection) =
            http1::Builder::new().max_buf_size(MAX_BUFFERED).handshake(TokioIo::new(stream)).await?;
        // The request line only has the path; the `Host` header names the host. `to_string` adds the `/` that
        // `http://host?a=b` lacks.
        let path = request.uri().path_and_query().map_or_else(|| "/".to_owned(), ToString::to_string);
        *request.uri_mut() = path.parse::<Uri>().map_err(|_| Error::HttpRequestUriInvalid)?;
        let connection = AbortOnDropHandle::new(tokio::spawn(connection));
        let response =
            timeout(answering, sender.send_request(request)).await.map_err(|_| Error::ConnectionReadTimeout)??;
        let response = response.map(|body| TimedBody { body, pausing, pause: None }.boxed_unsync());
        // The holder of the response polls this future, and closes the connection by dropping it.
        let rest = async move {
            let _permit = permit;
            connection.await.map_or(Ok(()), |ended| ended.map_err(Error::from))
        };
        Ok((response, Box::new(rest)))
    }

    async fn connect(&self, uri: &Uri, route: Route) -> Result<Box<dyn Stream>> {
        let (host, port) = uri.host().zip(port(uri)).ok_or(Error::HttpRequestUriInvalid)?;
        let neighbour = if route == Route::Outside { None } else { self.neighbours.open(host, port).await };
        let stream: Box<dyn Stream> = if let Some(opened) = neighbour {
            opened.map_err(Error::Connect)?
        } else if route == Route::Neighbour {
            return Err(Error::HttpRequestDenied);
        } else {
            Box::new(outside::connect(&self.neighbours.id, host, port).await.map_err(|error| match error {
                OutsideError::Unknown => Error::DnsError { rcode: None, info_code: None },
                OutsideError::Private => Error::DestinationIpProhibited,
                OutsideError::Connect(error) => Error::Connect(error),
            })?)
        };
        if uri.scheme() == Some(&Scheme::HTTPS) {
            return self.tls.start(host, stream).await.map_err(|_| Error::TlsProtocolError);
        }
        Ok(stream)
    }
}

/// A body that fails when its server pauses for too long.
struct TimedBody {
    body: Incoming,
    pausing: Duration,
    /// Timer for the current pause.
    pause: Option<Pin<Box<Sleep>>>,
}

impl Body for TimedBody {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>>>> {
        let Self { body, pausing, pause } = &mut *self;
        if let Poll::Ready(frame) = Pin::new(body).poll_frame(cx) {
            *pause = None;
            return Poll::Ready(frame.map(|frame| frame.map_err(Error::from)));
        }
        let pause = pause.get_or_insert_with(|| Box::pin(sleep(*pausing)));
        pause.as_mut().poll(cx).map(|()| Some(Err(Error::ConnectionReadTimeout)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use driver::network::{Name, Names, Network};
    use tokio::sync::watch;

    use super::*;

    #[test]
    fn a_request_without_a_port_goes_to_that_of_its_scheme() {
        let allows = |entry: &str, uri: &str| outgoing(&[entry], 1).route(&uri.parse().unwrap()) != Route::Neighbour;
        assert!(allows("h:80", "http://h/"));
        assert!(allows("h:80", "http://H?a=b"));
        assert!(allows("h:80", "http://h:80/"));
        assert!(allows("h:443", "https://h/"));
        assert!(!allows("h:443", "http://h/"));
        assert!(!allows("h:80", "http://h:8080/"));
        assert!(allows("[::1]:80", "http://[::1]/"));
        assert!(allows("::1", "http://[::1]:8080/"));
        assert!(!allows("example.org", "http://example.org@evil.net/"));
        assert!(!allows("", "http://example.org/"));
    }

    fn outgoing(allowed: &[&str], connections: usize) -> Outgoing {
        let allowed: Vec<_> = allowed.iter().map(ToString::to_string).collect();
        let neighbours = Neighbours::new("web".to_owned(), Arc::new(driver::network::Isolated));
        let connections = Arc::new(Semaphore::new(connections));
        Outgoing::new(&allowed, Arc::new(Dialler { neighbours, tls: Arc::default(), connections }))
    }

    /// A network with the name `example.test`, which refuses connections.
    struct Namesake;

    #[async_trait::async_trait]
    impl Network for Namesake {
        async fn names(&self, _id: &str) -> watch::Receiver<Arc<Names>> {
            let name = Name { forms: vec!["example.test".to_owned()], ports: Vec::new() };
            watch::Sender::new(Arc::new(Names(vec![name]))).subscribe()
        }

        async fn open(&self, _id: &str, _name: &str, _port: u16) -> std::io::Result<Box<dyn Stream>> {
            Err(std::io::ErrorKind::ConnectionRefused.into())
        }
    }

    #[tokio::test]
    async fn no_name_takes_over_another_port_of_an_allowed_host() {
        let neighbours = Neighbours::new("web".to_owned(), Arc::new(Namesake));
        let dialler = Arc::new(Dialler { neighbours, tls: Arc::default(), connections: Arc::new(Semaphore::new(1)) });
        let error = async |allowed: &[String]| {
            sent(&mut Outgoing::new(allowed, Arc::clone(&dialler)), "http://example.test/".to_owned()).await.err()
        };
        assert!(matches!(error(&[]).await, Some(Error::Connect(_))));
        assert!(matches!(error(&["*".to_owned()]).await, Some(Error::Connect(_))), "`*` must not hide the workload");
        assert!(matches!(error(&["example.test:443".to_owned()]).await, Some(Error::HttpRequestDenied)));
    }

    async fn sent(outgoing: &mut Outgoing, uri: String) -> Sent {
        sent_with(outgoing, uri, None).await
    }

    async fn sent_with(outgoing: &mut Outgoing, uri: String, options: Option<RequestOptions>) -> Sent {
        let body =
            http_body_util::Empty::new().map_err(|never: std::convert::Infallible| match never {}).boxed_unsync();
        let request = Request::get(uri).header("host", "web").body(body).unwrap();
        Box::into_pin(outgoing.send_request(request, options, Box::new(async { Ok(()) }))).await
    }

    async fn get(allowed: &[&str], uri: String) -> Result<String> {
        let (response, rest) = sent(&mut outgoing(allowed, 1), uri).await?;
        let rest = tokio::spawn(Box::into_pin(rest));
        let bytes = response.into_body().collect().await?.to_bytes();
        rest.abort();
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    #[tokio::test]
    async fn an_allowed_host_is_reached_and_any_other_is_an_error() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = server.local_addr().unwrap().port();
        let served = tokio::spawn(async move {
            let mut heads = Vec::new();
            for _ in 0..3 {
                let (mut stream, _) = server.accept().await.unwrap();
                let mut head = [0; 256];
                let length = stream.read(&mut head).await.unwrap();
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi").await.unwrap();
                heads.push(String::from_utf8_lossy(&head[..length]).into_owned());
            }
            heads
        });
        let to = |host: &str| format!("http://{host}:{port}/a?b=c");
        assert!(matches!(get(&[], to("127.0.0.1")).await, Err(Error::HttpRequestDenied)));
        assert!(matches!(get(&["example.org"], to("127.0.0.1")).await, Err(Error::HttpRequestDenied)));
        assert!(matches!(get(&["localhost"], to("localhost")).await, Err(Error::DestinationIpProhibited)));
        assert!(matches!(
            get(&["127.0.0.1"], to("127.0.0.1").replace("http", "https")).await,
            Err(Error::TlsProtocolError)
        ));
        assert_eq!(get(&["127.0.0.1"], to("127.0.0.1")).await.unwrap(), "hi");
        assert_eq!(get(&["127.0.0.1"], format!("http://127.0.0.1:{port}?b=c")).await.unwrap(), "hi");
        let heads = served.await.unwrap();
        assert!(heads[1].starts_with("GET /a?b=c HTTP/1.1\r\nhost: web\r\n"), "{heads:?}");
        assert!(heads[2].starts_with("GET /?b=c HTTP/1.1\r\nhost: web\r\n"), "{heads:?}");
    }

    #[tokio::test]
    async fn a_workload_has_so_many_connections_at_once_and_no_more() {
        use tokio::io::AsyncWriteExt;
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri = format!("http://{}/", server.local_addr().unwrap());
        tokio::spawn(async move {
            let mut open = vec![];
            while let Ok((mut stream, _)) = server.accept().await {
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nh").await.unwrap();
                open.push(stream);
            }
        });
        let mut outgoing = outgoing(&["127.0.0.1"], 2);
        let first = sent(&mut outgoing, uri.clone()).await.unwrap();
        let _second = sent(&mut outgoing, uri.clone()).await.unwrap();
        let hurried = RequestOptions { connect_timeout: Some(Duration::from_millis(1)), ..Default::default() };
        let over = sent_with(&mut outgoing, uri.clone(), Some(hurried)).await;
        assert!(matches!(over, Err(Error::ConnectionLimitReached)));
        // A request with enough time waits until another one ends.
        let (third, ()) = tokio::join!(sent(&mut outgoing, uri), async { drop(first) });
        assert!(third.is_ok());
    }

    #[tokio::test]
    async fn a_body_that_stalls_ends_after_the_time_between_bytes() {
        use tokio::io::AsyncWriteExt;
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri = format!("http://{}/", server.local_addr().unwrap());
        let _stalled = tokio::spawn(async move {
            let (mut stream, _) = server.accept().await.unwrap();
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nh").await.unwrap();
            std::future::pending::<()>().await;
        });
        let options = RequestOptions { between_bytes_timeout: Some(Duration::from_millis(10)), ..Default::default() };
        let mut outgoing = outgoing(&["127.0.0.1"], 1);
        let (response, rest) = sent_with(&mut outgoing, uri, Some(options)).await.unwrap();
        let _driven = tokio::spawn(Box::into_pin(rest));
        let mut body = response.into_body();
        assert_eq!(body.frame().await.unwrap().unwrap().into_data().unwrap(), "h");
        assert!(matches!(body.frame().await, Some(Err(Error::ConnectionReadTimeout))));
    }
}
