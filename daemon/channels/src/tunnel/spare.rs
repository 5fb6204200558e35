//! The spare stream of one end of a contract: opened and authenticated before it is needed.

use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use tokio::{
    io::AsyncReadExt as _,
    sync::{OwnedSemaphorePermit, oneshot},
};

use super::{metered::MeteredStream, secure::Secure};

type SpareStream = Box<Secure<MeteredStream>>;

/// The spare stream of one end of a contract.
#[derive(Default)]
pub(super) struct Spare(Mutex<State>);

#[derive(Default)]
enum State {
    #[default]
    Empty,
    /// The remote end has not proven its keys yet.
    Connecting,
    /// It has, and still has to accept the stream, perhaps for a request that waits. A stream that starts now would take longer.
    Opening(Option<oneshot::Sender<SpareStream>>),
    /// It is ready.
    Ready(Held, SpareStream),
    /// The last one has failed.
    Failed,
}

/// Dropped when the stream is taken.
struct Held {
    _permit: OwnedSemaphorePermit,
    /// Its receiver waits for the end of the stream's lifetime.
    _is_kept: oneshot::Sender<()>,
}

/// Returns whether a stream without a purpose has failed. Nothing arrives before its purpose is stated, so it can be read only then.
pub(super) fn has_failed(stream: &mut Secure<MeteredStream>) -> bool {
    stream.read_u8().now_or_never().is_some()
}

impl Spare {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the stream, if there is one or will be soon.
    pub(super) async fn take(&self) -> Option<SpareStream> {
        let opened = {
            let mut state = self.lock();
            match &mut *state {
                State::Ready(..) => match std::mem::take(&mut *state) {
                    State::Ready(held, mut stream) => {
                        // Its successor needs the permit.
                        drop((state, held));
                        return (!has_failed(&mut stream)).then_some(stream);
                    }
                    State::Empty | State::Connecting | State::Opening(_) | State::Failed => return None,
                },
                State::Opening(waiter @ None) => {
                    let (sender, opened) = oneshot::channel();
                    *waiter = Some(sender);
                    opened
                }
                State::Opening(Some(_)) | State::Empty | State::Connecting | State::Failed => return None,
            }
        };
        opened.await.ok()
    }

    /// Returns whether a new stream is wanted; the caller opens it then.
    pub(super) fn start(&self) -> bool {
        let mut state = self.lock();
        let is_empty = matches!(&*state, State::Empty);
        if is_empty {
            *state = State::Connecting;
        }
        is_empty
    }

    /// Notes that the remote end has proven its keys: a request may wait for the stream from now on.
    pub(super) fn authenticated(&self) {
        *self.lock() = State::Opening(None);
    }

    /// Passes the stream to the request that waits for it, or keeps it. Then returns a receiver that completes when the
    /// stream is taken.
    pub(super) fn keep(&self, permit: OwnedSemaphorePermit, stream: SpareStream) -> Option<oneshot::Receiver<()>> {
        let mut state = self.lock();
        if let State::Opening(Some(waiter)) = std::mem::take(&mut *state) {
            drop(waiter.send(stream));
            return None;
        }
        let (is_kept, taken) = oneshot::channel();
        *state = State::Ready(Held { _permit: permit, _is_kept: is_kept }, stream);
        Some(taken)
    }

    /// Closes the stream, unless it was taken.
    pub(super) fn expire(&self) {
        let mut state = self.lock();
        if matches!(&*state, State::Ready(..)) {
            *state = State::Empty;
        }
    }

    /// Notes that no stream could be opened, which also releases a request that waits for it.
    pub(super) fn fail(&self) {
        *self.lock() = State::Failed;
    }

    /// Allows a new stream after a failure.
    pub(super) fn recover(&self) {
        *self.lock() = State::Empty;
    }
}
