//! Connections to ports. Each has two streams: one for its bytes, and one for the reason why it has failed.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::BytesMut;
use futures::FutureExt as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::connection::Connection;
use crate::messages::{Arrival, MAX_PIECE, Piece, StreamKind};
use crate::negotiation::{Accepted, Purpose, Transport};

/// The most connections of a client.
const MAX_CONNECTIONS: usize = 512;
/// How long a program may go on after the client has ended its side, as with kubelets. Clients don't tell whether they still read
/// then.
const END_GRACE: Duration = Duration::from_secs(1);

/// Connects a client with ports until it goes. `dial` opens a connection.
pub async fn serve_ports<S, T, F>(stream: S, accepted: Accepted, ports: &[u16], dial: impl Fn(u16) -> F)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    T: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    let mut connection = Connection::start(stream, accepted, Purpose::Ports, ports).await;
    let mut streams = Streams::default();
    let mut tasks = JoinSet::new();
    // A WebSocket has one connection for each port, and only its own end tells the client that they have ended.
    let mut left = (accepted.transport != Transport::Spdy).then_some(ports.len());
    loop {
        let arrival = tokio::select! {
            arrival = connection.incoming.recv() => arrival,
            Some(ended) = tasks.join_next() => {
                ended.ok().map(|stream: u32| streams.inputs.remove(&stream));
                left = left.map(|left| left.saturating_sub(1));
                if left == Some(0) {
                    return connection.close().await;
                }
                continue;
            }
        };
        match arrival {
            Some(Arrival::Opened(stream, kind)) => {
                let port = kind.port;
                if let Some(ends) = streams.open(stream, kind) {
                    let dialling = port.map(&dial);
                    tasks.spawn(connect(dialling, port.unwrap_or_default(), ends, connection.outgoing.clone()));
                }
                // A program may keep a connection open after the client has ended its side.
                if tasks.len().max(streams.inputs.len()).max(streams.halves.len()) > MAX_CONNECTIONS {
                    return tracing::debug!("a client has opened more than {MAX_CONNECTIONS} connections to a pod");
                }
            }
            Some(Arrival::Data(stream, bytes)) => {
                let is_half =
                    streams.halves.values().any(|half| matches!(half, Half::Data(data, _) if *data == stream));
                let Some(input) = streams.inputs.get_mut(&stream) else { continue };
                let mut writing = std::pin::pin!(input.write_all(&bytes));
                let written = match writing.as_mut().now_or_never() {
                    Some(written) => written,
                    // Nobody reads these bytes before the client opens the other stream, which would have to wait behind them.
                    None if is_half => {
                        return tracing::debug!(
                            "a client opened only one of the two streams that port forwarding needs"
                        );
                    }
                    None => writing.await,
                };
                if written.is_err() {
                    streams.inputs.remove(&stream);
                }
            }
            Some(Arrival::Ended(stream)) => drop(streams.inputs.remove(&stream)),
            None => return,
        }
    }
}

/// The open streams of a client.
#[derive(Debug, Default)]
struct Streams {
    /// Connections of which one stream is missing, by their request and port.
    halves: BTreeMap<(String, Option<u16>), Half>,
    /// Where the bytes of streams go. These pipes limit the bytes that wait for a program, however the client divides them.
    inputs: BTreeMap<u32, DuplexStream>,
}

#[derive(Debug)]
enum Half {
    Data(u32, DuplexStream),
    Errors(u32),
}

/// Both streams of a connection, and the client's bytes.
#[derive(Debug)]
struct Ends {
    data: u32,
    errors: u32,
    input: DuplexStream,
}

impl Streams {
    /// Adds a stream; returns a connection once both of its streams are open.
    fn open(&mut self, stream: u32, StreamKind { role, port, request }: StreamKind) -> Option<Ends> {
        let new = if role == "data" {
            let (to_port, input) = duplex(MAX_PIECE);
            self.inputs.insert(stream, to_port);
            Half::Data(stream, input)
        } else {
            Half::Errors(stream)
        };
        let key = (request, port);
        match (self.halves.remove(&key), new) {
            (Some(Half::Data(data, input)), Half::Errors(errors))
            | (Some(Half::Errors(errors)), Half::Data(data, input)) => Some(Ends { data, errors, input }),
            (_, new) => {
                self.halves.insert(key, new);
                None
            }
        }
    }
}

/// Runs one connection; returns the number of its stream.
async fn connect<T: AsyncRead + AsyncWrite>(
    dialling: Option<impl Future<Output = io::Result<T>>>,
    number: u16,
    Ends { data, errors, input }: Ends,
    to: mpsc::Sender<Piece>,
) -> u32 {
    let result = match dialling {
        Some(dialling) => match dialling.await {
            Ok(port) => copy(port, input, data, &to).await.map_err(|error| error.to_string()),
            Err(error) => Err(format!("cannot connect to port {number} of the pod: {error}")),
        },
        None => Err("the stream has no header 'port'".to_owned()),
    };
    if let Err(reason) = result {
        let _ = to.send(Piece::Data(errors, reason.into())).await;
    }
    for stream in [data, errors] {
        let _ = to.send(Piece::End(stream)).await;
    }
    data
}

/// Copies both directions until the program closes its side, or for a while after the client has.
async fn copy(
    port: impl AsyncRead + AsyncWrite,
    mut input: DuplexStream,
    data: u32,
    to: &mpsc::Sender<Piece>,
) -> io::Result<()> {
    let (mut from_port, mut to_port) = tokio::io::split(port);
    let sending = async {
        let _ = tokio::io::copy(&mut input, &mut to_port).await;
        let _ = to_port.shutdown().await;
    };
    let receiving = async {
        loop {
            let mut piece = BytesMut::with_capacity(MAX_PIECE);
            if from_port.read_buf(&mut piece).await? == 0 || to.send(Piece::Data(data, piece.freeze())).await.is_err() {
                return Ok(());
            }
        }
    };
    let mut receiving = std::pin::pin!(receiving);
    tokio::select! {
        result = &mut receiving => result,
        () = sending => tokio::time::timeout(END_GRACE, receiving).await.unwrap_or(Ok(())),
    }
}
