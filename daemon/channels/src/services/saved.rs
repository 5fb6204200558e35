//! Stores which siblings a customer's workload can reach. After a restart, the node may have to stop them before their customer
//! has sent the list again, and it keeps their links to other providers working while the customer is away.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ContractId, Key};
use rear_proto::{extensions::Extended as _, wire::codec};
use serde::{Deserialize, Serialize};
use vfabric::messages::Instance;

use super::{KnownServices, Parts, ServiceNetwork, User};
use crate::tunnel::service_list::{ListedAll, ListedPort, PERMIT, ServiceList};

/// The extension in which lists that were stored before version 0.6 have the [`StoredPorts`].
const STORED_PORTS: u16 = 3;

/// The UDP ports of services, and the replicas of those with all TCP ports, by name.
type StoredPorts = BTreeMap<String, (Vec<ListedPort>, Option<ListedAll>)>;

/// The stored form of a workload's services.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedServices {
    list: ServiceList,
    here: Vec<(Key, String)>,
    #[serde(default)]
    contract: Option<ContractId>,
}

impl SavedServices {
    /// Returns whether the workload may have links to other providers.
    pub(super) fn has_permit(&self) -> bool {
        self.list.get(PERMIT).is_some()
    }

    pub(super) fn instance_of(self, token: Key) -> Option<String> {
        self.here.into_iter().find_map(|(known, instance)| (known == token).then_some(instance))
    }
}

impl From<SavedServices> for KnownServices {
    fn from(SavedServices { mut list, here, contract }: SavedServices) -> Self {
        let stored = list.extensions.remove(&STORED_PORTS);
        let mut stored: StoredPorts = stored.and_then(|bytes| codec::decode(&bytes).ok()).unwrap_or_default();
        for service in &mut list.services {
            if let Some(ports) = stored.remove(&service.name) {
                (service.udp, service.all) = ports;
            }
        }
        Self { list, here: here.into_iter().collect(), contract }
    }
}

impl ServiceNetwork {
    /// Stores the services of all instances of an application, because a list may arrive before the replicas that it names.
    pub(super) async fn save(&self, parts: &Parts, of: Instance) -> Option<()> {
        let own_id = of.to_string();
        let application =
            parts.agent.read(move |managers, _| managers.vfabric.provider().application_of(&of)).await.ok()?;
        let mut ids: BTreeSet<_> = application.iter().map(Instance::to_string).collect();
        // A permit is needed even without siblings here, and one that was revoked must not stay stored.
        let has_permit = self.known(&own_id).is_some_and(|known| known.list.get(PERMIT).is_some());
        if has_permit || parts.saved.get(&own_id).is_some() {
            ids.insert(own_id);
        }

        let mut changed = BTreeMap::new();
        for id in ids {
            let Some(known) = self.known(&id) else { continue };
            let Some(User::Customer(contract, _)) = parts.user_of(&id).await else { continue };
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
    fn a_list_stored_by_version_0_5_keeps_its_further_ports() {
        let stored = r#"{"here": [], "list": {"namespace": "shop", "services": [{"name": "a", "ports": []}],
            "extensions": {"3": [1, 1, 97, 1, 53, 0, 1, 10, 0, 0, 9, 0]}}}"#;
        let known = KnownServices::from(serde_json::from_str::<SavedServices>(stored).unwrap());
        let service = known.list.service("a").unwrap();
        assert_eq!(service.udp, [ListedPort { port: 53, backends: Vec::new() }]);
        assert_eq!(service.all, Some(ListedAll { address: [10, 0, 0, 9], backends: Vec::new() }));
    }
}
