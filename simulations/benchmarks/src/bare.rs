//! A chain of nodes that pass a stream of their transport on as it is, without a contract.

use std::sync::Arc;

use anyhow::Context as _;
use tokio::{
    io::{AsyncWriteExt as _, copy_bidirectional_with_sizes},
    sync::{Mutex, mpsc},
};
use transport::{Config, Event, Handle, Tunnel};

/// Buffer of a relay for each direction, as in the tunnel.
const BUFFER: usize = 16 << 10;

pub(crate) struct BareChain {
    /// The borrower first, the provider last.
    handles: Vec<Handle>,
    arrived: Mutex<mpsc::Receiver<Tunnel>>,
}

impl BareChain {
    /// Starts the nodes of a chain, which listen on `listen`.
    pub(crate) async fn start(relays: usize, listen: &str) -> anyhow::Result<Self> {
        let (arrive, arrived) = mpsc::channel(1);
        let arrive = Arc::new(arrive);
        let mut handles: Vec<Handle> = Vec::new();
        // From the provider to the borrower, so that each node knows the next one.
        for at in 0..relays + 2 {
            let config = Config { listen: vec![listen.to_owned()], ..Config::new([200 + u8::try_from(at)?; 32]) };
            let (handle, mut events) = transport::start(config).await?;
            let next = handles.last().cloned();
            if let Some(next) = &next {
                handle.know(next.id(), next.listening().await);
            }
            let own = handle.clone();
            let arrive = Arc::clone(&arrive);
            tokio::spawn(async move {
                while let Some(event) = events.next().await {
                    let Event::Opened { mut tunnel, .. } = event else { continue };
                    let Some(next) = &next else {
                        let _ = arrive.send(tunnel).await;
                        continue;
                    };
                    let own = own.clone();
                    let next = next.id();
                    tokio::spawn(async move {
                        if let Ok(mut further) = own.open(next).await {
                            let _ = copy_bidirectional_with_sizes(&mut tunnel, &mut further, BUFFER, BUFFER).await;
                        }
                    });
                }
            });
            handles.push(handle);
        }
        handles.reverse();
        Ok(Self { handles, arrived: Mutex::new(arrived) })
    }

    /// Opens a stream, and returns the borrower's end and the provider's end.
    pub(crate) async fn connect(&self) -> anyhow::Result<(Tunnel, Tunnel)> {
        let [borrower, next, ..] = &self.handles[..] else { anyhow::bail!("a chain has two nodes") };
        let mut stream = borrower.open(next.id()).await?;
        // A stream arrives with its first byte.
        stream.write_u8(7).await?;
        stream.flush().await?;
        let arrived = self.arrived.lock().await.recv().await.context("the provider runs")?;
        Ok((stream, arrived))
    }
}
