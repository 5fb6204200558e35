//! Asks the pod's name server which internet hosts it has refused. A program only sees that a name doesn't exist.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket},
    time::Duration,
};

use hickory_proto::{
    op::{Message, Query},
    rr::{Name, RData, RecordType},
};
use rear_proto::tasks::REFUSED_HOSTS_NAME;

/// The name server is on the same machine, or in the same cluster.
const TIMEOUT: Duration = Duration::from_millis(500);
const MAX_ANSWER: usize = 4096;

/// Returns a note for a program that has failed, if hosts were refused in its container.
pub(crate) fn explain() -> Option<String> {
    // Outside of a container, the name server would be somebody else's.
    if !rustix::process::getpid().is_init() {
        return None;
    }
    let hosts = ask().filter(|hosts| !hosts.is_empty())?;
    Some(format!(
        "the provider refused to look up {}: a job can only reach a host if you name it with `--reach {}`, and the provider \
         allows it with `tombolo lend --reach`",
        hosts.join(", "),
        hosts.join(",")
    ))
}

fn ask() -> Option<Vec<String>> {
    let settings = fs::read_to_string("/etc/resolv.conf").ok()?;
    let server: IpAddr = settings.lines().find_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok())?;
    let any: IpAddr = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((server, 53)).ok()?;
    socket.set_read_timeout(Some(TIMEOUT)).ok()?;

    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii(REFUSED_HOSTS_NAME).ok()?, RecordType::TXT));
    socket.send(&query.to_vec().ok()?).ok()?;
    let mut answer = [0; MAX_ANSWER];
    let length = socket.recv(&mut answer).ok()?;

    let mut hosts = Vec::new();
    for record in Message::from_vec(&answer[..length]).ok()?.answers {
        if let RData::TXT(host) = record.data {
            hosts.push(host.to_string());
        }
    }
    Some(hosts)
}
