//! Serves HTTP in this process, with one task for each connection and one instance of the component for each request.
//!
//! ```text
//! connect ── pipe ── connection (hyper) ── request ── instance ── response, streamed back
//!                    at most 256            waits for memory, up to a timeout
//! ```
//!
//! Clients may speak HTTP/1 or HTTP/2 from the first byte on.
//!
//! If an instance fails, its request gets a 500 and the log a line; nothing else is affected. A request that gets no
//! memory in time gets a 503. The first request runs alone, which shows how much memory the next ones need.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::header::{CONNECTION, HOST, HeaderValue, RETRY_AFTER};
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode, Version};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::io::DuplexStream;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use wasmtime::Store;
use wasmtime_wasi_http::WasiHttpView;
use wasmtime_wasi_http::p2::bindings::ProxyPre;
use wasmtime_wasi_http::p2::bindings::http::types::{ErrorCode, Scheme};

use super::guest::{Guest, WorkloadContext, reason};
use super::pipe::{BorrowedStream, Client, ClientEnd, lend, linger, pipe};
use super::ticker::Ticker;
use crate::cpu::Metered;

/// Maximum number of concurrent connections of one workload.
const MAX_CONNECTIONS: usize = 256;
/// Maximum number of connections of one workload that stay open between two requests. Idle connections must leave some for
/// others, so beyond this number a connection closes after its next response.
const MAX_KEPT_ALIVE: usize = 48;
/// How long other requests wait for the end of the first. It may never end: it can be a stream of events.
const FIRST_RUNS_ALONE: Duration = Duration::from_secs(1);
/// Maximum number of concurrent instances of one workload, however small they are.
const MAX_INSTANCES: u32 = 64;
/// Unit of the memory that requests wait for: a WebAssembly page.
const PAGE: u64 = 64 * 1024;
/// How long a client may take to send the head of a request, including the time that the connection is idle before it.
/// Shorter than others wait for a connection, so that an idle one makes room for them.
const HEAD_TIMEOUT: Duration = Duration::from_secs(20);
/// Host for HTTP/1.0 requests without one, since components rely on it.
const DEFAULT_HOST: HeaderValue = HeaderValue::from_static("localhost");
/// How long an instance may run after its response was read or its client has disconnected.
const RUN_AFTER_RESPONSE: Duration = Duration::from_secs(5);

type Answer = UnsyncBoxBody<Bytes, wasmtime_wasi_http::Error>;
type Outcome = Result<Response<Answer>, ErrorCode>;

/// A component that handles HTTP requests.
pub(crate) struct Service {
    id: String,
    setup: Arc<WorkloadContext>,
    program: ProxyPre<Guest>,
    ticker: Arc<Ticker>,
    runtime: Handle,
    connections: Arc<Semaphore>,
    /// Pages that no open request has reserved.
    pages: Arc<Semaphore>,
    total_pages: u32,
    /// Pages to reserve for a request: the most that any request has used so far.
    estimate: AtomicU32,
    has_first: AtomicBool,
    /// Cancelled when `estimate` applies: after the first request, or after `FIRST_RUNS_ALONE`.
    measured: CancellationToken,
    tasks: TaskTracker,
    draining: CancellationToken,
    killed: CancellationToken,
}

impl Service {
    /// Creates a first instance, to check that it starts and to measure its memory. The error is one sentence.
    pub(crate) async fn open(
        setup: Arc<WorkloadContext>,
        program: ProxyPre<Guest>,
        ticker: Arc<Ticker>,
    ) -> Result<Arc<Self>, String> {
        let mut store = setup.store(program.engine(), &ticker).map_err(|error| error.root_cause().to_string())?;
        let made = Metered::new(&setup.account, program.instantiate_async(&mut store)).await;
        made.map_err(|error| reason(&error, &store.data().share))?;
        let first = store.data().share.held();
        let total_pages = u32::try_from(setup.budget.limit() / PAGE).unwrap_or(u32::MAX).max(1);
        let pages = Arc::new(Semaphore::new((total_pages as usize).min(Semaphore::MAX_PERMITS)));
        Ok(Arc::new(Self {
            id: setup.spec.id.clone(),
            setup,
            program,
            ticker,
            runtime: Handle::current(),
            connections: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
            pages,
            total_pages,
            estimate: AtomicU32::new(whole_pages(first)),
            has_first: AtomicBool::new(false),
            measured: CancellationToken::new(),
            tasks: TaskTracker::new(),
            draining: CancellationToken::new(),
            killed: CancellationToken::new(),
        }))
    }

