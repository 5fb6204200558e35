//! The nodes that are unreachable because of their version, and the intents that depend on them.

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use daemon_schema::{IncompatiblePeer, ListedPartner, OtherVersion, StrandedIntent, Warning};
use kernel::{NodeId, Time};
use orchestrator::IntentView;
use rear_proto::membership::Role;

use crate::{providers::Names, warnings::listed};

/// The nodes that speak another protocol, including strangers.
pub type OtherVersions = BTreeMap<NodeId, OtherVersion>;

/// Returns the known nodes among `versions`, each with those of `intents` that depend on it.
pub fn peers(
    managers: &Managers,
    now: Time,
    versions: &OtherVersions,
    intents: &[IntentView],
) -> Vec<IncompatiblePeer> {
    let names = Names::new(managers, now);
    let members: BTreeMap<_, _> =
        managers.federation.members().filter(|member| !member.revoked).map(|member| (member.node, member)).collect();
    let supernodes: BTreeSet<_> =
        members.values().filter(|member| member.role == Role::Supernode).map(|member| member.node).collect();
    let own = managers.federation.status(now).filter(|own| own.role != Role::Supernode).map(|own| own.node);
    // A member reaches other domains through its supernodes.
    let is_cut_off = own.is_some() && supernodes.iter().all(|node| versions.contains_key(node));
    let peer = |(node, other): (&NodeId, &OtherVersion)| {
        let is_gateway = own.is_some() && supernodes.contains(node);
        let is_behind =
            |place: &NodeId| is_gateway && is_cut_off && own != Some(*place) && !members.contains_key(place);
        let depends = |place: &NodeId| place == node || is_behind(place);
        let intents: Vec<_> = intents.iter().filter_map(|intent| stranded(managers, intent, depends)).collect();
        let is_partner = managers.federation.own_domain().name(node).is_none() && names.of(node).is_some();
        let is_known = members.contains_key(node) || is_partner || !intents.is_empty();
        is_known.then(|| {
            let name = names.or_id(node);
            let deadline = deadline(&intents, if is_gateway { "by their provider" } else { "there" });
            let remedy = format!("{}{}", other.remedy(), deadline.unwrap_or_default());
            IncompatiblePeer { node: *node, text: other.finding(&name), remedy, name, other: other.clone(), intents }
        })
    };
    versions.iter().filter_map(peer).collect()
}

/// Returns an intent if it runs or has data at a node that `depends` accepts, or buys from one.
fn stranded(managers: &Managers, intent: &IntentView, depends: impl Fn(&NodeId) -> bool) -> Option<StrandedIntent> {
    let replicas = intent.workloads.iter().filter(|replica| {
        let seller = replica.contract.and_then(|id| Some(managers.contract.contract(&id)?.seller));
        let places = [replica.node, seller, replica.volumes.as_ref().map(|volumes| volumes.node)];
        !intent.phase.has_ended() && places.iter().flatten().any(&depends)
    });
    let kept = intent.kept.iter().filter(|kept| depends(&kept.node));
    let ends: Vec<_> = replicas
        .map(|replica| replica.volumes.as_ref()?.deletable_after)
        .chain(kept.map(|kept| (!kept.becomes_overdue).then_some(kept.until)))
        .collect();
    (!ends.is_empty()).then(|| StrandedIntent {
        id: intent.id,
        name: intent.full_name(),
        deletable_after: ends.into_iter().flatten().min(),
    })
}

/// Returns a sentence about the earliest time at which volumes may be deleted, to follow another one.
fn deadline(intents: &[StrandedIntent], place: &str) -> Option<String> {
    let first = intents.iter().filter_map(|intent| intent.deletable_after).min()?;
    let time = crate::kept::date(first)?;
    let at_risk = intents.iter().filter(|intent| intent.deletable_after.is_some());
    let names: Vec<_> = at_risk.map(|intent| intent.name.clone()).collect();
    Some(format!(". The volumes of {} may be deleted {place} after {time}", listed(&names)))
}

pub(crate) fn warning(peer: &IncompatiblePeer) -> Warning {
    Warning {
        kind: "version".into(),
        text: peer.text.clone(),
        remedy: peer.remedy.clone(),
        intents: Vec::new(),
        nodes: Vec::new(),
    }
}

/// Adds their versions to the supernodes of partners.
pub fn add_to_partners(partners: &mut [ListedPartner], versions: &OtherVersions) {
    for supernode in partners.iter_mut().flat_map(|listed| &mut listed.partner.supernodes) {
        supernode.other_version = versions.get(&supernode.node).cloned();
    }
}

/// Returns the versions that [`add_to_partners`] has added.
pub fn of_partners(partners: &[ListedPartner]) -> impl Iterator<Item = (NodeId, OtherVersion)> {
    let supernodes = partners.iter().flat_map(|listed| &listed.partner.supernodes);
    supernodes.filter_map(|supernode| Some((supernode.node, supernode.other_version.clone()?)))
}

#[cfg(test)]
mod tests {
    use kernel::IntentId;

    use super::*;

    #[test]
    fn the_deadline_is_the_earliest_one_and_only_names_volumes_at_risk() {
        let intent = |name: &str, day: Option<u64>| StrandedIntent {
            id: IntentId([1; 16]),
            name: name.to_owned(),
            deletable_after: day.map(|day| Time(day * 86_400_000 + 7_200_000)),
        };
        let intents = [intent("web", None), intent("wiki", Some(20)), intent("shop", Some(12))];
        let expected = ". The volumes of wiki, shop may be deleted there after 13 January, 02:00 UTC";
        assert_eq!(deadline(&intents, "there").as_deref(), Some(expected));
        assert_eq!(deadline(&intents[..1], "there"), None);
    }
}
