//! Stores which siblings a borrower's workload can reach. After a restart, the node may have to stop them before their borrower
//! has sent the list again, and it keeps their links to other providers working while the borrower is away.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ContractId, Key};
use rear_proto::wire::codec;
use serde::{Deserialize, Deserializer, Serialize};
use vfabric::messages::Instance;

use super::{KnownServices, Parts, ServiceNetwork, User};
use crate::tunnel::service_list::{ListedAll, ListedPort, ServiceList};

/// The UDP ports of services, and the replicas of those with all TCP ports, by name.
type StoredPorts = BTreeMap<String, (Vec<ListedPort>, Option<ListedAll>)>;

/// The stored form of a workload's services.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedServices {
    #[serde(deserialize_with = "stored_list")]
    list: ServiceList,
    here: Vec<(Key, String)>,
    #[serde(default)]
    contract: Option<ContractId>,
}

impl SavedServices {
    /// Returns whether the workload may have links to other providers.
    pub(super) fn has_permit(&self) -> bool {
        self.list.permit.is_some()
    }

    pub(super) fn instance_of(self, token: Key) -> Option<String> {
        self.here.into_iter().find_map(|(known, instance)| (known == token).then_some(instance))
    }
}

impl From<SavedServices> for KnownServices {
    fn from(SavedServices { list, here, contract }: SavedServices) -> Self {
        Self { list, here: here.into_iter().collect(), contract }
    }
}

/// Reads a stored list. The releases up to 0.5 stored its further ports and its permit as numbered byte strings.
fn stored_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ServiceList, D::Error> {
    #[derive(Deserialize)]
    struct Stored {
        #[serde(flatten)]
        list: ServiceList,
        #[serde(default)]
        extensions: BTreeMap<String, Vec<u8>>,
    }

    let Stored { mut list, extensions } = Stored::deserialize(deserializer)?;
    let mut ports: StoredPorts = extensions.get("3").and_then(|bytes| codec::decode(bytes).ok()).unwrap_or_default();
    for service in &mut list.services {
        if let Some(ports) = ports.remove(&service.name) {
            (service.udp, service.all) = ports;
        }
    }
    if let Some(bytes) = extensions.get("4") {
        list.permit = codec::decode(bytes).ok();
    }
    Ok(list)
}

impl ServiceNetwork {
    /// Stores the services of all instances of an application, because a list may arrive before the replicas that it names.
    pub(super) async fn save(&self, parts: &Parts, of: Instance) -> Option<()> {
        let own_id = of.to_string();
        let application =
            parts.agent.read(move |managers, _| managers.vfabric.provider().application_of(&of)).await.ok()?;
        let mut ids: BTreeSet<_> = application.iter().map(Instance::to_string).collect();
        // A permit is needed even without siblings here, and one that was revoked must not stay stored.
        let has_permit = self.known(&own_id).is_some_and(|known| known.list.permit.is_some());
        if has_permit || parts.saved.get(&own_id).is_some() {
            ids.insert(own_id);
        }

        let mut changed = BTreeMap::new();
        for id in ids {
            let Some(known) = self.known(&id) else { continue };
            let Some(User::Borrower(contract, _)) = parts.user_of(&id).await else { continue };
            let mut here = known.here.clone();
            here.extend(parts.find_here(contract, &known.list).await);
            let saved =
                SavedServices { list: known.list.clone(), here: here.into_iter().collect(), contract: Some(contract) };
            if parts.saved.get(&id).as_ref() != Some(&saved) {
                changed.insert(id, saved);
            }
        }
        if changed.is_empty() {
            return Some(());
        }
        let existing = parts
            .agent
            .read(|managers, _| managers.vfabric.provider().stored().map(|instance| instance.to_string()).collect());
        let existing: BTreeSet<String> = existing.await.ok()?;
        let update = parts.saved.update(|all| {
            all.retain(|id, _| existing.contains(id));
            all.extend(changed);
        });
        update.await.ok()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_list_stored_by_version_0_5_keeps_its_further_ports_and_its_permit() {
        let stored = r#"{"here": [], "list": {"namespace": "shop", "services": [{"name": "a", "ports": []}],
            "extensions": {"3": [1, 1, 97, 1, 53, 0, 1, 10, 0, 0, 9, 0], "4": PERMIT}}}"#;
        let permit = network::networks::Permit { ports: Default::default(), peers: Vec::new() };
        let stored = stored.replace("PERMIT", &format!("{:?}", codec::encode(&permit)));
        let known = KnownServices::from(serde_json::from_str::<SavedServices>(&stored).unwrap());
        assert_eq!(known.list.permit, Some(permit));
        let service = known.list.service("a").unwrap();
        assert_eq!(service.udp, [ListedPort { port: 53, backends: Vec::new() }]);
        assert_eq!(service.all, Some(ListedAll { address: [10, 0, 0, 9], backends: Vec::new() }));
    }
}
