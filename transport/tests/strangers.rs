//! Untrusted peers may send any bytes. Here, libp2p's own request-response sends raw bytes to a node.

#![expect(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events that can't occur")]

use std::{io, time::Duration};

use crate::common::{LONG, Node, TCP, soon};
use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, StreamExt as _};
use libp2p::{
    Multiaddr, StreamProtocol, Swarm, SwarmBuilder,
    request_response::{self, Codec, Event as RawEvent, Message, OutboundFailure, ProtocolSupport},
    swarm::{NetworkBehaviour, SwarmEvent},
};
use transport::{Event, OpenError, Protocol, RequestError};

/// A codec that reads and writes raw bytes.
#[derive(Clone, Default)]
struct Raw;

impl Codec for Raw {
    type Protocol = StreamProtocol;
    type Request = Vec<u8>;
    type Response = Vec<u8>;

    async fn read_request<T: AsyncRead + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
    ) -> io::Result<Vec<u8>> {
        let mut all = Vec::new();
        io.read_to_end(&mut all).await.map(|_| all)
    }

    async fn read_response<T: AsyncRead + Unpin + Send>(
        &mut self,
        protocol: &StreamProtocol,
        io: &mut T,
    ) -> io::Result<Vec<u8>> {
        self.read_request(protocol, io).await
    }

    async fn write_request<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        bytes: Vec<u8>,
    ) -> io::Result<()> {
        io.write_all(&bytes).await
    }

    async fn write_response<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        bytes: Vec<u8>,
    ) -> io::Result<()> {
        io.write_all(&bytes).await
    }
}

/// Includes pings, since peers that don't answer them are disconnected.
#[derive(NetworkBehaviour)]
struct Strange {
    requests: request_response::Behaviour<Raw>,
    ping: libp2p::ping::Behaviour,
    identify: libp2p::identify::Behaviour,
}

type Stranger = Swarm<Strange>;

async fn stranger(protocol: &'static str) -> (Stranger, Multiaddr) {
    let requests = request_response::Behaviour::new(
        [(StreamProtocol::new(protocol), ProtocolSupport::Full)],
        request_response::Config::default().with_request_timeout(LONG.to_std()),
    );
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(Default::default(), libp2p::noise::Config::new, libp2p::yamux::Config::default)
        .unwrap()
        .with_behaviour(|key| Strange {
            requests,
            ping: Default::default(),
            identify: libp2p::identify::Behaviour::new(libp2p::identify::Config::new(
                "/strange/1".to_owned(),
                key.public(),
            )),
        })
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(60)))
        .build();
    swarm.listen_on(TCP.parse().unwrap()).unwrap();
    loop {
        if let SwarmEvent::NewListenAddr { address, .. } = soon(swarm.select_next_some()).await {
            return (swarm, address);
        }
    }
}

/// Sends bytes to a node, and returns the response.
async fn send(stranger: &mut Stranger, node: &Node, bytes: &[u8]) -> Result<Vec<u8>, OutboundFailure> {
    let peer = node.id().to_string().parse().unwrap();
    let at: Vec<Multiaddr> = node.handle.listening().await.iter().map(|address| address.parse().unwrap()).collect();
    stranger.behaviour_mut().requests.send_request_with_addresses(&peer, bytes.to_vec(), at);
    soon(async {
        loop {
            match stranger.select_next_some().await {
                SwarmEvent::Behaviour(StrangeEvent::Requests(RawEvent::Message {
                    message: Message::Response { response, .. },
                    ..
                })) => {
                    return Ok(response);
                }
                SwarmEvent::Behaviour(StrangeEvent::Requests(RawEvent::OutboundFailure { error, .. })) => {
                    return Err(error);
                }
                _ => {}
            }
        }
    })
    .await
}

/// A peer may claim any listening addresses without effect, and doesn't learn those of this node.
#[tokio::test]
async fn identify_exchanges_no_addresses() {
    let (mut raw, listening) = stranger("/tombolo/3/rear").await;
    let mut node = Node::listening(1, TCP).await;
    let id = raw.local_peer_id().to_string().parse().unwrap();
    raw.dial(node.handle.listening().await[0].parse::<Multiaddr>().unwrap()).unwrap();
    let mut received = false;
    let mut sent = false;
    soon(async {
        while !received || !sent {
            match raw.select_next_some().await {
                SwarmEvent::Behaviour(StrangeEvent::Identify(libp2p::identify::Event::Received { info, .. })) => {
                    assert_eq!(info.listen_addrs, Vec::<Multiaddr>::new());
                    received = true;
                }
                SwarmEvent::Behaviour(StrangeEvent::Identify(libp2p::identify::Event::Sent { .. })) => sent = true,
                _ => {}
            }
        }
    })
    .await;
    raw.disconnect_peer_id(node.id().to_string().parse().unwrap()).unwrap();
    let driving = async {
        loop {
            raw.select_next_some().await;
        }
    };
    let gone = node.until(|event| match event {
        Event::Found { addresses, .. } => panic!("reported {addresses:?}, which the peer at {listening} only claims"),
        Event::Disconnected { .. } => Some(()),
        _ => None,
    });
    tokio::select! {
        () = gone => {}
        () = driving => {}
    }
    let error = node.handle.open(id).await.unwrap_err();
    assert!(error.to_string().contains("no known address"), "{error}");
}

fn frame(body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).unwrap().to_be_bytes();
    [b"TMBL\x00\x01", &length[..], body].concat()
}

