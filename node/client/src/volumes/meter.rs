//! Shows what a command is doing: as a status line on a terminal, and otherwise as an occasional line.

use std::{pin::pin, time::Duration};

use daemon::api::schema::CopyProgress;
use indicatif::{ProgressBar, ProgressFinish};
use serde_json::Value;

use crate::{
    cells::{Cell as _, size},
    cli::{Global, terminal},
};

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
/// Outside a terminal, there is a line every 10 s.
const REDRAWS_PER_LINE: u64 = 50;

/// Shows `status` until `work` completes.
pub(crate) async fn showing<T>(status: impl Fn() -> String, work: impl Future<Output = T>) -> T {
    let line = ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
    let mut work = pin!(work);
    loop {
        if let Ok(result) = tokio::time::timeout(REDRAW_INTERVAL, &mut work).await {
            return result;
        }
        line.set_message(status().cell());
        line.inc(1);
        if line.is_hidden() && line.position().is_multiple_of(REDRAWS_PER_LINE) {
            terminal::eprint_line(&line.message());
        }
    }
}

pub(super) async fn waiting<T>(status: &str, work: impl Future<Output = T>) -> T {
    showing(|| status.to_owned(), work).await
}

/// Runs work that blocks, and shows the bytes that it counts.
pub(super) async fn counting<T: Send + 'static>(
    action: &str,
    work: impl FnOnce(&ProgressBar) -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    let counter = ProgressBar::hidden();
    let shown = counter.clone();
    showing(|| format!("{action}: {}", size(shown.position())), tokio::task::spawn_blocking(move || work(&counter)))
        .await?
}

pub(super) fn describe(action: &str, CopyProgress { done_bytes, total_bytes }: CopyProgress) -> String {
    match total_bytes {
        0 => format!("{action}: waiting for the provider"),
        _ => format!("{action}: {} of {}", size(done_bytes.min(total_bytes)), size(total_bytes)),
    }
}

/// Prints the result of a command.
pub(super) fn report(global: &Global, json: &Value, text: &str) -> anyhow::Result<()> {
    Ok(terminal::print_line(&if global.json() { json.to_string() } else { text.cell() })?)
}
