//! The connections of pods with other workloads and with this node.
//!
//! | file | contents |
//! |---|---|
//! | `names.rs`, `name_service.rs`, `service_slots.rs` | the names of other workloads as Services; one of these Services; their number |
//! | `name_server.rs`, `docker_resolver.rs` | the name server of a pod; Docker's address for it |
//! | `neighbours.rs` | the pods that it reaches on all ports |
//! | `connections.rs` | connections between pods and this node |
//! | `node_endpoint.rs`, `endpoint_slices.rs` | the address at which pods reach this node; leads Services there |
//! | `relay.rs`, `relay_pod.rs` | connections through a pod of this program, for a node outside the cluster; that pod |
//! | `public_addresses.rs` | the addresses at which this node is reachable from outside the cluster |
//! | `isolation.rs` | tests whether the cluster isolates the pods of contracts |

mod connections;
pub(crate) mod docker_resolver;
pub(crate) mod endpoint_slices;
pub(crate) mod isolation;
mod name_server;
pub(crate) mod name_service;
pub(crate) mod names;
pub(crate) mod neighbours;
pub(crate) mod node_endpoint;
pub(crate) mod public_addresses;
pub(crate) mod relay;
pub(crate) mod relay_pod;
pub(crate) mod service_slots;
