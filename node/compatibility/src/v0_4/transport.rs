//! Generated: the public API of `transport` in version 0.4 (commit ef7118f0).
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.

use crate::support::*;

fn Answer_1() { let it: *mut transport::Answer = any_value(); exactly!(it: *mut (transport::Responder)); }
fn AnswerError_1() { let it: *mut transport::AnswerError = any_value(); exactly!(it: *mut (transport::ResponseError)); }
fn AskError_1() { let it: *mut transport::AskError = any_value(); exactly!(it: *mut (transport::RequestError)); }
fn ByteStream_1<This>() where This: ?Sized + transport::ByteStream { { fn has<This, It>() where This: ?Sized + transport::ByteStream, It: ?Sized + tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin {} has::<This, This>(); } }
fn ByteStream_2<This>() where This: ?Sized + transport::ByteStream { let _: &dyn transport::ByteStream; }
fn ByteStream_3<T>() where T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin { { fn has<T, It>() where T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin, It: ?Sized + transport::ByteStream {} has::<T, T>(); } }
fn Carrier_1<This>() where This: ?Sized + transport::Carrier { { fn has<This, It>() where This: ?Sized + transport::Carrier, It: ?Sized + Send + Sync + 'static {} has::<This, This>(); } }
fn Carrier_2<This>() where This: ?Sized + transport::Carrier { let _: &dyn transport::Carrier; }
fn Carrier_listen_1<This>() where This: ?Sized + transport::Carrier { let _: fn(&This, std::net::SocketAddr) -> futures::future::BoxFuture<'static, std::io::Result<(std::net::SocketAddr, transport::Incoming)>> = <This as transport::Carrier>::listen; }
fn Carrier_dial_1<This>() where This: ?Sized + transport::Carrier { let _: fn(&This, std::net::SocketAddr) -> futures::future::BoxFuture<'static, std::io::Result<Box<dyn transport::ByteStream>>> = <This as transport::Carrier>::dial; }
fn Carrier_3() {
    struct Outside<Any>(Any);
    impl<Any> transport::Carrier for Outside<Any> where Self: Send + Sync + 'static {
        fn listen(self: &Self, _: std::net::SocketAddr) -> futures::future::BoxFuture<'static, std::io::Result<(std::net::SocketAddr, transport::Incoming)>> { any_value() }
        fn dial(self: &Self, _: std::net::SocketAddr) -> futures::future::BoxFuture<'static, std::io::Result<Box<dyn transport::ByteStream>>> { any_value() }
    }
}
fn Config_1() { match any_value::<transport::Config>() { transport::Config { secret, listen, listened, bootstrap, mdns, hole_punching, map_ports, proxy, ping_every, ping_failures, idle_timeout, connect_within, transfer_within, answer_within, redial_first, redial_most, chance, instance, version, limits } => { exactly!(secret: [u8; 32], listen: Vec<String>, listened: Vec<String>, bootstrap: Vec<String>, mdns: bool, hole_punching: Option<kernel::Reach>, map_ports: bool, proxy: Option<transport::Proxy>, ping_every: kernel::Span, ping_failures: u32, idle_timeout: kernel::Span, connect_within: kernel::Span, transfer_within: kernel::Span, answer_within: kernel::Span, redial_first: kernel::Span, redial_most: kernel::Span, chance: u64, instance: transport::NodeInstance, version: String, limits: transport::Limits); let _ = transport::Config { secret, listen, listened, bootstrap, mdns, hole_punching, map_ports, proxy, ping_every, ping_failures, idle_timeout, connect_within, transfer_within, answer_within, redial_first, redial_most, chance, instance, version, limits }; } } }
fn Config_new_1() { let _: fn([u8; 32]) -> transport::Config = <transport::Config>::new; }
fn Config_2() { implements!(transport::Config: Clone + Send + Sync + Unpin); }
fn DialError_1() {
    match any_value::<transport::DialError>() {
        transport::DialError::Address { address, reason } => { exactly!(address: String, reason: String); let _ = transport::DialError::Address { address, reason }; }
        transport::DialError::Unreachable { address, reason } => { exactly!(address: String, reason: String); let _ = transport::DialError::Unreachable { address, reason }; }
        transport::DialError::Stopped => {}
    }
}
fn DialError_2() { implements!(transport::DialError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Event_1() {
    match any_value::<transport::Event>() {
        transport::Event::Listening { address } => { exactly!(address: String); let _ = transport::Event::Listening { address }; }
        transport::Event::Connected { peer, address, dialled } => { exactly!(peer: kernel::NodeId, address: String, dialled: bool); let _ = transport::Event::Connected { peer, address, dialled }; }
        transport::Event::Punched { peer } => { exactly!(peer: kernel::NodeId); let _ = transport::Event::Punched { peer }; }
        transport::Event::Disconnected { peer } => { exactly!(peer: kernel::NodeId); let _ = transport::Event::Disconnected { peer }; }
        transport::Event::Request { peer, protocol, body, answer } => { exactly!(peer: kernel::NodeId, protocol: transport::Protocol, body: Vec<u8>, answer: transport::Responder); let _ = transport::Event::Request { peer, protocol, body, answer }; }
        transport::Event::Opened { peer, tunnel } => { exactly!(peer: kernel::NodeId, tunnel: transport::Tunnel); let _ = transport::Event::Opened { peer, tunnel }; }
        transport::Event::OpenedLibrary { peer, stream } => { exactly!(peer: kernel::NodeId, stream: transport::Tunnel); let _ = transport::Event::OpenedLibrary { peer, stream }; }
        transport::Event::RoundTrip { peer, span } => { exactly!(peer: kernel::NodeId, span: kernel::Span); let _ = transport::Event::RoundTrip { peer, span }; }
        transport::Event::Found { peer, addresses } => { exactly!(peer: kernel::NodeId, addresses: Vec<String>); let _ = transport::Event::Found { peer, addresses }; }
        transport::Event::Unreachable { peer } => { exactly!(peer: kernel::NodeId); let _ = transport::Event::Unreachable { peer }; }
        transport::Event::DuplicatePeer { peer, kept, refused } => { exactly!(peer: kernel::NodeId, kept: String, refused: String); let _ = transport::Event::DuplicatePeer { peer, kept, refused }; }
        transport::Event::DuplicateSelf { by, refused, address } => { exactly!(by: kernel::NodeId, refused: bool, address: String); let _ = transport::Event::DuplicateSelf { by, refused, address }; }
    }
}
fn Event_2() { implements!(transport::Event: Send + Sync + Unpin + std::fmt::Debug); }
fn Events_1() { match any_value::<transport::Events>() { transport::Events { .. } => {} } }
fn Events_next_1() { let _ = |a0: &mut transport::Events| { let it = <transport::Events>::next(a0); let _: &dyn Future<Output = Option<transport::Event>> = &it; }; }
fn Events_next_2() { let _ = |a0: &mut transport::Events| is_send(<transport::Events>::next(a0)); }
fn Events_2() { implements!(transport::Events: Send + Sync + Unpin + std::fmt::Debug); }
fn FrameError_1() {
    match any_value::<transport::FrameError>() {
        transport::FrameError::NotAFrame => {}
        transport::FrameError::Version(f0) => { exactly!(f0: u16); let _ = transport::FrameError::Version(f0); }
        transport::FrameError::TooLarge { size, limit } => { exactly!(size: usize, limit: usize); let _ = transport::FrameError::TooLarge { size, limit }; }
        transport::FrameError::Broken(f0) => { exactly!(f0: std::io::Error); let _ = transport::FrameError::Broken(f0); }
    }
}
fn FrameError_2() { implements!(transport::FrameError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Grouping_1() { match any_value::<transport::Grouping>() { transport::Grouping { .. } => {} } }
fn Grouping_join_1() { let _: fn(transport::Grouping, [u8; 16]) = <transport::Grouping>::join; }
fn Grouping_2() { implements!(transport::Grouping: Default + Send + Sync + Unpin + std::fmt::Debug); }
fn Handle_1() { match any_value::<transport::Handle>() { transport::Handle { .. } => {} } }
fn Handle_id_1() { let _: fn(&transport::Handle) -> kernel::NodeId = <transport::Handle>::id; }
fn Handle_request_1() { let _: for<'this> fn(&'this transport::Handle, kernel::NodeId, transport::Protocol, Vec<u8>, kernel::Span) -> futures::future::BoxFuture<'this, Result<Vec<u8>, transport::RequestError>> = <transport::Handle>::request; }
fn Handle_ask_1() { let _: for<'this> fn(&'this transport::Handle, kernel::NodeId, transport::Protocol, Vec<u8>, kernel::Span) -> futures::future::BoxFuture<'this, Result<Vec<u8>, transport::RequestError>> = <transport::Handle>::ask; }
fn Handle_open_1() { let _: for<'this> fn(&'this transport::Handle, kernel::NodeId) -> futures::future::BoxFuture<'this, Result<transport::Tunnel, transport::OpenError>> = <transport::Handle>::open; }
fn Handle_open_library_1() { let _: for<'this> fn(&'this transport::Handle, kernel::NodeId) -> futures::future::BoxFuture<'this, Result<transport::Tunnel, transport::OpenError>> = <transport::Handle>::open_library; }
fn Handle_know_1() { let _: fn(&transport::Handle, kernel::NodeId, Vec<String>) = <transport::Handle>::know; }
fn Handle_add_old_addresses_1() { let _: fn(&transport::Handle, kernel::NodeId, Vec<String>) = <transport::Handle>::add_old_addresses; }
fn Handle_probe_addresses_1() { let _: fn(&transport::Handle, kernel::NodeId, Vec<String>) = <transport::Handle>::probe_addresses; }
fn Handle_dial_1<'a>(_: &'a transport::Handle, _: &'a str) { let _: fn(&'a transport::Handle, &'a str) -> futures::future::BoxFuture<'a, Result<kernel::NodeId, transport::DialError>> = <transport::Handle>::dial; }
fn Handle_test_addresses_1<'a>(_: &'a transport::Handle, _: &'a [String]) { let _: fn(&'a transport::Handle, kernel::NodeId, &'a [String]) -> futures::future::BoxFuture<'a, Result<Vec<String>, transport::OpenError>> = <transport::Handle>::test_addresses; }
fn Handle_failing_addresses_1() { let _: for<'this> fn(&'this transport::Handle, kernel::NodeId, Vec<String>) -> futures::future::BoxFuture<'this, Vec<String>> = <transport::Handle>::failing_addresses; }
fn Handle_block_1() { let _: fn(&transport::Handle, kernel::NodeId) = <transport::Handle>::block; }
fn Handle_unblock_1() { let _: fn(&transport::Handle, kernel::NodeId) = <transport::Handle>::unblock; }
fn Handle_keep_1() { let _: fn(&transport::Handle, kernel::NodeId, bool) = <transport::Handle>::keep; }
fn Handle_trust_1() { let _: fn(&transport::Handle, kernel::NodeId, bool) = <transport::Handle>::trust; }
fn Handle_set_membership_1() { let _: fn(&transport::Handle, kernel::NodeId, Option<transport::Membership>) = <transport::Handle>::set_membership; }
fn Handle_set_pool_peers_1() { let _: fn(&transport::Handle, std::collections::BTreeSet<kernel::NodeId>) = <transport::Handle>::set_pool_peers; }
fn Handle_relayed_peers_1() { let _: fn(&transport::Handle) -> std::collections::BTreeMap<kernel::NodeId, kernel::NodeId> = <transport::Handle>::relayed_peers; }
fn Handle_relay_use_1() { let _: fn(&transport::Handle) -> transport::RelayUse = <transport::Handle>::relay_use; }
fn Handle_listen_1() { let _ = |a0: &transport::Handle, a1: &str| { let it = <transport::Handle>::listen(a0, a1); let _: &dyn Future<Output = Result<(), transport::StartError>> = &it; }; }
fn Handle_listen_2() { let _ = |a0: &transport::Handle, a1: &str| is_send(<transport::Handle>::listen(a0, a1)); }
fn Handle_listening_1() { let _ = |a0: &transport::Handle| { let it = <transport::Handle>::listening(a0); let _: &dyn Future<Output = Vec<String>> = &it; }; }
fn Handle_listening_2() { let _ = |a0: &transport::Handle| is_send(<transport::Handle>::listening(a0)); }
fn Handle_mapped_1() { let _ = |a0: &transport::Handle| { let it = <transport::Handle>::mapped(a0); let _: &dyn Future<Output = Vec<String>> = &it; }; }
fn Handle_mapped_2() { let _ = |a0: &transport::Handle| is_send(<transport::Handle>::mapped(a0)); }
fn Handle_stop_1() { let _ = |a0: transport::Handle| { let it = <transport::Handle>::stop(a0); let _: &dyn Future<Output = ()> = &it; }; }
fn Handle_stop_2() { let _ = |a0: transport::Handle| is_send(<transport::Handle>::stop(a0)); }
fn Handle_2() { implements!(transport::Handle: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn Incoming_1() { let it: *mut transport::Incoming = any_value(); exactly!(it: *mut (futures::stream::BoxStream<'static, std::io::Result<(Box<dyn transport::ByteStream>, std::net::SocketAddr)>>)); }
fn Limits_1() { match any_value::<transport::Limits>() { transport::Limits { connections, connections_per_peer, pending_in, pending_out, requests, requests_per_peer, tunnels_per_peer, outgoing_per_peer, request_bytes, answer_bytes, events, known_peers, known_addresses } => { exactly!(connections: u32, connections_per_peer: u32, pending_in: u32, pending_out: u32, requests: usize, requests_per_peer: usize, tunnels_per_peer: usize, outgoing_per_peer: usize, request_bytes: usize, answer_bytes: usize, events: usize, known_peers: usize, known_addresses: usize); let _ = transport::Limits { connections, connections_per_peer, pending_in, pending_out, requests, requests_per_peer, tunnels_per_peer, outgoing_per_peer, request_bytes, answer_bytes, events, known_peers, known_addresses }; } } }
fn Limits_2() { implements!(transport::Limits: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Membership_1() {
    match any_value::<transport::Membership>() {
        transport::Membership::Member => {}
        transport::Membership::Supernode => {}
    }
}
fn Membership_2() { implements!(transport::Membership: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn NodeInstance_1() { match any_value::<transport::NodeInstance>() { transport::NodeInstance { started, nonce } => { exactly!(started: u64, nonce: u64); let _ = transport::NodeInstance { started, nonce }; } } }
fn NodeInstance_2() { implements!(transport::NodeInstance: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
fn OpenError_1() {
    match any_value::<transport::OpenError>() {
        transport::OpenError::Unreachable { peer, reason } => { exactly!(peer: kernel::NodeId, reason: String); let _ = transport::OpenError::Unreachable { peer, reason }; }
        transport::OpenError::Blocked(f0) => { exactly!(f0: kernel::NodeId); let _ = transport::OpenError::Blocked(f0); }
        transport::OpenError::Busy(f0) => { exactly!(f0: kernel::NodeId); let _ = transport::OpenError::Busy(f0); }
        transport::OpenError::Unsupported(f0) => { exactly!(f0: kernel::NodeId); let _ = transport::OpenError::Unsupported(f0); }
        transport::OpenError::Timeout(f0) => { exactly!(f0: kernel::NodeId); let _ = transport::OpenError::Timeout(f0); }
        transport::OpenError::Closed(f0) => { exactly!(f0: kernel::NodeId); let _ = transport::OpenError::Closed(f0); }
        transport::OpenError::Stopped => {}
    }
}
fn OpenError_2() { implements!(transport::OpenError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn OpenError_3() { implements!(transport::RequestError: From<transport::OpenError>); }
fn Protocol_1() {
    match any_value::<transport::Protocol>() {
        transport::Protocol::Rear => {}
        transport::Protocol::Federation => {}
    }
}
const fn Protocol_name_1() { std::mem::forget(<transport::Protocol>::name(any_value::<transport::Protocol>())); }
fn Protocol_name_2() { let _: fn(transport::Protocol) -> &'static str = <transport::Protocol>::name; }
fn Protocol_2() { implements!(transport::Protocol: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display); }
fn Proxy_1() { match any_value::<transport::Proxy>() { transport::Proxy { .. } => {} } }
fn Proxy_new_1() { let _: fn(&str, &str) -> Result<transport::Proxy, transport::UnusableProxy> = <transport::Proxy>::new; }
fn Proxy_2() { implements!(transport::Proxy: Clone + Send + Sync + Unpin + libp2p::core::transport::Transport<Output = tokio_util::compat::Compat<tokio::net::TcpStream>, Error = std::io::Error, ListenerUpgrade = futures::future::Pending<Result<<transport::Proxy as libp2p::core::transport::Transport>::Output, std::io::Error>>, Dial = std::pin::Pin<Box<dyn Future<Output = Result<<transport::Proxy as libp2p::core::transport::Transport>::Output, std::io::Error>> + Send>>> + std::fmt::Debug); }
fn RelayUse_1() { match any_value::<transport::RelayUse>() { transport::RelayUse { connections, bytes, .. } => { exactly!(connections: usize, bytes: u64); } } }
fn RelayUse_2() { implements!(transport::RelayUse: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn RequestError_1() {
    match any_value::<transport::RequestError>() {
        transport::RequestError::NotSent(f0) => { exactly!(f0: transport::OpenError); let _ = transport::RequestError::NotSent(f0); }
        transport::RequestError::Timeout { peer, deadline } => { exactly!(peer: kernel::NodeId, deadline: kernel::Span); let _ = transport::RequestError::Timeout { peer, deadline }; }
        transport::RequestError::Busy { peer, retry_after } => { exactly!(peer: kernel::NodeId, retry_after: kernel::Span); let _ = transport::RequestError::Busy { peer, retry_after }; }
        transport::RequestError::NoAnswer(f0) => { exactly!(f0: kernel::NodeId); let _ = transport::RequestError::NoAnswer(f0); }
        transport::RequestError::RequestTooLarge { size, limit } => { exactly!(size: usize, limit: usize); let _ = transport::RequestError::RequestTooLarge { size, limit }; }
        transport::RequestError::Unreadable { peer, source } => { exactly!(peer: kernel::NodeId, source: transport::FrameError); let _ = transport::RequestError::Unreadable { peer, source }; }
        transport::RequestError::Closed(f0) => { exactly!(f0: kernel::NodeId); let _ = transport::RequestError::Closed(f0); }
    }
}
fn RequestError_2() { implements!(transport::RequestError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Responder_1() { match any_value::<transport::Responder>() { transport::Responder { .. } => {} } }
fn Responder_send_1() { let _: fn(transport::Responder, Vec<u8>) -> Result<(), transport::ResponseError> = <transport::Responder>::send; }
fn Responder_2() { implements!(transport::Responder: Send + Sync + Unpin + std::fmt::Debug); }
fn ResponseError_1() {
    match any_value::<transport::ResponseError>() {
        transport::ResponseError::TooLarge { size, limit } => { exactly!(size: usize, limit: usize); let _ = transport::ResponseError::TooLarge { size, limit }; }
        transport::ResponseError::TooLate => {}
    }
}
fn ResponseError_2() { implements!(transport::ResponseError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn StartError_1() {
    match any_value::<transport::StartError>() {
        transport::StartError::Address { address, reason } => { exactly!(address: String, reason: String); let _ = transport::StartError::Address { address, reason }; }
        transport::StartError::PortInUse { address, port } => { exactly!(address: String, port: u16); let _ = transport::StartError::PortInUse { address, port }; }
        transport::StartError::Listen { address, reason } => { exactly!(address: String, reason: String); let _ = transport::StartError::Listen { address, reason }; }
        transport::StartError::Network(f0) => { exactly!(f0: std::io::Error); let _ = transport::StartError::Network(f0); }
    }
}
fn StartError_2() { implements!(transport::StartError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Tunnel_1() { match any_value::<transport::Tunnel>() { transport::Tunnel { .. } => {} } }
fn Tunnel_grouping_1() { let _: fn(&transport::Tunnel) -> transport::Grouping = <transport::Tunnel>::grouping; }
fn Tunnel_2() { implements!(transport::Tunnel: Send + Sync + Unpin + std::fmt::Debug + tokio::io::AsyncRead + tokio::io::AsyncWrite); }
fn UnusableProxy_1() { match any_value::<transport::UnusableProxy>() { transport::UnusableProxy => {} } }
fn UnusableProxy_2() { implements!(transport::UnusableProxy: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Wire_1<This>() where This: ?Sized + transport::ByteStream { { fn has<This, It>() where This: ?Sized + transport::ByteStream, It: ?Sized + transport::Wire {} has::<This, This>(); } }
fn bare_1() { use transport::bare; }
fn bare_round_trips_1() { let _ = |a0: usize, a1: usize, a2: usize| { let it = transport::bare::round_trips(a0, a1, a2); let _: &dyn Future<Output = std::io::Result<Vec<std::time::Duration>>> = &it; }; }
fn bare_round_trips_2() { let _ = |a0: usize, a1: usize, a2: usize| is_send(transport::bare::round_trips(a0, a1, a2)); }
fn check_address_1() { let _: fn(&str) -> Result<(), transport::StartError> = transport::check_address; }
fn fuzz_1() { use transport::fuzz; }
fn fuzz_read_1() { let _: fn(&[u8], usize) -> Vec<Vec<u8>> = transport::fuzz::read; }
fn start_1() { let _: fn(transport::Config) -> futures::future::BoxFuture<'static, Result<(transport::Handle, transport::Events), transport::StartError>> = transport::start; }
fn start_over_1<Impl0>() where Impl0: transport::Carrier { let _: fn(transport::Config, Impl0) -> futures::future::BoxFuture<'static, Result<(transport::Handle, transport::Events), transport::StartError>> = transport::start_over; }
