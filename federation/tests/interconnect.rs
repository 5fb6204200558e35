//! Zones and relationships: the conditions of each command, and two sides that always reach the same state.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use federation::interconnect::{CommandError, ContractLookup, Interconnect, Obstacle, Phase, Role, Side};
use kernel::{ContractId, DomainKey, NodeId, Quantity, Resources};
use proptest::prelude::*;
use rear_proto::{
    Epoch, Refusal,
    operator::{Federator, Nodes, Quota, Statement, Zone, ZoneGrant, ZoneId, ZoneInfo, ZoneRequestNumber},
};

/// The running contracts, by buyer and zone.
#[derive(Debug, Default)]
struct Running(RefCell<BTreeMap<(Side, ZoneId), Vec<ContractId>>>);

impl ContractLookup for Running {
    fn contracts(&self, _: &DomainKey, by: Side, zone: &ZoneId) -> Vec<ContractId> {
        self.0.borrow().get(&(by, zone.clone())).cloned().unwrap_or_default()
    }
}

/// Two domains, each with the contracts that it knows.
struct Two {
    sides: [Interconnect; 2],
    running: [Running; 2],
    next: u8,
}

const KEYS: [DomainKey; 2] = [DomainKey([1; 32]), DomainKey([2; 32])];

fn zone_id(n: usize) -> ZoneId {
    format!("zone-000{n}").parse().unwrap()
}

fn zone(n: usize) -> Zone {
    let info = ZoneInfo {
        id: zone_id(n),
        geo: Some("45.07,7.69".parse().unwrap()),
        city: Some("Torino".to_owned()),
        state: None,
        locality: None,
        country: Some("IT".parse().unwrap()),
        nodes: 3,
    };
    Zone { info, nodes: Nodes::Listed(BTreeSet::from([NodeId([9; 32])])) }
}

fn federator(name: &str, mcc: &str) -> Federator {
    Federator {
        id: format!("federation-{name}").parse().unwrap(),
        operator: name.to_owned(),
        country: "IT".parse().unwrap(),
        mcc: Some(mcc.to_owned()),
        mnc: vec!["01".to_owned()],
        locator: None,
    }
}

fn grant(zone: &ZoneId) -> Result<ZoneGrant, String> {
    let limit = Resources { cpu: Quantity::units(8), ..Resources::default() };
    Ok(ZoneGrant {
        zone: zone.clone(),
        quota: Quota { guaranteed: limit, limit },
        supernode: NodeId([5; 32]),
        epoch: 1,
    })
}

impl Two {
    fn new() -> Self {
        let mut sides = [Interconnect::default(), Interconnect::default()];
        for (n, name) in [(0, "alpha"), (1, "beta")] {
            sides[n].describe(federator(name, "222"));
            sides[n].plan(KEYS[1 - n], ["beta", "alpha"][n], 1).unwrap();
        }
        Self { sides, running: Default::default(), next: 0 }
    }

    fn request(&mut self) -> ZoneRequestNumber {
        self.next += 1;
        ZoneRequestNumber([self.next; 16])
    }

    /// Returns one side's statement, if the other has not received it.
    fn pending(&self, n: usize) -> Option<Statement> {
        self.sides[n].relationship(&KEYS[1 - n])?.pending_statement().cloned()
    }

    fn deliver(&mut self, to: usize, statement: Statement, acknowledged: bool) {
        let from = 1 - to;
        let number = statement.number;
        let used = &self.running[to];
        let zones = self.sides[to].clone();
        let decide = |zone: &ZoneId| {
            assert!(zones.zones().any(|(known, _)| known == zone));
            grant(zone)
        };
        let is_used = |zone: &ZoneId| !used.contracts(&KEYS[from], Side::Theirs, zone).is_empty();
        if let Ok(relationship) = self.sides[to].relationship_mut(&KEYS[from]) {
            relationship.apply_statement(statement, decide, is_used);
        }
        if acknowledged && let Ok(relationship) = self.sides[from].relationship_mut(&KEYS[to]) {
            relationship.acknowledged(number);
        }
    }

    /// Lets both sides answer requests and exchange statements until nothing is new.
    fn exchange_all(&mut self) {
        for _ in 0..16 {
            for n in [0, 1] {
                let used = &self.running[n];
                let is_used = |zone: &ZoneId| !used.contracts(&KEYS[1 - n], Side::Theirs, zone).is_empty();
                if let Ok(relationship) = self.sides[n].relationship_mut(&KEYS[1 - n]) {
                    relationship.answer_requests(grant, is_used);
                }
                if let Some(statement) = self.pending(n) {
                    self.deliver(1 - n, statement, true);
                }
            }
        }
        assert!(self.pending(0).is_none());
        assert!(self.pending(1).is_none());
    }

