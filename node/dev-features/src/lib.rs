//! Makes `cargo run`, `cargo test --workspace` and `simulations/stack` share one build of their dependencies.
//!
//! Cargo compiles a crate, and everything that depends on it, once for each set of features. This crate has no code:
//! its manifest turns on every feature that only some of those builds need, and it is a default member of the
//! workspace. The programs don't depend on it, so `cargo install` and the packages leave these features out.
//!
//! `cargo test -p CRATE -p dev-features` tests one crate with the same build; `.ci/cargo` adds the second option itself.
//!
//! `kernel/tests/build.rs` names any feature that is missing here.
