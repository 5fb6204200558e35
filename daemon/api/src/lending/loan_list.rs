//! `GET /v1/loans`: what this domain lends and borrows.

use std::time::Duration;

use agent::Managers;
use daemon_http::problem::Problem;
use daemon_views::{
    loans,
    page::{Page, small},
};
use kernel::Time;
use rear_proto::membership::Role;

use crate::{State, schema::LoanStatus, submission::survey, supernode};

/// How long the list waits for the current offers of providers.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn list(state: State) -> Result<Page<Vec<LoanStatus>>, Problem> {
    if state.0.agent.read(may_borrow).await? {
        // Only a provider's offers say that it has paused. Without an answer, the known ones will do.
        let _ = tokio::time::timeout(SURVEY_TIMEOUT, survey::ask(&state)).await;
    }
    if let Some(report) = supernode::report(&state).await {
        return Ok(Page::of(&report.loans));
    }
    Ok(state.0.reader.table("loans", |managers, now| small(loans::table(managers, now))).await?)
}

fn may_borrow(managers: &Managers, now: Time) -> bool {
    let federation = &managers.federation;
    if federation.own_domain().role() == Role::Supernode {
        federation.interconnect().relationships().any(|(_, relationship)| relationship.offered().next().is_some())
    } else {
        federation.partners(now).next().is_some()
    }
}
