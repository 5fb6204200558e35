//! The node's side of `kubectl exec`, `attach` and `port-forward`.
//!
//! An API server passes a client's connection on to the node of a pod. The connection then carries several streams: the input, the
//! output and the errors of a command, or the connections to ports. There are two protocols for this, SPDY/3.1 and WebSocket, and
//! clients choose. Both look the same to [`command`](serve_command) and [`ports`](serve_ports): streams that open, carry bytes and end.
//!
//! | file | contents |
//! |---|---|
//! | `negotiation.rs` | the answer to the request for an upgrade |
//! | `connection.rs`, `messages.rs` | a connection with several streams, in either protocol; its messages |
//! | `spdy.rs`, `spdy/headers.rs` | SPDY/3.1: frames, and the compressed headers of streams |
//! | `web_socket.rs` | the channels of a WebSocket |
//! | `command.rs` | the streams of a command |
//! | `client.rs` | the client's side of a command |
//! | `ports.rs` | connections to ports |

pub mod client;
mod command;
mod connection;
mod messages;
mod negotiation;
mod ports;
mod spdy;
#[cfg(test)]
mod tests;
mod web_socket;

pub use self::command::{Console, Output, Size, serve_command};
pub use self::negotiation::{Accepted, Purpose, accept};
pub use self::ports::serve_ports;
