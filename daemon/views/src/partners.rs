//! Partners as JSON, and the reasons for which this domain can't use them.

use agent::Managers;
use daemon_schema::{EnumValue, Federator, ListedPartner, Partner, Partnership, Registrations, Supernode};
use federation::{
    interconnect::{Phase, Relationship, Role as Direction},
    messages::PartnerView,
};
use kernel::{DomainKey, Time};
use rear_proto::{membership::Role, partner::PartnerState};

use crate::versions::OtherVersions;

/// Returns the rows of the table of partners.
pub fn table(managers: &Managers, now: Time) -> Vec<ListedPartner> {
    let role = role(managers, now);
    let interconnect = managers.federation.interconnect();
    let known: Vec<_> = managers.federation.partners(now).collect();
    let is_known = |domain: &DomainKey| known.iter().any(|view| view.domain.key == *domain);
    let planned = interconnect.relationships().filter(|(domain, _)| !is_known(domain));
    let planned = planned.map(|(domain, relationship)| planned_partner(managers, domain, relationship));
    let known = known.iter().map(|view| partner(view, interconnect.relationship(&view.domain.key), role, now));
    let listed = |partner: Partner| {
        let failed_notifications = managers.federation.zones().failed_notifications(&partner.key);
        ListedPartner {
            failed_notifications,
            trouble: (managers.federation.zones().trouble(&partner.key).map(str::to_owned))
                .or_else(|| certificate_end(interconnect.relationship(&partner.key)?, now))
                // Anybody can cause this one, so it hides no other.
                .or_else(|| managers.federation.zones().refused_caller(now, &partner.key).map(str::to_owned)),
            former_pool: managers.federation.former_pool(&partner.key),
            partner,
        }
    };
    known.chain(planned).map(listed).collect()
}

/// Returns one partner.
pub fn one(managers: &Managers, now: Time, view: &PartnerView) -> Partner {
    partner(view, managers.federation.interconnect().relationship(&view.domain.key), role(managers, now), now)
}

/// Returns a remedy for each partner whose offers this domain can't use now. Only supernodes know the reasons.
pub fn remedies(managers: &Managers, now: Time, versions: &OtherVersions) -> Vec<String> {
    let mut remedies: Vec<_> = crate::lost_access::warnings(managers, now).map(|warning| warning.to_string()).collect();
    if managers.federation.own_domain().role() == Role::Supernode {
        remedies.extend(managers.federation.partners(now).filter_map(|partner| remedy(&partner, versions)));
    }
    remedies
}

fn remedy(partner: &PartnerView, versions: &OtherVersions) -> Option<String> {
    let PartnerView { name, state, grants_access, supernodes, ban_reason, .. } = partner;
    if ban_reason.is_some() {
        return Some(format!(
            "change the rules of the federation that forbids contracts with {name} (see `tombolo federation show`)"
        ));
    }
    if let Some(other) = supernodes.iter().find_map(|(party, _)| versions.get(&party.node)) {
        return Some(if other.is_older { format!("ask partner {name} to upgrade") } else { other.remedy().to_owned() });
    }
    let is_lost = *state == PartnerState::On
        && *grants_access != Some(false)
        && supernodes.iter().all(|(_, is_connected)| !is_connected);
    is_lost.then(|| format!("wait for partner {name} to come online: none of its supernodes is connected"))
}

/// Returns the warning that the certificate of a partner that uses HTTP ends soon, or has ended.
fn certificate_end(relationship: &Relationship, now: Time) -> Option<String> {
    let end = relationship.web()?.near_end(now)?;
    let when = match now.until(end).as_secs() / 86_400 {
        _ if end < now => "has expired".to_owned(),
        days @ 2.. => format!("expires in {days} days"),
        _ => "expires within two days".to_owned(),
    };
    Some(format!(
        "its certificate {when}, but this node will keep accepting it: ask the partner's operator to renew it"
    ))
}

fn role(managers: &Managers, now: Time) -> Option<Role> {
    managers.federation.status(now).map(|status| status.role)
}

/// Returns a partner that was only planned, or that uses HTTP.
fn planned_partner(managers: &Managers, domain: &DomainKey, relationship: &Relationship) -> Partner {
    let state = match (managers.federation.partner_requests().turned_down(domain), relationship.dial()) {
        (Some(_), _) => Partnership::Rejected,
        (None, Some(dial)) if dial.secret == [0; 16] => Partnership::Requested,
        (None, _) => Partnership::Planned,
    };
    let registered = |role| relationship.federation(role) == Phase::Registered;
    let uses = registered(Direction::Borrower);
    let used_by = registered(Direction::Provider);
    let is_active = relationship.web().is_some() && (uses || used_by);
    Partner {
        name: relationship.name().to_owned(),
        domain: None,
        key: *domain,
        state: if is_active { Partnership::Active } else { state },
        last_heard_s: None,
        last_heard_at: None,
        uses: Some(uses),
        used_by,
        barred: None,
        supernodes: Vec::new(),
        dealings: dealings(Some(relationship)),
    }
}

