//! The lines about a pool in `status` and `pool`.

use daemon::api::schema::{LabState, Pool};
use kernel::Span;
use system::clock;

use crate::cells::{Cell as _, ago, listed};

/// How long a lab's departure is news. The pool relays for a former member for just as long.
const RECENT: Span = Span::secs(7 * 86_400);

/// Names a pool's labs, and gives its news.
pub(crate) fn summary(pool: &Pool) -> Vec<String> {
    let mut labs = Vec::new();
    for lab in pool.labs.iter().filter(|lab| lab.state != LabState::Invited) {
        labs.push(match (&lab.state, lab.is_own) {
            (LabState::Online, true) => format!("{} (yours)", lab.name),
            (LabState::Online, false) => lab.name.clone(),
            (state, _) => format!("{} ({state})", lab.name),
        });
    }
    let mut lines = vec![format!("pool {}: {}", pool.name.cell(), listed(&labs))];
    lines.extend(news(pool));
    lines
}

/// Says which labs have recently left a pool, and which the others are voting to remove.
pub(crate) fn news(pool: &Pool) -> Vec<String> {
    let name = pool.name.cell();
    let mut lines = Vec::new();
    for lab in &pool.former_labs {
        let since = clock::wall().since(lab.left_at);
        if since < RECENT {
            lines.push(format!("{} left pool {name} {}", lab.name.cell(), ago(since.as_secs())));
        }
    }
    for removal in &pool.removals {
        let lab = removal.lab.cell();
        let next = if removal.can_vote {
            format!("to agree, run `tombolo pool remove {lab}`")
        } else {
            format!("waiting for {}", listed(&removal.waits_for))
        };
        lines.push(format!("pool {name} is voting on whether to remove {lab}: {next}"));
    }
    lines
}
