//! The signals with which a provider ends a worker's task: SIGTERM when it stops the container, and SIGXFSZ at the disk limit.

use std::{io, sync::Arc, thread};

use signal_hook::{
    consts::{SIGINT, SIGQUIT, SIGTERM, SIGWINCH, SIGXFSZ},
    iterator::{SignalsInfo, exfiltrator::WithOrigin},
};

use crate::{process::Halt, program::exit_as_terminated, state::Shared};

/// An image may ask the engine for one of the others instead of SIGTERM.
const STOPS: [i32; 4] = [SIGTERM, SIGINT, SIGQUIT, SIGWINCH];

/// Handles the signals from now on.
pub(crate) fn listen(shared: &Arc<Shared>) -> io::Result<()> {
    let mut signals = SignalsInfo::<WithOrigin>::new(STOPS.into_iter().chain([SIGXFSZ]))?;
    let shared = Arc::clone(shared);
    let handle = move || {
        // Only senders inside the container have a process id. A task's `pkill -f` matches the worker's command line too.
        for origin in signals.forever().filter(|origin| origin.process.is_none_or(|sender| sender.pid == 0)) {
            shared.change(|state| match origin.signal {
                SIGXFSZ => state.halt(Halt::DiskLimit),
                // No borrower has connected yet, so there is nothing to save or to report.
                _ if state.connection == 0 => exit_as_terminated(),
                _ => state.leave(),
            });
        }
    };
    thread::Builder::new().spawn(handle).map(drop)
}
