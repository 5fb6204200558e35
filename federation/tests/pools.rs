//! Pools: one invitation for each member, and all become partners.

use federation::{
    Config, Input, MAX_POOL_MEMBERS,
    commands::{FederationAction, OperatorCommand},
};
use kernel::{AllocationId, ContractId, FederationId, Quantity, Resource, Span};
use manager_messages::ToFederation;
use rear_proto::{
    Code, Refusal, flavour::Domain, governance::Change, membership::Role, operator::Quota, partner::PartnerToken,
};

use crate::{
    common::{ALPHA, BETA, DAY, Net, id, is_partner, key, net},
    relationships::{Orders as _, share, zone, zone_id},
};

const GAMMA: u8 = 21;
const DELTA: u8 = 31;
const LABS: [(u8, &str); 4] = [(ALPHA, "alpha"), (BETA, "beta"), (GAMMA, "gamma"), (DELTA, "delta")];
const MOMENT: Span = Span::secs(20);

fn name(node: u8) -> &'static str {
    LABS.iter().find(|lab| lab.0 == node).unwrap().1
}

struct Campus {
    net: Net,
    pool: FederationId,
}

impl Campus {
    /// Four domains that can all reach each other. Gamma founds the pool, and admits these.
    fn with(members: &[u8]) -> Self {
        let mut net = net();
        LABS.iter().for_each(|(node, name)| net.found_as(*node, name, Role::Supernode, Config::default()));
        net.done(GAMMA, OperatorCommand::FoundPool("campus".to_owned()));
        let pool = net.nodes[&GAMMA].manager.find_pool("campus").unwrap().id;
        let mut campus = Self { net, pool };
        LABS.iter().for_each(|lab| campus.online(lab.0));
        for node in members {
            campus.admit(*node);
            campus.net.advance(MOMENT);
        }
        campus
    }

    fn online(&mut self, node: u8) {
        LABS.iter().filter(|lab| lab.0 != node).for_each(|lab| self.net.connect(node, lab.0));
    }

    fn invite(&mut self, by: u8, name: &str) -> Result<Option<PartnerToken>, Refusal> {
        self.net.lend(by, OperatorCommand::InviteToPool { pool: self.pool, name: name.to_owned(), ttl: DAY })
    }

    fn admit(&mut self, node: u8) -> PartnerToken {
        let token = self.invite(GAMMA, name(node)).unwrap().unwrap();
        self.net.partner_accept(node, &token, "gamma").unwrap();
        token
    }

    /// Lends zone 1 of a node.
    fn lend(&mut self, node: u8) {
        let OperatorCommand::CreateZone(zone) = zone(1) else { unreachable!() };
        self.net.done(node, OperatorCommand::LendToPool { zone, pool: self.pool, limit: Vec::new() });
        self.net.advance(MOMENT);
    }

    fn borrows(&self, node: u8, from: u8) -> bool {
        let relationship = self.net.nodes[&node].manager.interconnect().relationship(&key(name(from)));
        relationship.is_some_and(|relationship| relationship.granted(&zone_id(1)).is_some())
    }

    fn propose(&mut self, by: u8, purpose: Change) -> kernel::Digest {
        let proposal =
            self.net.govern(by, FederationAction::Propose { federation: Some(self.pool), purpose, lasts: DAY });
        self.net.advance(MOMENT);
        proposal.unwrap()
    }

    /// Removes a member by the votes of gamma and beta.
    fn remove(&mut self, name: &str) {
        let proposal = self.propose(GAMMA, Change::RemoveMember { member: key(name), at_once: false });
        // The founder needs no vote to leave.
        let _ = self.net.govern(BETA, FederationAction::Vote { proposal, decision: true, remark: String::new() });
        self.net.advance(MOMENT);
    }

    fn leave(&mut self, node: u8) {
        self.propose(node, Change::RemoveMember { member: key(name(node)), at_once: false });
    }

    fn members(&self, node: u8) -> Vec<String> {
        let pool = self.net.nodes[&node].manager.find_pool("campus").unwrap();
        pool.members.into_iter().map(|(name, _)| name).collect()
    }

