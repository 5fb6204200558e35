//! Starts the server, with the tasks that an earlier one has left.

use std::{
    fs::{File, TryLockError},
    net::{Ipv4Addr, TcpListener},
    path::Path,
    sync::Arc,
};

use anyhow::{Context as _, bail};
use axum::Router;
use client::{Client, Reporter};

use crate::{
    endpoint::{Endpoint, lock_file},
    http::{Service, handle},
    job::Settings,
    runner::Runner,
    store::{Entry, Store},
};

/// A server that has its port, but doesn't answer yet.
pub struct Server {
    service: Service,
    listener: TcpListener,
    unfinished: Vec<Arc<Entry>>,
    /// Keeps a second server from running the same tasks.
    lock: File,
}

impl Server {
    /// Opens the folder with the server's state, and listens on loopback: at `port`, or else at the last one.
    pub fn bind(
        folder: &Path,
        port: Option<u16>,
        settings: Settings,
        client: Client,
        user: Arc<dyn Reporter>,
    ) -> anyhow::Result<Self> {
        let lock = lock_file(folder, "server.lock")?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => bail!(
                "`tombolo tes` is already running: stop it and pass all your folders to one server, or set \
                 XDG_STATE_HOME to another folder for this one"
            ),
            Err(TryLockError::Error(error)) => bail!("cannot lock {}: {error}", folder.display()),
        }
        let mut endpoint = Endpoint::open(folder)?;
        let port = port.unwrap_or(endpoint.port);
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).with_context(|| {
            format!("cannot listen on port {port}: pass another --port, and then run `tombolo tes config` again")
        })?;
        endpoint.move_to(listener.local_addr()?.port())?;
        let (store, unfinished) = Store::open(folder.join("tasks"))?;
        let runner = Arc::new(Runner::new(store, settings, client, user));
        Ok(Self { service: Service { endpoint, runner }, listener, unfinished, lock })
    }

    pub fn url(&self) -> String {
        self.service.endpoint.url()
    }

    /// Runs tasks and answers requests, until `stop` is ready. Needs a runtime with several threads.
    pub async fn serve(self, stop: impl Future) -> anyhow::Result<()> {
        let Self { service, listener, unfinished, lock: _lock } = self;
        unfinished.into_iter().for_each(|entry| service.runner.start(entry));
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let runner = Arc::clone(&service.runner);
        let router = Router::new().fallback(handle).with_state(Arc::new(service));
        tokio::select! {
            served = axum::serve(listener, router).into_future() => served?,
            _ = stop => {}
        }
        runner.transfers.stop().await;
        Ok(())
    }
}
