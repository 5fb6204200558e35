//! Batches that take several frames.

use super::*;

/// Opens a ledger whose frames have room for a few bytes of a large batch.
fn with_small_frames(disk: &FakeDisk) -> Ledger {
    Ledger::open_on(Box::new(disk.clone()), Options { max_frame: 120, ..options() }).unwrap().0
}

fn large() -> Vec<Row> {
    vec![Row::put(PLAIN, *b"long", vec![7; 200]), Row::removed(PLAIN, [1]), Row::put(OTHER, *b"last", [8; 30])]
}

/// Returns the bytes of a ledger with a small and a large batch, and the offset of the large one.
fn with_large_batch() -> (Vec<u8>, usize) {
    let disk = FakeDisk::default();
    let mut ledger = with_small_frames(&disk);
    append(&mut ledger, &[batch(1)]).unwrap();
    ledger.sync().unwrap();
    let start = ledger.size() as usize;
    assert_eq!(append(&mut ledger, &[large()]).unwrap(), Seq(2));
    ledger.sync().unwrap();
    (disk.bytes(LEDGER), start)
}

fn open_bytes(bytes: &[u8]) -> Result<Opened, OpenError> {
    let disk = FakeDisk::default();
    write_all(&mut *disk.create(LEDGER).unwrap(), 0, bytes).unwrap();
    Ledger::open_on(Box::new(disk), options()).map(|(_, opened)| opened)
}

#[test]
fn a_batch_of_40_mib_is_read_back_whole_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Ledger::open(dir.path(), Options { max_frame: 16 << 20, ..options() }).unwrap();
    let rows: Vec<_> = (0..40_u8).map(|number| Row::put(PLAIN, [number], vec![number; 1 << 20])).collect();
    let (mut ledger, _) = open();
    append(&mut ledger, std::slice::from_ref(&rows)).unwrap();
    ledger.sync().unwrap();
    drop(ledger);
    let (_, opened) = open();
    assert!(opened.rows == state_after(&[rows]));
    assert!(opened.last_seq == Seq(1));
    assert_eq!(verify(&dir.path().join(LEDGER)).unwrap().rows, 40);

    // Two whole frames, and the start of the third.
    fs::File::options().write(true).open(dir.path().join(LEDGER)).unwrap().set_len((32 << 20) + 100).unwrap();
    let (_, opened) = open();
    assert!(opened.rows.is_empty());
    assert!(opened.torn.is_some());
}

#[test]
fn a_large_batch_that_is_cut_or_has_a_gap_at_any_byte_is_left_out_as_a_whole() {
    let (bytes, start) = with_large_batch();
    assert_eq!(open_bytes(&bytes).unwrap().rows, state_after(&[batch(1), large()]));
    for at in start + 1..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 0xff;
        for torn in [&bytes[..at], &changed] {
            let opened = open_bytes(torn).unwrap();
            assert_eq!(opened.rows, state_after(&[batch(1)]), "byte {at}");
            assert_eq!(opened.torn.unwrap().offset, start as u64);
        }
    }
}

#[test]
fn damage_in_or_before_a_synced_large_batch_is_no_torn_write() {
    let (mut bytes, start) = with_large_batch();
    bytes[start - 1] ^= 1;
    assert!(matches!(open_bytes(&bytes), Err(OpenError::Read(ReadError::Damaged { seq: Seq(1), .. }))));

    let disk = FakeDisk::default();
    let mut ledger = with_small_frames(&disk);
    append(&mut ledger, &[large()]).unwrap();
    ledger.sync().unwrap();
    let end = ledger.size() as usize;
    append(&mut ledger, &[batch(1)]).unwrap();
    for at in frame::HEADER..end {
        let mut bytes = disk.bytes(LEDGER);
        bytes[at] ^= 1;
        assert!(matches!(open_bytes(&bytes), Err(OpenError::Read(ReadError::Damaged { .. }))), "byte {at}");
    }
}

#[test]
fn exchanged_parts_of_a_batch_are_damage() {
    let (mut bytes, start) = with_large_batch();
    let length = frame::PREFIX + 120;
    bytes[start + length..start + 3 * length].rotate_left(length);
    assert!(matches!(open_bytes(&bytes), Err(OpenError::Read(ReadError::Damaged { .. }))));
}

#[test]
fn compaction_returns_to_frames_that_earlier_versions_read() {
    let disk = FakeDisk::default();
    let mut ledger = with_small_frames(&disk);
    let version = || disk.bytes(LEDGER)[frame::HEADER + frame::PREFIX];
    append(&mut ledger, &[large()]).unwrap();
    ledger.sync().unwrap();
    assert_eq!(version(), 2);
    ledger.compact().unwrap();
    assert_eq!(version(), 1);
    assert_eq!(opened(&disk).1.rows, state_after(&[large()]));
}
