//! The rights of each scope, and of callers without a token.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeMap, path::Path};

use axum::{
    body::Body,
    http::{Request, StatusCode},
};
use kernel::Time;
use tower::ServiceExt as _;
use wasm_driver::CacheLimits;

use super::{access::Route, schema::Scope, *};

/// The calls that need no token. Without a valid code or key, they write nothing and log nothing.
const PUBLIC: &str = "
    GET  /healthz /readyz /openapi.json
    POST /v1/sessions/exchange /v1/sessions/resume";

/// The calls of the scope `read`. They return no secret, file or output of a workload, and change only the caller's own sessions.
const READ: &str = "
    GET    /metrics /v1/status /v1/peers /v1/map /v1/history /v1/lending /v1/hosted /v1/virtual-nodes /v1/events
    GET    /v1/intents /v1/intents/{id} /v1/intents/{id}/explain /v1/intents/{id}/events /v1/intents/{id}/usage
    GET    /v1/intents/{id}/gpus /v1/intents/{id}/scale /v1/intents/{id}/services /v1/intents/{id}/consequences
    GET    /v1/queue /v1/usage /v1/receipts /v1/pools /v1/lab /v1/lab/jobs
    GET    /v1/volumes /v1/hosted/volumes /v1/hosted/data /v1/backups /v1/backups/{name}
    GET    /v1/flavours /v1/candidates /v1/reservations /v1/contracts /v1/allocations /v1/routers /v1/ratings
    GET    /v1/domain /v1/domain/members /v1/domain/names /v1/users /v1/ps /v1/loans /v1/evictions
    GET    /v1/partners /v1/partners/requests /v1/partners/known /v1/partners/{name}/leave-plan
    GET    /v1/federator /v1/zones /v1/subscriptions /v1/federations /v1/federations/{which}
    GET    /v1/library /v1/library/subscriptions /v1/library/folders /v1/machines
    POST   /v1/discover /v1/sessions
    DELETE /v1/sessions";

/// The calls of the scope `operate`. With none of them may the caller choose a program that runs outside of a workload, a path on
/// this machine, or an address that the daemon connects to; nor get a token, a key, or a new member or partner.
const OPERATE: &str = "
    GET    /v1/reachability /v1/doctor
    POST   /v1/intents /v1/applications /v1/manifests /v1/modules /v1/bundles /v1/inputs
    GET    /v1/intents/{id}/record /v1/records/{name} /v1/intents/{id}/shell
    PUT    /v1/intents/{id} /v1/intents/{id}/record
    DELETE /v1/intents/{id} /v1/intents/{id}/data
    GET    /v1/intents/{id}/logs /v1/intents/{id}/exec /v1/intents/{id}/files /v1/intents/{id}/output
    GET    /v1/intents/{id}/results /v1/intents/{id}/results/{digest} /v1/intents/{id}/download
    GET    /v1/intents/{id}/tasks /v1/intents/{id}/tasks/{task} /v1/intents/{id}/connect
    GET    /v1/intents/{id}/scattered /v1/intents/{id}/stored /v1/intents/{id}/checkpoints/{task}
    GET    /v1/intents/{id}/output/raw /v1/intents/{id}/results/{digest}/files /v1/intents/{id}/unfetched
    GET    /v1/intents/{id}/previews/{task} /v1/intents/{id}/previews/{task}/content
    POST   /v1/intents/{id}/restore /v1/intents/{id}/files /v1/intents/{id}/restart /v1/intents/{id}/scale
    POST   /v1/intents/{id}/stop /v1/intents/{id}/retry /v1/intents/{id}/fetched
    POST   /v1/intents/{id}/services/stop /v1/intents/{id}/services/start /v1/intents/{id}/move
    GET    /v1/volumes/{id}/stream /v1/backups/{name}/{number}
    POST   /v1/volumes/{id}/fetched
    PUT    /v1/volumes/{id}/size
    POST   /v1/backups/{name} /v1/backups/{name}/{number}
    DELETE /v1/volumes/{id} /v1/backups/{name}/schedule /v1/backups/{name}/{number}
    POST   /v1/flavours /v1/reservations /v1/reservations/{id}/purchase /v1/contracts/{id}/renew /v1/release /v1/drain
    POST   /v1/loans/pause /v1/loans/resume /v1/evictions /v1/receipts
    DELETE /v1/evictions/{name}
    DELETE /v1/flavours/{id}
    POST   /v1/subscriptions /v1/subscriptions/{id}/run /v1/library/subscriptions /v1/library/subscriptions/{id}/run
    DELETE /v1/subscriptions/{id} /v1/library/subscriptions/{id}
    GET    /v1/library/blobs/{digest}
    POST   /v1/library/uploads /v1/library/folders/delete /v1/library/trees /v1/library/trees/base
    PUT    /v1/library/uploads/{digest}
    POST   /v1/library/images /v1/local-images /v1/library/parts /v1/library/room /v1/library/folders /v1/architectures
    POST   /v1/library/blobs /v1/library/check /v1/library/revisions /v1/library/files /v1/library/fetch";

