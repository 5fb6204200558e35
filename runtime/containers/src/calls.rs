//! Calls of the pod's owner to its containers: commands, connections to ports, and logs.
//!
//! | file | contents |
//! |---|---|
//! | `commands.rs`, `one_off.rs` | commands with options, and restarts; one-off containers |
//! | `files.rs` | copies files from and into containers |
//! | `own_files.rs` | names the files that containers have written outside volumes |

pub(crate) mod commands;
mod files;
mod one_off;
mod own_files;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bollard::container::{AttachContainerResults, LogOutput};
use bollard::errors::Error;
use bollard::exec::{CreateExecOptions, StartExecOptions, StartExecResults};
use bollard::models::ExecInspectResponse;
use bollard::query_parameters::{AttachContainerOptionsBuilder, LogsOptionsBuilder, ResizeExecOptionsBuilder};
use bytes::Bytes;
use driver::logs::Clock;
use driver::program::{ENTER_VARIABLE, entrance};
use driver::{CallError, Stream, text_answer};
use futures::{StreamExt as _, TryStreamExt as _};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use kernel::{Backoff, Span};
use pod_streams::{Accepted, Console, Purpose, Size, accept, serve_command, serve_ports};
use rear_proto::pod::{LogLines, PodAction, PodAnswer, PodCall, Streams, Upgrade};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::net::UnixStream;
use tokio_util::io::{ReaderStream, StreamReader};

use crate::engine::Engine;
use crate::engine::errors::{message, public_message};
use crate::namespace::sockets;
use crate::pod::Workload;

/// Buffer between a client and the engine.
const BUFFER: usize = 64 << 10;
/// The most bytes of the engine's reason why it doesn't start a command.
const MAX_REFUSAL: usize = 16 << 10;
/// Keys with which a user of the engine leaves a command. They are rare, since the engine withholds the first of them.
const DETACH_KEYS: &str = "ctrl-^,ctrl-^,ctrl-^,ctrl-^";
/// Ctrl-D twice: the first may only end an incomplete line.
const END_OF_INPUT: &[u8] = b"\x04\x04";
/// How long the engine may take to tell the exit code of a command that has ended.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The first and the longest pause before the engine is asked again for an exit code.
const EXIT_BACKOFF: Backoff = Backoff { first: Span::millis(10), longest: Span::secs(1) };

pub(super) type Answer = Result<(PodAnswer, Box<dyn Stream>), CallError>;

impl Workload {
    /// Carries out a call. `clock` returns the time in milliseconds.
    pub(super) async fn call(self: &Arc<Self>, PodCall { action, upgrade }: PodCall, clock: Option<&Clock>) -> Answer {
        match action {
            PodAction::Read { container, path } => {
                Ok(self.read_files(&container, self.container(&container)?, &path).await)
            }
            PodAction::Write { container, path } => Ok(self.write_files(self.container(&container)?, &path).await),
            PodAction::Usage => self.usage().await,
            PodAction::Logs { container, lines } => self.output(&self.container(&container)?, &lines, clock).await,
            PodAction::Exec { container, command, streams } => {
                let engine = Arc::clone(&self.engine);
                let name = self.container(&container)?;
                upgraded(upgrade, Purpose::Command, move |stream, accepted| {
                    let run = async move |console| engine.exec(&name, command, None, streams, console).await;
                    serve_command(stream, accepted, streams, run)
                })
            }
            PodAction::Attach { container, streams } => {
                let engine = Arc::clone(&self.engine);
                let name = self.container(&container)?;
                upgraded(upgrade, Purpose::Command, move |stream, accepted| {
                    let run = async move |console| engine.attach(&name, streams, console).await;
                    serve_command(stream, accepted, streams, run)
                })
            }
            PodAction::PortForward { ports } => {
                let folder = self.folder.clone();
                upgraded(upgrade, Purpose::Ports, async move |stream, accepted| {
                    let dial = |port| {
                        let folder = folder.clone();
                        async move { sockets::dial(&folder, port).await }
                    };
                    serve_ports(stream, accepted, &ports, dial).await;
                })
            }
        }
    }

    /// Returns the name of a container in the engine.
    fn container(&self, name: &str) -> Result<String, CallError> {
        let found = self.spec.pod.all_containers().find(|container| container.name == name);
        found.map(|container| self.name_of(container)).ok_or(CallError::Invalid)
    }

