//! Clients that speak with this crate's side as `kubectl` and browsers do.

use std::io;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use futures::{SinkExt as _, StreamExt as _};
use proptest::prelude::*;
use rear_proto::pod::{Streams, Upgrade};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use crate::messages::MAX_PIECE;
use crate::spdy::headers::Compressor;
use crate::{Accepted, Console, Purpose, Size, accept, serve_command, serve_ports};

const ALL: Streams = Streams { stdin: true, stdout: true, stderr: true, tty: false };

fn accepted(headers: &[(&str, &str)], purpose: Purpose) -> Accepted {
    let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    accept(&Upgrade { method: "POST".to_owned(), headers }, purpose).unwrap().1
}

fn spdy(protocol: &str, purpose: Purpose) -> Accepted {
    accepted(&[("upgrade", "SPDY/3.1"), ("x-stream-protocol-version", protocol)], purpose)
}

/// A client of SPDY.
struct Client {
    connection: DuplexStream,
    headers: Compressor,
}

/// A frame: its first four bytes, its flags and its body.
type Frame = (u32, u8, Vec<u8>);

impl Client {
    fn new(connection: DuplexStream) -> Self {
        Self { connection, headers: Compressor::of_client() }
    }

    async fn send(&mut self, start: u32, flags: u8, body: &[u8]) {
        let mut frame = Vec::new();
        frame.put_u32(start);
        frame.put_u8(flags);
        frame.put_uint(body.len() as u64, 3);
        frame.put_slice(body);
        self.connection.write_all(&frame).await.unwrap();
    }

    async fn open(&mut self, stream: u32, headers: &[(&str, &str)]) {
        let mut body = Vec::new();
        body.put_u32(stream);
        body.put_slice(&[0; 6]);
        body.put_slice(&self.headers.write(headers));
        self.send(0x8003_0001, 0, &body).await;
    }

    async fn next(&mut self) -> Frame {
        let start = self.connection.read_u32().await.unwrap();
        let rest = self.connection.read_u32().await.unwrap();
        let mut body = vec![0; (rest & 0xff_ffff) as usize];
        self.connection.read_exact(&mut body).await.unwrap();
        (start, (rest >> 24) as u8, body)
    }

    /// Returns the text of a stream until its end, without the frames of others.
    async fn text(&mut self, stream: u32) -> String {
        let mut text = Vec::new();
        loop {
            let (start, flags, body) = self.next().await;
            if start == stream {
                text.extend(body);
                if flags & 1 != 0 {
                    return String::from_utf8(text).unwrap();
                }
            }
        }
    }
}

/// A program that repeats its input as output, and then names the terminal's size.
async fn repeat(Console { mut input, mut sizes, output, errors }: Console) -> Result<i64, String> {
    while let Some(bytes) = input.recv().await {
        output.write(bytes).await;
    }
    let _ = sizes.changed().await;
    let size = *sizes.borrow();
    if let Some(Size { width, height }) = size {
        output.write(format!("{width}x{height}").into()).await;
    }
    errors.write(Bytes::from_static(b"done")).await;
    Ok(7)
}

