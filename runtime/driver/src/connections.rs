//! Connections of pods to names: of other workloads, and of hosts outside.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use proxying::{IdleLimit, Socket};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::io::InspectReader;

use crate::Stream;
use crate::logs::Logs;
use crate::network::{Name, NamedPort, Names, Network};
use crate::outgoing::Outgoing;
use crate::outside;
use crate::patterns::{covering, is_pattern, read_host};

/// Listed TCP ports of all names of one pod. Each costs this node a socket, and borrowers and other domains choose them.
const MAX_PORTS: usize = 512;
/// The same for UDP ports.
pub const MAX_UDP_PORTS: usize = 256;
/// Pause after a connection could not be accepted.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Ports of hosts that the pod may reach on any port: a listener can't wait on all of them.
const WEB_PORTS: [u16; 2] = [80, 443];

/// The end of a connection to a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// A workload of the intent, by its name for [`Network::open`].
    Workload(String),
    /// A host outside of this node, or a [pattern](crate::patterns) of hosts.
    Outside(String),
}

/// Counts the ports of a pod's names, and notes the first one beyond the limit in the pod's log.
pub struct PortLimit<'a> {
    protocol: &'static str,
    limit: usize,
    count: usize,
    logs: &'a Logs,
}

impl<'a> PortLimit<'a> {
    /// Starts with no ports.
    pub fn new(protocol: &'static str, limit: usize, logs: &'a Logs) -> Self {
        Self { protocol, limit, count: 0, logs }
    }

    /// Counts a port, and returns whether it is within the limit.
    pub fn admits(&mut self, name: &str, port: u16) -> bool {
        if self.count == self.limit {
            self.logs.note_once(&format!(
                "this pod can reach at most {} of the {} ports that workloads declare, so {name}:{port} and the ports \
                 after it are unreachable: declare fewer ports",
                self.limit, self.protocol
            ));
        }
        self.count += 1;
        self.count <= self.limit
    }
}

/// Returns the name for an entry of `reach`; `None` for an address. The name of a pattern is the pattern itself.
pub fn outside_name(entry: &str) -> Option<Name> {
    let (host, port) = match entry.rsplit_once(':') {
        Some((host, port)) => (host, Some(port.parse().ok()?)),
        None => (entry, None),
    };
    let is_name = host.contains(|c: char| c.is_ascii_alphabetic()) && !host.contains(['*', ':', '[']);
    let ports = port.map_or_else(|| WEB_PORTS.to_vec(), |port| vec![port]);
    let ports = ports.into_iter().map(|port| NamedPort { port, is_ready: true }).collect();
    (is_name || is_pattern(host)).then(|| Name { forms: vec![host.trim_end_matches('.').to_owned()], ports })
}

/// Returns the names that a pod can open, each with whether it is a host of `reach`. These hosts come last, and no other name has
/// their forms: another domain could choose one. The last of the other names lose the ports beyond the pod's limit.
pub fn reachable(names: &Names, reach: &[String], logs: &Logs) -> Vec<(Name, bool)> {
    let mut hosts = Names::default();
    for name in reach.iter().filter_map(|entry| outside_name(entry)) {
        // Each port of a host is an entry of its own.
        match hosts.0.iter_mut().find(|known| known.forms == name.forms) {
            Some(known) => known.ports.extend(name.ports),
            None => hosts.0.push(name),
        }
    }
    // A pod finds only the narrowest entry for a host, so that one needs the ports of the wider ones.
    let entries = hosts.clone();
    for Name { forms, ports } in &mut hosts.0 {
        let wider = forms.iter().flat_map(|form| covering(&form.to_ascii_lowercase()));
        ports.extend(wider.filter_map(|pattern| entries.find(&pattern)).flat_map(|name| name.ports.iter().copied()));
    }
    let is_free = |form: &String| hosts.find(form).is_none();
    let mut others: Vec<_> = names.0.iter().filter(|name| name.forms.first().is_some_and(is_free)).cloned().collect();
    for name in &mut others {
        name.forms.retain(is_free);
    }
    let mut limit = PortLimit::new("TCP", MAX_PORTS, logs);
    for Name { forms, ports } in hosts.0.iter_mut().chain(&mut others) {
        ports.sort_by_key(|port| port.port);
        ports.dedup_by_key(|port| port.port);
        ports.retain(|port| forms.first().is_some_and(|name| limit.admits(name, port.port)));
    }
    others.into_iter().map(|name| (name, false)).chain(hosts.0.into_iter().map(|name| (name, true))).collect()
}

/// Accepts connections for ever, each in a task of its own, which ends with this future.
pub async fn serve<F>(listener: TcpListener, connections: Arc<Semaphore>, carry: impl Fn(TcpStream) -> F)
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let mut open = tokio::task::JoinSet::new();
    loop {
        while open.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, _)) => {
                // Only now: idle listeners would take the slots of a pod with many ports.
                let Ok(permit) = Arc::clone(&connections).acquire_owned().await else { return };
                let carrying = carry(stream);
                open.spawn(async move {
                    let _permit = permit;
                    if let Err(error) = carrying.await {
                        tracing::debug!(%error, "a connection between workloads failed");
                    }
                });
            }
            Err(error) => {
                // Usually too many files are open, which lasts a while.
                tracing::debug!(%error, "cannot accept a connection from a pod");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Connects a program with the target of its connection, until one of them closes it.
///
/// # Errors
/// If the target can't be reached, or the connection breaks off.
pub fn carry<'a>(
    near: TcpStream,
    id: &'a str,
    network: &'a dyn Network,
    target: &'a Target,
    port: u16,
    outgoing: &'a Outgoing,
) -> BoxFuture<'a, io::Result<()>> {
    Box::pin(async move {
        let mut near = Socket::from(near);
        let far = match target {
            Target::Workload(name) => network.open(id, name, port).await,
            Target::Outside(host) => open_outside(&mut near, id, host, port).await,
        };
        join(near, far?, outgoing).await
    })
}

