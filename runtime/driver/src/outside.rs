//! Connections to hosts outside of this node.
//!
//! Names must resolve to public addresses, so that DNS can't lead a workload into the provider's own network. A private
//! address must be allowed explicitly.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::sync::LazyLock;

use tokio::net::TcpStream;

use crate::fair::FairSemaphore;

/// Each lookup blocks a thread, and a workload can choose names whose servers never answer. The process needs its other threads,
/// and other workloads their lookups.
static LOOKUPS: LazyLock<FairSemaphore> = LazyLock::new(|| FairSemaphore::new(512, 8));

/// Why a host can't be reached.
#[derive(Debug, thiserror::Error)]
pub enum OutsideError {
    /// No name server knows it.
    #[error("cannot resolve the host name")]
    Unknown,
    /// It has only private addresses.
    #[error("the host name does not resolve to a public IP address")]
    Private,
    /// It accepts no connection.
    #[error(transparent)]
    Connect(#[from] io::Error),
}

/// Connects to a port of a host, given by name or address, for the workload with this id.
///
/// # Errors
/// If the host has no public address, or doesn't accept the connection.
pub async fn connect(id: &str, host: &str, port: u16) -> Result<TcpStream, OutsideError> {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let addresses: Vec<SocketAddr> = match host.parse::<IpAddr>() {
        Ok(address) => vec![(address, port).into()],
        Err(_) => {
            let all = look_up(id, host.to_owned(), port).await.ok_or(OutsideError::Unknown)?;
            let public: Vec<_> = all.filter(|address| is_public(address.ip())).collect();
            if public.is_empty() {
                return Err(OutsideError::Private);
            }
            public
        }
    };
    Ok(TcpStream::connect(addresses.as_slice()).await?)
}

async fn look_up(id: &str, host: String, port: u16) -> Option<impl Iterator<Item = SocketAddr>> {
    let permit = LOOKUPS.take(id).await.ok()?;
    // The thread keeps the permit, also when nobody waits for it any more.
    let blocking = move || {
        let _permit = permit;
        (host, port).to_socket_addrs().ok()
    };
    tokio::task::spawn_blocking(blocking).await.ok()?
}

/// Returns whether an address is public, according to the IANA registries of special-purpose addresses.
fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => match (address.to_ipv4(), address.segments()) {
            (Some(inner), _) => is_public_v4(inner),
            // NAT64 (64:ff9b::/96) and 6to4 (2002::/16) addresses contain an IPv4 address, which decides.
            (None, [0x64, 0xff9b, 0, 0, 0, 0, high, low]) | (None, [0x2002, high, low, ..]) => {
                is_public_v4(Ipv4Addr::from((u32::from(high) << 16) | u32::from(low)))
            }
            (None, segments) => is_public_v6(segments),
        },
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let special = address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || address.is_multicast()
        || address.is_documentation();
    let in_special_block = matches!(
        address.octets(),
        [0, ..] | [100, 64..=127, ..] | [192, 0, 0, _] | [198, 18..=19, ..] | [240..=255, ..]
    );
    // The address at which Azure's machines get their settings, and the Services of Google's clusters.
    let is_inside_cloud = matches!(address.octets(), [168, 63, 129, 16] | [34, 118, 224..=239, _]);
    !special && !in_special_block && !is_inside_cloud
}

/// IANA only assigns addresses in 2000::/3, of which 2001:0::/23 and 2001:db8::/32 are special.
fn is_public_v6(segments: [u16; 8]) -> bool {
    let [first, second, ..] = segments;
    (0x2000..=0x3fff).contains(&first) && !(first == 0x2001 && (second < 0x200 || second == 0xdb8))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn names_resolve_to_public_addresses_only() {
        for address in ["1.1.1.1", "172.15.0.1", "100.63.0.1", "2606:4700::1111", "::ffff:1.1.1.1", "64:ff9b::101:101"]
        {
            assert!(is_public(address.parse().unwrap()), "{address}");
        }
        for address in [
            "127.0.0.1",
            "0.0.0.0",
            "10.1.2.3",
            "172.16.0.1",
            "192.168.0.1",
            "169.254.169.254",
            "168.63.129.16",
            "34.118.224.1",
            "100.64.0.1",
            "198.18.0.1",
            "224.0.0.1",
            "255.255.255.255",
            "::",
            "::1",
            "fe80::1",
            "fd00::1",
            "ff02::1",
            "2001:db8::1",
            "::ffff:127.0.0.1",
            "::127.0.0.1",
            "64:ff9b::7f00:1",
            "2002:7f00:1::",
        ] {
            assert!(!is_public(address.parse().unwrap()), "{address}");
        }
    }
}
