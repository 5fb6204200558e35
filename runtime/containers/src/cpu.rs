//! The processor time that containers get.
//!
//! | file | contents |
//! |---|---|
//! | `limit.rs`, `throttling.rs` | the limit on a container's processor time; changes it while the container runs |
//! | `bursting.rs` | divides spare CPU among burstable containers |
//! | `priority.rs`, `weights.rs` | when a guest yields to other programs; the settings for that |

pub(crate) mod bursting;
pub(crate) mod limit;
pub(crate) mod priority;
mod throttling;
pub(crate) mod weights;
