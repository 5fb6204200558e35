//! Starts the transport: builds the swarm, listens, and spawns the driver.

use std::sync::Arc;

use futures::future::BoxFuture;
use libp2p::{Multiaddr, identity::Keypair};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::{
    carrier::Carrier,
    circuits::Members,
    config::Config,
    driver::Driver,
    event::{Events, Outbox},
    handle::{Handle, PendingSettings, Shared},
    id,
    listen::{self, StartError},
    network::Network,
    pool::Pool,
    relaying::Relaying,
    session::Sessions,
    swarm,
    tunnel::Unread,
};

/// Length of the command queue; callers wait while it is full.
const COMMANDS: usize = 256;

/// Starts a node's transport on the machine's network. Returns when it listens on every configured address.
///
/// # Errors
/// The address that can't be used, and the reason. Nothing keeps running then.
pub fn start(config: Config) -> BoxFuture<'static, Result<(Handle, Events), StartError>> {
    Box::pin(async move {
        let key = key(&config)?;
        let network = swarm::machine(&config, &key).map_err(StartError::Network)?;
        start_on(config, &key, network, listen::probe).await
    })
}

/// Starts a node's transport over another [`Carrier`]. Its addresses are `/ip4/…/tcp/…` (or ip6), without DNS names.
///
/// # Errors
/// The address that can't be used, and the reason. Nothing keeps running then.
pub fn start_over(config: Config, carrier: impl Carrier) -> BoxFuture<'static, Result<(Handle, Events), StartError>> {
    Box::pin(async move {
        let key = key(&config)?;
        let network = swarm::carried(&config, &key, carrier).map_err(StartError::Network)?;
        // The carrier itself reports addresses on which it can't listen.
        start_on(config, &key, network, |_| Ok(())).await
    })
}

fn key(config: &Config) -> Result<Keypair, StartError> {
    Keypair::ed25519_from_bytes(config.secret).map_err(|error| StartError::Network(std::io::Error::other(error)))
}

async fn start_on(
    config: Config,
    key: &Keypair,
    network: Network,
    probe: impl Fn(&Multiaddr) -> Result<(), StartError>,
) -> Result<(Handle, Events), StartError> {
    let failed = |error: std::io::Error| StartError::Network(error);
    let listen = config.listen.iter().map(|text| listen::parse(text)).collect::<Result<Vec<_>, _>>()?;
    // Ignore addresses that don't parse; another program wrote them.
    let listened: Vec<_> = config.listened.iter().filter_map(|text| listen::parse(text).ok()).collect();
    let bootstrap = config.bootstrap.iter().map(|text| listen::parse_with_peer(text)).collect::<Result<Vec<_>, _>>()?;
    let id = id::node(&key.public().to_peer_id());
    let id = id.ok_or_else(|| failed(std::io::Error::other("the key is not ed25519")))?;

    let (outbox, events) = Outbox::new(config.limits.events);
    let (commands, inbox) = mpsc::channel(COMMANDS);
    let shared = Arc::new(Shared {
        sessions: Sessions::default(),
        unread: Unread::default(),
        pool: Pool::default(),
        incompatible: watch::Sender::default(),
        id,
        config,
        settings: PendingSettings::default(),
        stopping: CancellationToken::new(),
        stopped: CancellationToken::new(),
    });
    let members = Members::default();
    let relaying = Relaying { commands: commands.downgrade(), shared: shared.clone() };
    let (ends, arrivals) = relaying.ends();
    let swarm = swarm::build(&shared.config, key, network, &members, ends).map_err(failed)?;
    let mut driver = Driver::new(swarm, inbox, outbox, members, relaying, arrivals);
    driver.listen(listen, &listened, probe).await?;
    driver.probe_original(&listened);
    driver.bootstrap(bootstrap);
    // The task ends when the transport is stopped or the last handle is dropped; `Handle::stop` waits for it.
    tokio::spawn(driver.run());
    Ok((Handle::new(commands, shared), events))
}