/// Returns a partner that has connected to this domain.
fn partner(view: &PartnerView, relationship: Option<&Relationship>, here: Option<Role>, now: Time) -> Partner {
    let dealings = dealings(relationship);
    let has_deregistered =
        relationship.is_some_and(|relationship| relationship.federation(Direction::Borrower) == Phase::Planned);
    let supernodes = view.supernodes.iter().map(|(party, connected)| Supernode {
        node: party.node,
        addresses: party.addresses.clone(),
        connected: *connected,
        other_version: None,
    });
    Partner {
        name: view.name.clone(),
        domain: Some(view.domain.name.clone()),
        key: view.domain.key,
        state: if dealings.has_left { Partnership::Left } else { partnership(view, here) },
        last_heard_s: view.last_heard.map(|at| now.since(at).as_secs()),
        last_heard_at: view.last_heard,
        uses: view.grants_access.map(|grants| grants && !has_deregistered),
        used_by: view.state == PartnerState::On && view.ban_reason.is_none() && !dealings.has_left,
        barred: view.ban_reason.map(EnumValue::from),
        supernodes: supernodes.collect(),
        dealings,
    }
}

/// Returns the registrations between the two domains, and the partner's description as an operator.
fn dealings(relationship: Option<&Relationship>) -> Registrations {
    Registrations {
        registered: relationship.map(|relationship| relationship.federation(Direction::Borrower).into()),
        registered_by: relationship.map(|relationship| relationship.federation(Direction::Provider).into()),
        has_left: relationship.is_some_and(Relationship::has_left),
        federator: relationship.and_then(Relationship::description).as_ref().map(Federator::from),
        shares_all: relationship.is_some_and(|relationship| relationship.shares_all().is_some()),
        their_zones: relationship.map(|relationship| relationship.offered().count()),
        our_zones: relationship.map(|relationship| relationship.shared().count()),
        registered_zones: relationship.map(|relationship| {
            relationship.offered().filter(|(zone, _)| relationship.granted(zone).is_some()).count()
        }),
    }
}

/// Returns the state of a partner: the decision of this domain's operator, or else whether the partner is reachable.
///
/// It is reachable while one of its supernodes is connected: pings detect dead connections. Only supernodes connect to
/// partners; other nodes only know the operator's decision.
fn partnership(view: &PartnerView, here: Option<Role>) -> Partnership {
    match view.state {
        PartnerState::Suspended => Partnership::Suspended,
        PartnerState::Removed => Partnership::Removed,
        PartnerState::On if here != Some(Role::Supernode) => Partnership::On,
        PartnerState::On if view.supernodes.iter().any(|(_, connected)| *connected) => Partnership::Active,
        PartnerState::On => Partnership::Silent,
    }
}

#[cfg(test)]
mod tests {
    use kernel::{DomainKey, NodeId};
    use rear_proto::flavour::{Domain, Party};
    use serde_json::json;

    use super::*;

    fn view(state: PartnerState, connected: &[bool]) -> PartnerView {
        let party = Party { node: NodeId([1; 32]), addresses: vec!["/ip4/192.0.2.1/tcp/1".to_owned()] };
        PartnerView {
            name: "beta".to_owned(),
            domain: Domain { key: DomainKey([2; 32]), name: "beta.example".to_owned() },
            state,
            grants_access: None,
            last_heard: Some(Time(1_000)),
            supernodes: connected.iter().map(|up| (party.clone(), *up)).collect(),
            ban_reason: None,
        }
    }

    #[test]
    fn a_partners_state_is_the_operators_decision_or_its_reachability() {
        use PartnerState::{On, Removed, Suspended};
        let node = Some(Role::Node);
        let supernode = Some(Role::Supernode);
        for (state, connected, here, name) in [
            (On, &[false, true][..], supernode, "Active"),
            (On, &[false, false], supernode, "Silent"),
            (On, &[], supernode, "Silent"),
            (On, &[], node, "On"),
            (Suspended, &[true], supernode, "Suspended"),
            (Suspended, &[], node, "Suspended"),
            (Removed, &[true], supernode, "Removed"),
        ] {
            assert_eq!(partnership(&view(state, connected), here).name(), name);
        }
    }

    #[test]
    fn a_partner_is_shown_with_all_that_is_promised_of_it() {
        let shown = partner(&view(PartnerState::On, &[true]), None, Some(Role::Supernode), Time(4_500));
        let supernode =
            json!([{ "node": NodeId([1; 32]).to_string(), "addresses": ["/ip4/192.0.2.1/tcp/1"], "connected": true }]);
        let all = json!({
            "name": "beta", "domain": "beta.example", "key": DomainKey([2; 32]).to_string(), "state": "Active",
            "lastHeardS": 3, "lastHeardAt": 1000, "uses": null, "usedBy": true, "supernodes": supernode, "barred": null, "registered": null,
            "registeredBy": null, "hasLeft": false, "federator": null, "sharesAll": false,
        });
        assert_eq!(json!(shown), all);
    }
}
