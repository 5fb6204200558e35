//! A download over a long link that may lose packets, beside plain TCP on the same link; the round trips of an intent over such links.
//!
//! This program runs itself in a network namespace, where `link.py` plays the link.

use std::{
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use daemon::tunnel::bench::Chain;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, BufReader},
    net::{TcpListener, TcpStream},
    process::{Child, Command},
};

use crate::{
    docker::output,
    table::{Row, percentile},
    tunnel::fill,
    world::{World, example, run_intent},
};

/// Marks the run in the namespace, which prints its rows as JSON, and names the program to measure.
pub(crate) const INSIDE: &str = "TOMBOLO_BENCH_INSIDE";
/// The address of all nodes, and the one that leads to them over the link.
const NEAR: &str = "10.99.0.1";
const FAR: &str = "10.99.0.2";
/// Length of each download, with its slow start.
const TIME: Duration = Duration::from_secs(10);
/// Per cent of the packets that get lost in each direction, with the aim.
const LOSSES: [(f64, f64); 2] = [(0.0, 0.8), (0.5, 0.5)];
/// One way over the link of the downloads, and over each of the three between borrower, supernodes and provider.
const DELAY: Duration = Duration::from_millis(40);
const HOP_DELAY: Duration = Duration::from_millis(15);
/// Number of measured intents.
const INTENTS: usize = 15;

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--net", "--map-root-user"]);
        command
    };
    if output(unshare().args(["sh", "-c", "type python3 && ip tuntap add mode tun"])).await.is_err() {
        eprintln!("left out: this part needs Python, iproute2, and the right to create network namespaces and devices");
        return Ok(Vec::new());
    }
    Ok(serde_json::from_str(&output(unshare().arg(std::env::current_exe()?).env(INSIDE, program)).await?)?)
}

/// Measures in a namespace without other devices.
pub(crate) async fn measure_inside(program: &Path) -> anyhow::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for (loss, aim) in LOSSES {
        let mut link = start_link(DELAY, loss).await?;
        let listener = TcpListener::bind((NEAR, 0)).await?;
        let client = TcpStream::connect((FAR, listener.local_addr()?.port())).await?;
        let reference = rate(listener.accept().await?.0, client).await?;
        for (way, port) in [("QUIC", "udp/0/quic-v1"), ("TCP", "tcp/0")] {
            let chain = Chain::over(0, &format!("/ip4/{NEAR}/{port}"), |address| address.replace(NEAR, FAR)).await;
            let (user, workload) = chain.connect().await;
            let figure = format!("download over {way}, 80 ms, {loss} % lost, beside plain TCP");
            rows.push(Row::part_of(figure, rate(workload, user).await?, reference, aim));
            chain.stop().await;
        }
        link.kill().await?;
    }
    rows.push(intent(program).await?);
    Ok(rows)
}

/// Measures an intent in another domain from its RESERVE on, in round trips between borrower and provider.
async fn intent(program: &Path) -> anyhow::Result<Row> {
    let _link = start_link(HOP_DELAY, 0.0).await?;
    // The nodes must reach each other over the link alone.
    let detour = format!(
        "ip rule add pref 2 lookup local && ip rule add pref 1 iif lo to {NEAR} prohibit && ip rule del pref 0"
    );
    output(Command::new("sh").args(["-c", &detour])).await?;
    let world = World::start_with(program, |number| {
        let at = |address| format!("[\"/ip4/{address}/udp/{}/quic-v1\"]", 7401 + number);
        format!("listen = {}\nexternal-addresses = {}\n", at(NEAR), at(FAR))
    });
    let world = world.await?;
    let file = example(&world.sandbox)?;
    let mut took = Vec::new();
    for _ in 0..=INTENTS {
        let phases = run_intent(&world.borrower, &file).await?.0["phasesMs"].take();
        let phase = |name: &str| Duration::from_millis(phases[name].as_u64().unwrap_or(0));
        took.push(phase("reserve") + phase("peer") + phase("deploy"));
    }
    let figure = "intent in another domain over 90 ms, from RESERVE until it runs, median, beside a round trip";
    // The provider gets the component in the first run.
    Ok(Row::beside(figure, percentile(&mut took[1..], 50), HOP_DELAY * 6, 3.5))
}

/// Starts a link of 200 Mbit/s with a queue of 80 ms.
async fn start_link(delay: Duration, loss: f64) -> anyhow::Result<Child> {
    let mut link = Command::new("python3")
        .args(["-c", include_str!("link.py"), NEAR, &delay.as_millis().to_string(), "200", "80", &loss.to_string()])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut lines = BufReader::new(link.stdout.take().context("the link has an output")?).lines();
    ensure!(lines.next_line().await?.is_some(), "the link does not start");
    Ok(link)
}

/// Returns the bytes per second from one end of a connection to the other.
async fn rate(from: impl AsyncWrite + Unpin + Send + 'static, mut to: impl AsyncRead + Unpin) -> anyhow::Result<f64> {
    let writing = tokio::spawn(fill(from));
    let begun = Instant::now();
    let mut buffer = vec![0; 64 << 10];
    let mut bytes = 0;
    while begun.elapsed() < TIME {
        let read = to.read(&mut buffer).await?;
        ensure!(read > 0, "the connection ended");
        bytes += read;
    }
    writing.abort();
    Ok(bytes as f64 / begun.elapsed().as_secs_f64())
}
