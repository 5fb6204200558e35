//! Accepts the tokens of other nodes: an invitation to borrow or to join a pool, or a new membership in this node's domain.

use agent::Managers;
use daemon_http::{
    body::{Json, parsed},
    problem::Problem,
};
use federation::{TokenKind, commands::OperatorCommand};
use kernel::Time;
use rear_proto::{limits, partner::PartnerToken};

use crate::{
    State,
    answer::{Answer, done, operate, unexpected_result},
    partners::{self, invitations},
    schema::{BorrowBody, Done, InvitationReply, RejoinBody, TokenAccepted},
};

/// Accepts a token. For an invitation, also registers all zones that its domain shares, including later ones.
pub(crate) async fn accept(state: State, Json(body): Json<BorrowBody>) -> Answer<TokenAccepted> {
    let (token, name) = read(&state, body).await?;
    let copy = token.clone();
    let kind = state.0.agent.read(move |managers, _| managers.federation.token_kind(&copy)).await?;
    let copy = token.clone();
    let axum::Json(partner) = partners::accept_token(&state, token, name).await?;
    let pool = state.0.agent.read(move |managers, _| managers.federation.pool_of_token(&copy)).await?;
    // Members of a pool register each other's zones anyway.
    if kind == TokenKind::Invitation && pool.is_none() {
        operate(&state, OperatorCommand::Borrow(partner.name.clone())).await?;
    }
    Ok(axum::Json(TokenAccepted { partner, token_kind: Some(kind.into()), pool }))
}

/// Creates the reply to a token whose domain can't be reached.
pub(crate) async fn reply(state: State, Json(body): Json<BorrowBody>) -> Answer<InvitationReply> {
    let (token, to) = read(&state, body).await?;
    let reply = invitations::issue(&state, OperatorCommand::Reply(Box::new(token), to.clone())).await?;
    let reply = reply.ok_or_else(unexpected_result)?;
    if reply.inviter.addresses.is_empty() {
        return Err(Problem::malformed(
            "this node has no address that other nodes can reach: check `listen` and `external-addresses` in \
             config.toml",
        ));
    }
    Ok(axum::Json(InvitationReply { token: reply.to_string(), to }))
}

/// Gets a new certificate for this node.
pub(crate) async fn rejoin(state: State, Json(body): Json<RejoinBody>) -> Answer<Done> {
    done(&state, OperatorCommand::Rejoin(Box::new(parsed(&body.token)?))).await
}

/// Returns the token in a request, and the local name for its domain.
async fn read(state: &State, body: BorrowBody) -> Result<(PartnerToken, String), Problem> {
    let token: PartnerToken = parsed(&body.token)?;
    body.name.as_deref().map(limits::partner_name).transpose()?;
    let provider = token.domain.clone();
    let propose = move |managers: &Managers, now: Time| {
        let own = managers.federation.status(now).map(|status| status.domain.name);
        let partners: Vec<_> = managers.federation.partners(now).collect();
        let known = partners.iter().find(|partner| partner.domain.key == provider.key);
        let is_taken = |name: &str| own.as_deref() == Some(name) || partners.iter().any(|partner| partner.name == name);
        known.map_or_else(|| invitations::partner_name(&provider, is_taken), |partner| partner.name.clone())
    };
    let name = match body.name {
        Some(name) => name,
        None => state.0.agent.read(propose).await?,
    };
    Ok((token, name))
}
