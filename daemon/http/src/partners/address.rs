//! Addresses of gateways: this domain's own, and those of partners, whose URL may have a base path.

use std::{str::FromStr, sync::Arc};

use hyper::Uri;

use super::tls::Identity;

/// The port of a URL without one.
const HTTPS: u16 = 443;

/// This domain's running gateway.
#[derive(Debug, Clone)]
pub struct Gateway {
    /// The host and port at which partners reach it.
    pub authority: String,
    /// Its certificate, by which partners identify it.
    pub identity: Arc<Identity>,
}

impl Gateway {
    /// Returns its URL with the fingerprint of its present certificate, as the operators of partners need it.
    pub fn pinned_url(&self) -> String {
        format!("https://{}#{}", self.authority, hex::encode(self.identity.fingerprint()))
    }
}

/// The address of a partner's gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// A host name, or an IP address without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Host and port as written in the URL.
    pub authority: String,
    /// The path before that of each call, such as `/federation/v1`; may be empty.
    pub base: String,
}

/// A text is not the address of a gateway.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{text}' is not the address of a gateway: {why}; expected an address like https://host:port")]
pub struct ParseAddressError {
    text: String,
    why: &'static str,
}

impl FromStr for Address {
    type Err = ParseAddressError;

    fn from_str(text: &str) -> Result<Self, ParseAddressError> {
        let error = |why| ParseAddressError { text: text.chars().take(200).collect(), why };
        let uri: Uri = text.parse().map_err(|_| error("it is not a URL"))?;
        if uri.scheme_str() != Some("https") {
            return Err(error("it does not start with https://"));
        }
        if uri.query().is_some() {
            return Err(error("it has a query"));
        }
        let authority = uri.authority().ok_or_else(|| error("it has no host"))?;
        if authority.as_str().contains('@') {
            return Err(error("it has a user name"));
        }
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        // The parser ignores a port that is not a number, so it is parsed again here.
        let port = authority.as_str().strip_prefix(authority.host()).unwrap_or_default();
        let port = match port.strip_prefix(':') {
            None => HTTPS,
            Some(port) => port.parse().ok().filter(|port| *port > 0).ok_or_else(|| error("its port is invalid"))?,
        };
        if host.is_empty() {
            return Err(error("it has no host"));
        }
        Ok(Self {
            host: host.to_owned(),
            port,
            authority: authority.to_string(),
            base: uri.path().trim_end_matches('/').to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_have_a_path_and_need_not_have_a_port() {
        let read = |text: &str| text.parse::<Address>().map(|address| (address.host, address.port, address.base)).ok();
        let is = |host: &str, port, base: &str| Some((host.to_owned(), port, base.to_owned()));
        assert_eq!(read("https://192.0.2.1:7443"), is("192.0.2.1", 7443, ""));
        assert_eq!(read("https://op.example/"), is("op.example", 443, ""));
        assert_eq!(read("https://op.example:7443/federation/v1/"), is("op.example", 7443, "/federation/v1"));
        assert_eq!(read("https://[2001:db8::1]:7443"), is("2001:db8::1", 7443, ""));
        for bad in
            ["", "op.example", "http://op.example", "https://", "https://op.example:0", "https://op.example:lots"]
        {
            assert_eq!(read(bad), None, "{bad}");
        }
        for bad in ["https://me@op.example", "https://op.example?key=1", "https://op example"] {
            assert_eq!(read(bad), None, "{bad}");
        }
    }
}
