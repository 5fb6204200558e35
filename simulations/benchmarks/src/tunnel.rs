//! The throughput of a contract's tunnel, beside bare streams of the same transport over as many nodes.
//!
//! All nodes run in this process, so a throughput is that of the whole chain on one machine.

use std::time::Instant;

use daemon::tunnel::bench::Chain;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::{bare::BareChain, table::Row};

/// Bytes of each measurement.
const BYTES: usize = 512 << 20;
const WAYS: [(&str, &str); 2] = [("QUIC", "/ip4/127.0.0.1/udp/0/quic-v1"), ("TCP", "/ip4/127.0.0.1/tcp/0")];

pub(crate) async fn measure() -> anyhow::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for (relays, between) in [(0, "two nodes"), (2, "two nodes and two relays")] {
        for (way, listen) in WAYS {
            let bare = BareChain::start(relays, listen).await?;
            let (user, workload) = bare.connect().await?;
            let reference = throughput(workload, user).await?;
            let chain = Chain::over_loopback(relays, listen).await;
            let (user, workload) = chain.connect().await;
            let rate = throughput(workload, user).await?;
            rows.push(Row::part_of(
                format!("download over {way}, {between}, beside a bare stream"),
                rate,
                reference,
                0.8,
            ));
        }
    }
    Ok(rows)
}

/// Returns the bytes per second from one end of a connection to the other.
pub(crate) async fn throughput(
    from: impl AsyncWrite + Unpin + Send + 'static,
    mut to: impl AsyncRead + Unpin,
) -> anyhow::Result<f64> {
    let writing = tokio::spawn(fill(from));
    let mut buffer = vec![0; 64 << 10];
    // The first bytes pay for the growth of windows.
    let mut rest = BYTES + BYTES / 8;
    let mut begun = Instant::now();
    while rest > 0 {
        let read = to.read(&mut buffer).await?;
        anyhow::ensure!(read > 0, "the connection ended");
        if rest > BYTES && rest - read.min(rest) <= BYTES {
            begun = Instant::now();
        }
        rest -= read.min(rest);
    }
    writing.abort();
    Ok(BYTES as f64 / begun.elapsed().as_secs_f64())
}

/// Writes until the connection ends.
pub(crate) async fn fill(mut connection: impl AsyncWrite + Unpin) {
    let piece = vec![7; 64 << 10];
    while connection.write_all(&piece).await.is_ok() {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_measured_chains_carry_bytes() -> anyhow::Result<()> {
        for relays in [0, 2] {
            let chain = Chain::over_loopback(relays, WAYS[1].1).await;
            let (mut user, mut workload) = chain.connect().await;
            workload.write_u8(7).await?;
            assert_eq!(user.read_u8().await?, 7);
        }
        Ok(())
    }
}