    fn federation(&self, n: usize, role: Role) -> Phase {
        self.sides[n].relationship(&KEYS[1 - n]).unwrap().federation(role)
    }

    fn registration(&self, n: usize, role: Role, zone: usize) -> Phase {
        self.sides[n].relationship(&KEYS[1 - n]).unwrap().registration(role, &zone_id(zone))
    }

    /// Alpha has registered zone 1 of beta.
    fn using() -> Self {
        let mut two = Self::new();
        two.sides[1].create_zone(zone(1)).unwrap();
        two.sides[1].share(&zone_id(1), &KEYS[0]).unwrap();
        let request = two.request();
        two.sides[0].register(&KEYS[1], request).unwrap();
        two.exchange_all();
        let request = two.request();
        two.sides[0].register_zone(&zone_id(1), &KEYS[1], request).unwrap();
        two.exchange_all();
        assert_eq!(two.registration(0, Role::Borrower, 1), Phase::Registered);
        two
    }

    /// Runs a contract of alpha in zone 1 of beta, until `end`.
    fn run(&mut self) {
        let contract = ContractId([3; 16]);
        self.running[0].0.borrow_mut().insert((Side::Ours, zone_id(1)), vec![contract]);
        self.running[1].0.borrow_mut().insert((Side::Theirs, zone_id(1)), vec![contract]);
    }

    fn end(&mut self) {
        self.running.iter().for_each(|running| running.0.borrow_mut().clear());
    }
}

fn obstacles(refused: Result<(), CommandError>) -> Vec<Obstacle> {
    match refused {
        Err(CommandError::Blocked { obstacles, .. }) => obstacles,
        other => panic!("{other:?}"),
    }
}

fn text_of(refused: Result<(), CommandError>) -> String {
    Refusal::from(refused.unwrap_err()).text()
}

#[test]
fn zone_is_visible_once_shared_and_registered() {
    let mut two = Two::new();
    let seen = |two: &Two| two.sides[1].visible_to(&KEYS[0]).count();
    two.sides[1].create_zone(zone(1)).unwrap();
    assert_eq!(seen(&two), 0);
    two.sides[1].share(&zone_id(1), &KEYS[0]).unwrap();
    two.exchange_all();
    // While the relationship is only planned, alpha knows the shared zone, but may not use it.
    assert_eq!((seen(&two), two.federation(0, Role::Borrower)), (0, Phase::Planned));
    let request = two.request();
    assert!(
        text_of(two.sides[0].register_zone(&zone_id(1), &KEYS[1], request))
            .contains("has no access to the zones of beta")
    );
    two.sides[0].register(&KEYS[1], request).unwrap();
    assert_eq!(two.federation(0, Role::Borrower), Phase::Registering);
    two.exchange_all();
    assert_eq!(two.federation(0, Role::Borrower), Phase::Registered);
    assert_eq!(two.federation(1, Role::Provider), Phase::Registered);
    assert_eq!(two.federation(1, Role::Borrower), Phase::Planned, "the other direction is independent");
    let request = two.request();
    two.sides[0].register_zone(&zone_id(1), &KEYS[1], request).unwrap();
    assert_eq!((two.registration(0, Role::Borrower, 1), seen(&two)), (Phase::Registering, 0));
    two.exchange_all();
    assert_eq!((two.registration(0, Role::Borrower, 1), seen(&two)), (Phase::Registered, 1));
    assert_eq!(two.sides[0].relationship(&KEYS[1]).unwrap().granted(&zone_id(1)), Some(&grant(&zone_id(1)).unwrap()));
}

