//! Creates a node: its keys, its configuration, and its membership in a new or an existing domain.
//!
//! ```text
//! lock ─► stage the key ─► config.toml, api.token, an empty ledger ─► found or join ─► rows ─► rename the key
//! ```
//! The key gets its final name last, so a directory with `node.key` holds a complete node. An interrupted attempt
//! leaves the key under another name. The next attempt reuses it, since the domain's issuer may have admitted that key
//! already.

use std::{collections::BTreeSet, fs, path::Path, time::Duration};

use anyhow::{Context as _, bail};
use daemon_channels::net::{self, listening};
use daemon_files::{
    config::{Config, ContainerEngine, RUNTIME, runs_containers, with_containers},
    data_dir::DataDir,
    measure,
};
use federation::genesis;
use futures::future::BoxFuture;
use kernel::{DomainKey, NodeId, Reach, Resources, Span, ip_of};
use ledger::{DirLock, LEDGER, Ledger, Seq, row, verify};
use rear_proto::{
    Code, Response, Signer,
    flavour::{Domain as DomainName, Party},
    gpu::Device,
    local::DomainSecret,
    membership::{Role, Token},
    message::Joined,
    user::UserName,
};
use system::clock;
use zeroize::Zeroizing;

use crate::{cluster, ledger_options};
pub use daemon_files::config::DEFAULT_DOMAIN;

/// How long an issuer has to answer a join request.
const JOIN_DEADLINE: Span = Span::secs(15);
/// Free disk space to require before the token is used: the longest response of an issuer, and the ledger's overhead.
const ROOM: usize = 1 << 20;

/// The domain for a new node.
#[derive(Debug)]
pub enum Domain {
    /// A new domain with this name, which [`rear_proto::limits::domain_name`] must accept.
    Found(String),
    /// The existing domain of this token.
    Join(Token),
}

/// The programs that a new node runs.
#[derive(Debug)]
pub struct Programs {
    /// Names of their kinds, as in offers.
    pub runtimes: Vec<String>,
    /// The program that runs containers, if they are among these.
    pub containers: ContainerEngine,
    /// The GPUs that containers can have.
    pub gpus: Vec<Device>,
}

impl Programs {
    /// Returns the free bytes on the disk of the container engine, if the node uses one and can measure it.
    pub async fn engine_free(&self) -> Option<u64> {
        if self.containers != ContainerEngine::Docker || !self.runtimes.iter().any(|runtime| runtime == RUNTIME) {
            return None;
        }
        Some(containers::describe_engine().await?.space()?.free)
    }
}

/// A newly created node.
#[derive(Debug)]
pub struct CreatedNode {
    /// Its id.
    pub id: NodeId,
    /// Its domain.
    pub domain: DomainName,
    /// Whether the node has founded its domain.
    pub founded: bool,
    /// Whether the usual port of nodes is free on this machine.
    pub has_usual_port: bool,
    /// The capacity of this machine that it offers.
    pub offered: Option<Resources>,
    /// Set if it has joined with an invitation for temporary nodes.
    pub temporary: Option<TemporaryMembership>,
    /// Whether the node that has invited it looks after its jobs.
    pub hands_over_jobs: bool,
    /// Whether it asks the router to forward its ports.
    pub maps_ports: bool,
}

/// The membership of a temporary node.
#[derive(Debug, Clone, Copy)]
pub struct TemporaryMembership {
    /// The user for whom it was invited.
    pub user: Option<UserName>,
}

