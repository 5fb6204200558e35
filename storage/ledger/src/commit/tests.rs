//! The guarantees of the committer, on a disk that fails, blocks, and loses unsynced data.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::mpsc::error::TryRecvError;

use super::*;
use crate::ledger::fault::{FakeDisk, Fault};
use crate::ledger::{Opened, Options, Seq};
use crate::row::Table;

const PLENTY: u64 = 1 << 40;

struct Bench {
    disk: FakeDisk,
    dir: tempfile::TempDir,
    free: Arc<AtomicU64>,
    committer: Committer<u32>,
    durable: UnboundedReceiver<u32>,
}

fn opened(disk: &FakeDisk, options: Options) -> (Ledger, Opened) {
    Ledger::open_on(Box::new(disk.clone()), options).expect("the ledger must open")
}

fn bench() -> Bench {
    bench_with(Settings::default(), Options::default())
}

fn bench_with(settings: Settings, options: Options) -> Bench {
    let disk = FakeDisk::default();
    let dir = tempfile::tempdir().unwrap();
    let (ledger, found) = opened(&disk, options);
    let store = Store::open(dir.path()).unwrap();
    store.catch_up(&found).unwrap();
    let free = Arc::new(AtomicU64::new(PLENTY));
    let measured = Arc::clone(&free);
    let free_space = Box::new(move || Ok(measured.load(Ordering::SeqCst)));
    let (committer, durable) = Committer::start_measuring(ledger, store, settings, free_space).unwrap();
    Bench { disk, dir, free, committer, durable }
}

fn rows(n: u32) -> Vec<Row> {
    vec![Row::put(Table(1), n.to_be_bytes(), vec![7; 50])]
}

/// Waits for a future. The timeout only matters when a test fails.
fn wait<F: Future>(what: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(Duration::from_secs(30), what).await }).expect("timed out")
}

impl Bench {
    fn submit(&self, n: u32) {
        self.committer.submit(rows(n), n).unwrap();
    }

    fn submit_free(&self, n: u32) {
        self.committer.submit(Vec::new(), n).unwrap();
    }

    fn next(&mut self) -> Option<u32> {
        wait(self.durable.recv())
    }

    fn take(&mut self, count: usize) -> Vec<u32> {
        (0..count).map(|_| self.next().expect("an output must be released")).collect()
    }

    fn wait_for_health(&self, is_so: impl Fn(&Health) -> bool) {
        wait(self.committer.health().wait_for(|health| is_so(health))).unwrap();
    }
}

#[test]
fn outputs_keep_submission_order() {
    let mut bench = bench();
    for n in 0..500 {
        if n % 3 == 0 { bench.submit_free(n) } else { bench.submit(n) }
    }
    assert_eq!(bench.take(500), (0..500).collect::<Vec<_>>());
}

#[test]
fn outputs_wait_for_sync_and_batches_share_it() {
    let mut bench = bench();
    let before = bench.disk.syncs();
    bench.disk.hold_syncs();
    bench.submit(1);
    bench.disk.wait_for_a_sync();
    (2..=10).for_each(|n| bench.submit(n));
    // The first sync is still blocked, and the other batches wait for the next one.
    assert_eq!(bench.durable.try_recv(), Err(TryRecvError::Empty));
    bench.disk.release_syncs();
    assert_eq!(bench.take(10), (1..=10).collect::<Vec<_>>());
    assert_eq!(bench.disk.syncs(), before + 2);
    let metrics = bench.committer.metrics();
    assert_eq!((metrics.commits, metrics.syncs, metrics.largest_group), (10, 2, 9));
    assert_eq!(metrics.durable, Seq(10));
    assert!((metrics.batches_per_sync() - 5.0).abs() < 1e-9);
}

#[test]
fn batch_without_rows_causes_no_sync() {
    let mut bench = bench();
    let before = bench.disk.syncs();
    (0..5).for_each(|n| bench.submit_free(n));
    assert_eq!(bench.take(5), [0, 1, 2, 3, 4]);
    assert_eq!(bench.disk.syncs(), before);
}

