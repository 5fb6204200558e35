//! Messages and streams between this node and others, and their ends on this machine.
//!
//! | file | purpose |
//! |---|---|
//! | `net.rs` | messages to and from other nodes |
//! | `tunnel.rs` | the encrypted channels of contracts |
//! | `backends.rs` | leads to the driver of a workload on this node, or to a service that it has sold |
//! | `expose.rs` | local ports of workloads |
//! | `services.rs` | connects workloads to the services of their intent |
//! | `accounts.rs` | accounts at offered services, for sellers, buyers and workloads |
//! | `modules.rs`, `bundles.rs` | store Wasm components, and the contents of ConfigMaps and Secrets, for the tunnel |

pub mod accounts;
pub mod backends;
pub mod bundles;
pub mod expose;
pub mod modules;
pub mod net;
pub mod services;
pub mod tunnel;
