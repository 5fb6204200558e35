//! The environment of one instance: arguments, variables, output, scratch directory and limits; nothing else of the
//! node.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use driver::library::Folders;
use driver::logs::{Lines, LogStream, Logs};
use driver::spec::Spec;
use parking_lot::Mutex;
use wasmtime::{Engine, Store};
use wasmtime_wasi::cli::{IsTerminal, StdoutStream};
use wasmtime_wasi::p2::{OutputStream, Pollable, StreamResult};
use wasmtime_wasi::{FsPerms, WasiCtx, WasiCtxView, WasiView};
use wasmtime_wasi_http::{WasiHttpCtx, WasiHttpCtxView, WasiHttpView};

use super::handles::{self, Handles};
use super::outgoing::{Dialler, Outgoing};
use super::ticker::{Ticker, TickerGuard};
use crate::cpu::Account;
use crate::memory::{Budget, Share};

/// Program name for WASI; the same for all, since modules have no name.
const PROGRAM: &str = "workload";
/// Maximum number of bytes that a guest may pass to the host in one call; the host's own streams accept at most 1 MiB.
const MAX_HANDED_OVER: usize = 4 << 20;
/// Maximum number of bytes in one set of headers, including the host's overhead. Servers usually accept 8 to 16 KiB,
/// browsers more.
const MAX_HEADERS: usize = 64 * 1024;
/// Maximum number of random bytes that a guest may read in one call.
const MAX_RANDOM: u64 = 1 << 20;
/// Maximum number of bytes that a guest may print in one call.
const MAX_PRINTED: usize = 64 * 1024;
/// Path of the scratch directory for the guest.
const SCRATCH: &str = "/scratch";

/// State shared by all instances of one workload.
pub(crate) struct WorkloadContext {
    pub(crate) spec: Spec,
    pub(crate) logs: Arc<Logs>,
    pub(crate) account: Account,
    pub(crate) budget: Arc<Budget>,
    pub(crate) scratch: Option<PathBuf>,
    /// References to files of the borrower's library, by the folders at which the guest finds them.
    pub(crate) mounts: BTreeMap<String, String>,
    /// The folders with these files on this machine, once they are here.
    pub(crate) files: OnceLock<Folders>,
    /// Opens the outgoing connections of all its instances.
    pub(crate) dialler: Arc<Dialler>,
    /// How long a request waits for memory that others use.
    pub(crate) memory_timeout: Duration,
}

/// State of one instance in its store.
pub(crate) struct Guest {
    wasi: WasiCtx,
    http: WasiHttpCtx,
    handles: Handles,
    outgoing: Outgoing,
    pub(crate) share: Share,
    _ticking: TickerGuard,
}

impl WasiView for Guest {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView { ctx: &mut self.wasi, table: self.handles.table(&mut self.share) }
    }
}

impl WasiHttpView for Guest {
    fn http(&mut self) -> WasiHttpCtxView<'_> {
        WasiHttpCtxView { ctx: &mut self.http, table: self.handles.table(&mut self.share), hooks: &mut self.outgoing }
    }
}

impl WorkloadContext {
    /// Creates a store for one instance, with all limits set. Fails if one of its folders can't be opened.
    pub(crate) fn store(&self, engine: &Engine, ticker: &Ticker) -> wasmtime::Result<Store<Guest>> {
        let mut wasi = WasiCtx::builder();
        wasi.arg(PROGRAM).args(&self.spec.args);
        for (name, value) in &self.spec.env {
            wasi.env(name, value);
        }
        wasi.stdout(self.output(LogStream::Stdout)).stderr(self.output(LogStream::Stderr));
        // Permissions name hosts, and only wasi:http uses host names, so no guest gets sockets.
        wasi.max_random_size(MAX_RANDOM);
        wasi.allow_tcp(false).allow_udp(false).allow_ip_name_lookup(false);
        if let Some(scratch) = &self.scratch {
            wasi.preopened_dir(scratch, SCRATCH, FsPerms::ReadWrite)?;
        }
        for (path, folder) in self.files.get().into_iter().flatten() {
            wasi.preopened_dir(folder, path, FsPerms::ReadOnly)?;
        }
        let mut http = WasiHttpCtx::new();
        http.set_field_size_limit(MAX_HEADERS);
        let guest = Guest {
            wasi: wasi.build(),
            http,
            handles: Handles::new(self.scratch.is_some() || !self.mounts.is_empty()),
            outgoing: Outgoing::new(&self.spec.allow.network, Arc::clone(&self.dialler)),
            share: Share::new(Arc::clone(&self.budget)),
            _ticking: ticker.ticking(),
        };
        let mut store = Store::new(engine, guest);
        store.limiter(|guest| &mut guest.share);
        store.set_hostcall_fuel(MAX_HANDED_OVER);
        store.set_max_component_handles(handles::max_handles(self.budget.limit()));
        store.set_epoch_deadline(1);
        store.epoch_deadline_async_yield_and_update(1);
        Ok(store)
    }

    fn output(&self, stream: LogStream) -> Output {
        Output(Arc::new(Mutex::new(Lines::new(Arc::clone(&self.logs), stream))))
    }
}

/// Writes a guest's output to the log directly: the log is a bounded ring, so writes never wait.
#[derive(Clone)]
struct Output(Arc<Mutex<Lines>>);

impl IsTerminal for Output {
    fn is_terminal(&self) -> bool {
        false
    }
}

impl StdoutStream for Output {
    fn p2_stream(&self) -> Box<dyn OutputStream> {
        Box::new(self.clone())
    }

    /// Only WASI 0.3 calls this, which isn't linked.
    fn async_stream(&self) -> Box<dyn tokio::io::AsyncWrite + Send + Sync> {
        Box::new(tokio::io::sink())
    }
}

#[async_trait::async_trait]
impl Pollable for Output {
    async fn ready(&mut self) {}
}

impl OutputStream for Output {
    fn write(&mut self, bytes: Bytes) -> StreamResult<()> {
        self.0.lock().write(&bytes);
        Ok(())
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(MAX_PRINTED)
    }
}

/// Returns why an instance failed, in one sentence without internal details of the host.
pub(crate) fn reason(error: &wasmtime::Error, share: &Share) -> String {
    let cause = error.root_cause().to_string();
    match share.last_refusal() {
        Some(memory) => format!("{memory} ({cause})"),
        None => cause,
    }
}
