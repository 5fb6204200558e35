//! Zones, registrations and quotas between two supernodes that exchange statements.

use crate::common::{ALPHA, BETA, DAY, Net, id, key, party};
use federation::{
    Effect, Input,
    commands::{CommandContext, CommandResult, OperatorCommand},
    interconnect::{PartnerContact, Phase, Role},
    messages::FederationRequest,
};
use kernel::{AllocationId, ContractId, Manager as _, Quantity, Resources, Span, Ticket};
use manager_messages::{OrderRoute, QuotaOrder, ToFederation};
use rear_proto::{
    Code, Refusal, Request,
    operator::{Federator, Nodes, Quota, Zone, ZoneId, ZoneInfo},
};

pub(crate) fn zone_id(n: u8) -> ZoneId {
    format!("zone-{n:04}").parse().unwrap()
}

pub(crate) fn zone(n: u8) -> OperatorCommand {
    let info = ZoneInfo { id: zone_id(n), geo: None, city: None, state: None, locality: None, country: None, nodes: 1 };
    OperatorCommand::CreateZone(Zone { info, nodes: Nodes::Listed([id(12)].into()) })
}

fn cores(cores: u64) -> Resources {
    Resources { cpu: Quantity::units(cores), ..Resources::default() }
}

pub(crate) fn quota(limit: u64, guaranteed: u64) -> Quota {
    Quota { limit: Resources { cpu: Quantity::units(limit), ..Quota::whole().limit }, guaranteed: cores(guaranteed) }
}

pub(crate) fn share(n: u8, partner: &str, quota: Option<Quota>) -> OperatorCommand {
    OperatorCommand::Share { zone: zone_id(n), partner: partner.to_owned(), quota }
}

fn on(n: u8, partner: &str, verb: fn(ZoneId, String) -> OperatorCommand) -> OperatorCommand {
    verb(zone_id(n), partner.to_owned())
}

fn unshare(zone: ZoneId, partner: String) -> OperatorCommand {
    OperatorCommand::Unshare { zone, partner }
}

fn register(zone: ZoneId, partner: String) -> OperatorCommand {
    OperatorCommand::RegisterZone { zone, partner }
}

fn deregister(zone: ZoneId, partner: String) -> OperatorCommand {
    OperatorCommand::DeregisterZone { zone, partner }
}

pub(crate) fn share_all(cpu: Option<u64>) -> OperatorCommand {
    OperatorCommand::ShareAll { partner: "alpha".to_owned(), limit: cpu.map(|cpu| quota(cpu, 0).limit) }
}

pub(crate) trait Orders {
    fn order(&mut self, number: u8, zone: u8, cpu: u64) -> Result<(), Refusal>;
}

impl Orders for Net {
    /// Places an order of alpha for one of beta's zones.
    fn order(&mut self, number: u8, zone: u8, cpu: u64) -> Result<(), Refusal> {
        let quota_order = QuotaOrder {
            has_slots: false,
            partner: key("alpha"),
            zone: zone_id(zone),
            partition: cores(cpu),
            free: None,
            returns: false,
        };
        let order = AllocationId([number; 16]);
        let route = Ok(OrderRoute::Here(kernel::FlavourId([1; 16])));
        self.input(BETA, Input::Manager(ToFederation::TakeQuota { order, quota_order: Box::new(quota_order), route }));
        self.quota_results.pop().unwrap().2
    }
}

/// Beta shares zone 1 with alpha, and alpha has registered it.
fn sharing(quota: Option<Quota>) -> Net {
    let mut net = Net::partners();
    net.done(BETA, zone(1));
    net.done(BETA, share(1, "alpha", quota));
    net.done(ALPHA, on(1, "beta", register));
    net
}

#[test]
fn invitation_registers_both_domains() {
    let net = Net::partners();
    for (n, partner) in [(ALPHA, "beta"), (BETA, "alpha")] {
        for role in [Role::Borrower, Role::Provider] {
            assert_eq!(net.relationship(n, partner).federation(role), Phase::Registered);
        }
    }
    assert_eq!(
        net.relationship(ALPHA, "beta").request(Role::Borrower, None),
        net.relationship(BETA, "alpha").request(Role::Provider, None)
    );
}