    fn relays_for(&self, node: u8, other: u8) -> bool {
        self.net.nodes[&node].manager.pool_peers().is_some_and(|peers| peers.contains(&id(other)))
    }
}

#[test]
fn members_that_join_at_once_become_partners_and_lend_nothing_unasked() {
    let mut campus = Campus::with(&[]);
    for node in [ALPHA, BETA, DELTA] {
        campus.admit(node);
    }
    campus.lend(BETA);
    for (node, _) in LABS {
        for (other, _) in LABS.into_iter().filter(|lab| lab.0 != node) {
            assert!(is_partner(&campus.net, node, other), "{node} {other}");
            assert!(campus.relays_for(node, other), "{node} {other}");
            assert_eq!(campus.borrows(node, other), other == BETA, "{node} {other}");
        }
        assert_eq!(campus.net.nodes[&node].manager.partner_requests().applications().count(), 0);
        assert!(campus.net.nodes[&node].partners.iter().all(|partner| partner.is_of_pool));
    }
    assert_eq!(campus.members(ALPHA), ["beta", "delta", "gamma"]);
}

#[test]
fn a_node_keeps_the_report_of_its_supernode_and_learns_that_a_lab_has_left() {
    const LAPTOP: u8 = 2;
    let names = |campus: &Campus| campus.net.nodes[&LAPTOP].manager.domain_names(campus.net.now);
    let awaits_report = |campus: &Campus| campus.net.nodes[&LAPTOP].manager.awaits_report(campus.net.now);
    let mut campus = Campus::with(&[BETA]);
    campus.net.join(LAPTOP, ALPHA, Role::Node, Config::default());
    assert!(awaits_report(&campus));
    campus.net.connect(LAPTOP, ALPHA);
    campus.net.advance(MOMENT);
    assert!(!awaits_report(&campus));

    let token = campus.invite(GAMMA, "chem").unwrap().unwrap();
    campus.net.partner_accept(ALPHA, &token, "gamma").unwrap();
    campus.lend(BETA);
    assert_eq!(names(&campus).own, ["chem"]);
    assert_eq!(Vec::from_iter(names(&campus).others), ["beta", "gamma"]);
    assert!(names(&campus).former.is_empty());

    campus.leave(BETA);
    let before = names(&campus);
    assert_eq!(Vec::from_iter(&before.former), ["beta"]);
    campus.net.requests.clear();
    campus.net.advance(DAY);
    assert!(!campus.net.requests.contains(&(ALPHA, LAPTOP, "PARTNERS")), "nothing is sent without news");

    campus.net.restart(LAPTOP);
    assert_eq!(names(&campus), before);
    assert!(awaits_report(&campus));
}

#[test]
fn a_newcomer_trades_with_the_founder_until_enough_members_have_voted() {
    let mut campus = Campus::with(&[ALPHA, BETA]);
    campus.net.drop_connections(ALPHA);
    campus.net.drop_connections(BETA);
    campus.admit(DELTA);
    campus.lend(DELTA);
    campus.lend(GAMMA);
    assert!(campus.borrows(DELTA, GAMMA));
    assert!(campus.borrows(GAMMA, DELTA));
    // The first proposal expires, and both restart.
    campus.net.advance(DAY.times(31));
    campus.net.restart(GAMMA);
    campus.net.restart(DELTA);
    campus.net.connect(GAMMA, DELTA);
    campus.net.advance(MOMENT);
    assert_eq!(campus.net.nodes[&GAMMA].manager.find_pool("campus").unwrap().joining, ["delta"]);

    campus.net.connect(ALPHA, GAMMA);
    campus.net.advance(MOMENT);
    assert_eq!(campus.members(GAMMA), ["alpha", "beta", "delta"]);
    // Beta has missed all of it, and the founder is gone when it returns.
    campus.net.drop_connections(GAMMA);
    for (one, other) in [(ALPHA, BETA), (ALPHA, DELTA), (BETA, DELTA)] {
        campus.net.connect(one, other);
    }
    campus.net.advance(Span::secs(120));
    assert!(campus.borrows(ALPHA, DELTA));
    assert!(campus.borrows(BETA, DELTA));
}