#[test]
fn batch_without_rows_keeps_its_place() {
    let mut bench = bench();
    bench.disk.hold_syncs();
    bench.submit(1);
    bench.submit_free(2);
    bench.disk.wait_for_a_sync();
    assert_eq!(bench.durable.try_recv(), Err(TryRecvError::Empty));
    bench.disk.release_syncs();
    assert_eq!(bench.take(2), [1, 2]);
}

#[test]
fn failure_stops_outputs_and_reports_reason() {
    for (faults, out, reason) in [
        (
            &[Fault::Sync][..],
            &[][..],
            "the latest changes to the ledger may not have reached the disk: the ledger was closed \
             because it failed to sync: injected",
        ),
        (
            &[Fault::DiskFull(10), Fault::Truncate],
            &[2],
            "cannot write a batch of changes to the ledger: the ledger was closed because it failed to \
             remove an incomplete write: injected",
        ),
    ] {
        let mut bench = bench();
        bench.submit(1);
        assert_eq!(bench.next(), Some(1));
        bench.disk.hold_syncs();
        bench.submit(2);
        bench.disk.wait_for_a_sync();
        faults.iter().for_each(|fault| bench.disk.inject(*fault));
        bench.submit(3);
        bench.submit_free(4);
        bench.disk.release_syncs();
        assert_eq!(bench.take(out.len()), out, "{faults:?}");
        assert_eq!(bench.next(), None, "{faults:?}");
        bench.wait_for_health(|health| *health == Health::Failed(reason.to_owned()));
        wait(bench.committer.capacity());
        assert_eq!(bench.committer.submit(rows(5), 5), Err(CommitEnded));
        assert!(bench.committer.close().is_err());
    }
}

#[test]
fn full_disk_delays_batches() {
    let settings = Settings { idle: Duration::from_millis(1), ..Settings::default() };
    let mut bench = bench_with(settings, Options::default());
    bench.submit(1);
    assert_eq!(bench.next(), Some(1));
    bench.disk.fill(true);
    (2..5).for_each(|n| bench.submit(n));
    bench.submit_free(5);
    // The reported free space doesn't matter.
    bench.wait_for_health(|health| *health == Health::DiskFull { free: PLENTY, floor: settings.floor });
    assert_eq!(bench.durable.try_recv(), Err(TryRecvError::Empty));
    bench.disk.fill(false);
    assert_eq!(bench.take(4), [2, 3, 4, 5]);
    bench.wait_for_health(|health| *health == Health::Ok);
    bench.committer.close().unwrap();
    let (_, found) = opened(&bench.disk.after_power_cut(1), Options::default());
    assert_eq!((found.last_seq, found.rows.len()), (Seq(4), 4));
}

#[test]
fn close_on_full_disk_reports_unwritten_batches() {
    let settings = Settings { idle: Duration::from_secs(3600), ..Settings::default() };
    let mut bench = bench_with(settings, Options::default());
    bench.disk.fill(true);
    bench.submit(1);
    bench.wait_for_health(|health| matches!(health, Health::DiskFull { .. }));
    let error = bench.committer.close().unwrap_err();
    assert!(matches!(&error, CommitError::Append(error) if error.is_disk_full()), "{error:?}");
    assert_eq!(wait(bench.durable.recv()), None);
    let (_, found) = opened(&bench.disk, Options::default());
    assert_eq!(found.rows.len(), 0);
}

#[test]
fn a_disk_under_the_floor_is_reported_and_still_written_to() {
    let settings = Settings { idle: Duration::from_millis(1), ..Settings::default() };
    let mut bench = bench_with(settings, Options::default());
    bench.wait_for_health(|health| *health == Health::Ok);
    bench.free.store(settings.floor - 1, Ordering::SeqCst);
    bench.wait_for_health(|health| *health == Health::DiskFull { free: settings.floor - 1, floor: settings.floor });
    bench.submit(1);
    assert_eq!(bench.next(), Some(1));
    bench.free.store(settings.floor, Ordering::SeqCst);
    bench.wait_for_health(|health| *health == Health::Ok);
}

