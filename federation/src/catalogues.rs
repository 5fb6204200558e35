//! Addresses of the catalogues in a node's configuration: multiaddresses that end in a peer id.

use std::{fmt, net::IpAddr, str::FromStr};

use kernel::NodeId;
use rear_proto::limits::MAX_WORD;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A catalogue's address, written as `/ip4/192.0.2.1/udp/7401/quic-v1/p2p/12D3KooW…`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogueAddress {
    /// The catalogue's node id.
    pub node: NodeId,
    /// The catalogue's multiaddress, without the peer id.
    pub address: String,
}

/// A text that is not a catalogue's address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{text}' is not a catalogue address: {why}; write it like /ip4/192.0.2.1/udp/7401/quic-v1/p2p/12D3KooW…")]
pub struct ParseCatalogueError {
    text: String,
    why: &'static str,
}

impl ParseCatalogueError {
    /// Creates an error that quotes at most the first 80 characters of `text`.
    fn new(text: &str, why: &'static str) -> Self {
        Self { text: text.chars().take(80).collect(), why }
    }
}

impl FromStr for CatalogueAddress {
    type Err = ParseCatalogueError;

    fn from_str(text: &str) -> Result<Self, ParseCatalogueError> {
        if text.len() > MAX_WORD {
            return Err(ParseCatalogueError::new(text, "it is too long"));
        }
        let Some((address, peer)) = text.split_once("/p2p/") else {
            return Err(ParseCatalogueError::new(text, "it does not end in /p2p/ and a peer id"));
        };
        let node = peer.parse().map_err(|_| ParseCatalogueError::new(text, "the part after /p2p/ is not a peer id"))?;

        let parts: Vec<&str> = address.split('/').collect();
        let ["", host_kind, host, transport, port, rest @ ..] = parts.as_slice() else {
            return Err(ParseCatalogueError::new(text, "it has no host and port"));
        };
        let is_valid_host = match *host_kind {
            "ip4" => host.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv4()),
            "ip6" => host.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv6()),
            "dns" | "dns4" | "dns6" => !host.is_empty(),
            _ => false,
        };
        if !is_valid_host {
            return Err(ParseCatalogueError::new(
                text,
                "it does not begin with /ip4/, /ip6/ or /dns/ and a valid host",
            ));
        }
        let is_valid_port = port.parse::<u16>().is_ok_and(|port| port > 0);
        if !matches!(*transport, "udp" | "tcp") || !is_valid_port {
            return Err(ParseCatalogueError::new(text, "/udp/ or /tcp/ and a valid port must follow the host"));
        }
        if rest.iter().any(|part| part.is_empty()) {
            return Err(ParseCatalogueError::new(text, "it contains an empty part"));
        }

        Ok(Self { node, address: address.to_owned() })
    }
}

impl fmt::Display for CatalogueAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/p2p/{}", self.address, self.node)
    }
}

impl Serialize for CatalogueAddress {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for CatalogueAddress {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn catalogue_address_round_trips() {
        let peer = NodeId([7; 32]);
        for address in ["/ip4/192.0.2.1/udp/7401/quic-v1", "/ip6/::1/tcp/1", "/dns/k.example/udp/65535/quic-v1"] {
            let text = format!("{address}/p2p/{peer}");
            let read: CatalogueAddress = text.parse().unwrap();
            assert_eq!((read.node, read.address.as_str(), read.to_string()), (peer, address, text));
        }
    }

    #[test]
    fn invalid_catalogue_address_is_refused_with_reason() {
        let peer = NodeId([7; 32]);
        for (text, why) in [
            ("/ip4/192.0.2.1/udp/7401/quic-v1".to_owned(), "end in /p2p/"),
            (format!("/ip4/192.0.2.1/udp/7401/quic-v1/p2p/{}", &peer.to_string()[1..]), "not a peer id"),
            (format!("/ip4/192.0.2.1/udp/7401/p2p/{peer}/p2p-circuit"), "not a peer id"),
            (format!("/ip4/256.0.2.1/udp/7401/p2p/{peer}"), "host"),
            (format!("/ip4/::1/udp/7401/p2p/{peer}"), "host"),
            (format!("ip4/192.0.2.1/udp/7401/p2p/{peer}"), "no host and port"),
            (format!("/ip4/192.0.2.1/udp/70000/p2p/{peer}"), "port"),
            (format!("/ip4/192.0.2.1/udp/0/p2p/{peer}"), "port"),
            (format!("/ip4/192.0.2.1/sctp/1/p2p/{peer}"), "port"),
            (format!("/ip4/192.0.2.1/udp/1//x/p2p/{peer}"), "empty"),
            (format!("/p2p/{peer}"), "no host and port"),
            (format!("/dns/{}/udp/1/p2p/{peer}", "x".repeat(300)), "too long"),
        ] {
            let error = text.parse::<CatalogueAddress>().unwrap_err().to_string();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