#[test]
fn nodes_vote_by_themselves_only_on_the_founders_newcomers() {
    let mut campus = Campus::with(&[ALPHA, BETA]);
    assert_eq!(campus.invite(ALPHA, "delta").unwrap_err().code(), Code::Closed);
    let token = campus.net.partner_invite(GAMMA, "delta", DAY).unwrap();
    campus.net.partner_accept(DELTA, &token, "gamma").unwrap();
    let add = Change::AddMember { member: Domain { key: key("delta"), name: "delta".to_owned() } };
    let remove = Change::RemoveMember { member: key("alpha"), at_once: false };
    for (by, purpose, votes) in [(ALPHA, add.clone(), 1), (GAMMA, remove, 1), (GAMMA, add, 3)] {
        let digest = campus.propose(by, purpose);
        let governance = campus.net.nodes[&by].manager.governance().unwrap();
        let (.., cast) = governance.open(&campus.pool).find(|open| open.0 == digest).unwrap();
        assert_eq!(cast.len(), votes, "a domain that has used no invitation doesn't consent");
    }
}

#[test]
fn a_removed_member_loses_its_zones_and_contracts_but_stays_a_partner() {
    let mut campus = Campus::with(&[BETA]);
    let token = campus.admit(ALPHA);
    campus.lend(BETA);
    campus.net.order(1, 1, 1).unwrap();
    campus.net.order(2, 1, 1).unwrap();
    let made = |number| {
        let order = AllocationId([number; 16]);
        let contract = ContractId([number + 10; 16]);
        Input::Manager(ToFederation::ContractMade { order, contract })
    };
    campus.net.input(BETA, made(1));
    let proposal = campus.propose(GAMMA, Change::RemoveMember { member: key("alpha"), at_once: false });
    campus.net.govern(BETA, FederationAction::Vote { proposal, decision: true, remark: String::new() }).unwrap();
    campus.net.advance(MOMENT);
    campus.net.input(BETA, made(2));
    for contract in [11, 12] {
        assert!(campus.net.ended.contains(&(BETA, ContractId([contract; 16]))), "{contract}");
    }
    assert!(!campus.borrows(ALPHA, BETA));
    assert!(campus.net.order(3, 1, 1).is_err());
    assert!(campus.net.nodes[&BETA].partners.iter().all(|partner| partner.on), "it can fetch its data");
    assert!(campus.relays_for(GAMMA, ALPHA));
    assert!(campus.relays_for(ALPHA, GAMMA));

    assert_eq!(campus.net.partner_accept(ALPHA, &token, "gamma").unwrap_err().code(), Code::NotAMember);
    campus.admit(DELTA);
    campus.net.advance(MOMENT);
    let at = crate::common::party(DELTA);
    let message = String::new();
    let request = OperatorCommand::Request { name: "delta".to_owned(), domain: key("delta"), at, message };
    campus.net.operate(ALPHA, request).unwrap();
    campus.net.advance(Span::secs(60));
    assert!(!is_partner(&campus.net, DELTA, ALPHA), "its request waits for the operator");
    campus.net.done(ALPHA, OperatorCommand::Delete("delta".to_owned()));
    campus.net.advance(DAY.times(7));
    assert!(!campus.relays_for(GAMMA, ALPHA));

    campus.admit(ALPHA);
    campus.net.advance(Span::secs(120));
    assert!(campus.borrows(ALPHA, BETA), "a new invitation admits it again");
    assert!(is_partner(&campus.net, DELTA, ALPHA), "a new invitation admits it again");
}

#[test]
fn the_loans_between_a_former_member_and_an_offline_one_end_without_the_provider() {
    for offline in [ALPHA, DELTA] {
        let mut campus = Campus::with(&[ALPHA, BETA, DELTA]);
        let borrower = if offline == ALPHA { DELTA } else { ALPHA };
        campus.lend(offline);
        assert!(campus.borrows(borrower, offline));
        campus.net.drop_connections(offline);
        campus.remove("alpha");
        assert!(!campus.borrows(borrower, offline), "{offline}");

        campus.online(offline);
        campus.net.advance(MOMENT);
        campus.admit(ALPHA);
        campus.net.advance(Span::secs(120));
        campus.lend(offline);
        assert!(campus.borrows(borrower, offline), "{offline}");
    }
}

