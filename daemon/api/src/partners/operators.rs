//! Partners as operators: plans, requests, registrations, and obstacles to leaving a partner.

use agent::Managers;
use daemon_http::{
    body::{Json, Path, parsed},
    partners::{
        address::Address,
        client::{Failure, GatewayClient},
        connect::OtherCertificate,
    },
    problem::Problem,
};
use federation::{
    commands::{CommandResult, OperatorCommand},
    interconnect::{HttpPartner, Obstacle, PartnerContact},
};
use kernel::{Span, Time};
use rear_proto::{Code, Party, Refusal, limits};

use crate::{
    State,
    answer::{Answer, done, operate, unexpected_result},
    schema::{
        self, ApproveBody, CertificateBody, Done, Federator, IntroducedDomain, PartnershipRequest, PlanBody, Pong,
        RequestBody, SecretBody,
    },
    tables::resolve,
};

/// Adds a planned partner, with the details that its operator has provided, and registers with it if requested.
pub(crate) async fn plan(state: State, Json(body): Json<PlanBody>) -> Answer<Done> {
    limits::partner_name(&body.name)?;
    let command = planned(&body.name, &body.federation_id, &body.address, &body.secret)?;
    if !body.register {
        return done(&state, command).await;
    }
    if matches!(command, OperatorCommand::PlanHttp { .. }) {
        check_gateway(&state).await?;
    }
    done(&state, OperatorCommand::Add(Box::new(command))).await
}

/// Checks that this supernode can deal with a partner, if that uses HTTP.
pub(crate) async fn check_connection(state: &State, name: &str) -> Result<(), Problem> {
    if resolve::uses_http(state, name).await? { check_gateway(state).await } else { Ok(()) }
}

/// Checks that this supernode can deal with partners that use HTTP.
async fn check_gateway(state: &State) -> Result<(), Problem> {
    state.0.gateway.as_ref().ok_or_else(no_gateway)?;
    if !state.0.agent.read(|managers, _| managers.federation.interconnect().federator().is_some()).await? {
        return Err(Problem::malformed(
            "this domain has no description for partners to see yet: run `tombolo federator set` first",
        ));
    }
    Ok(())
}

fn no_gateway() -> Problem {
    Problem::malformed(
        "this node has no gateway for partners that use HTTP: set 'gateway' in config.toml, and restart the node",
    )
}

/// Creates the command that adds a planned partner. A partner that uses HTTP is identified by its certificate, whose
/// fingerprint follows its address.
pub(crate) fn planned(name: &str, id: &str, address: &str, secret: &str) -> Result<OperatorCommand, Problem> {
    if address.get(..8).is_some_and(|scheme| scheme.eq_ignore_ascii_case("https://")) {
        let (url, print) = address.split_once('#').unwrap_or((address, ""));
        let gateway: Address = parsed(url)?;
        let fingerprint = fingerprint(print).ok_or_else(|| {
            Problem::malformed(format!(
                "'{address}' doesn't include the certificate's SHA-256 fingerprint: expected \
                 https://host:port#FINGERPRINT"
            ))
        })?;
        parsed::<rear_proto::operator::FederatorId>(id)?;
        let address = format!("https://{}{}", gateway.authority, gateway.base);
        let web = HttpPartner::new(address, fingerprint, id.to_owned(), api_key(secret)?);
        return Ok(OperatorCommand::PlanHttp { name: name.to_owned(), domain: web.domain(), web });
    }
    let dial = PartnerContact { at: supernode(address)?, secret: secret_of(secret)?, message: String::new() };
    Ok(OperatorCommand::Plan { name: name.to_owned(), domain: parsed(id)?, dial })
}

/// Parses the SHA-256 fingerprint of a certificate, which may have colons, as `openssl` prints it.
fn fingerprint(text: &str) -> Option<[u8; 32]> {
    let digits = text.rsplit('=').next().unwrap_or(text);
    let digits: String = digits.chars().filter(|c| *c != ':' && !c.is_whitespace()).collect();
    hex::decode(digits).ok()?.try_into().ok()
}

/// Accepts another certificate of a partner that uses HTTP.
pub(crate) async fn set_certificate(
    state: State,
    Path(partner): Path<String>,
    Json(body): Json<CertificateBody>,
) -> Answer<Done> {
    let fingerprint = fingerprint(&body.fingerprint).ok_or_else(|| {
        let text = format!(
            "'{}' is not the SHA-256 fingerprint of a certificate: expected 64 hexadecimal digits",
            body.fingerprint
        );
        Problem::malformed(text)
    })?;
    done(&state, OperatorCommand::SetCertificate { partner, fingerprint }).await
}

/// Validates the API key that a partner expects in a header of each call.
fn api_key(text: &str) -> Result<String, Problem> {
    let is_printable = text.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ');
    if text.trim().is_empty() || !is_printable {
        return Err(Problem::malformed("the API key is empty, or has characters that an HTTP header can't contain"));
    }
    Ok(text.to_owned())
}

/// Creates the command that changes a partner's secret, or its API key if it uses HTTP.
pub(crate) async fn new_secret(state: &State, partner: String, secret: &str) -> Result<OperatorCommand, Problem> {
    Ok(if resolve::uses_http(state, &partner).await? {
        OperatorCommand::SetKey { partner, key: api_key(secret)? }
    } else {
        OperatorCommand::SetSecret { partner, secret: secret_of(secret)? }
    })
}

/// Changes the secret of a partner.
pub(crate) async fn set_secret(state: State, Path(name): Path<String>, Json(body): Json<SecretBody>) -> Answer<Done> {
    let command = new_secret(&state, name, &body.secret).await?;
    done(&state, command).await
}

