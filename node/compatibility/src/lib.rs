//! Compiles only while programs written for any release still compile.
//!
//! If your change causes an error here, undo the break, and don't edit the test. README.md explains the promise.

#[cfg(test)]
mod macros;
mod support;
#[rustfmt::skip]
mod v0_3;
#[rustfmt::skip]
mod v0_4;
