//! The compiler's process: limits itself, and compiles one component.
//!
//! It reads its [`Order`] as one line from standard input, and ends at once when that input closes, as it does when the driver's
//! process dies. The exit code has the outcome, and standard error the reason for a failure.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read as _, Write as _};

use driver::spec::Digest;
use serde::{Deserialize, Serialize};
use system::process;
use wasmtime::Engine;

use super::error::{CompileError, Exceeded};
use crate::inspect::inspect;

/// The module is not a valid component.
pub(super) const REFUSED: u8 = 64;
/// The module's file is missing or damaged.
pub(super) const UNREADABLE: u8 = 65;
pub(super) const OUT_OF_MEMORY: u8 = 66;
/// The result can't be written.
pub(super) const UNWRITABLE: u8 = 67;
/// The order is invalid, or the process can't limit itself.
const UNPREPARED: u8 = 68;

/// A tenth of the weight of other threads. With less, a long compilation would hardly advance on a busy machine.
const NICENESS: i32 = 10;
/// The fastest level of zstd; machine code still shrinks to a third.
const COMPRESSION: i32 = 1;

/// The work of one process.
#[derive(Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) module: OsString,
    pub(super) digest: Digest,
    /// An existing file for the compiled code.
    pub(super) result: OsString,
    pub(super) budget: Budget,
    pub(super) has_low_priority: bool,
}

/// The limits of one process.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Budget {
    pub(super) memory_bytes: u64,
    /// Processor time, so that the outcome doesn't depend on the machine's load.
    pub(super) seconds: u64,
}

impl Budget {
    /// Returns whether a compilation that has failed at `limit` could succeed with this budget.
    pub(super) fn is_above(self, limit: Exceeded) -> bool {
        match limit {
            Exceeded::Memory { bytes } => self.memory_bytes > bytes,
            Exceeded::Time { seconds } => self.seconds > seconds,
        }
    }
}

/// Does the work of a [`CompilerProcess`](crate::CompilerProcess), and returns the code with which this process must exit.
///
/// It reads standard input and lowers the limits of the whole process, so the process must do nothing else.
pub fn compile_component() -> u8 {
    match prepare().map_err(failure(UNPREPARED)).and_then(|order| compile(&order)) {
        Ok(()) => 0,
        Err((code, reason)) => {
            let _ = io::stderr().write_all(reason.as_bytes());
            code
        }
    }
}

fn failure<E: ToString>(code: u8) -> impl Fn(E) -> (u8, String) {
    move |error| (code, error.to_string())
}

fn prepare() -> io::Result<Order> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let order: Order = serde_json::from_str(&line)?;
    std::thread::Builder::new().spawn(|| {
        let _ = io::stdin().read(&mut [0]);
        std::process::exit(UNPREPARED.into())
    })?;
    // The limits hold without the next three wishes, which a sandbox may refuse. A machine without free memory should end this
    // process, and not the daemon.
    process::volunteer_for_oom_kill();
    // Both limits end the process with a signal that would write a core file.
    process::forgo_core_dump();
    if order.has_low_priority {
        let _ = rustix::process::nice(NICENESS);
    }
    process::limit_memory(order.budget.memory_bytes)?;
    process::limit_cpu_time(order.budget.seconds)?;
    Ok(order)
}

fn compile(order: &Order) -> Result<(), (u8, String)> {
    let module = fs::read(&order.module).map_err(of_io(UNREADABLE))?;
    if Digest::of(&module) != order.digest {
        return Err((UNREADABLE, "the module does not match its digest".to_owned()));
    }
    inspect(&module).map_err(failure(REFUSED))?;
    let engine = Engine::new(&super::engine_config()).map_err(failure(UNPREPARED))?;
    let code = engine.precompile_component(&module).map_err(|error| {
        let code = if error.is::<wasmtime::OutOfMemory>() { OUT_OF_MEMORY } else { REFUSED };
        (code, CompileError::of_compiler(&error).to_string())
    })?;
    drop(module);
    write(order, &code).map_err(of_io(UNWRITABLE))
}

fn of_io(code: u8) -> impl Fn(io::Error) -> (u8, String) {
    move |error| failure(if error.kind() == io::ErrorKind::OutOfMemory { OUT_OF_MEMORY } else { code })(error)
}

/// Writes the code in the format of wasmtime's cache, with its size in the header.
fn write(order: &Order, code: &[u8]) -> io::Result<()> {
    let mut encoder = zstd::Encoder::new(fs::File::options().write(true).open(&order.result)?, COMPRESSION)?;
    encoder.set_pledged_src_size(Some(code.len() as u64))?;
    encoder.write_all(code)?;
    encoder.finish().map(drop)
}