#[test]
fn refused_commands_list_all_obstacles() {
    let mut two = Two::using();
    two.run();
    let running = &two.running;
    let names = |obstacles: Vec<Obstacle>| obstacles.iter().map(ToString::to_string).collect::<Vec<_>>();
    // On the provider's side.
    let contract = "contract 03030303030303030303030303030303 of alpha is active in zone zone-0001";
    let registered = "zone zone-0001 is registered by alpha";
    let shared = "zone zone-0001 is shared with alpha";
    let beta = &mut two.sides[1];
    assert_eq!(names(obstacles(beta.unshare(&zone_id(1), &KEYS[0], &running[1]))), [contract, registered]);
    assert_eq!(names(obstacles(beta.delete_zone(&zone_id(1)))), [registered, shared]);
    let all = names(obstacles(beta.delete(&KEYS[0], &running[1])));
    assert_eq!(all, [contract, registered, "alpha is registered with this domain"], "a shared zone is in nobody's way");
    assert_eq!(names(obstacles(beta.undescribe())), ["alpha is a partner"]);
    // On the borrower's side.
    let alpha = &mut two.sides[0];
    let contract = "a workload is running in zone zone-0001 of beta under contract 03030303030303030303030303030303";
    let registered = "zone zone-0001 of beta is registered here";
    assert_eq!(names(obstacles(alpha.deregister_zone(&zone_id(1), &KEYS[1], &running[0]))), [contract]);
    assert_eq!(names(obstacles(alpha.deregister(&KEYS[1], &running[0]))), [contract, registered]);
    let all = names(obstacles(alpha.delete(&KEYS[1], &running[0])));
    assert_eq!(all, [contract, registered, "this domain is registered with beta"]);
    let plan = alpha.removal_blockers(&KEYS[1], &running[0]).unwrap();
    assert_eq!(names(plan.clone())[..3], all[..]);
    let remedies: Vec<_> = plan.iter().filter_map(Obstacle::remedy).collect();
    assert_eq!(
        remedies,
        [
            "tombolo delete INTENT (on the node that submitted it)",
            "tombolo zone deregister zone-0001 --partner beta",
            "tombolo partner deregister beta",
            "tombolo partner remove beta"
        ]
    );
    assert!(
        text_of(alpha.deregister(&KEYS[1], &running[0])).starts_with("cannot deregister from beta; resolve first: ")
    );
}

#[test]
fn redundant_commands_are_refused_with_a_reason() {
    let mut two = Two::using();
    let request = two.request();
    let [alpha, beta] = &mut two.sides;
    let none = Running::default();
    for (refused, text) in [
        (alpha.plan(KEYS[1], "gamma", 1), "the domain is already a partner, named 'beta'"),
        (alpha.plan(DomainKey([7; 32]), "beta", 1), "there is already a partner 'beta'"),
        (alpha.register(&KEYS[1], request), "this domain is already registered with beta"),
        (beta.deregister(&KEYS[0], &none), "this domain is not registered with alpha"),
        (alpha.register_zone(&zone_id(1), &KEYS[1], request), "zone zone-0001 of beta is already registered"),
        (alpha.register_zone(&zone_id(2), &KEYS[1], request), "zone zone-0002 is not shared by beta"),
        (alpha.deregister_zone(&zone_id(2), &KEYS[1], &none), "zone zone-0002 of beta is not registered"),
        (beta.unshare(&zone_id(2), &KEYS[0], &none), "zone zone-0002 is not shared with alpha"),
        (beta.share(&zone_id(2), &KEYS[0]), "there is no zone zone-0002"),
        (beta.delete_zone(&zone_id(2)), "there is no zone zone-0002"),
        (beta.share(&zone_id(1), &KEYS[1]), "there is no such partner"),
    ] {
        let refusal = text_of(refused);
        assert!(refusal.starts_with(text), "{refusal}");
    }
    // Repeating a command is no error if nothing changes.
    assert!(beta.share(&zone_id(1), &KEYS[0]).is_ok());
    assert!(beta.create_zone(zone(1)).is_ok());
    let other = Zone { nodes: Nodes::Listed(BTreeSet::new()), ..zone(1) };
    assert!(text_of(beta.create_zone(other)).contains("a different zone"));
    assert!(two.pending(0).is_none());
    assert!(two.pending(1).is_none());
}

#[test]
fn returned_zone_ends_with_its_last_contract() {
    let mut two = Two::using();
    two.sides[0].deregister_zone(&zone_id(1), &KEYS[1], &Running::default()).unwrap();
    // A contract that the borrower does not know any more.
    two.running[1].0.borrow_mut().insert((Side::Theirs, zone_id(1)), vec![ContractId([4; 16])]);
    two.exchange_all();
    assert_eq!(two.registration(1, Role::Provider, 1), Phase::Deregistering);
    assert_eq!(two.sides[1].visible_to(&KEYS[0]).count(), 0, "the zone must not be visible any more");
    assert_eq!(obstacles(two.sides[1].unshare(&zone_id(1), &KEYS[0], &two.running[1])).len(), 2);
    two.end();
    two.exchange_all();
    assert_eq!(two.registration(1, Role::Provider, 1), Phase::Planned);
    assert!(two.sides[1].unshare(&zone_id(1), &KEYS[0], &two.running[1]).is_ok());
}

