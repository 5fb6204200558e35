//! A node without a machine: starts the host and the executors on a given platform, and shuts them down in order.
//!
//! The daemon provides the platform of a real machine; a simulation runs the same code on a simulated one.

use std::{path::PathBuf, sync::Arc};

use agent::{Agent, Event, Identity, Output};
use anyhow::{anyhow, bail};
use daemon_channels::{
    accounts::{Accounts, SoldServices},
    backends::Backends,
    bundles::{Bundles, Stored},
    expose::{Expose, PortBinder, PublicPorts},
    modules::Modules,
    net::Net,
    services::WorkloadNetwork,
    tunnel::Tunnels,
};
use daemon_files::config::Config;
use daemon_host::{
    decode::DecodePool,
    epoch,
    failpoint::Failpoint,
    host::{self, AgentHandle, Host, HostError, Observer},
    stored::{Prefix, StoredMap, StoredMaps},
};
use daemon_http::partners::tls::GatewayIdentity;
use daemon_jobs::Jobs;
use daemon_library::Library;
use daemon_volumes::{Copier, LateBackups, Providers};
use driver::backend::Backend;
use futures::future::{BoxFuture, join_all};
use kernel::{NodeId, Rng, Time};
use ledger::{commit::CommitLog, row::Tables};
use rear_proto::{Row, Signer, Table, flavour::Domain, membership::Role, record::encrypted};
use tokio::sync::{mpsc, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    MIB,
    cluster::{Connected, Provider},
    executors::Executors,
    notifications::Outbox,
    old_files::OldFiles,
    workloads::{Names, Policy, WorkloadExecutor},
};
pub use daemon_host::run::NodeRun;

/// The platform of a node: everything that it uses of the machine.
pub struct Platform {
    /// The node's key.
    pub signer: Signer,
    /// The current run.
    pub run: NodeRun,
    /// The stored rows.
    pub rows: Tables,
    /// Stores further rows.
    pub commit_log: Box<dyn CommitLog<Vec<Output>>>,
    /// Outputs whose rows are durable, from `commit_log`.
    pub durable: mpsc::UnboundedReceiver<Vec<Output>>,
    /// Addresses at which other networks reach the node, with all later changes.
    pub external: watch::Receiver<Vec<String>>,
    /// The node's transport, already listening.
    pub transport: (transport::Handle, transport::Events),
    /// The driver for WebAssembly components.
    pub components: Arc<dyn Backend>,
    /// The driver for pods, if the node runs containers.
    pub pods: Option<Arc<dyn Backend>>,
    /// The cluster in which `pods` runs them, if there is one.
    pub cluster: Option<Connected>,
    /// Status reports of the drivers.
    pub reports: mpsc::Receiver<driver::Event>,
    /// Stores Wasm components.
    pub modules: Arc<dyn Modules>,
    /// Stores the contents of ConfigMaps and Secrets.
    pub bundles: Arc<Bundles>,
    /// The folder where the relative paths of offers start.
    pub folder: PathBuf,
    /// The files of an earlier version that this start imports.
    pub old_files: OldFiles,
    /// Folder for the results of jobs.
    pub results: PathBuf,
    /// Stores the blobs of the library, if the node has one.
    pub library: Option<blob_store::Store>,
    /// Connects workloads to each other; the drivers use it.
    pub network: WorkloadNetwork,
    /// Opens local ports for workloads.
    pub port_binder: Arc<dyn PortBinder>,
    /// Decodes messages from other nodes.
    pub decode_pool: DecodePool,
    /// The seed of the agent's random generator.
    pub seed: [u8; 32],
    /// Observes the agent.
    pub observer: Box<dyn Observer>,
    /// The failpoint, for tests.
    pub failpoint: Failpoint,
}

