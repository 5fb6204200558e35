//! Moves the ends of jobs from the orchestrator to the outbox.

use std::time::Duration;

use agent::Command;
use daemon_host::host::AgentHandle;
use orchestrator::messages::ExecutorReport;

use super::{event::Event, outbox::Outbox};

/// The shortest time between two rounds, so that a burst of changes shares one.
const ROUND_INTERVAL: Duration = Duration::from_millis(250);
/// The time between two rounds while the outbox is full. It takes a command about that long to make room.
const FULL_RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Runs until the node shuts down.
pub(super) async fn follow(agent: AgentHandle, outbox: Outbox, node: String) {
    loop {
        // Subscribe before reading, so that no end falls between the two.
        let mut changes = agent.watch();
        let Ok(left) = move_ends(&agent, &outbox, &node).await else { return };
        if left > 0 {
            tokio::time::sleep(FULL_RETRY_PAUSE).await;
        } else {
            tokio::time::sleep(ROUND_INTERVAL).await;
            // Missed changes are as good as any other.
            let _ = changes.recv().await;
        }
    }
}

/// Returns the number of ends for which the outbox has no room.
async fn move_ends(agent: &AgentHandle, outbox: &Outbox, node: &str) -> anyhow::Result<usize> {
    let ends = agent.read(|managers, _| managers.orchestrator.announcements()).await?;
    if ends.is_empty() {
        return Ok(0);
    }
    // The command can see an event before it is stored, and must not announce an end that a crash could undo.
    agent.flush().await?;
    let events: Vec<_> = ends.iter().map(|announcement| Event::job_ended(node, announcement)).collect();
    let added = outbox.add(events).await?;
    for announcement in &ends[..added] {
        let report = ExecutorReport::Announced(announcement.end.ended);
        agent.report(Command::Control(announcement.job, report.into())).await;
    }
    Ok(ends.len() - added)
}
