//! The rewriting of rows for an upgrade, interrupted at every step.

use super::*;

/// Returns new values for all rows of `written(3)`.
fn new_rows() -> Vec<Row> {
    let mut rows: Vec<_> = (1..=3).map(|number| Row::put(PLAIN, [number], vec![9; 40])).collect();
    rows.push(Row::put(OTHER, [0], [9]));
    rows
}

/// Checks that a disk has only old rows or only new ones, and finishes the upgrade as the next start would.
fn assert_whole(disk: &FakeDisk, original: &[u8]) {
    let (mut ledger, found) = opened(disk);
    if found.rows == state_after(&[batch(1), batch(2), batch(3)]) {
        ledger.rewrite(&new_rows()).unwrap();
    }
    let disk = disk.after_power_cut(0);
    assert_eq!(opened(&disk).1.rows, state_after(&[new_rows()]));
    assert_eq!(disk.bytes(LEDGER_COPY), original);
    assert_eq!(disk.names(), [LEDGER, LEDGER_COPY]);
}

#[test]
fn a_kill_or_a_power_failure_at_any_step_loses_nothing() {
    for changes in 0.. {
        let (disk, _) = written(3);
        let original = disk.bytes(LEDGER);
        // With small frames, the batch takes several.
        let (mut ledger, _) = Ledger::open_on(Box::new(disk.clone()), Options { max_frame: 128, ..options() }).unwrap();
        // Short writes let the process die in the middle of the copy and of the batch.
        for _ in 0..100 {
            disk.inject(Fault::Short(50));
        }
        disk.kill_after(Some(changes));
        let result = ledger.rewrite(&new_rows());
        disk.kill_after(None);

        for seed in 0..20 {
            assert_whole(&disk.after_power_cut(seed), &original);
        }
        assert_whole(&disk, &original);
        if result.is_ok() {
            assert!(changes > 10, "only {changes} steps were tried");
            break;
        }
    }
}

#[test]
fn a_full_disk_leaves_the_ledger_unchanged() {
    let (disk, _) = written(3);
    let original = disk.bytes(LEDGER);
    let (mut ledger, _) = opened(&disk);
    disk.inject(Fault::DiskFull(30));
    assert!(ledger.rewrite(&new_rows()).unwrap_err().is_disk_full());
    assert_eq!((disk.names(), disk.bytes(LEDGER)), (vec![LEDGER.to_owned()], original.clone()));
    assert_whole(&disk, &original);
}
