//! The daemon: hosts the agent, stores its records and carries out its outputs.
//!
//! The *agent* (crate `agent`) makes every decision of a node in synchronous code without I/O. *Executors* do the I/O:
//! messages, tunnels, workloads, local ports. Most of them are in the crates `daemon-…` in this folder; this one puts them together,
//! and exports the parts that programs use.
//!
//! | file | purpose |
//! |---|---|
//! | `daemon.rs`, `shutdown.rs` | a node on a real machine, with its API; what it waits for before it stops |
//! | `machine.rs`, `storage.rs` | the platform of a real machine; its ledger and tables |
//! | `node.rs` | a node without a machine: host, agent and executors on a given platform |
//! | `executors.rs` | hands each output to its executor |
//! | `workloads.rs`, `borrowers.rs` | pass workloads to their driver, and name their borrowers |
//! | `outside_use.rs` | reports what the owner's other programs use |
//! | `notifications.rs` | runs the operator's command when a job ends, or a problem appears or goes |
//! | `port_mapping.rs` | keeps a node that only borrows from asking its router for a port |
//! | `containers.rs`, `cluster.rs` | the driver for containers; offers of a cluster's free capacity |
//! | `init.rs`, `recreate.rs`, `backup.rs` | the data directory: creation, repair and copies |
//! | `old_files.rs` | imports the files in which earlier versions kept state that is now in the ledger |
//! | `audit.rs`, `archive.rs` | verifies and compares ledgers; moves ended contracts to files |
//!
//! Each of the other crates only uses those above it in this table.
//!
//! | part | subject |
//! |---|---|
//! | `schema` | the calls of the local API, and their JSON |
//! | `files` | settings and their explanations in `config.toml` (`config.rs`, beside that of each manager); the data directory, and how its files are repaired (`repairs.rs`) |
//! | `host` | the event loop (`host.rs`), the clock, and the checks of received messages (`decode.rs`) |
//! | `views` | the agent's tables as JSON, and the listings in sled; warnings |
//! | `http` | errors, bodies and listeners of all HTTP servers; TLS and the client for partners (`partners/`) |
//! | `library` | requests of partners (`serve.rs`), copies, subscriptions (`follow.rs`), revisions in intents (`pin.rs`), the registry, and the Hugging Face hub at its port (`registry/hub.rs`) |
//! | `gateway` | calls of partners that use HTTP (`served.rs`, `peers.rs`), and calls to them (`notification.rs`) |
//! | `channels` | executors for messages (`net.rs`), contracts' channels (`tunnel.rs`), local ports (`expose.rs`), services and accounts |
//! | `volumes` | access to the volumes of applications, and their backups |
//! | `jobs` | the connections to workers, and the results of tasks |
//! | `virtual-nodes` | connects the crate `virtual-node` with the agent; `buyer.rs` submits every purchase of a node |
//! | `fluidos` | sells virtual nodes to FLUIDOS: its calls (`served.rs`), the parts on offer (`parts.rs`), and its transactions (`book.rs`) |
//! | `metrics` | metrics for Prometheus; traces |
//! | `api` | the local API: the handlers of its calls (`calls.rs`), their description (`openapi.rs`), tokens (`tokens.rs`), logins (`tokens/sessions.rs`), an hour of measurements (`usage.rs`, `history.rs`), and the dashboard (`ui/`) |

pub mod archive;
pub mod audit;
pub mod backup;
mod borrowers;
pub mod cluster;
pub mod containers;
mod daemon;
mod executors;
pub mod holdings;
pub mod init;
mod machine;
pub mod node;
mod notifications;
pub mod old_files;
mod outside_use;
mod port_mapping;
pub mod recreate;
pub mod shutdown;
mod storage;
pub mod workloads;

pub use daemon_api as api;
pub use daemon_channels::{bundles, expose, modules, net, services, tunnel};
pub use daemon_files::{config, data_dir, erase, last_config, measure, open_files, overrides, system};
pub use daemon_host::{clock, decode, failpoint, host, recent_log, stored};
pub use daemon_views::listings::Listing;
pub use daemon_volumes as volumes;

pub use self::{
    daemon::Daemon,
    machine::COMPILE_COMMAND,
    storage::{ledger_options, open, read_tables, stored_listing},
};

const MIB: u64 = 1 << 20;