#[test]
fn zone_opens_once_shared_and_registered() {
    let mut net = Net::partners();
    net.done(BETA, zone(1));
    assert_eq!(net.refused(ALPHA, on(1, "beta", register)).code(), Code::NotFound);
    net.done(BETA, share(1, "alpha", None));
    assert!(net.nodes[&BETA].zones.is_empty());
    net.done(ALPHA, on(1, "beta", register));
    let open = &net.nodes[&BETA].zones;
    assert_eq!((open.len(), &open[0].id), (1, &zone_id(1)));
    assert!(open[0].viewers.keys().eq([&key("alpha")]));
    // Both sides store the same request number.
    let zone = zone_id(1);
    let request = |n: u8, partner: &str, role| net.relationship(n, partner).request(role, Some(&zone));
    assert!(request(ALPHA, "beta", Role::Borrower).is_some());
    assert_eq!(request(ALPHA, "beta", Role::Borrower), request(BETA, "alpha", Role::Provider));
    net.done(ALPHA, on(1, "beta", deregister));
    assert!(net.nodes[&BETA].zones.is_empty());
    net.done(BETA, on(1, "alpha", unshare));
    assert_eq!(net.relationship(ALPHA, "beta").offered().count(), 0);
}

#[test]
fn an_order_that_returns_to_data_may_exceed_only_the_quota_of_storage() {
    let mut limited = quota(4, 0);
    limited.limit.storage = Quantity::bytes(1);
    let mut net = sharing(Some(limited));
    for (number, cpu, returns, passes) in [(1, 1, false, false), (2, 5, true, false), (3, 1, true, true)] {
        let partition = kernel::Resources { storage: Quantity::bytes(2), ..cores(cpu) };
        let quota_order = Box::new(QuotaOrder {
            has_slots: false,
            partner: key("alpha"),
            zone: zone_id(1),
            partition,
            free: None,
            returns,
        });
        let order = AllocationId([number; 16]);
        let route = Ok(OrderRoute::Here(kernel::FlavourId([1; 16])));
        net.input(BETA, Input::Manager(ToFederation::TakeQuota { order, quota_order, route }));
        assert_eq!(net.quota_results.pop().unwrap().2.is_ok(), passes, "{number}");
    }
    assert_eq!(net.order(4, 1, 1), Ok(()), "it needs no storage");
}

#[test]
fn quota_is_enforced_and_returned() {
    let mut net = sharing(Some(quota(4, 0)));
    assert_eq!(net.order(1, 1, 3), Ok(()));
    assert_eq!(net.order(2, 1, 2).unwrap_err().code(), Code::QuotaExceeded);
    // A repeated order takes nothing more.
    assert_eq!(net.order(1, 1, 3), Ok(()));
    assert_eq!(net.order(3, 1, 1), Ok(()));
    assert_eq!(net.nodes[&BETA].zones[0].viewers[&key("alpha")].left.cpu, Quantity::ZERO);
    net.input(BETA, Input::Manager(ToFederation::ReturnQuota { order: AllocationId([1; 16]) }));
    assert_eq!(net.nodes[&BETA].zones[0].viewers[&key("alpha")].left.cpu, Quantity::units(3));
    assert_eq!(net.order(2, 1, 2), Ok(()));
    // After a restart, the quota of orders that Contract does not know is returned: two of three orders are known, one
    // of these is new.
    net.restart(BETA);
    let mut out = Vec::new();
    let now = net.now;
    let orders = [2, 4].map(|n| AllocationId([n; 16]));
    net.nodes.get_mut(&BETA).unwrap().manager.reconcile(now, orders.into_iter(), &mut out);
    assert_eq!(net.nodes[&BETA].manager.zones().taken(&key("alpha"), &zone_id(1)).cpu, Quantity::units(2));
    // A zone that is not registered has no quota.
    assert_eq!(net.order(5, 2, 1).unwrap_err().code(), Code::NotShared);
}

