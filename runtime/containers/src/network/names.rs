//! Names of other workloads and of hosts in a pod's namespace: their addresses, and the connections to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::{File, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use driver::connections::{MAX_UDP_PORTS, PortLimit, Target, carry, reachable, serve};
use driver::dns::{MAX_QUERY, MissedHosts};
use driver::logs::Logs;
use driver::network::{MorePorts, Name, NamedPort, Names, Neighbours, Network};
use driver::outgoing::Outgoing;
use driver::patterns::is_pattern;
use driver::pod::{POD_ADDRESS, PodSpec};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::handshakes::Handshakes;
use super::more_ports::Carriers;
use crate::namespace::NAME_SERVER;
use crate::namespace::sockets::{self, Command, Listed, MISSED_NAMES, MorePublished, Published};

/// Pause before the program in the namespace is asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Files of the pod's folder that its containers have in `/etc`.
pub(crate) const NAME_FILES: [&str; 3] = ["hosts", "resolv.conf", "hostname"];

/// The names of one pod.
pub(crate) struct PodNames {
    spec: Arc<PodSpec>,
    network: Arc<Handshakes>,
    /// The task that decides on new connections, if the namespace can hold them, and the pod's address when it was started.
    deciding: Option<(Option<AbortOnDropHandle<()>>, Option<Ipv4Addr>)>,
    /// Folder with the files and the socket of the pod.
    folder: PathBuf,
    names: watch::Receiver<Arc<Names>>,
    /// Addresses by first form; a name keeps its address while the pod runs.
    addresses: BTreeMap<String, Ipv4Addr>,
    accepting: BTreeMap<(Ipv4Addr, u16), AbortOnDropHandle<()>>,
    /// The ports for which the program in the namespace keeps sockets; `None` until this run of the node has told it.
    listed: Option<Listed>,
    /// The names and open ports that it has. A further replica behind a name changes none of them.
    published: Option<Command>,
    outgoing: Outgoing,
    carriers: Carriers,
    logs: Arc<Logs>,
}

/// Carries the outgoing connections of a pod until it is dropped.
pub(crate) struct Connections {
    _following: AbortOnDropHandle<()>,
    pub(crate) outgoing: Outgoing,
}

impl PodNames {
    /// Waits until the names are known.
    pub(crate) async fn new(
        spec: Arc<PodSpec>,
        network: Arc<dyn Network>,
        neighbours: Box<dyn Neighbours>,
        folder: PathBuf,
        logs: Arc<Logs>,
    ) -> Self {
        let network = Arc::new(Handshakes::new(spec.id.clone(), network, neighbours));
        let names = network.names(&spec.id).await;
        let outgoing = Outgoing::default();
        let addresses = BTreeMap::new();
        let accepting = BTreeMap::new();
        let carriers = Carriers::new(spec.id.clone(), Arc::clone(&network) as _, outgoing.clone());
        Self {
            spec,
            network,
            folder,
            names,
            addresses,
            accepting,
            deciding: None,
            listed: None,
            published: None,
            outgoing,
            carriers,
            logs,
        }
    }

    pub(crate) fn carry_on(self) -> Connections {
        Connections {
            outgoing: self.outgoing.clone(),
            _following: AbortOnDropHandle::new(driver::tasks::spawn(self.follow())),
        }
    }

