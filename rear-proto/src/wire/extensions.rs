//! The extensions of a message as they are sent. [`crate::extensions`] gives them names and types.

use std::collections::BTreeMap;

/// Fields at the end of every message that later versions add, by number. Readers ignore unknown ones.
pub type Extensions = BTreeMap<u16, Vec<u8>>;
