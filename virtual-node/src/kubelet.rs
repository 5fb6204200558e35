//! The HTTPS endpoint of virtual nodes: answers the API server as a kubelet does.
//!
//! The API server upgrades connections for commands and ports. Its client and the provider's cluster understand the bytes that
//! follow. This endpoint speaks neither SPDY nor WebSocket: it passes on the headers, and then the bytes.
//!
//! | file | purpose |
//! |---|---|
//! | `kubelet/access.rs` | the rights of callers |
//! | `kubelet/calls.rs` | from a path to a call |
//! | `kubelet/certificate.rs` | the endpoint's certificate |
//! | `kubelet/metrics.rs` | the usage of all pods |

mod access;
mod calls;
mod certificate;
mod metrics;

use std::{convert::Infallible, io, net::IpAddr, sync::Arc, time::Duration};

use futures::TryStreamExt as _;
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Request, Response, StatusCode,
    body::{Bytes, Frame, Incoming},
    header::{CONTENT_TYPE, HeaderName, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use kube::Client;
use kubernetes::Stream;
use places::{ListenerPlaces, Patience, Seated};
use rear_proto::pod::{PodAction, PodAnswer, Upgrade};
use tokio::{
    net::TcpListener,
    sync::watch,
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;
use tokio_util::io::ReaderStream;

use self::access::{Authorities, Caller, check};
use self::calls::{Called, called};
use self::certificate::Certificate;
pub(crate) use self::metrics::CpuTimes;
use crate::{Context, objects::has_ended, remote_pods::RemotePod};

/// The most connections at a time.
const CONNECTIONS: usize = 512;
/// When a connection gives way to another from its own address, if all places are taken. Logs and terminals are silent for long.
const PATIENCE: Patience = Patience { first: Duration::from_secs(1), later: Duration::from_secs(300) };
/// How long a connection may be without a request. The API server closes its own idle ones sooner.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the output of a pod that has ended may take to arrive.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the authorities of client certificates are read again: clusters replace them.
const AUTHORITY_INTERVAL: Duration = Duration::from_secs(600);
/// Time limit of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

type Body = UnsyncBoxBody<Bytes, io::Error>;

/// The endpoint, which listens already.
pub(crate) struct Kubelet {
    listener: TcpListener,
    port: u16,
    authorities: Authorities,
    acceptor: watch::Sender<TlsAcceptor>,
    certificate: Arc<Certificate>,
}

impl Kubelet {
    /// Listens on a port of an address, or on a free one if it is taken.
    pub(crate) async fn listen(client: &Client, address: IpAddr, port: u16) -> io::Result<Self> {
        let listener = match TcpListener::bind((address, port)).await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                tracing::warn!(
                    port,
                    "the kubelet port of virtual nodes is already in use, so the virtual nodes listen on another port, \
                     which firewalls may block"
                );
                TcpListener::bind((address, 0)).await?
            }
            result => result?,
        };
        let port = listener.local_addr()?.port();
        let authorities = Authorities::read_first(client).await;
        let certificate = Certificate::new(address)?;
        let acceptor = watch::Sender::new(acceptor(&certificate, &authorities)?);
        Ok(Self { listener, port, authorities, acceptor, certificate })
    }

    pub(crate) const fn port(&self) -> u16 {
        self.port
    }

    /// Serves for ever.
    pub(crate) async fn serve(self, context: Arc<Context>) {
        let client = context.client.clone();
        tokio::join!(self.certificate.renew(&client), self.follow_authorities(&client), self.accept(context));
    }

    /// Accepts the certificates of new authorities, for ever.
    async fn follow_authorities(&self, client: &Client) {
        let mut known = self.authorities.clone();
        loop {
            sleep(AUTHORITY_INTERVAL).await;
            let read = Authorities::read(client).await;
            let Some(new) = read.ok().filter(|new| *new != known) else { continue };
            match acceptor(&self.certificate, &new) {
                Ok(acceptor) => drop(self.acceptor.send_replace(acceptor)),
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "the cluster has a new certificate authority, which can't be loaded: `kubectl logs` and `kubectl exec` may fail \
                         for pods on virtual nodes"
                    )
                }
            }
            known = new;
        }
    }

    async fn accept(&self, context: Arc<Context>) {
        let places = ListenerPlaces::new(CONNECTIONS, PATIENCE);
        loop {
            let (stream, from) = match self.listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::debug!(%error, "cannot accept a connection from the API server");
                    sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let Some(place) = places.enter(from.ip()).await else { continue };
            let stream = Seated::new(stream, place);
            let acceptor = self.acceptor.borrow().clone();
            let context = Arc::clone(&context);
            tokio::spawn(async move {
                let Ok(Ok(stream)) = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await else { return };
                let caller = Arc::new(Caller::of(stream.get_ref().1));
                let answering = service_fn(move |request| {
                    let context = Arc::clone(&context);
                    let caller = Arc::clone(&caller);
                    async move { Ok::<_, Infallible>(answer(&context, &caller, request).await) }
                });
                let mut http = http1::Builder::new();
                http.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT);
                let serving = http.serve_connection(TokioIo::new(stream), answering).with_upgrades();
                if let Err(error) = serving.await {
                    tracing::debug!(%error, "a connection from the API server failed");
                }
            });
        }
    }
}

