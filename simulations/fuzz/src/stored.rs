//! Files that a node finds on its disk.

use std::{fs, path::Path};

use ledger::{LEDGER, Ledger, Options, row::Row, row::Table, row::Tables, verify};
use sha2::{Digest, Sha256};

/// A ledger of any frames, and a valid one with any damage.
///
/// The first byte chooses. In the first case, each frame gets a correct checksum and continues the chain, since the
/// parser would see nothing of it otherwise.
pub(crate) fn ledger(bytes: &[u8]) {
    let Some((first, rest)) = bytes.split_first() else { return };
    #[allow(clippy::expect_used, reason = "a check without a folder for its files checks nothing")]
    let folder = tempfile::tempdir().expect("the check needs a temporary folder");
    if first % 2 == 0 { any_frames(folder.path(), rest) } else { damaged(folder.path(), rest) }
}

/// Opens a ledger if possible, and returns its rows.
fn open(folder: &Path) -> Option<Tables> {
    Ledger::open(folder, Options::default()).ok().map(|(_, opened)| opened.rows)
}

fn write(folder: &Path, bytes: &[u8]) {
    #[allow(clippy::expect_used, reason = "a check without its file checks nothing")]
    fs::write(folder.join(LEDGER), bytes).expect("the check needs its file");
}

fn any_frames(folder: &Path, rest: &[u8]) {
    open(folder);
    let mut file = fs::read(folder.join(LEDGER)).unwrap_or_default();
    let mut previous = [0; 32];
    for (number, rows) in (1u64..).zip(rest.split(|byte| *byte == b'|')) {
        let [count, rows @ ..] = rows else { break };
        let mut body = vec![1, 0];
        body.extend_from_slice(&number.to_le_bytes());
        body.extend_from_slice(&(number - 1).to_le_bytes());
        body.extend_from_slice(&previous);
        body.extend_from_slice(&u32::from(*count).to_le_bytes());
        body.extend_from_slice(rows);
        previous = Sha256::digest(&body).into();
        // An input has far less than 4 GiB.
        let length = (body.len() as u32).to_le_bytes();
        file.extend_from_slice(&length);
        file.extend_from_slice(&crc32fast::hash(&[&length[..], &body].concat()).to_le_bytes());
        file.extend_from_slice(&body);
    }
    write(folder, &file);
    let is_valid = verify(&folder.join(LEDGER)).is_ok_and(|report| report.ok);
    let rows = open(folder);
    assert_eq!(rows.is_some(), is_valid, "opening and verifying disagree");
    assert_eq!(open(folder), rows, "the ledger has other rows when it is opened again");
}

/// Damages a ledger of three batches: each three bytes are a position and a value.
fn damaged(folder: &Path, rest: &[u8]) {
    let mut states = vec![Tables::default()];
    if let Ok((mut ledger, _)) = Ledger::open(folder, Options::default()) {
        for number in 1..4u8 {
            let batch = [Row::put(Table(number % 2), [number], [number; 9]), Row::removed(Table(0), [number - 1])];
            let is_written = ledger.append([&batch[..]]).is_ok() && ledger.sync().is_ok();
            assert!(is_written, "the check needs its file");
            let mut state = states.last().cloned().unwrap_or_default();
            state.extend(batch);
            states.push(state);
        }
    }
    let mut file = fs::read(folder.join(LEDGER)).unwrap_or_default();
    for change in rest.as_chunks::<3>().0.iter().take(16) {
        let at = usize::from(u16::from_le_bytes([change[0], change[1]]));
        match file.len() {
            0 => {}
            // Positions behind the end cut the file.
            length if at >= 4 * length => file.truncate(at % length),
            length => file[at % length] ^= change[2],
        }
    }
    write(folder, &file);
    let _ = verify(&folder.join(LEDGER));
    if let Some(rows) = open(folder) {
        assert!(states.contains(&rows), "a damaged ledger opens with rows that were never its state");
    }
}
