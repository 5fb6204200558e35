//! Warns the customer if a pod may still be using the address of another pod that has been replaced.

use std::time::Duration;

use super::PodTask;
use crate::neighbours::Neighbours;
use crate::workload::Workload;

/// Longer than a program may remember an answer, so that one which reconnects has asked again.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl PodTask {
    /// Keeps the warnings up to date for ever.
    pub(super) async fn watch_addresses(&self, neighbours: &Neighbours) {
        let Workload { logs, address_warnings, .. } = &*self.workload;
        let warning = |name: &String| {
            format!(
                "'{name}' has a new address: if a service that connects to it only resolves host names at startup, as \
                 nginx does, run `tombolo restart` for the connecting service"
            )
        };
        let mut earlier = Vec::new();
        loop {
            let outdated = neighbours.outdated().await;
            let warnings: Vec<_> = outdated.iter().filter(|name| earlier.contains(*name)).map(warning).collect();
            let known = std::mem::replace(&mut *address_warnings.lock(), warnings.clone());
            warnings.iter().filter(|text| !known.contains(text)).for_each(|text| logs.note(text));
            earlier = outdated;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}