#[tokio::test]
async fn libp2ps_request_response_speaks_the_same_on_the_wire() {
    let (mut raw, _) = stranger("/tombolo/3/rear").await;
    let node = Node::listening(1, TCP).await;
    let probe = Node { handle: node.handle.clone(), events: node.events };
    let handle = probe.handle.clone();
    let echo = probe.echo();
    let node = Node { handle, events: Node::silent(9).await.events };
    assert_eq!(send(&mut raw, &node, &frame(b"hello")).await.unwrap(), frame(b"hello"));
    drop(echo);
}

#[tokio::test]
async fn invalid_frame_ends_only_its_stream() {
    for protocol in ["/tombolo/3/rear", "/tombolo/3/federation", "/tombolo/3/tunnel"] {
        let (mut raw, _) = stranger(protocol).await;
        // No other test uses these identities. Their nodes redial ports that have been closed, and which this one may get.
        let node = Node::listening(101, TCP).await;
        let handle = node.handle.clone();
        let mut events = node.events;
        let asked = tokio::spawn(async move {
            let mut asked = Vec::new();
            while let Some(event) = events.next().await {
                if let Event::Request { body, answer, .. } = event {
                    asked.push(body.clone());
                    answer.send(body).unwrap();
                }
            }
            asked
        });
        let node = Node { handle, events: Node::silent(9).await.events };
        let expected = if protocol == "/tombolo/3/tunnel" { Vec::new() } else { frame(b"another") };
        for bytes in [
            &b""[..],
            b"T",
            b"GET / HTTP/1.1\r\n\r\n",
            b"TMBL\x00\x01",
            b"TMBL\x00\x02\x00\x00\x00\x00",
            b"TMBL\x00\x01\x00\x00\x00\x09short",
            b"BUSY\x00\x00\x00\x00",
            &[0xff; 10_000],
        ] {
            let answer = send(&mut raw, &node, bytes).await;
            assert!(answer.is_err() || answer.is_ok_and(|bytes| bytes.is_empty()), "{protocol} {bytes:?}");
        }
        let huge = send(&mut raw, &node, b"TMBL\x00\x01\xff\xff\xff\xff").await;
        if protocol != "/tombolo/3/tunnel" {
            assert_eq!(huge.unwrap(), b"HUGE\x00\x04\x00\x00");
        }
        let honest = Node::silent(102).await;
        honest.knows(&node).await;
        assert_eq!(honest.request(&node, b"an honest ask").await.unwrap(), b"an honest ask");
        assert_eq!(send(&mut raw, &node, &frame(b"another")).await.unwrap_or_default(), expected, "{protocol}");
        node.handle.stop().await;
        let asked = asked.await.unwrap();
        assert!(asked.iter().all(|body| body == b"an honest ask" || body == b"another"), "{asked:?}");
    }
}

#[tokio::test]
async fn an_answer_that_is_no_frame_is_an_error() {
    let (mut raw, address) = stranger("/tombolo/3/rear").await;
    let node = Node::silent(1).await;
    let address = address.to_string();
    let id = soon(async {
        tokio::select! {
            id = node.handle.dial(&address) => id.unwrap(),
            _ = async { loop { raw.select_next_some().await; } } => unreachable!(),
        }
    })
    .await;
    for (bytes, reason) in [
        (&b"HTTP/1.1 200 OK\r\n\r\n"[..], "Unreadable"),
        (b"TMBL\x00\x01\xff\xff\xff\xff", "Unreadable"),
        (b"TMBL\x00\x01\x00\x00\x00\x09short", "Closed"),
        (b"", "Closed"),
        (b"BUSY\x00\x00\x00\x05", "Busy"),
        (b"NONE\x00\x00\x00\x00", "NoAnswer"),
    ] {
        let answer = soon(async {
            tokio::select! {
                answer = node.handle.request(id, Protocol::Rear, vec![1], LONG) => answer,
                _ = async {
                    loop {
                        let event = raw.select_next_some().await;
                        if let SwarmEvent::Behaviour(StrangeEvent::Requests(RawEvent::Message {
                            message: Message::Request { channel, .. }, ..
                        })) = event {
                            raw.behaviour_mut().requests.send_response(channel, bytes.to_vec()).unwrap();
                        }
                    }
                } => unreachable!(),
            }
        })
        .await;
        assert!(format!("{answer:?}").contains(reason), "{bytes:?}: {answer:?}");
    }
    // The peer only supports the other protocol.
    let other = soon(async {
        tokio::select! {
            answer = node.handle.request(id, Protocol::Federation, vec![1], LONG) => answer,
            _ = async { loop { raw.select_next_some().await; } } => unreachable!(),
        }
    })
    .await;
    assert!(matches!(other, Err(RequestError::NotSent(OpenError::Unsupported(peer))) if peer == id), "{other:?}");
}

#[tokio::test]
async fn idle_connections_of_one_address_do_not_keep_another_out() {
    // The idle connections never time out.
    let config = transport::Config { connect_within: kernel::Span::secs(3600), ..crate::common::config(1, &[TCP]) };
    let node = Node::start(config).await;
    let address = node.handle.listening().await.remove(0);
    let port = address.rsplit('/').next().unwrap().parse().unwrap();
    let mut idle = Vec::new();
    for _ in 0..200 {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
        idle.push(socket.connect(([127, 0, 0, 1], port).into()).await.unwrap());
    }
    assert_eq!(soon(Node::silent(2).await.handle.dial(&address)).await, Ok(node.id()));
    let closed = soon(tokio::io::AsyncReadExt::read(&mut idle[0], &mut [0])).await;
    assert!(matches!(closed, Ok(0) | Err(_)), "the oldest idle connection must have given way");
}
