//! Upgraded connections to pods: `exec`, `attach` and `portforward`. The test takes the part of the container.

use futures::{SinkExt as _, StreamExt as _};
use http_body_util::{BodyExt as _, Empty};
use hyper::{
    HeaderMap, Response, StatusCode, Uri,
    header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, UPGRADE},
    http::request::Parts,
    upgrade::{OnUpgrade, Upgraded},
};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream},
    sync::{Mutex, mpsc},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{Message, handshake::derive_accept_key, protocol::Role},
};

use super::{ApiServer, Body};
use crate::{admission::Refusal, kubelet::status_of, selectors::Query};

/// Bytes that a connection in memory holds.
pub(super) const BUFFER: usize = 64 << 10;
/// Sessions that wait for the test; the server refuses further ones.
const QUEUE: usize = 64;

/// An upgraded connection.
pub struct Session {
    /// The path and the parameters of the call.
    pub uri: Uri,
    /// The headers of the call.
    pub headers: HeaderMap,
    upgrade: OnUpgrade,
}

/// The sessions that the test has not taken yet.
pub(super) struct Sessions(mpsc::Sender<Session>, Mutex<mpsc::Receiver<Session>>);

impl Default for Sessions {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(QUEUE);
        Self(sender, Mutex::new(receiver))
    }
}

impl ApiServer {
    /// Waits for the next upgraded connection.
    pub async fn session(&self) -> Session {
        self.sessions.1.lock().await.recv().await.unwrap()
    }

    pub(super) fn upgrade(&self, mut head: Parts, query: &Query) -> Result<Response<Body>, Refusal> {
        let pod = self.find(head.uri.path().rsplit_once('/').unwrap().0).ok_or(404_u16)?;
        let runs = |name: &String| status_of(&pod, name).is_some_and(|status| status["state"]["running"].is_object());
        if !query.get("container").map_or(pod["status"]["podIP"].is_string(), runs) {
            return Err(400.into());
        }
        let mut response = Response::builder()
            .status(StatusCode::SWITCHING_PROTOCOLS)
            .header(CONNECTION, "Upgrade")
            .header(UPGRADE, &head.headers[UPGRADE])
            .header("audit-id", self.version());
        if let Some(key) = head.headers.get(SEC_WEBSOCKET_KEY) {
            response = response
                .header(SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()))
                .header(SEC_WEBSOCKET_PROTOCOL, "v4.channel.k8s.io");
        }
        let session = Session { upgrade: head.extensions.remove().unwrap(), uri: head.uri, headers: head.headers };
        self.sessions.0.try_send(session).map_err(|_| 429_u16)?;
        Ok(response.body(Empty::new().map_err(|never| match never {}).boxed_unsync()).unwrap())
    }
}

impl Session {
    /// Returns the raw bytes in both directions.
    pub async fn bytes(self) -> TokioIo<Upgraded> {
        TokioIo::new(self.upgrade.await.unwrap())
    }

    /// Ends a command with this output. It fails if it has an error message.
    pub async fn exit(self, output: &[u8], error: Option<&str>) {
        let mut socket = WebSocketStream::from_raw_socket(self.bytes().await, Role::Server, None).await;
        let status =
            serde_json::json!({"status": error.map_or("Success", |_| "Failure"), "message": error}).to_string();
        for (channel, bytes) in [(1, output), (3, status.as_bytes())] {
            socket.send(Message::binary([&[channel], bytes].concat())).await.unwrap();
        }
    }

    /// Prints an error, and returns the connection, from which nothing is read.
    pub async fn hang(self, error: &str) -> impl Sized + use<> {
        let mut socket = WebSocketStream::from_raw_socket(self.bytes().await, Role::Server, None).await;
        socket.send(Message::binary([&[2], error.as_bytes()].concat())).await.unwrap();
        socket
    }

    /// Returns the first channel of a WebSocket: the forwarded port, or the input of a container. Dropping it closes the WebSocket.
    pub async fn channel(self) -> DuplexStream {
        let mut query = form_urlencoded::parse(self.uri.query().unwrap_or_default().as_bytes());
        let port = query.find(|(name, _)| name == "ports").map(|(_, port)| port.parse::<u16>().unwrap());
        let mut socket = WebSocketStream::from_raw_socket(self.bytes().await, Role::Server, None).await;
        let message = |channel: u8, bytes: &[u8]| Message::binary([&[channel], bytes].concat());
        if let Some(port) = port {
            // The channels for data and for errors start with their port.
            for channel in [0, 1] {
                socket.send(message(channel, &port.to_le_bytes())).await.unwrap();
            }
        }
        let (near, far) = tokio::io::duplex(BUFFER);
        let (mut sink, mut messages) = socket.split();
        let (mut reader, mut writer) = tokio::io::split(far);
        tokio::spawn(async move {
            while let Some(Ok(message)) = messages.next().await {
                if let Message::Binary(bytes) = message {
                    writer.write_all(&bytes[1..]).await?;
                }
            }
            writer.shutdown().await
        });
        tokio::spawn(async move {
            let mut bytes = vec![0; BUFFER];
            while let Ok(length @ 1..) = reader.read(&mut bytes).await {
                sink.send(message(0, &bytes[..length])).await?;
            }
            sink.close().await
        });
        near
    }
}
