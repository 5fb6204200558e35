//! Random runs of operations, faults and restarts, each ended by a power failure.

use proptest::prelude::*;

use super::*;

/// One step of a run.
#[derive(Clone, Debug)]
enum Step {
    Append(Vec<Vec<Row>>),
    Sync,
    Compact,
    Restart,
    Break(Fault),
}

fn any_row() -> impl Strategy<Value = Row> {
    let value = proptest::option::weighted(0.8, proptest::collection::vec(any::<u8>(), 0..60));
    (1..3_u8, 0..4_u8, value).prop_map(|(table, key, value)| Row { table: Table(table), key: vec![key], value })
}

fn any_fault() -> impl Strategy<Value = Fault> {
    prop_oneof![
        (0..300_usize).prop_map(Fault::DiskFull),
        (0..300_usize).prop_map(Fault::Short),
        Just(Fault::Sync),
        Just(Fault::Truncate),
        Just(Fault::SyncDir),
    ]
}

fn any_run() -> impl Strategy<Value = Vec<Step>> {
    let batches = proptest::collection::vec(proptest::collection::vec(any_row(), 0..4), 0..4);
    let step = prop_oneof![
        6 => batches.prop_map(Step::Append),
        4 => Just(Step::Sync),
        1 => Just(Step::Compact),
        1 => Just(Step::Restart),
        1 => any_fault().prop_map(Step::Break),
    ];
    proptest::collection::vec(step, 1..25)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    /// The central guarantee: after any faults and a power failure at any time, opening the ledger finds a prefix of
    /// the complete written batches that includes every synced one, and the ledger remains usable.
    #[test]
    fn after_a_power_cut_exactly_a_prefix_with_every_synced_batch_is_left(run in any_run(), seed in any::<u64>()) {
        let disk = FakeDisk::default();
        let mut written: Vec<Vec<Row>> = Vec::new();
        let mut synced = 0;
        let mut ledger = None;
        for step in run {
            if ledger.is_none() {
                // The process restarts, but the system keeps running.
                let Ok((opened, found)) = Ledger::open_on(Box::new(disk.clone()), options()) else { continue };
                let last = found.last_seq.0 as usize;
                prop_assert!((synced..=written.len()).contains(&last), "{last} not in {synced}..={}", written.len());
                prop_assert_eq!(&found.rows, &state_after(&written[..last]));
                written.truncate(last);
                synced = last;
                ledger = Some(opened);
            }
            let Some(open) = ledger.as_mut() else { continue };
            match step {
                Step::Append(batches) => match append(open, &batches) {
                    Ok(seq) => {
                        written.extend(batches);
                        prop_assert_eq!(seq.0 as usize, written.len());
                    }
                    Err(AppendError::Io(_)) => {}
                    Err(AppendError::Poisoned(_)) => {
                        // If the remains of a failed write could not be cut off, the ledger may or may not contain
                        // them.
                        written.extend(batches);
                        ledger = None;
                    }
                    Err(error @ AppendError::TooLarge) => prop_assert!(false, "{error}"),
                },
                Step::Sync => match open.sync() {
                    Ok(seq) => synced = seq.0 as usize,
                    Err(_) => ledger = None,
                },
                Step::Compact => match open.compact() {
                    Ok(_) | Err(CompactError::NotSynced(_) | CompactError::Io(_)) => {}
                    Err(CompactError::Poisoned(_)) => ledger = None,
                    Err(error @ CompactError::Read(_)) => prop_assert!(false, "{error}"),
                },
                Step::Restart => ledger = None,
                Step::Break(fault) => disk.inject(fault),
            }
        }
        drop(ledger);

        let disk = disk.after_power_cut(seed);
        let (mut ledger, found) = opened(&disk);
        let last = found.last_seq.0 as usize;
        prop_assert!((synced..=written.len()).contains(&last), "{last} not in {synced}..={}", written.len());
        prop_assert_eq!(&found.rows, &state_after(&written[..last]));

        written.truncate(last);
        written.push(batch(200));
        append(&mut ledger, &[batch(200)]).unwrap();
        ledger.sync().unwrap();
        let (_, found) = opened(&disk.after_power_cut(seed));
        prop_assert_eq!(found.last_seq.0 as usize, written.len());
        prop_assert_eq!(&found.rows, &state_after(&written));
    }

    #[test]
    fn any_bytes_behind_a_header_open_or_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..400), snapshot in any::<bool>()) {
        let file = [&frame::header(snapshot)[..], &bytes].concat();
        let _ = Ledger::open_on(Box::new(FakeDisk::holding(LEDGER, &file)), options());
    }
}