#[test]
fn guaranteed_capacity_is_kept_for_its_partner() {
    let mut net = sharing(Some(quota(8, 3)));
    net.found_as(21, "gamma", rear_proto::membership::Role::Supernode, Default::default());
    let token = net.partner_invite(BETA, "gamma", DAY).unwrap();
    net.connect(BETA, 21);
    net.partner_accept(21, &token, "beta").unwrap();
    net.done(BETA, share(1, "gamma", None));
    net.done(21, on(1, "beta", register));
    assert!(net.nodes[&BETA].zones[0].is_guarded);
    assert_eq!(net.nodes[&BETA].zones[0].viewers[&key("alpha")].guaranteed_left, cores(3));
    // Every order also needs memory, of which nothing is guaranteed.
    let with_memory = |cpu: u64, bytes: u64| Resources { memory: Quantity::bytes(bytes), ..cores(cpu) };
    let mut order = |number: u8, partner: &str, cpu: u64, free: Option<u64>| {
        let free = free.map(|free| with_memory(free, 1000));
        let quota_order = QuotaOrder {
            has_slots: false,
            partner: key(partner),
            zone: zone_id(1),
            partition: with_memory(cpu, 10),
            free,
            returns: false,
        };
        let order = AllocationId([number; 16]);
        let route = Ok(OrderRoute::Here(kernel::FlavourId([1; 16])));
        net.input(BETA, Input::Manager(ToFederation::TakeQuota { order, quota_order: Box::new(quota_order), route }));
        net.quota_results.pop().unwrap().2.map_err(|refusal| refusal.code())
    };
    // Three of the five free cores are guaranteed to alpha.
    assert_eq!(order(1, "gamma", 3, Some(2)), Err(Code::Unavailable));
    assert_eq!(order(1, "gamma", 2, Some(2)), Ok(()));
    // The reported free capacity lags behind: those two cores are already taken.
    assert_eq!(order(2, "gamma", 1, Some(2)), Err(Code::Unavailable));
    assert_eq!(order(3, "alpha", 3, Some(5)), Ok(()));
    assert_eq!(order(4, "gamma", 1, None), Ok(()));
    assert_eq!(net.nodes[&BETA].zones[0].viewers[&key("alpha")].guaranteed_left, cores(0));
}

#[test]
fn refusal_lists_all_obstacles_in_order() {
    let mut net = sharing(None);
    assert_eq!(net.order(1, 1, 1), Ok(()));
    let contract = ContractId([7; 16]);
    net.input(BETA, Input::Manager(ToFederation::ContractMade { order: AllocationId([1; 16]), contract }));
    let refusal = net.refused(BETA, on(1, "alpha", unshare));
    let text = refusal.text();
    let parts =
        [contract.to_string(), "zone-0001 is registered by alpha".to_owned()].map(|part| text.find(&part).unwrap());
    assert!(refusal.code() == Code::Closed, "{text}");
    assert!(parts.is_sorted(), "{text}");
    assert_eq!(net.partner_remove(BETA, "alpha").unwrap_err().code(), Code::Closed);
    assert_eq!(net.partner_remove(ALPHA, "beta").unwrap_err().code(), Code::Closed);
    let Ok(CommandResult::Plan(plan)) = net.operate(BETA, OperatorCommand::ListBlockers("alpha".to_owned())) else {
        panic!("expected a plan")
    };
    assert_eq!(plan.len(), 5, "{plan:?}");
    // A zone that alpha gives up stays granted until nothing runs there.
    assert_eq!(net.operate(ALPHA, on(1, "beta", deregister)), Ok(CommandResult::Pending));
    let phase = |net: &Net| net.relationship(BETA, "alpha").registration(Role::Provider, &zone_id(1));
    assert_eq!(phase(&net), Phase::Deregistering);
    net.input(BETA, Input::Manager(ToFederation::ReturnQuota { order: AllocationId([1; 16]) }));
    assert_eq!(phase(&net), Phase::Planned);
    assert_eq!(net.relationship(ALPHA, "beta").registration(Role::Borrower, &zone_id(1)), Phase::Planned);
    // A shared but unused zone does not block the removal of a partner.
    net.partner_remove(ALPHA, "beta").unwrap();
}

