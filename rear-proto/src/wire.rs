//! The encoding of values, and limits on their size.

pub mod codec;
pub mod frame;