    /// Opens a stream for HTTP/1.1; `None` if there are too many.
    pub(crate) fn connect(self: &Arc<Self>) -> Option<ClientEnd> {
        let permit = Arc::clone(&self.connections).try_acquire_owned().ok()?;
        let (theirs, ours, client) = pipe();
        self.tasks.spawn_on(Arc::clone(self).serve(ours, client, permit), &self.runtime);
        Some(theirs)
    }

    /// Lets open requests finish within `grace`, then ends them; returns when no task is left.
    pub(crate) async fn close(&self, grace: Duration) {
        self.draining.cancel();
        self.tasks.close();
        if tokio::time::timeout(grace, self.tasks.wait()).await.is_err() {
            self.killed.cancel();
            self.tasks.wait().await;
        }
    }

    async fn serve(self: Arc<Self>, stream: DuplexStream, client: Client, _permit: OwnedSemaphorePermit) {
        let (stream, back) = lend(stream);
        tokio::select! {
            biased;
            () = self.killed.cancelled() => return,
            () = client.gone() => return,
            () = self.serve_requests(stream) => {}
        }
        if let Ok(stream) = back.await {
            tokio::select! {
                biased;
                () = self.draining.cancelled() => {}
                () = linger(stream) => {}
            }
        }
    }

    /// Handles the requests of one connection.
    async fn serve_requests(self: &Arc<Self>, stream: BorrowedStream) {
        let service = service_fn(|request| {
            let this = Arc::clone(self);
            async move { Ok::<_, Infallible>(this.respond(request).await) }
        });
        let mut server = auto::Builder::new(TokioExecutor::new());
        server.http1().timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).half_close(true);
        let connection = server.serve_connection(TokioIo::new(stream), service);
        let mut connection = pin!(connection);
        let ended = tokio::select! {
            biased;
            ended = connection.as_mut() => ended,
            () = self.draining.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(id = %self.id, %error, "connection failed");
        }
    }

    async fn respond(self: Arc<Self>, mut request: Request<Incoming>) -> Response<Reply> {
        let is_first_version = request.version() < Version::HTTP_2;
        let mut response = match ensure_host(&mut request) {
            Ok(()) => Arc::clone(&self).run_instance(request).await,
            Err(reason) => plain(StatusCode::BAD_REQUEST, &format!("bad request: {reason}\n")),
        };
        // HTTP/2 has no such header.
        if is_first_version && MAX_CONNECTIONS - self.connections.available_permits() > MAX_KEPT_ALIVE {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    /// Runs an instance for one request.
    async fn run_instance(self: Arc<Self>, request: Request<Incoming>) -> Response<Reply> {
        let measuring = self.measure_or_wait().await;
        let need = self.estimate.load(Ordering::Relaxed).max(self.total_pages.div_ceil(MAX_INSTANCES));
        let need = need.clamp(1, self.total_pages);
        // A client that disconnects ends the wait, since its connection drops this future.
        let memory_timeout = self.setup.memory_timeout;
        let Ok(Ok(pages)) = timeout(memory_timeout, Arc::clone(&self.pages).acquire_many_owned(need)).await else {
            self.setup.logs.note(&format!(
                "a request was rejected: it waited {memory_timeout:?} while other requests used all memory"
            ));
            return busy("the workload has no memory left for another request");
        };
        let (sender, receiver) = oneshot::channel();
        let instance = match self.instance(request, sender) {
            Ok(instance) => instance,
            Err(error) => return plain(StatusCode::BAD_REQUEST, &format!("bad request: {}\n", error.root_cause())),
        };
        let client = CancellationToken::new();
        let reader = client.clone().drop_guard();
        let run = Arc::clone(&self).run(instance, client, pages);
        self.tasks.spawn_on(async move { (run.await, drop(measuring)) }, &self.runtime);
        match receiver.await {
            Ok(Ok(response)) => response.map(|body| Reply { body, _reader: Some(reader) }),
            Ok(Err(code)) => {
                self.setup.logs.note(&format!("a request failed: the workload returned the error {code:?}"));
                failed()
            }
            // The instance ended without a response; `run` has logged the reason.
            Err(_) => failed(),
        }
    }

    /// Returns a guard to the first request, to be dropped at its end. The others wait for that.
    async fn measure_or_wait(&self) -> Option<DropGuard> {
        if !self.has_first.swap(true, Ordering::Relaxed) {
            return Some(self.measured.clone().drop_guard());
        }
        if timeout(FIRST_RUNS_ALONE, self.measured.cancelled()).await.is_err() {
            self.measured.cancel();
        }
        None
    }

    fn instance(&self, request: Request<Incoming>, sender: oneshot::Sender<Outcome>) -> wasmtime::Result<Instance> {
        let mut store = self.setup.store(self.program.engine(), &self.ticker)?;
        let request = store.data_mut().http().new_incoming_request(Scheme::Http, request)?;
        let answered = Arc::new(AtomicU32::new(0));
        let noted = Arc::clone(&answered);
        let out = store.data_mut().http().new_response_outparam_from_callback(move |outcome| {
            noted.store(1, Ordering::Relaxed);
            let _ = sender.send(outcome);
        })?;
        Ok(Instance { store, request, out, answered })
    }

    /// Runs one instance to its end; it has released everything when this returns.
    async fn run(self: Arc<Self>, instance: Instance, client: CancellationToken, _room: OwnedSemaphorePermit) {
        let Instance { mut store, request, out, answered } = instance;
        let handled = Metered::new(&self.setup.account, async {
            let proxy = self.program.instantiate_async(&mut store).await?;
            proxy.wasi_http_incoming_handler().call_handle(&mut store, request, out).await
        });
        let ended = tokio::select! {
            biased;
            () = self.killed.cancelled() => return,
            ended = handled => ended,
            () = async { client.cancelled().await; tokio::time::sleep(RUN_AFTER_RESPONSE).await } => {
                self.setup.logs.note("a request was cancelled: its client has disconnected");
                return;
            }
        };
        let share = &store.data().share;
        self.estimate.fetch_max(whole_pages(share.held()), Ordering::Relaxed);
        match ended {
            Err(error) => self.setup.logs.note(&format!("a request failed: {}", reason(&error, share))),
            Ok(()) if answered.load(Ordering::Relaxed) == 0 => {
                self.setup.logs.note("a request failed: the workload ended without a response");
            }
            Ok(()) => {}
        }
    }
}

/// An instance that is ready to run, with its request.
struct Instance {
    store: Store<Guest>,
    request: wasmtime::component::Resource<wasmtime_wasi_http::p2::types::HostIncomingRequest>,
    out: wasmtime::component::Resource<wasmtime_wasi_http::p2::types::HostResponseOutparam>,
    answered: Arc<AtomicU32>,
}

fn whole_pages(bytes: u64) -> u32 {
    u32::try_from(bytes.div_ceil(PAGE)).unwrap_or(u32::MAX)
}

/// Body of a response; dropping it signals that its reader is gone.
struct Reply {
    body: Answer,
    _reader: Option<DropGuard>,
}

impl Body for Reply {
    type Data = Bytes;
    type Error = wasmtime_wasi_http::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Returns a 500 without details: the workload's owner finds them in the log.
fn failed() -> Response<Reply> {
    plain(StatusCode::INTERNAL_SERVER_ERROR, "the workload failed to respond\n")
}

fn busy(reason: &str) -> Response<Reply> {
    let mut response = plain(StatusCode::SERVICE_UNAVAILABLE, &format!("{reason}; try again later\n"));
    response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    response
}

/// Makes sure that a request has the host that components rely on. HTTP/1.0 doesn't require `Host`; HTTP/1.1 requires
/// exactly one (RFC 9112, section 3.2).
fn ensure_host(request: &mut Request<Incoming>) -> Result<(), &'static str> {
    let hosts = request.headers().get_all(HOST).iter().count();
    match hosts {
        0 if request.version() < Version::HTTP_11 => {
            request.headers_mut().insert(HOST, DEFAULT_HOST);
            Ok(())
        }
        // HTTP/2 has the host in the address.
        0 if request.version() >= Version::HTTP_2 => {
            let host = request.uri().authority().and_then(|host| HeaderValue::from_str(host.as_str()).ok());
            request.headers_mut().insert(HOST, host.unwrap_or(DEFAULT_HOST));
            Ok(())
        }
        0 => Err("HTTP/1.1 requires a Host header"),
        1 => Ok(()),
        _ => Err("more than one Host header"),
    }
}

fn plain(status: StatusCode, text: &str) -> Response<Reply> {
    let body = Full::new(Bytes::copy_from_slice(text.as_bytes())).map_err(|never| match never {}).boxed_unsync();
    let mut response = Response::new(Reply { body, _reader: None });
    *response.status_mut() = status;
    response
}
