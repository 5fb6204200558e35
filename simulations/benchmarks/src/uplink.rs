//! A job that a laptop sends to four providers of its lab over a slow link, beside `rsync -az` to each of them.
//!
//! This program runs itself in a network namespace, where the packets from the laptop's address are limited to 20 Mbit/s.

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use futures::future::try_join_all;
use tokio::process::Command;
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    docker::{self, BUSYBOX, IMAGE, output},
    pair::remove_containers,
    rsync::Rsync,
    table::Row,
};

/// Marks the run in the namespace, which prints its rows as JSON, and names the program to measure.
pub(crate) const INSIDE: &str = "TOMBOLO_BENCH_UPLINK";
const LAPTOP: &str = "127.0.0.2";
const PROVIDERS: usize = 4;
/// Prints where and when a task has started. It then keeps its provider busy, so that the next task needs another one.
const TASK: &str = "read -r time _ </proc/uptime; echo $TOMBOLO_NODE $time; /bin/busybox sleep 15";

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.arg("--net");
        // Under a mapped root user, sshd would try to switch to users that don't exist there.
        if !rustix::process::geteuid().is_root() {
            command.args(["--map-current-user", "--keep-caps"]);
        }
        command
    };
    let has_link = output(unshare().args(["sh", "-ec", &link()])).await.is_ok();
    let has_python = output(Command::new("python3").arg("--version")).await.is_ok();
    if !has_link || !has_python || !docker::is_installed().await || !Rsync::is_installed().await {
        eprintln!(
            "left out: this part needs Docker, busybox-static, rsync, OpenSSH's server, Python, iproute2, and the right to \
             create network namespaces"
        );
        return Ok(Vec::new());
    }
    Ok(serde_json::from_str(&output(unshare().arg(std::env::current_exe()?).env(INSIDE, program)).await?)?)
}

/// Measures in a namespace without other devices.
pub(crate) async fn measure_inside(program: &Path) -> anyhow::Result<Vec<Row>> {
    output(Command::new("sh").args(["-ec", &link()])).await?;
    let sandbox = Sandbox::new(program)?;
    docker::create_image(sandbox.path()).await?;
    let lab = sandbox.create_domain_as("lab", "alpha", "supernode", "").await?;
    let mut providers = Vec::new();
    for number in 0..PROVIDERS {
        providers.push(sandbox.join(&format!("provider{number}"), &lab, &provider_settings()).await?);
    }
    let rows = compare(&sandbox, &lab).await;
    for provider in &mut providers {
        remove_containers(provider).await?;
    }
    rows
}

async fn compare(sandbox: &Sandbox, lab: &Node) -> anyhow::Result<Vec<Row>> {
    let invitation = lab.expect(&["domain", "invite", "--user", "ana"]).await?;
    let mut laptop = sandbox.node("laptop");
    laptop.expect(&["init", "--join", invitation.trim(), "--no-offer", "--runtime", "wasm"]).await?;
    laptop.use_loopback()?;
    laptop.configure(&format!("listen = [\"/ip4/{LAPTOP}/udp/7401/quic-v1\"]"))?;
    laptop.start().await?;
    laptop.until("/v1/lab", |lab| lab["state"] == "ready").await?;

    let folder = sandbox.path().join("job");
    fs::create_dir(&folder)?;
    // A job leaves out Python's caches, and asks about the private keys of its tests, so rsync must not get them either.
    let copy = "import shutil, sysconfig; shutil.copytree(sysconfig.get_path('stdlib'), 'data', \
                ignore=shutil.ignore_patterns('site-packages', '__pycache__', '*.pem'), ignore_dangling_symlinks=True)";
    output(Command::new("python3").args(["-c", copy]).current_dir(&folder)).await?;

    // Only the first job creates images and folders.
    until_all_started(&laptop, &folder, &[]).await?;
    let job = until_all_started(&laptop, &folder, &["--mount=/data=data"]).await?;

    let rsync = Rsync::start(sandbox.path()).await?;
    let data = folder.join("data");
    let begun = Instant::now();
    try_join_all((0..PROVIDERS).map(|number| rsync.copy_compressed(&data, LAPTOP, number))).await?;
    let figure = "four providers start with Python's standard library over 20 Mbit/s, beside rsync -az to each";
    Ok(vec![Row::beside(figure, job, begun.elapsed(), 0.5)])
}

/// Returns the time from the start of `job run` until a task has started at every provider.
async fn until_all_started(laptop: &Node, folder: &Path, options: &[&str]) -> anyhow::Result<Duration> {
    let mut command = laptop.program();
    command.current_dir(folder).env("XDG_CACHE_HOME", folder.with_file_name("cache"));
    command.args(["job", "run", "--rm", "--image", IMAGE, "--cpu=1", "--memory=128Mi", "--wait=1m"]);
    command.args([format!("--tasks={PROVIDERS}"), format!("--at-once={PROVIDERS}")]).args(options);
    docker::until_quiet().await?;
    rustix::fs::sync();
    let begun: f64 = fs::read_to_string("/proc/uptime")?.split(' ').next().unwrap_or_default().parse()?;
    let printed = output(command.args(["--", BUSYBOX, "sh", "-c", TASK])).await?;

    let mut providers = BTreeSet::new();
    let mut last = begun;
    for line in printed.lines() {
        let (provider, time) = line.rsplit_once(' ').with_context(|| format!("a task has printed '{line}'"))?;
        providers.insert(provider);
        last = last.max(time.parse()?);
    }
    ensure!(providers.len() == PROVIDERS, "not every provider has run a task: {printed}");
    Ok(Duration::from_secs_f64(last - begun))
}

/// Returns the script that slows down the laptop's packets, with a queue of 100 ms.
fn link() -> String {
    format!(
        "ip link set lo up mtu 1500
        tc qdisc add dev lo root handle 1: htb
        tc class add dev lo parent 1: classid 1:1 htb rate 1gbit quantum 1500
        tc qdisc add dev lo parent 1:1 tbf rate 20mbit burst 64k latency 100ms
        tc filter add dev lo parent 1: protocol ip u32 match ip src {LAPTOP} flowid 1:1"
    )
}

/// Returns the settings of a provider with room for one task.
fn provider_settings() -> String {
    format!(
        r#"
[vfabric]
runtimes = ["wasm", "oci"]

[runtime]
shared-images = ["{IMAGE}"]

[[offer]]
name = "spare"
characteristics = {{ runtimes = ["wasm", "oci"], architecture = "amd64", cpu = "1", memory = "1Gi", storage = "20Gi", pods = "1" }}
price = {{ amount = "0", currency = "EUR", period = "hour" }}
"#
    )
}
