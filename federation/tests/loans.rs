//! Loans: one invitation makes a partner, shares a zone and has it registered.

use federation::{
    Config,
    commands::{CommandResult, OperatorCommand},
    interconnect::{Phase, Role},
};
use kernel::{Resource, Span};
use rear_proto::{Code, Refusal, membership, partner::PartnerToken};

use crate::{
    common::{ALPHA, BETA, DAY, Net},
    relationships::{Orders as _, quota, share_all, zone, zone_id},
};

/// Lets beta lend its zone 1.
pub(crate) fn lend(net: &mut Net, to: Option<&str>, cpu: Option<u64>) -> Result<Option<PartnerToken>, Refusal> {
    let OperatorCommand::CreateZone(zone) = zone(1) else { unreachable!() };
    let to = to.map(str::to_owned);
    let limit = Vec::from_iter(cpu.map(|cpu| (Resource::Cpu, quota(cpu, 0).limit.cpu)));
    net.lend(
        BETA,
        OperatorCommand::Lend { zone, to, limit, ttl: DAY, keeps_invitations: cpu.is_some(), is_separate: false },
    )
}

pub(crate) fn join(net: &mut Net, n: u8, token: &PartnerToken) -> Result<(), Refusal> {
    net.connect(n, BETA);
    net.partner_accept(n, token, "beta")?;
    net.done(n, OperatorCommand::Borrow("beta".to_owned()));
    net.advance(Span::secs(2));
    Ok(())
}

/// Returns the cores that beta has granted to a borrower.
pub(crate) fn granted(net: &Net, n: u8) -> Option<u64> {
    net.relationship(n, "beta").granted(&zone_id(1)).map(|grant| grant.quota.limit.cpu.to_units())
}

fn borrowers(net: &Net) -> Vec<(String, bool)> {
    net.nodes[&BETA].manager.loans(&zone_id(1)).into_iter().map(|loan| (loan.borrower, loan.has_joined)).collect()
}

pub(crate) fn end(to: Option<&str>) -> OperatorCommand {
    OperatorCommand::EndLoan { zone: zone_id(1), to: to.map(str::to_owned) }
}

#[test]
fn an_invitation_carries_its_limit_over_a_restart_and_replaces_a_lost_one() {
    let mut net = Net::two();
    let lost = lend(&mut net, None, Some(4)).unwrap().unwrap();
    let token = lend(&mut net, None, None).unwrap().unwrap();
    assert_eq!(borrowers(&net), [("guest".to_owned(), false)]);
    net.restart(BETA);
    assert_eq!(join(&mut net, ALPHA, &lost).unwrap_err().code(), Code::NotAMember);
    join(&mut net, ALPHA, &token).unwrap();
    assert_eq!((granted(&net, ALPHA), borrowers(&net)), (Some(4), vec![("alpha".to_owned(), true)]));

    assert!(lend(&mut net, None, Some(2)).unwrap().is_none(), "the borrower needs no invitation");
    join(&mut net, ALPHA, &token).unwrap();
    assert_eq!(granted(&net, ALPHA), Some(2), "the used invitation does not restore its limit");
}

#[test]
fn an_invitation_outlasts_a_new_limit_and_the_loan_still_admits_only_one_borrower() {
    let mut net = Net::two();
    net.found_as(21, "gamma", membership::Role::Supernode, Config::default());
    let sent = lend(&mut net, None, Some(1)).unwrap().unwrap();
    let unsent = lend(&mut net, None, Some(4)).unwrap().unwrap();
    assert_eq!(borrowers(&net), [("guest".to_owned(), false)]);
    net.restart(BETA);
    join(&mut net, ALPHA, &sent).unwrap();
    assert_eq!(granted(&net, ALPHA), Some(4));
    assert_eq!(join(&mut net, 21, &unsent).unwrap_err().code(), Code::NotAMember);
    assert_eq!(borrowers(&net), [("alpha".to_owned(), true)]);
}