#[test]
fn description_reaches_every_partner() {
    let mut two = Two::new();
    two.sides[0].describe(federator("alpha", "310"));
    two.exchange_all();
    let mcc = two.sides[1].relationship(&KEYS[0]).unwrap().federator().unwrap().mcc.clone();
    assert_eq!(mcc.as_deref(), Some("310"));
}

#[test]
fn unreachable_partner_learns_of_forced_removal_later() {
    let mut two = Two::using();
    two.run();
    two.sides[0].force_local(&KEYS[1]).unwrap();
    two.end();
    two.exchange_all();
    assert_eq!(two.federation(1, Role::Provider), Phase::Planned);
    assert_eq!(two.registration(1, Role::Provider, 1), Phase::Planned);
    assert_eq!(two.sides[1].visible_to(&KEYS[0]).count(), 0);
}

#[test]
fn renewed_partnership_exchanges_statements() {
    let mut two = Two::using();
    let none = Running::default();
    two.sides[0].deregister_zone(&zone_id(1), &KEYS[1], &none).unwrap();
    two.exchange_all();
    two.sides[0].deregister(&KEYS[1], &none).unwrap();
    two.exchange_all();
    two.sides[0].delete(&KEYS[1], &none).unwrap();
    two.sides[0].plan(KEYS[1], "beta", 1).unwrap();
    let request = two.request();
    two.sides[0].register(&KEYS[1], request).unwrap();
    two.exchange_all();
    assert_eq!(two.sides[0].relationship(&KEYS[1]).unwrap().offered().count(), 1);
    assert_eq!(two.federation(0, Role::Borrower), Phase::Registered);
    assert_eq!(two.federation(1, Role::Provider), Phase::Registered);
}

#[test]
fn refused_zone_request_is_not_revived_by_registration() {
    let mut two = Two::using();
    let none = Running::default();
    two.sides[1].create_zone(zone(2)).unwrap();
    two.sides[1].share(&zone_id(2), &KEYS[0]).unwrap();
    two.exchange_all();
    let request = two.request();
    two.sides[0].register_zone(&zone_id(2), &KEYS[1], request).unwrap();
    two.sides[1].unshare(&zone_id(2), &KEYS[0], &none).unwrap();
    two.sides[0].deregister_zone(&zone_id(1), &KEYS[1], &none).unwrap();
    two.exchange_all();
    assert!(matches!(two.registration(0, Role::Borrower, 2), Phase::Refused(_)));
    two.sides[0].deregister(&KEYS[1], &none).unwrap();
    two.exchange_all();
    two.sides[1].share(&zone_id(2), &KEYS[0]).unwrap();
    let request = two.request();
    two.sides[0].register(&KEYS[1], request).unwrap();
    two.exchange_all();
    assert_eq!(two.federation(0, Role::Borrower), Phase::Registered);
    assert_eq!(two.registration(0, Role::Borrower, 2), Phase::Planned);
    assert_eq!(two.sides[1].visible_to(&KEYS[0]).count(), 0);
}

#[test]
fn unknown_acknowledgement_is_ignored() {
    let mut two = Two::new();
    let number = two.pending(0).unwrap().number;
    let relationship = two.sides[0].relationship_mut(&KEYS[1]).unwrap();
    relationship.acknowledged(Epoch { starts: number.starts, changes: number.changes + 1 });
    let request = two.request();
    two.sides[0].register(&KEYS[1], request).unwrap();
    assert!(two.pending(0).is_some());
    two.exchange_all();
    assert_eq!(two.federation(1, Role::Provider), Phase::Registered);
}

/// An action of one side's operator, or an event of a message.
#[derive(Debug, Clone, Copy)]
enum Act {
    Create(usize),
    Delete(usize),
    Share(usize),
    Unshare(usize),
    Register,
    Deregister,
    Want(usize),
    Unwant(usize),
    Begin,
    End,
    Describe(bool),
    /// The statement arrives; the value says whether the acknowledgement does too.
    Say(bool),
    /// The statement is sent, and may arrive later.
    Post,
    Arrive(usize),
}

