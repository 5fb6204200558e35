//! The names that a supernode has got from the other members of networks. They outlast a restart of a member's supernode.

use std::collections::BTreeMap;

use kernel::{NodeId, Span, Time};
use rear_proto::{Code, Refusal};

use super::{directory::each_once, wire::Entry};

/// How long the names of a member outlast its last response: a restart of its supernode, and the next announcements to that.
const LIFETIME: Span = Span::secs(30);

/// The response of each supernode of a member.
type Responses = Vec<(NodeId, Result<Vec<Entry>, Refusal>)>;

/// The last names of each member, by network and by the last part of the names.
#[derive(Default)]
pub(super) struct MemberNames(BTreeMap<(String, String), Listing>);

struct Listing {
    at: Time,
    names: Vec<Entry>,
    /// The supernodes that have sent names.
    sources: Vec<NodeId>,
    /// Whether a later request has found no supernode.
    has_failed: bool,
}

impl MemberNames {
    /// Records the responses of a member's supernodes, and returns its names.
    pub(super) fn record(&mut self, now: Time, network: &str, suffix: &str, responses: &Responses) -> Vec<Entry> {
        // A listing from before the clock was set back must not last longer.
        self.0.retain(|_, listing| now < listing.at + LIFETIME && listing.at <= now + LIFETIME);
        let key = (network.to_owned(), suffix.to_owned());
        let lists = || responses.iter().filter_map(|(node, response)| Some((*node, response.as_ref().ok()?)));
        let names = each_once(lists().flat_map(|(_, names)| names).filter(|entry| entry.is_valid(1)));
        let has_left = responses.iter().any(|(_, it)| it.as_ref().is_err_and(|it| it.code() == Code::NotAMember));
        if let Some(last) = self.0.get_mut(&key).filter(|_| names.is_empty() && !has_left) {
            last.has_failed |= lists().next().is_none();
            // After its restart, a supernode responds before it knows the names again.
            if last.has_failed {
                return last.names.clone();
            }
        }
        let sources = lists().filter(|(_, names)| !names.is_empty()).map(|(node, _)| node).collect();
        self.0.insert(key, Listing { at: now, names: names.clone(), sources, has_failed: false });
        names
    }

    /// Moves the supernodes of a member that have sent its last names to the front, so that connections wait for no silent one.
    pub(super) fn sort(&self, network: &str, suffix: &str, supernodes: &mut [NodeId]) {
        if let Some(listing) = self.0.get(&(network.to_owned(), suffix.to_owned())) {
            supernodes.sort_by_key(|node| !listing.sources.contains(node));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: NodeId = NodeId([1; 32]);
    const SECOND: NodeId = NodeId([2; 32]);
    const NOW: Time = Time(1000);

    fn trainer() -> Vec<Entry> {
        vec![Entry { name: "trainer".to_owned(), ports: vec![(80, true)], key: [7; 32] }]
    }

    /// Records a response of alpha's only supernode, and returns the number of its names.
    fn count(members: &mut MemberNames, now: Time, response: Result<Vec<Entry>, Code>) -> usize {
        members.record(now, "lab", "alpha", &vec![(FIRST, response.map_err(Refusal::from))]).len()
    }

    #[test]
    fn silent_supernode_hides_no_names_and_gets_connections_last() {
        let responses = vec![(FIRST, Err(Code::Timeout.into())), (SECOND, Ok(trainer()))];
        let mut members = MemberNames::default();
        let mut supernodes = [FIRST, SECOND];
        assert_eq!(members.record(NOW, "lab", "alpha", &responses), trainer());
        members.sort("lab", "alpha", &mut supernodes);
        assert_eq!(supernodes, [SECOND, FIRST]);
    }

    #[test]
    fn names_outlast_the_restart_of_a_supernode_for_a_limited_time() {
        let members = &mut MemberNames::default();
        count(members, NOW, Ok(trainer()));
        assert_eq!(members.record(NOW, "lab", "alpha", &Vec::new()), trainer(), "while it is not connected");
        assert_eq!(count(members, NOW, Err(Code::Timeout)), 1);
        assert_eq!(count(members, NOW + Span::secs(10), Ok(Vec::new())), 1, "before its nodes announce again");
        assert!(members.record(NOW, "ward", "alpha", &Vec::new()).is_empty());
        assert_eq!(count(members, NOW + LIFETIME, Err(Code::Timeout)), 0);
    }

    #[test]
    fn names_end_at_once_when_a_member_withdraws_them_or_leaves() {
        for response in [Ok(Vec::new()), Err(Code::NotAMember)] {
            let members = &mut MemberNames::default();
            count(members, NOW, Ok(trainer()));
            assert_eq!(count(members, NOW, response), 0);
            assert_eq!(count(members, NOW, Err(Code::Timeout)), 0);
        }
    }
}
