//! The dashboard: files of `daemon/api/ui`, as they are.

use axum::{
    Router,
    extract::Path,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::get,
};
use daemon_http::problem::Problem;
use kernel::Digest;

use super::State;

/// The page loads nothing from elsewhere, and runs no code but its own. Names and logs in it come from strangers.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";
const HEADERS: [(HeaderName, &str); 5] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (header::CACHE_CONTROL, "no-cache"),
];

const CSS: &str = "text/css; charset=utf-8";
const JS: &str = "text/javascript; charset=utf-8";

macro_rules! files {
    ($($name:literal: $kind:expr,)*) => {
        &[
            ("example.yaml", "text/plain; charset=utf-8", documents::EXAMPLE.as_bytes()),
            $(($name, $kind, include_bytes!(concat!("../ui/", $name)))),*
        ]
    };
}

/// The files, each with its media type.
const FILES: &[(&str, &str, &[u8])] = files! {
    "index.html": "text/html; charset=utf-8",
    "icon.svg": "image/svg+xml",
    "charts.css": CSS,
    "forms.css": CSS,
    "intent.css": CSS,
    "overview.css": CSS,
    "parts.css": CSS,
    "style.css": CSS,
    "act.js": JS,
    "addresses.js": JS,
    "api.js": JS,
    "app.js": JS,
    "capacity.js": JS,
    "chart.js": JS,
    "controls.js": JS,
    "domain.js": JS,
    "explain.js": JS,
    "gpus.js": JS,
    "guests.js": JS,
    "help.js": JS,
    "intent.js": JS,
    "intents.js": JS,
    "invitations.js": JS,
    "job.js": JS,
    "library.js": JS,
    "loans.js": JS,
    "log.js": JS,
    "machines.js": JS,
    "map.js": JS,
    "market.js": JS,
    "names.js": JS,
    "node.js": JS,
    "offer.js": JS,
    "output.js": JS,
    "overview.js": JS,
    "partners.js": JS,
    "parts.js": JS,
    "pool.js": JS,
    "services.js": JS,
    "session.js": JS,
    "states.js": JS,
    "story.js": JS,
    "submit.js": JS,
    "trouble.js": JS,
    "usage.js": JS,
    "values.js": JS,
    "volumes.js": JS,
    "vendor/preact.js": JS,
};

/// Returns the routes, which need no token: the page gets one by a link.
pub(super) fn router() -> Router<State> {
    let file = |Path(name): Path<String>, headers: HeaderMap| async move { serve(&name, &headers) };
    Router::new()
        .route("/", get(|headers: HeaderMap| async move { serve("index.html", &headers) }))
        .route("/ui/{*name}", get(file))
}

fn serve(name: &str, request: &HeaderMap) -> Response {
    let Some((_, kind, bytes)) = FILES.iter().find(|(known, ..)| *known == name) else {
        return Problem::not_found(format!("the dashboard has no file '{name}'")).into_response();
    };
    let bytes = current(name).unwrap_or_else(|| (*bytes).into());
    let tag = format!("\"{}\"", &Digest::of(&bytes).to_string()[..16]);
    let is_known = request.get(header::IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == tag.as_bytes());
    let mut response = if is_known {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        ([(header::CONTENT_TYPE, *kind)], bytes).into_response()
    };
    let headers = response.headers_mut();
    headers.extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
    headers.extend(HeaderValue::from_str(&tag).ok().map(|tag| (header::ETAG, tag)));
    response
}

/// Returns a file from the folder in `TOMBOLO_UI_DIR`, for development with a debug build.
fn current(name: &str) -> Option<Vec<u8>> {
    let folder = std::env::var_os("TOMBOLO_UI_DIR").filter(|_| cfg!(debug_assertions))?;
    std::fs::read(std::path::Path::new(&folder).join(name)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_stays_small() {
        assert!(FILES.iter().map(|(.., bytes)| bytes.len()).sum::<usize>() < 230_000);
    }
}
