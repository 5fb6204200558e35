//! Patterns of hosts for containers: `*.example.org`, and `*` for all.
//!
//! All hosts of a pattern have one address in a pod, so the first bytes of a connection must tell the host. TLS and HTTP do.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::time::timeout;
use tokio_rustls::rustls::server::Acceptor;

/// Endings of names that only clusters and local networks have. Programs expect to learn that such a name doesn't exist.
const LOCAL_ENDINGS: [&str; 7] = ["arpa", "internal", "invalid", "local", "localdomain", "localhost", "svc"];
/// Longest name in the DNS.
const MAX_NAME: usize = 253;
/// The most bytes before the host's name: more than servers accept for the head of a request.
const MAX_GREETING: usize = 32 * 1024;
/// The most pieces in which they may arrive: all of them are parsed again after each.
const MAX_PIECES: usize = 128;
/// Longest wait for them. Clients of protocols in which the server begins would wait for ever.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
/// The most HTTP headers up to the one with the host: more than servers accept.
const MAX_HEADERS: usize = 128;
/// The first byte of a handshake of TLS.
const HANDSHAKE: u8 = 22;

/// Returns whether a text is a name of the DNS, and so no notation of an address.
pub fn is_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let last = text.rsplit('.').next().unwrap_or_default();
    text.len() <= MAX_NAME && text.split('.').all(is_label) && last.starts_with(|c: char| c.is_ascii_alphabetic())
}

/// Returns whether a text in small letters can name a host of the internet.
pub fn is_public_name(text: &str) -> bool {
    is_name(text) && text.rsplit_once('.').is_some_and(|(_, last)| !LOCAL_ENDINGS.contains(&last))
}

/// Returns whether a text is a pattern.
pub fn is_pattern(text: &str) -> bool {
    text == "*" || text.strip_prefix("*.").is_some_and(is_name)
}

/// Returns the patterns that match a name in small letters, or all names of a pattern; the narrowest first.
pub fn covering(name: &str) -> Vec<String> {
    let plain = name.replacen("*.", "any.", 1);
    if !is_name(&plain) {
        return Vec::new();
    }
    let parents = plain.match_indices('.').map(|(at, _)| format!("*{}", &plain[at..]));
    parents.chain(is_public_name(&plain).then(|| "*".to_owned())).collect()
}

/// Reads the first bytes of a connection to the address of a pattern, and returns the host that they name, with these bytes.
///
/// # Errors
/// If they name no host of the pattern.
pub(crate) async fn read_host(stream: &mut (impl AsyncRead + Unpin), pattern: &str) -> io::Result<(String, Vec<u8>)> {
    let mut greeting = Vec::new();
    let reading = async {
        for _ in 0..MAX_PIECES {
            greeting.reserve(MAX_GREETING / 8);
            if stream.read_buf(&mut greeting).await? == 0 || greeting.len() > MAX_GREETING {
                return Err(unnamed());
            }
            let named = if greeting.starts_with(&[HANDSHAKE]) { tls_host(&greeting) } else { http_host(&greeting) };
            if let Some(host) = named? {
                return Ok(host);
            }
        }
        Err(unnamed())
    };
    let host = timeout(GREETING_TIMEOUT, reading).await.map_err(|_| unnamed())??;
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    if !is_name(&host) || !covering(&host).iter().any(|known| known.eq_ignore_ascii_case(pattern)) {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, format!("the host doesn't match {pattern}")));
    }
    Ok((host, greeting))
}

/// Returns the server's name in a ClientHello; `None` if that is incomplete.
fn tls_host(mut greeting: &[u8]) -> io::Result<Option<String>> {
    let mut acceptor = Acceptor::default();
    while acceptor.read_tls(&mut greeting)? > 0 {
        if let Some(accepted) = acceptor.accept().map_err(|_| unnamed())? {
            return accepted.client_hello().server_name().map(|name| Some(name.to_owned())).ok_or_else(unnamed);
        }
    }
    Ok(None)
}

/// Returns the host in the head of a request; `None` if that is incomplete.
fn http_host(greeting: &[u8]) -> io::Result<Option<String>> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let status = httparse::Request::new(&mut headers).parse(greeting);
    // Whatever follows the host is for the server to judge.
    match headers.iter().find(|header| header.name.eq_ignore_ascii_case("host")) {
        Some(host) => Ok(String::from_utf8_lossy(host.value).split(':').next().map(str::to_owned)),
        None if status == Ok(httparse::Status::Partial) => Ok(None),
        None => Err(unnamed()),
    }
}

fn unnamed() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "the connection doesn't name its destination host in a TLS handshake or an HTTP header",
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, crypto::aws_lc_rs};

    use super::*;

    fn client_hello(host: &'static str) -> Vec<u8> {
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
        let mut bytes = Vec::new();
        ClientConnection::new(Arc::new(config), host.try_into().unwrap()).unwrap().write_tls(&mut bytes).unwrap();
        bytes
    }

    /// Returns the host of a greeting that arrives in two pieces.
    async fn host(greeting: &[u8], pattern: &str) -> Option<String> {
        let (first, rest) = greeting.split_at(greeting.len() / 2);
        let (host, read) = read_host(&mut first.chain(rest), pattern).await.ok()?;
        assert!(greeting.starts_with(&read));
        Some(host)
    }

    #[tokio::test]
    async fn tls_and_http_tell_their_host() {
        assert_eq!(host(&client_hello("cdn.models.test"), "*.models.test").await.unwrap(), "cdn.models.test");
        let request = b"GET /a:b HTTP/1.1\r\nAccept: */*\r\nhost: Models.test:80\r\n\r\n";
        assert_eq!(host(request, "*").await.unwrap(), "models.test");
        assert_eq!(host(b"GET / HTTP/1.1\nHost: models.test \nnot a header\n", "*").await.unwrap(), "models.test");
    }

    #[tokio::test]
    async fn connection_gets_no_host_beyond_its_pattern() {
        assert_eq!(host(&client_hello("other.test"), "*.models.test").await, None);
        assert_eq!(host(&client_hello("192.0.2.1"), "*").await, None);
        for name in ["192.0.2.1", "192.0.2.1.", "[2001:db8::1]", "0xc0.0x201", "db", "a.internal", "*.a.test", ""] {
            assert_eq!(host(format!("GET / HTTP/1.1\r\nHost: {name}\r\n\r\n").as_bytes(), "*").await, None, "{name}");
        }
        assert_eq!(host(b"GET / HTTP/1.0\r\n\r\nHost: models.test\r\n", "*").await, None);
        assert_eq!(host(&[b'a'; 2 * MAX_GREETING], "*").await, None);
    }

    #[test]
    fn narrowest_pattern_comes_first() {
        assert_eq!(covering("a.b.test"), ["*.b.test", "*.test", "*"]);
        assert_eq!(covering("*.b.test"), ["*.b.test", "*.test", "*"]);
        assert!(!covering("db.shop.svc.cluster.local").contains(&"*".to_owned()));
    }
}
