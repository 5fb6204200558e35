//! Routes and rights: each route states the scope that its callers need, since there is no other way to add one.

pub(super) mod user_rights;

use std::sync::Arc;

use axum::{
    Router,
    extract::{DefaultBodyLimit, Request},
    handler::Handler,
    http::{StatusCode, header},
    middleware::{self, Next},
    response::Response,
    routing::{self, MethodRouter},
};
use daemon_http::problem::Problem;
use futures::{FutureExt as _, future::BoxFuture};
use serde::de::DeserializeOwned;

use super::{
    State,
    callers::caller::Caller,
    operation::{Documented, Operation},
    schema::{
        Row, Scope,
        routes::{self, Call, Get},
    },
    tables::list::{self, RowType},
};

/// Maximum size of the body of a call without a token: enough for a code and a key.
const MAX_PUBLIC_BODY: usize = 4 << 10;

/// A handler that can describe its inputs and its output.
pub(super) trait Endpoint<T, Body, Reply>: Handler<T, State> + Documented<T, Body, Reply> {}

impl<T, Body, Reply, H: Handler<T, State> + Documented<T, Body, Reply>> Endpoint<T, Body, Reply> for H {}

/// A sentence about a call, for the reference.
type Purpose = &'static str;

/// A call of the API.
pub(super) struct Route {
    pub(super) method: &'static str,
    pub(super) path: String,
    /// The scope that it needs; `None` for a public one.
    pub(super) scope: Option<Scope>,
    /// The part of the API to which it belongs.
    pub(super) group: &'static str,
    /// Its purpose.
    pub(super) text: Purpose,
    /// Describes its inputs and its output.
    pub(super) describe: fn(&mut Operation<'_>),
    /// The type of its rows, if it returns a list of which callers can choose parts.
    pub(super) rows: Option<RowType>,
}

/// Routes, each with its scope and its documentation.
pub(super) struct Routes {
    router: Router<State>,
    prefix: &'static str,
    group: &'static str,
    pub(super) listed: Vec<Route>,
}

impl Routes {
    pub(super) fn new() -> Self {
        Self::under("")
    }

    /// Begins a list whose paths all get this prefix.
    pub(super) fn under(prefix: &'static str) -> Self {
        Self { router: Router::new(), prefix, group: "", listed: Vec::new() }
    }

    /// Begins another part of the API.
    pub(super) fn group(self, group: &'static str) -> Self {
        Self { group, ..self }
    }

    /// Adds a call of the API's table.
    pub(super) fn add<T, M, R, H>(self, call: &Call<M, R>, handler: H) -> Self
    where
        T: 'static,
        M: routes::Method,
        H: Endpoint<T, M::Body, R>,
    {
        let route = self.describe(M::NAME, call.path, call.scope, call.summary, H::describe);
        self.bind(route, BoxedHandler::new(handler))
    }

    /// Adds a call that returns a list, of which callers can choose parts.
    pub(super) fn list<T, R, H>(self, call: &Call<Get, Vec<R>>, handler: H) -> Self
    where
        T: 'static,
        R: Row + DeserializeOwned,
        H: Endpoint<T, (), Vec<R>>,
    {
        let route = self.describe("GET", call.path, call.scope, call.summary, H::describe);
        self.bind(Route { rows: Some(RowType::of::<R>()), ..route }, BoxedHandler::new(handler))
    }

    /// Adds a `POST` call that isn't in the table, since only foreign programs make it.
    pub(super) fn post<T, B, R, H>(self, scope: Scope, path: &str, handler: H, text: Purpose) -> Self
    where
        T: 'static,
        H: Endpoint<T, B, R>,
    {
        let route = self.describe("POST", path, Some(scope), text, H::describe);
        self.bind(route, BoxedHandler::new(handler))
    }