#[test]
fn a_loan_by_name_outlasts_the_membership_even_if_its_provider_has_missed_the_removal() {
    for is_before_removal in [true, false] {
        let mut campus = Campus::with(&[ALPHA, BETA, DELTA]);
        campus.lend(DELTA);
        if !is_before_removal {
            campus.net.drop_connections(DELTA);
            campus.remove("alpha");
        }
        campus.net.operate(DELTA, share(1, "alpha", None)).unwrap();
        campus.net.advance(MOMENT);
        if is_before_removal {
            campus.remove("alpha");
        }
        campus.online(DELTA);
        campus.net.advance(MOMENT);
        assert!(campus.borrows(ALPHA, DELTA), "{is_before_removal}");
    }
}

/// Returns the command that gives alpha a limit of its own in zone 1.
fn limit_alpha(is_separate: bool) -> OperatorCommand {
    let OperatorCommand::CreateZone(zone) = zone(1) else { unreachable!() };
    let limit = vec![(Resource::Cpu, Quantity::units(16))];
    OperatorCommand::Lend { zone, to: Some("alpha".to_owned()), limit, ttl: DAY, keeps_invitations: true, is_separate }
}

#[test]
fn a_limit_for_one_member_ends_with_its_membership_unless_the_loan_is_separate() {
    let limited =
        Quota { limit: kernel::Resources { cpu: Quantity::units(16), ..Quota::whole().limit }, ..Quota::whole() };
    for (commands, is_separate) in [
        (vec![limit_alpha(false), limit_alpha(false)], false),
        (vec![share(1, "alpha", Some(limited))], false),
        (vec![limit_alpha(false), limit_alpha(true), limit_alpha(false)], true),
    ] {
        let mut campus = Campus::with(&[ALPHA, BETA, DELTA]);
        campus.lend(DELTA);
        for command in commands {
            campus.net.operate(DELTA, command).unwrap();
        }
        // This sets the limit of all other members again.
        campus.lend(DELTA);
        let relationship = |campus: &Campus| {
            campus.net.nodes[&DELTA].manager.interconnect().relationship(&key("alpha")).unwrap().clone()
        };
        assert_eq!(relationship(&campus).quota(&zone_id(1)).limit.cpu, Quantity::units(16));
        assert_eq!(relationship(&campus).has_separate_share(), is_separate);
        assert!(campus.borrows(ALPHA, DELTA));

        campus.remove("alpha");
        assert_eq!(relationship(&campus).shared().any(|zone| *zone == zone_id(1)), is_separate);
        assert_eq!(campus.borrows(ALPHA, DELTA), is_separate);
    }
}

#[test]
fn a_partner_that_the_operator_has_removed_stays_removed() {
    let mut campus = Campus::with(&[ALPHA, BETA]);
    campus.net.partner_leave(ALPHA, "beta").unwrap();
    campus.admit(DELTA);
    campus.net.advance(Span::secs(120));
    campus.net.requests.clear();
    campus.net.advance(Span::secs(120));
    assert!(!campus.net.requests.contains(&(BETA, ALPHA, "MINUTES")), "beta gives up");
    campus.net.disconnect(ALPHA, BETA);
    campus.net.advance(DAY.times(31));
    campus.net.restart(ALPHA);
    campus.online(ALPHA);
    campus.net.advance(Span::secs(120));
    assert!(!is_partner(&campus.net, ALPHA, BETA));
    assert!(!campus.relays_for(ALPHA, BETA));
}

#[test]
fn a_founder_that_cannot_be_reached_admits_by_the_reply() {
    let mut campus = Campus::with(&[BETA]);
    let token = campus.invite(GAMMA, "alpha").unwrap().unwrap();
    let reply = campus.net.lend(ALPHA, OperatorCommand::Reply(Box::new(token), "gamma".to_owned())).unwrap().unwrap();
    campus.net.partner_accept(GAMMA, &reply, "ignored").unwrap();
    campus.net.advance(MOMENT);
    assert_eq!(campus.members(ALPHA), ["beta", "gamma"]);
}

