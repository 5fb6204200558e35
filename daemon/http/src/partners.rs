//! Connections with partners that use HTTP.
//!
//! | file | purpose |
//! |---|---|
//! | `tls.rs` | mutual TLS for incoming and outgoing calls |
//! | `identity.rs` | the gateway's own certificate |
//! | `recognition.rs`, `renewal.rs` | the partner of a certificate; the proof that a new certificate renews a known one |
//! | `client.rs` | the connection to a partner's gateway |
//! | `calls.rs`, `changes.rs` | contents of the interconnect's calls; a library's changes as JSON |
//! | `address.rs` | addresses of gateways |

pub mod address;
pub mod calls;
pub mod changes;
pub mod client;
mod identity;
mod recognition;
pub mod renewal;
pub mod tls;
