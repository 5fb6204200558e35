//! The reach of network addresses: from where a connection to them can work.

use core::net::{IpAddr, Ipv4Addr};

/// The part of the network in which an address means one machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Only the machine itself.
    Machine,
    /// A private network, such as a home, an office or a VPN.
    Site,
    /// The internet.
    World,
}

impl Reach {
    /// Returns the reach of an IP address.
    pub fn of(ip: IpAddr) -> Self {
        match ip.to_canonical() {
            ip if ip.is_loopback() => Self::Machine,
            IpAddr::V4(ip) if ip.is_private() || ip.is_link_local() || is_shared(ip) || ip.is_broadcast() => Self::Site,
            IpAddr::V6(ip) if ip.is_unique_local() || ip.is_unicast_link_local() => Self::Site,
            IpAddr::V4(_) | IpAddr::V6(_) => Self::World,
        }
    }

    /// Returns the reach of a multiaddress, such as `/ip4/192.168.1.12/tcp/7401`. Names count as public.
    pub fn of_address(address: &str) -> Self {
        ip_of(address).map_or(Self::World, Self::of)
    }
}

/// Returns the IP address with which a multiaddress begins; `None` if it begins with a name.
pub fn ip_of(address: &str) -> Option<IpAddr> {
    let rest = address.strip_prefix("/ip4/").or_else(|| address.strip_prefix("/ip6/"))?;
    Some(rest.split('/').next()?.parse::<IpAddr>().ok()?.to_canonical())
}

/// Returns whether an address belongs to carrier-grade NAT (RFC 6598: 100.64.0.0/10).
fn is_shared(ip: Ipv4Addr) -> bool {
    let [first, second, ..] = ip.octets();
    first == 100 && (64..128).contains(&second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_reach_a_machine_a_site_or_the_world() {
        for (address, reach) in [
            ("/ip4/127.0.0.1/tcp/1", Reach::Machine),
            ("/ip6/::1/tcp/1", Reach::Machine),
            ("/ip4/192.168.1.12/udp/1/quic-v1", Reach::Site),
            ("/ip4/100.64.0.7/tcp/1", Reach::Site),
            ("/ip6/::ffff:10.0.0.1/tcp/1", Reach::Site),
            ("/ip6/fd00::1/tcp/1", Reach::Site),
            ("/ip4/100.128.0.7/tcp/1", Reach::World),
            ("/ip6/2001:db8::1/tcp/1", Reach::World),
            ("/dns4/node.example/tcp/1", Reach::World),
        ] {
            assert_eq!(Reach::of_address(address), reach, "{address}");
        }
    }
}
