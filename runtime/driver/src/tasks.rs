//! Starts tasks without compiling tokio's code for them again and again.
//!
//! Tokio has several copies of its task code for each type of future. All boxed futures with the same output are one type.

use futures::FutureExt as _;
use tokio::task::JoinHandle;

/// Does what `tokio::spawn` does, with a boxed future.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(task.boxed())
}
