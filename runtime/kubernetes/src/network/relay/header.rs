//! The first bytes of each stream, and datagrams in streams.
//!
//! ```text
//! kind (1) │ port (2) │ IPv6 address, or IPv4 in that form (16)
//! ```

use std::io;
use std::net::{IpAddr, Ipv6Addr};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The answer to a header, if everything went well.
pub(super) const DONE: u8 = 1;
/// The answer otherwise.
pub(super) const FAILED: u8 = 0;

/// A transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

impl Protocol {
    /// Returns its name in Kubernetes.
    pub(crate) fn name(self) -> String {
        if self == Self::Tcp { "TCP" } else { "UDP" }.to_owned()
    }
}

/// The purpose of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Header {
    /// Answer at once.
    Ping,
    /// Connect to an address.
    Connect { address: IpAddr, port: u16 },
    /// Listen on a port as long as the stream is open.
    Listen { protocol: Protocol, port: u16 },
    /// A connection or a datagram has arrived on a port.
    Arrived { protocol: Protocol, port: u16, from: IpAddr },
}

impl Header {
    pub(super) async fn write(self, stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let nowhere = IpAddr::V6(Ipv6Addr::UNSPECIFIED);
        let (kind, port, address) = match self {
            Self::Ping => (0, 0, nowhere),
            Self::Connect { address, port } => (1, port, address),
            Self::Listen { protocol: Protocol::Tcp, port } => (2, port, nowhere),
            Self::Listen { protocol: Protocol::Udp, port } => (3, port, nowhere),
            Self::Arrived { protocol: Protocol::Tcp, port, from } => (4, port, from),
            Self::Arrived { protocol: Protocol::Udp, port, from } => (5, port, from),
        };
        let address = match address {
            IpAddr::V4(address) => address.to_ipv6_mapped(),
            IpAddr::V6(address) => address,
        };
        let bytes = [&[kind][..], &port.to_be_bytes(), &address.octets()].concat();
        stream.write_all(&bytes).await?;
        stream.flush().await
    }

    pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let kind = stream.read_u8().await?;
        let port = stream.read_u16().await?;
        let address = IpAddr::V6(stream.read_u128().await?.into()).to_canonical();
        Ok(match kind {
            0 => Self::Ping,
            1 => Self::Connect { address, port },
            2 => Self::Listen { protocol: Protocol::Tcp, port },
            3 => Self::Listen { protocol: Protocol::Udp, port },
            4 => Self::Arrived { protocol: Protocol::Tcp, port, from: address },
            5 => Self::Arrived { protocol: Protocol::Udp, port, from: address },
            _ => return Err(io::ErrorKind::InvalidData.into()),
        })
    }
}

pub(super) async fn write_datagram(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    let length = u16::try_from(bytes.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), bytes].concat()).await?;
    stream.flush().await
}

pub(super) async fn read_datagram(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn headers_are_read_as_they_were_written() {
        let protocol = Protocol::Udp;
        let from = "2001:db8::1".parse().unwrap();
        let headers = [
            Header::Ping,
            Header::Connect { address: "192.0.2.1".parse().unwrap(), port: 80 },
            Header::Listen { protocol: Protocol::Tcp, port: 40_000 },
            Header::Arrived { protocol, port: 53, from },
        ];
        for header in headers {
            let mut bytes = Vec::new();
            header.write(&mut bytes).await.unwrap();
            assert_eq!(Header::read(&mut bytes.as_slice()).await.unwrap(), header);
        }
    }
}
