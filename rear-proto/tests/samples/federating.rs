//! Samples of messages between operators, and of governance messages.

use kernel::{Digest, DomainKey, FederationId, Span, Time};
use rear_proto::{
    governance::{
        Change, ConflictingVotes, Decision, FederationRules, GovernanceMessage, Outcome, Policy, Proposal, Vote,
    },
    message::GovernanceSync,
    operator::{
        CertificateFacts, Certificates, Description, Federator, HttpPartnerState, Introductions, ManagedState, Nodes,
        Origin, Quota, RelationshipState, Statement, Zone, ZoneGrant, ZoneId, ZoneInfo, ZoneRequestNumber,
        ZoneResponse,
    },
};

use super::*;

fn zone(name: &str) -> ZoneId {
    name.parse().unwrap()
}

/// A statement with all fields set.
pub fn statement() -> Statement {
    let info = ZoneInfo {
        id: zone("turin-edge"),
        geo: Some("45.0703,7.6869".parse().unwrap()),
        city: Some("Turin".to_owned()),
        state: Some("Piedmont".to_owned()),
        locality: None,
        country: Some("IT".parse().unwrap()),
        nodes: 3,
    };
    let quota = Quota { guaranteed: resources("1", "1Gi", 1), limit: resources("8", "16Gi", 100) };
    let grant = ZoneGrant { zone: zone("turin-edge"), quota, supernode: supernode().id(), epoch: 7 };
    let granted = ZoneResponse::Granted { request: ZoneRequestNumber([3; 16]), grant: Box::new(grant) };
    let refused = ZoneResponse::Refused {
        request: ZoneRequestNumber([4; 16]),
        why: "zone milan-core is not shared with you".to_owned(),
    };
    Statement {
        number: Epoch { starts: 300, changes: 7 },
        federator: Some(Federator {
            id: "federation-alpha".parse().unwrap(),
            operator: "Alpha".to_owned(),
            country: "IT".parse().unwrap(),
            mcc: Some("222".to_owned()),
            mnc: vec!["01".to_owned(), "088".to_owned()],
            locator: Some("https://locator.example".to_owned()),
        }),
        registers: Some(ZoneRequestNumber([1; 16])),
        wants: [(zone("rome-core"), ZoneRequestNumber([2; 16]))].into(),
        admits: Some(ZoneRequestNumber([5; 16])),
        shares: [(zone("turin-edge"), info)].into(),
        grants: [(zone("turin-edge"), granted), (zone("milan-core"), refused)].into(),
        is_gone: false,
        shares_all: Some(Quota::whole()),
        federation_zones: [(zone("turin-edge"), Origin::OwnQuota)].into(),
        registered_for_federations: [zone("rome-core")].into(),
        follows: Some([zone("rome-core")].into()),
        introductions: Introductions {
            may_be_named: true,
            named: vec![(flavour().domain, party(seller().id()))],
            pool_members: vec![(domain_key(), party(supernode().id()))],
        },
    }
}

/// A supernode's report of one zone and one partner.
pub fn keeping() -> ManagedState {
    let Statement { federator, shares, .. } = statement();
    let nodes =
        [Nodes::Listed([seller().id()].into()), Nodes::Labelled { name: "rack".to_owned(), value: "r12".to_owned() }];
    let info = shares.into_values().next().unwrap();
    let quota = Quota { guaranteed: resources("1", "1Gi", 1), limit: resources("8", "16Gi", 100) };
    ManagedState {
        number: Epoch { starts: 300, changes: 8 },
        federator,
        zones: nodes.into_iter().map(|nodes| Zone { info: info.clone(), nodes }).collect(),
        partners: vec![domain_key()],
        dealings: vec![RelationshipState {
            partner: domain_key(),
            name: "alpha".to_owned(),
            ours: statement(),
            theirs: Some(statement()),
            quotas: [(zone("turin-edge"), quota)].into(),
            web: Some(http_partner()),
            partial_description: Some(Box::new(Description {
                operator: Some("Alpha".to_owned()),
                ..Description::default()
            })),
            has_ended_loan: true,
        }],
        written_names: [(domain_key(), "Alpha".to_owned())].into(),
        federation_shares: [((zone("turin-edge"), FederationId([5; 32])), resources("8", "16Gi", 100))].into(),
    }
}

