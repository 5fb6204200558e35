//! Deduplicates equal data of the many nodes in a simulation: signed values, and lists such as the addresses of nodes.
//!
//! In a simulation, a thousand nodes in one process read the same certificate a thousand times. A daemon has only one
//! node, so nothing is shared there. Sharing works only on a thread that holds a [scope](super::cheap::SimulationScope), and
//! among signed values only for cheaply signed ones. It ends with the scope. Callers can't observe whether two handles
//! share their data.

use std::{
    any::{Any, TypeId},
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
};

use super::{Inner, scope};

/// A table is cleaned of unused entries once it has this many more than twice the number left by the last clean-up.
const SLACK: usize = 4096;

/// The key of a cheaply signed value: the part of its signature before the mark. Values with the same key are told
/// apart by their bytes.
type Name = [u8; 16];

thread_local! {
    static SIGNED: RefCell<SignedCopies> = const { RefCell::new(SignedCopies { by_name: BTreeMap::new(), sweep: SLACK }) };
    static LISTS: RefCell<Lists<Vec<String>>> = const { RefCell::new(Lists { known: BTreeSet::new(), last_count: 0 }) };
    /// The known slices, by the type `T` of their items; each box holds a `Lists<[T]>`.
    static SLICES: RefCell<BTreeMap<TypeId, Box<dyn Any>>> = const { RefCell::new(BTreeMap::new()) };
}

struct Lists<T: ?Sized> {
    known: BTreeSet<Arc<T>>,
    /// How many entries the last clean-up left.
    last_count: usize,
}

impl<T: ?Sized> Default for Lists<T> {
    fn default() -> Self {
        Self { known: BTreeSet::new(), last_count: 0 }
    }
}

impl<T: Ord + ?Sized> Lists<T> {
    fn shared(&mut self, list: &T, make: impl FnOnce() -> Arc<T>) -> Arc<T> {
        if let Some(known) = self.known.get(list) {
            return Arc::clone(known);
        }
        if self.known.len() >= 2 * self.last_count + SLACK {
            self.known.retain(|list| Arc::strong_count(list) > 1);
            self.last_count = self.known.len();
        }
        let list = make();
        self.known.insert(Arc::clone(&list));
        list
    }

    fn clear(&mut self) {
        (self.known, self.last_count) = (BTreeSet::new(), 0);
    }
}

struct SignedCopies {
    by_name: BTreeMap<Name, Weak<dyn Any + Send + Sync>>,
    /// The number of entries at which the next clean-up is due.
    sweep: usize,
}

/// Returns the existing copy of this value, if there is one.
pub(super) fn signed<T: Send + Sync + 'static>(fresh: Arc<Inner<T>>) -> Arc<Inner<T>> {
    let Some(name) = fresh.signature.first_chunk::<16>().copied() else { return fresh };
    if !scope::is_simulated(&fresh.signature) || !scope::is_active() {
        return fresh;
    }
    SIGNED.with_borrow_mut(|copies| {
        let known =
            copies.by_name.get(&name).and_then(Weak::upgrade).and_then(|known| known.downcast::<Inner<T>>().ok());
        if let Some(known) = known.filter(|known| known.is_same(&fresh)) {
            return known;
        }
        if copies.by_name.len() >= copies.sweep {
            copies.by_name.retain(|_, copy| copy.strong_count() > 0);
            copies.sweep = 2 * copies.by_name.len() + SLACK;
        }
        let copy: Arc<dyn Any + Send + Sync> = Arc::<Inner<T>>::clone(&fresh);
        copies.by_name.insert(name, Arc::downgrade(&copy));
        fresh
    })
}

/// Creates a shared list, such as a node's addresses, that callers can pass around without copying. In a simulation,
/// equal lists share one copy.
pub fn list(words: Vec<String>) -> Arc<Vec<String>> {
    if !scope::is_active() {
        return Arc::new(words);
    }
    let tight = || Arc::new(words.iter().map(|word| word.as_str().to_owned()).collect());
    LISTS.with_borrow_mut(|lists| lists.shared(&words, tight))
}

