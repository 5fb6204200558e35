//! Secrets that this node has issued, each with a record of what it grants.
//!
//! Only their digests are stored, so nobody can join with the contents of the ledger.

use std::collections::BTreeMap;

use kernel::Digest;

/// Stands for "no token": a member sends it to renew its certificate.
pub(crate) const NO_SECRET: [u8; 16] = [0; 16];

/// Records by the digests of their secrets.
#[derive(Debug)]
pub(crate) struct Secrets<R> {
    by_digest: BTreeMap<Digest, R>,
}

impl<R> Secrets<R> {
    pub(crate) const fn new() -> Self {
        Self { by_digest: BTreeMap::new() }
    }

    pub(crate) fn put(&mut self, digest: Digest, record: R) {
        self.by_digest.insert(digest, record);
    }

    pub(crate) fn get_mut(&mut self, digest: &Digest) -> Option<&mut R> {
        self.by_digest.get_mut(digest)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Digest, &R)> {
        self.by_digest.iter()
    }

    /// Removes a record. Returns whether it existed.
    pub(crate) fn remove(&mut self, digest: &Digest) -> bool {
        self.by_digest.remove(digest).is_some()
    }

    pub(crate) fn count(&self) -> usize {
        self.by_digest.len()
    }

    /// Returns the record that a secret belongs to. Compares all digests in full, so that the response time reveals
    /// nothing about partial matches.
    pub(crate) fn find_by_secret(&self, secret: &[u8; 16]) -> Option<(&Digest, &R)> {
        let wanted = Digest::of(secret);
        let mut found = None;
        for (digest, record) in &self.by_digest {
            if constant_time_eq(digest, &wanted) {
                found = Some((digest, record));
            }
        }
        found
    }
}

/// Compares two digests in constant time.
fn constant_time_eq(one: &Digest, other: &Digest) -> bool {
    let mut difference = 0;
    for (one_byte, other_byte) in one.0.iter().zip(other.0) {
        // `black_box` keeps the compiler from leaving the loop at the first difference.
        difference = std::hint::black_box(difference | (one_byte ^ other_byte));
    }
    difference == 0
}
