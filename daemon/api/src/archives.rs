//! `/v1/archives`: removes contracts from the ledger, after `tombolo archive` has stored them in a file.

use daemon_http::body::Json;
use rear_proto::{Code, Refusal};

use super::{
    State,
    answer::Answer,
    schema::{ArchiveBody, Deal},
};

pub(crate) async fn add(state: State, Json(body): Json<ArchiveBody>) -> Answer<Deal> {
    let malformed = |_| Refusal::new(Code::Malformed, "the manifest must consist of hexadecimal digits");
    state.0.agent.remove_archived(hex::decode(body.manifest).map_err(malformed)?).await?;
    Ok(axum::Json(Deal::Released { released: true }))
}
