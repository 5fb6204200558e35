//! The library as one pod sees it: the pod's log shows the progress of long copies.

use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use driver::library::{Library, StoredImage};
use driver::logs::Logs;
use rear_proto::Refusal;

/// Time between two looks at a copy; shorter copies get no line.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Percent between two lines, so that a large copy fills no log.
const STEP: u64 = 10;

/// A library that notes the progress of its copies.
pub(crate) struct Noting<'a> {
    pub(crate) library: &'a dyn Library,
    pub(crate) logs: &'a Logs,
}

impl Noting<'_> {
    pub(crate) async fn follow<T>(&self, id: &str, reference: &str, copy: impl Future<Output = T>) -> T {
        let mut copy = std::pin::pin!(copy);
        let mut shown = None;
        loop {
            if let Ok(copied) = tokio::time::timeout(LOOK_INTERVAL, &mut copy).await {
                return copied;
            }
            let Some((present, total)) = self.library.progress(id, reference) else { continue };
            let percent = present.saturating_mul(100) / total.max(1);
            if shown.replace(percent / STEP) != Some(percent / STEP) {
                self.logs.note(&format!("copying {}: {percent} % of {}", without_digest(reference), size(total)));
            }
        }
    }
}

#[async_trait]
impl Library for Noting<'_> {
    async fn image(&self, id: &str, reference: &str) -> Result<StoredImage, Refusal> {
        self.follow(id, reference, self.library.image(id, reference)).await
    }

    async fn folder(&self, id: &str, reference: &str) -> Result<PathBuf, Refusal> {
        self.follow(id, reference, self.library.folder(id, reference)).await
    }
}

/// Returns a reference for people.
pub(crate) fn without_digest(reference: &str) -> &str {
    reference.split_once('@').map_or(reference, |(name, _)| name)
}

fn size(bytes: u64) -> String {
    let megabytes = bytes.div_ceil(1_000_000);
    if megabytes < 1000 { format!("{megabytes} MB") } else { format!("{:.1} GB", megabytes as f64 / 1000.0) }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    /// A library whose copy has these sizes at each look, the last one first.
    struct Slow(Mutex<Vec<u64>>);

    #[async_trait]
    impl Library for Slow {
        async fn image(&self, _: &str, _: &str) -> Result<StoredImage, Refusal> {
            Err(rear_proto::Code::NotFound.into())
        }

        async fn folder(&self, _: &str, _: &str) -> Result<PathBuf, Refusal> {
            tokio::time::sleep(LOOK_INTERVAL * 10).await;
            Ok(PathBuf::new())
        }

        fn progress(&self, _: &str, _: &str) -> Option<(u64, u64)> {
            Some((self.0.lock().unwrap().pop()? * 1_000_000, 1_500_000_000))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn long_copy_has_at_most_one_line_for_each_tenth() {
        let library = Slow(Mutex::new(vec![600, 90, 30]));
        let logs = Logs::new(4096, None);
        Noting { library: &library, logs: &logs }.folder("web", "library.internal/big@sha256:00").await.unwrap();
        let lines: Vec<_> = logs.read(0).lines.into_iter().map(|line| line.text).collect();
        assert_eq!(lines, [2, 40].map(|percent| format!("copying library.internal/big: {percent} % of 1.5 GB")));
    }
}
