//! `GET /v1/doctor`: runs `tombolo doctor`, which checks a node from outside.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::{Context as _, anyhow};
use daemon_http::problem::Problem;
use tokio::process::Command;

use crate::{State, answer::Answer, schema::Checkup};

/// Time for all checks.
const TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) async fn check(state: State) -> Answer<Checkup> {
    let here = state.0.surroundings.as_ref().ok_or_else(|| Problem::not_found("this node has no data directory"))?;
    let _turn = state.0.checking.lock().await;
    let checkup = tokio::time::timeout(TIMEOUT, run(&here.program, &here.data))
        .await
        .unwrap_or_else(|_| Err(anyhow!("it took too long")));
    checkup.map(axum::Json).map_err(|error| Problem::internal(format!("cannot run `tombolo doctor`: {error:#}")))
}

async fn run(program: &Path, data: &Path) -> anyhow::Result<Checkup> {
    let mut command = Command::new(program);
    command.args(["doctor", "--json", "--data-dir"]).arg(data).stdin(Stdio::null()).kill_on_drop(true);
    let output = command.output().await?;
    serde_json::from_slice(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
}
