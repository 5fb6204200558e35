//! Opens the sockets of QUIC, with the settings of their connections.

use std::{
    fs, io,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Duration,
};

use libp2p::identity::Keypair;
use quinn::{
    ClientConfig, Endpoint, EndpointConfig, ServerConfig, TokioRuntime, TransportConfig,
    crypto::rustls::{QuicClientConfig, QuicServerConfig},
};
use quinn_proto::HashedConnectionIdGenerator;
use ring::hmac;
use socket2::{Domain, Socket, Type};

use super::{congestion::Tolerance, muxer::FIRST_STREAMS, tls};
use crate::config::Config;

/// Receive window of a stream. It allows 52 MB/s at a round-trip time of 80 ms, and 21 MB/s at 200 ms. Data that is read at once
/// takes no memory.
const STREAM_WINDOW: u32 = 4 << 20;
/// Receive window of a connection. Tunnels with credit leave nothing in it, and `tunnel/stalls.rs` keeps a third of it free of
/// those without. That is more than a sender has on the way.
const CONNECTION_WINDOW: u32 = 48 << 20;
/// Number of keep-alives within the longest silence of a connection, so that a few of them may get lost.
const KEEP_ALIVES: u32 = 4;
/// Routers may forget a silent flow of UDP after half a minute.
const LONGEST_KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Buffer of a socket: as much as one fast stream may send at once. The 208 KiB of Linux lose the bursts of a distant peer.
const BUFFER: usize = 4 << 20;
/// Names the key with which a restarted node ends the connections of its last run. libp2p's transport uses the same.
const RESET_KEY: &[u8] = b"libp2p quic stateless reset key";
/// Names the key from which the signatures in connection ids are derived.
const ID_KEY: &[u8] = b"tombolo quic connection id key";

/// The settings of all sockets of one node.
pub(crate) struct Endpoints {
    endpoint: EndpointConfig,
    id_key: Option<hmac::Key>,
    client: ClientConfig,
    server: ServerConfig,
}

impl Endpoints {
    pub(crate) fn new(config: &Config, key: &Keypair) -> io::Result<Self> {
        let connections = Arc::new(connections(config));
        let client = tls::dialler(key, tls::has_fast_aes())?;
        let mut client = ClientConfig::new(Arc::new(QuicClientConfig::try_from(client).map_err(io::Error::other)?));
        client.transport_config(Arc::clone(&connections));
        let server = tls::listener(key, tls::has_fast_aes())?;
        let mut server =
            ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(server).map_err(io::Error::other)?));
        // The swarm would not learn a peer's new address, so such a peer dials again.
        server.transport_config(connections).migration(false);
        let mut endpoint = EndpointConfig::default();
        if let Some(secret) = key.derive_secret(RESET_KEY) {
            endpoint.reset_key(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, &secret)));
        }
        endpoint.supported_versions(vec![1]);
        let id_key = key.derive_secret(ID_KEY).map(|secret| hmac::Key::new(hmac::HMAC_SHA256, &secret));
        Ok(Self { endpoint, id_key, client, server })
    }

    /// Opens a socket that accepts connections, and can dial.
    pub(super) fn listener(&self, at: SocketAddr) -> io::Result<Endpoint> {
        self.open(at, Some(self.server.clone()))
    }

    /// Opens a socket that accepts no connections.
    pub(super) fn dialler(&self, at: SocketAddr) -> io::Result<Endpoint> {
        self.open(at, None)
    }

    fn open(&self, at: SocketAddr, server: Option<ServerConfig>) -> io::Result<Endpoint> {
        let socket = Socket::new(Domain::for_address(at), Type::DGRAM, None)?;
        if at.is_ipv6() {
            socket.set_only_v6(true)?;
        }
        socket.bind(&at.into())?;
        enlarge(&socket);
        let socket = UdpSocket::from(socket);
        let settings = self.settings_at(socket.local_addr()?);
        let mut endpoint = Endpoint::new(settings, server, socket, Arc::new(TokioRuntime))?;
        endpoint.set_default_client_config(self.client.clone());
        Ok(endpoint)
    }

    /// quinn only resets a connection whose id it recognises, so a socket signs its ids with the same key in every run. Each socket has
    /// its own key: otherwise an observer could get the reset for one socket's connection by sending its packet to another.
    fn settings_at(&self, at: SocketAddr) -> EndpointConfig {
        let mut settings = self.endpoint.clone();
        let tag = self.id_key.as_ref().map(|key| hmac::sign(key, at.to_string().as_bytes()));
        if let Some(key) = tag.and_then(|tag| tag.as_ref().first_chunk().copied()).map(u64::from_le_bytes) {
            settings.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(key)));
        }
        settings
    }
}

