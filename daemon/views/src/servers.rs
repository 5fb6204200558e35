//! Tells the members that the domain relies on, its servers, from those that only use it, such as laptops.

use std::collections::BTreeSet;

use agent::Managers;
use federation::{Warning, WarningKind, messages::MemberView};
use kernel::{NodeId, Span, Time};
use rear_proto::membership::Role;

use crate::warnings::PATIENCE;

/// Returns the other members that offer nothing, so that nobody misses them while they sleep.
///
/// Only a supernode hears from every member what it offers. Without that, a member that was invited for a user counts as a laptop.
pub fn laptops(managers: &Managers) -> BTreeSet<NodeId> {
    let users = managers.federation.rosters().member_users();
    let plain = managers.federation.members().filter(|member| member.role == Role::Node).map(|member| member.node);
    let laptops = plain.filter(|node| match managers.discovery.member(node) {
        Some(member) => !member.has_offered,
        None => users.contains_key(node),
    });
    laptops.collect()
}

/// Returns the servers that have been disconnected for a while. If the domain has supernodes, only they watch the servers.
pub fn lost(managers: &Managers, now: Time) -> Vec<MemberView> {
    let federation = &managers.federation;
    let is_supernode = federation.own_domain().role() == Role::Supernode;
    if !is_supernode && federation.members().any(|member| member.role == Role::Supernode && !member.revoked) {
        return Vec::new();
    }
    let mut absent: Vec<_> = federation.members().filter(|member| !member.connected && !member.revoked).collect();
    if absent.is_empty() {
        return absent;
    }

    let laptops = laptops(managers);
    // Two other nodes may never have a reason, or a way, to connect to each other.
    let expects_all = is_supernode || federation.status(now).is_some_and(|own| own.issuer);
    let uptime = now.since(managers.discovery.started());
    absent.retain(|member| {
        let silence = member.last_heard.map(|at| now.since(at));
        let is_expected = silence.is_some() || expects_all && member.role != Role::Catalogue;
        let was_away = managers.discovery.member(&member.node).is_some_and(|known| known.is_away);
        is_expected && !laptops.contains(&member.node) && is_overdue(silence, uptime, was_away)
    });
    absent
}

/// Returns whether a disconnected member has had enough time to return. `silence` is `None` if this node hasn't heard from it
/// since this node started. If the member `was_away` before that, the restart must not end the warning for a while.
fn is_overdue(silence: Option<Span>, uptime: Span, was_away: bool) -> bool {
    match silence {
        Some(silence) => silence >= PATIENCE,
        None => was_away || uptime >= PATIENCE,
    }
}

/// Returns a warning that names all these lost servers.
pub(crate) fn warning(lost: impl Iterator<Item = MemberView>) -> Option<Warning> {
    let mut servers: Vec<_> =
        lost.map(|member| (member.name.unwrap_or_else(|| member.node.to_string()), member.node)).collect();
    servers.sort();
    let names: Vec<_> = servers.iter().map(|(name, _)| name.as_str()).collect();
    let (text, remedy) = match &servers[..] {
        [] => return None,
        // Several nodes may have the same name.
        [(name, node)] => (
            format!("{name} is not connected"),
            format!("start that node, or remove it if it won't come back: `tombolo domain remove {node}`"),
        ),
        _ => (
            format!("{} nodes are not connected: {}", names.len(), names.join(", ")),
            "start those nodes, or remove any that won't come back: `tombolo domain remove NAME`".to_owned(),
        ),
    };
    Some(Warning::new(WarningKind::Members, text, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Span = Span::secs(5);

    #[test]
    fn server_gets_a_minute_to_return() {
        assert!(!is_overdue(Some(SHORT), PATIENCE, true));
        assert!(is_overdue(Some(PATIENCE), PATIENCE, true));
    }

    #[test]
    fn restart_neither_raises_nor_ends_the_warning() {
        assert!(!is_overdue(None, SHORT, false));
        assert!(is_overdue(None, SHORT, true));
        assert!(is_overdue(None, PATIENCE, false));
    }

    #[test]
    fn warning_names_every_lost_server() {
        let server = |number: u8| MemberView {
            node: NodeId([number; 32]),
            name: Some(format!("gpu{number}")),
            role: Role::Node,
            addresses: Vec::new(),
            connected: false,
            last_heard: None,
            expires: Time::MAX,
            revoked: false,
        };
        let text = warning((1..=5).rev().map(server)).map(|warning| warning.text);
        assert_eq!(text.as_deref(), Some("5 nodes are not connected: gpu1, gpu2, gpu3, gpu4, gpu5"));
    }
}
