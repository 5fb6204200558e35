//! The configuration: one TOML file, in which every setting has a comment. Errors name the unknown key and its line.
//!
//! `text.rs` writes the file. The comment of a setting is the first paragraph of its field's doc comment; the other
//! paragraphs are for readers of the code.

mod notify;
mod runtime;
mod runtimes;
mod text;
mod virtual_nodes;

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

pub use federation::genesis::DEFAULT_DOMAIN;
use kernel::{Quantity, Span, ip_of};
use rear::offer::Offer;
use rear_proto::membership::Role;
use serde::{Deserialize, Serialize};

pub use self::{
    notify::Notify,
    runtime::{ContainerEngine, Runtime},
    runtimes::{RUNTIME, add_data_set, add_runtimes},
    text::{runs_containers, with_containers, with_offers, with_price, with_setting},
    virtual_nodes::VirtualNodes,
};

kernel::settings! {
    /// The node's general settings and offers. Each part of the daemon has its own section below.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Config {
        /// The role of this node in its domain: "node"; "supernode", which represents the domain towards other domains
        /// and stores the offers of its nodes; or "catalogue", which stores offers of other domains. This must be the
        /// role that the node was given when it joined the domain, which is recorded in its certificate. The only
        /// exception is a domain's first node, which you can change from "node" to "supernode".
        pub role: Role,
        /// Whether `tombolo init` made this node a supernode because no role was given. `tombolo node run` is meant for
        /// ordinary nodes, and normally refuses to start a supernode. If this setting is true, that command prints a
        /// warning and starts the supernode anyway.
        pub role_is_default: bool,
        /// The name shown for this node within its domain. Defaults to the machine's name. Partners don't normally see
        /// it. However, if the domain has the default name, "home", invitations from `tombolo lend` show the node's
        /// name in place of the domain's.
        pub name: String,
        /// The addresses on which to listen for other nodes over QUIC and TCP, in libp2p's multiaddress format. Port 0
        /// lets the system choose a port. Behind a firewall, choose fixed ports and open them. Use `[]` for a node that
        /// only makes outgoing connections.
        pub listen: Vec<String>,
        /// Whether to announce this node's addresses to others. With `false`, the node only makes outgoing connections,
        /// and others reach it through a supernode of its domain. `false` also disables NAT hole punching and discovery
        /// on the local network. You don't need to change this setting for a node behind NAT, because its supernode
        /// detects NAT automatically.
        pub announce: bool,
        /// Additional multiaddresses to announce, at which other networks can reach this node, such as
        /// "/dns/tombolo.example.org/tcp/7401" for a port that a router forwards.
        pub external_addresses: Vec<String>,
        /// The addresses of the nodes that this node contacts first to find the rest of its domain. `init --join` fills
        /// them in from the invitation token.
        pub bootstrap: Vec<String>,
        /// Whether to find nodes, and be found, on the local network.
        pub mdns: bool,
        /// Address and port of the local API; port 0 lets the system choose. The API uses plain HTTP with a bearer
        /// token. Any address other than loopback exposes it to other machines.
        pub api: SocketAddr,
        /// Addresses and ports that serve only the metrics, for a Prometheus server on another machine. Requests need a
        /// token with the `read` scope. The local API always serves the metrics too.
        pub metrics: Vec<SocketAddr>,
        /// The address of an OpenTelemetry collector, such as "http://127.0.0.1:4318/v1/traces". The node sends it a
        /// trace of how each intent was placed. None by default.
        pub traces: String,
        /// Addresses and ports of the gateway, which serves partners that connect over HTTP with mutual TLS. Only
        /// supernodes have a gateway. The first address is announced to partners. None by default.
        pub gateway: Vec<SocketAddr>,
        /// The local address at which the ports of this node's own workloads are reachable.
        pub expose: IpAddr,
        /// The capacity that this node offers, with one `[[offer]]` table for each flavour (kind of capacity). Leave it
        /// empty if the node only uses other nodes' offers. Enter the total capacity: the node subtracts what is in
        /// use. `tombolo flavours offer FILE` adds offers without a restart.
        pub offer: Vec<Offer>,
        /// Which node manages the jobs of a lab's members.
        pub lab: Lab,
        /// Notifications about jobs and problems.
        pub notify: Notify,
        /// Connections to other nodes.
        pub transport: Transport,
        /// Disk space.
        pub storage: Storage,
        /// Models, images and other files that this domain publishes, and copies from partners.
        pub library: Library,
        /// Limits and permissions of workloads.
        pub runtime: Runtime,
        /// Settings for virtual nodes, which make capacity from other clusters appear as nodes in your Kubernetes
        /// cluster.
        pub virtual_nodes: VirtualNodes,
        /// The Orchestrator.
        pub orchestrator: orchestrator::Config,
        /// The REAR Manager.
        pub rear: rear::Config,
        /// The Discovery Manager.
        pub discovery: discovery::Config,
        /// The Contract Manager.
        pub contract: contract::Config,
        /// The Network Manager.
        pub network: network::Config,
        /// The Virtual Fabric Manager.
        pub vfabric: vfabric::Config,
        /// The Federation Manager.
        pub federation: federation::Config,
    }

    /// Settings for connections to other nodes.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Transport {
        /// Interval between the pings on a connection.
        pub ping_every: Span,
        /// Consecutive pings that must fail before a connection is closed; at least 2.
        pub ping_failures: u32,
        /// Maximum delay between attempts to reconnect to a node. The delay doubles until it reaches this value.
        pub redial_most: Span,
        /// Maximum number of connections, incoming and outgoing together.
        pub max_connections: u32,
        /// Whether to listen on TCP port 443 as well, for members whose firewalls only allow outgoing HTTPS. This only
        /// takes effect if the machine has a public IPv4 address, or if one of `external-addresses` uses port 443.
        /// `init` turns it on for supernodes if the port is free.
        pub port_443: bool,
        /// Whether to ask the router, by UPnP, to forward this node's ports, which the whole internet can then reach. `init` and
        /// `lend` set it on a domain's first node if that offers or lends something, and on a node that was given the role
        /// "supernode". A node with `role-is-default` doesn't ask while it only borrows.
        pub map_ports: bool,
    }

    /// Settings for disk space.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Storage {
        /// Minimum free disk space, in MiB. Below this level, the node refuses new contracts and library files, so that
        /// it can still record the end of existing contracts.
        pub floor_mib: u64,
    }
}

