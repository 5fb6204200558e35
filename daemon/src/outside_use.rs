//! Tells the agent what the owner's other programs use, while this machine is lent with a notice.

use std::time::Duration;

use containers::{OutsideMeter, OutsideReading};
use daemon_host::host::AgentHandle;
use kernel::{Quantity, Resources};
use vfabric::messages::{OutsideUse, RuntimeEvent};

/// Long enough for the kernel's sampled counters to be accurate, and short enough to notice a lack of memory in time.
const INTERVAL: Duration = Duration::from_secs(5);
/// Memory is low when less than one of this many parts is available.
const MEMORY_PARTS: u64 = 10;

/// Reports until the agent ends. Failed readings are skipped: the agent forgets old reports by itself.
pub(crate) async fn report(meter: OutsideMeter, always_lent: Quantity, agent: AgentHandle) {
    let mut running = None;
    while let Ok(has_notice) = agent.read(|managers, _| managers.rear.lending().notice.is_some()).await {
        let report = if has_notice {
            let reading = running.get_or_insert_with(|| meter.clone()).read().await;
            tracing::debug!(?reading, "measured the resource usage of programs outside Tombolo");
            reading.map(|reading| report_of(reading, always_lent))
        } else {
            running.take().map(|_| OutsideUse::default())
        };
        if let Some(report) = report {
            let _ = agent.send_event(agent::Event::Runtime(RuntimeEvent::OutsideUse(Box::new(report)))).await;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn report_of(reading: OutsideReading, always_lent: Quantity) -> OutsideUse {
    let OutsideReading { machine, used, available_memory, gpus, .. } = reading;
    let part = Quantity::bytes(machine.memory.to_units() / MEMORY_PARTS);
    OutsideUse {
        machine,
        used: Resources { cpu: used.cpu.min(machine.cpu.saturating_sub(always_lent)), ..used },
        // Guests may fill a machine on which little else runs.
        is_memory_low: available_memory < part && used.memory > part,
        gpus,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_cores_stay_lent_however_busy_the_machine_is() {
        let used = |(cores, busy)| {
            let mut reading = OutsideReading::default();
            reading.machine.cpu = Quantity::units(cores);
            reading.used.cpu = Quantity::units(busy);
            report_of(reading, Quantity::units(2)).used.cpu.to_units()
        };
        assert_eq!([(1, 1), (2, 2), (8, 3), (8, 8)].map(used), [0, 0, 3, 6]);
    }

    #[test]
    fn guests_alone_do_not_make_memory_low() {
        let is_low = |(used, available)| {
            let mut reading = OutsideReading::default();
            reading.machine.memory = Quantity::bytes(100);
            reading.used.memory = Quantity::bytes(used);
            reading.available_memory = Quantity::bytes(available);
            report_of(reading, Quantity::ZERO).is_memory_low
        };
        assert_eq!([(3, 2), (40, 9), (40, 10)].map(is_low), [false, true, false]);
    }
}
