//! A node as a service of the system: tells systemd about its state, and lets a group use it.

use std::{
    env, fs, io,
    os::unix::{fs::PermissionsExt as _, net::UnixDatagram},
    path::{Path, PathBuf},
};

/// The folder of the system's node.
pub const DATA: &str = "/var/lib/tombolo";
/// The folder in which members of the group `tombolo` find the address of the system's node, and a token.
pub const SHARED: &str = "/run/tombolo";
/// The name of the file with the address.
pub const ADDRESS: &str = "api.address";
/// The name of the file with the token.
pub const TOKEN: &str = "api.token";

/// Tells systemd that the daemon is ready, if it is a service with `Type=notify`.
pub fn notify_ready() {
    if let Err(error) = notify("READY=1") {
        tracing::warn!(%error, "cannot tell systemd that this node is ready");
    }
}

fn notify(state: &str) -> io::Result<()> {
    let Some(path) = env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    let address = system::sockets::unix_address(&path.to_string_lossy())?;
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address).map(drop)
}

/// Returns the folder that systemd has created for this service, if it has.
pub fn runtime_folder() -> Option<PathBuf> {
    env::var_os("RUNTIME_DIRECTORY").map(PathBuf::from)
}

/// Writes a file that the group of the service can read.
pub fn share(file: &Path, text: &str) -> io::Result<()> {
    fs::write(file, text)?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o640))
}
