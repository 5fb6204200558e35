//! Persistent volumes that behave as they do with Docker.
//!
//! | file | contents |
//! |---|---|
//! | `claims.rs` | the claims that hold them |
//! | `layout.rs` | decides which claim and folder each volume of a pod gets |
//! | `first_files.rs` | the init containers that fill volumes |
//! | `report.rs`, `measuring.rs` | what the owner learns about volumes; how full they are |
//! | `growth.rs` | makes a claim larger |
//! | `session.rs`, `changes.rs` | the owner's stream to the volumes; creates and deletes volumes for it |
//! | `deleted.rs`, `ending.rs` | the volumes that their owner has deleted; the claims of a workload that has stopped |
//! | `helper.rs`, `quota.rs` | a pod of this program that mounts claims; room for it, and for claims, in a namespace |
//! | `locks.rs` | keeps the users of a workload's claims apart |
//! | `abilities.rs` | what the cluster's storage classes and policies permit |
//! | `inside.rs`, `inside/` | what this program does in those pods, and in the borrower's containers |

pub(crate) mod abilities;
mod changes;
pub(crate) mod claims;
mod deleted;
mod ending;
pub(crate) mod first_files;
pub(crate) mod growth;
pub(crate) mod helper;
pub(crate) mod inside;
pub(crate) mod layout;
pub(crate) mod locks;
pub(crate) mod measuring;
pub(crate) mod quota;
pub(crate) mod report;
pub(crate) mod session;
