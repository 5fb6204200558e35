//! Signed values. They keep their original bytes: readers verify these before decoding them, and never encode the value
//! again.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use kernel::{Digest, NodeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned};
use serde_bytes::{ByteBuf, Bytes};

use crate::{refusal::Refusal, wire::codec};

pub mod alike;
pub mod cheap;
mod scope;
mod signer;
mod v1;
mod verified;

pub use signer::Signer;
pub(crate) use signer::{hmac, x25519};
pub(crate) use v1::{CERTIFICATE_V1, CONTRACT_V1, ORDER_V1, PROPOSAL_V1, RESERVED_V1};
pub use verified::VerifiedCache;

/// The byte before a signature that marks the second format of a type that has had two.
const SECOND_FORMAT: u8 = 2;

/// A struct that can be signed. The tag keeps a signature over one type from being valid for another.
///
/// The struct may gain fields at its end, as if it were marked with [`growing!`](crate::growing).
pub trait Signable: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The domain separation tag, unique to this type.
    const TAG: &'static str;

    /// The format in which earlier releases signed this type, if it was a different one.
    const V1: Option<Format<Self>> = None;

    /// The most bytes of a value, including fields that this version doesn't know. By default, only the frame limits them.
    const MAX_BYTES: usize = usize::MAX;

    /// Checks sizes and obvious contradictions. A value that fails can't be opened.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the part.
    fn validate(&self) -> Result<(), Refusal> {
        Ok(())
    }
}

/// A way to sign and to decode a `T`.
#[derive(Debug)]
pub struct Format<T> {
    tag: &'static str,
    decode: fn(&[u8]) -> Option<T>,
}

/// The error for a wrong signature, or for signed bytes that are not a valid value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the signature on the {what} was not made by {by}, or the signed data is malformed")]
pub struct SignatureError {
    /// The tag of the expected type.
    pub what: &'static str,
    /// The node that should have signed.
    pub by: NodeId,
}

/// A value of type `T` with a signature over its bytes.
///
/// It opens only under the public key that the reader expects. The result of that check is cached, positive or
/// negative, so a message is verified once, on arrival, however many readers it has. Clones share the value and the
/// cache, and cost nothing.
pub struct Signed<T>(Arc<Inner<T>>);

struct Inner<T> {
    bytes: Box<[u8]>,
    signature: [u8; 64],
    /// Whether the signature travels with [`SECOND_FORMAT`].
    is_marked: bool,
    /// The decoded value, once a reader has requested it; `None` inside if the bytes are not a `T`.
    value: OnceLock<Option<Arc<T>>>,
    /// The key with which it was opened.
    opened: OnceLock<NodeId>,
    /// The first key with which it could not be opened.
    failed_for: OnceLock<Box<NodeId>>,
    /// The digest of the bytes, once it has been requested.
    digest: OnceLock<Digest>,
}

impl<T> Inner<T> {
    fn is_same(&self, other: &Self) -> bool {
        self.signature == other.signature && self.is_marked == other.is_marked && self.bytes == other.bytes
    }
}

impl<T: Signable> Signed<T> {
    /// Encodes and signs a value.
    pub fn new(value: T, signer: &Signer) -> Self {
        let bytes = codec::encode(&value).into_boxed_slice();
        let signature = signer.sign(&message(T::TAG, &bytes));
        let value = OnceLock::from(Some(Arc::new(value)));
        let opened = OnceLock::from(signer.id());
        let is_marked = T::V1.is_some();
        Self(Arc::new(Inner {
            bytes,
            signature,
            is_marked,
            value,
            opened,
            failed_for: OnceLock::new(),
            digest: OnceLock::new(),
        }))
    }

