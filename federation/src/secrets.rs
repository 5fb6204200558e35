//! Secrets that this node has issued, each with a record of what it grants.
//!
//! Only their digests are stored, so nobody can join with the contents of the ledger.

use std::collections::BTreeMap;

use kernel::Digest;

/// Stands for "no token": a member sends it to renew its certificate.
pub(crate) const NO_SECRET: [u8; 16] = [0; 16];

/// Records by the digests of their secrets.
#[derive(Debug)]
pub(crate) struct Secrets<R>(pub(crate) BTreeMap<Digest, R>);

impl<R> Secrets<R> {
    pub(crate) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(crate) fn put(&mut self, digest: Digest, record: R) {
        self.0.insert(digest, record);
    }

    pub(crate) fn remove(&mut self, digest: &Digest) -> bool {
        self.0.remove(digest).is_some()
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the record that a secret belongs to. Compares all digests in full, so that the response time reveals
    /// nothing about partial matches.
    pub(crate) fn find_by_secret(&self, secret: &[u8; 16]) -> Option<(&Digest, &R)> {
        let wanted = Digest::of(secret);
        let mut found = None;
        for (digest, record) in &self.0 {
            if constant_time_eq(digest, &wanted) {
                found = Some((digest, record));
            }
        }
        found
    }
}

/// Compares two digests in constant time.
fn constant_time_eq(a: &Digest, b: &Digest) -> bool {
    let difference = a.0.iter().zip(b.0).fold(0, |difference, (a, b)| std::hint::black_box(difference | (a ^ b)));
    difference == 0
}
