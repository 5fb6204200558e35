//! The decode pool, which reads large messages: checking hundreds of signatures takes milliseconds. That must not block
//! the serving tasks, and no peer may use more than its share of the pool.

use std::{collections::BTreeMap, num::NonZero, sync::Arc};

use kernel::{NodeId, Span};
use parking_lot::Mutex;
use rear_proto::{Code, Refusal, RequestMessage, ResponseMessage, signed::VerifiedCache};
use tokio::sync::Semaphore;
use transport::Protocol;

use super::{read_ask, read_reply};

/// Messages of at least this many bytes are large. An order with its certificates has one or two thousand. Even ten
/// signed offers are below this limit, and checked in the time of a task switch or two.
const LARGE: usize = 16 << 10;
/// Large requests of one peer that are read at once. A peer that follows the protocol sends one at a time, its feed.
const PER_PEER: usize = 2;
/// How long a peer over that limit should wait.
const RETRY_AFTER: Span = Span::millis(200);

/// The decode pool: reads large messages on separate threads, as many at once as there are cores.
#[derive(Debug, Clone)]
pub struct DecodePool(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// Limits the messages that are read on separate threads; `None` reads each in the calling task.
    permits: Option<Semaphore>,
    busy: Mutex<BTreeMap<NodeId, usize>>,
    /// Certificates and lists of issuers that were valid in earlier messages.
    known: VerifiedCache,
}

/// A peer's slot for one large request.
struct PoolSlot {
    pool: DecodePool,
    peer: NodeId,
}

impl Default for DecodePool {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        Self(Arc::new(Inner {
            permits: Some(Semaphore::new(cores)),
            busy: Mutex::default(),
            known: VerifiedCache::default(),
        }))
    }
}

impl DecodePool {
    /// Creates a pool without threads, for simulations: the order of events must not depend on the speed of threads.
    pub fn without_threads() -> Self {
        Self(Arc::new(Inner { permits: None, busy: Mutex::default(), known: VerifiedCache::default() }))
    }

    /// Decodes a request, as [`read_ask`] does.
    ///
    /// # Errors
    /// Those of [`read_ask`], and `Overloaded` for a peer that sends too many large requests at once.
    pub async fn read_ask(&self, from: NodeId, protocol: Protocol, bytes: Vec<u8>) -> Result<RequestMessage, Refusal> {
        if bytes.len() < LARGE {
            return read_ask(&from, protocol, &bytes, &self.0.known);
        }
        let Some(_slot) = self.take_slot(from) else {
            let why = "the node is receiving too many large messages at once: try again later";
            return Err(Refusal::new(Code::Overloaded, why).retry_after(RETRY_AFTER));
        };
        let pool = Arc::clone(&self.0);
        self.run(move || read_ask(&from, protocol, &bytes, &pool.known)).await
    }

    /// Decodes a response, as [`read_reply`] does. There is no limit per peer, since this node sent the requests.
    ///
    /// # Errors
    /// Those of [`read_reply`].
    pub async fn read_reply(&self, me: NodeId, from: NodeId, bytes: Vec<u8>) -> Result<ResponseMessage, Refusal> {
        if bytes.len() < LARGE {
            return read_reply(&me, &from, &bytes, &self.0.known);
        }
        let pool = Arc::clone(&self.0);
        self.run(move || read_reply(&me, &from, &bytes, &pool.known)).await
    }

    /// Runs `read` on a separate thread as soon as one is free.
    async fn run<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let Some(permits) = &self.0.permits else { return read() };
        // The semaphore is never closed; if it were, there would be no limit.
        let _permit = permits.acquire().await.ok();
        let read = tokio::task::spawn_blocking(read).await;
        read.unwrap_or_else(|_| Err(Refusal::new(Code::Malformed, "cannot read the message")))
    }

    fn take_slot(&self, peer: NodeId) -> Option<PoolSlot> {
        let mut busy = self.0.busy.lock();
        let slots = busy.entry(peer).or_default();
        if *slots >= PER_PEER {
            return None;
        }
        *slots += 1;
        Some(PoolSlot { pool: self.clone(), peer })
    }
}

impl Drop for PoolSlot {
    fn drop(&mut self) {
        let mut busy = self.pool.0.busy.lock();
        if let Some(slots) = busy.get_mut(&self.peer) {
            *slots -= 1;
            if *slots == 0 {
                busy.remove(&self.peer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_peer_gets_a_limited_share_of_the_pool() {
        let pool = DecodePool::default();
        let one = NodeId([1; 32]);
        let other = NodeId([2; 32]);
        let slots: Vec<_> = (0..PER_PEER).map(|_| pool.take_slot(one).unwrap()).collect();
        assert!(pool.take_slot(one).is_none());
        let others = pool.take_slot(other).unwrap();
        drop(slots);
        assert!(pool.take_slot(one).is_some());
        drop(others);
        assert!(pool.0.busy.lock().is_empty(), "peers without messages must be forgotten");
    }

    #[tokio::test]
    async fn large_garbage_is_malformed_and_too_much_at_once_is_overloaded() {
        let pool = DecodePool::default();
        let peer = NodeId([1; 32]);
        let read = || pool.read_ask(peer, Protocol::Rear, vec![7; LARGE]);
        assert_eq!(read().await.unwrap_err().code(), Code::Malformed);
        let _slots: Vec<_> = (0..PER_PEER).map(|_| pool.take_slot(peer).unwrap()).collect();
        let refusal = read().await.unwrap_err();
        assert_eq!((refusal.code(), refusal.retry_after), (Code::Overloaded, Some(RETRY_AFTER)));
        let small = pool.read_ask(peer, Protocol::Rear, vec![7; 9]).await;
        assert_eq!(small.unwrap_err().code(), Code::Malformed, "small messages must not count");
    }
}
