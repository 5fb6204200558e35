//! Describes how far guests yield to the owner's other programs on this machine. Most machines have gaps, so these are no warnings.

use std::fs;

use containers::EngineFacts;
use daemon::config::Config;

use super::Check;

pub(super) fn checks(facts: &EngineFacts, config: &Config) -> [Check; 3] {
    [cpu(facts, config), disk(facts), outside_use(facts, config)]
}

fn cpu(facts: &EngineFacts, config: &Config) -> Check {
    let others = if !facts.has_visible_groups {
        "yield the CPU to other containers, but possibly not to other programs (this node can't check, because it \
         can't see the machine's control groups)"
    } else if facts.is_rootless {
        "only yield the CPU to this user's desktop and services; to make them yield to SSH sessions and other users \
         too, run the engine as root"
    } else {
        "yield the CPU to all other programs, unless the engine has a custom `cgroup-parent`"
    };
    let can_change = facts.can_change_weights && config.runtime.oci_runtime.is_empty();
    let fixed = if can_change {
        ""
    } else {
        "; they may be slow to start or stop on a busy machine, because this runtime can't raise their priority \
         temporarily"
    };
    Check::ok("guest-cpu", format!("borrowers' containers {others}{fixed}"))
}

fn disk(facts: &EngineFacts) -> Check {
    const ID: &str = "guest-disk";
    let obstacle = if facts.is_rootless {
        "an engine that runs as root"
    } else if !facts.has_disk_weights {
        "cgroup v2, with a kernel that supports disk weights"
    } else if !applies_disk_weights() {
        "the BFQ scheduler: `echo bfq | sudo tee /sys/block/DISK/queue/scheduler`"
    } else {
        return Check::ok(ID, "borrowers' workloads have the lowest priority on disks that use BFQ or io.cost");
    };
    Check::skipped(ID, format!("giving borrowers' workloads a low disk priority needs {obstacle}"))
}

fn applies_disk_weights() -> bool {
    let disks = fs::read_dir("/sys/block").into_iter().flatten().flatten();
    let mut schedulers = disks.filter_map(|disk| fs::read_to_string(disk.path().join("queue/scheduler")).ok());
    schedulers.any(|listed| listed.contains("[bfq]"))
        || fs::read_to_string("/sys/fs/cgroup/io.cost.qos").is_ok_and(|listed| listed.contains("enable=1"))
}

fn outside_use(facts: &EngineFacts, config: &Config) -> Check {
    const ID: &str = "outside-use";
    if !config.runtime.count_outside_use {
        Check::skipped(ID, "runtime.count-outside-use is off")
    } else if facts.has_visible_groups {
        Check::ok(ID, "capacity that other programs are using is not offered to borrowers' preemptible workloads")
    } else {
        Check::skipped(ID, "a node inside a container can't measure what other programs are using")
    }
}