/// Parses a domain's secret.
pub(crate) fn secret_of(text: &str) -> Result<[u8; 16], Problem> {
    let secret = hex::decode(text).ok().and_then(|bytes| <[u8; 16]>::try_from(bytes).ok());
    secret.ok_or_else(|| {
        Problem::malformed("the secret must have 32 hexadecimal digits: ask the other domain's operator for it")
    })
}

/// Parses the address of a supernode, with its id.
fn supernode(address: &str) -> Result<Party, Problem> {
    let at: federation::CatalogueAddress = address.parse().map_err(|_| {
        let like = "/ip4/192.0.2.1/udp/7401/quic-v1/p2p/12D3KooW…";
        Problem::malformed(format!("'{address}' is not the address of a supernode: expected one like {like}"))
    })?;
    Ok(Party { node: at.node, addresses: vec![at.address] })
}

/// Requests a partnership with a domain.
pub(crate) async fn request(state: State, Json(body): Json<RequestBody>) -> Answer<Done> {
    let RequestBody { name, federation_id, address, message } = body;
    if message.len() > limits::MAX_REQUEST_MESSAGE {
        return Err(Problem::malformed(format!(
            "the message exceeds the limit of {} bytes",
            limits::MAX_REQUEST_MESSAGE
        )));
    }
    done(&state, OperatorCommand::Request { name, domain: parsed(&federation_id)?, at: supernode(&address)?, message })
        .await
}

/// Lists the domains that have requested a partnership.
pub(crate) async fn requests(state: State) -> Answer<Vec<PartnershipRequest>> {
    let query = |managers: &Managers, now: Time| {
        let all = managers.federation.partner_requests().applications();
        all.map(|application| PartnershipRequest {
            domain: application.domain.name,
            key: application.domain.key,
            message: application.message,
            supernode: application.from,
            since_s: now.since(application.since).as_secs(),
            since: Some(application.since),
            state: if application.is_rejected { "Rejected".into() } else { "Waiting".into() },
        })
        .collect()
    };
    Ok(axum::Json(state.0.agent.read(query).await?))
}

pub(crate) async fn approve(state: State, Path(domain): Path<String>, Json(body): Json<ApproveBody>) -> Answer<Done> {
    done(&state, OperatorCommand::Approve { domain, name: body.name }).await
}

pub(crate) async fn reject(state: State, Path(domain): Path<String>) -> Answer<Done> {
    done(&state, OperatorCommand::Reject(domain)).await
}

/// Pings a partner, and returns its description.
pub(crate) async fn ping(state: State, Path(name): Path<String>) -> Answer<Pong> {
    let took = match ping_by_http(&state, &name).await? {
        Some(took) => took,
        None => match operate(&state, OperatorCommand::Ping(name.clone())).await? {
            CommandResult::Pong(took) => took,
            _ => return Err(unexpected_result()),
        },
    };
    let federator =
        resolve::relationship(&state, &name, |relationship| relationship.description().as_ref().map(Federator::from))
            .await?;
    Ok(axum::Json(Pong { round_trip_ms: took.0, federator }))
}

/// Pings a partner that uses HTTP, and returns its response time; `None` for any other partner.
async fn ping_by_http(state: &State, name: &str) -> Result<Option<Span>, Problem> {
    let Some(web) = resolve::relationship(state, name, |relationship| relationship.web().cloned()).await? else {
        return Ok(None);
    };
    let start = state.0.agent.read(|_, now| now).await?;
    let gateway = state.0.gateway.as_ref().ok_or_else(no_gateway)?;
    let pinging = async { GatewayClient::new(name, &web, &gateway.identity)?.ping().await };
    pinging.await.map_err(|failure| {
        // It ends with a command, for which a refusal has no space after the path.
        let other = match &failure {
            Failure::Lost(error) => error.downcast_ref::<OtherCertificate>().map(ToString::to_string),
            Failure::Refused { .. } => None,
        };
        Refusal::new(Code::Unavailable, other.unwrap_or_else(|| failure.to_string()))
    })?;
    Ok(Some(state.0.agent.read(move |_, now| now.since(start)).await?))
}

/// Lists the domains that partners have introduced.
pub(crate) async fn known(state: State) -> Answer<Vec<IntroducedDomain>> {
    let query = |managers: &Managers, _: Time| {
        let all = managers.federation.introduced_domains().into_iter();
        all.map(|introduction| IntroducedDomain {
            address: introduction.at.addresses.first().map(|address| format!("{address}/p2p/{}", introduction.at.node)),
            domain: introduction.domain.name,
            federation_id: introduction.domain.key,
            via: introduction.via,
        })
        .collect()
    };
    Ok(axum::Json(state.0.agent.read(query).await?))
}

pub(crate) async fn register_with(state: State, Path(name): Path<String>) -> Answer<Done> {
    check_connection(&state, &name).await?;
    done(&state, OperatorCommand::Register(name)).await
}

pub(crate) async fn deregister_from(state: State, Path(name): Path<String>) -> Answer<Done> {
    done(&state, OperatorCommand::Deregister(name)).await
}

/// Lists the obstacles to leaving a partner.
pub(crate) async fn leave_plan(state: State, Path(name): Path<String>) -> Answer<Vec<schema::Obstacle>> {
    let CommandResult::Plan(steps) = operate(&state, OperatorCommand::ListBlockers(name)).await? else {
        return Err(unexpected_result());
    };
    Ok(axum::Json(steps.iter().map(step).collect()))
}

fn step(obstacle: &Obstacle) -> schema::Obstacle {
    schema::Obstacle { what: obstacle.to_string(), command: obstacle.remedy() }
}
