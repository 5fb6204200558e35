//! Serves the calls of partners that use HTTP: the interconnect's seven calls, beside those for the library.

use std::time::Duration;

use agent::{Command, CommandResponse, Managers};
use axum::{
    Router,
    extract::{ConnectInfo, DefaultBodyLimit, FromRequest, Request},
    http::{HeaderValue, header},
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
    routing::post,
};
use daemon_host::host::AgentHandle;
use daemon_http::{
    body::{AnyCase, parsed},
    partners::{
        address::Gateway,
        calls::{Amounts, Call, GrantedZone, RegistrationResponse, ZoneDescription, ZoneRegistrationResponse, number},
        tls::{Caller, PartnerListener},
    },
    problem::{Problem, described, unexpected},
};
use daemon_library::Library;
use federation::interconnect::{GatewayReport, HttpMessage, Relationship};
use kernel::{DomainKey, Time};
use rear_proto::{Code, Refusal, operator::ZoneId};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

/// Maximum size of a request: enough for 256 zones with their names.
const MAX_BODY: usize = 64 << 10;
/// How long open requests may continue during shutdown.
const GRACE: Duration = Duration::from_secs(1);

type Answer = Result<axum::Json<Value>, Problem>;

/// Serves until stopped.
pub(super) async fn serve(
    listener: PartnerListener,
    agent: AgentHandle,
    gateway: Gateway,
    library: Option<Library>,
    stop: CancellationToken,
) {
    let of_library = library.map(|library| super::library::routes(agent.clone(), library));
    let router = Router::new()
        .route("/operator/partner", post(register_partner).put(describe).delete(deregister_partner))
        .route("/operator/zone", post(register_zones).delete(deregister_zones))
        .route("/operator/notify/zone", post(zone_shared).delete(zone_unshared))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .with_state(agent.clone())
        .merge(of_library.unwrap_or_default())
        .merge(super::peers::routes(agent, gateway))
        .layer(middleware::from_fn(turn_away_strangers))
        .layer(middleware::map_response(described));
    let service = router.into_make_service_with_connect_info::<Caller>();
    let ended = stop.clone();
    let serving = axum::serve(listener, service).with_graceful_shutdown(async move { ended.cancelled().await });
    tokio::select! {
        result = serving => if let Err(error) = result {
            tracing::error!(%error, "the gateway stopped");
        },
        () = async { stop.cancelled().await; tokio::time::sleep(GRACE).await } => {}
    }
}

