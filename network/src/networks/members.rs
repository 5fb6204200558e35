//! The names that a supernode has got from the other members of networks.
//!
//! They are kept for a while, so that a member's names don't disappear while the member's supernode restarts.

use std::collections::BTreeMap;

use kernel::{NodeId, Span, Time};
use rear_proto::{Code, Refusal};

use super::{directory::each_once, wire::Entry};

/// How long the names of a member outlast its last response. This is enough for the member's supernode to restart, and
/// for the member's nodes to announce their names to it again.
const LIFETIME: Span = Span::secs(30);

/// The response of each supernode of a member.
type Responses = Vec<(NodeId, Result<Vec<Entry>, Refusal>)>;

/// The last names of each member, by network and by the member's suffix.
#[derive(Default)]
pub(super) struct MemberNames(BTreeMap<(String, String), Listing>);

/// The names of one member in one network.
struct Listing {
    /// When the names were received.
    at: Time,
    names: Vec<Entry>,
    /// The supernodes that have sent names.
    sources: Vec<NodeId>,
    /// Whether a later request has got a list from none of the member's supernodes.
    has_failed: bool,
}

impl MemberNames {
    /// Records the responses of a member's supernodes, and returns the member's names.
    pub(super) fn record(&mut self, now: Time, network: &str, suffix: &str, responses: &Responses) -> Vec<Entry> {
        // Drop expired listings. A listing from the future shows that the clock has been set back, which must not
        // prolong the listing.
        self.0.retain(|_, listing| now < listing.at + LIFETIME && listing.at <= now + LIFETIME);

        let mut entries = Vec::new();
        let mut sources = Vec::new();
        let mut has_responded = false;
        let mut has_left = false;
        for (supernode, response) in responses {
            match response {
                Ok(list) => {
                    has_responded = true;
                    if !list.is_empty() {
                        sources.push(*supernode);
                    }
                    // A member sends short names, which have one label.
                    entries.extend(list.iter().filter(|entry| entry.is_valid(1)));
                }
                Err(refusal) if refusal.code() == Code::NotAMember => has_left = true,
                Err(_) => {}
            }
        }
        let names = each_once(entries.into_iter());

        let key = (network.to_owned(), suffix.to_owned());
        if names.is_empty()
            && !has_left
            && let Some(last) = self.0.get_mut(&key)
        {
            if !has_responded {
                last.has_failed = true;
            }
            // After a failure, don't believe an empty list either: a supernode that has restarted responds before it
            // knows the names again.
            if last.has_failed {
                return last.names.clone();
            }
        }

        self.0.insert(key, Listing { at: now, names: names.clone(), sources, has_failed: false });
        names
    }

    /// Moves the supernodes that have sent a member's last names to the front, so that a connection doesn't wait for a
    /// silent supernode first.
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
