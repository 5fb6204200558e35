//! `/v1/daemon`: lets the node's administrator control the daemon's process.

use daemon_http::problem::Problem;
use tokio_util::sync::CancellationToken;

use crate::{State, answer::Answer, schema::DaemonProcess};

/// Passes requests from the API to the program that runs the daemon.
#[derive(Debug, Clone)]
pub struct ProcessControl {
    process: DaemonProcess,
    stop: CancellationToken,
    restart: CancellationToken,
}

impl ProcessControl {
    pub fn new(process: DaemonProcess) -> Self {
        Self { process, stop: CancellationToken::new(), restart: CancellationToken::new() }
    }

    pub fn stop_requested(&self) -> impl Future<Output = ()> + use<> {
        self.stop.clone().cancelled_owned()
    }

    pub fn restart_requested(&self) -> impl Future<Output = ()> + use<> {
        self.restart.clone().cancelled_owned()
    }
}

pub(crate) async fn show(state: State) -> Answer<DaemonProcess> {
    Ok(axum::Json(control(&state)?.process.clone()))
}

pub(crate) async fn stop(state: State) -> Answer<DaemonProcess> {
    control(&state)?.stop.cancel();
    show(state).await
}

pub(crate) async fn restart(state: State) -> Answer<DaemonProcess> {
    control(&state)?.restart.cancel();
    show(state).await
}

fn control(state: &State) -> Result<&ProcessControl, Problem> {
    let here = state
        .0
        .surroundings
        .as_ref()
        .ok_or_else(|| Problem::not_found("this node isn't running as a separate daemon process"))?;
    Ok(&here.control)
}
