//! The GPUs of containers.
//!
//! | file | contents |
//! |---|---|
//! | `checks.rs` | the GPUs that the engine can give, now and after each later check |
//! | `assignment.rs` | gives each pod its GPUs among those of its contract |

pub(crate) mod assignment;
pub(crate) mod checks;
