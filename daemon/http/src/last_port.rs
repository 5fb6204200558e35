//! Keeps a listener's port over restarts, if none is configured.

use std::{io, net::SocketAddr, path::Path};

use durable::SmallFile;
use tokio::net::TcpListener;

/// Listens on an address. Its port 0 means the port in `file`, unless another program has taken that. Stores the port there.
///
/// # Errors
/// If the address is unusable.
pub async fn listen(configured: SocketAddr, file: &Path) -> io::Result<TcpListener> {
    let file = SmallFile::new(file);
    // Without the end of the line, digits may be missing.
    let port = |bytes: &[u8]| str::from_utf8(bytes).ok()?.strip_suffix('\n')?.trim().parse::<u16>().ok();
    let last = file.read(|bytes| port(bytes).ok_or("it has no port")).ok().flatten();
    let listener = match last.filter(|_| configured.port() == 0) {
        Some(port) => TcpListener::bind((configured.ip(), port)).await.ok(),
        None => None,
    };
    let listener = match listener {
        Some(listener) => listener,
        None => TcpListener::bind(configured).await?,
    };
    if let Err(error) = file.update(format!("{}\n", listener.local_addr()?.port()).as_bytes()) {
        tracing::warn!(%error, "cannot write {}: the port may change after a restart", file.path().display());
    }
    Ok(listener)
}
