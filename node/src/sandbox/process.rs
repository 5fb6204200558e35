//! One daemon as a process, and commands for its node.

use std::{
    fs::{self, File, OpenOptions},
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context as _, anyhow, bail};
use daemon::api::schema::{Partner, Peer, Supernode};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

use super::{api_client::ApiClient, port::Port, private_disk::PrivateDisk};

/// Timeout for starting a daemon, for a command, and for reaching a state; only a hanging process reaches it.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Timeout for a clean shutdown; a daemon that exceeds it is killed.
const GRACE: Duration = Duration::from_secs(20);
/// Interval at which a table is read again while waiting for a state.
const STATUS_INTERVAL: Duration = Duration::from_millis(50);
/// Number of log lines shown with an error.
const TAIL: usize = 12;

/// A node in a sandbox, running or not.
#[derive(Debug)]
pub struct Node {
    exe: PathBuf,
    variables: Vec<(String, String)>,
    /// The data directory's path for this process, and (`inner`) for the node itself.
    dir: PathBuf,
    inner_dir: PathBuf,
    log: PathBuf,
    running: Option<Running>,
    /// The port on which the node listens at each start, as other nodes remember it.
    port: Option<Port>,
    /// The addresses that the daemon printed at its latest start.
    addresses: Vec<String>,
    id: String,
    /// The node's own file system, if it has one.
    disk: Option<PrivateDisk>,
    /// The umask of its programs, if it is not that of this process.
    umask: Option<u32>,
    /// The kubeconfig of its programs, if it is not that of this process.
    kubeconfig: Option<PathBuf>,
    /// The address of its container engine, if it is not that of this process.
    engine: Option<String>,
}

/// A running daemon.
#[derive(Debug)]
struct Running {
    child: Child,
    /// Held open: without a reader, the daemon's output would fail.
    _stdout: BufReader<ChildStdout>,
    client: ApiClient,
}

/// The result of a command.
#[derive(Debug, Clone)]
pub struct Output {
    /// The exit code; `None` if the command was killed.
    pub code: Option<i32>,
    /// The standard output.
    pub stdout: String,
    /// The standard error.
    pub stderr: String,
}

impl Output {
    /// Parses the standard output as JSON.
    ///
    /// # Errors
    /// If it is not JSON.
    pub fn json(&self) -> anyhow::Result<Value> {
        super::parse(&self.stdout)
    }
}

impl Node {
    pub(super) fn new(exe: PathBuf, variables: Vec<(String, String)>, dir: PathBuf, log: PathBuf) -> Self {
        let inner = dir.clone();
        Self {
            exe,
            variables,
            dir,
            inner_dir: inner,
            log,
            running: None,
            port: None,
            addresses: Vec::new(),
            id: String::new(),
            disk: None,
            umask: None,
            kubeconfig: None,
            engine: None,
        }
    }

    /// Returns the path of the data directory for this process.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the node's name in the sandbox.
    pub fn name(&self) -> String {
        self.inner_dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Moves the node to a file system of its own, which becomes its data directory. Call this before `tombolo init`.
    pub fn use_disk(&mut self, disk: PrivateDisk) {
        self.dir = disk.host_path(&self.inner_dir);
        self.disk = Some(disk);
    }

    /// Returns the node's own file system, if it has one.
    pub const fn disk(&self) -> Option<&PrivateDisk> {
        self.disk.as_ref()
    }

    /// Gives the node's programs a container engine, as `DOCKER_HOST` names one, from their next start on.
    pub fn use_engine(&mut self, address: String) {
        self.engine = Some(address);
    }

    /// Gives the node's programs a cluster, from their next start on.
    pub fn use_kubeconfig(&mut self, file: PathBuf) {
        self.kubeconfig = Some(file);
    }

    /// Returns the node's id; empty before the first start.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the addresses on which the node listens; empty before the first start.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns the URL of the API while the daemon runs.
    pub fn api(&self) -> Option<&str> {
        self.running.as_ref().map(|running| running.client.api())
    }

    /// Returns the id of the daemon's process while it runs.
    pub fn process_id(&self) -> Option<u32> {
        self.running.as_ref()?.child.id()
    }

    /// Returns an API client for this run of the daemon, while it runs.
    pub fn client(&self) -> Option<ApiClient> {
        self.running.as_ref().map(|running| running.client.clone())
    }

    /// Returns the last lines of the daemon's log.
    pub fn log(&self) -> String {
        let text = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(TAIL)..].join("\n")
    }

