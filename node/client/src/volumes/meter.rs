//! Reports the state of work on volumes.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use daemon_schema::CopyProgress;

use crate::{
    Client,
    events::{Activity, Meter, STATUS_INTERVAL},
    text::size,
};

/// Shows `status` until `work` completes.
pub async fn showing<T>(client: &Client, status: impl Fn() -> String, work: impl Future<Output = T>) -> T {
    let line = client.reporter.begin(Activity::Status);
    let mut work = pin!(work);
    loop {
        if let Ok(result) = tokio::time::timeout(STATUS_INTERVAL, &mut work).await {
            return result;
        }
        line.describe(&status());
    }
}

pub async fn waiting<T>(client: &Client, status: &str, work: impl Future<Output = T>) -> T {
    showing(client, || status.to_owned(), work).await
}

/// Runs work that blocks, and shows the bytes that it counts.
pub(crate) async fn counting<T: Send + 'static>(
    client: &Client,
    action: &str,
    work: impl FnOnce(Arc<dyn Meter>) -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    let counter = Arc::new(AtomicU64::new(0));
    let shown = Arc::clone(&counter);
    showing(
        client,
        || format!("{action}: {}", size(shown.load(Ordering::Relaxed))),
        tokio::task::spawn_blocking(move || work(counter)),
    )
    .await?
}

pub fn describe(action: &str, CopyProgress { done_bytes, total_bytes }: CopyProgress) -> String {
    match total_bytes {
        0 => format!("{action}: waiting for the provider"),
        _ => format!("{action}: {} of {}", size(done_bytes.min(total_bytes)), size(total_bytes)),
    }
}
