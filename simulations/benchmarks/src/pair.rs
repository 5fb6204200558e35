//! A borrower, and a provider that runs containers free of charge.

use std::path::Path;

use tombolo::sandbox::{Node, Sandbox};

use crate::{docker::docker, world::offer};

pub(crate) struct Pair {
    pub(crate) borrower: Node,
    pub(crate) provider: Node,
    pub(crate) sandbox: Sandbox,
}

/// Runs a measurement, and removes its containers and volumes even if it fails. `images` are used as the engine has them.
pub(crate) async fn with_pair<T>(
    program: &Path,
    images: &[&str],
    measure: impl AsyncFnOnce(&Pair) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let sandbox = Sandbox::new(program)?;
    // The offer must never be what limits the containers.
    let cores = u32::try_from(std::thread::available_parallelism()?.get())? + 8;
    let runtimes = "runtimes = [\"wasm\", \"oci\"]";
    let offer = offer(10 * cores)
        .replace("0.08", "0")
        .replace("architecture", &format!("{runtimes}, storage = \"20Gi\", architecture"));
    let library = "[library]\nsize = \"20Gi\"\n";
    let settings = format!("{library}[vfabric]\n{runtimes}\n[runtime]\nshared-images = {images:?}\n{offer}");
    let provider = sandbox.create_domain("provider", "alpha", &settings).await?;
    let borrower = sandbox.join("customer", &provider, library).await?;
    let mut pair = Pair { borrower, provider, sandbox };
    let result = measure(&pair).await;
    remove_containers(&mut pair.provider).await?;
    result
}

/// Stops a provider, and removes its containers and volumes.
pub(crate) async fn remove_containers(provider: &mut Node) -> anyhow::Result<()> {
    provider.stop().await?;
    let owner = format!("--filter=label=io.tombolo.node={}", provider.id());
    for (kind, listing) in [("container", "-aq"), ("volume", "-q")] {
        for id in docker(&[kind, "ls", listing, &owner]).await?.lines() {
            docker(&[kind, "rm", "--force", id]).await?;
        }
    }
    Ok(())
}
