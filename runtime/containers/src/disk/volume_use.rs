//! The bytes in each persistent volume of a pod that has a task, including those that it no longer mounts.

use std::io;

use crate::namespace::sockets::{self, Command};
use crate::pod::Workload;

impl Workload {
    /// Measures the mounted volumes with these numbers, and returns their sum.
    pub(crate) async fn measure_mounted(&self, numbers: &[usize]) -> io::Result<u64> {
        let mut sum = 0_u64;
        for (number, volume) in self.planned().iter().enumerate().filter(|(number, _)| numbers.contains(number)) {
            let bytes = sockets::send(&self.folder, Command::Measure(vec![number])).await?;
            sum = sum.saturating_add(bytes);
            if self.is_persistent(volume) {
                let mut all = self.volume_bytes.lock();
                let known = all.entry(self.engine.volume(&self.spec.id, volume)).or_default();
                *known = if bytes < u64::MAX { bytes } else { *known };
            }
        }
        self.report_usage();
        Ok(sum)
    }

    /// Measures the volumes that aren't `mounted`. Once for each run is enough, since no container can change them.
    pub(crate) async fn measure_except(&self, mounted: &[String], serve_args: &[String]) {
        if self.data.known().is_empty() {
            return;
        }
        let Ok(mut parts) = self.parts().await else { return };
        parts.persistent.retain(|name| !mounted.contains(name));
        let measured = self.engine.measure_volumes(&self.spec.id, &parts.persistent, &self.program, serve_args).await;
        *self.volume_bytes.lock() = measured;
    }

    pub(super) fn unmounted_bytes(&self) -> u64 {
        let mounted = self.volume_names(|_| true);
        self.volume_bytes.lock().iter().filter(|(name, _)| !mounted.contains(name)).map(|(_, bytes)| bytes).sum()
    }

    pub(crate) fn report_usage(&self) {
        let bytes = self.volume_bytes.lock().clone();
        self.data.measured_volumes(self.engine.volume_usage(&self.spec.id, &bytes));
    }
}
