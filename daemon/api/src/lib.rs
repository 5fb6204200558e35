//! The local HTTP API, for the commands and any other program on this machine that has the token.
//!
//! JSON with camelCase names; a refusal is a problem document (RFC 9457) with the refusal's name in `reason`.
//!
//! `calls.rs` gives each call of `daemon_schema::routes` its handler. The handlers are sorted by subject:
//!
//! | folder | calls about |
//! |---|---|
//! | `submission` | new and changed intents, compose files and manifests |
//! | `workloads` | submitted intents: logs, commands, ports, jobs, volumes, backups and measurements |
//! | `library.rs` | models, images and other files |
//! | `lending` | loans, pools, evictions, and accepting invitations |
//! | `partners` | other domains: partners, zones, subscriptions and federations |
//! | `interconnect` | the same, under the paths of the operators' federation interconnect |
//! | `market` | offers, reservations, contracts, allocations and accounting |
//! | `machines.rs` | the machines that this node can use |
//! | `node` | this node and its domain: status, members, health and the daemon's process |
//! | `callers` | tokens, logins and users |
//! | `lab` | the jobs that a lab's node manages for its members |
//! | `events` | changes that clients wait for |
//!
//! | folder | what the calls share |
//! |---|---|
//! | `access` | the scope that each route needs, and the rights of users |
//! | `tables` | reading the agent's tables, and resolving names |
//! | `supernode.rs`, `labs.rs` | what a member asks its supernode; the names of labs |
//! | `versions.rs` | the nodes whose version can't work with this one |
//! | `answer.rs` | responses, and commands to the agent |
//! | `operation.rs`, `openapi` | the OpenAPI description |
//! | `ui.rs` | the dashboard's files |

mod access;
mod answer;
mod callers;
mod calls;
mod events;
mod interconnect;
mod lab;
mod labs;
mod lending;
mod library;
mod machines;
mod market;
mod node;
mod openapi;
mod operation;
mod partners;
mod submission;
mod supernode;
mod tables;
mod ui;
mod versions;
mod workloads;

use std::{convert::Infallible, path::PathBuf, sync::Arc, time::Duration};

use axum::{
    Router,
    extract::FromRequestParts,
    http::{HeaderValue, request},
    middleware,
    response::Response,
    routing::any,
};
use daemon_channels::{bundles::Bundles, net::Net};
use daemon_host::host::{AgentHandle, NodeStopping};
use daemon_http::{
    partners::address::Gateway,
    problem::{Problem, described},
};
use daemon_library::Library;
use daemon_metrics::Metrics;
use daemon_views::stored_listings::StoredListings;
use kernel::{DomainKey, NodeId};
use orchestrator::intent::{full_name, split_name};
use rear_proto::user::UserName;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use wasm_driver::Cache;

use access::Routes;
use callers::caller;
pub use callers::tokens::Tokens;
pub use daemon_schema as schema;
use events::watched;
pub use lab::following::copy_of;
pub use node::process::ProcessControl;
use submission::survey;
pub use tables::list::part_of_list;
use tables::reader;
use workloads::{
    jobs::task_values,
    measurements::{history, ps, usage},
};

/// How long open requests may continue during shutdown.
const GRACE: Duration = Duration::from_secs(1);

/// Shared state of the handlers, the user who is calling, and the member that has forwarded the call.
#[derive(Clone)]
pub struct State(Arc<Inner>, Option<UserName>, Option<NodeId>);

/// Returns the warning about damaged and missing files, for which it looks at the disk.
pub type Repaired = Arc<dyn Fn() -> Option<federation::Warning> + Send + Sync>;

/// A Kubernetes cluster whose capacity a node sells.
pub trait Cluster: Send + Sync {
    fn status(&self) -> schema::ClusterStatus;

    /// Returns the name of the machine behind an offer.
    fn machine(&self, flavour: &kernel::FlavourId) -> Option<String>;
}