fn connections(config: &Config) -> TransportConfig {
    // The same silence as for TCP. QUIC uses the shorter one of both ends, so the peer's setting counts too.
    let silence = config.silence_timeout().to_std();
    let mut settings = TransportConfig::default();
    settings
        .max_idle_timeout(silence.try_into().ok())
        .keep_alive_interval(Some(keep_alive_interval(silence)))
        .stream_receive_window(STREAM_WINDOW.into())
        .receive_window(CONNECTION_WINDOW.into())
        .max_concurrent_bidi_streams(FIRST_STREAMS.into())
        .congestion_controller_factory(Arc::new(Tolerance))
        // Nothing reads these, so a peer could fill their buffers.
        .max_concurrent_uni_streams(0_u8.into())
        .datagram_receive_buffer_size(None)
        // It shows observers the round-trip time.
        .allow_spin(false);
    settings
}

fn keep_alive_interval(silence: Duration) -> Duration {
    (silence / KEEP_ALIVES).min(LONGEST_KEEP_ALIVE_INTERVAL)
}

/// Enlarges the buffers of a socket, as far as the system allows.
fn enlarge(socket: &Socket) {
    // Linux cuts a size to its limit, which may be below the present size. It reserves twice the size, and reports that.
    let allowed = |limit: &str| {
        let text = fs::read_to_string(format!("/proc/sys/net/core/{limit}")).ok();
        text.and_then(|text| text.trim().parse().ok()).unwrap_or(BUFFER).min(BUFFER)
    };
    let receive = allowed("rmem_max");
    let send = allowed("wmem_max");
    if socket.recv_buffer_size().is_ok_and(|size| size < 2 * receive) {
        let _ = socket.set_recv_buffer_size(receive);
    }
    if socket.send_buffer_size().is_ok_and(|size| size < 2 * send) {
        let _ = socket.set_send_buffer_size(send);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use kernel::Span;
    use quinn::ConnectionError;

    use super::*;

    #[tokio::test]
    async fn a_restarted_node_resets_the_connections_of_its_killed_run() {
        let start = |key: &Keypair| Endpoints::new(&Config::new([1; 32]), key).unwrap();
        let key = Keypair::generate_ed25519();
        let loopback = "127.0.0.1:0".parse().unwrap();
        let run = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let entered = run.handle().enter();
        let listener = start(&key).listener(loopback).unwrap();
        drop(entered);
        let at = listener.local_addr().unwrap();
        let accepted = run.spawn(async move { listener.accept().await.unwrap().await.unwrap() });
        let dialler = start(&Keypair::generate_ed25519()).dialler(loopback).unwrap();
        let near = dialler.connect(at, "l").unwrap().await.unwrap();
        let far = accepted.await.unwrap();
        // Without its tasks, the listener can't close the connection.
        tokio::task::spawn_blocking(move || drop((run, far))).await.unwrap();

        let _restarted = start(&key).listener(at).unwrap();
        near.open_bi().await.unwrap().0.write_all(b"hello").await.unwrap();
        assert_eq!(near.closed().await, ConnectionError::Reset);
    }

    #[test]
    fn quic_waits_as_long_for_a_silent_peer_as_the_pings_say() {
        for (ping_every, ping_failures, idle, keep_alive) in [
            (Span::secs(15), 3, 45_000, Duration::from_secs(5)),
            (Span::secs(60), 5, 300_000, Duration::from_secs(5)),
            (Span::secs(1), 4, 4_000, Duration::from_secs(1)),
            (Span::millis(100), 5, 500, Duration::from_millis(125)),
        ] {
            // quinn has no other way to read its settings.
            let settings = format!("{:?}", connections(&Config { ping_every, ping_failures, ..Config::new([1; 32]) }));
            assert!(settings.contains(&format!("max_idle_timeout: Some({idle})")), "{settings}");
            assert!(settings.contains(&format!("keep_alive_interval: Some({keep_alive:?})")), "{settings}");
        }
    }
}
