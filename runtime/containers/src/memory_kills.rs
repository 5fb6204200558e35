//! Tells a pod's owner when the kernel kills a process for lack of memory. The container may survive that, as PostgreSQL does.

use std::convert::Infallible;
use std::time::Duration;

use kernel::Quantity;

use super::cgroups;
use super::member::Member;
use super::workload::Workload;

/// Time between two looks at the kernel's counter, each of which reads one small file.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

impl Workload {
    /// Reports the kills in a running container. It returns if this process can't see the container's control group.
    pub(super) async fn watch_memory(&self, member: &Member) -> Option<Infallible> {
        tokio::time::sleep(LOOK_INTERVAL).await;
        let id = self.engine.inspect(&member.name).await.ok()?.id?;
        let counter = tokio::task::spawn_blocking(move || cgroups::kill_counter(&id)).await.ok()??;
        let mut known = 0;
        loop {
            let kills = counter()?;
            if std::mem::replace(&mut known, kills) < kills {
                self.report_memory_kill(member);
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    pub(super) fn report_memory_kill(&self, Member { container, limits, .. }: &Member) {
        // A worker explains this in the result of its task.
        if container.worker {
            return;
        }
        let setting = if self.data.options().resumes { "`mem_limit`" } else { "memory limit" };
        let text = format!(
            "a process of '{}' ran out of memory and was killed: raise its {setting} above {}, and submit it again",
            container.name,
            Quantity::bytes(limits.memory_bytes),
        );
        self.logs.note(&text);
        self.data.note_kill(text);
    }
}