    /// Merges settings into the node's configuration file.
    ///
    /// # Errors
    /// If the file or the settings are not TOML, or the file can't be written.
    pub fn configure(&self, settings: &str) -> anyhow::Result<()> {
        super::configure(&self.dir.join("config.toml"), settings)
    }

    /// Configures the node for this machine alone: it listens on loopback, on a port that it keeps while it is down.
    ///
    /// # Errors
    /// If no port is free, or the configuration can't be changed.
    pub fn use_loopback(&mut self) -> anyhow::Result<()> {
        let port = Port::reserve().context("cannot reserve a port")?;
        let number = port.number;
        self.port = Some(port);
        self.configure(&format!(
            r#"
            listen = ["/ip4/127.0.0.1/udp/{number}/quic-v1", "/ip4/127.0.0.1/tcp/{number}"]
            mdns = false
            api = "127.0.0.1:0"
            "#
        ))
    }

    /// Sets the umask of the daemon from its next start on, and of commands.
    pub const fn use_umask(&mut self, umask: u32) {
        self.umask = Some(umask);
    }

    /// Returns the program with this node's data directory, ready for the arguments of a command.
    pub fn program(&self) -> Command {
        let mut enter = self.disk.as_ref().map_or(&[][..], PrivateDisk::command_prefix).to_vec();
        if let Some(umask) = self.umask {
            enter.extend(["sh", "-c", &format!("umask {umask:o}; exec \"$@\""), "sh"].map(Into::into));
        }
        let mut command = match enter.split_first() {
            Some((first, words)) => {
                let mut command = Command::new(first);
                command.args(words).arg(&self.exe);
                command
            }
            None => Command::new(&self.exe),
        };
        command.arg("--data-dir").arg(&self.inner_dir).env_remove("TOMBOLO_DATA_DIR");
        command.envs(self.variables.iter().cloned());
        command.envs(self.kubeconfig.iter().map(|file| ("KUBECONFIG", file)));
        command.envs(self.engine.iter().map(|address| ("DOCKER_HOST", address)));
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Runs a command to its end.
    ///
    /// # Errors
    /// If the command can't be run, or exceeds the timeout.
    pub async fn command(&self, args: &[&str]) -> anyhow::Result<Output> {
        let what = || format!("tombolo {}", args.join(" "));
        let done = timeout(TIMEOUT, self.program().args(args).output()).await;
        let done = done.map_err(|_| anyhow!("{} timed out", what()))?.with_context(what)?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(Output { code: done.status.code(), stdout: text(&done.stdout), stderr: text(&done.stderr) })
    }

    /// Runs a command that must succeed, and returns its standard output.
    ///
    /// # Errors
    /// If the command fails, with its standard error.
    pub async fn expect(&self, args: &[&str]) -> anyhow::Result<String> {
        let done = self.command(args).await?;
        if done.code == Some(0) {
            return Ok(done.stdout);
        }
        let code = done.code.map_or_else(|| "killed".to_owned(), |code| format!("exit code {code}"));
        bail!("tombolo {}: {code}: {}", args.join(" "), done.stderr.trim())
    }

    /// Runs a command that must succeed, and parses its output as JSON.
    ///
    /// # Errors
    /// If the command fails, or does not print JSON.
    pub async fn json(&self, args: &[&str]) -> anyhow::Result<Value> {
        super::parse(&self.expect(&[args, &["--json"]].concat()).await?)
    }

    /// Sends a GET request to the API.
    ///
    /// # Errors
    /// If the daemon does not run, or does not respond with JSON.
    pub async fn get(&self, path: &str) -> anyhow::Result<Value> {
        let running = self.running.as_ref().context("the node is not running")?;
        let asking = timeout(TIMEOUT, running.client.get_any(path));
        asking.await.map_err(|_| anyhow!("timed out waiting for a response")).flatten().with_context(|| path.to_owned())
    }

    /// Repeats a GET request until `wanted` accepts the response.
    ///
    /// # Errors
    /// If the daemon does not run, or after the timeout, with the last response.
    pub async fn until(&self, path: &str, mut condition: impl FnMut(&Value) -> bool) -> anyhow::Result<Value> {
        let mut last = Value::Null;
        let waiting = async {
            loop {
                last = self.get(path).await?;
                if condition(&last) {
                    return Ok(());
                }
                tokio::time::sleep(STATUS_INTERVAL).await;
            }
        };
        match timeout(TIMEOUT, waiting).await {
            Ok(result) => result.map(|()| last),
            Err(_) => bail!("timed out waiting for {path}; last response: {last:#}\n{}", self.log()),
        }
    }

    /// Reads a table from the API.
    pub async fn rows<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<Vec<T>> {
        super::rows(path, &self.get(path).await?)
    }

    /// Reads a table from the API repeatedly, until `wanted` accepts it.
    pub async fn until_rows<T: DeserializeOwned>(
        &self,
        path: &str,
        mut condition: impl FnMut(&[T]) -> bool,
    ) -> anyhow::Result<()> {
        let mut failure = None;
        let condition = |table: &Value| match super::rows(path, table) {
            Ok(rows) => condition(&rows),
            Err(error) => {
                failure = Some(error);
                true
            }
        };
        self.until(path, condition).await?;
        failure.map_or(Ok(()), Err)
    }

    /// Reads an intent after each change, until `wanted` accepts it.
    ///
    /// # Errors
    /// If the daemon does not run, or after the timeout, with the last response.
    pub async fn follow(&self, intent: &str, mut condition: impl FnMut(&Value) -> bool) -> anyhow::Result<Value> {
        let mut last = Value::Null;
        let waiting = async {
            loop {
                let after = last.get("version").and_then(Value::as_u64).unwrap_or(0);
                last = self.get(&format!("/v1/intents/{intent}?after={after}&waitMs=2000")).await?;
                if condition(&last) {
                    return Ok(());
                }
            }
        };
        match timeout(TIMEOUT, waiting).await {
            Ok(result) => result.map(|()| last),
            Err(_) => bail!("timed out waiting for intent {intent}; last response: {last:#}\n{}", self.log()),
        }
    }

    /// Waits until the node is connected to another node and lists it as a peer.
    ///
    /// # Errors
    /// After the timeout.
    pub async fn wait_for_peer(&self, other: &Self) -> anyhow::Result<()> {
        let is_other = |peer: &Peer| peer.connected && peer.node.to_string() == other.id;
        self.until_rows("/v1/peers", |peers| peers.iter().any(is_other)).await
    }

    /// Waits until the node is connected to a partner's supernode, and the partner may use exposed offers.
    ///
    /// # Errors
    /// After the timeout.
    pub async fn wait_for_partner_node(&self, other: &Self) -> anyhow::Result<()> {
        let is_other = |supernode: &Supernode| supernode.connected && supernode.node.to_string() == other.id;
        let has_other = |partner: &Partner| partner.used_by && partner.supernodes.iter().any(is_other);
        self.until_rows("/v1/partners", |partners| partners.iter().any(has_other)).await
    }

    /// Starts the daemon, and waits until it is ready.
    ///
    /// # Errors
    /// If the daemon does not become ready, with the end of its log.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        let log = append(&self.log)?;
        let mut command = self.program();
        command.args(["run", "--json"]).stdout(Stdio::piped()).stderr(log);
        command.env("TOMBOLO_DIE", self.inner_dir.join("die"));
        let mut child = command.spawn().context("cannot start the daemon")?;
        let mut stdout = BufReader::new(child.stdout.take().context("cannot read the daemon's output")?);
        let mut line = String::new();
        let read = timeout(TIMEOUT, stdout.read_line(&mut line)).await;
        if !matches!(read, Ok(Ok(1..))) {
            bail!("the daemon in {} did not become ready: {}", self.inner_dir.display(), self.log());
        }
        let ready = super::parse(&line)?;
        let text = |name: &str| ready.get(name).and_then(Value::as_str).map(str::to_owned);
        self.id = text("id").context("the line that the daemon prints when it is ready contains no node id")?;
        let api = text("api").context("the line that the daemon prints when it is ready contains no API address")?;
        let addresses = ready.get("addresses").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        self.addresses = addresses.iter().filter_map(Value::as_str).map(str::to_owned).collect();
        let token = system::text::read(&self.dir.join("api.token"), system::text::SECRET)
            .context("cannot read the API token")?;
        let client = ApiClient::new(api, token.trim().to_owned())?;
        self.running = Some(Running { child, _stdout: stdout, client });
        Ok(())
    }

