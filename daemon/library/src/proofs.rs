//! Hashes blobs for the proofs that a node has them.
//!
//! Other nodes choose the blobs, which can have many GB. So few threads hash, all proofs alternate piece by piece, and a proof ends
//! when nobody waits for it any more.

use std::{
    collections::BTreeSet,
    io::{self, Read},
    sync::Arc,
};

use kernel::{Digest, Key};
use rear_proto::library::proof_start;
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;

/// Bytes that are read at once.
const BLOCK: usize = 1 << 20;
/// Blocks that a proof hashes in one turn: some hundredths of a second.
const BLOCKS_PER_TURN: usize = 8;

/// Entries in each half of [`Holders`]: enough for dozens of the largest inputs.
const MAX_HOLDERS: usize = 16_384;

/// The borrowers that have lately sent a blob, or proved that they have it. They needn't do so again.
#[derive(Default)]
pub(super) struct Holders {
    recent: BTreeSet<(Key, Digest)>,
    older: BTreeSet<(Key, Digest)>,
}

impl Holders {
    pub(super) fn contains(&self, entry: &(Key, Digest)) -> bool {
        self.recent.contains(entry) || self.older.contains(entry)
    }

    pub(super) fn insert(&mut self, entry: (Key, Digest)) {
        if self.recent.len() >= MAX_HOLDERS {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(entry);
    }
}

/// The threads for proofs.
pub(super) struct Prover(Arc<Semaphore>);

impl Default for Prover {
    /// Uses half of the cores.
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from).div_ceil(2))))
    }
}

impl Prover {
    /// Returns the proof for a blob's content.
    pub(super) async fn prove(&self, nonce: &[u8; 32], blob: impl Read + Send + 'static) -> io::Result<Digest> {
        let mut state = (Sha256::new_with_prefix(proof_start(nonce)), blob);
        loop {
            let turn = Arc::clone(&self.0).acquire_owned().await.map_err(io::Error::other)?;
            let hashing = move || {
                let _turn = turn;
                hash_piece(&mut state.0, &mut state.1).map(|has_ended| (state, has_ended))
            };
            let has_ended;
            (state, has_ended) = tokio::task::spawn_blocking(hashing).await.map_err(io::Error::other)??;
            if has_ended {
                return Ok(Digest(state.0.finalize().into()));
            }
        }
    }
}

/// Returns whether the blob has ended.
fn hash_piece(hash: &mut Sha256, blob: &mut impl Read) -> io::Result<bool> {
    let mut block = vec![0; BLOCK];
    for _ in 0..BLOCKS_PER_TURN {
        match blob.read(&mut block)? {
            0 => return Ok(true),
            length => hash.update(&block[..length]),
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_endless_proof_delays_no_other_and_ends_with_its_caller() {
        let prover = Prover(Arc::new(Semaphore::new(1)));
        let nonce = [7; 32];
        let blob = vec![1; BLOCK * BLOCKS_PER_TURN + 1];
        let expected = Digest::of(&[&proof_start(&nonce)[..], &blob].concat());
        tokio::select! {
            biased;
            _ = prover.prove(&nonce, io::repeat(0)) => panic!("the endless blob has ended"),
            proof = prover.prove(&nonce, io::Cursor::new(blob)) => assert_eq!(proof.unwrap(), expected),
        }
        // The runtime would wait here for a thread that hashes on.
        assert!(prover.0.acquire().await.is_ok());
    }
}