#[test]
fn free_space_is_measured_before_each_commit() {
    let settings = Settings { idle: Duration::from_secs(3600), ..Settings::default() };
    let mut bench = bench_with(settings, Options::default());
    bench.free.store(5, Ordering::SeqCst);
    bench.submit(1);
    assert_eq!(bench.next(), Some(1));
    assert_eq!(*bench.committer.health().borrow(), Health::DiskFull { free: 5, floor: settings.floor });
}

#[test]
fn full_queue_still_accepts_batches() {
    let settings = Settings { queue: 3, ..Settings::default() };
    let mut bench = bench_with(settings, Options::default());
    bench.disk.hold_syncs();
    bench.submit(1);
    bench.disk.wait_for_a_sync();
    bench.submit(2);
    assert!(bench.committer.has_capacity());
    bench.submit(3);
    assert!(!bench.committer.has_capacity());
    bench.submit(4);
    let disk = bench.disk.clone();
    wait(async {
        tokio::join!(bench.committer.capacity(), async {
            tokio::task::yield_now().await;
            disk.release_syncs();
        })
    });
    assert_eq!(bench.take(4), [1, 2, 3, 4]);
}

#[test]
fn close_commits_waiting_batches_and_updates_tables() {
    let bench = bench();
    (0..300).for_each(|n| bench.submit(n));
    bench.committer.close().unwrap();
    let (_, found) = opened(&bench.disk.after_power_cut(3), Options::default());
    assert_eq!((found.last_seq, found.rows.len()), (Seq(300), 300));
    let store = Store::open(bench.dir.path()).unwrap();
    assert_eq!(store.applied().unwrap(), Seq(300));
    store.catch_up(&found).unwrap();
}

#[test]
fn released_batches_survive_power_failure() {
    for seed in 0..40 {
        let mut bench = bench();
        let mut out = 0;
        for n in 0..200 {
            bench.submit(n);
            while bench.durable.try_recv().is_ok() {
                out += 1;
            }
            if n % 50 == 49 {
                if out <= n {
                    out += bench.take(1).len() as u32;
                }
                let (_, found) = opened(&bench.disk.after_power_cut(seed * 1000 + u64::from(n)), Options::default());
                assert!(found.last_seq.0 >= u64::from(out), "{out} were released, {} survived", found.last_seq);
            }
        }
    }
}

#[test]
fn a_long_ledger_is_compacted_between_commits() {
    let options = Options { compact_above: 5000, ..Options::default() };
    let mut bench = bench_with(Settings::default(), options);
    for _ in 0..200 {
        bench.submit(1);
        assert_eq!(bench.next(), Some(1));
    }
    bench.committer.close().unwrap();
    let (ledger, found) = opened(&bench.disk, Options::default());
    assert_eq!((found.last_seq, found.rows.len()), (Seq(200), 1));
    assert!(ledger.size() < 10_000, "{}", ledger.size());
}

