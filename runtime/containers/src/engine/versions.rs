//! The versions of this machine's engine and of its runtime.

use futures::future::BoxFuture;

use super::finding::{client, find_engine};

/// Returns the parts of the engine, each with its name and version as the engine words them. Empty if no engine responds.
pub fn engine_versions() -> BoxFuture<'static, Vec<(String, String)>> {
    Box::pin(async {
        let Ok(socket) = find_engine() else { return Vec::new() };
        let Ok(docker) = client(&socket) else { return Vec::new() };
        let parts = docker.version().await.ok().and_then(|version| version.components);
        parts.into_iter().flatten().map(|part| (part.name, part.version)).collect()
    })
}