/// Connects to a host, or to that host of a pattern which the program names.
async fn open_outside(near: &mut Socket, id: &str, host: &str, port: u16) -> io::Result<Box<dyn Stream>> {
    let (host, greeting) = if is_pattern(host) { read_host(near, host).await? } else { (host.to_owned(), Vec::new()) };
    let mut far = Socket::from(outside::connect(id, &host, port).await.map_err(io::Error::other)?);
    far.write_all(&greeting).await?;
    Ok(Box::new(far))
}

/// Copies in both directions, until both have ended.
async fn join(near: Socket, mut far: Box<dyn Stream>, outgoing: &Outgoing) -> io::Result<()> {
    let near = IdleLimit::new(near, outgoing.idle.claim());
    let sent = outgoing.counter();
    let mut near = InspectReader::new(near, |bytes| sent.add(bytes.len() as u64));
    proxying::forward(&mut near, &mut far).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_and_patterns_of_hosts_get_an_address() {
        let ports =
            |entry: &str| outside_name(entry).map(|name| name.ports.iter().map(|port| port.port).collect::<Vec<_>>());
        assert_eq!(ports("example.org"), Some(vec![80, 443]));
        assert_eq!(ports("example.org:5432"), Some(vec![5432]));
        assert_eq!((ports("*.example.org"), ports("*:443")), (Some(vec![80, 443]), Some(vec![443])));
        for other in ["a*.example.org", "*.2.1", "192.0.2.1", "192.0.2.1:80", "[2001:db8::1]:80", "example.org:http"] {
            assert_eq!(ports(other), None, "{other}");
        }
    }

    fn name(forms: &[&str], ports: impl IntoIterator<Item = u16>) -> Name {
        let ports = ports.into_iter().map(|port| NamedPort { port, is_ready: true }).collect();
        Name { forms: forms.iter().map(|&form| form.to_owned()).collect(), ports }
    }

    #[test]
    fn no_name_takes_over_a_host_of_reach() {
        let names = Names(vec![name(&["example.org", "example.org.shop"], [443]), name(&["db", "db.shop"], [1])]);
        let all = reachable(&names, &["Example.org:80".to_owned(), "db.shop:2".to_owned()], &Logs::new(0, None));
        let hosts = [name(&["Example.org"], [80]), name(&["db.shop"], [2])].map(|host| (host, true));
        assert_eq!((&all[0], &all[1..]), (&(name(&["db"], [1]), false), &hosts[..]));
    }

    #[test]
    fn entry_has_the_ports_of_wider_ones() {
        let all = reachable(
            &Names::default(),
            &["git.a.test:22", "*.a.test:8443", "*:443"].map(str::to_owned),
            &Logs::new(0, None),
        );
        let hosts = [name(&["git.a.test"], [22, 443, 8443]), name(&["*.a.test"], [443, 8443]), name(&["*"], [443])];
        assert_eq!(all, hosts.map(|host| (host, true)));
    }

    #[test]
    fn last_names_lose_the_ports_beyond_the_limit_and_hosts_keep_theirs() {
        let names = Names(vec![name(&["db"], [1]), name(&["a.alpha"], 1..=1000), name(&["b.alpha"], [1])]);
        let logs = Logs::new(1024, None);
        let [all, _] = [(); 2].map(|()| reachable(&names, &["example.org".to_owned()], &logs));
        assert!(
            matches!(&logs.tail()[..], [note] if note.text.contains("512 of the TCP ports that workloads declare, so \
                a.alpha:510 and"))
        );
        assert_eq!(all.iter().map(|(name, _)| name.ports.len()).collect::<Vec<_>>(), [1, MAX_PORTS - 3, 0, 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_server_that_has_closed_its_own_side_still_gets_everything() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        TcpStream::connect(listener.local_addr()?).await?.write_all(b"a long text").await?;
        let near = listener.accept().await?.0;
        let (far, mut server) = tokio::io::duplex(1);
        near.readable().await?;
        server.shutdown().await?;
        let outgoing = Outgoing::default();
        let mut text = Vec::new();
        let mut joining = Box::pin(join(near.into(), Box::new(far), &outgoing));
        assert!(tokio::time::timeout(Duration::from_secs(3600), &mut joining).await.is_err());
        tokio::try_join!(joining, tokio::io::copy(&mut server, &mut text))?;
        assert_eq!(text, b"a long text");
        Ok(())
    }

    #[tokio::test]
    async fn idle_listener_takes_no_slot() -> io::Result<()> {
        let connections = Arc::new(Semaphore::new(1));
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut serving = std::pin::pin!(serve(listener, Arc::clone(&connections), |_| async { Ok(()) }));
        assert!(futures::FutureExt::now_or_never(&mut serving).is_none());
        assert_eq!(connections.available_permits(), 1);
        Ok(())
    }
}