#[test]
fn forced_removal_reaches_partner_on_reconnect() {
    let mut net = sharing(None);
    net.disconnect(ALPHA, BETA);
    assert_eq!(net.partner_remove(BETA, "alpha").unwrap_err().code(), Code::Closed);
    assert!(net.partner_leave(BETA, "alpha").is_ok());
    assert!(net.nodes[&BETA].zones.is_empty());
    assert!(net.views(BETA).is_empty());
    assert_eq!(net.relationship(ALPHA, "beta").registration(Role::Borrower, &zone_id(1)), Phase::Registered);
    net.connect(ALPHA, BETA);
    net.advance(Span::secs(1));
    assert!(net.relationship(ALPHA, "beta").has_left());
    assert_eq!(net.views(ALPHA), ["beta On theirs off: 11*"]);
    net.partner_remove(ALPHA, "beta").unwrap();
    // The two domains can become partners again.
    let token = net.partner_invite(BETA, "alpha", DAY).unwrap();
    net.partner_accept(ALPHA, &token, "beta").unwrap();
    net.done(BETA, share(1, "alpha", None));
    net.done(ALPHA, on(1, "beta", register));
}

fn federator(domain: &str, mcc: &str) -> OperatorCommand {
    OperatorCommand::Describe(Federator {
        id: key(domain).to_string().parse().unwrap(),
        operator: domain.to_owned(),
        country: "IT".parse().unwrap(),
        mcc: Some(mcc.to_owned()),
        mnc: vec!["01".to_owned()],
        locator: None,
    })
}

/// Describes both domains, and returns the secret of each.
fn describe_both(net: &mut Net) -> Vec<[u8; 16]> {
    let domains = [(ALPHA, "alpha"), (BETA, "beta")].into_iter();
    domains
        .map(|(n, domain)| {
            assert_eq!(net.refused(n, OperatorCommand::MakeSecret).code(), Code::NotFound);
            net.done(n, federator(domain, "222"));
            let Ok(CommandResult::Secret(secret)) = net.operate(n, OperatorCommand::MakeSecret) else {
                panic!("expected a secret")
            };
            secret
        })
        .collect()
}

fn plan(name: &str, at: u8, secret: [u8; 16]) -> OperatorCommand {
    let dial = PartnerContact { at: party(at), secret, message: String::new() };
    OperatorCommand::Plan { name: name.to_owned(), domain: key(name), dial }
}

