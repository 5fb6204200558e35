//! Nodes on loopback, and functions that wait for their events.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::{future::Future, time::Duration};

use kernel::{NodeId, Span};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
};
use transport::{Config, Event, Events, Handle, Protocol, start};

pub const TCP: &str = "/ip4/127.0.0.1/tcp/0";
pub const QUIC: &str = "/ip4/127.0.0.1/udp/0/quic-v1";

/// Long enough for anything on loopback; only failing tests wait this long.
pub const LONG: Span = Span::secs(20);

pub struct Node {
    pub handle: Handle,
    pub events: Events,
}

pub fn config(seed: u8, listen: &[&str]) -> Config {
    let listen = listen.iter().map(|address| (*address).to_owned()).collect();
    Config { listen, redial_first: Span::millis(20), ..Config::new([seed; 32]) }
}

impl Node {
    pub async fn start(config: Config) -> Self {
        let (handle, events) = start(config).await.unwrap();
        Self { handle, events }
    }

    pub async fn listening(seed: u8, address: &str) -> Self {
        Self::start(config(seed, &[address])).await
    }

    /// Starts a node that doesn't listen.
    pub async fn silent(seed: u8) -> Self {
        Self::start(config(seed, &[])).await
    }

    pub fn id(&self) -> NodeId {
        self.handle.id()
    }

    /// Adds the other node's addresses to this one's address book.
    pub async fn knows(&self, other: &Self) {
        self.handle.know(other.id(), other.handle.listening().await);
    }

    pub async fn request(&self, to: &Self, body: &[u8]) -> Result<Vec<u8>, transport::RequestError> {
        self.handle.request(to.id(), Protocol::Rear, body.to_vec(), LONG).await
    }

    /// Waits for an event for which `wanted` returns a value, and skips others.
    pub async fn until<T>(&mut self, mut wanted: impl FnMut(Event) -> Option<T>) -> T {
        soon(async {
            loop {
                let event = self.events.next().await.expect("the transport has stopped");
                if let Some(found) = wanted(event) {
                    return found;
                }
            }
        })
        .await
    }

    pub async fn until_connected(&mut self, other: NodeId) -> bool {
        self.until(|event| match event {
            Event::Connected { peer, dialled, .. } if peer == other => Some(dialled),
            _ => None,
        })
        .await
    }

    pub async fn until_disconnected(&mut self, other: NodeId) {
        self.until(|event| matches!(event, Event::Disconnected { peer } if peer == other).then_some(())).await;
    }

    /// Answers every request with its own body, in a task; closes tunnels.
    pub fn echo(self) -> Handle {
        let Self { handle, mut events } = self;
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                if let Event::Request { body, answer, .. } = event {
                    let _ = answer.send(body);
                }
            }
        });
        handle
    }
}

/// Forwards bytes between a dialling node and a listening one until frozen.
pub async fn freezable(to: String, mut frozen: watch::Receiver<bool>) -> String {
    let port = to.split('/').nth(4).unwrap().to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let here = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut from, _) = listener.accept().await.unwrap();
        let mut to = TcpStream::connect(format!("127.0.0.1:{port}")).await.unwrap();
        tokio::select! {
            _ = tokio::io::copy_bidirectional(&mut from, &mut to) => {}
            _ = frozen.wait_for(|frozen| *frozen) => {}
        }
        // Both connections stay open, but transmit nothing more.
        let _ = frozen.wait_for(|frozen| !*frozen).await;
    });
    format!("/ip4/127.0.0.1/tcp/{here}")
}

/// Fails the test if a future takes far too long.
pub async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(90), future).await.expect("timed out")
}
