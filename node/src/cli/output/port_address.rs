//! Formats the local address of a workload's port.
//!
//! The API gives every TCP port an `http://` URL, and doesn't report its number inside the container. The protocol is
//! therefore inferred from the port's name, which is `port-NUMBER` unless the user has chosen one.

/// The numbers and customary names of well-known ports that don't use HTTP.
const NOT_HTTP: &[(u16, &[&str])] = &[
    (22, &["ssh"]),
    (25, &["smtp"]),
    (53, &["dns"]),
    (389, &["ldap"]),
    (1433, &["mssql"]),
    (1883, &["mqtt"]),
    (2181, &["zookeeper"]),
    (3306, &["mysql", "mariadb"]),
    (3389, &["rdp"]),
    (4222, &["nats"]),
    (5432, &["postgres", "postgresql"]),
    (5672, &["amqp"]),
    (5900, &["vnc"]),
    (6379, &["redis", "valkey"]),
    (9042, &["cql"]),
    (9092, &["kafka"]),
    (11211, &["memcache", "memcached"]),
    (27017, &["mongo", "mongodb"]),
];

/// Returns `HOST:PORT` for a port that is known not to use HTTP, and the URL for any other.
pub(crate) fn shown(name: &str, url: &str) -> String {
    match url.strip_prefix("http://") {
        Some(address) if is_other_protocol(name) => address.trim_end_matches('/').to_owned(),
        _ => url.to_owned(),
    }
}

fn is_other_protocol(name: &str) -> bool {
    let name = name.strip_prefix("port-").or_else(|| name.strip_prefix("tcp-")).unwrap_or(name);
    NOT_HTTP.iter().any(|(number, names)| name.parse() == Ok(*number) || names.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    const URL: &str = "http://127.0.0.1:40001/";

    #[test]
    fn well_known_ports_without_http_have_a_bare_address() {
        for name in ["port-5432", "port-22", "tcp-6379", "postgres", "tcp-postgresql"] {
            assert_eq!(shown(name, URL), "127.0.0.1:40001", "{name}");
        }
        assert_eq!(shown("redis", "http://[::1]:6379/"), "[::1]:6379");
    }

    #[test]
    fn other_ports_keep_their_url() {
        for name in ["http", "port-8080", "port-54321", "postgres-metrics"] {
            assert_eq!(shown(name, URL), URL, "{name}");
        }
        assert_eq!(shown("dns", "udp://127.0.0.1:40001"), "udp://127.0.0.1:40001");
    }
}
