//! The tables of this node, its domain's members, its peers and its tokens.

use daemon::api::schema::{Member, Peer, Status, Token};
use kernel::NodeId;

use super::{
    NOTHING, Table,
    empty::{EmptyTable, EntriesAt},
};
use crate::{
    cells::{Cell, ago, connected_count, duration, federation_names, short_node_id, size},
    cli::output::{gpus, guests},
    terminal::Narrowing::{Cut, Hide},
};

pub(crate) const STATUS: Table<Status> = Table {
    path: "/v1/status",
    columns: &[
        ("NAME", |it| it.name.cell()),
        ("NODE", |it| it.id.cell()),
        ("ROLE", |it| it.role.cell()),
        ("DOMAIN", |it| it.domain.name.cell()),
        ("MEMBERS", |it| it.members.cell()),
        ("SUPERNODES UP", |it| connected_count(it.supernodes.iter().map(|node| node.connected))),
        ("PARTNERS", |it| it.partners.cell()),
        ("FEDERATIONS", |it| federation_names(&it.federations)),
        ("CONTRACTS", |it| it.contracts.cell()),
        ("INTENTS", |it| it.intents.cell()),
        ("STARTS", |it| it.starts.cell()),
        ("VERSION", |it| it.version.cell()),
    ],
    warning: |it| it.warning.as_deref(),
    note: |it| {
        let size = if it.kept_bytes > 0 { format!("{} of ", size(it.kept_bytes)) } else { String::new() };
        let kept = (it.kept > 0).then(|| format!("storing {size}data from stopped workloads: see `tombolo ps --disk`"));
        let lending = it.lending.iter().flat_map(guests::summary);
        let lines = it.gpus.iter().enumerate().map(gpus::own).chain(lending).chain(kept).chain(jobs(it));
        lines.reduce(|above, line| format!("{above}\n{line}"))
    },
    ..Table::PLAIN
};

pub(crate) const PEERS: Table<Peer> = Table {
    path: "/v1/peers",
    empty: EmptyTable { text: "no other nodes have been found", ..NOTHING },
    columns: &[
        ("NAME", |it| name_or_id(it.name.as_deref(), it.node)),
        ("NODE", |it| it.node.cell()),
        ("ROLE", |it| it.role.cell()),
        ("DOMAIN", |it| it.domain.cell()),
        ("REALM", |it| it.realm.cell()),
        ("CONNECTED", |it| it.connected.cell()),
        ("PATH", |it| match &it.through {
            Some(relay) => format!("through {}", relay.cell()),
            None => it.connection.as_ref().map(|connection| connection.path().to_string()).cell(),
        }),
        ("HEARD", |it| ago(it.last_heard_s)),
        ("ADDRESSES", |it| it.addresses.cell()),
    ],
    narrowings: &[Hide("ADDRESSES"), Hide("NODE"), Hide("REALM"), Cut("NAME", 16)],
    ..Table::PLAIN
};

pub(crate) const MEMBERS: Table<Member> = Table {
    path: "/v1/domain/members",
    empty: EmptyTable { text: "no other members have been found", ..NOTHING },
    columns: &[
        ("NAME", |it| name_or_id(it.name.as_deref(), it.node)),
        ("NODE", |it| it.node.cell()),
        ("USER", |it| it.user.map(|user| user.to_string()).cell()),
        ("ROLE", |it| it.role.cell()),
        ("CONNECTED", |it| if it.revoked { "removed".to_owned() } else { it.connected.cell() }),
        ("CERTIFICATE ENDS IN", |it| duration(it.expires_in_s)),
        ("REMOVED", |it| it.revoked.cell()),
        ("THIS NODE", |it| it.is_self.cell()),
    ],
    optional: &["USER"],
    narrowings: &[Hide("NODE"), Hide("REMOVED"), Cut("NAME", 16)],
    ..Table::PLAIN
};

pub(crate) const TOKENS: Table<Token> = Table {
    path: "/v1/tokens",
    empty: EmptyTable {
        text: "there are no tokens besides api.token",
        remedy: Some("tombolo token create NAME --scope read"),
        kept: EntriesAt::Everywhere,
    },
    columns: &[
        ("TOKEN", |it| it.name.cell()),
        ("USER", |it| it.user.map(|user| user.to_string()).cell()),
        ("SCOPE", |it| it.scope.to_string()),
        ("EXPIRES IN", |it| duration(it.expires_in_s)),
    ],
    optional: &["USER"],
    ..Table::PLAIN
};

/// Lists the unfinished jobs, since a job outlives a command that was killed.
fn jobs(status: &Status) -> Vec<String> {
    let listed = status.jobs.iter().map(|job| {
        let problem = job.problem.as_ref().map(|problem| format!(": {}", crate::names::in_text(&problem.cell())));
        format!("job {} hasn't finished (state: {}){}", job.name.cell(), job.state.cell(), problem.unwrap_or_default())
    });
    let more = status.unfinished_jobs.saturating_sub(status.jobs.len());
    let more = (more > 0).then(|| format!("and {more} more: see `tombolo job list`"));
    let name = if let [only] = &*status.jobs { only.name.cell() } else { "NAME".to_owned() };
    let hint =
        format!("jobs keep running in the background: use `tombolo job attach {name}` or `tombolo job stop {name}`");
    listed.chain(more).chain((!status.jobs.is_empty()).then_some(hint)).collect()
}

/// Returns a text by which commands find a node, since a narrow table has no column of ids.
fn name_or_id(name: Option<&str>, node: NodeId) -> String {
    crate::names::of(&node.to_string()).or_else(|| name.map(Cell::cell)).unwrap_or_else(|| short_node_id(&node))
}