#[test]
fn planned_domains_connect_by_key_and_secret() {
    let mut net = Net::two();
    let secrets = describe_both(&mut net);
    let waits = |result: Result<CommandResult, Refusal>| matches!(result, Ok(CommandResult::SendFailed(why)) if why.contains("has not added your domain yet"));
    net.connect(ALPHA, BETA);
    net.done(ALPHA, plan("beta", BETA, secrets[1]));
    net.done(BETA, zone(1));
    // Beta has not planned alpha yet: alpha waits for that, also after a restart.
    assert!(waits(net.operate(ALPHA, OperatorCommand::Register("beta".to_owned()))));
    net.restart(ALPHA);
    net.connect(ALPHA, BETA);
    net.done(BETA, plan("alpha", ALPHA, [9; 16]));
    net.done(BETA, share(1, "alpha", None));
    net.advance(Span::secs(20));
    assert_eq!(net.relationship(ALPHA, "beta").federation(Role::Borrower), Phase::Registered);
    // Only one direction: beta has to register for the other one itself.
    assert_eq!(net.relationship(BETA, "alpha").federation(Role::Provider), Phase::Registered);
    assert_eq!(net.relationship(BETA, "alpha").federation(Role::Borrower), Phase::Planned);
    assert_eq!(net.relationship(ALPHA, "beta").offered().count(), 1);
    net.done(BETA, OperatorCommand::Register("alpha".to_owned()));
    assert_eq!(net.relationship(BETA, "alpha").federation(Role::Borrower), Phase::Registered);
    // Changes of the description reach the partner.
    net.done(ALPHA, federator("alpha", "333"));
    net.advance(Span::secs(1));
    assert_eq!(net.relationship(BETA, "alpha").federator().unwrap().mcc.as_deref(), Some("333"));
    // Everything can be undone in the right order.
    net.done(ALPHA, on(1, "beta", register));
    assert_eq!(net.refused(ALPHA, OperatorCommand::Deregister("beta".to_owned())).code(), Code::Closed);
    net.done(ALPHA, on(1, "beta", deregister));
    net.done(ALPHA, OperatorCommand::Deregister("beta".to_owned()));
    assert_eq!(
        net.relationship(BETA, "alpha").federation(Role::Borrower),
        Phase::Registered,
        "the partner's own registration remains"
    );
    assert_eq!(net.refused(ALPHA, OperatorCommand::Delete("beta".to_owned())).code(), Code::Closed);
    net.done(BETA, OperatorCommand::Deregister("alpha".to_owned()));
    assert_eq!(net.refused(BETA, OperatorCommand::DeleteZone(zone_id(1))).code(), Code::Closed);
    net.done(BETA, on(1, "alpha", unshare));
    net.done(BETA, OperatorCommand::DeleteZone(zone_id(1)));
    assert_eq!(net.refused(ALPHA, OperatorCommand::DeleteDescription).code(), Code::Closed);
    net.done(ALPHA, OperatorCommand::Delete("beta".to_owned()));
    net.done(ALPHA, OperatorCommand::DeleteDescription);
}

/// Tests every command that needs both sides, at the side that issues it. After each step one side crashes, or receives
/// no messages for a while.
#[test]
fn both_sides_agree_after_crash_at_any_step() {
    let verbs: [(u8, fn() -> OperatorCommand); 8] = [
        (BETA, || share(1, "alpha", None)),
        (ALPHA, || on(1, "beta", register)),
        (BETA, || share(1, "alpha", Some(quota(4, 1)))),
        (ALPHA, || on(1, "beta", deregister)),
        (BETA, || on(1, "alpha", unshare)),
        (ALPHA, || OperatorCommand::Deregister("beta".to_owned())),
        (ALPHA, || OperatorCommand::Register("beta".to_owned())),
        (BETA, || federator("beta", "333")),
    ];
    for broken in 0..verbs.len() {
        for fault in 0..6 {
            let mut net = Net::partners();
            net.done(BETA, zone(1));
            for (at, (n, verb)) in verbs.iter().enumerate() {
                if at != broken {
                    net.operate(*n, verb()).unwrap();
                    continue;
                }
                let wire = (ALPHA, BETA);
                match fault {
                    // Either no message arrives, or no response. Then one side restarts from its rows, or both lose the
                    // connection.
                    0..=2 => drop(net.cut.insert(wire)),
                    _ => drop(net.mute.insert(wire)),
                }
                assert!(net.operate(*n, verb()).is_ok());
                net.cut.clear();
                net.mute.clear();
                match fault % 3 {
                    0 => net.restart(ALPHA),
                    1 => net.restart(BETA),
                    _ => net.disconnect(ALPHA, BETA),
                }
                net.connect(ALPHA, BETA);
                net.advance(Span::secs(60));
                assert_sides_agree(&net, &format!("verb {broken}, fault {fault}"));
            }
            assert_sides_agree(&net, &format!("at the end, after verb {broken}, fault {fault}"));
        }
    }
}

