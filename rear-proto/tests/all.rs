//! Tests of messages and records, in one program, so that they are linked only once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod border;
mod capacity;
mod decoding;
mod digests;
mod samples;
mod signed_formats;
mod untrusted;
mod verification;
