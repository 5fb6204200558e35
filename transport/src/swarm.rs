//! Builds the swarm. It uses QUIC, and TCP with Noise and Yamux, and dials names as well; or it uses another
//! carrier of bytes, with Noise and Yamux as well.

use std::{io, time::Duration};

use futures::{AsyncRead, AsyncWrite};
use libp2p::{
    Swarm, Transport, allow_block_list,
    connection_limits::{self, ConnectionLimits},
    core::{transport::timeout::TransportTimeout, upgrade::Version},
    identify,
    identity::Keypair,
    mdns, noise, ping, relay,
    swarm::{self, FromSwarm},
    tcp, upnp, yamux,
};

use crate::{
    behaviour::Behaviour,
    carrier::{Carried, Carrier},
    circuits::{self, Members},
    config::Config,
    entrance::Entrance,
    filtered::Filtered,
    listen,
    named::Named,
    network::{MAX_STREAMS, Network},
    proxy::WithProxy,
    quic::{Endpoints, Quic},
    relay::Ends,
    streams,
    version::PROTOCOL,
};

/// Maximum number of tunnels with one peer, in both directions together. Yamux closes a connection with more than
/// `MAX_STREAMS`; the rest is for requests, and for libp2p itself.
pub(crate) const TUNNELS_PER_PEER: usize = MAX_STREAMS - 512;

/// Maximum number of streams of one connection whose protocol is being negotiated; libp2p resets further ones.
const NEGOTIATING: usize = 1024;

/// Interval of mDNS queries. The first one may get lost, and libp2p's default of five minutes is long.
const MDNS_INTERVAL: Duration = Duration::from_secs(30);

/// Builds a swarm that doesn't listen yet.
pub(crate) fn build(
    config: &Config,
    key: &Keypair,
    mut network: Network,
    members: &Members,
    ends: Ends,
) -> io::Result<Swarm<Behaviour>> {
    let mut behaviour = behaviour(config, key)?;
    if let Some(least) = config.hole_punching {
        let me = key.public().to_peer_id();
        let (relayed, client) = relay::client::new(me);
        let relayed = TransportTimeout::new(upgraded(relayed, key)?, circuits::LIFETIME);
        network = relayed.or_transport(network).map(|either, _| either.into_inner()).boxed();
        behaviour.relay = Some(circuits::relay(me, members, &config.limits)).into();
        behaviour.circuits = Some(client).into();
        behaviour.dcutr = Some(circuits::dcutr(me, least)).into();
    }
    let through_pool = TransportTimeout::new(upgraded(ends, key)?, config.connect_within.to_std());
    let network = through_pool.or_transport(network).map(|either, _| either.into_inner()).boxed();
    let network = Entrance::new(network, config.limits.pending_in as usize).boxed();
    let swarm_config = swarm::Config::with_tokio_executor()
        .with_idle_connection_timeout(config.idle_timeout.to_std())
        // The first bytes of a stream travel with the name of its protocol: see `peer_stream.rs`.
        .with_substream_upgrade_protocol_override(Version::V1Lazy)
        // Many clients may connect to a workload at the same moment.
        .with_max_negotiating_inbound_streams(NEGOTIATING)
        // Dials QUIC first and TCP a moment later, and uses the first that connects.
        .with_smart_dial();
    Ok(Swarm::new(network, behaviour, key.public().to_peer_id(), swarm_config))
}

/// Returns the machine's network, with its proxy.
pub(crate) fn machine(config: &Config, key: &Keypair) -> io::Result<Network> {
    let direct = direct(config, key)?;
    let Some(proxy) = config.proxy.clone() else { return Ok(direct) };
    let proxied = TransportTimeout::new(upgraded(proxy, key)?, config.connect_within.to_std()).boxed();
    Ok(WithProxy { direct, proxied }.boxed())
}

