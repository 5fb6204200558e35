//! The errors that callers tell apart, besides the daemon's refusals, which are `ApiError`s.
//!
//! They travel in an [`anyhow::Error`], which adds what was being done. Use `is` or `downcast_ref` to find them.

use std::{io, time::Duration};

use daemon_schema::{ApiError, LAB_UNREACHABLE};

/// Wrong arguments that an argument parser can't detect.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct WrongUsage(pub String);

/// No daemon is reachable.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NoDaemon(pub String);

/// The daemon has accepted a request, but not answered it for this time.
#[derive(Debug, thiserror::Error)]
#[error("the daemon did not answer within {} s: check its log, then restart it", .0.as_secs())]
pub struct Unresponsive(pub Duration);

/// The daemon has another version than this command.
#[derive(Debug, thiserror::Error)]
#[error("{found}: {remedy}")]
pub struct VersionMismatch {
    pub found: String,
    pub remedy: String,
}

/// Returns whether the reader of the output has closed it.
pub fn is_closed(error: &anyhow::Error) -> bool {
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes.any(|cause| cause.kind() == io::ErrorKind::BrokenPipe)
}

/// Returns whether a request has failed because the daemon can't reach the lab's node that looks after its jobs.
pub fn is_lab_away(error: &anyhow::Error) -> bool {
    error.downcast_ref::<ApiError>().is_some_and(|refusal| refusal.reason == LAB_UNREACHABLE)
}

/// Returns whether a request has failed because the daemon has stopped, is stopping or is paused.
pub fn is_restarting(error: &anyhow::Error) -> bool {
    let is_stopping = || error.downcast_ref::<ApiError>().is_some_and(ApiError::is_stopping);
    let is_of_response = |cause: &std::io::Error| cause.get_ref().is_some_and(|inner| inner.is::<reqwest::Error>());
    let is_broken =
        || error.chain().any(|cause| cause.is::<reqwest::Error>() || cause.downcast_ref().is_some_and(is_of_response));
    error.is::<NoDaemon>() || error.is::<Unresponsive>() || is_broken() || is_stopping()
}