/// A running node.
pub struct RunningNode {
    /// The node's id.
    pub id: NodeId,
    /// Its domain.
    pub domain: Domain,
    /// The handle to its agent.
    pub agent_handle: AgentHandle,
    /// Opens streams to replicas.
    pub tunnels: Tunnels,
    /// Its connections to other nodes.
    pub net: Net,
    /// The certificate of its gateway, which starts later.
    pub(crate) gateway: GatewayIdentity,
    /// The results of its jobs.
    pub jobs: Jobs,
    /// The backups of its volumes, which are opened later.
    pub(crate) backups: LateBackups,
    /// The cluster whose capacity it sells.
    pub(crate) cluster: Option<Provider>,
    /// Its sales to FLUIDOS.
    pub(crate) fluidos: StoredMap<NodeId, daemon_fluidos::Book>,
    /// The ports that its user has opened to other machines.
    pub(crate) public_ports: PublicPorts,
    /// Its notifications, which start later.
    pub(crate) outbox: Outbox,
    /// Its library.
    pub library: Option<Library>,
    /// The addresses on which it accepts other nodes, each with its peer id.
    pub addresses: Vec<String>,
    /// Tasks that must finish before the node has shut down.
    pub tasks: TaskTracker,
    stop: CancellationToken,
    host: tokio::task::JoinHandle<Result<Box<Agent>, HostError>>,
    /// The host's result, if it ended before [`RunningNode::end`].
    ended: Option<Result<Result<Box<Agent>, HostError>, tokio::task::JoinError>>,
    transport: transport::Handle,
    pub(crate) backends: Arc<Backends>,
    pub(crate) expose: Expose,
}

