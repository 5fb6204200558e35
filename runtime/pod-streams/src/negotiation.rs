//! The answer to a client that wants to upgrade its connection.

use rear_proto::pod::{PodAnswer, Upgrade};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Speak with a program.
    Command,
    /// Connect to ports.
    Ports,
}

/// The protocol of a connection that is upgraded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Accepted {
    pub(crate) transport: Transport,
    /// Version of the streams' meaning. The first ones have no terminal size, and end with a text instead of a status.
    pub(crate) version: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Spdy,
    /// Old browsers send text, with the bytes in Base64.
    WebSocket {
        is_text: bool,
    },
}

/// The names of the protocols, each with its version.
const COMMAND: [(&str, u8); 4] =
    [("v4.channel.k8s.io", 4), ("v3.channel.k8s.io", 3), ("v2.channel.k8s.io", 2), ("channel.k8s.io", 1)];
const PORTS: [(&str, u8); 1] = [("portforward.k8s.io", 1)];
/// The names in a WebSocket, each with whether it is text, and its version. From the fifth on, a client can end its input.
/// The first ones have a terminal size here, as the third has in SPDY.
const WEB_SOCKET: [(&str, bool, u8); 5] = [
    ("v5.channel.k8s.io", false, 5),
    ("v4.channel.k8s.io", false, 4),
    ("v4.base64.channel.k8s.io", true, 4),
    ("channel.k8s.io", false, 3),
    ("base64.channel.k8s.io", true, 3),
];

/// Answers a request for an upgrade.
///
/// # Errors
/// The text for a client whose protocols are all unknown.
pub fn accept(upgrade: &Upgrade, purpose: Purpose) -> Result<(PodAnswer, Accepted), String> {
    let values = |name: &str| {
        let found = upgrade.headers.iter().filter(move |(known, _)| known.eq_ignore_ascii_case(name));
        found.flat_map(|(_, value)| value.split(',').map(str::trim)).collect::<Vec<_>>()
    };
    let (mut headers, accepted) = if values("upgrade").iter().any(|value| value.eq_ignore_ascii_case("websocket")) {
        web_socket(&values("sec-websocket-key"), &values("sec-websocket-protocol"))?
    } else {
        spdy(&values("x-stream-protocol-version"), purpose)?
    };
    headers.push(("connection", "Upgrade".to_owned()));
    let headers = headers.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    Ok((PodAnswer { status: 101, headers }, accepted))
}

type Headers = Vec<(&'static str, String)>;

fn spdy(offered: &[&str], purpose: Purpose) -> Result<(Headers, Accepted), String> {
    let known: &[(&str, u8)] = match purpose {
        Purpose::Command => &COMMAND,
        Purpose::Ports => &PORTS,
    };
    let mut headers = vec![("upgrade", "SPDY/3.1".to_owned())];
    let version = match offered.iter().find_map(|name| known.iter().find(|(known, _)| known == name)) {
        Some((name, version)) => {
            headers.push(("x-stream-protocol-version", (*name).to_owned()));
            *version
        }
        // The first clients name none.
        None if offered.is_empty() => 1,
        None => return Err(unknown(offered, known.iter().map(|(name, _)| *name))),
    };
    Ok((headers, Accepted { transport: Transport::Spdy, version }))
}

fn web_socket(keys: &[&str], offered: &[&str]) -> Result<(Headers, Accepted), String> {
    let key = keys.first().ok_or("the WebSocket request has no Sec-WebSocket-Key header")?;
    let mut headers =
        vec![("upgrade", "websocket".to_owned()), ("sec-websocket-accept", derive_accept_key(key.as_bytes()))];
    let found = offered.iter().find_map(|name| WEB_SOCKET.iter().find(|(known, ..)| known == name));
    let (is_text, version) = match found {
        Some((name, is_text, version)) => {
            headers.push(("sec-websocket-protocol", (*name).to_owned()));
            (*is_text, *version)
        }
        None if offered.is_empty() => (false, 3),
        None => return Err(unknown(offered, WEB_SOCKET.iter().map(|(name, ..)| *name))),
    };
    Ok((headers, Accepted { transport: Transport::WebSocket { is_text }, version }))
}

fn unknown<'a>(offered: &[&str], known: impl Iterator<Item = &'a str>) -> String {
    let known: Vec<_> = known.collect();
    format!("none of the requested protocols ({}) is supported: use one of {}", offered.join(", "), known.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrade(headers: &[(&str, &str)]) -> Upgrade {
        let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Upgrade { method: "POST".to_owned(), headers }
    }

    fn header<'a>(answer: &'a PodAnswer, name: &str) -> Option<&'a str> {
        answer.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    #[test]
    fn first_known_protocol_of_the_client_is_chosen() {
        let offered = [
            ("upgrade", "SPDY/3.1"),
            ("x-stream-protocol-version", "v9.channel.k8s.io"),
            ("x-stream-protocol-version", "v4.channel.k8s.io, v3.channel.k8s.io"),
        ];
        let (answer, accepted) = accept(&upgrade(&offered), Purpose::Command).unwrap();
        assert_eq!((answer.status, header(&answer, "upgrade")), (101, Some("SPDY/3.1")));
        assert_eq!(header(&answer, "x-stream-protocol-version"), Some("v4.channel.k8s.io"));
        assert_eq!(accepted, Accepted { transport: Transport::Spdy, version: 4 });
        assert!(accept(&upgrade(&offered), Purpose::Ports).unwrap_err().contains("portforward.k8s.io"));
    }

    #[test]
    fn web_socket_is_answered_with_its_key() {
        // The key and its answer are the example of RFC 6455.
        let offered = [
            ("upgrade", "WebSocket"),
            ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
            ("sec-websocket-protocol", "base64.channel.k8s.io"),
        ];
        let (answer, accepted) = accept(&upgrade(&offered), Purpose::Command).unwrap();
        assert_eq!(header(&answer, "sec-websocket-accept"), Some("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="));
        assert_eq!(accepted, Accepted { transport: Transport::WebSocket { is_text: true }, version: 3 });
        assert!(accept(&upgrade(&offered[..1]), Purpose::Command).is_err());
    }
}