/// Creates a node in a data directory. Can be repeated until it succeeds.
///
/// Without a role, the founder of a domain becomes its supernode when it starts, so that members behind routers can trade. If
/// `tombolo node run` starts it first, it is a plain node.
///
/// # Errors
/// When the directory holds a node already, the domain rejects the token, or the system refuses.
pub fn init<'a>(
    data: &'a DataDir,
    domain: Domain,
    role: Option<Role>,
    offer: bool,
    programs: Programs,
) -> BoxFuture<'a, anyhow::Result<CreatedNode>> {
    Box::pin(async move {
        // Local failures should come first, before anything is requested from the domain.
        let is_new = !data.path().exists();
        let lock = reserve_directory(data, |_| false)?;
        if programs.containers == ContainerEngine::Kubernetes {
            cluster::check().await?;
        }
        let engine_free = programs.engine_free().await;
        let prepared = begin(lock, data, &domain, role, offer, programs, engine_free).inspect_err(|_| {
            if is_new {
                let _ = fs::remove_dir_all(data.path());
            }
        })?;
        let PreparedNode { mut ledger, secret, mut config } = prepared;
        let signer = Signer::from_secret(&secret);
        let mut temporary = None;
        let (rows, name, founded) = match domain {
            Domain::Found(name) => {
                let domain_signer = match data.domain_signer()? {
                    Some(signer) => signer,
                    None => data.make_key(&data.domain_key())?.0,
                };
                let shared = DomainSecret(rand::random());
                let now = clock::wall();
                let role = role.unwrap_or(Role::Node);
                let rows = genesis::found(&name, &domain_signer, &signer, role, now, &config.federation, shared);
                (rows, DomainName { key: DomainKey(domain_signer.id().0), name }, true)
            }
            Domain::Join(token) => {
                let joined = join(&secret, &signer, &token).await?;
                let mark = joined.credentials.certificate.claimed().and_then(|certificate| certificate.temporary);
                temporary = mark.map(|member| TemporaryMembership { user: member.user });
                if joined.has_user {
                    config.lab.hand_over_jobs = Some(true);
                    data.replace(&data.config(), config.to_text().as_bytes())?;
                }
                (genesis::joined(&token, signer.id(), &joined, clock::wall())?, token.domain, false)
            }
        };
        let rows: Vec<_> = rows.into_iter().map(row::Row::from).collect();
        ledger.append([rows.as_slice()])?;
        ledger.sync()?;
        let has_usual_port = listening::choose_usual_port(&data.listened());
        data.commit_key()?;
        let offered = config.offer.iter().map(|offer| offer.base).reduce(|sum, base| sum.saturating_add(&base));
        let hands_over_jobs = config.lab.hand_over_jobs == Some(true);
        let maps_ports = config.transport.map_ports;
        Ok(CreatedNode {
            id: signer.id(),
            domain: name,
            founded,
            has_usual_port,
            offered,
            temporary,
            hands_over_jobs,
            maps_ports,
        })
    })
}

/// Lets an existing node run containers from its next start on; returns whether it did not do so before.
///
/// # Errors
/// If the configuration can't be changed.
pub fn add_containers(data: &DataDir) -> anyhow::Result<bool> {
    let path = data.config();
    if runs_containers(&Config::read(&path)?) {
        return Ok(false);
    }
    let text = with_containers(&fs::read_to_string(&path)?).with_context(|| {
        let list = format!("runtimes = [\"wasm\", \"{RUNTIME}\"]");
        format!("{}: write `{list}` under [vfabric] and [offer.characteristics]", path.display())
    })?;
    data.replace(&path, text.as_bytes())?;
    Ok(true)
}

/// A node that only lacks its membership.
struct PreparedNode {
    ledger: Ledger,
    secret: Zeroizing<[u8; 32]>,
    config: Config,
}

