//! The domain as an operator, and its zones: the handlers, and their JSON.

use std::collections::BTreeSet;

use agent::Managers;
use daemon_http::{
    body::{Json, Path, parsed},
    problem::Problem,
};
use daemon_views::loans::{limits, used};
use daemon_views::{
    federations::name_of,
    page::{Page, small},
};
use federation::{
    commands::OperatorCommand,
    interconnect::{Phase, Relationship, Role},
};
use kernel::{DomainKey, FederationId, NodeId, Quantity, Resources, Time};
use rear_proto::{
    membership,
    operator::{self, Country, Geo, Nodes, Quota, ZoneId, ZoneInfo},
};

use super::federations;
use crate::{
    State,
    answer::{Answer, done, make_secret, operate},
    schema::{
        Amounts, Done, FederationShareBody, Federator, FederatorBody, OfferedZone, OwnFederator, OwnZone, PartnerBody,
        Secret, ShareBody, Zone, ZoneBody, ZoneFederation, ZoneMembers, ZoneState, ZoneUser,
    },
    tables::resolve,
};

// -- the domain itself ------------------------------------------------------------------------------------

/// Returns this domain's description as an operator.
pub(crate) async fn federator(state: State) -> Answer<OwnFederator> {
    let query = |managers: &Managers, now: Time| {
        let role = managers.federation.status(now).map(|status| status.role);
        (managers.federation.interconnect().federator().cloned(), role == Some(membership::Role::Supernode))
    };
    let (known, is_supernode) = state.0.agent.read(query).await?;
    let place = if is_supernode { "on this node" } else { "on a supernode of the domain" };
    let nothing = || {
        Problem::not_found(format!("this node has no description of its domain: run `tombolo federator set` {place}"))
    };
    known.map(|known| axum::Json(with_gateway(&state, &known))).ok_or_else(nothing)
}

/// Adds the address of this supernode's gateway to a description.
fn with_gateway(state: &State, federator: &operator::Federator) -> OwnFederator {
    let gateway = state.0.gateway.as_ref().map(daemon_http::partners::address::Gateway::pinned_url);
    OwnFederator { federator: Federator::from(&federator.into()), gateway }
}

/// Creates or changes this domain's description; missing fields keep their value.
pub(crate) async fn describe(state: State, Json(body): Json<FederatorBody>) -> Answer<OwnFederator> {
    let known = state.0.agent.read(|managers, _| managers.federation.interconnect().federator().cloned()).await?;
    let FederatorBody { operator, country, mcc, mnc, locator } = body;
    let country = self::country(country)?.or(known.as_ref().map(|known| known.country));
    let missing = |what: &str| Problem::malformed(format!("the operator's {what} is missing"));
    let federator = operator::Federator {
        id: parsed(&state.0.domain.to_string())?,
        operator: operator.or_else(|| Some(known.as_ref()?.operator.clone())).ok_or_else(|| missing("name"))?,
        country: country.ok_or_else(|| missing("country"))?,
        mcc: mcc.or_else(|| known.as_ref()?.mcc.clone()),
        mnc: mnc.or_else(|| Some(known.as_ref()?.mnc.clone())).unwrap_or_default(),
        locator: locator.or_else(|| known.as_ref()?.locator.clone()),
    };
    let shown = with_gateway(&state, &federator);
    operate(&state, OperatorCommand::Describe(federator)).await?;
    Ok(axum::Json(shown))
}

pub(crate) async fn undescribe(state: State) -> Answer<Done> {
    done(&state, OperatorCommand::DeleteDescription).await
}

/// Generates the secret with which planned partners may connect to this domain.
pub(crate) async fn secret(state: State) -> Answer<Secret> {
    Ok(axum::Json(Secret { secret: make_secret(&state).await? }))
}

// -- zones ------------------------------------------------------------------------------------------------

/// Lists the domain's zones and those that partners share with it.
pub(crate) async fn list(state: State) -> Result<Page<Vec<Zone>>, Problem> {
    Ok(state.0.reader.table("zones", |managers, _| small(table(managers))).await?)
}

