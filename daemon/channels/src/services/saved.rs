//! Stores which siblings a customer's workload can reach on this node. After a restart, the node may have to stop them before their
//! customer has sent the list again.

use std::collections::{BTreeMap, BTreeSet};

use kernel::Key;
use serde::{Deserialize, Serialize};
use vfabric::messages::Instance;

use super::{KnownServices, Parts, ServiceNetwork, User};
use crate::tunnel::{more_ports::MoreList, service_list::ServiceList};

/// The stored form of a workload's services.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedServices {
    list: ServiceList,
    here: Vec<(Key, String)>,
}

impl SavedServices {
    pub(super) fn instance_of(self, token: Key) -> Option<String> {
        self.here.into_iter().find_map(|(known, instance)| (known == token).then_some(instance))
    }
}

impl From<SavedServices> for KnownServices {
    fn from(SavedServices { list, here }: SavedServices) -> Self {
        Self { more: MoreList::of(&list), list, here: here.into_iter().collect() }
    }
}

impl ServiceNetwork {
    /// Stores the services of all instances of an application, because a list may arrive before the replicas that it names.
    pub(super) async fn save(&self, parts: &Parts, of: Instance) -> Option<()> {
        let application =
            parts.agent.read(move |managers, _| managers.vfabric.provider().application_of(&of)).await.ok()?;
        let mut changed = BTreeMap::new();
        for id in application.iter().map(Instance::to_string) {
            let Some(known) = self.known(&id) else { continue };
            let Some(User::Customer(contract, _)) = parts.user_of(&id).await else { continue };
            let mut here = known.here.clone();
            here.extend(parts.find_here(contract, &known.list, &known.more).await);
            let saved = SavedServices { list: known.list.clone(), here: here.into_iter().collect() };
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