#[tokio::test]
async fn command_gets_its_input_and_returns_output_errors_and_exit_code() {
    let (near, far) = duplex(64);
    let serving = tokio::spawn(serve_command(far, spdy("v4.channel.k8s.io", Purpose::Command), ALL, repeat));
    let mut client = Client::new(near);
    for (stream, role) in [(1, "error"), (3, "stdin"), (5, "stdout"), (7, "stderr")] {
        client.open(stream, &[("StreamType", role)]).await;
        let (start, _, body) = client.next().await;
        assert_eq!(
            (start, body.first_chunk()),
            (0x8003_0002, Some(&u32::to_be_bytes(stream))),
            "the stream is accepted"
        );
    }
    // A sign of life gets the same number back.
    client.send(0x8003_0006, 0, &[0, 0, 0, 9]).await;
    assert_eq!(client.next().await, (0x8003_0006, 0, vec![0, 0, 0, 9]));
    client.send(3, 0, b"one ").await;
    client.send(3, 1, b"two").await;
    let mut output = Vec::new();
    let mut errors = Vec::new();
    let mut status = Vec::new();
    loop {
        match client.next().await {
            (1, _, body) => status.extend(body),
            (5, _, body) => output.extend(body),
            (7, _, body) => errors.extend(body),
            (0x8003_0007, ..) => break,
            _ => {}
        }
    }
    assert_eq!((output.as_slice(), errors.as_slice()), (&b"one two"[..], &b"done"[..]));
    let status: serde_json::Value = serde_json::from_slice(&status).unwrap();
    assert_eq!(status["details"]["causes"][0]["message"], "7");
    drop(client);
    serving.await.unwrap();
}

#[tokio::test]
async fn command_ends_with_its_client() {
    let (near, far) = duplex(64);
    let (running, ran) = tokio::sync::oneshot::channel::<()>();
    let wanted = Streams { stdout: true, ..Streams::default() };
    let serving =
        tokio::spawn(serve_command(far, spdy("v4.channel.k8s.io", Purpose::Command), wanted, |_console| async {
            let _running = running;
            std::future::pending().await
        }));
    let mut client = Client::new(near);
    client.open(1, &[("streamtype", "error")]).await;
    client.open(3, &[("streamtype", "stdout")]).await;
    client.next().await;
    drop(client);
    serving.await.unwrap();
    assert!(ran.await.is_err(), "the program's future is dropped");
}

#[tokio::test]
async fn browser_speaks_with_a_terminal() {
    let (near, far) = duplex(256);
    let headers =
        [("upgrade", "websocket"), ("sec-websocket-key", "k"), ("sec-websocket-protocol", "v5.channel.k8s.io")];
    let wanted = Streams { tty: true, ..ALL };
    let serving = tokio::spawn(serve_command(far, accepted(&headers, Purpose::Command), wanted, repeat));
    let mut client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
    assert_eq!(client.next().await.unwrap().unwrap(), Message::binary(&b"\x01"[..]), "the connection works");
    for message in [&b"\x04{\"Width\":80,\"Height\":24}"[..], b"\x00hello ", b"\xff\x00"] {
        client.send(Message::binary(message)).await.unwrap();
    }
    let mut text = Vec::new();
    while let Some(Ok(Message::Binary(message))) = client.next().await {
        text.push(String::from_utf8(message.to_vec()).unwrap());
    }
    assert_eq!(text[..2], ["\u{1}hello ", "\u{1}80x24"]);
    assert!(text[2].starts_with('\u{3}'), "{text:?}");
    assert!(text[2].contains("NonZeroExitCode"), "{text:?}");
    drop(client);
    serving.await.unwrap();
}

#[tokio::test]
async fn browser_with_an_old_protocol_gets_the_latest_size_and_a_regular_end() {
    let (near, far) = duplex(1 << 16);
    let headers = [("upgrade", "websocket"), ("sec-websocket-key", "k"), ("sec-websocket-protocol", "channel.k8s.io")];
    let wanted = Streams { stdout: true, tty: true, ..Streams::default() };
    let (all_sent, sent) = tokio::sync::oneshot::channel();
    let run = |console| async {
        sent.await.unwrap();
        repeat(console).await
    };
    tokio::spawn(serve_command(far, accepted(&headers, Purpose::Command), wanted, run));
    let mut client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
    for width in 1..=100 {
        let size = format!("\u{4}{{\"Width\":{width},\"Height\":24}}");
        client.send(Message::binary(size.into_bytes())).await.unwrap();
    }
    // The answer means that all sizes have been read.
    client.send(Message::Ping(Bytes::new())).await.unwrap();
    while !client.next().await.unwrap().unwrap().is_pong() {}
    all_sent.send(()).unwrap();
    let mut messages = Vec::new();
    while let Some(Ok(message)) = client.next().await {
        messages.push(message);
    }
    assert_eq!(messages[0], Message::binary(&b"\x01100x24"[..]));
    // `kubectl` takes any other end for an error, also after a successful command.
    let Some(Message::Close(Some(end))) = messages.last() else { panic!("{messages:?}") };
    assert_eq!(end.code, CloseCode::Normal);
}

