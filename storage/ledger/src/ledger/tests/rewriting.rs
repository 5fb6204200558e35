//! The rewriting of rows for an upgrade, interrupted at every step.

use super::*;

/// Returns the rows of `written(3)`.
fn old_rows() -> Tables {
    state_after(&[batch(1), batch(2), batch(3)])
}

/// Returns new values for all rows of `written(3)`.
fn new_rows() -> Tables {
    let mut rows: Tables = (1..=3).map(|number| Row::put(PLAIN, [number], vec![9; 200])).collect();
    rows.apply(Row::put(OTHER, [0], [9]));
    rows
}

fn rows_of_copy(disk: &FakeDisk) -> Tables {
    let other = FakeDisk::default();
    write_all(&mut *other.create(LEDGER).unwrap(), 0, &disk.bytes(LEDGER_COPY)).unwrap();
    opened(&other).1.rows
}

/// Checks that a disk has only old rows or only new ones, and finishes the upgrade as the next start would.
fn assert_whole(disk: &FakeDisk) {
    let (mut ledger, found) = opened(disk);
    if found.rows == old_rows() {
        ledger.rewrite(&old_rows(), &new_rows()).unwrap();
    }
    let disk = disk.after_power_cut(0);
    let (_, found) = opened(&disk);
    assert_eq!((found.rows, found.last_seq), (new_rows(), Seq(4)));
    assert_eq!(rows_of_copy(&disk), old_rows());
    assert_eq!(disk.names(), [LEDGER, LEDGER_COPY]);
}

#[test]
fn a_kill_or_a_power_failure_at_any_step_loses_nothing() {
    for changes in 0.. {
        let (disk, _) = written(3);
        let (mut ledger, _) = opened(&disk);
        // Short writes let the process die in the middle of either file.
        for _ in 0..100 {
            disk.inject(Fault::Short(50));
        }
        disk.kill_after(Some(changes));
        let result = ledger.rewrite(&old_rows(), &new_rows());
        disk.kill_after(None);

        for seed in 0..20 {
            assert_whole(&disk.after_power_cut(seed));
        }
        assert_whole(&disk);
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
    assert!(ledger.rewrite(&old_rows(), &new_rows()).unwrap_err().is_disk_full());
    assert_eq!((disk.names(), disk.bytes(LEDGER)), (vec![LEDGER.to_owned()], original));
    assert_whole(&disk);
}

#[test]
fn deleted_rows_are_known_until_a_compaction_even_across_a_restart() {
    let (disk, _) = written(3);
    let (mut ledger, _) = opened(&disk);
    assert!(!ledger.has_deleted_rows(PLAIN));
    append(&mut ledger, &[vec![Row::removed(PLAIN, [1])]]).unwrap();
    ledger.sync().unwrap();
    assert!(ledger.has_deleted_rows(PLAIN));

    let (mut ledger, _) = opened(&disk);
    assert!(ledger.has_deleted_rows(PLAIN));
    ledger.compact().unwrap();
    assert!(!ledger.has_deleted_rows(PLAIN));
}
