//! Bundles: the values that pods refer to by number.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::refusal::{Code, Refusal};

/// The values that a pod refers to by number: contents of ConfigMaps and Secrets, and credentials for registries.
///
/// It travels and is stored apart from its pod, so that no ledger, log or table contains the values. It starts with random
/// bytes, so that its digest reveals nothing about them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bundle {
    random: [u8; 32],
    /// The values.
    pub values: Vec<serde_bytes::ByteBuf>,
    /// When mounted files were last modified, in nanoseconds since 1970, by their values and their [paths in a
    /// container](super::Mount::path_of). They aren't in the pod, since touching a file must not replace a container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub times: BTreeMap<(u32, String), u64>,
}

impl std::fmt::Debug for Bundle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Bundle of {} values", self.values.len())
    }
}

/// The first bytes of an encoded bundle, which tell it from a WebAssembly component.
const BUNDLE_MAGIC: &[u8] = b"\0tombolo bundle 1";
/// The most bytes of an encoded bundle.
pub const MAX_BUNDLE: usize = 8 << 20;

impl Bundle {
    /// Creates a bundle; `random` must be secret random bytes.
    pub fn new(random: [u8; 32], values: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let values = values.into_iter().map(serde_bytes::ByteBuf::from).collect();
        Self { random, values, times: BTreeMap::new() }
    }

    /// Returns whether these bytes are meant to be a bundle.
    pub fn is_bundle(bytes: &[u8]) -> bool {
        bytes.starts_with(BUNDLE_MAGIC)
    }

    /// Encodes the bundle. Its digest is that of these bytes.
    pub fn encode(&self) -> Vec<u8> {
        [BUNDLE_MAGIC, &crate::wire::codec::encode(self)].concat()
    }

    /// Decodes a bundle.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`.
    pub fn decode(bytes: &[u8]) -> Result<Self, Refusal> {
        if bytes.len() > MAX_BUNDLE {
            let text = format!("the contents of the ConfigMaps and Secrets exceed {MAX_BUNDLE} bytes");
            return Err(Refusal::new(Code::TooLarge, text));
        }
        let malformed = || Refusal::new(Code::Malformed, "the data is not a valid bundle of ConfigMaps and Secrets");
        let body = bytes.strip_prefix(BUNDLE_MAGIC).ok_or_else(malformed)?;
        crate::wire::codec::decode_fields(body).map_err(|_| malformed())
    }

    /// Returns whether a newer bundle has the same values for the same files. Their times may differ or be missing here.
    pub fn is_equivalent_to(&self, newer: &Self) -> bool {
        self.values == newer.values && (self.times.is_empty() || self.times.keys().eq(newer.times.keys()))
    }

    /// Returns a value by its number.
    pub fn get(&self, number: u32) -> Option<&[u8]> {
        Some(self.values.get(usize::try_from(number).ok()?)?.as_slice())
    }
}
