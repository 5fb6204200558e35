//! Reads from a node's ledger what would be lost with the node. It changes nothing, and the daemon may be running.

use std::collections::BTreeMap;

use agent::{Agent, Managers};
use daemon_files::{config::Config, data_dir::DataDir};
use daemon_views::{providers::Names, ps};
use kernel::{AllocationId, DomainKey, Rng, Time};
use ledger::LEDGER;
use rear_proto::{Table, application::ApplicationName, local::NodeIdentity, membership::Role, record::encrypted};
use system::clock;

use crate::archive::read_tables;

/// What depends on a node.
#[derive(Debug, Default)]
pub struct Holdings {
    /// The workloads and data on its machine, by their owner; `None` stands for the node itself.
    pub hosted: BTreeMap<Option<String>, Hosted>,
    /// The names of its own applications, wherever they run.
    pub applications: Vec<String>,
    /// The number of other nodes in its domain.
    pub members: usize,
}

/// What one owner has on the machine.
#[derive(Debug, Default)]
pub struct Hosted {
    /// The names of the workloads that have containers or data.
    pub workloads: Vec<String>,
    pub volumes: usize,
}

impl Holdings {
    /// # Errors
    /// If the key or the ledger can't be read.
    pub fn read(data: &DataDir) -> anyhow::Result<Self> {
        let rows = read_tables(&data.path().join(LEDGER), &Table::ALL)?;
        let signer = data.signer()?;
        // An agent that never starts doesn't act on its domain, role or settings.
        let identity = NodeIdentity { signer: signer.clone(), domain: DomainKey([0; 32]), role: Role::Supernode };
        let mut agent = Agent::new(Config::default().agent(), identity, Rng::from_number(0));
        for table in Table::ALL {
            for (key, value) in rows.iter(table.into()) {
                let value = encrypted::decrypt_row(&signer, table, key, value)?;
                let converted = migrate::current(table, key, &value)?;
                agent.restore(table, key, converted.as_deref().unwrap_or(&value))?;
            }
        }
        Ok(Self::of(agent.managers(), clock::wall()))
    }

    fn of(managers: &Managers, now: Time) -> Self {
        let names = Names::new(managers, now);
        let owner = |id: AllocationId| match managers.rear.allocation(&id).map(|allocation| &allocation.role) {
            Some(rear::Role::Local { .. }) => None,
            Some(rear::Role::Node { .. }) => ps::owner(managers, &names, id),
            Some(rear::Role::Found { .. } | rear::Role::Forwarding { .. } | rear::Role::VirtualNode { .. }) | None => {
                Some("an unknown owner".to_owned())
            }
        };
        let mut hosted = BTreeMap::<_, Hosted>::new();
        for sale in managers.rear.living().filter(|sale| sale.role.buyer().is_some()) {
            hosted.entry(owner(sale.id)).or_default();
        }
        for vfabric::Occupant { instance, application, .. } in managers.vfabric.provider().occupants() {
            let name = ps::name(application.as_ref().map(ApplicationName::as_str), &instance.workload);
            hosted.entry(owner(instance.allocation)).or_default().workloads.push(name);
        }
        for volume in managers.vfabric.provider().volumes() {
            hosted.entry(owner(volume.instance.allocation)).or_default().volumes += 1;
        }
        Self {
            hosted,
            applications: managers.orchestrator.intents().map(|intent| intent.name).collect(),
            members: managers.federation.members().filter(|member| !member.revoked).count(),
        }
    }
}
