//! The text shown instead of an empty table: which command adds an entry, or which node has the entries.

use client::{Client, names, routes};
use daemon::api::schema::{NodeRole, Status};
use kernel::NodeId;

use crate::{cells::Cell, cli::Global};

/// Describes a table for the case that it has no entries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EmptyTable {
    /// A sentence that there are no entries.
    pub(crate) text: &'static str,
    /// The command that adds an entry, if there is one.
    pub(crate) remedy: Option<&'static str>,
    /// The nodes that have this table's entries.
    pub(crate) kept: EntriesAt,
}

/// The nodes that have the entries of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EntriesAt {
    /// Every node.
    Everywhere,
    /// Every node has entries, but only a supernode can add one: the text says it of the domain.
    AddedBySupernodes(&'static str),
    /// Only supernodes: the table is always empty at a plain node, even if its domain has entries.
    SupernodesOnly,
}

impl EmptyTable {
    /// Returns the text for an empty table, with the next step for this node's user.
    pub(crate) async fn message(&self, global: &Global, client: &Client) -> anyhow::Result<String> {
        if self.kept != EntriesAt::Everywhere {
            let status: Vec<Status> = client.read(routes::status()).await?;
            if let Some(text) = status.first().and_then(|status| self.supernode_hint(status)) {
                return Ok(text);
            }
        }
        Ok(match self.remedy {
            Some(command) => format!("{}: try `{}`", self.text, global.command(command)),
            None => self.text.to_owned(),
        })
    }

    /// Returns a text that names the supernodes to ask, unless this node is one.
    fn supernode_hint(&self, status: &Status) -> Option<String> {
        if matches!(status.role, None | Some(NodeRole::Supernode)) {
            return None;
        }
        let domain = status.domain.name.as_deref().unwrap_or_default().cell();
        let what = match self.kept {
            EntriesAt::Everywhere => return None,
            EntriesAt::AddedBySupernodes(why) => format!("domain {domain} {why}"),
            EntriesAt::SupernodesOnly => {
                format!("this node isn't a supernode of domain {domain}, and only supernodes have this list")
            }
        };
        let nodes: Vec<_> = status.supernodes.iter().map(|supernode| name_or_id(supernode.node)).collect();
        Some(if nodes.is_empty() {
            format!("{what}; this node doesn't know any of the domain's supernodes")
        } else if is_cut_off(status) {
            format!("this list is kept by {}, which isn't connected: run `tombolo doctor`", nodes.join(" and "))
        } else {
            format!("{what}: run this command on {} (`tombolo peers` shows its address)", nodes.join(" or "))
        })
    }
}

/// Returns whether a node is a member whose supernodes are all out of reach.
pub(crate) fn is_cut_off(status: &Status) -> bool {
    let are_all_lost = status.supernodes.iter().all(|supernode| !supernode.connected);
    status.role != Some(NodeRole::Supernode) && !status.supernodes.is_empty() && are_all_lost
}

fn name_or_id(node: NodeId) -> String {
    let id = node.to_string();
    names::of(&id).unwrap_or(id)
}

#[cfg(test)]
mod tests {
    use kernel::DomainKey;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_plain_node_names_the_supernode_that_has_the_list() {
        let supernode = NodeId([7; 32]);
        let status = |role: &str| -> Status {
            let status = json!({
                "id": NodeId([8; 32]), "role": role, "domain": { "name": "alpha", "key": DomainKey([9; 32]) }, "issuer": false,
                "members": 2, "supernodes": [{ "node": supernode, "connected": true }], "partners": 0, "catalogued": 0,
                "contracts": 0, "intents": 0, "starts": 1, "version": "0.1.0", "refusedRequests": 0, "warnings": [], "federations": [],
                "pools": [], "states": {}, "unfinishedJobs": 0, "jobs": [], "kept": 0, "keptBytes": 0, "gpus": [],
            });
            serde_json::from_value(status).unwrap()
        };
        let table = |kept| EmptyTable { text: "there are none", remedy: None, kept };
        let text = format!(
            "this node isn't a supernode of domain alpha, and only supernodes have this list: run this command on \
             {supernode} (`tombolo peers` shows its address)"
        );
        assert_eq!(table(EntriesAt::SupernodesOnly).supernode_hint(&status("node")), Some(text));
        let invited = table(EntriesAt::AddedBySupernodes("has none")).supernode_hint(&status("node"));
        assert!(invited.unwrap().starts_with("domain alpha has none: run this command"));
        assert_eq!(table(EntriesAt::SupernodesOnly).supernode_hint(&status("supernode")), None);
        assert_eq!(table(EntriesAt::Everywhere).supernode_hint(&status("node")), None);
    }
}
