//! Listen addresses: remembers them for the next run, and checks whether other machines can reach them.

use std::{
    net::{Ipv4Addr, TcpListener, UdpSocket},
    path::Path,
};

use durable::SmallFile;
use kernel::{Reach, ip_of};

/// Addresses to remember at most.
const MOST: usize = 16;

/// Reads the addresses on which earlier runs listened, the latest first; empty if unknown.
pub fn last(file: &Path) -> Vec<String> {
    let is_address = |line: &str| line.starts_with('/') && line.bytes().all(|byte| byte.is_ascii_graphic());
    let parse = |bytes: &[u8]| {
        // Without the end of the line, digits of a port may be missing.
        // Earlier versions wrote an empty file for a node that only dials.
        let is_whole = bytes.last().is_none_or(|last| *last == b'\n');
        let text = str::from_utf8(bytes).ok().filter(|text| is_whole && text.lines().all(is_address));
        text.map(|text| text.lines().map(str::to_owned).collect()).ok_or("it has no addresses")
    };
    SmallFile::new(file).read(parse).ok().flatten().unwrap_or_default()
}

/// The usual port of a node, so that a rule for the firewall can be written down.
const PORT: u16 = 7401;

/// Lets a new node listen on the usual port, unless another program does. It is then remembered as if the node had listened there, and a
/// node that listens only on loopback ignores it. Returns whether the port is free.
pub fn choose_usual_port(file: &Path) -> bool {
    let any = (Ipv4Addr::UNSPECIFIED, PORT);
    if UdpSocket::bind(any).is_err() || TcpListener::bind(any).is_err() {
        return false;
    }
    let ways = [format!("udp/{PORT}/quic-v1"), format!("tcp/{PORT}")];
    let addresses = ["ip4/0.0.0.0", "ip6/::"].iter().flat_map(|ip| ways.iter().map(move |way| format!("/{ip}/{way}")));
    remember(file, &addresses.collect::<Vec<_>>());
    true
}

/// Stores the current listen addresses. If that fails, the next run may listen on other ports.
pub fn remember(file: &Path, addresses: &[String]) {
    let former = last(file);
    let former = former.iter().filter(|address| !addresses.contains(address));
    let lines: String = addresses.iter().chain(former).take(MOST).map(|address| format!("{address}\n")).collect();
    if !lines.is_empty()
        && let Err(error) = SmallFile::new(file).update(lines.as_bytes())
    {
        tracing::warn!(%error, "cannot write {}: after a restart this node may listen on other ports", file.display());
    }
}

/// Returns advice if the node should listen on all addresses but the machine has only loopback.
pub fn unreachable_advice(configured: &[String], listening: &[String]) -> Option<&'static str> {
    let wants_all = configured.iter().filter_map(|address| ip_of(address)).any(|ip| ip.is_unspecified());
    let is_alone = listening.iter().filter_map(|address| ip_of(address)).all(|ip| ip.is_loopback());
    (wants_all && is_alone).then_some(
        "no other machine can reach this node: this machine has only loopback addresses. Connect the machine to a \
         network; the node will listen on that network as soon as the machine has an address",
    )
}

/// The address for members whose firewalls only allow outgoing HTTPS.
pub const HTTPS: &str = "/ip4/0.0.0.0/tcp/443";

/// Returns whether no other program listens on the port of HTTPS. The daemon may have the right to use it although the caller doesn't.
pub fn is_https_free() -> bool {
    !TcpListener::bind((Ipv4Addr::UNSPECIFIED, 443)).is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse)
}

/// Returns whether other networks could reach this node at [`HTTPS`], and it doesn't listen there yet.
pub fn lacks_https(listening: &[String], external: &[String]) -> bool {
    let is_https = |address: &String| address.ends_with("/tcp/443");
    let is_public = |address: &String| ip_of(address).is_some_and(|ip| ip.is_ipv4() && Reach::of(ip) == Reach::World);
    (listening.iter().any(is_public) || external.iter().any(is_https)) && !listening.iter().any(is_https)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn texts(addresses: &[&str]) -> Vec<String> {
        addresses.iter().map(|address| (*address).to_owned()).collect()
    }

    #[test]
    fn only_a_node_that_listens_on_all_addresses_gets_advice() {
        let loopback = ["/ip4/127.0.0.1/tcp/1", "/ip6/::1/tcp/1"];
        for (configured, listening, is_so) in [
            (&["/ip4/0.0.0.0/tcp/0", "/ip6/::/tcp/0"][..], &loopback[..], true),
            (&["/ip4/0.0.0.0/tcp/0"], &["/ip4/127.0.0.1/tcp/1", "/ip4/10.0.0.1/tcp/1"], false),
            (&["/ip6/::/tcp/0"], &["/ip6/::1/tcp/1", "/ip6/fd77::6/tcp/1"], false),
            (&["/ip4/127.0.0.1/tcp/0"], &["/ip4/127.0.0.1/tcp/1"], false),
            (&[], &[], false),
        ] {
            let advice = unreachable_advice(&texts(configured), &texts(listening));
            assert_eq!(advice.is_some(), is_so, "{configured:?} {listening:?}");
        }
    }

    #[test]
    fn only_a_node_that_other_networks_can_reach_takes_the_port_of_https() {
        for (listening, external, is_so) in [
            (&["/ip4/198.51.100.1/tcp/7401"][..], &[][..], true),
            (&["/ip4/198.51.100.1/tcp/443"], &[], false),
            (&["/ip4/192.168.1.2/tcp/7401", "/ip6/2001:db8::1/tcp/7401"], &["/dns/a.example/tcp/7401"], false),
            (&["/ip4/192.168.1.2/tcp/7401"], &["/dns/a.example/tcp/443"], true),
        ] {
            assert_eq!(lacks_https(&texts(listening), &texts(external)), is_so, "{listening:?} {external:?}");
        }
    }

    #[test]
    fn remembered_addresses_are_read_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("listened");
        let addresses = texts(&["/ip4/127.0.0.1/tcp/1", "/ip6/::1/tcp/2"]);
        assert!(last(&file).is_empty(), "must be empty before the first run");
        std::fs::write(&file, "").unwrap();
        assert!(last(&file).is_empty(), "an empty file must not count as damaged");
        assert!(file.exists(), "an empty file must not count as damaged");
        remember(&file, &addresses);
        assert_eq!(last(&file), addresses);
        remember(&file, &texts(&["/ip6/::1/tcp/2", "/ip4/10.0.0.1/tcp/1"]));
        assert_eq!(last(&file), texts(&["/ip6/::1/tcp/2", "/ip4/10.0.0.1/tcp/1", "/ip4/127.0.0.1/tcp/1"]));
    }
}
