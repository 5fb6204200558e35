//! `rsync -a` over `ssh`, to a server on loopback that only runs for the measurement.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::Context as _;
use tokio::{
    net::TcpStream,
    process::{Child, Command},
    time::{sleep, timeout},
};

use crate::docker::{free_ports, output};

const SSHD: &str = "/usr/sbin/sshd";
const START_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Rsync {
    _server: Child,
    /// The command with which rsync reaches the server.
    ssh: String,
    target: PathBuf,
}

impl Rsync {
    pub(crate) async fn is_installed() -> bool {
        Path::new(SSHD).exists() && output(Command::new("rsync").arg("--version")).await.is_ok()
    }

    /// Starts a server that keeps its key and the copies in a folder.
    pub(crate) async fn start(folder: &Path) -> anyhow::Result<Self> {
        let key = folder.join("ssh-key");
        output(Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&key)).await?;
        // A server that runs as root needs this folder, which its service would create.
        let _ = fs::create_dir("/run/sshd");

        let port = free_ports(1)?[0];
        let key = key.display();
        let mut command = Command::new(SSHD);
        command.args(["-D", "-f", "/dev/null", "-o", "StrictModes=no", "-o", "PasswordAuthentication=no"]);
        command.args([format!("-oListenAddress=127.0.0.1:{port}"), "-oPidFile=none".to_owned()]);
        command.args([format!("-h{key}"), format!("-oAuthorizedKeysFile={key}.pub")]);
        let server = command.stdin(Stdio::null()).kill_on_drop(true).spawn()?;
        let listening = async {
            while TcpStream::connect(("127.0.0.1", port)).await.is_err() {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(START_TIMEOUT, listening).await.context("sshd didn't start")?;

        let ssh = format!("ssh -F none -p {port} -i {key} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null");
        Ok(Self { _server: server, ssh, target: folder.join("rsync") })
    }

    /// Returns the time that a first copy of a file or a folder takes.
    pub(crate) async fn copy(&self, source: &Path) -> anyhow::Result<Duration> {
        let took = self.update(source).await?;
        self.remove_copies()?;
        Ok(took)
    }

    /// Returns the time that bringing a copy up to date takes. The copy stays.
    pub(crate) async fn update(&self, source: &Path) -> anyhow::Result<Duration> {
        let target = format!("127.0.0.1:{}/", self.target.display());
        rustix::fs::sync();
        let begun = Instant::now();
        output(Command::new("rsync").args(["-a", "-e", &self.ssh]).arg(source).arg(target)).await?;
        Ok(begun.elapsed())
    }

    pub(crate) fn remove_copies(&self) -> std::io::Result<()> {
        fs::remove_dir_all(&self.target)
    }

    /// Makes one of several numbered copies with compression, over a connection from this address.
    pub(crate) async fn copy_compressed(&self, source: &Path, address: &str, number: usize) -> anyhow::Result<()> {
        let target = format!("127.0.0.1:{}-{number}/", self.target.display());
        let ssh = format!("{} -b {address}", self.ssh);
        output(Command::new("rsync").args(["-az", "-e", &ssh]).arg(source).arg(target)).await.map(drop)
    }
}
