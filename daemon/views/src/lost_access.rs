//! Partners and pools that have taken away this domain's access to their machines. Only supernodes know them.

use std::collections::BTreeSet;

use agent::Managers;
use federation::{Warning, WarningKind};
use kernel::{IntentId, Time};
use rear_proto::{Code, Refusal, membership::Role};

/// Returns a warning for each of them.
pub fn warnings(managers: &Managers, now: Time) -> impl Iterator<Item = Warning> {
    let federation = &managers.federation;
    let partners = federation
        .partners(now)
        .filter(|partner| federation.own_domain().role() == Role::Supernode && partner.ban_reason.is_none());
    let of_partners = partners.filter_map(move |partner| {
        let name = partner.name;
        let relationship = federation.interconnect().relationship(&partner.domain.key);
        let forget = format!("or run `tombolo partner remove {name}` if you no longer need this partner");
        let (change, remedy) = if relationship.is_some_and(|relationship| relationship.has_left()) {
            ("ended the partnership", format!("ask {name} for a new invitation, {forget}"))
        } else if partner.grants_access == Some(false) {
            ("suspended your access", format!("ask {name} to run `tombolo partner resume`"))
        } else if !relationship?.has_ended_loan() {
            return None;
        } else if relationship?.shared().next().is_none() {
            (
                "ended the loan",
                format!("ask {name} to run `tombolo lend` again, {forget} or the data that it stores for you"),
            )
        } else {
            // The partnership is still in use, so nothing would ever end the warning.
            managers.orchestrator.waiting(now).next()?;
            ("ended the loan", format!("ask {name} to run `tombolo lend` again"))
        };
        Some(Warning::new(WarningKind::Access, format!("{name} has {change}"), remedy))
    });
    of_partners.chain(former_pools(managers, now))
}

/// Returns the reason why a workload can't be reached, if a partner that has it or its data has suspended this domain.
pub fn suspension(managers: &Managers, now: Time, intent: &IntentId) -> Option<Refusal> {
    let mut nodes = BTreeSet::new();
    nodes.extend(managers.orchestrator.workloads(intent).into_iter().filter_map(|replica| replica.node));
    nodes.extend(managers.orchestrator.volumes_of(intent).into_iter().map(|volume| volume.node));
    for partner in managers.federation.partners(now) {
        let is_provider = partner.supernodes.iter().any(|(party, _)| nodes.contains(&party.node));
        if is_provider && partner.grants_access == Some(false) && partner.ban_reason.is_none() {
            let name = partner.name;
            let text = format!("{name} has suspended your access: ask {name} to run `tombolo partner resume`");
            return Some(Refusal::new(Code::Closed, text));
        }
    }
    None
}

/// Returns a warning for each pool that this domain has left, as long as a workload waits. Nothing else would end the warning.
fn former_pools(managers: &Managers, now: Time) -> impl Iterator<Item = Warning> {
    let pools = managers
        .federation
        .governance()
        .into_iter()
        .flat_map(|governance| governance.memberships())
        .filter(|membership| membership.is_pool);
    pools.filter_map(move |pool| {
        pool.former_members.get(&managers.federation.status(now)?.domain.key)?;
        managers.orchestrator.waiting(now).next()?;
        let text = format!("this domain is no longer a member of pool {}, and can't use its machines", pool.name);
        Some(Warning::new(WarningKind::Access, text, "ask the pool's founder for a new invitation"))
    })
}
