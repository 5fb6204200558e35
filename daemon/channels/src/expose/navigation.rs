//! Gives each workload's page its own host name in browsers.
//!
//! Browsers send the cookies of 127.0.0.1 to all of its ports. A provider receives everything that its workloads
//! receive, so it would get the cookies of every other web tool on the user's machine. They send none of these to
//! `web.hello.localhost`. So a browser that opens the bare address is redirected there before the provider gets any byte.

/// Maximum length of a request's head; longer ones pass.
const MAX_HEAD: usize = 32 * 1024;
/// Maximum number of its headers: several times what browsers send.
const MAX_HEADERS: usize = 100;
/// Browsers that resolve all names under `localhost`. Safari does not.
const BROWSERS: [&str; 2] = ["Chrome/", "Firefox/"];
/// Headers that proxies add. A proxy's user may be on another machine.
const PROXIED: [&str; 5] = ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-real-ip"];

/// The decision about the first bytes of a connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// It needs more bytes.
    Undecided,
    /// The workload gets them unchanged.
    Passes,
    /// A browser opens a page at the bare address, and gets this response instead.
    Redirected(String),
}

/// The start of a request for a page.
const GET: &[u8] = b"GET /";

/// Returns whether the first bytes of a connection are the start of a request for a page.
pub(super) fn is_request(bytes: &[u8]) -> bool {
    bytes.starts_with(GET)
}

/// Decides about the first bytes of a connection to the workload with this host name.
pub(super) fn decide(bytes: &[u8], host: &str) -> Start {
    if bytes.len() < GET.len() && GET.starts_with(bytes) {
        return Start::Undecided;
    }
    if !bytes.starts_with(GET) || bytes.len() > MAX_HEAD {
        return Start::Passes;
    }
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    match request.parse(bytes) {
        _ if request.version == Some(0) => Start::Passes,
        Ok(httparse::Status::Partial) => Start::Undecided,
        Ok(httparse::Status::Complete(_)) => redirect(&request, host).map_or(Start::Passes, Start::Redirected),
        // Other protocols have lines that start alike.
        Err(_) => Start::Passes,
    }
}

/// Returns the redirect if a browser on this machine opens a page at the bare address.
fn redirect(request: &httparse::Request<'_, '_>, host: &str) -> Option<String> {
    let path = request.path?;
    let header = |wanted: &str| {
        let found = request.headers.iter().find(|header| header.name.eq_ignore_ascii_case(wanted));
        found.map(|header| std::str::from_utf8(header.value).unwrap_or_default())
    };
    let is_browser = BROWSERS.iter().any(|browser| header("user-agent").is_some_and(|agent| agent.contains(browser)));
    let opens_page = header("sec-fetch-mode") == Some("navigate");
    let is_direct = header("connection").is_some_and(|value| value.eq_ignore_ascii_case("keep-alive"))
        && PROXIED.iter().all(|name| header(name).is_none());
    // The port of the request, not of this machine: a tunnel may lead here from another one.
    let (bare, port) = header("host")?.rsplit_once(':')?;
    let is_bare = matches!(bare, "localhost" | "[::1]") || bare.starts_with("127.");
    let port: u16 = port.parse().ok()?;
    (is_browser && opens_page && is_direct && is_bare).then(|| {
        format!(
            "HTTP/1.1 307 Temporary Redirect\r\nlocation: http://{host}:{port}{path}\r\ncache-control: no-store\r\n\
             content-length: 0\r\nconnection: close\r\n\r\n"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BROWSER: &str = "GET /a?b=1 HTTP/1.1\r\nHost: 127.0.0.1:4711\r\nConnection: keep-alive\r\n\
        User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/143.0.0.0 Safari/537.36\r\n\
        Sec-Fetch-Mode: navigate\r\nCookie: token=secret\r\n\r\n";

    fn decided(request: &str) -> Start {
        decide(request.as_bytes(), "web.hello.localhost")
    }

    #[test]
    fn a_browser_that_opens_the_bare_address_is_redirected() {
        for bare in ["127.0.0.1", "localhost", "[::1]"] {
            let Start::Redirected(response) = decided(&BROWSER.replace("127.0.0.1", bare)) else { panic!("{bare}") };
            assert!(response.contains("\r\nlocation: http://web.hello.localhost:4711/a?b=1\r\n"), "{response}");
        }
        for end in 0..BROWSER.len() {
            assert_eq!(decided(&BROWSER[..end]), Start::Undecided, "{end}");
        }
    }

    #[test]
    fn all_other_traffic_passes() {
        let changes = [
            ("127.0.0.1", "web.hello.localhost"),
            ("127.0.0.1", "192.0.2.1"),
            ("navigate", "cors"),
            ("Sec-Fetch-Mode: navigate\r\n", ""),
            ("GET", "POST"),
            ("HTTP/1.1", "HTTP/1.0"),
            ("Chrome/143.0.0.0", "Version/26.0"),
            ("keep-alive", "close"),
            ("keep-alive", "Upgrade"),
            ("Cookie", "X-Forwarded-For"),
        ];
        for (from, to) in changes {
            assert!(BROWSER.contains(from), "{from}");
            assert_eq!(decided(&BROWSER.replace(from, to)), Start::Passes, "{from} -> {to}");
        }
        for other in ["\u{16}\u{3}\u{1}", "SSH-2.0-x\r\n", "GET key\r\n", "GET /key\r\n", "PRI * HTTP/2.0\r\n\r\n"] {
            assert_eq!(decided(other), Start::Passes, "{other:?}");
        }
        assert_eq!(decided(&format!("GET /{}", "a".repeat(MAX_HEAD))), Start::Passes);
    }
}