#[track_caller]
fn assert_sides_agree(net: &Net, when: &str) {
    let alpha = net.relationship(ALPHA, "beta");
    let beta = net.relationship(BETA, "alpha");
    for (ours, theirs) in [(alpha, beta), (beta, alpha)] {
        assert!(ours.pending_statement().is_none(), "{when}: the partner has not received everything");
        assert_eq!(ours.federation(Role::Borrower), theirs.federation(Role::Provider), "{when}");
        assert_eq!(ours.request(Role::Borrower, None), theirs.request(Role::Provider, None), "{when}");
        assert!(ours.offered().map(|(zone, _)| zone).eq(theirs.shared()), "{when}");
        let zone = zone_id(1);
        assert_eq!(ours.registration(Role::Borrower, &zone), theirs.registration(Role::Provider, &zone), "{when}");
        assert_eq!(ours.request(Role::Borrower, Some(&zone)), theirs.request(Role::Provider, Some(&zone)), "{when}");
    }
}

#[test]
fn invalid_quota_does_not_share_zone() {
    let mut net = Net::partners();
    net.done(BETA, zone(1));
    assert_eq!(net.refused(BETA, share(1, "alpha", Some(quota(1, 2)))).code(), Code::Malformed);
    assert_eq!(net.relationship(BETA, "alpha").shared().count(), 0);
}

#[test]
fn domain_restored_from_old_disk_resumes_statements() {
    let mut net = sharing(None);
    let before = net.nodes[&BETA].rows.clone();
    for n in 2..5 {
        net.done(BETA, zone(n));
        net.done(BETA, share(n, "alpha", None));
    }
    net.disconnect(ALPHA, BETA);
    net.nodes.get_mut(&BETA).unwrap().rows = before;
    net.restart(BETA);
    net.connect(ALPHA, BETA);
    net.advance(Span::secs(10));
    net.done(BETA, zone(9));
    net.done(BETA, share(9, "alpha", None));
    net.advance(Span::secs(10));
    let offered: Vec<_> = net.relationship(ALPHA, "beta").offered().map(|(zone, _)| zone.clone()).collect();
    assert_eq!(offered, [zone_id(1), zone_id(9)]);
    assert_eq!(net.relationship(ALPHA, "beta").theirs(), Some(net.relationship(BETA, "alpha").statement()));
}

/// Beta's other supernode changes the partner's state, but does not take over the relationship.
#[test]
fn partner_keeps_its_home_supernode() {
    const OTHER: u8 = 13;
    let mut net = sharing(None);
    net.join(OTHER, BETA, rear_proto::membership::Role::Supernode, federation::Config::default());
    net.connect(BETA, OTHER);
    net.connect(ALPHA, OTHER);
    net.advance(Span::secs(5));
    for on in [false, true] {
        net.partner_switch(OTHER, "alpha", on).unwrap();
        net.advance(Span::secs(2));
    }
    let statement = net.relationship(BETA, "alpha").statement().clone();
    net.restart(OTHER);
    net.connect(BETA, OTHER);
    net.connect(ALPHA, OTHER);
    net.advance(Span::secs(10));
    assert!(net.nodes[&OTHER].manager.interconnect().relationships().next().is_none());
    assert_eq!(net.relationship(ALPHA, "beta").theirs(), Some(&statement));
    let supernode = id(BETA).to_string();
    assert!(
        net.partner_remove(OTHER, "alpha").unwrap_err().text().contains(&supernode),
        "the refusal must name the managing supernode"
    );
    let dial = PartnerContact { at: party(ALPHA), secret: [1; 16], message: String::new() };
    let plan = OperatorCommand::Plan { name: "alpha-2".to_owned(), domain: key("alpha"), dial };
    assert!(net.refused(OTHER, plan).text().contains(&supernode));
}