    /// Verifies the signature of `by`, then decodes and validates.
    ///
    /// # Errors
    /// When another key made the signature, or when the bytes are not a valid `T`.
    pub fn open(&self, by: &NodeId) -> Result<&T, SignatureError> {
        let bad = || SignatureError { what: T::TAG, by: *by };
        let parts = &*self.0;
        // A value that was opened in a simulation can't be opened outside of it.
        if scope::is_simulated(&parts.signature) && !scope::is_active() {
            return Err(bad());
        }
        if let Some(signer) = parts.opened.get() {
            return if signer == by { self.claimed().ok_or_else(bad) } else { Err(bad()) };
        }
        if parts.failed_for.get().is_some_and(|refused| **refused == *by) {
            return Err(bad());
        }
        let Some(value) = self.verified(by) else {
            let _ = parts.failed_for.set(Box::new(*by));
            return Err(bad());
        };
        let _ = parts.opened.set(*by);
        Ok(value)
    }

    /// Does the same as [`open`](Self::open), without a check if `cache` knows the very same value from an earlier message.
    ///
    /// # Errors
    /// Those of [`open`](Self::open).
    pub fn open_cached(&self, by: &NodeId, cache: &VerifiedCache) -> Result<&T, SignatureError> {
        if self.0.opened.get().is_none()
            && !scope::is_simulated(&self.0.signature)
            && let Some(Format { tag, .. }) = self.format()
        {
            let key = Digest::derive("verified", &[tag.as_bytes(), by.as_bytes(), &self.0.signature, &self.0.bytes]);
            if cache.has(&key) {
                let _ = self.0.opened.set(*by);
            } else {
                self.open(by)?;
                cache.add(key);
            }
        }
        self.open(by)
    }

    fn verified(&self, by: &NodeId) -> Option<&T> {
        let tag = self.format()?.tag;
        if self.0.bytes.len() > T::MAX_BYTES || !verifies(by, &message(tag, &self.0.bytes), &self.0.signature) {
            return None;
        }
        let value = self.claimed()?;
        value.validate().ok()?;
        Some(value)
    }

    /// Decodes without verifying, to find out which key to expect. Don't trust the result.
    pub fn claimed(&self) -> Option<&T> {
        self.value().map(Arc::as_ref)
    }

    /// Returns the value of [`claimed`](Self::claimed) as a shared handle, for callers that keep it.
    pub fn kept(&self) -> Option<Arc<T>> {
        self.value().cloned()
    }

    fn value(&self) -> Option<&Arc<T>> {
        self.0.value.get_or_init(|| (self.format()?.decode)(&self.0.bytes).map(Arc::new)).as_ref()
    }

    /// Returns the format that the value claims to have, if its type has that format.
    ///
    /// The mark isn't signed, but each format has a tag of its own, so a changed mark makes the signature invalid.
    fn format(&self) -> Option<Format<T>> {
        if self.0.is_marked != T::V1.is_some() {
            return T::V1;
        }
        Some(Format { tag: T::TAG, decode: |bytes| codec::decode_fields(bytes).ok() })
    }
}

impl<T> Signed<T> {
    /// Returns the digest of the signed bytes, which identifies the value.
    pub fn digest(&self) -> Digest {
        *self.0.digest.get_or_init(|| Digest::of(&self.0.bytes))
    }

    /// Returns the signed bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.0.bytes
    }
}

/// Returns whether `by` made this signature over the message, by the scheme that the signature claims.
fn verifies(by: &NodeId, message: &[u8], signature: &[u8; 64]) -> bool {
    let verifies = if scope::is_simulated(signature) { cheap::verifies } else { signer::verifies };
    verifies(by, message, signature)
}

/// Returns the message that is signed: the tag's length, the tag, the bytes.
fn message(tag: &str, bytes: &[u8]) -> Vec<u8> {
    let mut message = Vec::with_capacity(1 + tag.len() + bytes.len());
    // Tags are short constants of this crate.
    message.push(tag.len() as u8);
    message.extend_from_slice(tag.as_bytes());
    message.extend_from_slice(bytes);
    message
}

impl<T> Clone for Signed<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> PartialEq for Signed<T> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.is_same(&other.0)
    }
}

impl<T> Eq for Signed<T> {}

