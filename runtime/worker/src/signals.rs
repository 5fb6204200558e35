//! The signals with which a provider ends a worker's task: SIGTERM when it stops the container, and SIGXFSZ at the disk limit.

use std::{io, sync::Arc, thread};

use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    process::Halt,
    state::{Shared, State},
};

/// An image may ask the engine for one of the others instead of SIGTERM.
const STOPS: [Signal; 4] = [Signal::TERM, Signal::INT, Signal::QUIT, Signal::WINCH];

/// Exits as a process does that SIGTERM has killed.
#[allow(clippy::exit, reason = "the worker is the whole process, and its journal is on the disk")]
pub(crate) fn exit() -> ! {
    std::process::exit(128 + Signal::TERM.as_raw())
}

/// Handles the signals from now on.
pub(crate) fn listen(shared: &Arc<Shared>) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let on = |number: Signal, act: fn(&mut State)| {
        let (_entered, shared) = (runtime.enter(), Arc::clone(shared));
        let mut signals = signal(SignalKind::from_raw(number.as_raw()))?;
        runtime.spawn(async move {
            while signals.recv().await.is_some() {
                shared.change(act);
            }
        });
        io::Result::Ok(())
    };
    for stop in STOPS {
        // An older customer would count an interrupted task as failed, but repeats a lost one.
        on(stop, |state| if state.customer_version == 0 { exit() } else { state.leave() })?;
    }
    on(Signal::XFSZ, |state| state.halt(Halt::DiskLimit))?;
    thread::Builder::new().spawn(move || runtime.block_on(std::future::pending::<()>())).map(drop)
}