/// The parts of a daemon beside its agent that the API shows.
pub struct Surroundings {
    /// Its listings in sled.
    pub listings: StoredListings,
    /// Its metrics.
    pub metrics: Metrics,
    /// Its connections to other nodes.
    pub net: Net,
    /// Its streams to other nodes.
    pub tunnels: daemon_channels::tunnel::Tunnels,
    /// Its drivers.
    pub backends: Arc<daemon_channels::backends::Backends>,
    /// The results of its jobs.
    pub jobs: daemon_jobs::Jobs,
    /// The ports that its user has opened to other machines.
    pub public_ports: daemon_channels::expose::PublicPorts,
    /// The local ports of its workloads.
    pub expose: daemon_channels::expose::Expose,
    /// The backups of its applications' volumes.
    pub backups: Arc<daemon_volumes::Backups>,
    /// Its data directory.
    pub data: PathBuf,
    /// The repairs of that directory.
    pub repaired: Repaired,
    /// The warning that its command for notifications keeps failing.
    pub unsent_notifications: tokio::sync::watch::Receiver<Option<federation::Warning>>,
    /// The cluster that it offers.
    pub cluster: Option<Arc<dyn Cluster>>,
    /// The path of its program, where a later version may be by now.
    pub program: PathBuf,
    /// Stops or restarts its process.
    pub control: ProcessControl,
}

/// The parts of a node that the handlers use.
pub struct Parts {
    pub agent: AgentHandle,
    pub cache: Arc<Cache>,
    pub bundles: Arc<Bundles>,
    pub id: NodeId,
    pub domain: DomainKey,
    /// The number of the node's run.
    pub starts: u32,
    /// Callers must send one of these.
    pub tokens: Tokens,
    /// The maximum size of a component in bytes.
    pub max_module: usize,
    pub stop: CancellationToken,
    pub gateway: Option<Gateway>,
    pub library: Option<Library>,
    pub lab: daemon_files::config::Lab,
    pub surroundings: Option<Surroundings>,
}

impl Parts {
    /// Returns the parts of a node without a machine around it, which accepts no components.
    pub fn bare(agent: AgentHandle, cache: Arc<Cache>, bundles: Arc<Bundles>, tokens: Tokens) -> Self {
        let id = NodeId([1; 32]);
        let domain = DomainKey([2; 32]);
        let stop = CancellationToken::new();
        let gateway = None;
        let library = None;
        let surroundings = None;
        Self {
            agent,
            cache,
            bundles,
            id,
            domain,
            starts: 1,
            tokens,
            max_module: 0,
            stop,
            gateway,
            library,
            lab: daemon_files::config::Lab::default(),
            surroundings,
        }
    }
}

struct Inner {
    parts: Parts,
    seen: events::ChangeLog,
    versions: watched::Versions,
    reader: reader::Reader,
    history: parking_lot::Mutex<history::History>,
    meter: ps::Meter,
    /// Signals that a call to the lab's node has failed, so that its follower looks again.
    lab_failed: tokio::sync::Notify,
    task_values: task_values::Cache,
    /// Held while an application or a job finds its name.
    applying: tokio::sync::Mutex<()>,
    /// Held while `tombolo doctor` runs, so that callers start one process at a time.
    checking: tokio::sync::Mutex<()>,
}

impl std::ops::Deref for Inner {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.parts
    }
}

impl FromRequestParts<Self> for State {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut request::Parts, state: &Self) -> Result<Self, Infallible> {
        let caller = parts.extensions.get::<caller::Caller>();
        Ok(Self(Arc::clone(&state.0), caller.and_then(|caller| caller.user), caller.and_then(|caller| caller.member)))
    }
}

impl State {
    /// Creates the state, and starts the task that reads tables.
    pub fn new(parts: Parts) -> Self {
        let seen = events::ChangeLog::new(rand::random());
        let listings = parts.surroundings.as_ref().map(|around| around.listings.clone());
        let reader = reader::Reader::start(&parts.agent, listings);
        Self(
            Arc::new(Inner {
                parts,
                seen,
                versions: watched::Versions::default(),
                reader,
                history: parking_lot::Mutex::default(),
                meter: ps::Meter::default(),
                lab_failed: tokio::sync::Notify::new(),
                task_values: task_values::Cache::default(),
                applying: tokio::sync::Mutex::default(),
                checking: tokio::sync::Mutex::default(),
            }),
            None,
            None,
        )
    }

    /// Returns the user of the request's token.
    const fn user(&self) -> Option<UserName> {
        self.1
    }

    /// Returns whether a member's daemon has forwarded the call.
    const fn is_from_member(&self) -> bool {
        self.2.is_some()
    }

    /// Returns whether the caller may see and change what belongs to `owner`.
    fn has_access(&self, owner: Option<UserName>) -> bool {
        self.user().is_none() || self.user() == owner
    }

    /// Returns whether a caller's token, or its membership, is still valid.
    async fn is_valid(&self, caller: &caller::Caller) -> bool {
        let Some(node) = caller.member else { return self.0.tokens.is_valid(caller) };
        let user = self.0.agent.read(move |managers, now| managers.federation.invited_user(&node, now)).await;
        user.is_ok_and(|user| user == caller.user)
    }

