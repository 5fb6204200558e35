//! Waits for a state that the daemon doesn't announce.

use std::time::Duration;

/// Short enough that nobody notices it.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// Keeps a status line fresh, and costs the daemon little during a wait of hours.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Repeats `look` until it finds something or fails. The pauses grow, so they lengthen a wait by about a quarter at most.
/// To limit the wait, wrap it in a timeout.
pub async fn until<T>(mut look: impl AsyncFnMut() -> anyhow::Result<Option<T>>) -> anyhow::Result<T> {
    let mut pause = FIRST_PAUSE;
    loop {
        if let Some(found) = Box::pin(look()).await? {
            return Ok(found);
        }
        tokio::time::sleep(pause).await;
        pause = LONGEST_PAUSE.min(pause + pause / 4);
    }
}

/// Does the same for a condition.
pub async fn until_true(mut is_met: impl AsyncFnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    until(async || Ok(is_met().await?.then_some(()))).await
}
