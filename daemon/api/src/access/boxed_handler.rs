//! Gives all handlers of the API one type, because axum's routing code is compiled once for each type of handler.

use std::sync::Arc;

use axum::{extract::Request, handler::Handler, response::Response};
use futures::{FutureExt as _, future::BoxFuture};

use crate::State;

type Responding = BoxFuture<'static, Response>;

#[derive(Clone)]
pub(super) struct BoxedHandler(Arc<dyn Fn(Request, State) -> Responding + Send + Sync>);

impl BoxedHandler {
    pub(super) fn new<T: 'static>(handler: impl Handler<T, State>) -> Self {
        Self(Arc::new(move |request, state| handler.clone().call(request, state).boxed()))
    }
}

impl Handler<(), State> for BoxedHandler {
    type Future = Responding;

    fn call(self, request: Request, state: State) -> Responding {
        (self.0)(request, state)
    }
}