    fn describe(
        &self,
        method: &'static str,
        path: &str,
        scope: Option<Scope>,
        text: Purpose,
        describe: fn(&mut Operation<'_>),
    ) -> Route {
        let path = format!("{}{path}", self.prefix);
        Route { method, path, scope, group: self.group, text, describe, rows: None }
    }

    /// Not generic over the handler: axum's middleware would otherwise be compiled once for each route.
    fn bind(mut self, route: Route, handler: BoxedHandler) -> Self {
        let mut handler = match route.method {
            "POST" => routing::post(handler),
            "PUT" => routing::put(handler),
            "DELETE" => routing::delete(handler),
            _ => routing::get(handler),
        };
        if let Some(rows) = route.rows {
            handler = list::with_parts(handler, rows);
        }
        if let Some(scope) = route.scope {
            handler =
                handler.layer(middleware::from_fn(move |request: Request, next: Next| allow(scope, request, next)));
        } else if route.method != "GET" {
            // Anybody can make this call, so it takes only a small body in JSON.
            let limited: MethodRouter<State> = handler.layer(DefaultBodyLimit::max(MAX_PUBLIC_BODY));
            handler = limited.layer(middleware::from_fn(require_json));
        }
        self.router = self.router.route(&route.path, handler);
        self.listed.push(route);
        self
    }

    /// Adds the routes of another list.
    pub(super) fn merge(mut self, other: Self) -> Self {
        self.listed.extend(other.listed);
        Self { router: self.router.merge(other.router), ..self }
    }

    /// Limits the bodies of all routes so far.
    pub(super) fn limit(self, limit: DefaultBodyLimit) -> Self {
        Self { router: self.router.layer(limit), ..self }
    }

    pub(super) fn into_router(self) -> Router<State> {
        self.router
    }
}

/// Rejects requests without a valid token or beyond their user's rights, and notes the caller of the others.
pub(super) async fn authorise(state: State, mut request: Request, next: Next) -> Result<Response, Problem> {
    let sent = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()).and_then(bearer);
    // A member's stream has identified its caller already.
    let member = request.extensions().get::<Caller>().cloned();
    let Some(caller) = member.or_else(|| state.0.tokens.caller(sent?)) else {
        return Err(Problem::unauthorised(sent.is_some()));
    };
    let state = State(state.0, caller.user, caller.member);
    request.extensions_mut().insert(caller);
    let (mut parts, body) = request.into_parts();
    user_rights::check(&state, &mut parts).await?;
    Ok(next.run(Request::from_parts(parts, body)).await)
}

/// Rejects requests whose token has a smaller scope.
async fn allow(needed: Scope, request: Request, next: Next) -> Result<Response, Problem> {
    match request.extensions().get::<Caller>() {
        Some(caller) if caller.scope >= needed => Ok(next.run(request).await),
        Some(caller) => Err(caller.forbidden("this call", needed)),
        None => Err(Problem::unauthorised(false)),
    }
}

/// Rejects bodies of other types than JSON. Any web page can post those, while a browser asks the API before it posts JSON.
async fn require_json(request: Request, next: Next) -> Result<Response, (StatusCode, &'static str)> {
    let kind = request.headers().get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()?.split(';').next());
    if !kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json")) {
        return Err((StatusCode::UNSUPPORTED_MEDIA_TYPE, "this call needs `Content-Type: application/json`"));
    }
    Ok(next.run(request).await)
}

/// Returns the token of an `Authorization` header; the scheme's name ignores case (RFC 9110, section 11.1).
fn bearer(credentials: &str) -> Option<&str> {
    let (scheme, token) = credentials.split_once(' ')?;
    scheme.eq_ignore_ascii_case("Bearer").then(|| token.trim_matches(' '))
}

type Responding = BoxFuture<'static, Response>;

/// Gives all handlers one type, because axum's routing code is compiled once for each type of handler.
#[derive(Clone)]
struct BoxedHandler(Arc<dyn Fn(Request, State) -> Responding + Send + Sync>);

impl BoxedHandler {
    fn new<T: 'static>(handler: impl Handler<T, State>) -> Self {
        Self(Arc::new(move |request, state| handler.clone().call(request, state).boxed()))
    }
}

impl Handler<(), State> for BoxedHandler {
    type Future = Responding;

    fn call(self, request: Request, state: State) -> Responding {
        (self.0)(request, state)
    }
}
