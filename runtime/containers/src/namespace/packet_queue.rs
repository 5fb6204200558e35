//! Holds back the first packet of each connection to a name, until the daemon has [decided](crate::network::handshakes) on it.
//!
//! This runs in the pod's namespace, since the kernel only takes verdicts from a process with `NET_ADMIN` there. While no daemon is
//! connected, packets pass at once.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;

use netlink_bindings::utils::{align, find_attr, push_header};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send, sockopt};

use super::rules::{self, REFUSED_MARK, Redirect};

// The messages and attributes of linux/netfilter/nfnetlink_queue.h.
const MSG_PACKET: u16 = 0x300;
const MSG_VERDICT: u16 = 0x301;
const MSG_CONFIG: u16 = 0x302;
const PACKET_HDR: u16 = 1;
const VERDICT_HDR: u16 = 2;
const MARK: u16 = 3;
const PAYLOAD: u16 = 10;
const BIND: (u16, &[u8]) = (1, &[1, 0, 0, 0]);
/// Asks for the first 64 bytes of each packet, which always include its ports.
const COPY_HEADERS: (u16, &[u8]) = (2, &[0, 0, 0, 64, 2]);
/// The length of netlink's and netfilter's headers.
const HEADERS: usize = 20;
/// Room for the 1,024 packets that the kernel queues at most.
const RECEIVE_BUFFER: usize = 1 << 20;

// The verdicts in the daemon's responses.
const DROP: u8 = 0;
const ACCEPT: u8 = 1;
const REFUSE: u8 = 2;
const ROUTE: u8 = 3;

/// The number of the next queue. The previous one may not be closed yet.
static NEXT_QUEUE: AtomicU16 = AtomicU16::new(0);

/// A held packet, as the daemon gets it: its id, its destination address, and both ports.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Packet(pub(crate) [u8; 12]);

/// The daemon's decision on a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Drop,
    Accept,
    Refuse,
    /// It takes the route with this address to a neighbour. Only a program that has created the route gets this.
    Route(Ipv4Addr),
}

impl Packet {
    fn parse(message: &[u8]) -> Option<Self> {
        let attributes = message.get(HEADERS..).filter(|_| message[4..6] == MSG_PACKET.to_ne_bytes())?;
        let header = find_attr(attributes, PACKET_HDR)?;
        let ip = find_attr(attributes, PAYLOAD)?;
        let tcp = ip.get(usize::from(ip.first()? & 0xf) * 4..)?;
        [header.get(..4)?, ip.get(16..20)?, tcp.get(..4)?].concat().try_into().ok().map(Self)
    }

    /// Returns its source port and its destination.
    pub(crate) const fn connection(self) -> (u16, SocketAddrV4) {
        let [.., a, b, c, d, from_high, from_low, to_high, to_low] = self.0;
        let to = SocketAddrV4::new(Ipv4Addr::new(a, b, c, d), u16::from_be_bytes([to_high, to_low]));
        (u16::from_be_bytes([from_high, from_low]), to)
    }

    /// Returns the daemon's response: the id, the verdict, and the address of a route.
    pub(crate) fn response(self, verdict: Verdict) -> Vec<u8> {
        let id = &self.0[..4];
        match verdict {
            Verdict::Drop => [id, &[DROP]].concat(),
            Verdict::Accept => [id, &[ACCEPT]].concat(),
            Verdict::Refuse => [id, &[REFUSE]].concat(),
            Verdict::Route(address) => [id, &[ROUTE], &address.octets()].concat(),
        }
    }
}

/// Starts to hold the connections that these rules match, until the returned socket for the daemon is closed.
///
/// # Errors
/// If the kernel can't queue packets.
pub(crate) fn start(held: &[Redirect]) -> io::Result<OwnedFd> {
    let socket = system::sockets::netfilter()?;
    sockopt::set_socket_recv_buffer_size(&socket, RECEIVE_BUFFER)?;
    let queue = Queue { socket, number: NEXT_QUEUE.fetch_add(1, Ordering::Relaxed) };
    queue.send(MSG_CONFIG, [BIND, COPY_HEADERS])?;
    // The kernel only responds to a request that has failed.
    if recv(&queue.socket, &mut [0; HEADERS], RecvFlags::DONTWAIT).is_ok() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    rules::hold(held, queue.number)?;
    let (near, far) = UnixStream::pair()?;
    thread::Builder::new().spawn(move || queue.relay(&near))?;
    Ok(far.into())
}

struct Queue {
    socket: OwnedFd,
    number: u16,
}

impl Queue {
    fn relay(&self, mut daemon: &UnixStream) -> io::Result<()> {
        loop {
            let mut polled = [PollFd::new(&self.socket, PollFlags::IN), PollFd::new(daemon, PollFlags::IN)];
            rustix::io::retry_on_intr(|| poll(&mut polled, None))?;
            let mut message = [0; 1024];
            match recv(&self.socket, &mut message, RecvFlags::DONTWAIT) {
                Ok((length, _)) => {
                    // The last attribute lacks its padding.
                    if let Some(packet) = Packet::parse(&message[..length.next_multiple_of(4)]) {
                        daemon.write_all(&packet.0)?;
                    }
                }
                // TCP repeats the packets that didn't fit.
                Err(Errno::AGAIN | Errno::NOBUFS) => {}
                Err(error) => return Err(error.into()),
            }
            if !polled[1].revents().is_empty() {
                let mut response = [0; 5];
                daemon.read_exact(&mut response)?;
                let [id @ .., verdict] = response;
                let passes = u32::from(verdict != DROP).to_be_bytes();
                let mut address = [0; 4];
                if verdict == ROUTE {
                    daemon.read_exact(&mut address)?;
                }
                let mark = if verdict == REFUSE { REFUSED_MARK } else { u32::from_ne_bytes(address) };
                self.send(MSG_VERDICT, [(VERDICT_HDR, &[passes, id].concat()), (MARK, &mark.to_be_bytes())])?;
            }
        }
    }

    fn send(&self, kind: u16, attributes: [(u16, &[u8]); 2]) -> io::Result<()> {
        const REQUEST: u16 = 1;
        let mut message =
            [&[0; 4][..], &kind.to_ne_bytes(), &REQUEST.to_ne_bytes(), &[0; 10], &self.number.to_be_bytes()].concat();
        for (attribute, value) in attributes {
            push_header(&mut message, attribute, value.len() as u16);
            message.extend(value);
            align(&mut message);
        }
        let length = message.len() as u32;
        message[..4].copy_from_slice(&length.to_ne_bytes());
        Ok(send(&self.socket, &message, SendFlags::empty()).map(drop)?)
    }
}