fn http_partner() -> HttpPartnerState {
    let facts = CertificateFacts { content: [1; 32], names: [2; 32], key: [3; 32], starts: Time(1), expires: NOW };
    let certificates = Certificates {
        current: Some(facts),
        vouched: Some((facts, vec![vec![4, 5]])),
        shared_names: Some([2; 32]),
        previous: vec![([6; 32], NOW)],
        retired: vec![[7; 32]],
        given: Some([6; 32]),
        changes: 3,
    };
    HttpPartnerState {
        address: "https://192.0.2.1".to_owned(),
        fingerprint: [8; 32],
        id: "alpha".to_owned(),
        certificates,
    }
}

fn proposal(purpose: Change, federation: Option<FederationId>) -> Signed<Proposal> {
    let proposal = Proposal {
        parents: federation.iter().map(|id| Digest(id.0)).collect(),
        federation,
        purpose,
        initiator: DomainKey(domain_signer().id().0),
        teller: issuer().id(),
        opened: NOW,
        ends: NOW + Span::secs(3600),
        nonce: [6; 16],
        absent: false,
    };
    Signed::new(proposal, &issuer())
}

fn vote(on: &Signed<Proposal>, decision: bool) -> Signed<Vote> {
    let vote = Vote {
        proposal: on.digest(),
        elector: DomainKey(domain_signer().id().0),
        by: issuer().id(),
        decision,
        at: NOW + Span::secs(1),
        remark: "as agreed".to_owned(),
    };
    Signed::new(vote, &issuer())
}

/// One proposal for each purpose that concerns a network.
pub fn network_proposals() -> [(&'static str, Signed<Proposal>); 3] {
    let members = vec![DomainKey([1; 32]), DomainKey([9; 32])];
    let network = Digest([7; 32]);
    let purposes = [
        ("create", Change::CreateNetwork { name: "lab".to_owned(), members }),
        ("dissolve", Change::DissolveNetwork { network }),
        ("leave", Change::LeaveNetwork { network }),
    ];
    purposes.map(|(name, purpose)| (name, proposal(purpose, Some(FederationId([5; 32])))))
}

/// One governance message of each kind, with one proposal for each other purpose.
pub fn minutes() -> GovernanceSync {
    let list = Signed::new(issuer_list(), &domain_signer());
    let domain = flavour().domain;
    let statute = FederationRules { policy: Policy::Majority, closed: true, least_term: Span::secs(60), pool: false };
    let founding = proposal(
        Change::CreateFederation {
            name: "islands".to_owned(),
            description: "two shores".to_owned(),
            statute: statute.clone(),
            members: vec![domain.clone()],
        },
        None,
    );
    let id = FederationId(founding.digest().0);
    let purposes = [
        Change::AddMember { member: domain },
        Change::RemoveMember { member: DomainKey([9; 32]), at_once: true },
        Change::DissolveFederation,
        Change::ChangePolicy { statute },
    ];
    let proposed = purposes
        .map(|purpose| GovernanceMessage::Proposed { proposal: proposal(purpose, Some(id)), list: list.clone() });
    let yes = vote(&founding, true);
    let no = vote(&founding, false);
    let decision = Decision {
        proposal: founding.clone(),
        votes: vec![yes.clone()],
        lists: vec![list.clone()],
        outcome: Outcome::Passed,
        at: Time(NOW.0 + 2000),
    };
    let contradiction = ConflictingVotes { proposal: founding, first: yes.clone(), second: no, list: list.clone() };
    let others = [
        GovernanceMessage::Voted { vote: yes, list },
        GovernanceMessage::Decided(Signed::new(decision, &issuer())),
        GovernanceMessage::Contradicted(Box::new(contradiction)),
    ];
    GovernanceSync {
        federation: id,
        summary: Digest([7; 32]),
        have: vec![Digest([8; 32])],
        minutes: proposed.into_iter().chain(others).collect(),
        is_deleted: true,
    }
}