    /// Returns the output of one container since its last start. The driver's own copy has the rest, for the whole pod.
    async fn output(&self, name: &str, lines: &LogLines, clock: Option<&Clock>) -> Answer {
        if lines.previous || self.engine.started_at(name).await.is_err() {
            return Err(CallError::Unsupported);
        }
        let since = match (&lines.since_time, lines.since_seconds, clock) {
            (Some(time), ..) => time.parse::<jiff::Timestamp>().map_err(|_| CallError::Invalid)?.as_second(),
            (None, Some(seconds), Some(clock)) => {
                i64::try_from(clock() / 1000).unwrap_or(i64::MAX).saturating_sub(seconds)
            }
            (None, ..) => 0,
        };
        let options = LogsOptionsBuilder::default().stdout(true).stderr(true).follow(lines.follow);
        let options = options.timestamps(lines.timestamps).since(i32::try_from(since.max(0)).unwrap_or(i32::MAX));
        let options = options.tail(&lines.tail.map_or("all".to_owned(), |tail| tail.to_string())).build();
        let output = self.engine.docker.logs(name, Some(options)).map_ok(LogOutput::into_bytes);
        let limit = lines.limit_bytes.and_then(|limit| u64::try_from(limit).ok()).unwrap_or(u64::MAX);
        let reader = StreamReader::new(output.map_err(io::Error::other).boxed()).take(limit);
        Ok((PodAnswer { status: 200, headers: Vec::new() }, Box::new(tokio::io::join(reader, tokio::io::empty()))))
    }
}

/// Upgrades the client's connection, and serves it.
pub(super) fn upgraded<F>(
    upgrade: Option<Upgrade>,
    purpose: Purpose,
    serve: impl FnOnce(DuplexStream, Accepted) -> F,
) -> Answer
where
    F: Future<Output = ()> + Send + 'static,
{
    match accept(&upgrade.ok_or(CallError::Invalid)?, purpose) {
        Ok((answer, accepted)) => {
            let (near, far) = duplex(BUFFER);
            driver::tasks::spawn(serve(far, accepted));
            Ok((answer, Box::new(near)))
        }
        Err(reason) => Ok(text_answer(400, reason)),
    }
}

impl Engine {
    /// Runs a command in a container for a client; returns its exit code.
    pub(super) async fn exec(
        &self,
        name: &str,
        command: Vec<String>,
        user: Option<String>,
        wanted: Streams,
        console: Console,
    ) -> Result<i64, String> {
        let command = [self.entrance(name).await.unwrap_or_default(), command].concat();
        let options = CreateExecOptions {
            attach_stdin: Some(wanted.stdin),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            tty: Some(wanted.tty),
            detach_keys: Some(DETACH_KEYS.to_owned()),
            cmd: Some(command),
            user,
            ..CreateExecOptions::default()
        };
        let refused = |error: Error| {
            tracing::debug!(name, %error, "cannot run a command in a container");
            if message(&error).contains("paused") {
                return "the container is paused while its volumes are being copied: try again in a moment".to_owned();
            }
            public_message(&error)
        };
        let id = match self.docker.create_exec(name, options).await {
            Ok(created) => created.id,
            Err(_) if !self.runs(name).await => {
                return Err("the container isn't running: use `tombolo exec --new` to start a separate one".to_owned());
            }
            Err(error) => return Err(refused(error)),
        };
        let started = self.start_command(&id, wanted.tty).await.map_err(refused)?;
        let resize = |Size { width, height }| {
            let size = ResizeExecOptionsBuilder::default().w(width.into()).h(height.into()).build();
            self.docker.resize_exec(&id, size)
        };
        copy(started, wanted, console, resize).await;
        let id = id.as_str();
        let inspect = move || async move {
            let state = self.docker.inspect_exec(id).await?;
            // Commands end with their container, also if the engine has missed it.
            let running = state.running == Some(true) && self.runs(name).await;
            Ok(ExecInspectResponse { running: Some(running), ..state })
        };
        let code = exit_code(wanted.tty, inspect).await.map_err(refused)?;
        code.ok_or_else(|| "the container engine did not report the exit code of the command".to_owned())
    }

