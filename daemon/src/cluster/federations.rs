//! Federations as objects of the cluster, so that its users can read them with `kubectl`.

use std::time::Duration;

use agent::Managers;
use daemon_schema::Federation;
use daemon_views::federations::table_or_one;
use kernel::{Digest, DomainKey, Time};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::Seller;

/// How often to compare the objects with the node's federations.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Label with the start of the domain's key: all supernodes of a domain have the same federations.
const DOMAIN: &str = "tombolo.io/domain";

impl Seller {
    /// Keeps the objects up to date for ever.
    pub(super) async fn copy_federations(&self) {
        let query = |managers: &Managers, now: Time| {
            let domain = managers.federation.status(now)?.domain.key;
            managers.federation.governance().map(|_| (domain, table_or_one(managers, now, None)))
        };
        let (rows, receiver) = watch::channel(Default::default());
        // Only supernodes know federations.
        let Ok(Some((domain, _))) = self.agent.read(query).await else { return };
        let label = (DOMAIN, domain.to_string().chars().take(16).collect());
        let follow = async {
            loop {
                let Ok(Some((domain, known))) = self.agent.read(query).await else { return };
                let known = known.into_iter().map(|it| object(&domain, it)).collect();
                rows.send_if_modified(|rows| {
                    let is_new = *rows != known;
                    *rows = known;
                    is_new
                });
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::join!(follow, self.provider.cluster.copy_rows("Federation", "federations", label, receiver));
    }
}

/// Returns the name and the fields of a federation's object, without those that always change.
///
/// Domains that share a cluster have separate objects, and may use the same name for different federations.
fn object(domain: &DomainKey, it: Federation) -> (String, Value) {
    let id = Digest::of(format!("{domain}{}", it.id).as_bytes()).to_string();
    let name = it.name.unwrap_or_else(|| "federation".to_owned());
    let members: Vec<_> = it
        .members
        .iter()
        .map(|member| json!({"name": member.domain, "key": member.key, "initiator": member.initiator}))
        .collect();
    let proposals: Vec<_> = it
        .proposals
        .iter()
        .map(|it| {
            json!({
                "id": it.id, "purpose": it.purpose, "about": it.about, "by": it.by, "yes": it.yes, "no": it.no,
                "waitsFor": it.waits_for,
            })
        })
        .collect();
    let networks: Vec<_> = it.networks.iter().map(|it| json!({"name": it.name, "members": it.members})).collect();
    let row = json!({
        "spec": {
            "id": it.id, "name": name, "description": it.description.unwrap_or_default(),
            "policy": it.policy.unwrap_or_default(), "closed": it.closed.unwrap_or_default(), "members": members,
        },
        "status": {
            "state": it.state, "networks": networks, "proposals": proposals,
            "conditions": [{"type": it.state, "status": "True"}],
        },
    });
    (format!("{name}-{}", id.get(..8).unwrap_or_default()), row)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_object_has_the_condition_that_kubectl_can_wait_for() {
        let key = DomainKey([1; 32]);
        let known = json!({
            "id": "0b".repeat(32), "name": "islands", "description": null, "state": "Activated", "policy": "All",
            "closed": false, "leastTerm": null, "parted": [], "proposals": [], "epoch": null, "decisions": 1,
            "contradictions": 0,
            "networks": [{"id": "0d".repeat(32), "name": "lab", "members": ["alpha"], "createdAt": 2}],
            "members": [{"domain": "alpha", "key": key, "initiator": true, "joinedBy": "0c".repeat(32), "joinedAt": 1}],
        });
        let federation: Federation = serde_json::from_value(known).unwrap();
        let (name, row) = object(&key, federation.clone());
        assert!(name.starts_with("islands-") && name.len() == 16, "{name}");
        assert_eq!(row["status"]["conditions"], json!([{"type": "Activated", "status": "True"}]));
        assert_eq!(row["spec"]["members"], json!([{"name": "alpha", "key": key, "initiator": true}]));
        assert_eq!(row["status"]["networks"], json!([{"name": "lab", "members": ["alpha"]}]));
        assert_ne!(
            object(&DomainKey([2; 32]), federation).0,
            name,
            "another domain in this cluster has its own object"
        );
    }
}
