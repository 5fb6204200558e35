//! How a member shows what only its supernode knows, and where it sends its user for what only a supernode may do.

use std::time::Duration;

use agent::Managers;
use daemon_views::report::Report;
use rear_proto::membership::Role;

use crate::State;

/// How long a member waits for the report. Users call `status` and the lists when something hangs.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the report of this node's supernode. Returns `None` at a supernode, and if none gives a report.
pub(crate) async fn report(state: &State) -> Option<Report> {
    let library = state.0.library.as_ref()?;
    let can_ask = |managers: &Managers, _| {
        !is_supernode(managers)
            && managers.federation.members().any(|member| member.role == Role::Supernode && member.connected)
    };
    if !state.0.agent.read(can_ask).await.ok()? {
        return None;
    }
    tokio::time::timeout(REPORT_TIMEOUT, library.report()).await.ok()?.ok()
}

pub(crate) fn is_supernode(managers: &Managers) -> bool {
    managers.federation.own_domain().role() == Role::Supernode
}

/// Returns words such as "on gpu01, your domain's supernode".
pub(crate) fn place(managers: &Managers) -> String {
    let mut members = managers.federation.members();
    match members.find(|member| member.role == Role::Supernode && !member.revoked) {
        Some(member) => format!("on {}, your domain's supernode", member.name.unwrap_or_else(|| member.node.short())),
        None => "on a supernode of your domain".to_owned(),
    }
}
