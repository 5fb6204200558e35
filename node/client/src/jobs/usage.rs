//! Describes what the tasks of a job have used, and which request would make the job much faster.

use daemon_schema::{TaskUsage, Tasks};

use crate::text::size;

/// A shorter task gains too little from more cores, since it spends its time on starting.
const SHORT_TASK_MS: u64 = 3000;
/// The most cores, and the most tasks on one GPU, that are ever suggested.
const MOST_CORES: u64 = 16;
const MOST_TASKS: u64 = 8;
/// The tasks may fill this many percent of a card, since samples miss short peaks.
const USABLE_PERCENT: u64 = 80;

/// Returns `12.3 s, 40.1 s of processor time, peak memory 2 GiB`.
pub fn describe(usage: &TaskUsage) -> String {
    let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1000.0);
    let parts = [
        Some(seconds(usage.duration_ms)),
        usage.cpu_ms.map(|ms| format!("{} of processor time", seconds(ms))),
        usage.peak_memory.map(|bytes| format!("peak memory {}", size(bytes))),
        usage.peak_gpu_memory.map(|bytes| format!("peak GPU memory {}", size(bytes))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// Returns a better request, given the `most` that any task has used.
pub fn advice(tasks: &Tasks, most: &TaskUsage) -> Option<String> {
    if !tasks.ended || tasks.is_shell || tasks.succeeded == 0 {
        return None;
    }
    more_cores(tasks, most).or_else(|| part_of_gpu(tasks, most))
}

fn more_cores(tasks: &Tasks, most: &TaskUsage) -> Option<String> {
    let wanted_millis = (most.cpu_ms? + most.throttled_ms?).saturating_mul(1000) / most.duration_ms.max(1);
    // A quarter of a core above a whole number is usually the program's start.
    let cores = wanted_millis.saturating_sub(250).div_ceil(1000).next_power_of_two().min(MOST_CORES);
    let has_millis = tasks.cpu.to_millis();
    let is_much_faster = wanted_millis >= has_millis * 3 / 2 && cores * 1000 > has_millis;
    // Larger tasks of a sweep would only take the cores from each other, unless GPUs limit their number.
    let can_gain = tasks.count == 1 || !tasks.gpu.is_zero();
    (is_much_faster && can_gain && most.duration_ms >= SHORT_TASK_MS)
        .then(|| format!("the program was waiting for cores: it would be faster with --cpu {cores}"))
}

fn part_of_gpu(tasks: &Tasks, most: &TaskUsage) -> Option<String> {
    let peak = most.peak_gpu_memory.filter(|_| tasks.gpu.to_millis() <= 1000)?;
    let card = most.card_memory?;
    let fitting =
        (card / 100 * USABLE_PERCENT / peak.max(1)).min(MOST_TASKS).min(u64::from(tasks.count).next_power_of_two());
    let at_once = 1u64 << fitting.checked_ilog2()?;
    let now = 1000 / tasks.gpu.to_millis().max(1);
    (at_once >= 2 * now && u64::from(tasks.count) > now).then(|| {
        format!(
            "each task used at most {} of its GPU's {}: with --gpu {}, {} would run on one card at once",
            size(peak),
            size(card),
            1.0 / at_once as f64,
            at_once.min(tasks.count.into())
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(count: u32, cpu: &str, gpu: &str) -> Tasks {
        let [cpu, gpu] = [cpu, gpu].map(|amount| amount.parse().unwrap());
        Tasks { count, succeeded: count, ended: true, cpu, gpu, ..Tasks::default() }
    }

    #[test]
    fn small_tasks_are_told_to_share_a_card() {
        let used = |gib: u64| TaskUsage {
            peak_gpu_memory: Some(gib << 30),
            card_memory: Some(80 << 30),
            ..TaskUsage::default()
        };
        let suggested = |count, gpu, gib| advice(&ended(count, "1", gpu), &used(gib));
        assert!(suggested(100, "1", 1).unwrap().ends_with("with --gpu 0.125, 8 would run on one card at once"));
        assert!(suggested(3, "1", 1).unwrap().ends_with("with --gpu 0.25, 3 would run on one card at once"));
        assert!(suggested(100, "1", 30).unwrap().contains("--gpu 0.5,"));
        for (count, gpu, gib) in [(1, "1", 1), (100, "1", 35), (100, "2", 1), (100, "0.125", 1), (4, "0.25", 1)] {
            assert_eq!(suggested(count, gpu, gib), None, "{count} {gpu} {gib}");
        }
    }

    #[test]
    fn only_a_task_that_was_throttled_is_told_to_take_more_cores() {
        let used = |throttled| TaskUsage {
            duration_ms: 10_000,
            cpu_ms: Some(10_000),
            throttled_ms: Some(throttled),
            ..TaskUsage::default()
        };
        assert!(advice(&ended(1, "1", "0"), &used(45_000)).unwrap().ends_with("--cpu 8"));
        assert!(advice(&ended(1, "1", "0"), &used(11_000)).unwrap().ends_with("--cpu 2"));
        assert_eq!(advice(&ended(1, "1", "0"), &used(2000)), None);
        assert_eq!(advice(&ended(50, "1", "0"), &used(45_000)), None);
    }
}
