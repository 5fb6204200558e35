//! A process that ends the pause of a pod if the node is killed. It waits for the end of a pipe that only the node holds open.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::process::{Child, Command};

use crate::engine::Engine;

/// Makes [`serve_sockets`](crate::serve_sockets) a guard. It holds the engine's socket, the node and the pod, as JSON.
pub(crate) const VARIABLE: &str = "TOMBOLO_PAUSED_POD";

impl Engine {
    /// Starts a guard, which acts when the result is dropped, unless it has been killed.
    pub(super) fn start_guard(&self, id: &str, serve_args: &[String]) -> io::Result<Child> {
        Command::new("/proc/self/exe")
            .args(serve_args)
            .arg(&self.folder)
            .env(VARIABLE, serde_json::to_string(&(self.socket(), &self.owner, id))?)
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn()
    }
}

pub(crate) fn run(folder: &Path, variable: &str) -> io::Result<()> {
    let (socket, owner, id): (PathBuf, String, String) = serde_json::from_str(variable)?;
    io::copy(&mut io::stdin(), &mut io::sink())?;
    let resuming = async {
        let engine = Engine::new(owner, folder)?;
        engine.connect(&socket).await?;
        engine.resume(&id).await
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(resuming).map_err(io::Error::other)
}