#[test]
fn open_invitations_count_towards_the_limit_of_members() {
    let mut campus = Campus::with(&[ALPHA]);
    for number in 2..MAX_POOL_MEMBERS {
        campus.invite(GAMMA, &format!("lab-{number}")).unwrap().unwrap();
    }
    assert_eq!(campus.invite(GAMMA, "beta").unwrap_err().code(), Code::TooLarge);
    assert!(campus.invite(GAMMA, "lab-2").unwrap().is_some());
    assert!(campus.invite(GAMMA, "alpha").unwrap().is_none());
    campus.net.done(GAMMA, OperatorCommand::UninviteFromPool { pool: campus.pool, name: "lab-2".to_owned() });
    campus.admit(BETA);
}

#[test]
fn a_member_whose_name_is_taken_gets_another() {
    let mut campus = Campus::with(&[ALPHA]);
    let token = campus.net.partner_invite(ALPHA, "beta", DAY).unwrap();
    campus.net.partner_accept(DELTA, &token, "alpha").unwrap();
    campus.admit(BETA);
    campus.net.advance(MOMENT);
    assert_eq!(campus.members(ALPHA), [format!("beta-{}", &key("beta").to_string()[..4]), "gamma".to_owned()]);
}

#[test]
fn a_member_that_has_missed_its_removal_can_join_again() {
    let mut campus = Campus::with(&[ALPHA, BETA]);
    campus.net.drop_connections(ALPHA);
    campus.remove("alpha");
    campus.net.lost = Some("MINUTES");
    campus.online(ALPHA);
    campus.admit(ALPHA);
    campus.lend(ALPHA);
    campus.net.lost = None;
    campus.net.advance(Span::secs(120));
    assert_eq!(campus.members(GAMMA), ["alpha", "beta"]);
    assert!(campus.borrows(BETA, ALPHA));
}

#[test]
fn a_repeated_join_does_not_outlast_the_membership() {
    for leaves in ["alpha", "gamma"] {
        let mut campus = Campus::with(&[BETA]);
        let token = campus.admit(ALPHA);
        campus.lend(ALPHA);
        campus.net.partner_accept(ALPHA, &token, "gamma").unwrap();
        campus.net.advance(MOMENT);
        campus.remove(leaves);
        assert!(!campus.borrows(GAMMA, ALPHA), "{leaves}");
    }
}

#[test]
fn an_admission_is_proposed_again_if_too_many_electors_have_left() {
    let mut campus = Campus::with(&[ALPHA, BETA]);
    for node in [ALPHA, BETA] {
        campus.net.drop_connections(node);
        campus.leave(node);
    }
    campus.admit(DELTA);
    campus.net.advance(MOMENT);
    assert_eq!(campus.members(GAMMA), ["alpha", "beta"]);
    campus.online(GAMMA);
    campus.net.advance(MOMENT);
    assert_eq!(campus.members(GAMMA), ["delta"]);
    assert_eq!(campus.net.warning(GAMMA), None);
}

#[test]
fn an_operator_is_warned_of_a_proposal_that_can_no_longer_pass_until_it_is_repeated() {
    for purpose in [Change::RemoveMember { member: key("delta"), at_once: true }, Change::DissolveFederation] {
        let mut campus = Campus::with(&[ALPHA, BETA, DELTA]);
        let first = campus.propose(GAMMA, purpose.clone());
        campus.leave(ALPHA);
        assert_eq!(campus.net.warning(GAMMA), None, "the others can still pass it");
        campus.leave(BETA);
        let warning = campus.net.warning(GAMMA).unwrap();
        assert!(warning.contains(&first.to_string()[..12]), "{warning}");
        assert!(warning.contains("campus"), "{warning}");
        assert_eq!(campus.net.warning(DELTA), None);

        let proposal = campus.propose(GAMMA, purpose);
        assert_eq!(campus.net.warning(GAMMA), None);
        // Delta has no vote on its removal.
        let _ = campus.net.govern(DELTA, FederationAction::Vote { proposal, decision: false, remark: String::new() });
        campus.net.advance(MOMENT);
        assert_eq!(campus.net.warning(GAMMA), None, "the second proposal is decided");
    }
}