fn act() -> impl Strategy<Value = (usize, Act)> {
    let n = || 1..4_usize;
    let act = prop_oneof![
        1 => n().prop_map(Act::Create),
        1 => n().prop_map(Act::Delete),
        3 => n().prop_map(Act::Share),
        2 => n().prop_map(Act::Unshare),
        2 => Just(Act::Register),
        1 => Just(Act::Deregister),
        4 => n().prop_map(Act::Want),
        2 => n().prop_map(Act::Unwant),
        1 => Just(Act::Begin),
        2 => Just(Act::End),
        1 => any::<bool>().prop_map(Act::Describe),
        8 => any::<bool>().prop_map(Act::Say),
        2 => Just(Act::Post),
        2 => (0..4_usize).prop_map(Act::Arrive),
    ];
    (0..2_usize, act)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn both_sides_converge_after_loss_and_repetition(
        acts in prop::collection::vec(act(), 0..80),
    ) {
        let mut two = Two::new();
        let mut posted: Vec<(usize, Statement)> = Vec::new();
        for (n, act) in acts {
            let partner = KEYS[1 - n];
            let request = two.request();
            match act {
                Act::Create(z) => { let _ = two.sides[n].create_zone(zone(z)); }
                Act::Delete(z) => { let _ = two.sides[n].delete_zone(&zone_id(z)); }
                Act::Share(z) => { let _ = two.sides[n].share(&zone_id(z), &partner); }
                Act::Unshare(z) => { let _ = two.sides[n].unshare(&zone_id(z), &partner, &two.running[n]); }
                Act::Register => { let _ = two.sides[n].register(&partner, request); }
                Act::Deregister => { let _ = two.sides[n].deregister(&partner, &two.running[n]); }
                Act::Want(z) => { let _ = two.sides[n].register_zone(&zone_id(z), &partner, request); }
                Act::Unwant(z) => { let _ = two.sides[n].deregister_zone(&zone_id(z), &partner, &two.running[n]); }
                Act::Begin => {
                    // A contract starts in a zone that the partner can see.
                    let exposed = two.sides[n].visible_to(&partner).next().map(|(zone, _)| zone.clone());
                    if let Some(zone) = exposed {
                        let contract = vec![ContractId([8; 16])];
                        two.running[n].0.borrow_mut().insert((Side::Theirs, zone.clone()), contract.clone());
                        two.running[1 - n].0.borrow_mut().insert((Side::Ours, zone), contract);
                    }
                }
                Act::End => two.end(),
                Act::Describe(one) => two.sides[n].describe(federator("alpha", if one { "222" } else { "310" })),
                Act::Say(acknowledged) => if let Some(statement) = two.pending(n) { two.deliver(1 - n, statement, acknowledged) },
                Act::Post => posted.extend(two.pending(n).map(|statement| (n, statement))),
                Act::Arrive(at) => if let Some((from, statement)) = posted.get(at).cloned() {
                    two.deliver(1 - from, statement, true);
                },
            }
            for n in [0, 1] {
                let relationship = two.sides[n].relationship(&KEYS[1 - n]).unwrap();
                for (zone, _) in two.sides[n].visible_to(&KEYS[1 - n]) {
                    prop_assert!(two.sides[n].zones().any(|(known, _)| known == zone));
                    prop_assert!(relationship.federation(Role::Provider) != Phase::Planned);
                }
            }
        }
        two.end();
        two.exchange_all();
        for (n, other) in [(0, 1), (1, 0)] {
            prop_assert_eq!(two.federation(n, Role::Borrower), two.federation(other, Role::Provider));
            for z in 1..4 {
                prop_assert_eq!(two.registration(n, Role::Borrower, z), two.registration(other, Role::Provider, z));
            }
            let here = two.sides[n].relationship(&KEYS[other]).unwrap();
            let there = two.sides[other].relationship(&KEYS[n]).unwrap();
            prop_assert_eq!(here.federator(), two.sides[other].federator());
            let shared: Vec<_> = two.sides[other].zones().filter(|(zone, _)| there.is_visible(zone)).collect();
            prop_assert!(shared.iter().all(|(zone, _)| here.granted(zone).is_some()));
        }
        // Following the plan for the removal of a partner always succeeds.
        let none = Running::default();
        for n in [0, 1] {
            for other in [n, 1 - n] {
                for obstacle in two.sides[other].removal_blockers(&KEYS[1 - other], &none).unwrap() {
                    let side = &mut two.sides[other];
                    let partner = KEYS[1 - other];
                    match obstacle {
                        Obstacle::Registration { by: Side::Ours, zone, .. } => {
                            side.deregister_zone(&zone, &partner, &none).unwrap();
                        }
                        Obstacle::Federation { by: Side::Ours, .. } => side.deregister(&partner, &none).unwrap(),
                        _ => continue,
                    }
                    two.exchange_all();
                }
            }
        }
        for n in [0, 1] {
            for obstacle in two.sides[n].removal_blockers(&KEYS[1 - n], &none).unwrap() {
                assert!(matches!(obstacle, Obstacle::Partner { .. }), "{obstacle:?}");
                two.sides[n].delete(&KEYS[1 - n], &none).unwrap();
            }
        }
    }
}
