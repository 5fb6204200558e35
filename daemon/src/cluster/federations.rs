//! Federations as objects of the cluster, so that its users can read them with `kubectl`.

use std::time::Duration;

use agent::Managers;
use daemon_schema::{Federation, FederationPhase, ProposalKind};
use daemon_views::federations::table_or_one;
use federation::governance::State;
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
                let known = known.into_iter().map(|federation| object(&domain, federation)).collect();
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
fn object(domain: &DomainKey, federation: Federation) -> (String, Value) {
    let id = Digest::of(format!("{domain}{}", federation.id).as_bytes()).to_string();
    let conditions = conditions(&federation);
    let name = federation.name.unwrap_or_else(|| "federation".to_owned());
    let members: Vec<_> = federation
        .members
        .iter()
        .map(|member| json!({"name": member.domain, "key": member.key, "initiator": member.initiator}))
        .collect();
    let proposals: Vec<_> = federation
        .proposals
        .iter()
        .map(|proposal| {
            json!({
                "id": proposal.id, "purpose": proposal.purpose, "about": proposal.about, "by": proposal.by, "yes": proposal.yes, "no": proposal.no,
                "waitsFor": proposal.waits_for,
            })
        })
        .collect();
    let networks: Vec<_> =
        federation.networks.iter().map(|network| json!({"name": network.name, "members": network.members})).collect();
    let row = json!({
        "spec": {
            "id": federation.id, "name": name, "description": federation.description.unwrap_or_default(),
            "policy": federation.policy.unwrap_or_default(), "closed": federation.closed.unwrap_or_default(), "members": members,
        },
        "status": {"state": federation.state, "networks": networks, "proposals": proposals, "conditions": conditions},
    });
    (format!("{name}-{}", id.get(..8).unwrap_or_default()), row)
}

/// Returns a condition for each state: `True` for the present one, `Unknown` for those to which an open vote can lead.
///
/// The true one comes first, for scripts that only read the first.
fn conditions(federation: &Federation) -> Vec<Value> {
    let is_in = |state: State| federation.state == FederationPhase::from(state);
    let votes_on_end = federation.proposals.iter().any(|proposal| proposal.purpose == ProposalKind::DissolveFederation);
    let status = |state| match state {
        _ if is_in(state) => "True",
        State::Activated | State::Failed if is_in(State::Pending) => "Unknown",
        State::Dissolved if votes_on_end => "Unknown",
        State::Pending | State::Activated | State::Failed | State::Dissolved => "False",
    };
    let mut states = [State::Pending, State::Activated, State::Failed, State::Dissolved];
    states.sort_by_key(|state| !is_in(*state));
    states.into_iter().map(|state| json!({"type": state.name(), "status": status(state)})).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const KEY: DomainKey = DomainKey([1; 32]);

    /// Returns a federation in a state, with an open proposal for each purpose.
    fn islands(state: &str, purposes: &[&str]) -> Federation {
        let proposal = |purpose| {
            json!({
                "id": "0e".repeat(32), "purpose": purpose, "about": "", "initiator": KEY, "by": "alpha", "endsInS": 9,
                "yes": 1, "no": 0, "electorate": 2, "waitsFor": ["beta"],
            })
        };
        let proposals: Vec<_> = purposes.iter().map(proposal).collect();
        let known = json!({
            "id": "0b".repeat(32), "name": "islands", "description": null, "state": state, "policy": "All",
            "closed": false, "leastTerm": null, "proposals": proposals, "epoch": null, "decisions": 1,
            "contradictions": 0,
            "networks": [{"id": "0d".repeat(32), "name": "lab", "members": ["alpha"], "createdAt": 2}],
            "members": [{"domain": "alpha", "key": KEY, "initiator": true, "joinedBy": "0c".repeat(32), "joinedAt": 1}],
        });
        serde_json::from_value(known).unwrap()
    }

    #[test]
    fn an_object_lists_members_and_networks() {
        let federation = islands("Activated", &[]);
        let (name, row) = object(&KEY, federation.clone());
        assert!(name.starts_with("islands-"), "{name}");
        assert!(name.len() == 16, "{name}");
        assert_eq!(row["spec"]["members"], json!([{"name": "alpha", "key": KEY, "initiator": true}]));
        assert_eq!(row["status"]["networks"], json!([{"name": "lab", "members": ["alpha"]}]));
        assert_ne!(
            object(&DomainKey([2; 32]), federation).0,
            name,
            "another domain in this cluster has its own object"
        );
    }

    #[test]
    fn an_object_has_all_conditions_and_open_votes_make_some_unknown() {
        let cases: [(&str, &[&str], &str); 6] = [
            ("Pending", &["CreateFederation"], "Pending=True Activated=Unknown Failed=Unknown Dissolved=False"),
            ("Activated", &[], "Activated=True Pending=False Failed=False Dissolved=False"),
            ("Activated", &["AddMember"], "Activated=True Pending=False Failed=False Dissolved=False"),
            ("Activated", &["DissolveFederation"], "Activated=True Pending=False Failed=False Dissolved=Unknown"),
            ("Failed", &[], "Failed=True Pending=False Activated=False Dissolved=False"),
            ("Dissolved", &[], "Dissolved=True Pending=False Activated=False Failed=False"),
        ];
        for (state, purposes, expected) in cases {
            let (_, row) = object(&KEY, islands(state, purposes));
            let shown =
                |value: &Value| format!("{}={}", value["type"].as_str().unwrap(), value["status"].as_str().unwrap());
            let conditions: Vec<_> = row["status"]["conditions"].as_array().unwrap().iter().map(shown).collect();
            assert_eq!(conditions.join(" "), expected);
        }
    }
}
