//! The failures of compiling and loading a component, in words for its borrower.

use std::io;

use crate::borrowers::OverShare;
use crate::cache::CacheError;
use crate::inspect::NotAComponent;
use crate::mib;

/// Why a module can't be compiled.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CompileError {
    #[error(transparent)]
    Cache(#[from] CacheError),
    #[error(transparent)]
    NotAComponent(#[from] NotAComponent),
    #[error(transparent)]
    Exceeded(#[from] Exceeded),
    #[error(transparent)]
    OverShare(#[from] OverShare),
    #[error("cannot compile the component: {0}")]
    Compile(String),
    /// One of the errors above, as the compiler's process has worded it.
    #[error("{0}")]
    Refused(String),
    #[error("cannot link the component: {0}")]
    Link(String),
    #[error("cannot run the provider's compiler")]
    Process(#[source] io::Error),
    #[error("cannot store the compiled component on the provider's disk")]
    Disk(#[source] io::Error),
    #[error("compilation was interrupted")]
    CutShort,
}

/// A limit at which a compilation has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Exceeded {
    #[error(
        "compiling the component needs more than the limit of {} MiB of memory; make the component smaller, or ask the \
         provider to raise `runtime.compile-memory-mib`",
        mib(*bytes)
    )]
    Memory { bytes: u64 },
    #[error(
        "compiling the component needs more than the limit of {seconds} s of CPU time; make the component smaller, or ask \
         the provider to raise `runtime.compile-time`"
    )]
    Time { seconds: u64 },
}

impl CompileError {
    pub(super) fn of_compiler(error: &wasmtime::Error) -> Self {
        Self::Compile(error.root_cause().to_string())
    }
}