/// Returns the API of a node without an agent, where permitted calls fail at once; and tokens to read and to operate.
fn api(folder: &Path) -> (Router, [String; 2]) {
    let tokens = Tokens::open("admin".to_owned(), folder.join("tokens"), Arc::new(Time::default)).unwrap();
    let limited = [Scope::Read, Scope::Operate].map(|scope| tokens.issue(scope));
    (api_with(folder, tokens), limited)
}

fn api_with(folder: &Path, tokens: Tokens) -> Router {
    router(state_with(folder, tokens))
}

fn state_with(folder: &Path, tokens: Tokens) -> State {
    let (agent, _) = daemon_host::host::channel();
    let cache = Arc::new(Cache::open(folder.join("modules"), CacheLimits::default()).unwrap());
    let bundles = Arc::new(Bundles::new(folder.join("bundles")));
    State::new(Parts { max_module: 1, ..Parts::bare(agent, cache, bundles, tokens) })
}

/// Posts a body with one header, and returns the status.
async fn post(router: &Router, path: &str, (header, value): (&str, &str), body: String) -> StatusCode {
    let request = Request::post(path).header(header, value).body(Body::from(body)).unwrap();
    router.clone().oneshot(request).await.unwrap().status()
}

#[test]
fn every_call_of_the_table_has_a_handler_and_an_argument_for_each_parameter() {
    let served = calls::all();
    for &(method, path, arguments) in schema::routes::ALL {
        assert!(served.iter().any(|route| route.method == method && route.path == path), "{method} {path}");
        assert_eq!(path.matches('{').count(), arguments, "{method} {path}");
    }
}

#[test]
fn every_call_needs_admin_unless_it_is_listed_here() {
    let mut listed = BTreeMap::new();
    for (scope, list) in [(None, PUBLIC), (Some(Scope::Read), READ), (Some(Scope::Operate), OPERATE)] {
        for (method, paths) in list.lines().filter_map(|line| line.trim().split_once(' ')) {
            listed.extend(paths.split_whitespace().map(|path| (format!("{method} {path}"), scope)));
        }
    }
    for Route { method, path, scope, .. } in calls::all() {
        let call = format!("{method} {path}");
        let expected = listed.remove(&call).unwrap_or(Some(Scope::Admin));
        assert_eq!(scope, expected, "{call}: list it only if it keeps the promise of its scope");
    }
    assert!(listed.is_empty(), "these calls don't exist: {listed:?}");
}

