//! The interconnect's paths about partners: planning and registering partners, and listing them and the shared zones.

use agent::Managers;
use daemon_http::body::{AnyCase, parsed};
use federation::{
    commands::OperatorCommand,
    interconnect::{Phase, Relationship, Role, local_name},
};
use kernel::{DomainKey, Time};
use rear_proto::operator::{Country, Description, Federator, ZoneInfo};
use serde_json::{Value, json};

use super::{InterconnectBody, confirmation, filter::Filter, location, message, named::federation_id};
use crate::{
    State,
    answer::{Answer, operate},
    partners::operators,
};

pub(super) async fn create(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.caller().found(&state).await?;
    let country = body.countrycode.as_deref().map(parsed::<Country>).transpose()?;
    let operator = body.operatorid.clone().filter(|operator| !operator.is_empty());
    let description = Box::new(Description { operator, country, ..Description::default() });
    let name = body.name.as_ref().or(body.federationname.as_ref()).cloned();
    let name = body.needed("federation name", &name)?;
    let id = body.needed("partner federation ID", &body.federationid)?;
    let address = body.needed("partner federation address", &body.federationaddr)?;
    let key = body.needed("partner API key", &body.apikey)?;
    operate(&state, operators::planned(name, id, address, key)?).await?;
    // It is only shown, so an invalid one doesn't fail the call.
    if description.validate().is_ok() {
        operate(&state, OperatorCommand::SetPlannedDescription { partner: local_name(name), description }).await?;
    }
    message("Created partner federation successfully")
}

pub(super) async fn set_key(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.caller().check(&state).await?;
    let key = body.needed("partner API key", &body.apikey)?;
    let command = operators::new_secret(&state, body.partner(&state).await?.local, key).await?;
    operate(&state, command).await?;
    message("Updated federation attributes")
}

pub(super) async fn delete(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.caller().check(&state).await?;
    operate(&state, OperatorCommand::Delete(body.partner(&state).await?.local)).await?;
    message("Deleted partner federation successfully")
}

pub(super) async fn register(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.caller().check(&state).await?;
    let partner = body.partner(&state).await?;
    operators::check_connection(&state, &partner.local).await?;
    let done = format!("Created directed federation \"{partner}\" successfully");
    confirmation(&operate(&state, OperatorCommand::Register(partner.local.clone())).await?, done, &partner)
}

pub(super) async fn deregister(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.caller().check(&state).await?;
    let partner = body.partner(&state).await?;
    let done = format!("Deleted directed federation \"{partner}\" successfully");
    confirmation(&operate(&state, OperatorCommand::Deregister(partner.local.clone())).await?, done, &partner)
}

pub(super) async fn show(state: State, filter: Filter) -> Answer {
    let query = |managers: &Managers, _: Time| {
        let interconnect = managers.federation.interconnect();
        let own = interconnect.federator();
        interconnect.relationships().map(|(partner, relationship)| federation(own, partner, relationship)).collect()
    };
    Ok(axum::Json(filter.of(state.0.agent.read(query).await?)))
}

fn federation(own: Option<&Federator>, partner: &DomainKey, relationship: &Relationship) -> Value {
    let theirs = relationship
        .description()
        .unwrap_or_default()
        .or(relationship.planned_description().cloned().unwrap_or_default());
    let is_registered = |role| relationship.federation(role) == Phase::Registered;
    // Operators disclose details of their networks only while one uses the other.
    let network = (is_registered(Role::Borrower) || is_registered(Role::Provider)).then_some(&theirs);
    json!({
        "name": relationship.written_name(),
        "selffederationid": own.map(|own| &own.id),
        "selfoperatorid": own.map(|own| &own.operator),
        "federationid": federation_id(partner, relationship),
        "operatorid": theirs.operator,
        "countrycode": theirs.country,
        "mcc": network.and_then(|network| network.mcc.as_ref()),
        "mnc": network.map(|network| &network.mnc),
        "locatorendpoint": network.and_then(|network| network.locator.as_ref()),
        "PartnerRoleShareZonesWithSelf": is_registered(Role::Borrower),
        "PartnerRoleAccessToSelfZones": is_registered(Role::Provider),
        "revision": relationship.request(Role::Borrower, None).or(relationship.request(Role::Provider, None)).map(|request| request.to_string()),
    })
}

pub(super) async fn show_shared(state: State, filter: Filter) -> Answer {
    let query = |managers: &Managers, _: Time| {
        let interconnect = managers.federation.interconnect();
        let shared = interconnect.relationships().flat_map(|(_, relationship)| {
            relationship.statement().shares.values().map(move |share| (relationship, share))
        });
        shared
            .map(|(relationship, zone)| registration(interconnect.federator(), relationship, Role::Provider, zone))
            .collect()
    };
    Ok(axum::Json(filter.of(state.0.agent.read(query).await?)))
}

/// Lists the zones of partners with which this domain has registered.
pub(super) async fn show_offered(state: State, filter: Filter) -> Answer {
    let query = |managers: &Managers, _: Time| {
        let interconnect = managers.federation.interconnect();
        let used = interconnect
            .relationships()
            .filter(|(_, relationship)| relationship.federation(Role::Borrower) != Phase::Planned);
        let offered =
            used.flat_map(|(_, relationship)| relationship.offered().map(move |(_, zone)| (relationship, zone)));
        offered
            .map(|(relationship, zone)| registration(interconnect.federator(), relationship, Role::Borrower, zone))
            .collect()
    };
    Ok(axum::Json(filter.of(state.0.agent.read(query).await?)))
}

fn registration(own: Option<&Federator>, relationship: &Relationship, role: Role, zone: &ZoneInfo) -> Value {
    let mut shown = location(zone);
    shown["federationname"] = json!(relationship.written_name());
    shown["selfoperatorid"] = json!(own.map(|own| &own.operator));
    shown["Registered"] = json!(relationship.registration(role, &zone.id) == Phase::Registered);
    shown["revision"] = json!(relationship.request(role, Some(&zone.id)).map(|request| request.to_string()));
    shown
}
