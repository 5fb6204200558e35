//! Sells the offers of other nodes to FLUIDOS in this node's cluster, by the HTTP calls of FLUIDOS node 0.1.2. Each purchase
//! becomes a virtual node.
//!
//! ```text
//!  FLUIDOS ── list ─────► offers of other nodes, cut to the filter and to the limits of virtual nodes
//!          ── reserve ──► a transaction in this node's book; no provider learns of it
//!          ── purchase ─► an intent that buys capacity ─► contract ─► virtual node
//! ```
//! The orchestrator owns the intent like that of any virtual node: it renews, restores and releases the contract.
//!
//! | file | purpose |
//! |---|---|
//! | `served.rs` | the five calls, and the limits of a request |
//! | `messages.rs`, `filter.rs`, `failure.rs` | the JSON of FLUIDOS; its filters; refusals with their statuses |
//! | `parts.rs` | decides which part of an offer to list or sell, and its price |
//! | `flavours.rs` | describes such a part as a flavour of FLUIDOS |
//! | `book.rs` | decides about reservations and purchases |
//! | `seller.rs` | carries out one call after the other with the agent |

mod book;
mod failure;
mod filter;
mod flavours;
mod messages;
mod parts;
mod seller;
mod served;
#[cfg(test)]
mod tests;

use anyhow::Context as _;
use daemon_files::config::Config;
use daemon_host::stored::StoredMap;
use daemon_http::listener::{Bounded, listen};
use daemon_virtual_nodes::Buyer;
use futures::future::BoxFuture;
use kernel::NodeId;
use tokio::sync::mpsc;

pub use self::book::Book;
use self::seller::Seller;

/// The most calls that wait for their turn; further ones are refused. FLUIDOS makes two at a time.
const WAITING_CALLS: usize = 32;

/// Starts the seller, if the configuration has its address; the result runs for ever. `domain` is the name of this node's domain.
///
/// # Errors
/// If the daemon can't listen at that address.
pub fn start<'a>(
    config: &'a Config,
    stored: StoredMap<NodeId, Book>,
    node: NodeId,
    domain: &'a str,
    buyer: Buyer,
) -> BoxFuture<'a, anyhow::Result<Option<BoxFuture<'static, ()>>>> {
    Box::pin(async move {
        let Some(address) = config.virtual_nodes.fluidos().map_err(anyhow::Error::msg)? else { return Ok(None) };
        let listener = listen(address).await.with_context(|| format!("cannot listen on {address} for FLUIDOS"))?;
        tracing::info!(address = %listener.local_addr()?, "selling to FLUIDOS");
        let seller = Seller::open(stored, node, domain, buyer);
        let (calls, waiting) = mpsc::channel(WAITING_CALLS);
        let running: BoxFuture<'static, ()> = Box::pin(async move {
            tokio::select! {
                Err(error) = axum::serve(Bounded::new(listener), served::router(calls)) => {
                    tracing::error!(%error, "the server for FLUIDOS stopped");
                }
                () = seller.run(waiting) => {}
            }
        });
        Ok(Some(running))
    })
}
