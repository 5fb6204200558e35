//! Answers of the name servers for pods, for programs that don't read the hosts file.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hickory_proto::op::{Message, MessageType, ResponseCode};
use hickory_proto::rr::{Name, RData, Record, RecordType, rdata::TXT};
use rear_proto::tasks::REFUSED_HOSTS_NAME;

use crate::patterns::{covering, is_public_name};

/// Largest query over UDP.
pub const MAX_QUERY: usize = 4096;
/// Seconds for which a program may remember an answer. In a cluster, a name gets another address with each new pod.
const TTL: u32 = 5;

/// The most hosts that the log of one pod names as unreachable.
const MAX_MISSED: usize = 8;

/// The hosts that a pod has looked up in vain.
#[derive(Debug, Default)]
pub struct MissedHosts(BTreeSet<String>);

impl MissedHosts {
    /// Returns the note for the pod's log, once for each name that looks like one of the internet.
    pub fn note(&mut self, name: &str) -> Option<String> {
        let is_new = is_public_name(name) && self.0.len() < MAX_MISSED && self.0.insert(name.to_owned());
        is_new.then(|| {
            format!(
                "this pod cannot look up {name}: an internet host must be both in the workload's 'reach' and \
                 in the provider's runtime.reach"
            )
        })
    }

    /// Returns the answer to a worker's question about these hosts; `None` for any other query.
    pub fn answer(&self, query: &[u8]) -> Option<Vec<u8>> {
        let query = Message::from_vec(query).ok()?;
        let question = query.queries.first().filter(|question| plain(&question.name) == REFUSED_HOSTS_NAME)?;
        let mut answer = Message::response(query.metadata.id, query.metadata.op_code);
        for host in &self.0 {
            let text = RData::TXT(TXT::try_new([host.as_bytes()].into_iter()).ok()?);
            answer.add_answer(Record::from_rdata(question.name.clone(), 0, text));
        }
        answer.add_query(question.clone());
        answer.to_vec().ok()
    }
}

/// Returns the name that a query asks for.
pub fn question(query: &[u8]) -> Option<String> {
    Some(plain(&Message::from_vec(query).ok()?.queries.first()?.name))
}

fn plain(name: &Name) -> String {
    name.to_ascii().trim_end_matches('.').to_ascii_lowercase()
}

/// Returns the answer to a query; `None` if it can't be read. A name without an address of its own has that of its narrowest
/// pattern. `miss` gets the names that have neither.
pub fn answer<A: IntoIterator<Item = IpAddr>>(
    query: &[u8],
    addresses_of: impl Fn(&str) -> A,
    mut miss: impl FnMut(&str),
) -> Option<Vec<u8>> {
    let query = Message::from_vec(query).ok()?;
    if query.metadata.message_type != MessageType::Query {
        return None;
    }
    let mut answer = Message::response(query.metadata.id, query.metadata.op_code);
    answer.metadata.recursion_desired = query.metadata.recursion_desired;
    answer.metadata.recursion_available = true;
    for question in query.queries {
        let name = plain(&question.name);
        let of = |name: &String| Some(Vec::from_iter(addresses_of(name))).filter(|all| !all.is_empty());
        let addresses = of(&name).or_else(|| covering(&name).iter().find_map(of));
        if addresses.is_none() {
            answer.metadata.response_code = ResponseCode::NXDomain;
            miss(&name);
        }
        // A name may exist, but have no data of the type.
        for address in addresses.into_iter().flatten() {
            if question.query_type == if address.is_ipv4() { RecordType::A } else { RecordType::AAAA } {
                answer.add_answer(Record::from_rdata(question.name.clone(), TTL, address.into()));
            }
        }
        answer.add_query(question);
    }
    answer.to_vec().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::net::Ipv4Addr;

    use hickory_proto::op::Query;
    use hickory_proto::rr::Name;

    use super::*;

    const BACK: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 77, 0, 2));

    fn address_of(name: &str) -> Option<IpAddr> {
        ["back.shop.svc", "*.models.test"].contains(&name).then_some(BACK)
    }

    fn query(name: &str, kind: RecordType) -> Message {
        let mut query = Message::query();
        query.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
        Message::from_vec(&answer(&query.to_vec().unwrap(), address_of, |_| ()).unwrap()).unwrap()
    }

    #[test]
    fn known_names_have_an_address_and_others_do_not_exist() {
        let found = query("Back.shop.svc.", RecordType::A);
        assert_eq!(found.answers[0].data, BACK.into());
        let found = query("back.shop.svc.", RecordType::AAAA);
        assert_eq!((found.answers.len(), found.metadata.response_code), (0, ResponseCode::NoError));
        assert_eq!(query("example.org.", RecordType::A).metadata.response_code, ResponseCode::NXDomain);
        assert_eq!(answer(b"noise", address_of, |_| ()), None);
    }

    #[test]
    fn hosts_of_a_pattern_have_its_address() {
        assert_eq!(query("a.cdn.Models.test.", RecordType::A).answers[0].data, BACK.into());
        assert_eq!(query("models.test.", RecordType::A).metadata.response_code, ResponseCode::NXDomain);
    }

    #[test]
    fn log_names_a_few_missed_hosts_once() {
        let mut missed = MissedHosts::default();
        assert!(missed.note("models.test").unwrap().contains("runtime.reach"));
        assert_eq!(
            ["models.test", "db", "db.shop.svc", "a\nb.test"].map(|name| missed.note(name)),
            [const { None }; 4]
        );
        assert_eq!((0..100).filter_map(|number| missed.note(&format!("{number}.test"))).count(), MAX_MISSED - 1);
    }
}