/// Commits batches with an idle time so short that regular rounds follow quickly, until `is_done` accepts the sizes of the ledger and
/// of the tables.
fn idle_until(batches: Vec<Vec<Row>>, is_done: impl Fn(u64, u64) -> bool) -> Opened {
    let mut bench =
        bench_with(Settings { idle: Duration::from_micros(100), ..Settings::default() }, Options::default());
    for rows in batches {
        bench.committer.submit(rows, 0).unwrap();
        bench.next();
    }
    let tables = bench.dir.path().join(crate::store::TABLES).join("db");
    let is_done = || {
        let tables = std::fs::metadata(&tables).map_or(u64::MAX, |file| file.len());
        is_done(bench.disk.bytes(crate::LEDGER).len() as u64, tables)
    };
    wait(async {
        while !is_done() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    bench.committer.close().unwrap();
    let (_, found) = opened(&bench.disk, Options::default());
    let store = Store::open(bench.dir.path()).unwrap();
    assert_eq!(store.applied().unwrap(), found.last_seq);
    store.catch_up(&found).unwrap();
    found
}

#[test]
fn ledger_and_tables_shrink_after_rows_were_deleted() {
    let row = |n: u32| Row::put(Table(2), n.to_be_bytes(), vec![1; 1000]);
    let removed = (10..3000_u32).map(|n| Row::removed(Table(2), n.to_be_bytes()));
    let batches = vec![(0..3000).map(row).collect(), removed.collect()];
    let found = idle_until(batches, |ledger, tables| ledger < 20_000 && tables < 100_000);
    assert_eq!(found.rows, (0..10).map(row).collect());
}

#[test]
fn a_row_that_an_idle_node_repeats_takes_no_more_room() {
    let found = idle_until(vec![rows(1); 120], |ledger, tables| ledger < 1500 && tables < 20_000);
    assert_eq!((found.last_seq, found.rows.len()), (Seq(120), 1));
}

#[test]
fn new_values_of_a_few_rows_reach_the_tables_at_the_end_and_raise_no_alert() {
    let bench = bench_with(Settings { idle: Duration::from_millis(1), ..Settings::default() }, Options::default());
    let tables = bench.dir.path().join(crate::store::TABLES).join("db");
    let mut sizes = Vec::new();
    for number in 1..=20 {
        bench.committer.submit(vec![Row::put(Table(2), [1], [number; 100])], 0).unwrap();
        wait(async {
            while bench.committer.metrics().applied < Seq(number.into()) {
                tokio::task::yield_now().await;
            }
        });
        sizes.push(std::fs::metadata(&tables).unwrap().len());
    }
    assert_eq!(sizes[10], sizes[19]);
    bench.committer.close().unwrap();
    assert_eq!(Store::open(bench.dir.path()).unwrap().value(Table(2), &[1]).unwrap(), Some(vec![20; 100]));
}

#[test]
fn a_real_directory_commits_and_has_free_space() {
    let dir = tempfile::tempdir().unwrap();
    let (ledger, found) = Ledger::open(dir.path(), Options::default()).unwrap();
    let store = Store::open(dir.path()).unwrap();
    store.catch_up(&found).unwrap();
    let settings = Settings { floor: 0, ..Settings::default() };
    let (committer, mut durable) = Committer::start(ledger, store.clone(), settings, dir.path()).unwrap();
    committer.submit(rows(1), 1).unwrap();
    assert_eq!(wait(durable.recv()), Some(1));
    assert!(free_space(dir.path()).unwrap() > 0);
    committer.close().unwrap();
    assert_eq!(store.value(Table(1), &1_u32.to_be_bytes()).unwrap(), Some(vec![7; 50]));
    assert_eq!(wait(durable.recv()), None);
}

#[test]
fn a_deleted_row_of_an_erased_table_leaves_the_ledger_and_the_tables() {
    let settings = Settings { idle: Duration::from_micros(100), erased_tables: &[Table(1)], ..Settings::default() };
    let mut bench = bench_with(settings, Options::default());
    let tables = bench.dir.path().join(crate::store::TABLES).join("db");
    let disk = bench.disk.clone();
    let copies = || {
        let files = [disk.bytes(crate::LEDGER), std::fs::read(&tables).unwrap_or_default()];
        files.iter().filter(|bytes| String::from_utf8_lossy(bytes).contains("tulip")).count()
    };

    for (row, expected) in [(Row::put(Table(1), "job", "TOKEN=tulip"), 2), (Row::removed(Table(1), "job"), 0)] {
        bench.committer.submit(vec![row], 0).unwrap();
        bench.next();
        wait(async {
            while copies() != expected {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        });
    }
    bench.committer.close().unwrap();
    assert_eq!(copies(), 0);
}