pub(crate) async fn create(state: State, Json(body): Json<ZoneBody>) -> Answer<Done> {
    let nodes = match (&body.label, body.nodes.as_slice()) {
        (Some(label), []) => {
            let (name, value) = label.split_once('=').ok_or_else(|| {
                Problem::malformed(format!(
                    "invalid label '{label}': expected NAME=VALUE, where NAME is a property \
                     that nodes set on their offers"
                ))
            })?;
            Nodes::Labelled { name: name.trim().to_owned(), value: value.trim().to_owned() }
        }
        (Some(_), _) => return Err(Problem::malformed("specify either nodes or a label for the zone, not both")),
        (None, []) => return Err(Problem::malformed("specify the nodes of the zone, by their ids or by a label")),
        (None, names) => listed(&state, names).await?,
    };
    let info = ZoneInfo {
        id: parsed(&body.id)?,
        geo: body.geolocation.as_deref().map(parsed::<Geo>).transpose()?,
        city: body.city,
        state: body.state,
        locality: body.locality,
        country: country(body.country)?,
        nodes: 0,
    };
    done(&state, make(&state, info, nodes).await?).await
}

/// Resolves the ids or names of a zone's nodes.
pub(crate) async fn listed(state: &State, names: &[String]) -> Result<Nodes, Problem> {
    let mut nodes = BTreeSet::new();
    for name in names {
        nodes.insert(resolve::node(state, name).await?);
    }
    Ok(Nodes::Listed(nodes))
}

/// Parses a country's code, in either case.
fn country(code: Option<String>) -> Result<Option<Country>, Problem> {
    code.map(|code| parsed(&code.to_ascii_uppercase())).transpose()
}

/// Creates the command for a new zone, after checking that its nodes belong to this domain.
pub(crate) async fn make(state: &State, info: ZoneInfo, nodes: Nodes) -> Result<OperatorCommand, Problem> {
    if let Nodes::Listed(nodes) = &nodes {
        check_members(state, nodes.clone()).await?;
    }
    let inside = nodes.clone();
    let count = match &nodes {
        Nodes::Listed(nodes) => nodes.len(),
        Nodes::Labelled { .. } => state.0.agent.read(move |managers, _| managers.discovery.nodes_in(&inside)).await?,
    };
    let info = ZoneInfo { nodes: u32::try_from(count).unwrap_or(u32::MAX), ..info };
    Ok(OperatorCommand::CreateZone(operator::Zone { info, nodes }))
}

/// Checks that all nodes belong to this domain: in a zone, others would have no effect.
pub(crate) async fn check_members(state: &State, nodes: BTreeSet<NodeId>) -> Result<(), Problem> {
    let query = move |managers: &Managers, now: Time| {
        let known: BTreeSet<NodeId> = managers.federation.members().map(|member| member.node).collect();
        let me = managers.federation.status(now).map(|status| status.node);
        nodes.into_iter().find(|node| !known.contains(node) && Some(*node) != me)
    };
    match state.0.agent.read(query).await? {
        None => Ok(()),
        Some(stranger) => Err(Problem::not_found(format!("node {stranger} does not belong to this domain"))),
    }
}

/// Takes over the zones and partners of a supernode that was removed from the domain.
pub(crate) async fn take_over(state: State, Path(supernode): Path<String>) -> Answer<Done> {
    let supernode = resolve::node(&state, &supernode).await?;
    done(&state, OperatorCommand::TakeOver(supernode)).await
}

pub(crate) async fn delete(state: State, Path(zone): Path<String>) -> Answer<Done> {
    done(&state, OperatorCommand::DeleteZone(parsed(&zone)?)).await
}

/// Returns the quota that a body asks for; parts that it doesn't name stay as they are.
fn quota(body: &ShareBody, known: Quota) -> Option<Quota> {
    (body.limit.is_some() || body.guaranteed.is_some()).then(|| Quota {
        limit: body.limit.as_ref().map_or(known.limit, |limit| limit.or(Quota::UNLIMITED)),
        guaranteed: body.guaranteed.as_ref().map_or(known.guaranteed, |kept| kept.or(Quantity::ZERO)),
    })
}

pub(crate) async fn share(state: State, Path(zone): Path<String>, Json(body): Json<ShareBody>) -> Answer<Done> {
    let zone: ZoneId = parsed(&zone)?;
    let at = zone.clone();
    let known = resolve::relationship(&state, &body.partner, move |relationship| Some(relationship.quota(&at))).await?;
    let quota = quota(&body, known.unwrap_or_else(Quota::whole));
    done(&state, OperatorCommand::Share { zone, partner: body.partner, quota }).await
}

/// Shares all zones with a partner, also later ones.
pub(crate) async fn share_all(state: State, Json(body): Json<ShareBody>) -> Answer<Done> {
    if body.guaranteed.is_some() {
        return Err(Problem::malformed(
            "capacity can only be guaranteed for one zone at a time: share a zone by name, and set the guarantee in \
             that command",
        ));
    }
    let limit = body.limit.as_ref().map(|limit| limit.or(Quota::UNLIMITED));
    let done = done(&state, OperatorCommand::ShareAll { partner: body.partner, limit }).await?;
    let has_none =
        state.0.agent.read(|managers, _| managers.federation.interconnect().zones().next().is_none()).await?;
    let note =
        "this supernode has no zone yet, so the partner can't use any capacity: create one with `tombolo zone create`";
    Ok(axum::Json(Done { note: has_none.then(|| note.to_owned()), ..done.0 }))
}

