//! All tests that read the project's files. They belong to its smallest crate, so that `.ci/check` runs them in seconds.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod architecture;
mod build;
mod links;
mod skipping;
mod sources;
mod wording;