/// Writes everything that doesn't depend on the domain's response.
fn begin(
    lock: DirLock,
    data: &DataDir,
    domain: &Domain,
    role: Option<Role>,
    offer: bool,
    programs: Programs,
    engine_free: Option<u64>,
) -> anyhow::Result<PreparedNode> {
    let secret = data.stage_key()?;
    let role_is_default = role.is_none() && matches!(domain, Domain::Found(_));
    let mut config = Config { role: role.unwrap_or(Role::Supernode), role_is_default, ..Config::default() };
    if let Domain::Join(token) = domain {
        // With the id, the node opens one connection, and not one for each address or to whichever node has it.
        let Party { node, addresses } = &token.issuer;
        let with_id = |address: &String| {
            if address.contains("/p2p/") { address.clone() } else { format!("{address}/p2p/{node}") }
        };
        config.bootstrap = addresses.iter().map(with_id).collect();
        config.role = token.role;
    }
    // Not defaults: an upgrade must neither take a port nor open one to the internet.
    config.transport.port_443 = config.role == Role::Supernode && listening::is_https_free();
    config.runtime.sudo = true;
    let is_chosen_supernode = config.role == Role::Supernode && !role_is_default;
    config.transport.map_ports = is_chosen_supernode || offer && matches!(domain, Domain::Found(_));
    let Programs { runtimes, containers, gpus } = programs;
    config.runtime.containers = containers;
    // A cluster's operators decide what its pods may reach, so only a single machine starts out as open as Docker is.
    if containers != ContainerEngine::Kubernetes {
        config.runtime.own_reach = vec![orchestrator::intent::PERMITTED_HOSTS.to_owned()];
    }
    let (of_cluster, here): (Vec<_>, Vec<_>) =
        runtimes.iter().cloned().partition(|runtime| containers == ContainerEngine::Kubernetes && runtime == RUNTIME);
    if offer && !here.is_empty() {
        for offer in measure::machine(data.path(), engine_free)?.offers(&here, &gpus) {
            offer.check().context("this machine has too little free capacity for an offer: use --no-offer")?;
            config.offer.push(offer);
        }
    }
    if offer && !of_cluster.is_empty() {
        config.offer.push(cluster::default_template());
    } else if !of_cluster.is_empty() {
        config.runtime.keep_percent = 100;
    }
    config.vfabric.runtimes = runtimes;
    data.replace(&data.config(), config.to_text().as_bytes())?;
    data.make_token()?;
    // A full disk may have left an empty key file.
    if fs::metadata(data.domain_key()).is_ok_and(|key| key.len() == 0) {
        remove(&data.domain_key())?;
    }
    // An interrupted attempt may have created the ledger for another domain.
    remove(&data.path().join(LEDGER))?;
    let (ledger, _) = Ledger::open_locked(lock, data.path(), ledger_options())?;
    if matches!(domain, Domain::Join(_)) {
        try_room(data)?;
    }
    Ok(PreparedNode { ledger, secret, config })
}

/// Reserves a directory for a new node, and takes its lock. `is_ours` decides whether an existing ledger without a key
/// may be replaced.
///
/// # Errors
/// When the directory holds a node, or the remains of one.
pub(crate) fn reserve_directory(data: &DataDir, is_ours: impl FnOnce(&Path) -> bool) -> anyhow::Result<DirLock> {
    data.create()?;
    let lock = DirLock::take(data.path())?;
    // Checked again: another process may have created a node while this one waited for the lock.
    data.create()?;
    let ledger = data.path().join(LEDGER);
    let is_free = !ledger.exists() || data.has_staged_key()? || never_ran(&ledger) || is_ours(&ledger);
    if !is_free {
        bail!(
            "{} contains a ledger, but no node.key: restore the key, or choose another --data-dir; nothing was changed",
            data.path().display()
        );
    }
    Ok(lock)
}

/// Returns whether a ledger holds at most the rows that `init` writes, so that its node has promised nothing. An
/// unreadable ledger, damaged or of a later version, may hold anything.
fn never_ran(ledger: &Path) -> bool {
    let is_empty = fs::metadata(ledger).is_ok_and(|file| file.len() == 0);
    is_empty || verify(ledger).is_ok_and(|report| report.ok && report.last_seq <= Seq(1))
}

fn remove(path: &Path) -> anyhow::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot remove {}", path.display()))
        }
        _ => Ok(()),
    }
}

/// Checks that the disk has room for the domain's response.
fn try_room(data: &DataDir) -> anyhow::Result<()> {
    let path = data.path().join("room");
    let tried = data.replace(&path, &vec![0; ROOM]);
    remove(&path)?;
    tried.with_context(|| {
        format!(
            "the disk that holds {} doesn't have enough space for a node; the token is still valid, so free some \
             space and try again",
            data.path().display()
        )
    })
}

