//! Patterns for the hosts that a workload may access: `example.org`, `example.org:8080`, `*.example.org`,
//! `[2001:db8::1]:80`, and `*` for all names of the internet.
//!
//! A pattern without a port, or with `*`, matches all ports. A request without a port uses the default of its scheme (RFC 3986,
//! section 3.2.3). Names are case-insensitive (RFC 4343).

use std::fmt;
use std::net::IpAddr;

use driver::patterns::is_public_name;

/// A pattern for hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HostPattern {
    name: Name,
    port: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Name {
    Address(IpAddr),
    Host(String),
    /// Matches all names that end in a dot and this name.
    Subdomains(String),
    /// Matches all names of the internet. It matches no address, because a workload may open a private one that a pattern matches.
    Any,
}

/// Returns the intersection of two patterns as a pattern; `None` if it is empty.
pub fn common_hosts(one: &str, other: &str) -> Option<String> {
    let one = HostPattern::read(one);
    let other = HostPattern::read(other);
    let port = match (one.port, other.port) {
        (Some(one), Some(other)) if one != other => return None,
        (one, other) => one.or(other),
    };
    let name = if one.name.covers(&other.name) {
        other.name
    } else if other.name.covers(&one.name) {
        one.name
    } else {
        return None;
    };
    Some(HostPattern { name, port }.to_string())
}

impl HostPattern {
    pub(crate) fn read(entry: &str) -> Self {
        let (host, port) = split(entry.trim());
        let name = match host.strip_prefix("*.") {
            Some(parent) if !parent.is_empty() => Name::Subdomains(plain(parent)),
            _ if host == "*" => Name::Any,
            _ => Name::of(host),
        };
        Self { name, port }
    }

    pub(crate) fn is_whole_internet(&self) -> bool {
        self.name == Name::Any
    }

    /// Returns whether the pattern names exactly this host, with any port.
    pub(crate) fn names_host(&self, host: &str) -> bool {
        self.name == Name::of(host)
    }

    /// Returns whether the pattern matches a host and port.
    pub(crate) fn matches_host(&self, host: &str, port: u16) -> bool {
        self.port.is_none_or(|own| own == port) && self.name.covers(&Name::of(host.trim_matches(['[', ']'])))
    }
}

impl Name {
    fn of(host: &str) -> Self {
        host.parse().map_or_else(|_| Self::Host(plain(host)), Self::Address)
    }

    fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Subdomains(parent), Self::Host(name) | Self::Subdomains(name)) => {
                self == other
                    || name.strip_suffix(parent.as_str()).is_some_and(|rest| rest.len() > 1 && rest.ends_with('.'))
            }
            (Self::Any, Self::Host(name)) => is_public_name(name),
            (Self::Any, Self::Subdomains(parent)) => is_public_name(&format!("any.{parent}")),
            (Self::Address(_) | Self::Host(_) | Self::Subdomains(_) | Self::Any, _) => self == other,
        }
    }
}

/// Splits off the port, if there is one. An IPv6 address with a port must be in brackets.
fn split(entry: &str) -> (&str, Option<u16>) {
    if let Some((address, rest)) = entry.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return match rest.strip_prefix(':').map(str::parse::<u16>) {
            Some(Ok(port)) => (address, Some(port)),
            None if rest.is_empty() => (address, None),
            // Don't treat an invalid port as a missing one, which would match all ports.
            Some(Err(_)) | None => (entry, None),
        };
    }
    match entry.split_once(':') {
        Some((host, "*")) => (host, None),
        Some((host, port)) => port.parse().map_or((entry, None), |port| (host, Some(port))),
        None => (entry, None),
    }
}

/// Normalises a name for comparisons. A trailing dot only marks it as fully qualified.
fn plain(name: &str) -> String {
    name.trim_suffix('.').to_ascii_lowercase()
}

impl fmt::Display for HostPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Name::Address(IpAddr::V6(address)) => write!(f, "[{address}]")?,
            Name::Address(address) => write!(f, "{address}")?,
            Name::Host(name) => write!(f, "{name}")?,
            Name::Subdomains(parent) => write!(f, "*.{parent}")?,
            Name::Any => write!(f, "*")?,
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(entry: &str, host: &str, port: u16, expected: bool) {
        assert_eq!(HostPattern::read(entry).matches_host(host, port), expected, "{entry} {host} {port}");
    }

    #[test]
    fn only_named_hosts_are_allowed() {
        check("example.org", "example.org", 80, true);
        check("example.org", "EXAMPLE.org", 8080, true);
        check("Example.ORG", "example.org.", 80, true);
        check("example.org", "www.example.org", 80, false);
        check("example.org", "example.org.evil.net", 80, false);
        check("example.org:8080", "example.org", 8080, true);
        check("example.org:8080", "example.org", 80, false);
        check("*.example.org", "www.Example.org", 80, true);
        check("*.example.org", "a.b.example.org", 80, true);
        check("*.example.org", "example.org", 80, false);
        check("*.example.org", "evilexample.org", 80, false);
        check("*.example.org", ".example.org", 80, false);
        check("*", "example.org", 80, true);
        for host in ["192.0.2.1", "192.0.2.1.", "[2001:db8::1]", "localhost", "a.internal"] {
            check("*", host, 80, false);
        }
        check("*.", "example.org", 80, false);
        check("", "example.org", 80, false);
        check("example.org:http", "example.org", 80, false);
    }

    #[test]
    fn all_notations_of_an_address_are_equal() {
        check("::1", "[::1]", 80, true);
        check("[::1]", "[0:0:0:0:0:0:0:1]", 8080, true);
        check("[::1]:80", "[::1]", 80, true);
        check("[::1]:80", "[::1]", 81, false);
        check("[::1]:http", "[::1]", 80, false);
        check("[::1]80", "[::1]", 80, false);
        check("127.0.0.1:80", "127.0.0.1", 80, true);
        check("2001:DB8::1", "[2001:db8::1]", 80, true);
    }

    #[test]
    fn common_hosts_is_intersection() {
        let check = |one, other, expected: Option<&str>| {
            assert_eq!(common_hosts(one, other).as_deref(), expected, "{one} {other}");
            assert_eq!(common_hosts(other, one).as_deref(), expected, "{other} {one}");
        };
        check("example.org", "Example.org", Some("example.org"));
        check("example.org", "example.org:80", Some("example.org:80"));
        check("example.org:81", "example.org:80", None);
        check("*.example.org", "www.example.org:80", Some("www.example.org:80"));
        check("*.example.org:80", "*.www.example.org", Some("*.www.example.org:80"));
        check("*.example.org", "example.org", None);
        check("[::1]:80", "::1", Some("[::1]:80"));
        check("127.0.0.1", "127.0.0.1", Some("127.0.0.1"));
        check("127.0.0.1", "127.0.0.2", None);
        check("*:*", "*.example.org", Some("*.example.org"));
        check("*:*", "*:443", Some("*:443"));
        check("*:443", "example.org", Some("example.org:443"));
        for other in ["192.0.2.1", "192.0.2.1.", "*.2.1", "[2001:db8::1]:80", "db", "example.org:http"] {
            check("*", other, None);
        }
    }
}