/// Returns the machine's network without a proxy: QUIC and TCP.
pub(crate) fn direct(config: &Config, key: &Keypair) -> io::Result<Network> {
    Ok(Named::new(transport_by_number(config, key)?).boxed())
}

/// Returns a network over another carrier, used like TCP.
pub(crate) fn carried(config: &Config, key: &Keypair, carrier: impl Carrier) -> io::Result<Network> {
    let network = upgraded(Carried::new(carrier), key)?;
    Ok(TransportTimeout::new(network, config.connect_within.to_std()).boxed())
}

/// Adds Noise and Yamux to a byte transport.
fn upgraded<T>(bytes: T, key: &Keypair) -> io::Result<Network>
where
    T: Transport<Output: AsyncRead + AsyncWrite + Send + Unpin + 'static, Error: Send + Sync> + Send + Unpin + 'static,
    T::Dial: Send + 'static,
    T::ListenerUpgrade: Send + 'static,
    T::Error: 'static,
{
    let mut yamux_config = yamux::Config::default();
    yamux_config.set_max_num_streams(MAX_STREAMS);
    let upgraded = bytes
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(key).map_err(io::Error::other)?)
        .multiplex(yamux_config);
    Ok(upgraded.boxed())
}

fn transport_by_number(config: &Config, key: &Keypair) -> io::Result<Network> {
    let tcp = upgraded(tcp::tokio::Transport::new(tcp::Config::new().nodelay(true)), key)?;
    let both = Quic::new(Endpoints::new(config, key)?).or_transport(tcp).map(|either, _| either.into_inner());
    Ok(TransportTimeout::new(both, config.connect_within.to_std()).boxed())
}

fn behaviour(config: &Config, key: &Keypair) -> io::Result<Behaviour> {
    let limits = &config.limits;
    let connection_limits = ConnectionLimits::default()
        .with_max_established(Some(limits.connections))
        .with_max_established_incoming(Some(limits.connections - limits.connections / 8))
        .with_max_established_per_peer(Some(limits.connections_per_peer))
        .with_max_pending_outgoing(Some(limits.pending_out));

    let identify = identify::Config::new(format!("/tombolo/{PROTOCOL}"), key.public())
        .with_agent_version(format!("tombolo/{}", config.version))
        // The application sends this node's addresses to trusted peers only.
        .with_hide_listen_addrs(true)
        // The transport has its own address book, which is stricter.
        .with_cache_size(0);

    let mdns = config
        .mdns
        .then(|| {
            mdns::tokio::Behaviour::new(
                mdns::Config { query_interval: MDNS_INTERVAL, ..Default::default() },
                key.public().to_peer_id(),
            )
        })
        .transpose()?;

    Ok(Behaviour {
        limits: connection_limits::Behaviour::new(connection_limits),
        blocked: allow_block_list::Behaviour::default(),
        streams: streams::Behaviour::default(),
        ping: ping::Behaviour::new(
            // Late pongs count too, so use the full timeout. The driver measures the silence itself, since libp2p hides
            // the first failure.
            ping::Config::new()
                .with_interval(config.ping_every.to_std())
                .with_timeout(config.silence_timeout().to_std()),
        ),
        identify: Filtered::new(identify::Behaviour::new(identify), |event| {
            !matches!(event, FromSwarm::ExternalAddrConfirmed(_))
        }),
        mdns: mdns.into(),
        relay: None.into(),
        circuits: None.into(),
        dcutr: None.into(),
        upnp: config.map_ports.then(port_mapping).into(),
    })
}

/// Returns UPnP for the address in the router's network. The router would refuse others, such as Docker's, and libp2p would then
/// forget the working mapping of the same port.
pub(crate) fn port_mapping() -> Filtered<upnp::tokio::Behaviour> {
    Filtered::new(upnp::tokio::Behaviour::default(), |event| match event {
        FromSwarm::NewListenAddr(new) => listen::is_on_default_route(new.addr),
        // The same would happen when any other address ends. The router removes a mapping after an hour.
        _ => false,
    })
}