impl RunningNode {
    /// Starts a node.
    ///
    /// # Errors
    /// When the stored rows can't be read, or contradict the configured role.
    pub fn start<'a>(platform: Platform, config: &'a Config) -> BoxFuture<'a, anyhow::Result<Self>> {
        Box::pin(async move {
            let Platform { signer, run, mut rows, commit_log, durable, transport, reports, .. } = platform;
            let id = signer.id();
            let (domain, role, promotion) = membership(config, &signer, &rows, run.clock.now())?;
            let identity = Identity { signer: signer.clone(), domain: domain.key, role };
            let imported = platform.old_files.rows.clone();
            rows.extend(imported.iter().cloned().map(Into::into));
            let mut agent = Agent::new(config.agent(), identity, Rng::from_seed(platform.seed));
            for table in Table::ALL {
                for (key, value) in rows.iter(table.into()) {
                    let promoted = promotion.as_ref().filter(|row| row.table == table && row.key == key);
                    let value = promoted.and_then(|row| row.value.as_deref()).unwrap_or(value);
                    agent.restore(table, key, &encrypted::decrypt_row(&signer, table, key, value)?)?;
                }
            }
            let (epoch, row) = epoch::next(&rows, run.number, run.clock.now())?;
            let (agent_handle, inbox) = host::channel();
            let maps = StoredMaps { rows: &rows, signer: &signer, agent: &agent_handle };
            let sold_accounts = maps.open(Prefix::ACCOUNTS)?;
            let public_ports = PublicPorts::new(config.expose, maps.open(Prefix::OPEN_PORTS)?, agent_handle.clone());
            let saved_services = maps.open(Prefix::SERVICES)?;
            let fluidos = maps.open(Prefix::FLUIDOS)?;
            let outbox = Outbox::new(maps.open(Prefix::NOTIFICATIONS)?);
            let cluster =
                platform.cluster.map(|cluster| Provider::open(cluster, &config.runtime, &maps)).transpose()?;
            drop(rows);

            let stop = CancellationToken::new();
            let tasks = TaskTracker::new();
            let (handle, events) = transport;
            let accounts = Accounts::new(agent_handle.clone());
            let sold = SoldServices::new(platform.folder, sold_accounts, agent_handle.clone(), tasks.clone());
            let backends = Backends::new(platform.components, platform.pods, Arc::clone(&sold), Arc::clone(&accounts));
            let net = Net::new(
                handle.clone(),
                agent_handle.clone(),
                tasks.clone(),
                platform.decode_pool,
                config.announce,
                platform.external,
            );
            net.set_role(handle.id(), Some(role));
            let runtime = &config.runtime;
            let policy = Policy {
                reach: runtime.reach.clone(),
                own_reach: runtime.own_reach.clone(),
                unasked_reach: crate::containers::unasked_reach(runtime),
                scratch: runtime.scratch,
                registries: runtime.registries.clone(),
                shared_images: runtime.shared_images.clone(),
                oci_runtime: Some(runtime.oci_runtime.clone()).filter(|name| !name.is_empty()),
            };
            let names = Names { node: id, domain: domain.name.clone() };
            let mut workloads = WorkloadExecutor::new(
                names,
                Arc::clone(&backends),
                agent_handle.clone(),
                tasks.clone(),
                policy,
                Arc::clone(&platform.bundles),
                cluster.as_ref().map(|cluster| cluster.places(id)),
            );
            let tunnels = Tunnels::new(
                handle.clone(),
                agent_handle.clone(),
                Arc::clone(&backends),
                Arc::new(Stored { components: platform.modules, bundles: Arc::clone(&platform.bundles) }),
                Arc::clone(&accounts),
                tasks.clone(),
                config.runtime.max_module_mib.saturating_mul(MIB),
                epoch,
            );
            tunnels.join_networks(agent_handle.clone(), id);
            platform.network.0.connect(agent_handle.clone(), tunnels.clone(), Arc::clone(&backends), saved_services);
            let provider = agent.managers().vfabric.provider();
            for instance in provider.stored() {
                if platform.network.0.has_saved_permit(&instance)
                    && let Some(workload) = provider.survivor(&instance)
                {
                    workloads.restore_network(instance, workload.clone());
                }
            }
            let expose = Expose::new(
                platform.port_binder,
                public_ports.clone(),
                Arc::new(tunnels.clone()),
                agent_handle.clone(),
                tasks.clone(),
            );

            let gateway = GatewayIdentity::default();
            let library = platform.library.map(|store| {
                let bundles = Box::new(move |digest: &_| platform.bundles.load(digest));
                Library::new(
                    store,
                    agent_handle.clone(),
                    handle.clone(),
                    Arc::clone(&run.clock),
                    gateway.clone(),
                    bundles,
                    config.library.kept_share,
                )
            });
            let jobs = Jobs::new(daemon_jobs::Parts {
                folder: platform.results,
                floor: config.storage.floor_mib.saturating_mul(MIB),
                agent: agent_handle.clone(),
                library: library.clone(),
                opener: Arc::new(tunnels.clone()),
                transport: handle.clone(),
                clock: Arc::clone(&run.clock),
                tasks: tasks.clone(),
                stop: stop.child_token(),
            });

            let backups = LateBackups::default();
            let providers = Providers { agent: agent_handle.clone(), tunnels: tunnels.clone() };
            let executors = Executors {
                net: net.clone(),
                tunnels: tunnels.clone(),
                workloads,
                sold,
                accounts,
                expose: expose.clone(),
                jobs: jobs.clone(),
                copier: Copier::new(providers, Arc::clone(&backups)),
                library: library.clone(),
                gateway: gateway.clone(),
                agent: agent_handle.clone(),
                tasks: tasks.clone(),
                stop: stop.child_token(),
            };
            let host = Host {
                agent: Box::new(agent),
                clock: Arc::clone(&run.clock),
                jumps: run.jumps.clone(),
                set: run.set,
                signer,
                commit_log,
                durable,
                executors,
                agent_handle: agent_handle.clone(),
                first_rows: promotion.into_iter().chain([row]).chain(imported).collect(),
                time_row: Box::new(move |now, since| run.time_row(now, since)),
                observer: platform.observer,
                failpoint: platform.failpoint,
            };
            let host = tokio::spawn(host.run(inbox, epoch, stop.child_token()));
            tasks.spawn(platform.old_files.remove(agent_handle.clone()));
            // Fails only when the node is shutting down.
            let _ = agent_handle.send_event(Event::Named(config.name.clone())).await;
            let addresses = net.addresses().await;
            if config.announce && !addresses.is_empty() {
                // An invitation right after the start needs them, and the transport's own event may come later.
                let _ = agent_handle.send_event(Event::Addresses(addresses.clone())).await;
            }
            tasks.spawn(WorkloadExecutor::listen(
                agent_handle.clone(),
                Arc::downgrade(&backends),
                reports,
                stop.child_token(),
            ));
            tasks.spawn(net.clone().listen(events, tunnels.clone(), jobs.clone(), library.clone(), stop.child_token()));
            tasks.spawn(stop.child_token().run_until_cancelled_owned(expose.clone().follow_addresses()));
            tasks.spawn(stop.child_token().run_until_cancelled_owned(expose.clone().follow_public_ports()));
            if let Some(folder) = config.runtime.undelivered.clone() {
                tasks.spawn(stop.child_token().run_until_cancelled_owned(jobs.clone().deliver(folder)));
            }
            if let Some(library) = library.clone() {
                tunnels.offer_library(library.clone());
                tasks.spawn(stop.child_token().run_until_cancelled_owned(library.clean_regularly()));
            }

            let addresses = addresses.into_iter().map(|address| format!("{address}/p2p/{id}")).collect();
            Ok(Self {
                id,
                domain,
                agent_handle,
                tunnels,
                net,
                gateway,
                jobs,
                backups,
                cluster,
                fluidos,
                public_ports,
                outbox,
                library,
                addresses,
                tasks,
                stop,
                host,
                ended: None,
                transport: handle,
                backends,
                expose,
            })
        })
    }

    /// Returns a token that is cancelled when the node shuts down; tasks that serve beside the agent end then.
    pub fn stop(&self) -> CancellationToken {
        self.stop.child_token()
    }

    /// Runs a task beside the agent until the node shuts down.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.stop().run_until_cancelled_owned(task));
    }

    /// Waits until `shutdown` completes or the node fails.
    pub async fn until(&mut self, shutdown: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            ended = &mut self.host => self.ended = Some(ended),
            () = shutdown => {}
        }
    }

    /// Shuts everything down in order, and returns the stopped agent.
    ///
    /// # Errors
    /// The failure that ended the node.
    pub fn end(self) -> BoxFuture<'static, anyhow::Result<Box<Agent>>> {
        Box::pin(async move {
            let Self { tunnels, tasks, stop, host, ended, transport, backends, expose, .. } = self;
            stop.cancel();
            tunnels.close();
            // Stop this before the host releases the data directory: the next run would mistake a node that still answers
            // for a copy of itself.
            transport.stop().await;
            let ended = match ended {
                Some(ended) => ended,
                None => host.await,
            };
            expose.close();
            // Stop the workloads after the host: otherwise the agent would record that they ended by themselves.
            join_all(backends.all().map(|backend| backend.shutdown())).await;
            tasks.close();
            // Tasks that take longer are waiting for a disconnected client.
            let _ = tokio::time::timeout(std::time::Duration::from_secs(3), tasks.wait()).await;
            match ended {
                Ok(result) => result.map_err(anyhow::Error::from),
                Err(error) => Err(anyhow!(error).context("the node's main event loop has failed")),
            }
        })
    }
}

