//! Turns modules into programs, so that no borrower delays another.
//!
//! A workload gets its program from memory (`ready`), or loads it from the disk (`store`, `loader`), or first has it compiled by a
//! process with limits (`process`, `child`). A driver without such a process compiles on its own threads. Compiling and loading
//! each have [turns](driver::turns) for small and for large work, so that small work never waits for large work.

mod child;
mod error;
mod loader;
mod process;
mod ready;
mod store;

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use driver::fair::{FairPermit, FairSemaphore};
use driver::logs::Logs;
use driver::spec::Digest;
use parking_lot::Mutex;
use wasmtime::Engine;
use wasmtime::component::{Component, Linker};
use wasmtime_wasi::p2::bindings::CommandPre;
use wasmtime_wasi_http::p2::bindings::ProxyPre;

pub use self::child::compile_component;
use self::child::{Budget, Order};
pub(crate) use self::error::CompileError;
use self::loader::Loader;
pub use self::process::CompilerProcess;
use self::process::Failure;
pub(crate) use self::ready::Limits;
use self::ready::{Claim, Compilation, Compiled, Ready};
use self::store::{Code, Outcome, Store};
use crate::borrowers::Part;
use crate::cache::{Cache, CacheError};
use crate::guest::Guest;
use crate::inspect::{Kind, inspect, kind_of};

/// Largest module that counts as small: about 3 s for the compiler.
const SMALL_MODULE: u64 = 2 << 20;
/// The budget of a small module. One that needs more starts again as a large one.
const SMALL_BUDGET: Budget = Budget { memory_bytes: 256 << 20, seconds: 5 };
/// Largest compiled code that counts as small: it loads in a fraction of a second.
const SMALL_CODE: u64 = 16 << 20;
/// Most steps of a workload: compiling as a small and as a large module and loading, each again after damage or an interruption.
const MAX_STEPS: usize = 8;

/// A compiled and linked component.
#[derive(Clone)]
pub(crate) enum Program {
    Service(ProxyPre<Guest>),
    Command(CommandPre<Guest>),
}

/// A workload's request for its program.
pub(crate) struct Request<'a> {
    pub(crate) digest: Digest,
    /// Requests with the same name take turns.
    pub(crate) borrower: &'a str,
    /// Limits the size of the code.
    pub(crate) part: Option<&'a Part>,
    pub(crate) logs: &'a Logs,
}

/// Compiles and links modules, and caches the results.
pub(crate) struct Compiler {
    engine: Engine,
    linker: Linker<Guest>,
    cache: Arc<Cache>,
    limits: Limits,
    ready: Mutex<Ready>,
    outside: Option<Arc<Outside>>,
    /// For small and for large modules.
    compiling: [FairSemaphore; 2],
    /// For small and for large code.
    loading: [FairSemaphore; 2],
}

/// The parts for compiling in another process.
struct Outside {
    process: CompilerProcess,
    store: Store,
    loader: Loader,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Compile { is_large: bool },
    Load(Code),
}

fn engine_config() -> wasmtime::Config {
    let mut config = wasmtime::Config::new();
    config.wasm_component_model(true).epoch_interruption(true);
    config
}

impl Outside {
    fn open(process: CompilerProcess, config: &mut wasmtime::Config) -> wasmtime::Result<Arc<Self>> {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let engine = hasher.hash_one(Engine::new(config)?.precompile_compatibility_hash());
        let store = Store::open(&process.directory, engine, process.directory_bytes)
            .map_err(|error| wasmtime::format_err!("cannot open {}: {error}", process.directory.display()))?;
        Ok(Arc::new(Self { loader: Loader::open(store.loading(), config)?, store, process }))
    }
}