#[test]
fn a_borrower_follows_the_end_of_a_loan_and_its_renewal() {
    let mut net = Net::two();
    let token = lend(&mut net, Some("mira"), Some(4)).unwrap().unwrap();
    join(&mut net, ALPHA, &token).unwrap();
    net.restart(ALPHA);
    net.connect(ALPHA, BETA);
    assert_eq!(net.operate(BETA, end(None)), Ok(CommandResult::Plan(Vec::new())));
    join(&mut net, ALPHA, &token).unwrap();
    assert_eq!(granted(&net, ALPHA), None, "the used invitation lends nothing");
    assert_eq!(net.relationship(BETA, "alpha").registration(Role::Provider, &zone_id(1)), Phase::Planned);

    assert!(lend(&mut net, Some("mira"), Some(1)).unwrap().is_none());
    net.advance(Span::secs(2));
    assert_eq!(granted(&net, ALPHA), Some(1));
    net.done(ALPHA, OperatorCommand::DeregisterZone { zone: zone_id(1), partner: "beta".to_owned() });
    lend(&mut net, None, Some(3)).unwrap();
    net.advance(Span::secs(2));
    assert_eq!(granted(&net, ALPHA), None, "the borrower's operator has the last word");
}

#[test]
fn each_of_several_borrowers_needs_its_name() {
    let mut net = Net::two();
    net.found_as(21, "gamma", membership::Role::Supernode, Config::default());
    let first = lend(&mut net, Some("mira"), Some(4)).unwrap().unwrap();
    let second = lend(&mut net, Some("carla"), Some(1)).unwrap().unwrap();
    assert!(lend(&mut net, None, Some(9)).unwrap_err().text().contains("--to"));
    assert_eq!(net.refused(BETA, end(Some("ben"))).code(), Code::NotFound);
    net.operate(BETA, end(Some("mira"))).unwrap();
    assert_eq!(join(&mut net, ALPHA, &first).unwrap_err().code(), Code::NotAMember);
    join(&mut net, 21, &second).unwrap();
    assert_eq!((granted(&net, 21), borrowers(&net)), (Some(1), vec![("carla".to_owned(), true)]));
}

#[test]
fn a_partner_borrows_under_its_name_and_only_after_it_has_joined() {
    let mut net = Net::partners();
    let token = lend(&mut net, None, Some(4)).unwrap().unwrap();
    net.partner_accept(ALPHA, &token, "beta").unwrap();
    net.advance(Span::secs(2));
    assert_eq!((granted(&net, ALPHA), borrowers(&net)), (None, vec![("alpha".to_owned(), false)]));
    join(&mut net, ALPHA, &token).unwrap();
    assert_eq!(granted(&net, ALPHA), Some(4));
}

#[test]
fn a_partner_that_gets_all_zones_gets_no_loan_of_another() {
    let mut net = Net::partners();
    net.done(BETA, share_all(None));
    assert!(lend(&mut net, None, Some(1)).unwrap().is_some());
    assert_eq!(borrowers(&net), [("guest".to_owned(), false)]);
}

#[test]
fn the_end_of_a_loan_can_be_repeated_for_its_contracts_and_keeps_its_limit() {
    let mut net = Net::two();
    let token = lend(&mut net, None, Some(4)).unwrap().unwrap();
    join(&mut net, ALPHA, &token).unwrap();
    net.order(1, 1, 2).unwrap();
    let left = net.operate(BETA, end(None)).unwrap();
    assert!(matches!(&left, CommandResult::Plan(contracts) if contracts.len() == 1), "{left:?}");
    net.advance(Span::secs(2));
    assert_eq!(net.operate(BETA, end(None)), Ok(left));
    assert_eq!(net.order(2, 1, 1).unwrap_err().code(), Code::NotShared);

    lend(&mut net, Some("alpha"), None).unwrap();
    net.advance(Span::secs(2));
    assert_eq!(granted(&net, ALPHA), Some(4));
}

#[test]
fn the_loan_of_a_second_machine_does_not_replace_the_invitation_to_the_first() {
    let mut net = Net::two();
    let token = lend(&mut net, Some("mira"), Some(4)).unwrap().unwrap();
    let OperatorCommand::CreateZone(zone) = zone(2) else { unreachable!() };
    let second = OperatorCommand::Lend {
        zone,
        to: Some("mira".to_owned()),
        limit: Vec::new(),
        ttl: DAY,
        keeps_invitations: false,
        is_separate: false,
    };
    assert_eq!(net.refused(BETA, second.clone()).code(), Code::Closed);
    join(&mut net, ALPHA, &token).unwrap();
    assert_eq!((granted(&net, ALPHA), net.lend(BETA, second).unwrap().is_none()), (Some(4), true));
}

#[test]
fn an_order_beyond_the_limit_is_refused_without_naming_the_zone() {
    let mut net = Net::two();
    let token = lend(&mut net, None, Some(4)).unwrap().unwrap();
    join(&mut net, ALPHA, &token).unwrap();
    assert_eq!(net.order(1, 1, 5).unwrap_err().text(), "quota exceeded: the limit is cpu 4, and 0 is in use");
}