kernel::settings! {
    /// Settings for the library, which stores images, data sets and other files for workloads.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Library {
        /// Maximum disk space that the library may use.
        pub size: Quantity,
        /// Percentage of the library's available space that is reserved for this node, up to 50. The available space is
        /// the part of the library that this node's own files don't already use. Borrowers who run workloads here store
        /// their files in that space. Each borrower must leave the same percentage free for other borrowers too. With
        /// 10, all borrowers together can use 90% of the available space, and a single borrower 80%. Likewise, each of
        /// this node's users can use 80% of the space that the owner and the other users leave.
        ///
        /// The room is the space that this node's own files leave.
        pub kept_share: u8,
        /// The allowance of library space that each contract gets for its files and images. If a contract includes a
        /// larger amount of storage, that amount is its allowance. A contract can only exceed its allowance while the
        /// library has enough space left for other borrowers.
        pub least_allowance: Quantity,
    }
}

kernel::settings! {
    /// Settings for the jobs of members that were invited with `--user`. The node that invited such a member can look
    /// after its jobs, which then continue while the member is offline.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Lab {
        /// Whether this member hands its new jobs and shells to the node that invited it, whose operator can read their
        /// files. With `false`, earlier jobs there remain in its lists. If this isn't set, it never asks that node for jobs.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub hand_over_jobs: Option<bool>,
        /// Whether this node accepts new jobs from the members that it has invited for a user.
        pub accept_jobs: bool,
    }
}

impl Default for Lab {
    fn default() -> Self {
        Self { hand_over_jobs: None, accept_jobs: true }
    }
}

impl Default for Library {
    fn default() -> Self {
        Self { size: Quantity::bytes(32 << 30), kept_share: 10, least_allowance: Quantity::bytes(1 << 30) }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            role: Role::Node,
            role_is_default: false,
            name: String::new(),
            listen: ["/ip4/0.0.0.0/udp/0/quic-v1", "/ip4/0.0.0.0/tcp/0", "/ip6/::/udp/0/quic-v1", "/ip6/::/tcp/0"]
                .map(str::to_owned)
                .to_vec(),
            announce: true,
            external_addresses: Vec::new(),
            bootstrap: Vec::new(),
            mdns: true,
            api: SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0),
            metrics: Vec::new(),
            traces: String::new(),
            gateway: Vec::new(),
            expose: IpAddr::V4(Ipv4Addr::LOCALHOST),
            offer: Vec::new(),
            lab: Lab::default(),
            notify: Notify::default(),
            transport: Transport::default(),
            storage: Storage::default(),
            library: Library::default(),
            runtime: Runtime::default(),
            virtual_nodes: VirtualNodes::default(),
            orchestrator: orchestrator::Config::default(),
            rear: rear::Config::default(),
            discovery: discovery::Config::default(),
            contract: contract::Config::default(),
            network: network::Config::default(),
            vfabric: vfabric::Config::default(),
            federation: federation::Config::default(),
        }
    }
}

impl Default for Transport {
    fn default() -> Self {
        // Three pings of ten seconds: a dead node is detected in half a minute, well within a lease of sixty seconds.
        Self {
            ping_every: Span::secs(10),
            ping_failures: 3,
            redial_most: Span::secs(30),
            max_connections: 1024,
            port_443: false,
            map_ports: false,
        }
    }
}

impl Default for Storage {
    fn default() -> Self {
        Self { floor_mib: 64 }
    }
}

