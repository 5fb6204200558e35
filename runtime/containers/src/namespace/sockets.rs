//! Requests to the program in a pod's network namespace ([`namespace`](crate::namespace)), over a Unix socket.
//!
//! The program passes sockets of the namespace through it, so the pod's bytes take no detour.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use driver::clock::now;
use driver::fair::{FairPermit, FairSemaphore};
use pod_files::merge::{Files, Seed};
use rear_proto::wire::codec;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::{Deserialize, Serialize};

/// Buffer for data that a pod has not read. Linux would let it grow to 4 MiB, so that one pod which doesn't read could use up the
/// machine's memory for TCP. Loopback needs no more.
const SEND_BUFFER: usize = 128 << 10;
/// Name of the Unix socket in the folder that both sides see.
pub(crate) const SOCKET: &str = "socket";
/// Most bytes of a request: volumes may have many files.
const MAX_REQUEST: u32 = 64 << 20;
/// Longest pause within a request: both ends are on this machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// Longest time until the response to a request that reads or writes many files.
const FILES_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for copying a folder of any size.
const FOLDER_TIMEOUT: Duration = Duration::from_hours(6);
/// How long the program in a new namespace may take until it serves, and the pause between two requests.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const START_PAUSE: Duration = Duration::from_millis(1);

/// A dial blocks a thread of the whole node, for a second if the pod's server accepts no connections. With fewer for each pod, a
/// busy server would idle while all of them wait.
static DIALS: LazyLock<FairSemaphore> = LazyLock::new(|| FairSemaphore::new(1024, 64));

/// The address and port in [`Command::Listen`] for all ports of the names that have them.
pub(crate) const ALL_PORTS: (Ipv4Addr, u16) = (Ipv4Addr::UNSPECIFIED, 0);

/// The address and port in [`Command::ListenUdp`] for the names that the pod has looked up in vain, one in each datagram.
pub(crate) const MISSED_NAMES: (Ipv4Addr, u16) = (Ipv4Addr::UNSPECIFIED, 53);

/// A request to the program. New ones go at the end: a running pod keeps its program when the node is upgraded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    /// Connect to a port of the pod, and pass the socket.
    Dial(u16),
    /// Pass a socket that gets the connections to a port of a name's address, once that port is open.
    Listen(Ipv4Addr, u16),
    /// Replace the names.
    Publish(Published),
    /// Fill volumes before containers use them.
    Prepare(Vec<Preparation>),
    /// Return the disk space that the volumes with these numbers take.
    Measure(Vec<usize>),
    /// Remove ended processes that nobody waits for: the containers share the program's process namespace.
    Reap,
    /// Do nothing. The response shows that the program has started.
    Greet,
    /// Pass a UDP socket that is connected to a port of the pod.
    DialUdp(u16),
    /// Pass a socket that gets the datagrams to a port of a name's address, once that port is open.
    ListenUdp(Ipv4Addr, u16),
    /// Replace the names, some of which have further ports.
    PublishMore(Published, MorePublished),
    /// Close the sockets for all other ports of names.
    Retain(Listed),
    /// Merge files into a volume, and pass a file with the conflicts. Only a program of the same version gets this.
    Seed(Seed),
    /// Pass a socket on which the daemon decides about new connections to names. The address is that of [`MorePublished`].
    HoldHandshakes(Option<Ipv4Addr>),
    /// Pass a socket on which the program serves these volumes, and exit when that is closed.
    ServeVolumes(volume_sync::Folders),
    /// Return 1 if a container has changed a submitted file in the volume with this number.
    IsChanged(usize),
    /// Pass the network namespace, and return a random number that stays the same for as long as it exists.
    Identify,
    /// Connect the namespace that comes with the request to this one, and accept its connections on a route. It is refused if nothing
    /// listens on the port.
    AcceptRoute(DirectRoute),
    /// Complete a route that the other pod has accepted.
    UseRoute(DirectRoute),
}

/// The way from one pod to a port of another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DirectRoute {
    /// The name of the network interface in both namespaces.
    #[serde(rename = "link")]
    pub(crate) veth: String,
    /// The source and destination of its packets while they cross the veth pair.
    pub(crate) address: Ipv4Addr,
    pub(crate) port: u16,
}

