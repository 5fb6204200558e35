//! The paths of the operators' federation interconnect, for existing scripts: the same commands as under `/v1/…`, with
//! the names and JSON of that interface, whose case doesn't matter. Each path is served with and without `/auth` before it.
//!
//! An operator's federation id is its domain's key, and its address is the multiaddress of this supernode. Its API key
//! is the secret with which a planned partner may connect to this domain. Cloudlets are nodes.

mod federations;
mod filter;
mod named;

use std::collections::BTreeSet;

use agent::Managers;
use daemon_http::{
    body::{AnyCase, parsed},
    problem::Problem,
};
use federation::commands::{CommandResult, OperatorCommand};
use kernel::Time;
use rear_proto::operator::{Federator, Nodes, ZoneId, ZoneInfo};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use self::{filter::Filter, named::NamedPartner};
use super::{
    State,
    access::Routes,
    answer::{Answer, make_secret, operate, pending_reason},
    partners::zones,
    schema::Scope::Admin,
};

/// The body of all calls; each path uses some of its fields.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct InterconnectBody {
    operatorid: Option<String>,
    selfoperatorid: Option<String>,
    countrycode: Option<String>,
    federationid: Option<String>,
    selffederationid: Option<String>,
    federationaddr: Option<String>,
    apikey: Option<String>,
    mcc: Option<String>,
    mnc: Option<Vec<String>>,
    locatorendpoint: Option<String>,
    name: Option<String>,
    federationname: Option<String>,
    zoneid: Option<String>,
    zones: Vec<String>,
    cloudlets: Vec<String>,
    geolocation: Option<String>,
    city: Option<String>,
    state: Option<String>,
    locality: Option<String>,
}

/// Returns the routes of the interconnect.
pub(super) fn routes(prefix: &'static str) -> Routes {
    Routes::under(prefix)
        .group("Operators' interconnect")
        .post(
            Admin,
            "/federator/self/create",
            create_self,
            "Creates this domain's description, and returns the secret that other operators need to add this domain \
             as a partner",
        )
        .post(Admin, "/federator/self/update", update_self, "Changes the details that partners see about this domain")
        .post(Admin, "/federator/self/delete", delete_self, "Deletes the details that partners see about this domain")
        .post(Admin, "/federator/self/show", show_self, "This domain's description")
        .post(Admin, "/federator/self/generateapikey", new_key, "Creates a new secret for partners")
        .post(Admin, "/federator/self/zone/create", create_zone, "Creates a zone")
        .post(Admin, "/federator/self/zone/delete", delete_zone, "Deletes a zone")
        .post(Admin, "/federator/self/zone/show", show_own_zones, "This domain's zones")
        .post(Admin, "/federator/self/zone/share", share, "Shares a zone with a partner")
        .post(Admin, "/federator/self/zone/unshare", unshare, "Stops sharing a zone with a partner")
        .post(
            Admin,
            "/federator/partner/zone/register",
            register_zones,
            "Registers a partner's zones for use by this domain",
        )
        .post(Admin, "/federator/partner/zone/deregister", deregister_zones, "Ends registrations for zones")
        .post(Admin, "/federation/create", federations::create, "Adds a partner")
        .post(Admin, "/federation/delete", federations::delete, "Removes a partner")
        .post(Admin, "/federation/show", federations::show, "The partners")
        .post(Admin, "/federation/register", federations::register, "Requests access to a partner's zones")
        .post(Admin, "/federation/deregister", federations::deregister, "Gives up access to a partner's zones")
        .post(Admin, "/federation/partner/setapikey", federations::set_key, "Changes the secret for a partner")
        .post(Admin, "/federation/self/zone/show", federations::show_shared, "Zones that this domain shares")
        .post(Admin, "/federation/partner/zone/show", federations::show_offered, "Zones that partners share")
}

impl InterconnectBody {
    fn needed<'a>(&self, what: &str, field: &'a Option<String>) -> Result<&'a str, Problem> {
        let field = field.as_deref().filter(|text| !text.is_empty());
        field.ok_or_else(|| Problem::malformed(format!("missing {what}")))
    }

    fn zone(&self) -> Result<ZoneId, Problem> {
        parsed(self.needed("zone ID", &self.zoneid)?)
    }
}

