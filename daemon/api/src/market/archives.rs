//! `/v1/archives`: removes contracts from the ledger, after `tombolo archive` has stored them in a file.

use daemon_http::body::Json;
use rear_proto::{Code, Refusal};

use crate::{
    State,
    answer::Answer,
    schema::{ArchiveBody, Deal},
};

pub(crate) async fn add(state: State, Json(body): Json<ArchiveBody>) -> Answer<Deal> {
    let malformed = |_| Refusal::new(Code::Malformed, "the manifest must consist of hexadecimal digits");
    let manifest = hex::decode(body.manifest).map_err(malformed)?;
    state.0.agent.call(move |agent, now, ticket| agent.remove_archived(now, ticket, &manifest)).await?;
    Ok(axum::Json(Deal::Released { released: true, evicted: Vec::new() }))
}