#[test]
fn a_planned_domain_with_a_wrong_secret_is_reached_once_that_is_right() {
    let mut net = Net::two();
    net.connect(ALPHA, BETA);
    let secrets = describe_both(&mut net);
    net.done(ALPHA, plan("beta", BETA, [9; 16]));
    net.done(BETA, plan("alpha", ALPHA, secrets[0]));
    assert!(matches!(
        net.operate(ALPHA, OperatorCommand::Register("beta".to_owned())),
        Ok(CommandResult::SendFailed(_))
    ));
    net.done(ALPHA, OperatorCommand::SetSecret { partner: "beta".to_owned(), secret: secrets[1] });
    assert_eq!(net.relationship(ALPHA, "beta").federation(Role::Borrower), Phase::Registered);
}

#[test]
fn all_zones_are_shared_also_later_ones() {
    let mut net = Net::partners();
    net.done(BETA, zone(1));
    net.done(BETA, share_all(Some(2)));
    net.done(BETA, zone(2));
    net.restart(BETA);
    net.connect(ALPHA, BETA);
    net.done(BETA, zone(3));
    net.advance(Span::secs(1));
    assert_eq!(net.relationship(ALPHA, "beta").offered().count(), 3);
    net.done(ALPHA, on(3, "beta", register));
    assert_eq!(net.relationship(ALPHA, "beta").granted(&zone_id(3)).unwrap().quota, quota(2, 0));

    // Zones that the partner uses stay shared; all others, and later ones, are not.
    let all = || OperatorCommand::UnshareAll("alpha".to_owned());
    assert!(net.refused(BETA, all()).text().contains("zone-0003 is registered by alpha"));
    net.done(BETA, zone(4));
    net.advance(Span::secs(1));
    assert!(net.relationship(ALPHA, "beta").offered().map(|(zone, _)| zone).eq([&zone_id(3)]));
    net.done(ALPHA, on(3, "beta", deregister));
    net.done(BETA, all());
    assert_eq!(net.relationship(ALPHA, "beta").offered().count(), 0);
}

#[test]
fn sharing_all_zones_again_keeps_limits_and_guarantees() {
    let mut net = Net::partners();
    net.done(BETA, zone(1));
    net.done(BETA, share(1, "alpha", Some(quota(4, 1))));
    net.done(BETA, share_all(Some(2)));
    net.done(BETA, zone(2));
    for _ in 0..2 {
        let quotas = [1, 2, 3].map(|n| net.relationship(BETA, "alpha").quota(&zone_id(n)));
        assert_eq!(quotas[..2], [quota(2, 1), quota(2, 0)]);
        net.done(BETA, share_all(None));
    }
    net.done(BETA, zone(3));
    assert_eq!(net.relationship(BETA, "alpha").quota(&zone_id(3)), quota(2, 0));
}

#[test]
fn late_answer_does_not_bring_a_removed_domain_back() {
    let mut net = Net::two();
    net.connect(ALPHA, BETA);
    let secrets = describe_both(&mut net);
    net.done(ALPHA, plan("beta", BETA, secrets[1]));
    net.done(BETA, plan("alpha", ALPHA, secrets[0]));
    let now = net.now;
    let mut out = Vec::new();
    let verb = Box::new(OperatorCommand::Register("beta".to_owned()));
    let known = CommandContext { uses: Vec::new(), offers: Vec::new() };
    let register = Input::OperatorCommand { ticket: Ticket(u64::MAX), verb, known };
    net.nodes.get_mut(&ALPHA).unwrap().manager.handle(now, register, &mut out);
    let sent = out.into_iter().find_map(|effect| match effect {
        Effect::SendRequest { request_id, request: Request::Accept(accept), .. } => Some((request_id, accept)),
        _ => None,
    });
    let (request_id, accept) = sent.unwrap();
    let answer = Ok(net.send(ALPHA, BETA, FederationRequest::Accept(Box::new(accept))));
    // The operator changes their mind before the answer arrives.
    net.done(ALPHA, OperatorCommand::Deregister("beta".to_owned()));
    net.done(ALPHA, OperatorCommand::Delete("beta".to_owned()));
    net.input(ALPHA, Input::PeerResponse { request_id, from: id(BETA), answer });
    assert_eq!((net.views(ALPHA), net.nodes[&ALPHA].manager.interconnect().relationships().count()), (vec![], 0));
}
