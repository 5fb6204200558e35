//! The owner's access to the volumes of a pod, whether that runs or not.
//!
//! | file | contents |
//! |---|---|
//! | `session.rs` | responds to the requests of one stream |
//! | `helper.rs` | the container that reads and writes the files |
//! | `changes.rs` | creates and deletes volumes |
//! | `pause.rs` | pauses a pod for a consistent copy |
//! | `guard.rs` | ends that pause if the node is killed |

mod changes;
pub(crate) mod guard;
mod helper;
mod pause;
mod session;

pub(crate) use self::session::Session;
