//! The program in a pod's network namespace.
//!
//! The namespace has no link to the machine, and the daemon can't enter it. So this program runs there, in a container of
//! its own, and serves the daemon's requests ([`sockets`]). Names of other workloads have addresses of
//! their own; packet rules lead connections to them to sockets that the daemon holds. The program also fills and measures
//! the pod's volumes, whose files may belong to any user.
//!
//! | file | contents |
//! |---|---|
//! | `sockets.rs` | the daemon's requests to this program |
//! | `program.rs`, `pod_folder.rs` | mounts this program in containers; the folder that the daemon shares with it |
//! | `rules.rs`, `packet_queue.rs` | the packet rules; holds back the first packet of each connection |
//! | `routes.rs`, `idle.rs`, `tcp_table.rs` | the ends of direct routes; keeps idle connections working; the kernel's list of sockets |
//! | `disk_use.rs` | measures folders |

mod disk_use;
mod idle;
pub(crate) mod packet_queue;
pub(crate) mod pod_folder;
pub(crate) mod program;
mod routes;
pub(crate) mod rules;
pub(crate) mod sockets;
mod tcp_table;

use std::collections::btree_map::{BTreeMap, Entry};
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _, PermissionsExt as _, chown};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, thread};

use driver::dns::{self, MAX_QUERY, MissedHosts};
use driver::pod::POD_ADDRESS;
use parking_lot::Mutex;
use pod_files::merge;
use rustix::process::{Resource, Rlimit, WaitOptions, getrlimit, setrlimit};

pub(super) use self::disk_use::measure;
use self::routes::Routes;
use self::rules::{Protocol, REFUSED_MARK, Redirect};
use self::sockets::{ALL_PORTS, Command, Listed, MISSED_NAMES, MorePublished, Preparation, Published, Reply, SOCKET};

/// The address of the name server.
pub(super) const NAME_SERVER: Ipv4Addr = Ipv4Addr::new(127, 77, 0, 1);
/// The address of Docker's name server, which configurations of nginx name.
const DOCKER_NAME_SERVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
/// The bits that the addresses of names with all ports share with [`POD_ADDRESS`].
const SHARED_PREFIX: u8 = 8;
/// The folder with all volumes in the program's container.
pub(super) const VOLUMES: &str = "/volumes";
/// The folder with the library's folders from which volumes are filled, each under the number of its volume.
pub(super) const ORIGINALS: &str = "/originals";
/// The folder with the node's notes on the volumes, which include their records.
pub(super) const NOTES: &str = "/notes";
/// Longest time for a connection: only a program that accepts none needs longer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause after a caller could not be accepted.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Pause before the next look for ended processes.
const REAP_PAUSE: Duration = Duration::from_secs(5);
/// Enough memory to copy a folder with that many long names.
const MAX_COPY_MEMORY: u64 = 512 << 20;

/// Serves the requests of a node's daemon in this process's network namespace, until the process is ended.
pub(super) fn serve(folder: &Path) -> io::Result<()> {
    // It holds a socket for each port of each name, and the engine's soft limit may be as low as 1,024.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let path = folder.join(SOCKET);
    let _ = fs::remove_file(&path);
    let namespace = Arc::new(Namespace::new()?);
    let server = Arc::clone(&namespace);
    thread::spawn(move || serve_names(&server));
    let listener = UnixListener::bind(&path)?;
    // The daemon may run as another user. Only it can enter the folder.
    fs::set_permissions(&path, fs::Permissions::from_mode(0o666))?;
    for caller in listener.incoming() {
        // With too few descriptors or threads, a later caller may have more luck.
        let Ok(caller) = caller else {
            thread::sleep(RETRY_PAUSE);
            continue;
        };
        let namespace = Arc::clone(&namespace);
        let _ = thread::Builder::new().spawn(move || namespace.serve(&caller));
    }
    Ok(())
}

struct Namespace {
    /// The address at which the pod gets connections.
    address: Mutex<Ipv4Addr>,
    names: Mutex<BTreeMap<String, Ipv4Addr>>,
    name_server: UdpSocket,
    /// Sockets for the ports of names. They stay while the daemon restarts, so connections wait for it.
    listeners: Mutex<BTreeMap<(Ipv4Addr, u16), TcpListener>>,
    udp_sockets: Mutex<BTreeMap<(Ipv4Addr, u16), UdpSocket>>,
    /// A port that refuses datagrams, since it is connected to itself.
    closed_udp: UdpSocket,
    /// A port that refuses connections, since nothing ever listens on it.
    closed_port: u16,
    _closed: OwnedFd,
    id: u64,
    routes: Mutex<Routes>,
}

