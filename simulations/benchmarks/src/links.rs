//! A transfer between two services at different providers, beside a bare stream of the same transport.
//!
//! The borrower's daemon is stopped during the transfer, so the speed of its connection can't matter.

use std::{fs, path::Path, time::Instant};

use tombolo::sandbox::{Node, Sandbox};

use crate::{
    bare::BareChain,
    docker::{self, BUSYBOX, IMAGE, docker, output},
    table::Row,
    tunnel::throughput,
    world::offer,
};

/// The size of the transfer, in blocks of 64 KiB.
const BLOCKS: u32 = 16 << 10;
/// Each provider has room for only one of these services.
const FILE: &str = "\
x-all: &all { image: IMAGE, cpus: 2, mem_limit: 256m, stop_grace_period: 0s }
services:
  source: { <<: *all, command: BUSYBOX nc -ll -p 7000 -e BUSYBOX dd if=/dev/zero bs=64k count=BLOCKS }
  sink: { <<: *all, command: BUSYBOX sleep 1h }
";

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    if !docker::is_installed().await {
        eprintln!("left out: this part needs Docker, and busybox-static for an image");
        return Ok(Vec::new());
    }
    let bare = BareChain::start(0, "/ip4/127.0.0.1/udp/0/quic-v1").await?;
    let (user, workload) = bare.connect().await?;
    let reference = throughput(workload, user).await?;

    let sandbox = Sandbox::new(program)?;
    docker::create_image(sandbox.path()).await?;
    let runtimes = "runtimes = [\"wasm\", \"oci\"]";
    let offer = offer(30).replace("architecture", &format!("{runtimes}, storage = \"20Gi\", architecture"));
    let settings = format!("[vfabric]\n{runtimes}\n[runtime]\nshared-images = [\"{IMAGE}\"]\n{offer}");
    let first = sandbox.create_domain_as("first", "alpha", "supernode", &settings).await?;
    let second = sandbox.join("second", &first, &settings).await?;
    let mut borrower = sandbox.join("customer", &first, "").await?;

    let rate = transfer(&sandbox, &mut borrower, [&first, &second]).await;
    for mut provider in [first, second] {
        provider.stop().await?;
        for id in docker(&["ps", "--all", "--quiet", &owned_by(&provider)]).await?.lines() {
            docker(&["rm", "--force", "--volumes", id]).await?;
        }
    }
    Ok(vec![Row::part_of("transfer between services at two providers, beside a bare stream", rate?, reference, 0.8)])
}

/// Returns the bytes per second from `source` to `sink`.
async fn transfer(sandbox: &Sandbox, borrower: &mut Node, providers: [&Node; 2]) -> anyhow::Result<f64> {
    let text = FILE.replace("IMAGE", IMAGE).replace("BUSYBOX", BUSYBOX).replace("BLOCKS", &BLOCKS.to_string());
    fs::write(sandbox.path().join("compose.yaml"), text)?;
    let submit = ["submit", "--name", "links", "--wait", "--timeout", "3m", "compose.yaml"];
    output(borrower.program().current_dir(sandbox.path()).args(submit)).await?;
    borrower.stop().await?;

    let mut sinks = Vec::new();
    for provider in providers {
        let listing = ["ps", "--format={{.Names}}", "--filter=label=io.tombolo.name=sink", &owned_by(provider)];
        // Each pod also has a container for its network.
        sinks.extend(docker(&listing).await?.lines().filter(|name| !name.ends_with("-net")).map(str::to_owned));
    }
    let [sink] = &sinks[..] else { anyhow::bail!("expected one container of the service 'sink', found {sinks:?}") };

    let begun = Instant::now();
    docker(&["exec", sink, BUSYBOX, "nc", "source", "7000", "-e", BUSYBOX, "dd", "of=/dev/null", "bs=64k"]).await?;
    Ok(f64::from(BLOCKS) * 65536.0 / begun.elapsed().as_secs_f64())
}

fn owned_by(provider: &Node) -> String {
    format!("--filter=label=io.tombolo.node={}", provider.id())
}
