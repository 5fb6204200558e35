//! The client's side of a command, in the channels of a WebSocket: for `tombolo exec`, and for the daemon in between.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;

pub use crate::command::Size;
use crate::web_socket::{END, message, open};

/// The first protocol in which a client can end the input.
const PROTOCOL: &str = "v5.channel.k8s.io";
/// The numbers of the channels.
const INPUT: u8 = 0;
const OUTPUT: u8 = 1;
const ERRORS: u8 = 2;
const STATUS: u8 = 3;
const SIZES: u8 = 4;
/// The longest silence towards a client. The daemon's API closes connections that are silent for two minutes.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// A piece of a command's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Printed<'a> {
    /// Of its standard output, or of its terminal.
    Output(&'a [u8]),
    /// Of its standard error.
    Errors(&'a [u8]),
}

/// The end of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// It has ended with this exit code.
    Exited(i64),
    /// The provider could not run it, for this reason.
    Refused(String),
    /// The connection has ended first.
    Lost,
}

/// Returns the headers of the request for the upgrade.
pub fn upgrade_headers() -> [(&'static str, String); 5] {
    [
        ("connection", "Upgrade".to_owned()),
        ("upgrade", "websocket".to_owned()),
        ("sec-websocket-version", "13".to_owned()),
        ("sec-websocket-protocol", PROTOCOL.to_owned()),
        ("sec-websocket-key", generate_key()),
    ]
}

/// Sends input and the terminal's sizes over an upgraded connection, and prints the output, until the command ends. Its input ends
/// with `input`.
///
/// # Errors
/// Those of `print`.
pub async fn run(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    mut input: mpsc::Receiver<Vec<u8>>,
    mut sizes: watch::Receiver<Option<Size>>,
    mut print: impl FnMut(Printed<'_>) -> io::Result<()>,
) -> io::Result<End> {
    let (mut sink, mut source) = open(stream, Role::Client).await.split();
    let sending = async {
        let mut has_input = true;
        loop {
            let (channel, bytes) = tokio::select! {
                biased;
                Ok(()) = sizes.changed() => {
                    let Some(Size { width, height }) = *sizes.borrow_and_update() else { continue };
                    (SIZES, json!({ "Width": width, "Height": height }).to_string().into_bytes())
                }
                typed = input.recv(), if has_input => {
                    has_input = typed.is_some();
                    typed.map_or((END, vec![INPUT]), |bytes| (INPUT, bytes))
                }
                else => break,
            };
            // A command may end before its input, and its status is still to be read.
            if sink.send(message(channel.into(), &bytes, false)).await.is_err() {
                break;
            }
        }
        std::future::pending().await
    };
    let receiving = async {
        while let Some(Ok(received)) = source.next().await {
            let Message::Binary(bytes) = received else { continue };
            match bytes.split_first() {
                Some((&OUTPUT, bytes)) => print(Printed::Output(bytes))?,
                Some((&ERRORS, bytes)) => print(Printed::Errors(bytes))?,
                Some((&STATUS, status)) if !status.is_empty() => return Ok(end_of(status)),
                _ => {}
            }
        }
        Ok(End::Lost)
    };
    tokio::select! {
        end = receiving => end,
        end = sending => end,
    }
}

fn end_of(status: &[u8]) -> End {
    let status: Value = serde_json::from_slice(status).unwrap_or_default();
    if status["status"] == "Success" {
        return End::Exited(0);
    }
    let mut causes = status["details"]["causes"].as_array().into_iter().flatten();
    let code =
        causes.find(|cause| cause["reason"] == "ExitCode").and_then(|cause| cause["message"].as_str()?.parse().ok());
    let reason = || status["message"].as_str().unwrap_or("the provider sent an invalid status").to_owned();
    code.map_or_else(|| End::Refused(reason()), End::Exited)
}

/// Passes messages between a client and a pod until the client goes, and keeps the client's connection alive meanwhile.
pub async fn relay(client: impl AsyncRead + AsyncWrite + Unpin, pod: impl AsyncRead + AsyncWrite + Unpin) {
    let (mut to_client, mut from_client) = open(client, Role::Server).await.split();
    let (mut to_pod, mut from_pod) = open(pod, Role::Client).await.split();
    let inward = async {
        while let Some(Ok(received)) = from_client.next().await {
            if received.is_binary() || received.is_text() {
                // The client must still get the last output of a pod that reads no more.
                let _ = to_pod.send(received).await;
            }
        }
    };
    let outward = async {
        loop {
            let next = match timeout(PING_INTERVAL, from_pod.next()).await {
                Err(_) => Message::Ping(Bytes::new()),
                Ok(Some(Ok(received @ (Message::Binary(_) | Message::Text(_))))) => received,
                Ok(Some(Ok(Message::Close(_)) | Err(_)) | None) => break,
                Ok(Some(Ok(_))) => continue,
            };
            if to_client.send(next).await.is_err() {
                return;
            }
        }
        let _ = to_client.close().await;
        // Closing a connection with unread input would discard output that is on its way.
        tokio::time::sleep(PING_INTERVAL).await;
    };
    tokio::select! {
        () = inward => {}
        () = outward => {}
    }
}

#[cfg(test)]
mod tests {
    use rear_proto::pod::{Streams, Upgrade};
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};

    use super::*;
    use crate::{Console, Purpose, accept, serve_command};

    /// Returns a client's connection to a command, through a relay.
    fn connect<F>(tty: bool, command: impl FnOnce(Console) -> F + Send + 'static) -> DuplexStream
    where
        F: Future<Output = Result<i64, String>> + Send + 'static,
    {
        let headers = upgrade_headers().map(|(name, value)| (name.to_owned(), value)).into();
        let (_, accepted) = accept(&Upgrade { method: "GET".to_owned(), headers }, Purpose::Command).unwrap();
        let (client, near) = duplex(1024);
        let (far, pod) = duplex(1024);
        tokio::spawn(serve_command(pod, accepted, Streams { stdin: true, stdout: true, stderr: true, tty }, command));
        tokio::spawn(relay(near, far));
        client
    }

    #[tokio::test]
    async fn command_gets_its_input_and_size_and_returns_its_output_and_code() {
        let stream = connect(true, async |mut console: Console| {
            let size = console.sizes.wait_for(Option::is_some).await.unwrap().unwrap();
            while let Some(bytes) = console.input.recv().await {
                console.output.write(bytes).await;
            }
            Ok(size.width.into())
        });
        let (typed, input) = mpsc::channel(1);
        let (size, sizes) = watch::channel(None);
        typed.send(b"hello".to_vec()).await.unwrap();
        size.send_replace(Some(Size { width: 7, height: 9 }));
        drop((typed, size));
        let mut output = Vec::new();
        let print = |printed: Printed<'_>| {
            let Printed::Output(bytes) = printed else { panic!("a terminal has no standard error") };
            output.extend_from_slice(bytes);
            Ok(())
        };
        assert_eq!(run(stream, input, sizes, print).await.unwrap(), End::Exited(7));
        assert_eq!(output, b"hello");
    }

    #[tokio::test]
    async fn refusal_and_lost_connection_are_no_exit_codes() {
        let end = async |stream| run(stream, mpsc::channel(1).1, watch::channel(None).1, |_| Ok(())).await.unwrap();
        let refusing = connect(false, async |_| Err("no shell".to_owned()));
        assert_eq!(end(refusing).await, End::Refused("no shell".to_owned()));
        let (stream, pod) = duplex(1);
        drop(pod);
        assert_eq!(end(stream).await, End::Lost);
    }

    #[tokio::test(start_paused = true)]
    async fn client_of_a_silent_command_gets_pings() {
        let mut stream = connect(false, |_| std::future::pending());
        let mut frames = [0; 5];
        stream.read_exact(&mut frames).await.unwrap();
        // The first, empty output; then the ping.
        assert_eq!(frames, [0x82, 1, OUTPUT, 0x89, 0]);
    }
}