/// Sends a join request to the token's issuer.
async fn join(secret: &[u8; 32], signer: &Signer, token: &Token) -> anyhow::Result<Joined> {
    let issuer = token.issuer.node;
    let request = genesis::join_request(token, signer.id(), clock::wall())?;
    let transport = transport::Config { proxy: net::proxy::from_environment(), ..transport::Config::new(*secret) };
    let (handle, mut events) = transport::start(transport).await?;
    handle.know(issuer, token.issuer.addresses.clone());
    // Nothing needs these events, but they must be read so that the transport's queue doesn't fill up.
    let draining = async { while events.next().await.is_some() {} };
    let response = tokio::select! {
        response = net::ask_once(&handle, issuer, request, JOIN_DEADLINE) => response,
        () = draining => bail!("the connection to the domain was lost"),
    };
    let other_version = handle.incompatible_peers().remove(&issuer);
    let stopped = tokio::time::timeout(Duration::from_secs(3), handle.stop()).await;
    if stopped.is_err() {
        tracing::debug!("the connection used to join the domain did not close in time");
    }
    let response = response.map_err(|refusal| {
        tracing::debug!(%refusal, "the join request failed");
        let is_silent = matches!(refusal.code(), Code::Unavailable | Code::Timeout);
        let why = match other_version {
            Some(other) => format!("it {other}"),
            None if is_silent => silence(&token.issuer.addresses),
            None => refusal.to_string(),
        };
        anyhow::anyhow!("cannot join at {issuer}: {why}")
    })?;
    match response.answer {
        Response::Joined(joined) => Ok(joined),
        // Strangers learn no more.
        Response::Refused(refusal) if refusal.code() == Code::NotAMember => {
            bail!(
                "the domain refused the token, which has already been used, has expired or was withdrawn: get another one with \
                 `tombolo domain invite`"
            )
        }
        Response::Refused(refusal) => bail!("the domain refused to admit this node: {refusal}"),
        _ => bail!("unexpected response type from {issuer}"),
    }
}

/// Explains why an issuer with these addresses may not have responded, and names the remedy.
fn silence(addresses: &[String]) -> String {
    let reach = addresses.iter().map(|address| Reach::of_address(address)).max().unwrap_or(Reach::Machine);
    let place = |address: &String| {
        let mut parts = address.split('/');
        let host = parts.nth(2)?;
        let port = parts.nth(1)?;
        Some(if ip_of(address).is_some_and(|ip| ip.is_ipv6()) {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        })
    };
    let widest = addresses.iter().filter(|address| Reach::of_address(address) == reach);
    let places = widest.filter_map(place).collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(", ");
    let remedy = match reach {
        Reach::Machine => {
            "That node only accepts connections from its own machine: to join from another machine, change `listen` \
             in its config.toml"
        }
        Reach::Site => {
            "That node can only be reached from its own network: to join from another network, forward its port at \
             the router and set `external-addresses` in its config.toml, or create the domain on a server"
        }
        Reach::World => "Open this port in that node's firewall, for UDP and TCP",
    };
    format!("it is not responding at {places}. Check that the inviting node is running. {remedy}")
}

#[cfg(test)]
mod tests {
    use super::silence;

    #[test]
    fn a_silent_issuer_is_named_by_its_widest_addresses_each_once() {
        let mut addresses: Vec<_> =
            ["/ip4/127.0.0.1/tcp/7401", "/ip4/192.168.1.11/tcp/7401", "/ip4/192.168.1.11/udp/7401/quic-v1"]
                .map(String::from)
                .into();
        let text = silence(&addresses);
        assert!(text.starts_with("it is not responding at 192.168.1.11:7401. "), "{text}");
        assert!(text.contains("its own network"), "{text}");
        addresses.push("/ip6/2001:db8::1/tcp/443".to_owned());
        let text = silence(&addresses);
        assert!(text.starts_with("it is not responding at [2001:db8::1]:443. "), "{text}");
        assert!(text.contains("firewall"), "{text}");
    }
}
