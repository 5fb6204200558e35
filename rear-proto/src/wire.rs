//! The encoding of values, and limits on their size.

pub mod codec;
pub(crate) mod extensions;
pub mod frame;
