//! The table of running workloads.

use client::routes;
use daemon::api::schema::{Condition, RunState, RunningWorkload, StoredWorkload};
use system::clock;

use super::{
    Table,
    empty::{EmptyTable, EntriesAt},
};
use crate::{
    cells::{self, Cell, duration, short_size},
    terminal::Narrowing::{Abbreviate, Cut, HideUsual, Shorten},
};

pub(crate) const PS: Table<RunningWorkload> = Table {
    route: Some(|| routes::ps().into()),
    empty: EmptyTable {
        text: "nothing is running on this machine, and this node has no workloads on other machines",
        remedy: None,
        kept: EntriesAt::Everywhere,
    },
    columns: &[
        (
            "OWNER",
            |workload| if workload.own && workload.user.is_none() { "(self)".cell() } else { workload.owner.cell() },
        ),
        ("NAME", |workload| if workload.name.is_empty() { "?".cell() } else { workload.name.cell() }),
        ("IMAGE", |workload| workload.images.join(",").cell()),
        ("WHERE", |workload| workload.provider.as_deref().or(workload.machine.as_deref()).unwrap_or("(here)").cell()),
        ("STATE", state),
        ("AGE", |workload| workload.since.map(|since| duration(clock::wall().since(since).as_secs())).cell()),
        ("CPU", |workload| workload.millicores.map(|millis| format!("{:.2}", millis as f64 / 1000.0)).cell()),
        ("MEMORY", |workload| workload.memory_bytes.map(short_size).cell()),
    ],
    narrowings: &[
        Abbreviate("IMAGE", short_images),
        HideUsual("STATE", "running"),
        HideUsual("WHERE", "(here)"),
        HideUsual("OWNER", "(self)"),
        Cut("IMAGE", 10),
        Cut("WHERE", 6),
        Cut("OWNER", 8),
        Cut("NAME", 12),
    ],
    ..Table::PLAIN
};

pub(crate) const DISK: Table<StoredWorkload> = Table {
    route: Some(|| routes::hosted_data().into()),
    empty: EmptyTable { text: "no workload has data on this machine", remedy: None, kept: EntriesAt::Everywhere },
    columns: &[
        ("OWNER", |data| if data.own { "(self)" } else { data.owner.as_deref().unwrap_or("?") }.cell()),
        ("NAME", |data| data.name.cell()),
        ("STATE", |data| data.state.cell()),
        ("SIZE", |data| short_size(data.bytes)),
        ("EXPIRES", |data| data.expires_in_s.map(|seconds| format!("in {}", duration(seconds))).cell()),
        ("ID", |data| data.id.cell()),
    ],
    optional: &["EXPIRES"],
    narrowings: &[Shorten("ID"), Cut("OWNER", 8), Cut("NAME", 12)],
    ..Table::PLAIN
};

/// Leaves out the registry, the path and the digest of each image.
fn short_images(images: &str) -> String {
    let names = images.split(',').filter_map(|image| image.split('@').next()?.rsplit('/').next());
    names.collect::<Vec<_>>().join(",")
}

/// Returns the state of a workload, in colour unless it runs.
fn state(workload: &RunningWorkload) -> String {
    if workload.state == RunState::Running {
        workload.state.cell()
    } else {
        cells::state(&Condition::from_name(workload.state.name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_leave_room_for_all_columns_and_stay_text() {
        let row = RunningWorkload {
            name: "n".repeat(127),
            owner: format!("\x1b[2J{}", "o".repeat(60)),
            provider: Some("p".repeat(63)),
            images: vec!["example.org:5000/team/redis:7@sha256:ab".to_owned(), "i".repeat(200)],
            state: RunState::Restarting,
            since: Some(kernel::Time(0)),
            millicores: Some(128_000),
            memory_bytes: Some(1023 << 30),
            ..RunningWorkload::default()
        };
        let lines = PS.lines(&[row], 80);
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert!(lines[1].contains(" redis:7,"), "{lines:?}");
        assert!(lines[1].ends_with("128.00  1023Gi"), "{lines:?}");
        assert!(!lines[1].contains("\x1b[2J"));
    }
}