    /// Waits until a caller's token is revoked or expires, or until its membership ends.
    async fn ended(&self, caller: &caller::Caller) {
        while self.is_valid(caller).await {
            tokio::time::sleep(callers::tokens::CHECK_INTERVAL).await;
        }
    }

    /// Returns the full name that the caller means by `NAME` or `NAME@USER`.
    fn full_name(&self, text: &str) -> String {
        let (name, user) = split_name(text);
        full_name(name, user.or(self.user()))
    }

    /// Removes the caller's own user from a full name.
    fn short_name<'a>(&self, full_name: &'a str) -> &'a str {
        let (name, user) = split_name(full_name);
        if user == self.user() { name } else { full_name }
    }

    /// Returns the warning about damaged and missing files.
    async fn repaired(&self) -> Option<federation::Warning> {
        let look = Arc::clone(&self.0.surroundings.as_ref()?.repaired);
        tokio::task::spawn_blocking(move || look()).await.ok()?
    }

    /// Returns the library.
    ///
    /// # Errors
    /// If this node has none.
    fn library(&self) -> Result<&Library, Problem> {
        self.0.library.as_ref().ok_or_else(|| Problem::not_found("this node has no library"))
    }
}

/// Serves until stopped.
pub async fn serve(listener: TcpListener, state: State, stop: CancellationToken) {
    let watching = tokio::spawn(events::follow(state.clone()));
    let measuring = tokio::spawn(usage::follow(state.clone()));
    let surveying = tokio::spawn(survey::follow(state.clone()));
    let following_lab = tokio::spawn(lab::following::follow(state.clone()));
    let router = router(state.clone());
    let serving_members = tokio::spawn(lab::serving::serve(state, router.clone()));
    // Served as it is, a router would copy all its routes for each connection.
    let router = router.into_make_service();
    let ended = stop.clone();
    let listener = daemon_http::listener::Bounded::new(listener);
    let serving = axum::serve(listener, router).with_graceful_shutdown(async move { ended.cancelled().await });
    tokio::select! {
        result = serving => if let Err(error) = result {
            tracing::error!(%error, "the local API stopped");
        },
        () = async { stop.cancelled().await; tokio::time::sleep(GRACE).await } => {}
    }
    watching.abort();
    measuring.abort();
    surveying.abort();
    following_lab.abort();
    serving_members.abort();
}

/// Serves only the metrics, until stopped.
pub async fn serve_metrics(listener: TcpListener, state: State, stop: CancellationToken) {
    let router = Routes::new().add(&schema::routes::CALLS.metrics, node::metrics).into_router();
    let router = router.layer(middleware::from_fn_with_state(state.clone(), access::authorise));
    let router = router.fallback(unknown).layer(middleware::map_response(described)).with_state(state);
    tokio::select! {
        result = axum::serve(daemon_http::listener::Bounded::new(listener), router) => if let Err(error) = result {
            tracing::error!(%error, "the metrics server stopped");
        },
        () = stop.cancelled() => {}
    }
}

fn router(state: State) -> Router {
    let guarded = calls::guarded(state.0.max_module).into_router();
    let guarded = guarded.layer(middleware::from_fn_with_state(state.clone(), watched::record_reads));
    let guarded = guarded.layer(middleware::from_fn_with_state(state.clone(), lab::forwarding::route));
    let guarded = guarded.route(&format!("{}/{{*path}}", schema::LAB_PREFIX), any(lab::forwarding::call));
    let guarded = guarded.layer(middleware::from_fn_with_state(state.clone(), access::authorise));
    guarded
        .merge(calls::public().into_router())
        .merge(ui::router())
        .fallback(unknown)
        .layer(middleware::map_response(described))
        .layer(middleware::map_response_with_state(state.clone(), blame_shutdown))
        .layer(middleware::map_response(add_version))
        .with_state(state)
}

/// A shutdown can make any step of a request fail. Clients need the real reason, so that they wait for the restart.
async fn blame_shutdown(state: State, response: Response) -> Result<Response, Problem> {
    if response.status().is_server_error() && state.0.stop.is_cancelled() {
        return Err(NodeStopping.into());
    }
    Ok(response)
}

async fn add_version(mut response: Response) -> Response {
    response.headers_mut().insert(schema::VERSION_HEADER, HeaderValue::from_static(env!("CARGO_PKG_VERSION")));
    response
}

async fn unknown(uri: axum::http::Uri) -> Problem {
    Problem::not_found(format!("unknown path {}", uri.path()))
}

#[cfg(test)]
mod tests;
