//! The daemon's side of a pod's connections to other workloads and to hosts. The pod's side is in [`namespace`](crate::namespace).
//!
//! | file | contents |
//! |---|---|
//! | `names.rs` | the names that a pod can open, and the connections to them |
//! | `handshakes.rs` | lets such a connection succeed only if its target accepts it |
//! | `more_ports.rs` | UDP to these names, and connections to any of their ports |
//! | `neighbours.rs` | direct routes to the pods of the same intent |
//! | `survivors.rs` | the connections of pods from before a restart of the node |

pub(crate) mod handshakes;
mod more_ports;
pub(crate) mod names;
pub(crate) mod neighbours;
pub(crate) mod survivors;