#[tokio::test]
async fn long_message_of_a_browser_arrives_in_pieces() {
    let (near, far) = duplex(1 << 20);
    let headers =
        [("upgrade", "websocket"), ("sec-websocket-key", "k"), ("sec-websocket-protocol", "v5.channel.k8s.io")];
    let wanted = Streams { stdin: true, ..Streams::default() };
    let (arrived, pieces) = tokio::sync::oneshot::channel();
    let run = |mut console: Console| async move {
        let mut pieces = Vec::new();
        while let Some(piece) = console.input.recv().await {
            pieces.push(piece);
        }
        arrived.send(pieces).unwrap();
        Ok(0)
    };
    tokio::spawn(serve_command(far, accepted(&headers, Purpose::Command), wanted, run));
    let mut client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
    let typed: Vec<u8> = (0..100_000_u32).map(|number| number as u8).collect();
    client.send(Message::binary([&[0], typed.as_slice()].concat())).await.unwrap();
    client.send(Message::binary(&b"\xff\x00"[..])).await.unwrap();
    let pieces = pieces.await.unwrap();
    assert!(pieces.iter().all(|piece| piece.len() <= MAX_PIECE));
    assert_eq!(pieces.concat(), typed);
}

/// Connects to port 80, which repeats its input, 81, which sends and closes nothing, or 82, which closes at once. Nothing
/// listens on the others.
async fn dial(port: u16) -> io::Result<DuplexStream> {
    let (near, far) = duplex(64);
    match port {
        80 => {}
        81 => {
            tokio::spawn(async move {
                let _far = far;
                std::future::pending::<()>().await;
            });
            return Ok(near);
        }
        82 => return Ok(near),
        _ => return Err(io::ErrorKind::ConnectionRefused.into()),
    }
    tokio::spawn(async move {
        let (mut reader, mut writer) = tokio::io::split(far);
        let _ = tokio::io::copy(&mut reader, &mut writer).await;
        let _ = writer.shutdown().await;
    });
    Ok(near)
}

#[tokio::test]
async fn connections_to_ports_are_independent() {
    let (near, far) = duplex(4096);
    let serving =
        tokio::spawn(async move { serve_ports(far, spdy("portforward.k8s.io", Purpose::Ports), &[], dial).await });
    let mut client = Client::new(near);
    for (stream, port, request) in [(1, "80", "0"), (5, "83", "1"), (9, "80", "2")] {
        for (stream, role) in [(stream, "error"), (stream + 2, "data")] {
            client.open(stream, &[("streamtype", role), ("port", port), ("requestid", request)]).await;
        }
    }
    assert!(client.text(5).await.contains("port 83"), "a refused connection has a reason");
    client.send(11, 1, b"second").await;
    assert_eq!(client.text(11).await, "second");
    client.send(3, 1, b"first").await;
    assert_eq!(client.text(3).await, "first");
    drop(client);
    serving.await.unwrap();
}

