//! The streams of a command: its input, output and errors, the size of the terminal, and its end.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rear_proto::pod::Streams;
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};

use crate::connection::Connection;
use crate::messages::{Arrival, MAX_PIECE, Piece};
use crate::negotiation::{Accepted, Purpose};

/// How long a client may take to open its streams.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two checks that a client is still there: people soon repeat an interrupted command.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// Pieces of input that wait for the program.
const QUEUE: usize = 16;
/// The first versions with a terminal size, and with a status as JSON.
const WITH_SIZE: u8 = 3;
const WITH_STATUS: u8 = 4;

/// The size of a terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Size {
    /// Columns.
    pub width: u16,
    /// Lines.
    pub height: u16,
}

/// The client's side of a command.
#[derive(Debug)]
pub struct Console {
    /// The client's input.
    pub input: mpsc::Receiver<Bytes>,
    /// The terminal's latest size, once the client has sent it.
    pub sizes: watch::Receiver<Option<Size>>,
    /// Where the output goes.
    pub output: Output,
    /// Where the errors go.
    pub errors: Output,
}

/// A stream to the client; nothing if the client doesn't want it.
#[derive(Debug, Clone, Default)]
pub struct Output(Option<(u32, mpsc::Sender<Piece>)>);

impl Output {
    /// Completes when the client has left. It sends empty messages, since unread input hides the end of the connection.
    pub async fn until_gone(&self) {
        let Some((stream, to)) = &self.0 else { return std::future::pending().await };
        while tokio::time::timeout(PROBE_INTERVAL, to.closed()).await.is_err() {
            let _ = to.try_send(Piece::Data(*stream, Bytes::new()));
        }
    }

    /// Sends bytes, and waits while the client is slow. Returns whether the client is still there.
    pub async fn write(&self, mut bytes: Bytes) -> bool {
        let Some((stream, to)) = &self.0 else { return true };
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(MAX_PIECE));
            if to.send(Piece::Data(*stream, piece)).await.is_err() {
                return false;
            }
        }
        true
    }
}

/// Connects a client with a command. `run` starts it, and returns its exit code at its end; if it fails, the reason.
/// It is dropped if the client goes earlier.
pub async fn serve_command<S, F>(stream: S, accepted: Accepted, wanted: Streams, run: impl FnOnce(Console) -> F + Send)
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    F: Future<Output = Result<i64, String>> + Send,
{
    let mut connection = Connection::start(stream, accepted, Purpose::Command, &[]).await;
    let expected = expected(wanted, accepted);
    let Ok(Some(streams)) = tokio::time::timeout(OPEN_TIMEOUT, opened(&mut connection, &expected)).await else {
        tracing::debug!("a client did not open its command's input and output streams in time");
        return;
    };
    let id = |role: &str| streams.get(role).copied();
    let output = |role: &str| Output(id(role).map(|stream| (stream, connection.outgoing.clone())));
    let (to_program, input) = mpsc::channel(QUEUE);
    let (to_terminal, sizes) = watch::channel(None);
    let console = Console { input, sizes, output: output("stdout"), errors: output("stderr") };
    let result = {
        let receiving = receive(&mut connection, id("stdin"), id("resize"), to_program, to_terminal);
        tokio::select! {
            result = run(console) => result,
            () = receiving => return,
        }
    };
    if let (Some(stream), Some(status)) = (id("error"), status(result, accepted.version)) {
        let _ = connection.outgoing.send(Piece::Data(stream, status.into())).await;
    }
    for stream in streams.into_values() {
        let _ = connection.outgoing.send(Piece::End(stream)).await;
    }
    connection.close().await;
}

/// Returns the streams that the client will open.
fn expected(wanted: Streams, accepted: Accepted) -> Vec<&'static str> {
    let Streams { stdin, stdout, stderr, tty } = wanted;
    let all = [
        ("error", true),
        ("stdin", stdin),
        ("stdout", stdout),
        // A terminal shows both.
        ("stderr", stderr && !tty),
        ("resize", tty && accepted.version >= WITH_SIZE),
    ];
    all.into_iter().filter_map(|(role, is_wanted)| is_wanted.then_some(role)).collect()
}

/// Waits until the streams are open; `None` if the client goes.
async fn opened(connection: &mut Connection, expected: &[&str]) -> Option<BTreeMap<String, u32>> {
    let mut streams = BTreeMap::new();
    while !expected.iter().all(|role| streams.contains_key(*role)) {
        // A WebSocket has all channels, also those that nobody wants. A client of SPDY could open any number.
        if let Arrival::Opened(stream, kind) = connection.incoming.recv().await?
            && expected.contains(&kind.role.as_str())
        {
            streams.insert(kind.role, stream);
        }
    }
    Some(streams)
}

/// Passes on the client's input and sizes until the client goes.
async fn receive(
    connection: &mut Connection,
    stdin: Option<u32>,
    resize: Option<u32>,
    to_program: mpsc::Sender<Bytes>,
    to_terminal: watch::Sender<Option<Size>>,
) {
    let mut to_program = stdin.is_some().then_some(to_program);
    let to_terminal = resize.is_some().then_some(to_terminal);
    while let Some(arrival) = connection.incoming.recv().await {
        match arrival {
            Arrival::Data(stream, bytes) if Some(stream) == stdin => {
                if let Some(to) = &to_program
                    && to.send(bytes).await.is_err()
                {
                    to_program = None;
                }
            }
            Arrival::Ended(stream) if Some(stream) == stdin => to_program = None,
            Arrival::Data(stream, bytes) if Some(stream) == resize => {
                if let (Some(to), Ok(size)) = (&to_terminal, serde_json::from_slice(&bytes)) {
                    to.send_replace(Some(size));
                }
            }
            Arrival::Data(..) | Arrival::Ended(_) | Arrival::Opened(..) => {}
        }
    }
}

/// Returns the message about the end of the command.
fn status(result: Result<i64, String>, version: u8) -> Option<Vec<u8>> {
    let status = match result {
        Ok(0) if version < WITH_STATUS => return None,
        Ok(0) => json!({"metadata": {}, "status": "Success"}),
        Ok(code) => json!({
            "metadata": {},
            "status": "Failure",
            "message": format!("command terminated with non-zero exit code: {code}"),
            "reason": "NonZeroExitCode",
            "details": {"causes": [{"reason": "ExitCode", "message": code.to_string()}]},
        }),
        Err(reason) => json!({
            "metadata": {}, "status": "Failure", "message": reason, "reason": "InternalError", "code": 500,
        }),
    };
    if version < WITH_STATUS {
        return status["message"].as_str().map(|text| text.as_bytes().to_vec());
    }
    Some(status.to_string().into_bytes())
}
