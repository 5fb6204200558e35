//! The call that reports usage.

use daemon_http::{body::UrlQuery, problem::Problem};
use daemon_views::accounting::Report;

use crate::{
    State,
    answer::Answer,
    schema::{UsageQuery, UsageSum},
};

pub(crate) async fn report(state: State, UrlQuery(query): UrlQuery<UsageQuery>) -> Answer<Vec<UsageSum>> {
    let report = Report::new(query, state.user()).map_err(Problem::malformed)?;
    Ok(axum::Json(state.0.agent.read(move |managers, now| report.rows(managers, now)).await?))
}
