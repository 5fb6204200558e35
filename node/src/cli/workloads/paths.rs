//! What commands say about the paths between an intent's services.

use std::time::Duration;

use daemon::api::schema::{ServicePath, ServiceRoute};
use kernel::IntentId;

use super::services;
use crate::cli::{cells::Cell as _, client::Client, terminal};

/// How often, and after which pause, `submit` looks again for a path that avoids this machine. Providers search for three
/// seconds.
const LOOKS: u32 = 20;
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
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
    let mut looks = 0;
    while let Some(pairs) = pairs(&services::of(client, id).await.paths, &ServiceRoute::ThisNode) {
        looks += 1;
        if looks == LOOKS {
            return terminal::eprint_line(&format!(
                "note: the application depends on this machine: traffic between {pairs} goes through it, because their \
                 providers aren't partners or can't reach each other; `--where LAB` keeps all \
                 services at one lab"
            ));
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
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
