//! Watches, and the ways in which they fail.

use std::sync::Arc;

use futures::stream;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::{
    Response,
    body::{Bytes, Frame},
};
use serde_json::{Value, json};

use super::{ApiServer, Body};
use crate::selectors::Query;

/// The state of all watches.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Watches {
    /// How often the server has closed all of them.
    closings: usize,
    is_stalled: bool,
    /// The oldest version from which one can start.
    oldest: usize,
}

impl ApiServer {
    /// Lets watches report nothing, until they are closed.
    pub fn stall_watches(&self) {
        self.watches.send_modify(|watches| watches.is_stalled = true);
    }

    /// Closes all watches. Clients can continue from their last version.
    pub fn close_watches(&self) {
        self.watches.send_modify(|watches| (watches.closings, watches.is_stalled) = (watches.closings + 1, false));
    }

    /// Closes all watches, and forgets the changes so far. Clients that have missed one have to list the objects again.
    pub fn expire_watches(&self) {
        self.watches.send_modify(|watches| watches.oldest = self.version());
        self.close_watches();
    }

    pub(super) fn watch(self: Arc<Self>, collection: String, query: Query) -> Response<Body> {
        let line = |event: Value| Ok(Frame::data(Bytes::from(format!("{event}\n"))));
        let from: usize = query["resourceVersion"].parse().unwrap();
        let Watches { closings, oldest, .. } = *self.watches.borrow();
        if from < oldest {
            let status = json!({
                "kind": "Status", "status": "Failure", "code": 410, "reason": "Expired",
                "message": "too old resource version",
            });
            let events = stream::iter([line(json!({"type": "ERROR", "object": status}))]);
            return Response::new(StreamBody::new(events).boxed_unsync());
        }
        let events = stream::unfold(from, move |mut next| {
            let server = Arc::clone(&self);
            let collection = collection.clone();
            let query = query.clone();
            async move {
                let mut changes = server.changes();
                let mut watches = server.watches.subscribe();
                loop {
                    let state = *watches.borrow_and_update();
                    if state.closings != closings {
                        return None;
                    }
                    while let Some(change) = crate::Objects::change(&server, next).filter(|_| !state.is_stalled) {
                        next += 1;
                        if let Some(event) = change.event(&collection, &query) {
                            return Some((line(event), next));
                        }
                    }
                    tokio::select! {
                        biased;
                        changed = changes.changed() => changed.ok()?,
                        changed = watches.changed() => changed.ok()?,
                    }
                }
            }
        });
        Response::new(StreamBody::new(events).boxed_unsync())
    }
}