#[tokio::test]
async fn web_socket_names_the_port_of_its_channels() {
    let (near, far) = duplex(256);
    let headers =
        [("upgrade", "websocket"), ("sec-websocket-key", "k"), ("sec-websocket-protocol", "v4.channel.k8s.io")];
    let accepted = accepted(&headers, Purpose::Ports);
    tokio::spawn(async move { serve_ports(far, accepted, &[80], dial).await });
    let mut client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
    client.send(Message::binary(&b"\x00ping"[..])).await.unwrap();
    for expected in [&b"\x00\x50\x00"[..], b"\x01\x50\x00", b"\x00ping"] {
        assert_eq!(client.next().await.unwrap().unwrap(), Message::binary(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn web_socket_closes_once_the_programs_have_closed_their_connections() {
    let (near, far) = duplex(256);
    let headers =
        [("upgrade", "websocket"), ("sec-websocket-key", "k"), ("sec-websocket-protocol", "v4.channel.k8s.io")];
    let accepted = accepted(&headers, Purpose::Ports);
    tokio::spawn(async move { serve_ports(far, accepted, &[82, 82], dial).await });
    let client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
    // A channel has no end of its own, so the client would wait for more.
    let messages = tokio::time::timeout(Duration::from_secs(60), client.collect::<Vec<_>>()).await.unwrap();
    assert!(messages.len() == 5, "{messages:?}");
    assert!(messages[4].as_ref().unwrap().is_close(), "{messages:?}");
}

#[tokio::test(start_paused = true)]
async fn connection_to_a_port_ends_soon_after_the_client_has_ended_it() {
    let (near, far) = duplex(4096);
    tokio::spawn(async move { serve_ports(far, spdy("portforward.k8s.io", Purpose::Ports), &[], dial).await });
    let mut client = Client::new(near);
    for (stream, role) in [(1, "error"), (3, "data")] {
        client.open(stream, &[("streamtype", role), ("port", "81"), ("requestid", "0")]).await;
    }
    client.send(3, 1, b"").await;
    assert_eq!(tokio::time::timeout(Duration::from_secs(60), client.text(1)).await.unwrap(), "");
}

#[tokio::test(start_paused = true)]
async fn connection_without_its_second_stream_does_not_outlive_the_client() {
    let (near, far) = duplex(1 << 20);
    let serving =
        tokio::spawn(async move { serve_ports(far, spdy("portforward.k8s.io", Purpose::Ports), &[], dial).await });
    let mut client = Client::new(near);
    client.open(1, &[("streamtype", "data"), ("port", "80"), ("requestid", "0")]).await;
    for _ in 0..100 {
        client.send(1, 0, &[0; 4096]).await;
    }
    drop(client);
    tokio::time::timeout(Duration::from_secs(60), serving).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn connections_of_a_client_have_a_limit_also_if_it_has_ended_its_input() {
    let (near, mut frames) = duplex(1 << 20);
    let mut client = Client::new(near);
    for number in 0..600 {
        for (stream, role) in [(4 * number + 1, "error"), (4 * number + 3, "data")] {
            let request = number.to_string();
            client.open(stream, &[("streamtype", role), ("port", "81"), ("requestid", &request)]).await;
            client.send(stream, 1, b"").await;
        }
    }
    drop(client);
    let mut all = Vec::new();
    frames.read_to_end(&mut all).await.unwrap();
    let (mut near, far) = duplex(1 << 20);
    near.write_all(&all).await.unwrap();
    let dialled = std::cell::Cell::new(0);
    let count = |port| {
        dialled.set(dialled.get() + 1);
        dial(port)
    };
    let serving = serve_ports(far, spdy("portforward.k8s.io", Purpose::Ports), &[], count);
    tokio::time::timeout(Duration::from_secs(1), serving).await.unwrap();
    assert!((500..600).contains(&dialled.get()), "{} connections", dialled.get());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_bytes_end_the_connection(bytes in prop::collection::vec(any::<u8>(), 0..200), as_frame in any::<bool>()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let (mut near, far) = duplex(1 << 12);
            let serving = tokio::spawn(serve_command(far, spdy("v4.channel.k8s.io", Purpose::Command), ALL, repeat));
            if as_frame {
                near.write_all(&[0x80, 3, 0, 1, 0, 0, 0, 100]).await.unwrap();
            }
            near.write_all(&bytes).await.unwrap();
            drop(near);
            tokio::time::timeout(Duration::from_secs(60), serving).await.unwrap().unwrap();
        });
    }
}