fn message(text: impl Into<String>) -> Answer {
    Ok(axum::Json(json!({ "message": text.into() })))
}

/// Returns the message for a completed command, or for one that the partner has not confirmed yet.
fn confirmation(operated: &CommandResult, done: impl Into<String>, partner: &NamedPartner) -> Answer {
    let Some(why) = pending_reason(operated) else { return message(done) };
    let text = format!("Federation \"{partner}\" has not confirmed the change yet, and will be notified again: {why}");
    Ok(axum::Json(json!({ "message": text, "pending": true })))
}

async fn own_federator(state: &State) -> Result<Option<Federator>, Problem> {
    Ok(state.0.agent.read(|managers, _| managers.federation.interconnect().federator().cloned()).await?)
}

// -- the domain itself ------------------------------------------------------------------------------------

async fn create_self(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    if let Some(own_federator) = own_federator(&state).await? {
        return Err(Problem::malformed(format!(
            "self federator already exists, for operator '{}'",
            own_federator.operator
        )));
    }
    let id = state.0.domain.to_string();
    let federator = Federator {
        id: parsed(&id)?,
        operator: body.needed("operator ID", &body.operatorid)?.to_owned(),
        country: parsed(body.needed("country code", &body.countrycode)?)?,
        mcc: body.mcc.clone(),
        mnc: body.mnc.clone().unwrap_or_default(),
        locator: body.locatorendpoint.clone(),
    };
    let operator = federator.operator.clone();
    let country = federator.country;
    operate(&state, OperatorCommand::Describe(federator)).await?;
    let key = make_secret(&state).await?;
    Ok(axum::Json(json!({
        "operatorid": operator,
        "countrycode": country,
        "federationid": id,
        "federationaddr": address(&state).await?,
        "apikey": key,
    })))
}

/// Returns an address of this supernode, with its id.
async fn address(state: &State) -> Result<Option<String>, Problem> {
    let id = state.0.id;
    let addresses = state.0.agent.read(|managers, _| managers.federation.own_domain().addresses().to_vec()).await?;
    Ok(addresses.first().map(|address| format!("{address}/p2p/{id}")))
}

async fn update_self(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    let own_federator = body.itself().found(&state).await?;
    let federator = Federator {
        mcc: body.mcc.or(own_federator.mcc),
        mnc: body.mnc.unwrap_or(own_federator.mnc),
        locator: body.locatorendpoint.or(own_federator.locator),
        ..own_federator
    };
    operate(&state, OperatorCommand::Describe(federator)).await?;
    message("Updated self federator attributes")
}

async fn delete_self(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.itself().found(&state).await?;
    operate(&state, OperatorCommand::DeleteDescription).await?;
    message("Deleted self federator successfully")
}

async fn show_self(state: State, filter: Filter) -> Answer {
    let address = address(&state).await?;
    let own_federator = own_federator(&state).await?;
    let shown = own_federator.iter().map(|own_federator| federator(own_federator, address.clone())).collect();
    Ok(axum::Json(filter.of(shown)))
}

fn federator(federator: &Federator, address: Option<String>) -> Value {
    json!({
        "operatorid": federator.operator, "countrycode": federator.country, "federationid": federator.id, "federationaddr": address,
        "mcc": federator.mcc, "mnc": federator.mnc, "locatorendpoint": federator.locator,
    })
}

async fn new_key(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.itself().found(&state).await?;
    Ok(axum::Json(json!({ "apikey": make_secret(&state).await? })))
}

// -- zones ------------------------------------------------------------------------------------------------

