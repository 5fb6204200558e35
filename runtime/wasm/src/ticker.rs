//! Advances the engine's epoch while guests run, so that each yields after a time slice.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use wasmtime::Engine;

/// Longest time that a guest keeps a worker thread: too short for people and keepalives to notice, but much longer than
/// a switch takes.
const SLICE: Duration = Duration::from_millis(5);

/// A thread that advances the epoch while any [`TickerGuard`] exists, and sleeps otherwise.
pub(crate) struct Ticker {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    guests: usize,
    over: bool,
}

/// Keeps the ticker running; each guest's store holds one.
pub(crate) struct TickerGuard(Arc<Shared>);

impl Ticker {
    pub(crate) fn new(engine: &Engine) -> std::io::Result<Self> {
        let shared = Arc::new(Shared { state: Mutex::default(), changed: Condvar::new() });
        let engine = engine.clone();
        let theirs = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("wasm-ticker".into()).spawn(move || run(&engine, &theirs))?;
        Ok(Self { shared, thread: Some(thread) })
    }

    pub(crate) fn ticking(&self) -> TickerGuard {
        self.shared.state.lock().guests += 1;
        self.shared.changed.notify_one();
        TickerGuard(Arc::clone(&self.shared))
    }
}

impl Drop for TickerGuard {
    fn drop(&mut self) {
        self.0.state.lock().guests -= 1;
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.shared.state.lock().over = true;
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(engine: &Engine, shared: &Shared) {
    loop {
        {
            let idle = |state: &mut State| state.guests == 0 && !state.over;
            let mut state = shared.state.lock();
            shared.changed.wait_while(&mut state, idle);
            if state.over {
                return;
            }
        }
        std::thread::sleep(SLICE);
        engine.increment_epoch();
    }
}