#[tokio::test]
async fn each_scope_is_refused_the_calls_beyond_it() {
    let folder = tempfile::tempdir().unwrap();
    let (router, [read, operate]) = api(folder.path());
    for Route { method, path, scope: needed, .. } in calls::guarded(1).listed {
        let path = path.replace(['{', '}'], "");
        let callers = [
            (None, "wrong"),
            (Some(Scope::Read), &*read),
            (Some(Scope::Operate), &*operate),
            (Some(Scope::Admin), "admin"),
        ];
        for (scope, token) in callers {
            let request = Request::builder().method(method).uri(&path);
            let request = request.header("Authorization", format!("Bearer {token}")).body(Body::empty()).unwrap();
            let status = router.clone().oneshot(request).await.unwrap().status();
            let refusals = (status == StatusCode::UNAUTHORIZED, status == StatusCode::FORBIDDEN);
            let expected = (scope.is_none(), scope.is_some() && scope < needed);
            assert_eq!(refusals, expected, "{method} {path} with {scope:?}: {status}");
        }
    }
}

#[tokio::test]
async fn users_are_refused_every_call_without_a_rule() {
    let folder = tempfile::tempdir().unwrap();
    let tokens = Tokens::open("admin".to_owned(), folder.path().join("tokens"), Arc::new(Time::default)).unwrap();
    let body = schema::TokenBody { name: "ana".to_owned(), user: "ana".parse().ok(), scope: Scope::Operate, ttl: None };
    let token = tokens.create(body, None).unwrap().token;
    let router = api_with(folder.path(), tokens);
    for Route { method, path, .. } in calls::guarded(1).listed {
        let request = Request::builder().method(method).uri(path.replace(['{', '}'], ""));
        let request = request.header("Authorization", format!("Bearer {token}")).body(Body::empty()).unwrap();
        let status = router.clone().oneshot(request).await.unwrap().status();
        assert_eq!(
            status == StatusCode::FORBIDDEN,
            access::user_rights::rule(&method.parse().unwrap(), &path).is_none(),
            "{method} {path}"
        );
    }
}

#[tokio::test]
async fn calls_without_a_token_take_only_a_little_json_and_write_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (router, _) = api(folder.path());
    // A write would create it again.
    let file = folder.path().join("tokens");
    std::fs::remove_file(&file).unwrap();
    for (path, field) in [("/v1/sessions/exchange", "code"), ("/v1/sessions/resume", "key")] {
        for (kind, length, expected) in [
            ("application/json; charset=utf-8", 32, StatusCode::CONFLICT),
            ("text/plain", 32, StatusCode::UNSUPPORTED_MEDIA_TYPE),
            ("application/json", 4 << 10, StatusCode::PAYLOAD_TOO_LARGE),
        ] {
            let body = serde_json::json!({ field: "0".repeat(length) }).to_string();
            assert_eq!(post(&router, path, ("Content-Type", kind), body).await, expected, "{path} {kind}");
        }
    }
    assert!(!file.exists());
}

#[tokio::test]
async fn bodies_over_their_limits_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let (router, _) = api(folder.path());
    for (path, most) in [("/v1/intents", 1 << 20), ("/v1/manifests", 4 << 20), ("/v1/modules", 1)] {
        for size in [most, most + 1] {
            let status = post(&router, path, ("Authorization", "Bearer admin"), "?".repeat(size)).await;
            assert_eq!(status == StatusCode::PAYLOAD_TOO_LARGE, size > most, "{path} with {size} bytes: {status}");
        }
    }
}

#[tokio::test]
async fn a_request_that_fails_during_shutdown_names_that_as_its_reason() {
    let folder = tempfile::tempdir().unwrap();
    let tokens = Tokens::open("admin".to_owned(), folder.path().join("tokens"), Arc::new(Time::default)).unwrap();
    let state = state_with(folder.path(), tokens);
    for expected in ["Unavailable", schema::STOPPING] {
        let request = Request::delete(format!("/v1/intents/{}/data", kernel::IntentId([1; 16])));
        let request = request.header("Authorization", "Bearer admin").body(Body::empty()).unwrap();
        let body = router(state.clone()).oneshot(request).await.unwrap().into_body();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        assert_eq!(serde_json::from_slice::<serde_json::Value>(&body).unwrap()["reason"], expected);
        state.0.stop.cancel();
    }
}
