//! Connections between two members of a pool through a third. The ends run Noise and Yamux over tunnels to the relay, as they would
//! over TCP.
//!
//! | file | contents |
//! |---|---|
//! | `route.rs` | the addresses by which libp2p knows such connections |
//! | `ends.rs` | libp2p's transport for them |
//! | `pacing.rs` | the limit on the bytes that are on their way |
//! | `../relaying.rs` | the protocol that opens and joins the tunnels |
//! | `../driver/relays.rs` | when a node uses which relay |

mod ends;
mod pacing;
mod route;

pub(crate) use self::{
    ends::{Arrivals, Ends},
    pacing::MAX_FRAME,
    route::{Purpose, Route},
};
