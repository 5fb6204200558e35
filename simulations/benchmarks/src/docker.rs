//! The container engine, with an image that serves a page.

use std::{
    fs,
    net::{Ipv4Addr, TcpListener},
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    process::Command,
    time::{sleep, timeout},
};

/// A static program, of which the image consists.
pub(crate) const BUSYBOX: &str = "/bin/busybox";
pub(crate) const IMAGE: &str = "tombolo/bench:1";
/// The longest wait for a page, and the pause between two requests.
const PAGE_TIMEOUT: Duration = Duration::from_secs(180);
const PAGE_PAUSE: Duration = Duration::from_millis(5);

/// Time for the processes that end with a container.
const SETTLED: Duration = Duration::from_millis(300);

/// Runs a command, and returns its output.
pub(crate) async fn output(command: &mut Command) -> anyhow::Result<String> {
    let output = command.stdin(Stdio::null()).output().await?;
    ensure!(output.status.success(), "{:?}: {}", command.as_std(), String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

pub(crate) async fn docker(args: &[&str]) -> anyhow::Result<String> {
    output(Command::new("docker").args(args)).await
}

pub(crate) async fn is_installed() -> bool {
    docker(&["version"]).await.is_ok() && Path::new(BUSYBOX).exists()
}

pub(crate) async fn create_image(folder: &Path) -> anyhow::Result<()> {
    let root = folder.join("image");
    let archive = folder.join("image.tar");
    fs::create_dir_all(root.join("bin"))?;
    fs::copy(BUSYBOX, root.join("bin/busybox"))?;
    fs::write(root.join("index.html"), "hello")?;
    output(Command::new("tar").arg("-C").arg(&root).arg("-cf").arg(&archive).arg(".")).await?;
    docker(&["import", archive.to_str().context("the path is no text")?, IMAGE]).await.map(drop)
}

/// Returns a script that serves the page until it is asked to end.
pub(crate) fn server(address: &str) -> String {
    format!("trap exit TERM; {BUSYBOX} httpd -f -p {address} -h / & wait")
}

/// Returns ports of loopback on which nothing listens.
pub(crate) fn free_ports(count: usize) -> anyhow::Result<Vec<u16>> {
    let taken = (0..count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).collect::<Result<Vec<_>, _>>()?;
    taken.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}

/// Waits until the page answers at each address.
pub(crate) async fn until_pages(addresses: &[String]) -> anyhow::Result<()> {
    let get = async |address: &str| {
        let mut stream = TcpStream::connect(address).await?;
        let mut response = String::new();
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
        stream.read_to_string(&mut response).await.map(|_| response)
    };
    let waiting = async {
        for address in addresses {
            while !get(address).await.is_ok_and(|response| response.ends_with("hello")) {
                sleep(PAGE_PAUSE).await;
            }
        }
    };
    timeout(PAGE_TIMEOUT, waiting).await.with_context(|| format!("not all pages answer at {}", addresses.join(", ")))
}

/// Waits until the containers of the last case are gone, so that their end costs the next one no time.
pub(crate) async fn until_quiet() -> anyhow::Result<()> {
    let waiting = async {
        while !docker(&["ps", "--quiet", "--filter", &format!("ancestor={IMAGE}")]).await?.is_empty() {
            sleep(SETTLED).await;
        }
        sleep(SETTLED).await;
        anyhow::Ok(())
    };
    timeout(PAGE_TIMEOUT, waiting).await.with_context(|| format!("other containers of {IMAGE} run: remove them"))?
}

/// Starts containers at once, in the network of this machine and without limits. Returns the time until all their pages answer.
pub(crate) async fn run(count: usize) -> anyhow::Result<Duration> {
    until_quiet().await?;
    let ports = free_ports(count)?;
    let begun = Instant::now();
    let runs = ports.into_iter().map(async |port| {
        let address = format!("127.0.0.1:{port}");
        let id =
            docker(&["run", "--detach", "--network", "host", IMAGE, BUSYBOX, "sh", "-c", &server(&address)]).await?;
        anyhow::Ok((id, address))
    });
    let (ids, addresses): (Vec<_>, Vec<_>) = futures::future::try_join_all(runs).await?.into_iter().unzip();
    until_pages(&addresses).await?;
    let took = begun.elapsed();
    output(Command::new("docker").args(["rm", "--force"]).args(ids)).await?;
    Ok(took)
}