    /// Publishes all later changes; never ends.
    async fn follow(mut self) {
        let _noting =
            AbortOnDropHandle::new(driver::tasks::spawn(note_missed(self.folder.clone(), Arc::clone(&self.logs))));
        while self.names.changed().await.is_ok() {
            while let Err(error) = self.publish().await {
                tracing::warn!(id = self.spec.id, %error, "cannot update the host names that a pod can resolve");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        std::future::pending().await
    }

    /// Writes the files with the names, and opens the ports that are ready.
    ///
    /// # Errors
    /// If the program in the namespace fails.
    pub(crate) async fn publish(&mut self) -> io::Result<()> {
        let names = Arc::clone(&self.names.borrow_and_update());
        let logs = Arc::clone(&self.logs);
        let all = reachable(&names, &self.spec.reach, &logs);
        let mut udp_limit = PortLimit::new("UDP", MAX_UDP_PORTS, &logs);
        let mut listed = Listed::default();
        let mut all_ports = BTreeSet::new();
        let mut workloads = BTreeMap::new();
        let mut published = Published::default();
        let mut more = MorePublished::default();
        let mut more_ports = self.more_ports(&names);
        for (Name { forms, ports }, is_outside) in &all {
            let Some(first) = forms.first() else { continue };
            let MorePorts { address: shared, udp } =
                more_ports.remove(first).filter(|_| !is_outside).unwrap_or_default();
            let mut name =
                |address| published.names.extend(forms.iter().map(|form| (form.to_ascii_lowercase(), address)));
            if !is_outside && self.is_own(first) {
                name(POD_ADDRESS);
                continue;
            }
            let Some(address) = shared.or_else(|| self.address_of(first)) else { continue };
            name(address);
            if shared.is_some() {
                self.carriers.accept_all(&self.folder, address, first).await?;
                all_ports.insert(address);
                more.own.get_or_insert(POD_ADDRESS);
                if *first == self.spec.name {
                    more.own = Some(address);
                    continue;
                }
            }
            workloads.extend((!is_outside).then(|| (address, first.clone())));
            // These are open without a replica, too: the kernel would go on refusing a sender that it has refused once.
            for port in udp.into_iter().filter(|port| udp_limit.admits(first, *port)) {
                self.carriers.accept_udp(&self.folder, (address, port), first).await?;
                more.udp.push((address, port));
            }
            // Connections to a port that is not ready any more go on.
            listed.tcp.extend(ports.iter().map(|port| (address, port.port)));
            for NamedPort { port, .. } in ports.iter().filter(|port| port.is_ready && shared.is_none()) {
                let target = if *is_outside { Target::Outside(first.clone()) } else { Target::Workload(first.clone()) };
                self.accept(address, *port, target).await?;
                published.open.push((address, *port));
            }
        }
        self.hold_handshakes(workloads, more.own).await?;
        self.write_files(&published.names, more.own.unwrap_or(POD_ADDRESS))?;
        listed.udp.extend(&more.udp);
        let is_plain = more == MorePublished::default();
        let command = if is_plain { Command::Publish(published) } else { Command::PublishMore(published, more) };
        let sent = match self.published.take() {
            Some(known) if known == command => Ok(()),
            _ => sockets::send(&self.folder, command.clone()).await.map(drop),
        };
        self.published = sent.is_ok().then_some(command);
        // Also after a failure, or each further list would add sockets.
        self.accepting.retain(|to, _| listed.tcp.contains(to));
        self.carriers.retain(&listed.udp, &all_ports);
        if self.listed.take().as_ref() != Some(&listed) {
            sockets::send(&self.folder, Command::Retain(listed.clone())).await?;
        }
        self.listed = Some(listed);
        sent
    }

    /// Makes new connections to these workloads wait until they are accepted there.
    async fn hold_handshakes(
        &mut self,
        workloads: BTreeMap<Ipv4Addr, String>,
        own: Option<Ipv4Addr>,
    ) -> io::Result<()> {
        let is_current = self.deciding.as_ref().map_or(workloads.is_empty(), |(_, known)| *known == own);
        *self.network.workloads.lock() = workloads;
        if is_current {
            return Ok(());
        }
        let serving = match sockets::hold_handshakes(&self.folder, own).await {
            Ok(queue) => Some(Arc::clone(&self.network).serve(queue, Arc::clone(&self.outgoing.slots))),
            // The kernel can't queue packets.
            Err(error) if error.kind() == io::ErrorKind::Other => {
                tracing::info!(
                    id = self.spec.id,
                    %error,
                    "cannot delay a pod's connections until their destination is ready"
                );
                self.logs.note(
                    "a connection from this pod to another workload may succeed even before that workload is \
                     listening: to check that a workload is ready, wait for a response, not just a connection",
                );
                None
            }
            Err(error) => return Err(error),
        };
        self.deciding = Some((serving.map(|serving| AbortOnDropHandle::new(driver::tasks::spawn(serving))), own));
        Ok(())
    }

    /// Returns the further ports of names, by first form.
    fn more_ports(&self, names: &Names) -> BTreeMap<String, MorePorts> {
        let firsts = names.0.iter().filter_map(|name| name.forms.first());
        firsts.map(|first| (first.clone(), self.network.more_ports(&self.spec.id, first))).collect()
    }

    /// Returns whether a name is that of this pod in a headless service, as `db-0.db`. Members of a cluster listen on the
    /// address to which their own name leads.
    fn is_own(&self, first: &str) -> bool {
        let service = self.spec.pod.hostname.as_ref().and_then(|host| first.strip_prefix(host)?.strip_prefix('.'));
        // A pod with all ports has a host name without a service: `trainer.alpha` is then a name in a network.
        !self.spec.pod.all_ports && service.is_some_and(|service| !service.contains('.'))
    }

    /// Returns the address of a name; `None` if there are too many.
    fn address_of(&mut self, first: &str) -> Option<Ipv4Addr> {
        // The first address is that of the name server.
        let next = u16::try_from(self.addresses.len() + 2).ok()?;
        let [high, low] = next.to_be_bytes();
        Some(*self.addresses.entry(first.to_owned()).or_insert(Ipv4Addr::new(127, 77, high, low)))
    }

    async fn accept(&mut self, address: Ipv4Addr, port: u16, target: Target) -> io::Result<()> {
        if self.accepting.get(&(address, port)).is_some_and(|task| !task.is_finished()) {
            return Ok(());
        }
        let listener = sockets::listen(&self.folder, address, port).await?;
        let id = self.spec.id.clone();
        let network = Arc::clone(&self.network);
        let outgoing = self.outgoing.clone();
        let accepting = serve(listener, Arc::clone(&self.outgoing.slots), move |stream| {
            let id = id.clone();
            let network = Arc::clone(&network);
            let target = target.clone();
            let outgoing = outgoing.clone();
            async move { carry(stream, &id, &*network, &target, port, &outgoing).await }
        });
        self.accepting.insert((address, port), AbortOnDropHandle::new(driver::tasks::spawn(accepting)));
        Ok(())
    }

    fn write_files(&self, names: &[(String, Ipv4Addr)], own_address: Ipv4Addr) -> io::Result<()> {
        let host = self.spec.hostname();
        // The first name of the pod's own address is its full one: `hostname -f` prints it.
        let (mut own, others): (Vec<_>, Vec<_>) = names.iter().partition(|(_, address)| *address == own_address);
        own.sort_by_key(|(name, _)| std::cmp::Reverse(name.len()));
        let own: String = own.iter().map(|(name, _)| format!("{name} ")).collect();
        let mut hosts = format!("127.0.0.1 localhost\n::1 localhost ip6-localhost\n{own_address} {own}{host}\n");
        for (name, address) in others.into_iter().filter(|(name, _)| !is_pattern(name)) {
            let _ = writeln!(hosts, "{address} {name}");
        }
        let contents = [hosts, format!("nameserver {NAME_SERVER}\n"), format!("{host}\n")];
        NAME_FILES
            .iter()
            .zip(contents)
            .try_for_each(|(file, content)| change(&self.folder.join(file), content.as_bytes()))
    }
}

/// Creates the missing files, so that an engine can create containers before the names are known.
pub(crate) fn create_files(folder: &Path) -> io::Result<()> {
    NAME_FILES.iter().try_for_each(|file| File::options().append(true).create(true).open(folder.join(file)).map(drop))
}

/// Notes in the log which hosts the pod cannot look up.
async fn note_missed(folder: PathBuf, logs: Arc<Logs>) -> io::Result<()> {
    let socket = sockets::listen_udp(&folder, MISSED_NAMES.0, MISSED_NAMES.1).await?;
    let mut missed = MissedHosts::default();
    let mut name = vec![0; MAX_QUERY];
    loop {
        let length = socket.recv(&mut name).await?;
        if let Some(note) = missed.note(&String::from_utf8_lossy(&name[..length])) {
            logs.note(&note);
        }
    }
}

/// Changes a file that containers have mounted, so in place. It is never empty meanwhile: a program that starts just then would not
/// find its own name.
fn change(path: &Path, content: &[u8]) -> io::Result<()> {
    if fs::read(path).is_ok_and(|known| known == content) {
        return Ok(());
    }
    let file = File::options().write(true).create(true).truncate(false).open(path)?;
    // Programs of any user read it, so the daemon's umask must not count.
    file.set_permissions(Permissions::from_mode(0o644))?;
    file.write_all_at(content, 0)?;
    file.set_len(content.len() as u64)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::io::Read as _;
    use std::net::{TcpListener, UdpSocket};
    use std::os::fd::{AsFd, OwnedFd};
    use std::os::unix::net::UnixListener;

    use driver::Stream;
    use parking_lot::Mutex;
    use rear_proto::pod::{Container, Pod};
    use tokio::sync::Notify;

    use super::*;

    /// The network of a pod, and the program in its namespace.
    #[derive(Default)]
    struct Surroundings {
        names: watch::Sender<Arc<Names>>,
        udp: Mutex<Vec<u16>>,
        /// The ports of the latest [`Command::Retain`].
        retained: Mutex<Listed>,
        /// The address of the latest UDP socket.
        udp_socket: Mutex<Option<std::net::SocketAddr>>,
        has_sender: Notify,
    }

    #[async_trait::async_trait]
    impl Network for Surroundings {
        async fn names(&self, _id: &str) -> watch::Receiver<Arc<Names>> {
            self.names.subscribe()
        }

        async fn open(&self, _id: &str, _name: &str, _port: u16) -> io::Result<Box<dyn Stream>> {
            Err(io::ErrorKind::ConnectionRefused.into())
        }

        fn more_ports(&self, _id: &str, _name: &str) -> MorePorts {
            MorePorts { address: None, udp: self.udp.lock().clone() }
        }

        async fn open_udp(&self, _id: &str, _name: &str, _port: u16) -> io::Result<Box<dyn Stream>> {
            self.has_sender.notify_one();
            std::future::pending().await
        }
    }

    impl Surroundings {
        async fn start(folder: &Path) -> (Arc<Self>, PodNames) {
            let this = Arc::new(Self::default());
            let listener = UnixListener::bind(folder.join(sockets::SOCKET)).unwrap();
            let program = Arc::clone(&this);
            std::thread::spawn(move || {
                for line in listener.incoming().map_while(Result::ok) {
                    let socket = program.carry_out(sockets::read(&line).unwrap().0);
                    sockets::respond(&line, &sockets::Reply::Done(0), socket.as_ref().map(AsFd::as_fd)).unwrap();
                }
            });
            let spec = Arc::new(driver::pod::sample(Pod::single(Container::default())));
            let neighbours = Box::new(crate::network::neighbours::Routes::new(spec.id.clone(), Arc::default()));
            let names =
                PodNames::new(spec, Arc::clone(&this) as _, neighbours, folder.into(), Arc::new(Logs::new(1024, None)))
                    .await;
            (this, names)
        }

        fn carry_out(&self, command: Command) -> Option<OwnedFd> {
            match command {
                Command::Listen(..) => return Some(TcpListener::bind("127.0.0.1:0").unwrap().into()),
                Command::ListenUdp(..) => {
                    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
                    *self.udp_socket.lock() = socket.local_addr().ok();
                    return Some(socket.into());
                }
                Command::Retain(listed) => *self.retained.lock() = listed,
                _ => {}
            }
            None
        }

        /// Gives the pod one name, with TCP ports that are ready or not, and with UDP ports.
        fn list(&self, tcp: &[(u16, bool)], udp: impl IntoIterator<Item = u16>) {
            *self.udp.lock() = udp.into_iter().collect();
            let ports = tcp.iter().map(|&(port, is_ready)| NamedPort { port, is_ready }).collect();
            self.names.send_replace(Arc::new(Names(vec![Name { forms: vec!["db".into()], ports }])));
        }
    }

    #[tokio::test]
    async fn only_listed_ports_within_the_limit_keep_their_sockets() {
        let folder = tempfile::tempdir().unwrap();
        let (around, mut names) = Surroundings::start(folder.path()).await;
        around.list(&[(80, true), (81, true)], 1..=1000);
        names.publish().await.unwrap();
        assert_eq!((names.accepting.len(), around.retained.lock().udp.len()), (2, MAX_UDP_PORTS));
        assert!(
            names
                .logs
                .tail()
                .iter()
                .any(|note| note.text.contains("256 of the UDP ports that workloads declare, so db:257 and"))
        );
        around.list(&[(81, false)], [7]);
        names.publish().await.unwrap();
        let address = names.addresses["db"];
        assert_eq!(names.accepting.keys().collect::<Vec<_>>(), [&(address, 81)]);
        assert_eq!(*around.retained.lock(), Listed { tcp: [(address, 81)].into(), udp: [(address, 7)].into() });
    }

    #[tokio::test]
    async fn sender_of_datagrams_takes_no_slot_of_connections() {
        let folder = tempfile::tempdir().unwrap();
        let (around, mut names) = Surroundings::start(folder.path()).await;
        around.list(&[], [53]);
        names.publish().await.unwrap();
        let socket = around.udp_socket.lock().unwrap();
        UdpSocket::bind("127.0.0.1:0").unwrap().send_to(b"query", socket).unwrap();
        tokio::time::timeout(Duration::from_secs(60), around.has_sender.notified()).await.unwrap();
        assert_eq!(names.outgoing.slots.available_permits(), driver::outgoing::MAX_CONNECTIONS);
    }

    #[tokio::test]
    async fn pattern_has_open_ports_and_no_line_in_the_hosts_file() {
        let folder = tempfile::tempdir().unwrap();
        let (_around, mut names) = Surroundings::start(folder.path()).await;
        Arc::make_mut(&mut names.spec).reach = vec!["*.cdn.test".to_owned(), "api.test:443".to_owned()];
        names.publish().await.unwrap();
        assert_eq!(names.accepting.len(), 3);
        let hosts = fs::read_to_string(folder.path().join("hosts")).unwrap();
        assert!(hosts.contains("api.test"), "{hosts}");
        assert!(!hosts.contains('*'), "{hosts}");
    }

    #[test]
    fn a_changed_file_stays_in_place_and_is_readable_for_all() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("hosts");
        change(&path, b"a longer content").unwrap();
        // The mode that the umask of the system's service leaves.
        fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        let mut mounted = File::open(&path).unwrap();
        change(&path, b"a name").unwrap();
        let mut seen = String::new();
        mounted.read_to_string(&mut seen).unwrap();
        assert_eq!((seen.as_str(), mounted.metadata().unwrap().permissions().mode() & 0o777), ("a name", 0o644));
    }
}