/// Shares a zone with the present and later members of a federation.
pub(crate) async fn share_with_federation(
    state: State,
    Path((zone, which)): Path<(String, String)>,
    Json(body): Json<FederationShareBody>,
) -> Answer<Done> {
    let zone = parsed(&zone)?;
    let limit = body.limit.map(|limit| limit.or(Quota::UNLIMITED));
    let federation = federation_of_supernode(&state, &which).await?;
    done(&state, OperatorCommand::ShareWithFederation { zone, federation, limit }).await
}

pub(crate) async fn unshare_from_federation(state: State, Path((zone, which)): Path<(String, String)>) -> Answer<Done> {
    let federation = federation_of_supernode(&state, &which).await?;
    done(&state, OperatorCommand::UnshareFromFederation { zone: parsed(&zone)?, federation }).await
}

async fn federation_of_supernode(state: &State, which: &str) -> Result<FederationId, Problem> {
    if !state.0.agent.read(|managers, _| managers.federation.own_domain().role() == membership::Role::Supernode).await?
    {
        return Err(Problem::not_found(
            "only a supernode can share zones: run this command on the supernode that manages the zone",
        ));
    }
    federations::find(state, which).await
}

pub(crate) async fn unshare_all(state: State, Json(body): Json<PartnerBody>) -> Answer<Done> {
    done(&state, OperatorCommand::UnshareAll(body.partner)).await
}

pub(crate) async fn unshare(state: State, Path(zone): Path<String>, Json(body): Json<PartnerBody>) -> Answer<Done> {
    done(&state, OperatorCommand::Unshare { zone: parsed(&zone)?, partner: body.partner }).await
}

pub(crate) async fn register(state: State, Path(zone): Path<String>, Json(body): Json<PartnerBody>) -> Answer<Done> {
    let note = unusable_capacity(&state, &body.partner).await?;
    let command = OperatorCommand::RegisterZone { zone: parsed(&zone)?, partner: body.partner };
    let done = done(&state, command).await?;
    Ok(axum::Json(Done { note, ..done.0 }))
}

/// Returns a note if the capacity of a partner's zones can't be used, since that partner speaks HTTP.
pub(crate) async fn unusable_capacity(state: &State, partner: &str) -> Result<Option<String>, Problem> {
    let note = || {
        format!(
            "you can register the zones of {partner}, but no workload can run there: this partner is connected over \
             HTTP, which only carries information about zones and quotas. To use the partner's capacity, connect the \
             supernodes of both domains: tombolo partner invite"
        )
    };
    Ok(resolve::uses_http(state, partner).await?.then(note))
}

pub(crate) async fn deregister(state: State, Path(zone): Path<String>, Json(body): Json<PartnerBody>) -> Answer<Done> {
    done(&state, OperatorCommand::DeregisterZone { zone: parsed(&zone)?, partner: body.partner }).await
}

/// Returns a warning for a zone whose nodes were all removed from the domain.
fn without_nodes(managers: &Managers, id: &ZoneId, nodes: &Nodes) -> Option<String> {
    let Nodes::Listed(nodes) = nodes else { return None };
    let are_removed = nodes.iter().all(|node| managers.federation.own_domain().is_revoked(node));
    are_removed.then(|| {
        format!(
            "all nodes of zone {id} were removed from the domain: delete the zone, or create it again with other nodes"
        )
    })
}

