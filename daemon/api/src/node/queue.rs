//! `GET /v1/queue`: everybody's running and waiting work at the lab's node, or at this node if it has no lab.

use agent::Managers;
use axum::Extension;
use daemon_http::body::UrlQuery;
use daemon_views::queue;
use kernel::Time;

use crate::{
    State,
    answer::Answer,
    callers::caller::Caller,
    lab::figures,
    schema::{HereQuery, QueueEntry, routes::CALLS},
};

pub(crate) async fn list(
    state: State,
    Extension(caller): Extension<Caller>,
    UrlQuery(query): UrlQuery<HereQuery>,
) -> Answer<Vec<QueueEntry>> {
    let Caller { user, member, .. } = caller;
    let at_lab: Option<Vec<QueueEntry>> = figures::list(&state, CALLS.queue.path, query.here).await?;
    let read = move |managers: &Managers, now: Time| {
        let mut entries = queue::submitted(managers, now, user);
        match at_lab {
            Some(at_lab) => {
                // The positions of these entries aren't those in the lab's queue.
                for entry in &mut entries {
                    entry.position = None;
                    entry.managed_by = Some(managers.federation.own_domain().display_name());
                }
                entries.extend(at_lab);
            }
            None => entries.extend(queue::sold(managers, now, user, member)),
        }
        entries
    };
    let mut entries = state.0.agent.read(read).await?;
    entries.sort_by_key(rank);
    Ok(axum::Json(entries))
}

/// Puts the work that holds machines first, then the queue in its order, and then what waits for anything else.
fn rank(entry: &QueueEntry) -> (bool, u32, Time) {
    (entry.is_waiting(), entry.position.map_or(u32::MAX, |position| position.number), entry.since)
}