    /// Sets a failpoint, which works in debug builds only: the daemon is killed `before` or `after` a step, or
    /// suspended at it (`stop`). `action` names the step as in `rear_proto::story`.
    ///
    /// # Errors
    /// If the file that requests the failpoint can't be written.
    pub fn set_failpoint(&self, when: &str, action: &str) -> anyhow::Result<()> {
        let file = self.dir.join("die");
        let next = self.dir.join("die.next");
        fs::write(&next, format!("{when} {action}"))
            .and_then(|()| fs::rename(&next, &file))
            .context("cannot set the failpoint")
    }

    /// Waits until the daemon has ended or is suspended, as after [`set_failpoint`](Self::set_failpoint). May be called repeatedly.
    ///
    /// # Errors
    /// If the daemon does not run, or continues past the timeout.
    pub async fn wait_until_halted(&self) -> anyhow::Result<()> {
        let pid = self.running.as_ref().and_then(|running| pid(&running.child)).context("the node is not running")?;
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let halted = tokio::task::spawn_blocking(move || waitid(WaitId::Pid(pid), options).map(drop));
        let halted =
            timeout(TIMEOUT, halted).await.map_err(|_| anyhow!("the daemon did not stop in time: {}", self.log()))?;
        halted?.context("cannot wait for the daemon")
    }