/// The ports of names that may have a socket, also if they are not open now.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Listed {
    pub(crate) tcp: BTreeSet<(Ipv4Addr, u16)>,
    pub(crate) udp: BTreeSet<(Ipv4Addr, u16)>,
}

/// The ports of names besides their listed TCP ports.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct MorePublished {
    /// Set if names with addresses of 10.0.0.0/8 have all TCP ports: the pod's own address among them.
    pub(crate) own: Option<Ipv4Addr>,
    /// The open UDP ports; all others refuse datagrams.
    pub(crate) udp: Vec<(Ipv4Addr, u16)>,
}

/// The names that the pod can open.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Published {
    /// All forms of all names, in small letters, with the names' addresses.
    pub(crate) names: Vec<(String, Ipv4Addr)>,
    /// The open ports; all others refuse connections.
    pub(crate) open: Vec<(Ipv4Addr, u16)>,
}

/// The content of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Preparation {
    /// Number of the volume.
    pub(crate) volume: usize,
    /// Group that owns the volume and its files.
    pub(crate) group: Option<u32>,
    /// Without any files, containers may write to the volume.
    pub(crate) files: Files,
}

/// The response of the program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// Done; a number for [`Command::Measure`].
    Done(u64),
    /// Nothing listens on the port.
    Refused,
    /// Failed, with the reason.
    Failed(String),
}

/// Sends a request to the program that serves `folder`.
///
/// # Errors
/// `ConnectionRefused` if nothing listens on a port; others if the program fails or doesn't respond.
fn request(folder: &Path, command: &Command, passed: Option<OwnedFd>) -> io::Result<(u64, Option<OwnedFd>)> {
    // Paths of Unix sockets are limited to about 100 bytes; this one is short for any folder.
    let folder = File::open(folder)?;
    let mut line = UnixStream::connect(format!("/proc/self/fd/{}/{SOCKET}", folder.as_raw_fd()))?;
    let timeout = match command {
        Command::Seed(Seed { original: Some(_), .. }) => FOLDER_TIMEOUT,
        Command::Prepare(_) | Command::Measure(_) | Command::Seed(_) => FILES_TIMEOUT,
        _ => TIMEOUT,
    };
    line.set_read_timeout(Some(timeout))?;
    line.set_write_timeout(Some(TIMEOUT))?;
    let body = codec::encode(command);
    let length = u32::try_from(body.len()).ok().filter(|length| *length <= MAX_REQUEST);
    let length = length.ok_or_else(|| io::Error::other("the files to copy into the pod's volumes are too large"))?;
    write_with(&line, &length.to_be_bytes(), passed.as_ref().map(AsFd::as_fd))?;
    line.write_all(&body)?;
    let mut response = Vec::new();
    let mut socket = None;
    loop {
        let mut piece = [0; 1024];
        let read = read_with(&line, &mut piece, &mut socket)?;
        if read == 0 {
            break;
        }
        response.extend_from_slice(&piece[..read]);
    }
    match codec::decode(&response).map_err(io::Error::other)? {
        Reply::Done(number) => Ok((number, socket)),
        Reply::Refused => Err(io::ErrorKind::ConnectionRefused.into()),
        Reply::Failed(reason) => Err(io::Error::other(reason)),
    }
}

/// Reads some bytes, and the descriptor that comes with them.
fn read_with(line: &UnixStream, bytes: &mut [u8], passed: &mut Option<OwnedFd>) -> io::Result<usize> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let read = recvmsg(line, &mut [IoSliceMut::new(bytes)], &mut ancillary, system::sockets::RECEIVE_CLOEXEC)?.bytes;
    for message in ancillary.drain() {
        if let RecvAncillaryMessage::ScmRights(mut descriptors) = message {
            *passed = descriptors.next();
        }
    }
    Ok(read)
}

