//! The request and the response at the start of a network's stream.

use kernel::{Key, Span};
use manager_messages::ServedPort;
use rear_proto::{Code, Refusal, limits::partner_name};
use serde::{Deserialize, Serialize};

rear_proto::growing!(Link, Entry, Connection);

/// Maximum number of names of one domain in one network, so that no member displaces the names of the others.
pub const MAX_DOMAIN_NAMES: usize = 64;
/// Maximum number of names that a node announces, and that a workload finds. Together with the names of the workload's
/// own intent, they fit into one list of services.
pub const MAX_NAMES: usize = 256;
/// Maximum number of ports under one name. It is enough for all the ports that a workload may share.
pub const MAX_SHARED_PORTS: usize = 16;
/// Maximum length of a request and of a response: [`MAX_NAMES`] of the longest names, with room for later fields.
pub const MAX_REQUEST: u32 = 128 << 10;
pub const MAX_RESPONSE: u32 = MAX_REQUEST;
/// Maximum length of a partner's request. Partners announce nothing, so their largest request has two labels and two
/// keys. The rest is room for later fields.
pub const MAX_PARTNER_REQUEST: u32 = 4 << 10;

/// The network under which a provider announces the keys of its guests. No federation's network has an empty name.
pub(super) const GUESTS_NETWORK: &str = "";

/// How long a node may take to respond without asking another one.
pub(super) const HOP_TIMEOUT: Span = Span::secs(3);
/// How long a replica may take to accept a connection. The same limit applies to connections between the services of
/// one intent.
const REPLICA_TIMEOUT: Span = Span::secs(5);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// To a supernode of the own domain: all names that the sender shares, each with its network.
    Announce(Vec<(String, Entry)>),
    /// To a supernode: asks for the names in a network. A node of the supernode's domain gets the full names of all
    /// members, whereas a partner gets the short names of the supernode's domain.
    List { network: String },
    /// To a supernode: opens a connection. After [`Response::Done`], the two ends encrypt the stream.
    Connect(Connection),
    /// From a supernode to the node of its domain that has announced the name. The stream continues as after `Connect`.
    Deliver(Connection),
    /// To a partner's supernode: asks for the entry of a guest, whose name is the digest of its key.
    Locate { name: String },
    /// Opens a link, hop by hop. The stream continues as after `Connect`. A probe gets [`Response::Linked`] instead.
    Link(Link),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    Done,
    Names(Vec<Entry>),
    Refused(Refusal),
    /// A probe has reached its end, which allows it.
    Linked {
        /// Whether a supernode has passed the probe on.
        is_forwarded: bool,
        /// The node at the end, if it belongs to the same domain as the sender of the probe.
        neighbour: Option<kernel::NodeId>,
    },
}

/// A new connection between two workloads of one intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Link {
    pub from: End,
    pub to: End,
    /// `None` for a probe.
    pub port: Option<ServedPort>,
}

/// A workload at one end of a link. It tells nothing about the workload's provider or borrower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct End {
    /// The provider's X25519 key for the channel of the workload's contract.
    pub key: [u8; 32],
    /// The digest of the workload's name.
    pub workload: Key,
}

/// The way that a workload's connections to a peer take, without passing their borrower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Path {
    SameMachine,
    /// From one provider to the other. The transport may still need a relay for that.
    Direct,
    Supernodes,
}

impl End {
    pub fn new(key: [u8; 32], workload: &str) -> Self {
        Self { key, workload: Key::derive("end of a link 1", &[&key, workload.as_bytes()]) }
    }
}

/// A shared name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Entry {
    /// A short name, such as `trainer`, or a full name, such as `trainer.alpha`.
    pub name: String,
    /// The shared ports, each with whether a replica is ready to accept connections there.
    pub ports: Vec<(u16, bool)>,
    /// The X25519 key of the node that shares the name. A node uses a different key for each name, so that partners
    /// can't tell the domain's nodes apart.
    pub key: [u8; 32],
}

/// A new connection to a shared name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Connection {
    pub network: String,
    /// The full name on the way to the first supernode, and the short name from there on.
    pub name: String,
    pub port: u16,
    /// The key of the [`Entry`].
    pub key: [u8; 32],
    /// The X25519 key of the end that connects.
    pub client: [u8; 32],
}