impl<T: fmt::Debug> fmt::Debug for Signed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.0.opened.get(), self.0.value.get()) {
            (Some(by), Some(Some(value))) => f.debug_tuple("Signed").field(by).field(value).finish(),
            _ => write!(f, "Signed(unopened {})", self.digest()),
        }
    }
}

impl<T> Serialize for Signed<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut marked = [SECOND_FORMAT; 65];
        marked[1..].copy_from_slice(&self.0.signature);
        let signature = if self.0.is_marked { &marked[..] } else { &marked[1..] };
        // Serialises whole byte strings instead of single numbers: the encoding is the same, at a tenth of the cost.
        (Bytes::new(&self.0.bytes), Bytes::new(signature)).serialize(serializer)
    }
}

impl<'de, T: Send + Sync + 'static> Deserialize<'de> for Signed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (bytes, signature) = <(ByteBuf, ByteBuf)>::deserialize(deserializer)?;
        let (is_marked, signature) = match signature.split_last_chunk() {
            Some(([], signature)) => (false, *signature),
            Some(([SECOND_FORMAT], signature)) => (true, *signature),
            _ => return Err(serde::de::Error::custom("a signature must have 64 bytes")),
        };
        let bytes = bytes.into_vec().into_boxed_slice();
        let value = OnceLock::new();
        let opened = OnceLock::new();
        let refused = OnceLock::new();
        Ok(Self(alike::signed(Arc::new(Inner {
            bytes,
            signature,
            is_marked,
            value,
            opened,
            failed_for: refused,
            digest: OnceLock::new(),
        }))))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Promise(u64);
    impl Signable for Promise {
        const TAG: &'static str = "promise";
    }
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Threat(u64);
    impl Signable for Threat {
        const TAG: &'static str = "threat";
    }

    fn travelled<T: Signable, U: Signable>(signed: &Signed<T>) -> Signed<U> {
        codec::decode(&codec::encode(signed)).unwrap()
    }

    #[test]
    fn a_signed_value_opens_under_its_signers_key_alone() {
        let alice = Signer::from_secret(&[1; 32]);
        let bob = Signer::from_secret(&[2; 32]);
        let signed = Signed::new(Promise(7), &alice);
        for signed in [signed.clone(), travelled(&signed)] {
            assert_eq!(signed.open(&alice.id()).unwrap(), &Promise(7));
            assert!(signed.open(&bob.id()).is_err());
        }
    }

    #[test]
    fn a_signature_is_invalid_for_another_type() {
        let alice = Signer::from_secret(&[1; 32]);
        let threat: Signed<Threat> = travelled(&Signed::new(Promise(7), &alice));
        assert!(threat.open(&alice.id()).is_err());
    }

    #[test]
    fn a_changed_byte_is_noticed() {
        let alice = Signer::from_secret(&[1; 32]);
        let mut signed: Signed<Promise> = travelled(&Signed::new(Promise(7), &alice));
        Arc::get_mut(&mut signed.0).unwrap().bytes[0] ^= 1;
        assert!(signed.open(&alice.id()).is_err());
    }

    #[test]
    fn a_cached_check_counts_only_for_the_same_value_and_signer() {
        let alice = Signer::from_secret(&[1; 32]);
        let bob = Signer::from_secret(&[2; 32]);
        let cache = VerifiedCache::default();
        let signed = Signed::new(Promise(7), &alice);
        let received = || travelled::<Promise, Promise>(&signed);
        assert_eq!(received().open_cached(&alice.id(), &cache).unwrap(), &Promise(7));
        assert_eq!(received().open_cached(&alice.id(), &cache).unwrap(), &Promise(7));
        assert!(received().open_cached(&bob.id(), &cache).is_err());
        let mut changed = received();
        Arc::get_mut(&mut changed.0).unwrap().bytes[0] ^= 1;
        assert!(changed.open_cached(&alice.id(), &cache).is_err());
        let other: Signed<Threat> = travelled(&signed);
        assert!(other.open_cached(&alice.id(), &cache).is_err());
    }

    #[test]
    fn a_failed_check_is_cached() {
        let alice = Signer::from_secret(&[1; 32]);
        let bob = Signer::from_secret(&[2; 32]);
        let mut signed: Signed<Promise> = travelled(&Signed::new(Promise(7), &alice));
        Arc::get_mut(&mut signed.0).unwrap().bytes[0] ^= 1;
        assert!(signed.open(&alice.id()).is_err());
        // Received bytes never change. Changing them here shows that they are not verified again.
        Arc::get_mut(&mut signed.0).unwrap().bytes[0] ^= 1;
        assert!(signed.open(&alice.id()).is_err());
        assert!(signed.clone().open(&alice.id()).is_err());
        // A failure with a wrong key doesn't prevent opening with the right one.
        let signed: Signed<Promise> = travelled(&Signed::new(Promise(7), &alice));
        assert!(signed.open(&bob.id()).is_err());
        assert!(signed.open(&bob.id()).is_err());
        assert_eq!(signed.open(&alice.id()).unwrap(), &Promise(7));
    }

    #[test]
    fn a_simulated_signature_is_valid_only_in_a_scope() {
        let alice = cheap::signer(&[1; 32]);
        let bob = cheap::signer(&[2; 32]);
        let signed = Signed::new(Promise(7), &alice);
        let travelled: Signed<Promise> = travelled(&signed);
        let both = [signed, travelled];
        let opens = |by: &Signer| both.clone().map(|signed| signed.open(&by.id()).is_ok());
        let refused = || assert_eq!(both.each_ref().map(|signed| signed.open(&alice.id()).is_ok()), [false; 2]);
        refused();
        {
            let _scope = cheap::SimulationScope::enter();
            assert_eq!(opens(&bob), [false; 2]);
            // The earlier refusals outside of the scope don't matter, and the values open in place.
            for signed in &both {
                assert_eq!(signed.open(&alice.id()).unwrap(), &Promise(7));
            }
        }
        // The values that were opened in the scope don't open outside of it.
        refused();
        assert_eq!(opens(&alice), [false; 2]);
    }

    #[test]
    fn a_simulated_signature_is_never_valid_for_a_real_key() {
        let real = Signer::from_secret(&[1; 32]);
        let cheap = cheap::signer(&[1; 32]);
        let signed: Signed<Promise> = travelled(&Signed::new(Promise(7), &cheap));
        let _scope = cheap::SimulationScope::enter();
        assert!(signed.open(&real.id()).is_err());
        assert_eq!(travelled::<_, Promise>(&Signed::new(Promise(7), &real)).open(&real.id()).unwrap(), &Promise(7));
    }

    #[test]
    fn derived_secrets_depend_on_key_purpose_and_parts() {
        for key in [Signer::from_secret, cheap::signer] {
            let alice = key(&[1; 32]);
            let bob = key(&[2; 32]);
            let secret = alice.derive("tunnel", &[b"a"]);
            assert_eq!(secret, alice.derive("tunnel", &[b"a"]));
            assert_ne!(secret, bob.derive("tunnel", &[b"a"]));
            assert_ne!(secret, alice.derive("tunnel", &[b"b"]));
            assert_ne!(secret, alice.derive("other", &[b"a"]));
            assert_ne!(alice.derive("t", &[b"ab", b"c"]), alice.derive("t", &[b"a", b"bc"]));
        }
    }

    #[test]
    fn public_keys_do_not_depend_on_the_signer() {
        for key in [Signer::from_secret, cheap::signer] {
            let alice = key(&[1; 32]);
            let bob = key(&[2; 32]);
            let secret = alice.derive("tunnel", &[b"a"]);
            assert_eq!(alice.public(&secret), bob.public(&secret));
            assert_ne!(alice.public(&secret), secret);
            assert_ne!(alice.public(&secret), alice.public(&[7; 32]));
        }
    }
}
