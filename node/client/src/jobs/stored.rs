//! Asks the node whether it still has all the results of a job, and tells it when they have been fetched.

use std::fmt::Display;

use daemon_schema::{ApiError, FetchedBody, StoredResults};
use kernel::Digest;

use crate::{
    Client, read,
    routes::{self, Get, Route},
    text::count,
};

/// The most tasks that the error names.
const NAMED: usize = 10;

/// Returns the route of the check. The node reads the archive `suspect` in full.
pub fn route(job: impl Display, suspect: Option<Digest>) -> Route<Get, StoredResults> {
    routes::stored_results(job).with_optional("verify", suspect)
}

/// Reads the response. It is empty if the token may only read the job's status, or if the workload is no job.
pub fn parse(response: anyhow::Result<serde_json::Value>) -> anyhow::Result<StoredResults> {
    match response {
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| matches!(error.status, 403 | 404)) => {
            Ok(StoredResults::default())
        }
        response => read(&response?),
    }
}

/// Tells the node that the user has all results up to the cursor `after`, so that the job may expire.
pub(crate) async fn mark_fetched(client: &Client, job: &str, after: u64) -> anyhow::Result<()> {
    client.post(routes::results_fetched(job), &FetchedBody { after }).await.map(drop)
}

/// Fails if the results of any tasks are `missing`.
pub fn ensure_complete(job: &str, missing: &[u32]) -> anyhow::Result<()> {
    let mut tasks: Vec<_> = missing.iter().take(NAMED).map(u32::to_string).collect();
    tasks.extend((missing.len() > NAMED).then(|| "…".to_owned()));
    anyhow::ensure!(
        missing.is_empty(),
        "the stored results of {} ({}) are missing or damaged: run `tombolo job retry {job}` to compute them again",
        count(missing.len(), "task"),
        tasks.join(", ")
    );
    Ok(())
}