impl Response {
    /// Returns the names in the response to [`Request::List`].
    ///
    /// # Errors
    /// For any other response.
    pub fn into_names(self) -> Result<Vec<Entry>, Refusal> {
        match self {
            Self::Names(names) => Ok(names),
            Self::Refused(refusal) => Err(refusal),
            Self::Done | Self::Linked { .. } => Err(Code::Malformed.into()),
        }
    }
}

impl Entry {
    /// Returns whether the name consists of `parts` DNS labels, and the ports are within the limit.
    ///
    /// Names come from other domains and end up in the files of workloads, so they must not contain anything else.
    pub(super) fn is_valid(&self, parts: usize) -> bool {
        self.name.split('.').count() == parts
            && self.name.split('.').all(|part| partner_name(part).is_ok())
            && self.ports.len() <= MAX_SHARED_PORTS
            && self.ports.iter().all(|(port, _)| *port != 0)
    }
}

/// Returns the time limit for a connection that is so many hops away from the node that shares its name.
pub(super) const fn connect_timeout(hops: u64) -> Span {
    Span(REPLICA_TIMEOUT.0 + hops * HOP_TIMEOUT.0)
}

/// Returns the time limit for a link that may take so many more requests to reach its end.
pub(super) const fn link_timeout(requests: u64) -> Span {
    Span(requests * HOP_TIMEOUT.0)
}

/// Returns the name under which a guest's key is announced and searched. It doesn't reveal the key.
pub(super) fn name_of_key(key: &[u8; 32]) -> String {
    format!("guest-{}", Key::derive("name of a guest 1", &[key]))
}

/// The refusal for a name or a port that nobody shares.
pub(super) fn not_shared(name: &str, port: u16) -> Refusal {
    Refusal::new(Code::NotFound, format!("nobody shares port {port} of '{}' in the network", name.escape_debug()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rear_proto::{limits::MAX_LABEL, wire::codec};

    fn entry(name: &str) -> Entry {
        Entry { name: name.to_owned(), ports: vec![(80, true)], key: [7; 32] }
    }

    #[test]
    fn partners_can_send_only_plain_short_names() {
        assert!(entry("trainer").is_valid(1));
        assert!(entry("trainer.alpha").is_valid(2));
        assert!(entry(&name_of_key(&[7; 32])).is_valid(1));
        for name in ["trainer.gamma", "", "a\n10.0.0.1 b", "Trainer"] {
            assert!(!entry(name).is_valid(1), "{name}");
        }
        assert!(!Entry { ports: vec![(0, true)], ..entry("trainer") }.is_valid(1));
    }

    #[test]
    fn largest_announcement_fits_into_a_request() {
        let label = "a".repeat(MAX_LABEL);
        let largest = Entry { ports: vec![(u16::MAX, true); MAX_SHARED_PORTS], ..entry(&label) };
        assert!(codec::size(&Request::Announce(vec![(label, largest); MAX_NAMES])) < MAX_REQUEST as usize / 2);
    }

    #[test]
    fn encoding_is_stable() {
        let connection = Connection { network: "n".into(), name: "a".into(), port: 80, key: [7; 32], client: [8; 32] };
        let key = "07".repeat(32);
        let client = "08".repeat(32);
        let end = End { key: [7; 32], workload: Key([8; 16]) };
        let link = Link { from: end, to: end, port: Some(ServedPort::Udp(53)) };
        let end = format!("{key}{}", "08".repeat(16));
        let requests = [
            (Request::Locate { name: "a".into() }, "040161".to_owned()),
            (Request::Link(link), format!("0563{end}{end}010135")),
            (Request::Announce(vec![("n".into(), entry("a"))]), format!("0001016e250161015001{key}")),
            (Request::List { network: "n".into() }, "01016e".to_owned()),
            (Request::Connect(connection.clone()), format!("0245016e016150{key}{client}")),
            (Request::Deliver(connection), format!("0345016e016150{key}{client}")),
        ];
        for (body, bytes) in requests {
            assert_eq!(hex::encode(codec::encode(&body)), bytes);
        }
        assert_eq!(hex::encode(codec::encode(&Response::Names(vec![entry("a")]))), format!("0101250161015001{key}"));
    }
}
