//! Connections with partners that use HTTP.
//!
//! | file | purpose |
//! |---|---|
//! | `tls.rs`, `connect.rs` | mutual TLS for incoming calls; for outgoing ones |
//! | `identity.rs` | the gateway's own certificate |
//! | `recognition.rs`, `renewal.rs` | the partner of a certificate; the proof that a new certificate renews a known one |
//! | `client.rs` | the connection to a partner's gateway |
//! | `calls.rs`, `changes.rs` | contents of the interconnect's calls; a library's changes as JSON |
//! | `address.rs` | addresses of gateways |

pub mod address;
pub mod calls;
pub mod changes;
pub mod client;
pub mod connect;
mod identity;
mod recognition;
pub mod renewal;
pub mod tls;
