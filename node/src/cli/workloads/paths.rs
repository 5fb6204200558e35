//! What commands say about the paths between an intent's services.

use std::time::Duration;

use client::{Client, wait};
use daemon::api::schema::{ServicePath, ServiceRoute};
use kernel::IntentId;
use system::clock::Stopwatch;

use super::services;
use crate::{cells::Cell as _, terminal};

/// How long `submit` waits for a path that avoids this machine. Providers search for three seconds.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(4);
/// The most pairs of services that one line names.
const MAX_PAIRS: usize = 4;

/// Returns a line for each way that traffic takes between services on different machines.
pub(super) fn describe(paths: &[ServicePath]) -> Vec<String> {
    let routes = [
        (ServiceRoute::Direct, "goes directly from provider to provider"),
        (ServiceRoute::Supernodes, "goes through the providers' supernodes"),
        (ServiceRoute::ThisNode, "goes through this machine, and stops while it is offline"),
    ];
    let mut lines = Vec::new();
    for (route, way) in routes {
        if let Some(pairs) = pairs(paths, &route) {
            lines.push(format!("traffic between {pairs} {way}"));
        }
    }
    lines
}

/// Says so if the running services of an intent can only reach each other through this machine.
pub(super) async fn note_dependence(client: &Client, id: IntentId) {
    let watch = Stopwatch::start();
    let settled = wait::until(async || {
        let pairs = pairs(&services::of(client, id).await.paths, &ServiceRoute::ThisNode);
        Ok((pairs.is_none() || watch.elapsed() >= SEARCH_TIMEOUT).then_some(pairs))
    });
    if let Ok(Some(pairs)) = settled.await {
        terminal::eprint_line(&format!(
            "note: the application depends on this machine: traffic between {pairs} goes through it, because their \
                 providers aren't partners or can't reach each other; `--where LAB` keeps all \
                 services at one lab"
        ));
    }
}

/// Names the pairs of services whose traffic takes a route; `None` if there are none.
fn pairs(paths: &[ServicePath], route: &ServiceRoute) -> Option<String> {
    let mut pairs = Vec::new();
    for ServicePath { from, to, .. } in paths.iter().filter(|path| path.route == *route) {
        let pair = if from == to {
            format!("the replicas of {}", from.cell())
        } else {
            format!("{} and {}", from.min(to).cell(), from.max(to).cell())
        };
        if !pairs.contains(&pair) {
            pairs.push(pair);
        }
    }

    if pairs.len() > MAX_PAIRS {
        let others = pairs.split_off(MAX_PAIRS - 1).len();
        pairs.push(format!("{others} other pairs"));
    }
    if pairs.is_empty() { None } else { Some(pairs.join(", between ")) }
}