/// Returns the rows of the table of zones: this domain's, each with its users, and those of partners.
fn table(managers: &Managers) -> Vec<Zone> {
    let interconnect = managers.federation.interconnect();
    let short = managers.federation.short_zones(managers.discovery.offers_of_domain());
    let own = interconnect.zones().map(|(id, zone)| {
        let shared =
            interconnect.relationships().filter(|(_, relationship)| relationship.shared().any(|shared| shared == id));
        let partners: Vec<_> =
            shared.map(|(partner, relationship)| user(managers, partner, relationship, id)).collect();
        let missing = |missing: &Resources| {
            format!("the nodes of zone {id} need an additional {missing} to cover the capacity guaranteed to partners")
        };
        let federations = managers.federation.zones().federations_with(id).map(|(id, limit)| {
            let name = managers.federation.governance().and_then(|governance| name_of(governance, &id));
            ZoneFederation { id, name: name.unwrap_or_default(), limit: limits(limit) }
        });
        let federations: Vec<_> = federations.collect();
        let state = if partners.is_empty() && federations.is_empty() { ZoneState::Private } else { ZoneState::Shared };
        Zone {
            members: Some(members(&zone.nodes)),
            warning: short.get(id).map(missing).or_else(|| without_nodes(managers, id, &zone.nodes)),
            own: Some(OwnZone { short_of_guarantees: short.get(id).copied().map(Amounts), partners, federations }),
            ..zone_at(&zone.info, "own", state)
        }
    });
    let elsewhere = managers.federation.kept_elsewhere().map(|(supernode, zone)| Zone {
        members: Some(members(&zone.nodes)),
        home: Some(supernode),
        ..zone_at(&zone.info, "own", ZoneState::KeptElsewhere)
    });
    // A partner keeps the zones of a domain that has deregistered, but that can't use them.
    let partners = interconnect
        .relationships()
        .filter(|(_, relationship)| relationship.federation(Role::Borrower) != Phase::Planned);
    let offered =
        partners.flat_map(|(_, relationship)| relationship.offered().map(move |(id, info)| (relationship, id, info)));
    let offered = offered.map(|(relationship, id, info)| {
        let phase = relationship.registration(Role::Borrower, id);
        let grant = relationship.granted(id);
        let shown = zone_at(info, relationship.name(), ZoneState::from(&phase));
        let reason = if let Phase::Refused(why) = phase { Some(why) } else { None };
        let offered = OfferedZone {
            reason,
            limit: grant.map(|grant| limits(&grant.quota.limit)),
            guaranteed: grant.map(|grant| limits(&grant.quota.guaranteed)),
            request: relationship.request(Role::Borrower, Some(id)).map(|request| request.to_string()),
        };
        Zone { home: grant.map(|grant| grant.supernode), offered: Some(offered), ..shown }
    });
    own.chain(elsewhere).chain(offered).collect()
}

/// Returns a partner's use of one of this domain's zones.
fn user(managers: &Managers, partner: &DomainKey, relationship: &Relationship, zone: &ZoneId) -> ZoneUser {
    let quota = relationship.quota(zone);
    ZoneUser {
        name: relationship.name().to_owned(),
        state: relationship.registration(Role::Provider, zone).name().into(),
        limit: limits(&quota.limit),
        guaranteed: limits(&quota.guaranteed),
        used: Amounts(used(managers, partner, zone)),
        request: relationship.request(Role::Provider, Some(zone)).map(|request| request.to_string()),
    }
}

/// Returns a zone with the fields that all zones have.
fn zone_at(info: &ZoneInfo, owner: &str, state: ZoneState) -> Zone {
    let country = info.country.map(|country| country.to_string());
    let words = [&info.locality, &info.city, &info.state, &country];
    let words: Vec<&str> = words.into_iter().flatten().map(String::as_str).collect();
    Zone {
        zone: info.id.to_string(),
        nodes: info.nodes,
        place: words.join(", "),
        geolocation: info.geo.map(|geo| geo.to_string()),
        city: info.city.clone(),
        region: info.state.clone(),
        locality: info.locality.clone(),
        country,
        owner: owner.to_owned(),
        state,
        members: None,
        home: None,
        warning: None,
        own: None,
        offered: None,
    }
}

fn members(nodes: &Nodes) -> ZoneMembers {
    match nodes {
        Nodes::Listed(nodes) => ZoneMembers::Listed(nodes.iter().copied().collect()),
        Nodes::Labelled { name, value } => ZoneMembers::Labelled(format!("{name}={value}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::AmountsBody;

    #[test]
    fn each_part_of_a_quota_stays_until_it_is_named() {
        let cores = |cores| AmountsBody { cpu: Some(Quantity::units(cores)), ..AmountsBody::default() };
        let ask = |limit, guaranteed| ShareBody { partner: "beta".to_owned(), limit, guaranteed };
        let first = quota(&ask(Some(cores(4)), None), Quota::whole()).unwrap();
        let second = quota(&ask(None, Some(cores(1))), first.clone()).unwrap();
        assert_eq!((second.limit, second.guaranteed.cpu), (first.limit, Quantity::units(1)));
        let third = quota(&ask(Some(AmountsBody::default()), None), second.clone()).unwrap();
        assert_eq!((third.limit, third.guaranteed), (Quota::whole().limit, second.guaranteed));
        assert_eq!(quota(&ask(None, None), third), None);
    }
}
