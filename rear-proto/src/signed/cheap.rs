//! A signature scheme without security, for simulations of many nodes, where elliptic curves would take most of the
//! time.
//!
//! Anybody can forge these signatures, so they must never be valid outside of a simulation. Three measures ensure that:
//! - These signatures end in a mark that no ed25519 signature can have.
//! - They verify only on a thread that holds a [`SimulationScope`], which no daemon enters (`kernel/tests/architecture.rs` checks the
//!   sources).
//! - They verify only for ids that are not points of the curve, so nobody can forge signatures of daemons even in a
//!   simulation.

use std::{cell::RefCell, collections::BTreeSet, hash::Hasher as _, marker::PhantomData};

use ed25519_dalek::VerifyingKey;
use kernel::NodeId;
use siphasher::sip128::{Hasher128 as _, SipHasher13};

use super::{
    alike,
    scope::{self, MARK, is_active},
    signer::{Scheme, Signer},
};

thread_local! {
    /// Ids that are known not to be points of the curve. That check costs more than everything else here.
    static OFF_CURVE: RefCell<BTreeSet<NodeId>> = const { RefCell::new(BTreeSet::new()) };
}

/// While a thread holds a scope, signatures of this scheme verify on that thread. Scopes can be nested.
#[derive(Debug)]
#[must_use = "the scope ends when this is dropped"]
pub struct SimulationScope {
    /// Keeps the scope on its thread.
    not_send: PhantomData<*const ()>,
}

impl SimulationScope {
    /// Enters a scope.
    pub fn enter() -> Self {
        scope::enter();
        Self { not_send: PhantomData }
    }
}

impl Drop for SimulationScope {
    fn drop(&mut self) {
        if scope::leave() {
            OFF_CURVE.take();
            alike::clear();
        }
    }
}

/// Creates a signer of this scheme from 32 bytes.
pub fn signer(secret: &[u8; 32]) -> Signer {
    // About half of all strings of 32 bytes are not points of the curve.
    let mut counter = 0;
    let id = loop {
        let id = NodeId(hash(&[b"id", &u64::to_le_bytes(counter), secret]));
        if is_off_curve(&id) {
            break id;
        }
        counter += 1;
    };
    Signer::of(SimulatedKey { secret: *secret, id })
}

/// Returns whether a signature over a message is valid for an id on this thread.
pub(super) fn verifies(by: &NodeId, message: &[u8], signature: &[u8; 64]) -> bool {
    is_active() && *signature == sign(by, message) && is_known_off_curve(by)
}

fn is_known_off_curve(id: &NodeId) -> bool {
    OFF_CURVE.with_borrow_mut(|known| known.contains(id) || (is_off_curve(id) && known.insert(*id)))
}

fn is_off_curve(id: &NodeId) -> bool {
    VerifyingKey::from_bytes(&id.0).is_err()
}

fn sign(id: &NodeId, message: &[u8]) -> [u8; 64] {
    let mut hasher = SipHasher13::new();
    hasher.write(&id.0);
    hasher.write(message);
    let mut signature = [0; 64];
    let (hash, mark) = signature.split_at_mut(16);
    hash.copy_from_slice(&hasher.finish128().as_bytes());
    mark.copy_from_slice(MARK);
    signature
}

/// A secret key of this scheme.
struct SimulatedKey {
    secret: [u8; 32],
    id: NodeId,
}

impl Scheme for SimulatedKey {
    fn id(&self) -> NodeId {
        self.id
    }

    fn sign(&self, message: &[u8]) -> [u8; 64] {
        sign(&self.id, message)
    }

    fn derive(&self, purpose: &str, parts: &[&[u8]]) -> [u8; 32] {
        let mut all: Vec<&[u8]> = vec![b"derive", &self.secret, purpose.as_bytes()];
        all.extend_from_slice(parts);
        hash(&all)
    }

    fn public(&self, secret: &[u8; 32]) -> [u8; 32] {
        hash(&[b"public", secret])
    }
}

/// Hashes the parts, each preceded by its length.
fn hash(parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = [0; 32];
    for (key, half) in [0, 1].into_iter().zip(hash.as_chunks_mut::<16>().0) {
        let mut hasher = SipHasher13::new_with_keys(key, 0);
        for part in parts {
            hasher.write(&(part.len() as u64).to_le_bytes());
            hasher.write(part);
        }
        half.copy_from_slice(&hasher.finish128().as_bytes());
    }
    hash
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::signed::{scope::is_simulated, verifies};

    proptest! {
        #[test]
        fn ids_are_no_points_and_depend_on_the_secret(secret: [u8; 32], other: [u8; 32]) {
            let id = signer(&secret).id();
            prop_assert!(VerifyingKey::from_bytes(&id.0).is_err());
            prop_assert_eq!(id, signer(&secret).id());
            prop_assert_eq!(id == signer(&other).id(), secret == other);
        }

        #[test]
        fn no_signature_of_ed25519_claims_to_be_cheap(secret: [u8; 32], message: Vec<u8>) {
            let signature = Signer::from_secret(&secret).sign(&message);
            prop_assert!(!is_simulated(&signature));
            prop_assert!(signature[63] < 32);
        }
    }

    #[test]
    fn a_signature_verifies_in_a_scope_alone() {
        let alice = signer(&[1; 32]);
        let signature = alice.sign(b"hello");
        let verified = || verifies(&alice.id(), b"hello", &signature);
        assert!(!verified());
        {
            let _outer = SimulationScope::enter();
            assert!(verified());
            drop(SimulationScope::enter());
            assert!(verified(), "the outer scope must still be active");
            assert!(!verifies(&alice.id(), b"hallo", &signature));
            assert!(!verifies(&signer(&[2; 32]).id(), b"hello", &signature));
        }
        assert!(!verified());
        assert!(OFF_CURVE.with_borrow(BTreeSet::is_empty), "the cache must be empty after the scope has ended");
    }

    #[test]
    fn a_scope_applies_only_to_its_thread() {
        let alice = signer(&[1; 32]);
        let signature = alice.sign(b"hello");
        let _scope = SimulationScope::enter();
        let elsewhere = std::thread::spawn({
            let id = alice.id();
            move || verifies(&id, b"hello", &signature)
        });
        assert!(verifies(&alice.id(), b"hello", &signature));
        assert!(!elsewhere.join().unwrap_or(true));
    }

    #[test]
    fn simulated_signatures_are_invalid_for_real_keys() {
        let real = Signer::from_secret(&[1; 32]);
        let forged = sign(&real.id(), b"hello");
        let _scope = SimulationScope::enter();
        assert!(is_simulated(&forged));
        assert!(!verifies(&real.id(), b"hello", &forged));
        // The result is the same when the check is repeated, and a real signature is still valid.
        assert!(!verifies(&real.id(), b"hello", &forged));
        assert!(verifies(&real.id(), b"hello", &real.sign(b"hello")));
    }

    #[test]
    fn known_ids_are_not_checked_against_the_curve_again() {
        let alice = signer(&[1; 32]);
        let _scope = SimulationScope::enter();
        assert!(verifies(&alice.id(), b"one", &alice.sign(b"one")));
        assert!(OFF_CURVE.with_borrow(|known| known.contains(&alice.id())));
        // A forged signature is refused before its id is checked, so ids of strangers can't fill the memory.
        let other = NodeId([9; 32]);
        assert!(!verifies(&other, b"two", &alice.sign(b"two")));
        assert!(OFF_CURVE.with_borrow(|known| known.len() == 1));
    }
}