#[test]
fn nobody_is_warned_of_the_removal_of_a_member_that_has_left() {
    let mut campus = Campus::with(&[ALPHA, BETA]);
    campus.propose(GAMMA, Change::RemoveMember { member: key("alpha"), at_once: false });
    campus.leave(BETA);
    assert!(campus.net.warning(GAMMA).is_some());
    campus.leave(ALPHA);
    assert_eq!(campus.net.warning(GAMMA), None);
}

#[test]
fn a_proposal_that_can_no_longer_pass_blocks_no_network() {
    let network = |members: &[&str]| {
        let mut members: Vec<_> = members.iter().map(|name| key(name)).collect();
        members.sort();
        Change::CreateNetwork { name: "lab".to_owned(), members }
    };
    for purpose in [network(&["gamma", "delta", "beta"]), Change::DissolveFederation] {
        let mut campus = Campus::with(&[ALPHA, BETA, DELTA]);
        campus.propose(GAMMA, purpose.clone());
        campus.leave(ALPHA);
        campus.leave(BETA);
        let was_warned = campus.net.warning(GAMMA).is_some();
        let proposal = campus.propose(GAMMA, network(&["gamma", "delta"]));
        assert!(was_warned);
        assert_eq!(campus.net.warning(GAMMA).is_some(), purpose == Change::DissolveFederation);
        campus.net.govern(DELTA, FederationAction::Vote { proposal, decision: true, remark: String::new() }).unwrap();
        campus.net.advance(MOMENT);
        assert!(campus.net.nodes[&GAMMA].manager.governance().unwrap().own_network("lab").is_some());
    }
}

#[test]
fn a_member_that_is_removed_at_once_cannot_reach_its_data() {
    let mut campus = Campus::with(&[ALPHA]);
    campus.propose(GAMMA, Change::RemoveMember { member: key("alpha"), at_once: true });
    assert!(campus.net.nodes[&GAMMA].partners.iter().all(|partner| !partner.on));
    assert!(!campus.relays_for(GAMMA, ALPHA));
}

#[test]
fn the_limit_of_an_ended_loan_applies_again() {
    let mut campus = Campus::with(&[ALPHA]);
    let (OperatorCommand::CreateZone(zone), pool) = (zone(1), campus.pool) else { unreachable!() };
    let limit = vec![(kernel::Resource::Gpu, kernel::Quantity::ZERO)];
    campus.net.done(GAMMA, OperatorCommand::LendToPool { zone, pool, limit });
    campus.net.done(GAMMA, OperatorCommand::UnshareFromFederation { zone: zone_id(1), federation: pool });
    campus.net.restart(GAMMA);
    campus.online(GAMMA);
    campus.lend(GAMMA);
    assert!(campus.net.relationship(ALPHA, "gamma").granted(&zone_id(1)).unwrap().quota.limit.gpu.is_zero());
}

#[test]
fn only_the_supernode_that_has_joined_lends_to_the_pool() {
    let mut campus = Campus::with(&[ALPHA]);
    for first in [ALPHA, GAMMA] {
        campus.net.join(first + 1, first, Role::Supernode, Config::default());
        campus.net.connect(first, first + 1);
        campus.net.advance(MOMENT);
        let OperatorCommand::CreateZone(zone) = zone(1) else { unreachable!() };
        let refusal =
            campus.net.refused(first + 1, OperatorCommand::LendToPool { zone, pool: campus.pool, limit: Vec::new() });
        assert!(refusal.text().contains("--node"), "{refusal}");
        campus.lend(first);
    }
}

#[test]
fn an_unused_invitation_expires_and_leaves_the_list() {
    let mut campus = Campus::with(&[]);
    let token = campus.invite(GAMMA, "alpha").unwrap().unwrap();
    let invited = |campus: &Campus| campus.net.nodes[&GAMMA].manager.find_pool("campus").unwrap().invited;
    campus.net.advance(Span::secs(86_399));
    assert_eq!(invited(&campus), ["alpha"]);
    campus.net.advance(Span::secs(1));
    assert!(invited(&campus).is_empty());
    assert_eq!(campus.net.partner_accept(ALPHA, &token, "gamma").unwrap_err().code(), Code::Expired);
}