impl Compiler {
    pub(crate) fn new(
        cache: Arc<Cache>,
        limits: Limits,
        process: Option<CompilerProcess>,
    ) -> wasmtime::Result<Arc<Self>> {
        let mut config = engine_config();
        let outside = process.map(|process| Outside::open(process, &mut config)).transpose()?;
        let engine = Engine::new(&config)?;
        let mut linker = Linker::new(&engine);
        wasmtime_wasi::p2::add_to_linker_async(&mut linker)?;
        wasmtime_wasi_http::p2::add_only_http_to_linker_async(&mut linker)?;
        // At least two, so that one borrower never has all; at most four, since each takes much memory.
        let slots = (std::thread::available_parallelism().map_or(1, usize::from) / 2).clamp(2, 4);
        let [compiling, loading] = [(); 2].map(|()| [FairSemaphore::new(slots, 1), FairSemaphore::new(slots, 1)]);
        Ok(Arc::new(Self { engine, linker, cache, limits, ready: Mutex::default(), outside, compiling, loading }))
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Returns the program of a module. Concurrent calls share one compilation. Dropping the future ends a process that it has
    /// started.
    pub(crate) async fn program(self: &Arc<Self>, request: Request<'_>) -> Result<Program, CompileError> {
        let slot = self.ready.lock().slot(request.digest);
        let compiled = tokio::select! {
            biased;
            compiled = slot.compiled.wait() => Ok(compiled),
            error = self.fill(&slot, &request) => slot.compiled.get().ok_or(error),
        };
        let program = compiled.and_then(|compiled| {
            request.admit(compiled.bytes)?;
            Ok(compiled.program.clone())
        });
        drop(slot);
        self.trim();
        program
    }

    /// Drops unused code that exceeds the limits of memory and disk.
    pub(crate) fn trim(&self) {
        let mut ready = self.ready.lock();
        ready.trim(self.limits, |digest| self.cache.is_used(digest));
        let awaited = ready.awaited();
        drop(ready);
        if let Some(outside) = &self.outside {
            outside.store.trim(|digest| awaited.contains(&digest));
        }
    }

    /// Works until the slot has its program; returns the error in case that it has none.
    async fn fill(self: &Arc<Self>, slot: &Arc<Compilation>, request: &Request<'_>) -> CompileError {
        for _ in 0..MAX_STEPS {
            if slot.compiled.initialized() {
                break;
            }
            if let Err(error) = self.advance(slot, request).await {
                return error;
            }
        }
        CompileError::CutShort
    }

    /// Carries out the next step in the borrower's turn.
    async fn advance(self: &Arc<Self>, slot: &Arc<Compilation>, request: &Request<'_>) -> Result<(), CompileError> {
        let (step, turn, claim) = loop {
            // A workload claims the module only in its turn, so that it never makes other borrowers wait in its queue.
            slot.until_unclaimed().await;
            let step = self.next_step(slot, request)?;
            let turns = match step {
                Step::Compile { is_large } => &self.compiling[usize::from(is_large)],
                Step::Load(code) => &self.loading[usize::from(code.bytes > SMALL_CODE)],
            };
            let turn = turns.take(request.borrower).await.map_err(|_| CompileError::CutShort)?;
            match slot.claim() {
                Some(_) if slot.compiled.initialized() => return Ok(()),
                Some(claim) if self.next_step(slot, request)? == step => break (step, turn, claim),
                Some(_) | None => {}
            }
        };
        let this = Arc::clone(self);
        let digest = request.digest;
        match (self.outside.clone(), step) {
            (Some(outside), Step::Compile { is_large }) => self.compile(outside, request, is_large, claim).await,
            (Some(outside), Step::Load(code)) => {
                fill_with(turn, claim, move || this.load(&outside, digest, code)).await
            }
            (None, _) => fill_with(turn, claim, move || this.compile_here(digest).map(Some)).await,
        }
    }

    fn next_step(&self, slot: &Compilation, request: &Request<'_>) -> Result<Step, CompileError> {
        if let Some(outside) = &self.outside {
            match outside.store.find(request.digest) {
                Some(Outcome::Code(code)) => return request.admit(code.bytes).map(|()| Step::Load(code)),
                Some(Outcome::Exceeded(limit)) if !outside.process.budget().is_above(limit) => return Err(limit.into()),
                Some(Outcome::Exceeded(_)) | None => {}
            }
        }
        let size = self.cache.size(request.digest).ok_or(CacheError::Unknown(request.digest))?;
        Ok(Step::Compile { is_large: size > SMALL_MODULE || slot.is_hard.load(Ordering::Relaxed) })
    }

    /// Has a process compile a module, and stores the outcome.
    async fn compile(
        &self,
        outside: Arc<Outside>,
        request: &Request<'_>,
        is_large: bool,
        claim: Claim,
    ) -> Result<(), CompileError> {
        let digest = request.digest;
        let whole = outside.process.budget();
        let budget = if is_large {
            request.logs.note("compiling the component, which can take minutes");
            whole
        } else {
            let memory_bytes = whole.memory_bytes.min(SMALL_BUDGET.memory_bytes);
            Budget { memory_bytes, seconds: whole.seconds.min(SMALL_BUDGET.seconds) }
        };
        let draft = outside.store.draft().map_err(CompileError::Disk)?;
        let module = self.cache.path(digest).into();
        let result = draft.0.clone().into();
        match outside.process.compile(&Order { module, digest, result, budget, has_low_priority: is_large }).await {
            Ok(()) => {
                let adding = move || {
                    let _claim = claim;
                    outside.store.add_code(digest, &draft).map_err(CompileError::Disk)
                };
                return blocking(adding).await;
            }
            Err(Failure::Exceeded(limit)) if whole.is_above(limit) => claim.0.is_hard.store(true, Ordering::Relaxed),
            Err(Failure::Exceeded(limit)) => {
                outside.store.add_failure(digest, limit);
                return Err(limit.into());
            }
            Err(Failure::Unreadable) => {
                // The cache finds the reason, and drops a damaged module.
                let cache = Arc::clone(&self.cache);
                blocking(move || Ok(cache.get(digest)?)).await?;
            }
            Err(Failure::Terminated) => {}
            Err(Failure::Other(error)) => return Err(error),
        }
        Ok(())
    }

    /// Loads stored code; removes it and returns nothing if it is damaged.
    fn load(&self, outside: &Outside, digest: Digest, code: Code) -> Result<Option<Compiled>, CompileError> {
        if let Some(file) = outside.store.checked(digest, code) {
            let component = outside.loader.load(&self.engine, &file).map_err(CompileError::Disk)?;
            if let Some(kind) = kind_of(component.component_type().exports(&self.engine).map(|(name, _)| name)) {
                return self.link(&component, kind).map(Some);
            }
        }
        tracing::warn!(%digest, "the compiled code of a component is missing or damaged; compiling it again");
        outside.store.remove(digest);
        Ok(None)
    }

    fn compile_here(&self, digest: Digest) -> Result<Compiled, CompileError> {
        let bytes = self.cache.get(digest)?;
        let kind = inspect(&bytes)?;
        let component = Component::from_binary(&self.engine, &bytes);
        self.link(&component.map_err(|error| CompileError::of_compiler(&error))?, kind)
    }

    fn link(&self, component: &Component, kind: Kind) -> Result<Compiled, CompileError> {
        let link = |error: wasmtime::Error| CompileError::Link(format!("{error:#}"));
        let code = component.image_range();
        let bytes = code.end.addr().saturating_sub(code.start.addr()) as u64;
        let linked = self.linker.instantiate_pre(component).map_err(link)?;
        let program = match kind {
            Kind::Service => Program::Service(ProxyPre::new(linked).map_err(link)?),
            Kind::Command => Program::Command(CommandPre::new(linked).map_err(link)?),
        };
        Ok(Compiled { program, bytes })
    }
}

impl Request<'_> {
    fn admit(&self, code_bytes: u64) -> Result<(), CompileError> {
        Ok(self.part.map_or(Ok(()), |part| part.admit_code(code_bytes))?)
    }
}

/// Fills a slot on a thread that may block. The thread keeps the turn until it has finished, even if nobody waits any more.
async fn fill_with(
    turn: FairPermit,
    claim: Claim,
    work: impl FnOnce() -> Result<Option<Compiled>, CompileError> + Send + 'static,
) -> Result<(), CompileError> {
    blocking(move || {
        let _turn = turn;
        let claim = claim;
        if let Some(compiled) = work()? {
            let _ = claim.0.compiled.set(compiled);
        }
        Ok(())
    })
    .await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, CompileError> + Send + 'static,
) -> Result<T, CompileError> {
    tokio::task::spawn_blocking(work).await.map_err(|_| CompileError::CutShort)?
}

#[cfg(test)]
mod tests;