fn acceptor(certificate: &Arc<Certificate>, authorities: &Authorities) -> io::Result<TlsAcceptor> {
    Ok(TlsAcceptor::from(Arc::new(certificate.config(authorities.roots())?)))
}

async fn answer(context: &Context, caller: &Caller, request: Request<Incoming>) -> Response<Body> {
    let path = request.uri().path();
    let node = path.strip_prefix("/metrics/resource/");
    let is_usage = node.is_some() || path == "/metrics/resource";
    if is_usage || matches!(path, "/metrics" | "/metrics/cadvisor" | "/metrics/probes") {
        return match check(&context.client, caller, &request, ("metrics", "")).await {
            // Monitoring reads the other paths of each kubelet, too, and reports one that doesn't have them.
            Ok(()) if !is_usage => measured(String::new()),
            Ok(()) => measured(metrics::read(context, node).await),
            Err((status, why)) => text(status, why),
        };
    }
    let Called { namespace, pod, call } = match called(&request) {
        Ok(Some(called)) => called,
        Ok(None) => return text(StatusCode::NOT_FOUND, "virtual nodes don't support this path"),
        Err(why) => return text(StatusCode::BAD_REQUEST, why),
    };
    let remote = context.pods.find(&namespace, &pod);
    let node = remote.as_ref().and_then(|remote| remote.pod.spec.as_ref()?.node_name.clone()).unwrap_or_default();
    if let Err((status, why)) = check(&context.client, caller, &request, ("proxy", &node)).await {
        return text(status, why);
    }
    let Some(remote) = remote else { return text(StatusCode::NOT_FOUND, format!("pod '{pod}' isn't running yet")) };
    // The provider keeps nothing of a pod that has ended.
    if let PodAction::Logs { lines, .. } = &call.action
        && has_ended(&remote.pod)
    {
        return match timeout(LOG_TIMEOUT, last_lines(context, &remote)).await {
            Ok(known) => {
                let wanted = lines.tail.and_then(|tail| usize::try_from(tail).ok()).unwrap_or(known.len());
                let known = &known[known.len().saturating_sub(wanted)..];
                text(StatusCode::OK, known.iter().map(|line| format!("{line}\n")).collect::<String>())
            }
            Err(_) => text(StatusCode::NOT_FOUND, "the logs of this pod are no longer available"),
        };
    }
    match context.pool.call(remote.contract, &remote.id.workload(), call).await {
        Ok((answer, stream)) => joined(request, &answer, stream),
        Err(refusal) => text(StatusCode::BAD_GATEWAY, refusal.text()),
    }
}

/// Waits for the output of a pod that has ended.
async fn last_lines(context: &Context, remote: &RemotePod) -> Vec<String> {
    let mut changes = context.pool.changes();
    loop {
        changes.mark_unchanged();
        match context.pool.last_lines(remote.id.0).await {
            Some(lines) => return lines,
            None => drop(changes.changed().await),
        }
    }
}

/// Returns the provider's answer, and joins the bytes that follow.
fn joined(request: Request<Incoming>, answer: &PodAnswer, mut stream: Box<dyn Stream>) -> Response<Body> {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::BAD_GATEWAY);
    if status != StatusCode::SWITCHING_PROTOCOLS {
        let frames = ReaderStream::new(stream).map_ok(Frame::data);
        let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
        *response.status_mut() = status;
        return response;
    }
    let mut response = text(status, "");
    for (name, value) in answer.headers.iter().filter(|(name, _)| Upgrade::HEADERS.contains(&name.as_str())) {
        if let (Ok(name), Ok(value)) = (name.parse::<HeaderName>(), HeaderValue::from_str(value)) {
            response.headers_mut().append(name, value);
        }
    }
    tokio::spawn(async move {
        let copying = async {
            let upgraded = hyper::upgrade::on(request).await.map_err(io::Error::other)?;
            proxying::forward(&mut TokioIo::new(upgraded), &mut stream).await
        };
        if let Err(error) = copying.await {
            tracing::debug!(%error, "a connection to a remote pod ended");
        }
    });
    response
}

/// Returns metrics. Prometheus refuses any without a type.
fn measured(metrics: String) -> Response<Body> {
    let mut response = text(StatusCode::OK, metrics);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"));
    response
}

fn text(status: StatusCode, text: impl Into<String>) -> Response<Body> {
    let body = Full::new(Bytes::from(text.into())).map_err(|never: Infallible| match never {});
    let mut response = Response::new(body.boxed_unsync());
    *response.status_mut() = status;
    response
}
