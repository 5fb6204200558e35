//! The five calls of FLUIDOS. They have no authentication, so each request is limited before it waits for the seller.

use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, FromRequestParts, Path, Query},
    http::{StatusCode, header, request::Parts, uri::Authority},
    response::{IntoResponse as _, Response as HttpResponse},
    routing::{get, post},
};
use tokio::sync::{mpsc, oneshot};

use crate::{
    book::unknown_transaction,
    failure::Failure,
    filter::{Filter, check_services},
    messages::Order,
    seller::{Call, Request, Response},
};

/// The most bytes of a body. That of a reservation has a kubeconfig of a few kilobytes.
const MAX_BODY: usize = 64 << 10;
/// The most bytes of a host name with a port.
const MAX_ADDRESS: usize = 260;

type Parameters = Query<Vec<(String, String)>>;

pub(crate) fn router(calls: mpsc::Sender<Call>) -> Router {
    Router::new()
        .route("/api/v2/flavors", get(all))
        .route("/api/v2/flavors/k8slice", get(slices))
        .route("/api/v2/flavors/service", get(services))
        .route("/api/v2/reservations", post(reserve))
        .route("/api/v2/transactions/{id}/purchase", post(purchase))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .with_state(calls)
}

async fn all(caller: Caller) -> Result<HttpResponse, Failure> {
    Ok(match caller.call(Ok(Request::List(Filter::default()))).await? {
        Json(Response::Flavours(flavours)) if flavours.is_empty() => StatusCode::NO_CONTENT.into_response(),
        flavours => flavours.into_response(),
    })
}

async fn slices(caller: Caller, Query(parameters): Parameters) -> Result<Json<Response>, Failure> {
    caller.call(Filter::parse(&parameters).map(Request::List)).await
}

/// Lists nothing: FLUIDOS uses a bought service through a peering, which this seller doesn't offer.
async fn services(_: Caller, Query(parameters): Parameters) -> Result<Json<Response>, Failure> {
    check_services(&parameters).map(|()| Json(Response::Flavours(Vec::new())))
}

async fn reserve(caller: Caller, body: Bytes) -> Result<Json<Response>, Failure> {
    let order = Order::parse(&body).map(Box::new);
    drop(body);
    caller.call(order.map(Request::Reserve)).await
}

/// The body has nothing for a slice, and may have a kubeconfig.
async fn purchase(caller: Caller, Path(id): Path<String>, _: Bytes) -> Result<Json<Response>, Failure> {
    caller.call(id.parse().map(Request::Purchase).map_err(|_| unknown_transaction())).await
}

/// A program that has reached the seller.
struct Caller {
    /// The host and the port that it has used. Flavours name them as the address for orders.
    address: String,
    calls: mpsc::Sender<Call>,
}

impl FromRequestParts<mpsc::Sender<Call>> for Caller {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, calls: &mpsc::Sender<Call>) -> Result<Self, Failure> {
        // Otherwise any web page could buy through a browser that reaches this port.
        if parts.headers.contains_key(header::ORIGIN) {
            return Err(Failure::Forbidden(
                "this port refuses requests from web browsers (requests with an Origin header)".to_owned(),
            ));
        }
        let host = parts.headers.get(header::HOST).filter(|host| host.len() <= MAX_ADDRESS);
        let address = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
        let address = address.ok_or_else(|| Failure::Malformed("the request has no valid Host header".to_owned()))?;
        Ok(Self { address: address.to_string(), calls: calls.clone() })
    }
}

impl Caller {
    async fn call(self, request: Result<Request, Failure>) -> Result<Json<Response>, Failure> {
        let (response, result) = oneshot::channel();
        let busy = || Failure::Unavailable("too many calls are pending, or the node is stopping: try again".to_owned());
        self.calls.try_send(Call { address: self.address, request, response }).map_err(|_| busy())?;
        result.await.map_err(|_| busy())?.map(Json)
    }
}
