//! `/v1/pools`: founds a pool, and invites its members. Lending to a pool is a loan.

use daemon_http::{
    body::{Json, Path},
    problem::Problem,
};
use daemon_views::{
    page::{Page, small},
    pools,
};
use federation::commands::OperatorCommand;
use rear_proto::limits;

use crate::{
    State,
    answer::{Answer, operate},
    partners::invitations,
    schema::{Pool, PoolBody, PoolInvitation, PoolInvitationBody, Reconnection},
    supernode,
};

pub(crate) async fn list(state: State) -> Result<Page<Vec<Pool>>, Problem> {
    if let Some(report) = supernode::report(&state).await {
        return Ok(Page::of(&report.pools));
    }
    Ok(state.0.reader.table("pools", |managers, now| small(pools::table(managers, now))).await?)
}

pub(crate) async fn found(state: State, Json(PoolBody { name }): Json<PoolBody>) -> Answer<Pool> {
    operate(&state, OperatorCommand::FoundPool(name.clone())).await?;
    Ok(axum::Json(find(&state, name).await?))
}

pub(crate) async fn invite(
    state: State,
    Path(pool): Path<String>,
    Json(body): Json<PoolInvitationBody>,
) -> Answer<PoolInvitation> {
    limits::partner_name(&body.to)?;
    let before = find(&state, pool.clone()).await?;
    let ttl = body.ttl();
    if body.replace {
        operate(&state, OperatorCommand::ReplaceInPool { pool: before.id, name: body.to.clone() }).await?;
    }
    let token =
        invitations::issue(&state, OperatorCommand::InviteToPool { pool: before.id, name: body.to.clone(), ttl })
            .await?;
    let was_invited = before.invited.contains(&body.to);
    let reconnection = invitations::reconnection(&state, body.to, ttl).await?;
    let is_partner = reconnection.is_some();
    let reconnection = reconnection.filter(|_| token.is_none());
    let addresses =
        token.as_ref().or(reconnection.as_ref().map(|(token, _)| token)).map(|token| &token.inviter.addresses);
    Ok(axum::Json(PoolInvitation {
        pool: find(&state, pool).await?,
        warning: addresses.and_then(|addresses| invitations::partner_warning(addresses)),
        token: token.map(|token| token.to_string()),
        reconnection: reconnection.map(|(token, connected)| Reconnection { token: token.to_string(), connected }),
        was_invited,
        is_partner,
    }))
}

pub(crate) async fn uninvite(state: State, Path((pool, name)): Path<(String, String)>) -> Answer<Pool> {
    let id = find(&state, pool.clone()).await?.id;
    operate(&state, OperatorCommand::UninviteFromPool { pool: id, name }).await?;
    Ok(axum::Json(find(&state, pool).await?))
}

async fn find(state: &State, name: String) -> Result<Pool, Problem> {
    let read = move |managers: &agent::Managers, now| {
        managers.federation.find_pool(&name).map(|view| pools::one(managers, now, view))
    };
    Ok(state.0.agent.read(read).await??)
}