/// Creates a shared slice in the same way, such as the partners of a domain.
pub fn slice<T: Ord + Clone + 'static>(items: Vec<T>) -> Arc<[T]> {
    if !scope::is_active() {
        return items.into();
    }
    SLICES.with_borrow_mut(|slices| {
        let lists = slices.entry(TypeId::of::<T>()).or_insert_with(|| Box::new(Lists::<[T]>::default()));
        match lists.downcast_mut::<Lists<[T]>>() {
            Some(lists) => lists.shared(&items, || items.as_slice().into()),
            None => items.into(),
        }
    })
}

/// Forgets all copies.
pub(super) fn clear() {
    SIGNED.with_borrow_mut(|copies| (copies.by_name, copies.sweep) = (BTreeMap::new(), SLACK));
    LISTS.with_borrow_mut(Lists::clear);
    SLICES.with_borrow_mut(BTreeMap::clear);
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::{
        signed::{Signable, Signed, Signer, cheap},
        wire::codec,
    };

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Promise(u64);
    impl Signable for Promise {
        const TAG: &'static str = "promise";
    }

    fn read_twice(signed: &Signed<Promise>) -> [Signed<Promise>; 2] {
        let bytes = codec::encode(signed);
        [codec::decode(&bytes).unwrap(), codec::decode(&bytes).unwrap()]
    }

    fn is_one([a, b]: &[Signed<Promise>; 2]) -> bool {
        Arc::ptr_eq(&a.0, &b.0)
    }

    #[test]
    fn equal_signed_values_share_a_copy_in_a_scope() {
        let signed = Signed::new(Promise(7), &cheap::signer(&[1; 32]));
        assert!(!is_one(&read_twice(&signed)));
        let scope = cheap::SimulationScope::enter();
        let kept = read_twice(&signed);
        assert!(is_one(&kept));
        assert_ne!(kept[0], read_twice(&Signed::new(Promise(8), &cheap::signer(&[1; 32])))[0]);
        drop(scope);
        assert!(!is_one(&read_twice(&signed)), "copies must not be shared after the scope has ended");
        assert!(SIGNED.with_borrow(|copies| copies.by_name.is_empty()));
    }

    #[test]
    fn ed25519_signatures_are_never_shared() {
        let signed = Signed::new(Promise(7), &Signer::from_secret(&[1; 32]));
        let _scope = cheap::SimulationScope::enter();
        assert!(!is_one(&read_twice(&signed)));
    }

    #[test]
    fn other_bytes_under_the_same_signature_are_another() {
        let _scope = cheap::SimulationScope::enter();
        let signer = cheap::signer(&[1; 32]);
        let [kept, _] = read_twice(&Signed::new(Promise(7), &signer));
        let mut forged = codec::encode(&Signed::new(Promise(9), &signer));
        let signature = kept.0.signature;
        let at = forged.len() - signature.len();
        forged[at..].copy_from_slice(&signature);
        let forged: Signed<Promise> = codec::decode(&forged).unwrap();
        assert!(kept.open(&signer.id()).is_ok());
        assert!(forged.open(&signer.id()).is_err());
    }

    #[test]
    fn unused_copies_are_removed() {
        let _scope = cheap::SimulationScope::enter();
        let signer = cheap::signer(&[1; 32]);
        for n in 0..3 * SLACK as u64 {
            drop(read_twice(&Signed::new(Promise(n), &signer)));
        }
        assert!(SIGNED.with_borrow(|copies| copies.by_name.len()) <= SLACK);
    }

    #[test]
    fn equal_lists_share_a_copy_in_a_scope() {
        let one = || list(vec!["a".to_owned(), "b".to_owned()]);
        assert!(!Arc::ptr_eq(&one(), &one()));
        let _scope = cheap::SimulationScope::enter();
        assert!(Arc::ptr_eq(&one(), &one()));
        assert!(*one() != *list(vec!["a".to_owned()]));
    }
}
