//! The tables of this node, its domain's members, its peers, its tokens and its users.

use std::fmt::Display;

use client::routes;
use daemon::api::schema::{Member, Peer, Status, Token, User};
use kernel::{NodeId, Quantity};

use super::{
    NOTHING, Table,
    empty::{EmptyTable, EntriesAt},
    lab,
};
use crate::{
    cells::{Cell, ago, connected_count, duration, federation_names, short_node_id, short_size, size},
    cli::output::{gpus, guests, pools},
    terminal::Narrowing::{Cut, Hide},
};

pub(crate) const STATUS: Table<Status> = Table {
    route: Some(|| routes::status().with_query("lab", true).into()),
    columns: &[
        ("NAME", |status| status.name.cell()),
        ("NODE", |status| status.id.cell()),
        ("ROLE", |status| status.role.cell()),
        ("DOMAIN", |status| status.domain.name.cell()),
        ("MEMBERS", |status| status.members.cell()),
        ("SUPERNODES UP", |status| connected_count(status.supernodes.iter().map(|node| node.connected))),
        ("PARTNERS", |status| status.partners.cell()),
        ("FEDERATIONS", |status| federation_names(&status.federations)),
        ("CONTRACTS", |status| status.contracts.cell()),
        ("INTENTS", |status| status.intents.cell()),
        ("STARTS", |status| status.starts.cell()),
        ("VERSION", |status| status.version.cell()),
    ],
    warning: |status| status.warning.as_deref(),
    note: |status| {
        let size = if status.kept_bytes > 0 { format!("{} of ", size(status.kept_bytes)) } else { String::new() };
        let kept =
            (status.kept > 0).then(|| format!("storing {size}data from stopped workloads: see `tombolo ps --disk`"));
        let lending = status.lending.iter().flat_map(guests::summary);
        let own_gpus = status.gpus.iter().enumerate().map(gpus::own);
        let pools = status.pools.iter().flat_map(pools::summary);
        let at_lab = status.lab.iter().flat_map(lab::summary);
        let lines = own_gpus.chain(pools).chain(lending).chain(kept).chain(jobs(status)).chain(at_lab);
        lines.reduce(|above, line| format!("{above}\n{line}"))
    },
    ..Table::PLAIN
};

pub(crate) const PEERS: Table<Peer> = Table {
    route: Some(|| routes::peers().into()),
    empty: EmptyTable { text: "no other nodes have been found", ..NOTHING },
    columns: &[
        ("NAME", |peer| name_or_id(peer.name.as_deref(), peer.node)),
        ("NODE", |peer| peer.node.cell()),
        ("ROLE", |peer| peer.role.cell()),
        ("DOMAIN", |peer| peer.domain.cell()),
        ("REALM", |peer| peer.realm.cell()),
        ("CONNECTED", |peer| peer.connected.cell()),
        ("PATH", |peer| match &peer.through {
            Some(relay) => format!("through {}", relay.cell()),
            None => peer.connection.as_ref().map(|connection| connection.path().to_string()).cell(),
        }),
        ("HEARD", |peer| ago(peer.last_heard_s)),
        ("ADDRESSES", |peer| peer.addresses.cell()),
    ],
    narrowings: &[Hide("ADDRESSES"), Hide("NODE"), Hide("REALM"), Cut("NAME", 16)],
    note: |peer| Some(peer.other_version.as_ref()?.sentence(&name_or_id(peer.name.as_deref(), peer.node)).cell()),
    ..Table::PLAIN
};

pub(crate) const MEMBERS: Table<Member> = Table {
    route: Some(|| routes::members().into()),
    empty: EmptyTable { text: "no other members have been found", ..NOTHING },
    columns: &[
        ("NAME", |member| name_or_id(member.name.as_deref(), member.node)),
        ("NODE", |member| member.node.cell()),
        ("USER", |member| member.user.map(|user| user.to_string()).cell()),
        ("ROLE", |member| member.role.cell()),
        ("CONNECTED", |member| if member.revoked { "removed".to_owned() } else { member.connected.cell() }),
        ("CERTIFICATE ENDS IN", |member| duration(member.expires_in_s)),
        ("REMOVED", |member| member.revoked.cell()),
        ("THIS NODE", |member| member.is_self.cell()),
    ],
    optional: &["USER"],
    narrowings: &[Hide("NODE"), Hide("REMOVED"), Cut("NAME", 16)],
    ..Table::PLAIN
};

pub(crate) const TOKENS: Table<Token> = Table {
    route: Some(|| routes::tokens().into()),
    empty: EmptyTable {
        text: "there are no tokens besides api.token",
        remedy: Some("tombolo token create NAME --scope read"),
        kept: EntriesAt::Everywhere,
    },
    columns: &[
        ("TOKEN", |token| token.name.cell()),
        ("USER", |token| token.user.map(|user| user.to_string()).cell()),
        ("SCOPE", |token| token.scope.to_string()),
        ("EXPIRES IN", |token| duration(token.expires_in_s)),
    ],
    optional: &["USER"],
    ..Table::PLAIN
};

/// Lists the unfinished jobs, since a job outlives a command that was killed.
fn jobs(status: &Status) -> Vec<String> {
    let listed = status.jobs.iter().map(|job| {
        let problem = job.problem.as_ref().map(|problem| format!(": {}", client::names::in_text(&problem.cell())));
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
    client::names::of(&node.to_string()).or_else(|| name.map(Cell::cell)).unwrap_or_else(|| short_node_id(&node))
}

pub(crate) const USERS: Table<User> = Table {
    route: Some(|| routes::users().into()),
    empty: EmptyTable {
        text: "there are no users",
        remedy: Some("tombolo token create NAME --user NAME --scope operate"),
        ..NOTHING
    },
    columns: &[
        ("USER", |user| user.name.to_string()),
        ("TOKENS", |user| user.tokens.to_string()),
        ("INTENTS", |user| user.intents.to_string()),
        ("CPU", |user| used_of(user.used.0.cpu, user.limit.cpu)),
        ("MEMORY", |user| used_of(short_size(user.used.0.memory.to_units()), user.limit.memory)),
        ("GPU", |user| used_of(user.used.0.gpu, user.limit.gpu)),
        ("STORAGE", |user| used_of(short_size(user.used.0.storage.to_units()), user.limit.storage)),
        ("KEPT", |user| (user.jobs > 0).then_some(user.jobs).cell()),
        ("UNFETCHED", |user| (!user.results.is_zero()).then(|| short_size(user.results.to_units())).cell()),
    ],
    optional: &["KEPT", "UNFETCHED"],
    narrowings: &[Hide("TOKENS"), Hide("INTENTS")],
    ..Table::PLAIN
};

fn used_of(used: impl Display, limit: Option<Quantity>) -> String {
    limit.map_or_else(|| used.to_string(), |limit| format!("{used} of {limit}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sum_of_decimal_and_binary_sizes_is_rounded() {
        let user = json!({
            "name": "ana", "tokens": 0, "intents": 2, "used": { "cpu": "2", "memory": "1134217728" },
            "limit": { "memory": "8Gi" }, "jobs": 3, "results": "20Mi",
        });
        let lines = USERS.lines(&[serde_json::from_value(user).unwrap()], usize::MAX);
        let cells: Vec<_> = lines[1].split_whitespace().collect();
        assert_eq!(cells.join(" "), "ana 0 2 2 1.1Gi of 8Gi 0 0 3 20Mi");
    }
}