    /// Returns the words with which a command in a job's container enters the running task; `None` for other containers.
    async fn entrance(&self, name: &str) -> Option<Vec<String>> {
        let config = self.docker.inspect_container(name, None).await.ok()?.config?;
        let can_enter = config.env?.iter().any(|entry| entry.starts_with(ENTER_VARIABLE));
        can_enter.then(|| entrance(&config.entrypoint.unwrap_or_default())).flatten()
    }

    async fn start_command(&self, id: &str, has_terminal: bool) -> Result<AttachContainerResults, Error> {
        if has_terminal {
            return start_terminal(
                &super::find_engine().map_err(io::Error::other)?,
                &format!("/exec/{id}/start"),
                r#"{"Detach":false,"Tty":true}"#,
            )
            .await;
        }
        let options = StartExecOptions { detach: false, tty: false, output_capacity: Some(BUFFER) };
        match self.docker.start_exec(id, Some(options)).await? {
            StartExecResults::Attached { output, input } => Ok(AttachContainerResults { output, input }),
            StartExecResults::Detached => Err(io::Error::from(io::ErrorKind::Unsupported).into()),
        }
    }

    /// Connects a client with the program of a container until that ends.
    async fn attach(&self, name: &str, wanted: Streams, console: Console) -> Result<i64, String> {
        let attached = self.attach_pipes(name, wanted).await.map_err(|error| public_message(&error))?;
        copy(attached, wanted, console, std::future::ready).await;
        Ok(0)
    }

    /// Connects to a container without a terminal.
    pub(super) async fn attach_pipes(&self, name: &str, wanted: Streams) -> Result<AttachContainerResults, Error> {
        let options = AttachContainerOptionsBuilder::default().stream(true).stdin(wanted.stdin);
        let options = options.stdout(wanted.stdout).stderr(wanted.stderr).detach_keys(DETACH_KEYS).build();
        self.docker.attach_container(name, Some(options)).await
    }
}

/// Connects to the terminal of a container.
pub(super) async fn attach_terminal(
    name: &str,
    Streams { stdin, .. }: Streams,
) -> Result<AttachContainerResults, Error> {
    let keys = DETACH_KEYS.replace('^', "%5E");
    let path = format!("/containers/{name}/attach?stream=true&stdin={stdin}&stdout=true&stderr=true&detachKeys={keys}");
    start_terminal(&super::find_engine().map_err(io::Error::other)?, &path, "").await
}

/// Opens the stream of a terminal, whose output has no frames. The engine's own client still takes output that begins with
/// a byte below 3 for the header of a frame, and would collect up to 4 GiB for it.
async fn start_terminal(socket: &Path, path: &str, body: &'static str) -> Result<AttachContainerResults, Error> {
    let stream = TokioIo::new(UnixStream::connect(socket).await?);
    let (mut sender, connection) = http1::handshake(stream).await.map_err(io::Error::other)?;
    driver::tasks::spawn(connection.with_upgrades());
    let request = Request::post(path).header("host", "localhost");
    let request = request.header("content-type", "application/json");
    let request = request.header("connection", "Upgrade").header("upgrade", "tcp");
    let request = request.body(Full::new(Bytes::from(body)));
    let response = sender.send_request(request.map_err(io::Error::other)?).await.map_err(io::Error::other)?;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        let status_code = response.status().as_u16();
        let body = Limited::new(response.into_body(), MAX_REFUSAL).collect().await.map_err(io::Error::other)?;
        let refusal: serde_json::Value = serde_json::from_slice(&body.to_bytes()).unwrap_or_default();
        let message = refusal["message"].as_str().unwrap_or_default().to_owned();
        return Err(Error::DockerResponseServerError { status_code, message });
    }
    let upgraded = hyper::upgrade::on(response).await.map_err(io::Error::other)?;
    let (output, input) = tokio::io::split(TokioIo::new(upgraded));
    let output = ReaderStream::new(output).map(|piece| Ok(LogOutput::Console { message: piece? }));
    Ok(AttachContainerResults { output: output.boxed(), input: Box::pin(input) })
}