    /// Suspends the daemon (SIGSTOP), and waits until it is suspended.
    ///
    /// # Errors
    /// If the daemon does not run, or continues past the timeout.
    pub async fn suspend(&self) -> anyhow::Result<()> {
        let running = self.running.as_ref().context("the node is not running")?;
        signal(&running.child, Signal::STOP);
        self.wait_until_halted().await
    }

    /// Waits until the daemon ends by itself; waits forever if none runs.
    ///
    /// # Errors
    /// If the system can't report the exit status.
    pub async fn wait_for_exit(&mut self) -> std::io::Result<ExitStatus> {
        let Some(running) = &mut self.running else { return std::future::pending().await };
        let status = running.child.wait().await;
        self.running = None;
        status
    }

    /// Resumes a suspended daemon (SIGCONT).
    pub fn resume(&self) {
        if let Some(running) = &self.running {
            signal(&running.child, Signal::CONT);
        }
    }

    /// Shuts the daemon down (SIGTERM). Kills it if it exceeds the timeout, which is an error.
    ///
    /// # Errors
    /// If the daemon had to be killed, or its exit code is not 0.
    pub async fn stop(&mut self) -> anyhow::Result<()> {
        let Some(mut running) = self.running.take() else { return Ok(()) };
        signal(&running.child, Signal::TERM);
        if let Ok(status) = timeout(GRACE, running.child.wait()).await {
            return check_exit(status?).with_context(|| self.log());
        }
        running.child.kill().await?;
        bail!("the daemon in {} had to be killed: {}", self.inner_dir.display(), self.log())
    }

    /// Kills the daemon at once (SIGKILL), like a machine failure.
    ///
    /// # Errors
    /// If the system refuses.
    pub async fn kill(&mut self) -> anyhow::Result<()> {
        match self.running.take() {
            Some(mut running) => Ok(running.child.kill().await?),
            None => Ok(()),
        }
    }
}

fn append(path: &Path) -> anyhow::Result<File> {
    OpenOptions::new().create(true).append(true).open(path).with_context(|| format!("cannot write {}", path.display()))
}

/// Returns the process id of a child, unless it has been waited for.
fn pid(child: &Child) -> Option<Pid> {
    child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw)
}

/// Sends a signal to a child, unless it has ended.
fn signal(child: &Child, signal: Signal) {
    if let Some(pid) = pid(child) {
        // The child may have ended just now.
        let _ = kill_process(pid, signal);
    }
}

fn check_exit(status: ExitStatus) -> anyhow::Result<()> {
    if status.success() { Ok(()) } else { bail!("the daemon ended with {status}") }
}
