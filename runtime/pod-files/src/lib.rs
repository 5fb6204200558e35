//! The rules for the files and volumes of pods, which all drivers for containers share. So data behaves the same at every provider,
//! and can move between them.
//!
//! | file | contents |
//! |---|---|
//! | `keys.rs` | the keys by which owners know the volumes of a pod |
//! | `merge.rs` | merges the changes to submitted files with those of containers |
//! | `copies.rs`, `uploads.rs` | the streams of `tombolo cp`; checks the owner's archives |
//! | `owner.rs` | the owner of new files |

pub mod copies;
pub mod keys;
pub mod merge;
mod owner;
pub mod uploads;

pub use owner::{Owner, user};
