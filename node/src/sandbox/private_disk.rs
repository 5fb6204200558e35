//! A small file system for one node, mounted where no other process sees it, if the system permits that.
//!
//! A holder process (`unshare`, then `cat`) keeps a mount namespace in which the node's directory is a tmpfs. The
//! node's processes enter the namespace with `nsenter`; other processes reach its files through `/proc`. The holder
//! ends with the program that started it, and the file system disappears with it. Nothing is mounted in the system's
//! own namespace.

use std::{
    ffi::OsString,
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, ChildStdin, Command},
    time::timeout,
};

/// Timeout for setting up the file system; only a hanging process reaches it.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The holder's script: mounts the tmpfs, prints `ready`, and waits until its standard input is closed.
const HOLD: &str = "mount -t tmpfs -o size=\"$2\"m,mode=700 tombolo \"$1\" && echo ready && exec cat";
/// The name of the file that fills the disk.
const FILLER: &str = "filler";
const MIB: u64 = 1 << 20;

/// A file system of a node's own.
#[derive(Debug)]
pub struct PrivateDisk {
    /// Killed on drop.
    _holder: Child,
    /// Held open: the holder also ends when this closes, for example if this process is killed.
    _input: ChildStdin,
    pid: u32,
    /// The mount point, as the node sees it.
    dir: PathBuf,
    /// The command that enters the namespaces.
    enter: Vec<OsString>,
}

impl PrivateDisk {
    /// Mounts a file system of `mib` MiB at `dir`, and creates the directory if it does not exist.
    ///
    /// # Errors
    /// If the system does not permit it; nothing stays mounted then.
    pub async fn new(dir: &Path, mib: u64) -> anyhow::Result<Self> {
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        // Users other than root may mount only in a user namespace of their own.
        let is_root = rustix::process::geteuid().is_root();
        let own_users: &[&str] = if is_root { &[] } else { &["--user", "--map-root-user"] };
        let mut holder = Command::new("unshare")
            .args(own_users)
            .args(["--mount", "--propagation", "private", "--", "sh", "-c", HOLD, "sh"])
            .arg(dir)
            .arg(mib.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("cannot run unshare")?;
        let input = holder.stdin.take();
        let output = holder.stdout.take();
        let (input, output) = input.zip(output).context(
            "cannot open the standard input and output of the `unshare` process that keeps the \
             temporary disk mounted",
        )?;
        let mut line = String::new();
        let read = timeout(TIMEOUT, BufReader::new(output).read_line(&mut line)).await;
        if !matches!(read, Ok(Ok(1..))) {
            let failed = timeout(TIMEOUT, holder.wait_with_output()).await;
            let output =
                failed.map_err(|_| anyhow!("timed out waiting for unshare"))?.context("cannot wait for unshare")?;
            bail!("{}", String::from_utf8_lossy(&output.stderr).trim());
        }
        let pid = holder.id().context("the `unshare` process that keeps the temporary disk mounted has exited")?;
        let mut enter: Vec<OsString> =
            ["nsenter", "--target", &pid.to_string(), "--mount"].into_iter().map(OsString::from).collect();
        if !is_root {
            enter.extend(["--user", "--preserve-credentials"].map(OsString::from));
        }
        enter.push("--".into());
        let this = Self { _holder: holder, _input: input, pid, dir: dir.to_owned(), enter };
        // Mounting may be permitted and access through `/proc` not, so check that, too.
        fs::read_dir(this.host_path(dir)).context("cannot access the mounted file system")?;
        Ok(this)
    }

    /// Returns the path through which other processes reach a file of the node.
    pub fn host_path(&self, path: &Path) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.pid));
        root.join(path.trim_prefix("/"))
    }

    /// Returns the command prefix that runs a program inside the namespaces.
    pub fn command_prefix(&self) -> &[OsString] {
        &self.enter
    }

    /// Fills the disk until only half of `but_mib` MiB is free.
    ///
    /// # Errors
    /// If the disk can't be written, or is not full afterwards.
    pub fn fill(&self, but_mib: u64) -> anyhow::Result<()> {
        let dir = self.host_path(&self.dir);
        let free = ledger::commit::free_space(&dir).context("cannot determine the free space")?;
        let bytes = free.saturating_sub(but_mib * MIB / 2);
        let mut file = File::options().append(true).create(true).open(dir.join(FILLER))?;
        let chunk = vec![0; 64 << 10];
        let mut remaining = bytes;
        while remaining > 0 {
            let len = remaining.min(chunk.len() as u64);
            let part = chunk.get(..usize::try_from(len)?).unwrap_or_default();
            file.write_all(part).context("cannot fill the disk")?;
            remaining -= len;
        }
        ensure!(
            ledger::commit::free_space(&dir)? < but_mib * MIB,
            "the disk still has free space after the attempt to fill it"
        );
        Ok(())
    }

    /// Removes the file that fills the disk.
    ///
    /// # Errors
    /// If the file can't be removed.
    pub fn clear(&self) -> anyhow::Result<()> {
        match fs::remove_file(self.host_path(&self.dir).join(FILLER)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error).context("cannot clear the disk"),
            _ => Ok(()),
        }
    }
}
