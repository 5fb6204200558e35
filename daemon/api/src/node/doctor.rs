//! `GET /v1/doctor`: runs `tombolo doctor`, which checks a node from outside.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::{Context as _, anyhow};
use daemon_http::problem::Problem;
use futures::future::BoxFuture;
use tokio::process::Command;

use crate::{State, answer::Answer, schema::Checkup};

/// Time for all checks.
const TIMEOUT: Duration = Duration::from_secs(15);

const NO_DIRECTORY: &str = "this node has no data directory";

impl State {
    /// Runs all checks.
    ///
    /// # Errors
    /// If `tombolo doctor` doesn't report in time, or the node has no data directory.
    pub fn checkup(&self) -> BoxFuture<'_, anyhow::Result<Checkup>> {
        Box::pin(async move {
            let here = self.0.surroundings.as_ref().context(NO_DIRECTORY)?;
            let _turn = self.0.checking.lock().await;
            let checkup = tokio::time::timeout(TIMEOUT, run(&here.program, &here.data)).await;
            checkup.unwrap_or_else(|_| Err(anyhow!("it took too long"))).context("cannot run `tombolo doctor`")
        })
    }
}

pub(crate) async fn check(state: State) -> Answer<Checkup> {
    if state.0.surroundings.is_none() {
        return Err(Problem::not_found(NO_DIRECTORY));
    }
    let checkup = state.checkup().await;
    checkup.map(axum::Json).map_err(|error| Problem::internal(format!("{error:#}")))
}

async fn run(program: &Path, data: &Path) -> anyhow::Result<Checkup> {
    let mut command = Command::new(program);
    command.args(["doctor", "--json", "--data-dir"]).arg(data).stdin(Stdio::null()).kill_on_drop(true);
    let output = command.output().await?;
    serde_json::from_slice(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
}