/// Returns the exit code of a command whose output has ended; `None` if the engine doesn't tell it.
async fn exit_code<F>(has_terminal: bool, inspect: impl Fn() -> F) -> Result<Option<i64>, Error>
where
    F: Future<Output = Result<ExecInspectResponse, Error>>,
{
    let mut pauses = EXIT_BACKOFF.pauses();
    let mut waited = Duration::ZERO;
    while waited < EXIT_TIMEOUT {
        let state = inspect().await?;
        let is_running = state.running.unwrap_or_default();
        if state.exit_code.is_some() && !is_running {
            return Ok(state.exit_code);
        }
        let pause = pauses.after_failure();
        tokio::time::sleep(pause).await;
        // A command may close its output and go on, for example if it writes to a file instead. With a terminal, the output
        // has ended because the user has typed the keys to leave.
        if has_terminal || !is_running {
            waited += pause;
        }
    }
    Ok(None)
}

/// Copies between a program and its client until the output ends.
pub(super) async fn copy<F: Future>(
    AttachContainerResults { mut output, mut input }: AttachContainerResults,
    wanted: Streams,
    console: Console,
    resize: impl Fn(Size) -> F,
) {
    let Console { input: mut typed, output: shown, errors, mut sizes } = console;
    let resizing = async {
        while sizes.changed().await.is_ok() {
            let Some(size) = *sizes.borrow_and_update() else { continue };
            resize(size).await;
        }
        std::future::pending().await
    };
    let typing = async {
        while let Some(bytes) = typed.recv().await {
            if input.write_all(&bytes).await.is_err() || input.flush().await.is_err() {
                break;
            }
        }
        // A program that reads no more must not hold up the client's other messages.
        typed.close();
        if wanted.stdin && wanted.tty {
            // Docker would close the terminal's output along with its input.
            let _ = input.write_all(END_OF_INPUT).await;
        } else if wanted.stdin {
            let _ = input.shutdown().await;
        }
        std::future::pending().await
    };
    let showing = async {
        while let Some(Ok(piece)) = output.next().await {
            let is_there = match piece {
                LogOutput::StdErr { message } => errors.write(message).await,
                LogOutput::StdOut { message } | LogOutput::Console { message } => shown.write(message).await,
                LogOutput::StdIn { .. } => true,
            };
            if !is_there {
                return;
            }
        }
    };
    tokio::select! {
        () = showing => {}
        () = typing => {}
        () = resizing => {}
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn output_of_a_terminal_may_have_any_bytes() {
        // An engine's client would take these for the header of a frame.
        const OUTPUT: &[u8] = b"\x01\0\0\0\xff\xff\xff\xff$ ";
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("socket");
        let listener = UnixListener::bind(&socket).unwrap();
        let engine = tokio::spawn(async move {
            let mut client = listener.accept().await.unwrap().0;
            let mut request = Vec::new();
            while !request.ends_with(b"}") {
                client.read_buf(&mut request).await.unwrap();
            }
            assert!(request.starts_with(b"POST /exec/4711/start HTTP/1.1"));
            let answer = b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n";
            client.write_all(&[answer, OUTPUT].concat()).await.unwrap();
            let mut typed = Vec::new();
            client.read_to_end(&mut typed).await.unwrap();
            typed
        });
        let AttachContainerResults { mut output, mut input } =
            start_terminal(&socket, "/exec/4711/start", "{}").await.unwrap();
        assert_eq!(output.next().await.unwrap().unwrap().into_bytes(), OUTPUT);
        input.write_all(b"exit").await.unwrap();
        input.shutdown().await.unwrap();
        assert_eq!(engine.await.unwrap(), b"exit");
    }

    #[tokio::test(start_paused = true)]
    async fn command_that_closes_its_output_still_has_an_exit_code() {
        let looks = std::cell::Cell::new(0);
        let inspect = || {
            looks.set(looks.get() + 1);
            let running = looks.get() < 1000;
            // Podman has a code from the start.
            std::future::ready(Ok(ExecInspectResponse {
                running: Some(running),
                exit_code: Some(if running { 0 } else { 3 }),
                ..ExecInspectResponse::default()
            }))
        };
        assert_eq!(exit_code(false, inspect).await.unwrap(), Some(3));
        let unknown = || std::future::ready(Ok(ExecInspectResponse::default()));
        assert_eq!(exit_code(false, unknown).await.unwrap(), None);
    }
}
