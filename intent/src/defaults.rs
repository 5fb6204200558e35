//! The values that an intent gets where its author has set none.

use kernel::{Quantity, Span};

/// Term of intents that set none.
pub const DEFAULT_TERM: Span = Span::secs(3600);
/// How long an intent waits for capacity before its first start, unless it sets `wait`. The orchestrator extends this
/// if the providers are only busy.
pub const DEFAULT_WAIT: Span = Span::secs(60);
/// The same for an intent that consists of jobs, or has tasks: these have to take turns.
pub const JOB_WAIT: Span = Span::secs(86_400);
/// How long a server keeps running out of contact with this node by default: one night.
pub const SERVER_AWAY: Span = Span::secs(12 * 3600);
/// The same for a job, which then has its result for its owner: for a long weekend.
pub const JOB_AWAY: Span = Span::secs(3 * 86_400);
/// The same for bought capacity: by then, a cluster has replaced its pods.
pub const CAPACITY_AWAY: Span = Span::secs(600);
/// Namespace in the full names of services, unless the intent sets one.
pub const DEFAULT_NAMESPACE: &str = "default";
/// Numbers of ended runs that are kept by default, as in Kubernetes: succeeded and failed ones.
pub const KEPT_RUNS: (u16, u16) = (3, 1);
/// The most slots of a job that names no number.
pub const DEFAULT_SLOTS: u16 = 64;
/// The storage of a slot with a worker, besides its input, unless the job names one.
pub const WORKER_STORAGE: u64 = 2 << 30;
/// Enough for the packages that people install in a container. Providers charge only what is written.
pub const DEFAULT_DISK: Quantity = Quantity::bytes(4 << 30);

// Resources. They differ by source, because each format is used for different programs.

/// For a container of a manifest or a compose file. Most small services need less, and small machines offer as much.
pub const CONTAINER_CPU: Quantity = Quantity::millis(250);
/// For a container of a manifest. Those that need more usually say so.
pub const MANIFEST_MEMORY: Quantity = Quantity::bytes(256 << 20);
/// Hardly any compose file has limits, and an idle MySQL already takes 435 MB.
pub const COMPOSE_MEMORY: Quantity = Quantity::bytes(1 << 30);
/// Enough for the databases of small applications, and several of them fit into a small offer.
pub const COMPOSE_VOLUME: u64 = 2 << 30;
/// The size of a volume in memory, as engines give to `/dev/shm`.
pub const MEMORY_VOLUME: u64 = 64 << 20;
/// For `submit --image`, which usually tries out a single server.
pub const IMAGE_CPU: Quantity = Quantity::millis(500);
pub const IMAGE_MEMORY: Quantity = Quantity::bytes(512 << 20);
/// For a task of `job run`, which usually keeps one CPU busy with a scientific library.
pub const TASK_CPU: Quantity = Quantity::units(1);
pub const TASK_MEMORY: Quantity = Quantity::bytes(2 << 30);