/// Returns the node's domain and its role there, from the stored rows. An issuer may make itself a supernode: then also its new
/// proof of membership, which takes the place of the stored one.
///
/// # Errors
/// When the rows hold no membership, or another role than the configuration.
fn membership(
    config: &Config,
    signer: &Signer,
    rows: &Tables,
    now: Time,
) -> anyhow::Result<(Domain, Role, Option<Row>)> {
    let mut membership = federation::Manager::new(config.federation.clone(), signer.clone(), Rng::from_number(0));
    for table in [Table::Membership, Table::Members, Table::Tokens] {
        for (key, value) in rows.iter(table.into()) {
            membership.restore(table, key, value)?;
        }
    }
    let Some(status) = membership.status(now) else {
        bail!("the ledger has no record of this node joining a domain: the node was not created by `tombolo init`");
    };
    if status.role == Role::Node
        && config.role == Role::Supernode
        && let Some(row) = membership.own_domain().as_supernode(now)
    {
        return Ok((status.domain, config.role, Some(row)));
    }
    // A first node becomes a supernode without being asked, so a script may go on starting it as a plain one.
    if (status.role, config.role) == (Role::Supernode, Role::Node) && config.role_is_default {
        tracing::warn!(
            "this node was started as an ordinary node, but runs as a supernode because `tombolo init` gave it that \
             role: from now on, start it with `tombolo run` instead of `tombolo node run`"
        );
    } else if status.role != config.role {
        bail!(
            "this node's certificate in domain {} has the role {}, not {}: start the node with the role in its \
             certificate, or create a new node in another data directory with a token from `tombolo domain invite \
             --role {}`",
            status.domain.name,
            status.role.name(),
            config.role.name(),
            config.role.name()
        );
    }
    Ok((status.domain, status.role, None))
}

/// Returns the transport settings for a node with this key.
pub fn transport_config(config: &Config, secret: [u8; 32]) -> transport::Config {
    let mut transport = transport::Config::new(secret);
    transport.listen.clone_from(&config.listen);
    transport.bootstrap.clone_from(&config.bootstrap);
    // An mDNS query also announces this node's addresses.
    transport.mdns = config.mdns && config.announce;
    transport.ping_every = config.transport.ping_every;
    transport.ping_failures = config.transport.ping_failures;
    transport.redial_most = config.transport.redial_most;
    transport.limits.connections = config.transport.max_connections;
    transport
}