/// Reads a request, and the descriptor that comes with it.
pub(crate) fn read(mut line: &UnixStream) -> io::Result<(Command, Option<OwnedFd>)> {
    line.set_read_timeout(Some(TIMEOUT))?;
    let mut length = [0; 4];
    let mut passed = None;
    let read = read_with(line, &mut length, &mut passed)?;
    line.read_exact(&mut length[read..])?;
    let length = u32::from_be_bytes(length);
    if length > MAX_REQUEST {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut body = Vec::new();
    line.take(length.into()).read_to_end(&mut body)?;
    Ok((codec::decode(&body).map_err(io::Error::other)?, passed))
}

/// Sends a response, with a socket if there is one.
pub(crate) fn respond(line: &UnixStream, response: &Reply, socket: Option<BorrowedFd<'_>>) -> io::Result<()> {
    write_with(line, &codec::encode(response), socket)
}

fn write_with(line: &UnixStream, bytes: &[u8], passed: Option<BorrowedFd<'_>>) -> io::Result<()> {
    let sockets: Vec<_> = passed.into_iter().collect();
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    if !sockets.is_empty() {
        ancillary.push(SendAncillaryMessage::ScmRights(&sockets));
    }
    sendmsg(line, &[IoSlice::new(bytes)], &mut ancillary, SendFlags::empty())?;
    Ok(())
}

/// Returns a connection to a port of the pod.
///
/// # Errors
/// `ConnectionRefused` if nothing listens on the port.
pub(crate) async fn dial(folder: &Path, port: u16) -> io::Result<tokio::net::TcpStream> {
    let turn = DIALS.take(&folder.to_string_lossy()).await.map_err(io::Error::other)?;
    let socket = passed_holding(folder, Command::Dial(port), Some(turn)).await?;
    let stream = TcpStream::from(socket);
    stream.set_nonblocking(true)?;
    stream.set_nodelay(true)?;
    rustix::net::sockopt::set_socket_send_buffer_size(&stream, SEND_BUFFER)?;
    tokio::net::TcpStream::from_std(stream)
}

/// Returns a socket that accepts the pod's connections to a port of a name.
pub(crate) async fn listen(folder: &Path, address: Ipv4Addr, port: u16) -> io::Result<tokio::net::TcpListener> {
    let listener = TcpListener::from(passed(folder, Command::Listen(address, port)).await?);
    listener.set_nonblocking(true)?;
    // Its connections inherit this.
    rustix::net::sockopt::set_socket_send_buffer_size(&listener, SEND_BUFFER)?;
    tokio::net::TcpListener::from_std(listener)
}

/// Returns the socket of a new [queue](super::packet_queue) for the pod's connections to names.
pub(crate) async fn hold_handshakes(folder: &Path, own: Option<Ipv4Addr>) -> io::Result<tokio::net::UnixStream> {
    unix_stream(passed(folder, Command::HoldHandshakes(own)).await?)
}

pub(crate) async fn serve_volumes(folder: &Path, volumes: volume_sync::Folders) -> io::Result<tokio::net::UnixStream> {
    unix_stream(passed(folder, Command::ServeVolumes(volumes)).await?)
}

fn unix_stream(socket: OwnedFd) -> io::Result<tokio::net::UnixStream> {
    let stream = UnixStream::from(socket);
    stream.set_nonblocking(true)?;
    tokio::net::UnixStream::from_std(stream)
}

/// Returns a socket that is connected to a UDP port of the pod.
pub(crate) async fn dial_udp(folder: &Path, port: u16) -> io::Result<tokio::net::UdpSocket> {
    udp_socket(passed(folder, Command::DialUdp(port)).await?)
}

/// Returns a socket that gets the pod's datagrams to a port of a name.
pub(crate) async fn listen_udp(folder: &Path, address: Ipv4Addr, port: u16) -> io::Result<tokio::net::UdpSocket> {
    udp_socket(passed(folder, Command::ListenUdp(address, port)).await?)
}

/// Merges files into a volume, and returns the paths of the conflicts.
pub(crate) async fn seed(folder: &Path, seed: Seed) -> io::Result<Vec<String>> {
    let conflicts = File::from(passed(folder, Command::Seed(seed)).await?);
    Ok(serde_json::from_reader(io::BufReader::new(conflicts))?)
}

fn udp_socket(socket: OwnedFd) -> io::Result<tokio::net::UdpSocket> {
    let socket = UdpSocket::from(socket);
    socket.set_nonblocking(true)?;
    tokio::net::UdpSocket::from_std(socket)
}

async fn passed(folder: &Path, command: Command) -> io::Result<OwnedFd> {
    passed_holding(folder, command, None).await
}

/// The thread keeps the turn, also when nobody waits for it any more.
async fn passed_holding(folder: &Path, command: Command, turn: Option<FairPermit>) -> io::Result<OwnedFd> {
    let folder = folder.to_owned();
    let requesting = move || {
        let _turn = turn;
        request(&folder, &command, None)
    };
    let passed = tokio::task::spawn_blocking(requesting).await.map_err(io::Error::other)?;
    passed?.1.ok_or_else(|| io::Error::other("the helper in the pod's network namespace did not return a socket"))
}

/// Sends a request with a descriptor, and returns the number and the descriptor in the response.
pub(crate) async fn exchange(
    folder: &Path,
    command: Command,
    passed: Option<OwnedFd>,
) -> io::Result<(u64, Option<OwnedFd>)> {
    let folder = folder.to_owned();
    tokio::task::spawn_blocking(move || request(&folder, &command, passed)).await.map_err(io::Error::other)?
}

/// Sends a request for which no socket is passed, and returns the number in the response.
pub(crate) async fn send(folder: &Path, command: Command) -> io::Result<u64> {
    Ok(exchange(folder, command, None).await?.0)
}

/// Does the same with a program that has just started, and may not serve yet.
pub(crate) async fn send_first(folder: &Path, command: Command) -> io::Result<u64> {
    let since = now();
    loop {
        match send(folder, command.clone()).await {
            Err(_) if now() - since < START_TIMEOUT => tokio::time::sleep(START_PAUSE).await,
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::net::UnixListener;

    use super::*;

    /// Serves one request, in a folder whose path is longer than that of a Unix socket may be.
    fn serve(respond: impl FnOnce(&UnixStream, Command) + Send + 'static) -> (tempfile::TempDir, std::path::PathBuf) {
        let root = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(root.path().join(SOCKET)).unwrap();
        let folder = root.path().join("a".repeat(120));
        std::os::unix::fs::symlink(root.path(), &folder).unwrap();
        std::thread::spawn(move || {
            let line = listener.accept().unwrap().0;
            let (command, _) = read(&line).unwrap();
            respond(&line, command);
        });
        (root, folder)
    }

    #[tokio::test]
    async fn passed_socket_leads_to_the_port() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = listener.local_addr().unwrap();
        let (_root, folder) = serve(move |line, command| {
            assert_eq!(command, Command::Dial(80));
            let stream = TcpStream::connect(address).unwrap();
            respond(line, &Reply::Done(0), Some(stream.as_fd())).unwrap();
        });
        let near = dial(&folder, 80).await.unwrap();
        assert_eq!(listener.accept().unwrap().1, near.local_addr().unwrap());
    }

    #[test]
    fn dials_to_a_pod_that_hangs_leave_threads_for_other_pods() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(65).build();
        runtime.unwrap().block_on(async {
            let hung = tempfile::tempdir().unwrap();
            let _listener = UnixListener::bind(hung.path().join(SOCKET)).unwrap();
            let mut dials: futures::stream::FuturesUnordered<_> = (0..100).map(|_| dial(hung.path(), 80)).collect();
            let (_root, folder) = serve(|line, _| respond(line, &Reply::Refused, None).unwrap());
            tokio::select! {
                biased;
                _ = futures::StreamExt::next(&mut dials) => panic!("the other pod has waited for a timeout"),
                refused = dial(&folder, 80) => assert_eq!(refused.unwrap_err().kind(), io::ErrorKind::ConnectionRefused),
            }
        });
    }

    #[tokio::test]
    async fn refusals_and_failures_are_told_apart() {
        let (_root, folder) = serve(|line, _| respond(line, &Reply::Refused, None).unwrap());
        assert_eq!(dial(&folder, 80).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        let (_root, folder) = serve(|line, _| respond(line, &Reply::Failed("no rules".into()), None).unwrap());
        let error = send(&folder, Command::Publish(Published::default())).await.unwrap_err();
        assert_eq!(error.to_string(), "no rules");
    }
}