async fn create_zone(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    let own_federator = body.owner().found(&state).await?;
    let country = body.countrycode.as_deref().map(parsed).transpose()?.unwrap_or(own_federator.country);
    if body.cloudlets.is_empty() {
        return Err(Problem::malformed(
            "missing cloudlets: set `cloudlets` to the ids of this domain's nodes that should form the zone",
        ));
    }
    let nodes = zones::listed(&state, &body.cloudlets).await?;
    let info = ZoneInfo {
        id: body.zone()?,
        geo: body.geolocation.as_deref().map(parsed).transpose()?,
        nodes: 0,
        city: body.city,
        state: body.state,
        locality: body.locality,
        country: Some(country),
    };
    let command = zones::make(&state, info, nodes).await?;
    operate(&state, command).await?;
    message("Created zone successfully")
}

async fn delete_zone(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.owner().check(&state).await?;
    operate(&state, OperatorCommand::DeleteZone(body.zone()?)).await?;
    message("Deleted federator zone successfully")
}

async fn show_own_zones(state: State, filter: Filter) -> Answer {
    let query = |managers: &Managers, _: Time| {
        let interconnect = managers.federation.interconnect();
        let operator = interconnect.federator().map(|own| own.operator.clone());
        interconnect.zones().map(|(_, zone)| self::zone(operator.as_deref(), &zone.info, &zone.nodes)).collect()
    };
    Ok(axum::Json(filter.of(state.0.agent.read(query).await?)))
}

fn zone(operator: Option<&str>, info: &ZoneInfo, nodes: &Nodes) -> Value {
    let cloudlets = match nodes {
        Nodes::Listed(nodes) => nodes.iter().map(ToString::to_string).collect(),
        Nodes::Labelled { name, value } => vec![format!("{name}={value}")],
    };
    let mut shown = location(info);
    shown["operatorid"] = json!(operator);
    shown["cloudlets"] = json!(cloudlets);
    shown
}

fn location(info: &ZoneInfo) -> Value {
    json!({
        "zoneid": info.id, "countrycode": info.country, "geolocation": info.geo.map(|geo| geo.to_string()),
        "city": info.city, "state": info.state, "locality": info.locality,
    })
}

async fn share(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.caller().check(&state).await?;
    let zone = body.zone()?;
    let partner = body.partner(&state).await?;
    let command = OperatorCommand::Share { zone: zone.clone(), partner: partner.local.clone(), quota: None };
    let done = format!("Zone \"{zone}\" shared as part of federation \"{partner}\" successfully");
    confirmation(&operate(&state, command).await?, done, &partner)
}

async fn unshare(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    body.caller().check(&state).await?;
    let zone = body.zone()?;
    let partner = body.partner(&state).await?;
    let command = OperatorCommand::Unshare { zone: zone.clone(), partner: partner.local.clone() };
    let done = format!("Zone \"{zone}\" unshared as part of federation \"{partner}\" successfully");
    confirmation(&operate(&state, command).await?, done, &partner)
}

async fn register_zones(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    let done = "Partner federator zones registered successfully";
    let register = |zone, partner| OperatorCommand::RegisterZone { zone, partner };
    let mut answer = each_zone(&state, &body, done, register).await?;
    if let Some(note) = zones::unusable_capacity(&state, &body.partner(&state).await?.local).await? {
        answer.0["note"] = json!(note);
    }
    Ok(answer)
}

async fn deregister_zones(state: State, AnyCase(body): AnyCase<InterconnectBody>) -> Answer {
    let done = "Partner federator zones deregistered successfully";
    each_zone(&state, &body, done, |zone, partner| OperatorCommand::DeregisterZone { zone, partner }).await
}

async fn each_zone(
    state: &State,
    body: &InterconnectBody,
    done: &str,
    command: fn(ZoneId, String) -> OperatorCommand,
) -> Answer {
    body.caller().check(state).await?;
    let partner = body.partner(state).await?;
    if body.zones.is_empty() {
        return Err(Problem::malformed("must specify zones"));
    }
    // Parses all names before any change, and drops duplicates.
    let zones = body.zones.iter().map(|zone| parsed::<ZoneId>(zone)).collect::<Result<BTreeSet<_>, _>>()?;
    let mut outcome = CommandResult::Done;
    for zone in zones {
        let operated = operate(state, command(zone, partner.local.clone())).await?;
        if pending_reason(&operated).is_some() {
            outcome = operated;
        }
    }
    confirmation(&outcome, done, &partner)
}
