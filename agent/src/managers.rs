//! The list of a node's managers, and the calls that reach each of them.

use std::collections::BTreeSet;

use kernel::{ClockCorrection, Manager as _, NodeId, Rng, Time, Wake};
use manager_messages::Borrower;
use rear_proto::{RecordError, Table, local::NodeIdentity, user::UserName};

use crate::{
    config::Config,
    route::{self, Destination, ManagerInput, routed},
};

/// Defines everything that has a part for each manager. `route` must have a function with the name of each.
macro_rules! managers {
    ($($(#[$doc:meta])* $variant:ident: $name:ident $(=> $unbox:tt)?,)*) => {
        /// The managers, for reading their tables.
        #[derive(Debug)]
        pub struct Managers {
            $($(#[$doc])* pub $name: $name::Manager,)*
        }

        /// One of the managers.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum ManagerId {
            $($variant,)*
        }


        /// All managers, in the order in which they are woken.
        pub(crate) const ALL: &[ManagerId] = &[$(ManagerId::$variant),*];

        impl ManagerInput {
            /// Returns the receiver.
            pub(crate) const fn manager(&self) -> ManagerId {
                match self {
                    $(Self::$variant(_) => ManagerId::$variant,)*
                }
            }
        }

        impl Managers {
            /// Delivers an input to its manager.
            pub(crate) fn handle(&mut self, now: Time, input: ManagerInput) -> Vec<Destination> {
                match input {
                    $(ManagerInput::$variant(input) => {
                        routed(route::$name, |out| self.$name.handle(now, $($unbox)? input, out))
                    })*
                }
            }

            /// Returns when a manager's next timer is due.
            pub(crate) fn next_wake(&self, manager: ManagerId) -> Option<Wake> {
                match manager {
                    $(ManagerId::$variant => self.$name.next_wake(),)*
                }
            }

            /// Runs the timers of a manager that are due.
            pub(crate) fn wake(&mut self, now: Time, manager: ManagerId) -> Vec<Destination> {
                match manager {
                    $(ManagerId::$variant => routed(route::$name, |out| self.$name.wake(now, out)),)*
                }
            }

            /// Adjusts the times of a manager to a clock that was set.
            pub(crate) fn clock_set(&mut self, set: &ClockCorrection, manager: ManagerId) -> Vec<Destination> {
                match manager {
                    $(ManagerId::$variant => routed(route::$name, |out| self.$name.clock_set(set, out)),)*
                }
            }
        }
    };
}

// `*` takes an input out of its box.
managers! {
    /// Members.
    Federation: federation,
    /// Models, images and components.
    Library: library => *,
    /// Flavours, allocations, ratings.
    Rear: rear,
    /// Candidates, endpoints.
    Discovery: discovery,
    /// Reservations, contracts.
    Contract: contract,
    /// Routers.
    Network: network,
    /// Peerings, workloads.
    Vfabric: vfabric,
    /// Intents.
    Orchestrator: orchestrator => *,
    /// A member's copy of its jobs at the lab's node.
    Handover: handover => *,
}

impl Managers {
    /// Returns the name of a workload that would lose the data in its volumes if this node were drained, because this
    /// node keeps no data after the workload's allocation has ended.
    pub fn endangered_by_drain(&self) -> Option<String> {
        let instance =
            self.vfabric.provider().with_data().find(|instance| !self.rear.keeps_data(&instance.allocation))?;
        Some(instance.workload)
    }

    /// At a lab's node: returns what a member's copy of its user's jobs lacks, and the copy's next mark.
    pub fn changes_for_member(
        &self,
        user: Option<UserName>,
        after: Option<handover::Mark>,
    ) -> (orchestrator::UserChanges, handover::Mark) {
        let since = after.filter(|mark| mark.is_of_same_run(&self.handover.own_mark(0))).map(|mark| mark.change);
        let changes = self.orchestrator.changes_of(user, since);
        let mark = self.handover.own_mark(changes.latest);
        (changes, mark)
    }

    /// Gives REAR and Contract what each other's rows say about workloads' data. Call this before the two start.
    pub(crate) fn share_data(&mut self) {
        let Self { rear, contract, federation, .. } = self;

        // Earlier versions stored sales without their borrower and without the name of the borrower's data.
        rear.complete_sales(|buyer, contract_id| {
            let is_abroad = contract_id.is_some_and(|id| contract.is_abroad(&id));
            let default_borrower = if is_abroad { Borrower::Foreign } else { Borrower::Domain };
            let borrower = federation.borrower_behind(&buyer, contract_id).unwrap_or(default_borrower);
            let data_name = contract_id.and_then(|id| contract.data_name(&id));
            (borrower, data_name)
        });

        rear.restore_places(|id| contract.remote_data(id));
        for (name, allocation) in rear.data_names() {
            contract.restore_data_name(name, allocation);
        }
    }

    /// Tells the orchestrator when its stored contracts end if their providers stay out of reach. Call this after
    /// Contract has started, and before the orchestrator does.
    pub(crate) fn share_contract_ends(&mut self, now: Time) {
        let Self { orchestrator, contract, .. } = self;
        orchestrator.restore_contract_ends(|id| {
            let view = contract.contract(id)?;
            let term_end = contract.term_end(id)?;
            Some(view.ended.unwrap_or(term_end.min(now + view.away.unwrap_or_default())))
        });
    }

    /// Returns the connected members of this domain, and the connected supernodes of its partners.
    pub(crate) fn neighbours(&self, now: Time) -> BTreeSet<NodeId> {
        let members = self.federation.members().filter(|member| member.connected && !member.revoked);
        let mut nodes: BTreeSet<_> = members.map(|member| member.node).collect();
        for partner in self.federation.partners(now) {
            let connected = partner.supernodes.into_iter().filter(|(_, is_connected)| *is_connected);
            nodes.extend(connected.map(|(party, _)| party.node));
        }
        nodes
    }

    /// Creates all managers with empty state.
    pub(crate) fn new(mut config: Config, identity: NodeIdentity, mut rng: Rng) -> Self {
        let me = identity.signer.id();

        // Copy the settings that belong to one manager, but that others have to know too.
        config.orchestrator.lease = config.contract.lease;
        config.vfabric.lease = config.contract.lease;
        config.orchestrator.keep_data = config.rear.keep_data;
        config.orchestrator.becomes_overdue = config.rear.becomes_overdue();

        Self {
            handover: handover::Manager::new(identity.signer.clone(), config.rear.restore),
            orchestrator: orchestrator::Manager::new(config.orchestrator, me),
            rear: rear::Manager::new(config.rear, me, identity.domain),
            discovery: discovery::Manager::new(config.discovery, identity.clone(), rng.fork()),
            contract: contract::Manager::new(config.contract, identity.clone(), rng.fork()),
            network: network::Manager::new(config.network, identity.signer.clone()),
            vfabric: vfabric::Manager::new(config.vfabric, me, rng.fork()),
            federation: federation::Manager::new(config.federation, identity.signer.clone(), rng.fork()),
            library: library::Manager::new(identity.signer.clone(), identity.domain),
        }
    }

    /// Restores a row of the manager that stores it.
    pub(crate) fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        match table {
            // The table `Starts` also has rows of other kinds, which are told apart by their keys. Those that belong to
            // no manager are the host's or the executors'.
            Table::Starts if contract::is_own_start_row(key) => self.contract.restore(table, key, value),
            Table::Starts
                if key == rear::LENDING_KEY || key == rear::DRAIN_KEY || key.starts_with(rear::EVICTION_PREFIX) =>
            {
                self.rear.restore(table, key, value)
            }
            Table::Starts if library::Folders::is_own_row(key) => self.library.restore(table, key, value),
            Table::Starts if handover::Manager::is_own_row(key) => self.handover.restore(key, value),
            Table::Starts => Ok(()),
            Table::Intents | Table::Ended | Table::Tasks => self.orchestrator.restore(table, key, value),
            Table::Flavours | Table::Allocations | Table::Ratings => self.rear.restore(table, key, value),
            Table::Candidates | Table::Subscriptions => self.discovery.restore(table, key, value),
            Table::Reservations | Table::Contracts | Table::Renewals | Table::Keys => {
                self.contract.restore(table, key, value)
            }
            Table::Peerings | Table::Workloads => self.vfabric.restore(table, key, value),
            Table::Membership
            | Table::Members
            | Table::Tokens
            | Table::Partners
            | Table::Interconnect
            | Table::Governance => self.federation.restore(table, key, value),
            Table::Library => self.library.restore(table, key, value),
        }
    }
}