/// Why a configuration can't be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file can't be read.
    #[error("cannot read the configuration {path}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The system's error, or the encoding error.
        source: std::io::Error,
    },
    /// The file is not valid TOML, or has an unknown key or a value of the wrong type.
    #[error("{path}, line {line}: {what}")]
    Text {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The problem and its key.
        what: String,
    },
    /// A value is invalid.
    #[error("{path}: {what}")]
    Value {
        /// The file.
        path: PathBuf,
        /// The problem and its key.
        what: String,
    },
}

impl Config {
    /// Reads a configuration file.
    ///
    /// # Errors
    /// When the file can't be read, has an unknown key or an invalid value. The error names the line if known.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let text = system::text::read(path, system::text::DOCUMENT)
            .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
        let config = Self::parse(&text).map_err(|error| ConfigError::Text {
            path: path.to_owned(),
            line: error
                .span()
                .map_or(1, |span| 1 + text.bytes().take(span.start).filter(|&byte| byte == b'\n').count()),
            what: one_line(error.message()),
        })?;
        config.check().map_err(|what| ConfigError::Value { path: path.to_owned(), what })?;
        Ok(config)
    }

    fn parse(text: &str) -> Result<Self, toml::de::Error> {
        let mut config: Self = toml::from_str(text)?;
        // An operator who writes down a time means it, even if it is the default one.
        if text.parse::<toml::Table>()?.get("rear").is_some_and(|rear| rear.get("keep-data").is_some()) {
            config.rear.overdue = Some(false);
        }
        Ok(config)
    }

    /// Checks the constraints that the types don't express.
    fn check(&self) -> Result<(), String> {
        for offer in &self.offer {
            offer.check().map_err(|error| format!("in [[offer]]: {error}"))?;
        }
        let name = |section: &str, name: &str, also: &str| {
            let is_name = name == also || rear_proto::limits::partner_name(name).is_ok();
            let wrong = || format!("{section}: '{name}' is neither \"{also}\" nor a valid name of a partner");
            if is_name { Ok(()) } else { Err(wrong()) }
        };
        for rule in &self.discovery.expose {
            rule.partners.iter().try_for_each(|partner| name("discovery.expose", partner, "*"))?;
        }
        self.discovery.subscribe.iter().try_for_each(|rule| name("discovery.subscribe", &rule.to, "catalogues"))?;
        for address in &self.external_addresses {
            transport::check_address(address).map_err(|error| format!("external-addresses: {error}"))?;
        }
        for address in &self.federation.outer_addresses {
            transport::check_address(address).map_err(|error| format!("federation.outer-addresses: {error}"))?;
        }
        if !self.name.is_empty() && !federation::is_node_name(&self.name) {
            return Err(format!(
                "name: '{}' is too long, or contains characters other than letters, digits, '-', '_' and '.'",
                self.name
            ));
        }
        collector(&self.traces)?;
        self.notify.check()?;
        self.virtual_nodes.ceiling()?;
        self.virtual_nodes.ports()?;
        self.virtual_nodes.fluidos()?;
        self.runtime.data_set_folders()?;
        self.runtime.allowed_hosts()?;
        if self.runtime.keep_percent > 100 {
            return Err("runtime.keep-percent must be at most 100".to_owned());
        }
        if self.transport.ping_failures < 2 {
            return Err("transport.ping-failures must be at least 2".to_owned());
        }
        Ok(())
    }

    /// Returns whether only this node's own domain may run WebAssembly components here. One that escaped its sandbox would have
    /// the daemon's access to the container engine or the cluster.
    fn refuses_foreign_components(&self) -> bool {
        let has_containers = self.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME);
        let uses_cluster = self.virtual_nodes.enabled || !self.virtual_nodes.fluidos.is_empty();
        (has_containers || uses_cluster) && !self.runtime.lend_wasm
    }

    /// Returns whether this node listens on all IPv4 addresses, and announces them.
    pub fn listens_for_other_machines(&self) -> bool {
        self.announce && self.listen.iter().any(|address| ip_of(address) == Some(Ipv4Addr::UNSPECIFIED.into()))
    }

    /// Returns the settings of the agent.
    pub fn agent(&self) -> agent::Config {
        let refuses_foreign_components = self.refuses_foreign_components();
        agent::Config {
            orchestrator: orchestrator::Config { notify: self.notify.for_jobs(), ..self.orchestrator.clone() },
            rear: rear::Config { offers: self.offer.clone(), refuses_foreign_components, ..self.rear.clone() },
            discovery: self.discovery.clone(),
            contract: self.contract.clone(),
            network: self.network.clone(),
            vfabric: vfabric::Config { refuses_foreign_components, ..self.vfabric.clone() },
            federation: self.federation.clone(),
        }
    }
}

fn one_line(text: &str) -> String {
    text.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("; ")
}

/// Returns the address of the collector.
///
/// # Errors
/// If it is not an HTTP URL.
pub fn collector(text: &str) -> Result<Option<hyper::Uri>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    let url =
        text.parse::<hyper::Uri>().ok().filter(|url| url.scheme_str() == Some("http") && url.authority().is_some());
    url.map(Some).ok_or_else(|| format!("traces: '{text}' is not an address such as http://127.0.0.1:4318/v1/traces"))
}