/// Lets a stranger make one call, and only one of those about peers.
async fn turn_away_strangers(ConnectInfo(caller): ConnectInfo<Caller>, request: Request, next: Next) -> Response {
    if caller.stranger.is_none() {
        return next.run(request).await;
    }
    let mut response = if super::peers::PATHS.contains(&request.uri().path()) {
        next.run(request).await
    } else {
        Problem::unknown_certificate(super::peers::unknown_certificate(&caller)).into_response()
    };
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

/// A call that has passed [`authorise`].
struct Authorised {
    agent: AgentHandle,
    partner: DomainKey,
    call: Call,
}

impl FromRequest<AgentHandle> for Authorised {
    type Rejection = Problem;

    async fn from_request(request: Request, agent: &AgentHandle) -> Result<Self, Problem> {
        let caller = request.extensions().get::<ConnectInfo<Caller>>().cloned();
        let ConnectInfo(caller) = caller.ok_or_else(|| Refusal::from(Code::NotAMember))?;
        let AnyCase(call) = AnyCase::<Call>::from_request(request, agent).await?;
        let partner = authorise(agent, caller, &call).await?;
        Ok(Self { agent: agent.clone(), partner, call })
    }
}

/// Authenticates every call: returns the partner with the caller's certificate, if the call names the right parties. A
/// rejected caller doesn't learn the reason: an unknown certificate, or ids of other parties.
async fn authorise(agent: &AgentHandle, caller: Caller, call: &Call) -> Result<DomainKey, Problem> {
    let origin = call.orig_federation_id.clone();
    let destination = call.dest_federation_id.clone();
    let find_partner = move |managers: &Managers, now: Time| {
        let interconnect = managers.federation.interconnect();
        let is_here = interconnect.federator().is_some_and(|own| own.id.as_str() == destination);
        let partner = interconnect.with_certificate(&caller.fingerprint, now)?;
        (is_here && interconnect.relationship(&partner)?.web()?.id == origin).then_some(partner)
    };
    agent.read(find_partner).await?.ok_or_else(|| Refusal::from(Code::NotAMember).into())
}

/// Reads the relationship with a partner.
async fn read_relationship<T: Send + 'static>(
    agent: &AgentHandle,
    partner: DomainKey,
    read_relationship: impl FnOnce(&Managers, &Relationship) -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Problem> {
    let read_relationship =
        move |managers: &Managers, _: Time| match managers.federation.interconnect().relationship(&partner) {
            Some(relationship) => read_relationship(managers, relationship),
            None => Err(Code::NotAMember.into()),
        };
    Ok(agent.read(read_relationship).await??)
}

async fn store_messages(agent: &AgentHandle, partner: DomainKey, messages: Vec<HttpMessage>) -> Result<(), Problem> {
    match agent.command(Command::Gateway { partner, report: GatewayReport::Called(messages) }).await? {
        CommandResponse::Operated(_) => Ok(()),
        other => Err(unexpected(&other)),
    }
}

async fn register_partner(Authorised { agent, partner, call }: Authorised) -> Answer {
    let request = number(&call.request_id);
    let origin = call.clone();
    // Repeating a registration changes nothing, and gets the same response.
    let messages = read_relationship(&agent, partner, move |_, relationship| {
        let is_registered = relationship.theirs().is_some_and(|theirs| theirs.registers.is_some());
        let registers = (!is_registered).then_some(HttpMessage::AccessRequest(Some(request)));
        Ok(registers.into_iter().chain([HttpMessage::Description(origin.description()?)]).collect())
    });
    store_messages(&agent, partner, messages.await?).await?;
    let answer = read_relationship(&agent, partner, move |managers, relationship| {
        let own = managers.federation.interconnect().federator().ok_or_else(|| Refusal::from(Code::NotAMember))?;
        Ok(RegistrationResponse {
            request_id: call.request_id,
            orig_operator_id: own.operator.clone(),
            partner_operator_id: call.operator,
            orig_federation_id: own.id.to_string(),
            dest_federation_id: call.orig_federation_id,
            mcc: own.mcc.clone().unwrap_or_default(),
            mnc: own.mnc.clone(),
            locator: own.locator.clone().unwrap_or_default(),
            country: own.country.to_string(),
            partner_zone: relationship.statement().shares.values().map(ZoneDescription::of).collect(),
        })
    });
    Ok(axum::Json(json!(answer.await?)))
}

async fn describe(Authorised { agent, partner, call }: Authorised) -> Answer {
    store_messages(&agent, partner, vec![HttpMessage::Description(call.description()?)]).await?;
    Ok(axum::Json(json!("Updated partner federation attributes")))
}

async fn deregister_partner(Authorised { agent, partner, .. }: Authorised) -> Answer {
    let check = read_relationship(&agent, partner, |_, relationship| {
        let Some(theirs) = relationship.theirs().filter(|theirs| theirs.registers.is_some()) else {
            return Err(Refusal::new(Code::NotFound, "no federation exists with this partner"));
        };
        if theirs.wants.is_empty() {
            return Ok(());
        }
        let zones: Vec<String> = theirs.wants.keys().map(ToString::to_string).collect();
        let text = format!("deregister these zones first: {}", zones.join(", "));
        Err(Refusal::new(Code::Closed, text))
    });
    check.await?;
    store_messages(&agent, partner, vec![HttpMessage::AccessRequest(None)]).await?;
    Ok(axum::Json(json!("Deleted partner federation successfully")))
}

/// Parses the zones of a call, all of them before any change.
fn zones(call: &Call) -> Result<Vec<ZoneId>, Problem> {
    if call.zones.is_empty() {
        return Err(Problem::malformed("the request must list at least one zone"));
    }
    call.zones.iter().map(|zone| parsed(zone)).collect()
}

async fn register_zones(Authorised { agent, partner, call }: Authorised) -> Answer {
    let zones = zones(&call)?;
    let request = number(&call.request_id);
    let wanted = zones.clone();
    let messages = read_relationship(&agent, partner, move |_, relationship| {
        if relationship.theirs().is_none_or(|theirs| theirs.registers.is_none()) {
            return Err(Refusal::new(Code::NotShared, "register the federation first"));
        }
        // Missing zones get the same message, so that partners can't probe for zones that are not shared with them.
        if let Some(zone) = wanted.iter().find(|zone| !relationship.statement().shares.contains_key(zone)) {
            return Err(Refusal::new(Code::NotFound, format!("zone {zone} is not shared with you")));
        }
        let is_known = |zone: &ZoneId| relationship.theirs().is_some_and(|theirs| theirs.wants.contains_key(zone));
        Ok(wanted
            .into_iter()
            .filter(|zone| !is_known(zone))
            .map(|zone| HttpMessage::ZoneRequest(zone, request))
            .collect())
    });
    store_messages(&agent, partner, messages.await?).await?;
    let answer = read_relationship(&agent, partner, move |managers, relationship| {
        let interconnect = managers.federation.interconnect();
        let granted = zones.iter().map(|id| {
            // Without a quota, the limit is the zone's capacity minus the guarantees of other partners.
            let offers = managers.discovery.offers_of_domain();
            let whole = managers.federation.guarantees(offers, Some((&partner, id))).available_in(id);
            let quota = relationship.quota(id);
            GrantedZone {
                zone_id: id.to_string(),
                registration_token: request.to_string(),
                guaranteed_resources: Amounts::of(&quota.guaranteed),
                upper_limit_quota: Amounts::of(&quota.limit.min(&whole)),
            }
        });
        Ok(ZoneRegistrationResponse {
            request_id: call.request_id,
            lead_operator_id: interconnect.federator().map(|own| own.operator.clone()).unwrap_or_default(),
            partner_operator_id: call.operator,
            federation_id: call.dest_federation_id,
            zone: granted.collect(),
        })
    });
    Ok(axum::Json(json!(answer.await?)))
}

async fn deregister_zones(Authorised { agent, partner, call }: Authorised) -> Answer {
    store_messages(&agent, partner, zones(&call)?.into_iter().map(HttpMessage::ZoneReturn).collect()).await?;
    Ok(axum::Json(json!("Zone(s) deregistered successfully")))
}

async fn zone_shared(Authorised { agent, partner, call }: Authorised) -> Answer {
    let zone = call.partner_zone.as_ref().ok_or_else(|| Problem::malformed("'partnerZone' is missing"))?;
    store_messages(&agent, partner, vec![HttpMessage::ZoneShared(zone.info()?)]).await?;
    Ok(axum::Json(json!("Added zone successfully")))
}

async fn zone_unshared(Authorised { agent, partner, call }: Authorised) -> Answer {
    let zone: ZoneId = parsed(call.zone.as_deref().unwrap_or_default())?;
    let wanted = zone.clone();
    let check = read_relationship(&agent, partner, move |_, relationship| {
        if relationship.statement().wants.contains_key(&wanted) {
            let text = format!(
                "you can't stop sharing zone {wanted} while your partner has it registered: ask the partner's \
                 operator to deregister the zone first"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(())
    });
    check.await?;
    store_messages(&agent, partner, vec![HttpMessage::ZoneUnshared(zone)]).await?;
    Ok(axum::Json(json!("Removed zone successfully")))
}
