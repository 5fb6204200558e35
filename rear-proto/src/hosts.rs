//! The internet hosts that a provider lets workloads reach.
//!
//! An entry is `HOST` or `HOST:PORT`. The host may be a pattern such as `*.example.org`, and `*` stands for any host or port.
//! These rules only select offers: the provider's driver decides about each connection.

use serde::{Deserialize, Serialize};

/// The hosts that an offer allows.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AllowedHosts {
    /// The entries for all workloads.
    pub reach: Vec<String>,
    /// Further entries for workloads of the provider's own domain. Other domains don't see them.
    pub own_reach: Vec<String>,
}

impl AllowedHosts {
    /// Returns the entries of both lists.
    pub fn entries(&self) -> impl Iterator<Item = &String> {
        self.reach.iter().chain(&self.own_reach)
    }

    /// Returns whether one of the entries covers an entry that a workload requests.
    pub fn allows(&self, requested: &str) -> bool {
        self.entries().any(|allowed| covers(allowed, requested))
    }
}

fn covers(allowed: &str, requested: &str) -> bool {
    let (pattern, allowed_port) = split_port(allowed);
    let (host, port) = split_port(requested);
    // A workload that names no port most likely uses HTTPS.
    let port = port.unwrap_or("443");
    let covers_port = match allowed_port {
        Some(allowed_port) => allowed_port == "*" || allowed_port == port,
        None if pattern == "*" => matches!(port, "80" | "443"),
        None => true,
    };
    covers_port && covers_host(pattern, host)
}

fn covers_host(pattern: &str, host: &str) -> bool {
    match pattern.strip_prefix('*') {
        Some("") => true,
        Some(suffix) if suffix.starts_with('.') => {
            let end = host.get(host.len().saturating_sub(suffix.len())..);
            end.is_some_and(|end| end.eq_ignore_ascii_case(suffix))
        }
        Some(_) | None => pattern.eq_ignore_ascii_case(host),
    }
}

fn split_port(entry: &str) -> (&str, Option<&str>) {
    match entry.rsplit_once(':') {
        // The colons in `[2001:db8::1]` belong to the address.
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        Some(_) | None => (entry, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_allowed_by_its_name_and_by_the_patterns_that_cover_it() {
        for allowed in ["cdn.models.test", "CDN.Models.test:443", "*.models.test", "*.TEST:*", "*", "*:*"] {
            assert!(covers(allowed, "cdn.models.test"), "{allowed}");
        }
        for allowed in ["models.test", "cdn.models.test:22", "*.cdn.models.test", "*.dels.test", "*dels.test"] {
            assert!(!covers(allowed, "cdn.models.test"), "{allowed}");
        }
    }

    #[test]
    fn a_pattern_is_only_allowed_as_a_whole() {
        assert!(covers("*.test", "*.models.test"));
        assert!(covers("*:*", "*:*"));
        assert!(!covers("cdn.models.test", "*.models.test"));
        assert!(!covers("*", "*:*"));
    }

    #[test]
    fn a_name_without_a_port_allows_all_ports_but_a_star_only_those_of_the_web() {
        assert!(covers("git.test", "git.test:22"));
        assert!(covers("[2001:db8::1]", "[2001:db8::1]:22"));
        assert!(covers("*", "git.test:80"));
        assert!(!covers("*", "git.test:22"));
    }
}