impl Namespace {
    fn new() -> io::Result<Self> {
        rules::add_address(POD_ADDRESS, 32)?;
        idle::keep_connections();
        let closed = rustix::net::socket(rustix::net::AddressFamily::INET, rustix::net::SocketType::STREAM, None)?;
        rustix::net::bind(&closed, &SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
        let closed_port = SocketAddr::try_from(rustix::net::getsockname(&closed)?).map_err(io::Error::other)?.port();
        let closed_udp = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        closed_udp.connect(closed_udp.local_addr()?)?;
        Ok(Self {
            address: Mutex::new(POD_ADDRESS),
            names: Mutex::default(),
            name_server: UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?,
            listeners: Mutex::default(),
            udp_sockets: Mutex::default(),
            closed_udp,
            closed_port,
            _closed: closed,
            id: RandomState::new().hash_one(()),
            routes: Mutex::default(),
        })
    }

    fn serve(&self, caller: &UnixStream) {
        let served = sockets::read(caller).and_then(|(command, passed)| self.carry_out(command, passed));
        let (response, socket) = match served {
            Ok((number, socket)) => (Reply::Done(number), socket),
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => (Reply::Refused, None),
            Err(error) => (Reply::Failed(error.to_string()), None),
        };
        // The caller may be gone.
        let _ = sockets::respond(caller, &response, socket.as_ref().map(AsFd::as_fd));
    }

    fn carry_out(&self, command: Command, passed: Option<OwnedFd>) -> io::Result<(u64, Option<OwnedFd>)> {
        match command {
            Command::Greet => Ok((0, None)),
            Command::Dial(port) => Ok((0, Some(self.dial(port)?.into()))),
            Command::DialUdp(port) => {
                let own = *self.address.lock();
                let socket = UdpSocket::bind((own, 0))?;
                socket.connect((own, port))?;
                Ok((0, Some(socket.into())))
            }
            Command::Listen(address, port) => {
                Ok((0, Some(socket_for(&self.listeners, (address, port), TcpListener::bind)?)))
            }
            Command::ListenUdp(address, port) => {
                Ok((0, Some(socket_for(&self.udp_sockets, (address, port), UdpSocket::bind)?)))
            }
            Command::Publish(published) => self.publish(published, None).map(|()| (0, None)),
            Command::PublishMore(published, more) => self.publish(published, Some(more)).map(|()| (0, None)),
            Command::Retain(Listed { tcp, udp }) => {
                self.listeners.lock().retain(|to, _| *to == ALL_PORTS || tcp.contains(to));
                self.udp_sockets.lock().retain(|to, _| *to == MISSED_NAMES || udp.contains(to));
                Ok((0, None))
            }
            Command::Prepare(volumes) => volumes.into_iter().try_for_each(prepare).map(|()| (0, None)),
            Command::Seed(seed) => {
                let root = folder_of(seed.volume);
                let conflicts = system::files::in_memory()?;
                conflicts.write_all_at(&serde_json::to_vec(&seed.merge(&root)?)?, 0)?;
                Ok((0, Some(conflicts.into())))
            }
            Command::IsChanged(volume) => Ok((merge::is_changed(&folder_of(volume))?.into(), None)),
            Command::Measure(volumes) => Ok((measure(volumes.into_iter().map(folder_of).collect()), None)),
            Command::HoldHandshakes(own) => Ok((0, Some(packet_queue::start(&self.refusals(own))?))),
            Command::ServeVolumes(volumes) => Ok((0, Some(serve_volumes(volumes)?))),
            Command::Identify => Ok((self.id, Some(fs::File::open("/proc/self/ns/net")?.into()))),
            Command::AcceptRoute(route) => {
                let client = passed.ok_or(io::ErrorKind::InvalidInput)?;
                let own = *self.address.lock();
                self.routes.lock().accept(route, &client, [own, POD_ADDRESS]).map(|()| (0, None))
            }
            Command::UseRoute(route) => self.routes.lock().add(route, None).map(|()| (0, None)),
            Command::Reap => {
                thread::Builder::new().spawn(reap)?;
                Ok((0, None))
            }
        }
    }

    /// Connects to a port of the pod. A program may listen on only one of the pod's addresses.
    fn dial(&self, port: u16) -> io::Result<TcpStream> {
        let connect = |address: Ipv4Addr| TcpStream::connect_timeout(&(address, port).into(), CONNECT_TIMEOUT);
        let own = *self.address.lock();
        connect(own).or_else(|error| if own == POD_ADDRESS { Err(error) } else { connect(POD_ADDRESS) })
    }

    /// Returns rules that refuse the connections to all names. `own` is the pod's address among those with all ports.
    fn refusals(&self, own: Option<Ipv4Addr>) -> Vec<Redirect> {
        let all = |address, prefix| Redirect::all(Protocol::Tcp, address, prefix, self.closed_port);
        let shared = own.map(|own| Redirect { except: Some([own, POD_ADDRESS]), ..all(own, SHARED_PREFIX) });
        shared.into_iter().chain([all(NAME_SERVER, 16)]).collect()
    }

    fn publish(&self, Published { names, open }: Published, more: Option<MorePublished>) -> io::Result<()> {
        let port = self.name_server.local_addr()?.port();
        let mut redirects =
            Vec::from([NAME_SERVER, DOCKER_NAME_SERVER].map(|server| Redirect::one(Protocol::Udp, (server, 53), port)));
        let refusals = self.refusals(more.as_ref().and_then(|more| more.own));
        redirects.extend(refusals.into_iter().map(|rule| Redirect { mark: Some(REFUSED_MARK), ..rule }));
        let listeners = self.listeners.lock();
        for to in open {
            if let Some(listener) = listeners.get(&to) {
                redirects.push(Redirect::one(Protocol::Tcp, to, listener.local_addr()?.port()));
            }
        }
        // Without this, the other ports of names would lead to the pod itself.
        redirects.push(Redirect::all(Protocol::Tcp, NAME_SERVER, 16, self.closed_port));
        if let Some(MorePublished { own, udp }) = more {
            let sockets = self.udp_sockets.lock();
            for to in udp {
                if let Some(socket) = sockets.get(&to) {
                    redirects.push(Redirect::one(Protocol::Udp, to, socket.local_addr()?.port()));
                }
            }
            let closed = self.closed_udp.local_addr()?.port();
            redirects.push(Redirect::all(Protocol::Udp, NAME_SERVER, 16, closed));
            if let (Some(own), Some(listener)) = (own, listeners.get(&ALL_PORTS)) {
                rules::add_address(own, SHARED_PREFIX)?;
                *self.address.lock() = own;
                let except = Some([own, POD_ADDRESS]);
                for (protocol, port) in [(Protocol::Tcp, listener.local_addr()?.port()), (Protocol::Udp, closed)] {
                    redirects.push(Redirect { except, ..Redirect::all(protocol, own, SHARED_PREFIX, port) });
                }
            }
        }
        rules::replace(&redirects)?;
        *self.names.lock() = names.into_iter().collect();
        Ok(())
    }
}

/// Returns the socket for a port of a name's address; `bind` creates a missing one.
fn socket_for<S: AsFd>(
    sockets: &Mutex<BTreeMap<(Ipv4Addr, u16), S>>,
    to: (Ipv4Addr, u16),
    bind: fn((Ipv4Addr, u16)) -> io::Result<S>,
) -> io::Result<OwnedFd> {
    match sockets.lock().entry(to) {
        Entry::Occupied(known) => known.get().as_fd().try_clone_to_owned(),
        Entry::Vacant(new) => new.insert(bind((Ipv4Addr::LOCALHOST, 0))?).as_fd().try_clone_to_owned(),
    }
}

fn serve_volumes(volumes: volume_sync::Folders) -> io::Result<OwnedFd> {
    // A limit on the container would also count the page cache, from which later passes read.
    setrlimit(Resource::Data, Rlimit { current: Some(MAX_COPY_MEMORY), maximum: Some(MAX_COPY_MEMORY) })?;
    let (near, far) = UnixStream::pair()?;
    thread::Builder::new().spawn(move || {
        volumes.serve(&near, &near);
        std::process::exit(0)
    })?;
    Ok(far.into())
}

pub(super) fn folder_of(volume: usize) -> PathBuf {
    Path::new(VOLUMES).join(volume.to_string())
}

/// Creates the files of a volume, or lets containers write to it.
fn prepare(Preparation { volume, group, files }: Preparation) -> io::Result<()> {
    let root = folder_of(volume);
    let owned = |path: &Path, mode: u32, more: u32| {
        chown(path, None, group)?;
        fs::set_permissions(path, fs::Permissions::from_mode(if group.is_some() { mode | more } else { mode }))
    };
    // New files of a volume with a group belong to the group, too.
    owned(&root, if files.is_empty() { 0o777 } else { 0o755 }, 0o2000)?;
    for file in files {
        let path = root.join(&file.path);
        let folders: Vec<_> = path.ancestors().skip(1).take_while(|folder| *folder != root).collect();
        for folder in folders.into_iter().rev().filter(|folder| !folder.exists()) {
            fs::create_dir(folder)?;
            owned(folder, 0o755, 0)?;
        }
        let _ = fs::remove_file(&path);
        file.write_to(&fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?)?;
        owned(&path, file.mode & 0o777, 0o040)?;
    }
    Ok(())
}

/// Removes ended processes whose parents are gone, for ever.
fn reap() {
    loop {
        if rustix::process::wait(WaitOptions::empty()).is_err() {
            // There is none now.
            thread::sleep(REAP_PAUSE);
        }
    }
}

/// Answers queries until the process is ended.
fn serve_names(Namespace { name_server: socket, names, udp_sockets, .. }: &Namespace) {
    let mut missed = MissedHosts::default();
    let mut buffer = [0; MAX_QUERY];
    loop {
        // An error is that of an earlier response.
        let Ok((length, from)) = socket.recv_from(&mut buffer) else { continue };
        let query = &buffer[..length];
        let address_of = |name: &str| names.lock().get(name).map(|address| (*address).into());
        let answer = missed.answer(query).or_else(|| {
            dns::answer(query, address_of, |name| {
                missed.note(name);
                if let Some(Ok(daemon)) = udp_sockets.lock().get(&MISSED_NAMES).map(UdpSocket::local_addr) {
                    let _ = socket.send_to(name.as_bytes(), daemon);
                }
            })
        });
        if let Some(answer) = answer {
            let _ = socket.send_to(&answer, from);
        }
    }
}
