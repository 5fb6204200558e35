//! The address of a workload's port on this machine, which stays the same for any number of replicas.
//!
//! With one replica, the address is the local port of that replica. With several replicas, the daemon holds the port
//! for the workload as a whole, and *spreads* its connections over them. When the number of replicas changes, the new
//! holder takes the open port over from the old holder, which only then gives it up.

use std::collections::BTreeMap;

use rear_proto::local::LocalPort;

use super::backends::ready_replicas;
use crate::{
    context::Context,
    intent::{Component, Intent, Port},
    replica::{lifecycle::ports::port_of, set::ReplicaSet, state::State},
    services::SpreadPort,
    view::{AddressView, Endpoint},
};

#[derive(Debug, Default)]
pub(crate) struct Endpoints {
    /// The addresses that no replica holds, by the names of the workload and the port.
    addresses: BTreeMap<(String, String), Address>,
}

/// A local port that belongs to a workload rather than to one of its replicas.
#[derive(Debug, Default)]
pub(crate) struct Address {
    /// The number that the port had most recently.
    last: Option<u16>,
    /// The port's URL, or the reason why the daemon can't open the port.
    opened: Option<Result<String, String>>,
}

impl Address {
    /// Creates an address that isn't open yet, but had this number before.
    const fn restored(last: u16) -> Self {
        Self { last: Some(last), opened: None }
    }

    fn url(&self) -> Option<&str> {
        self.opened.as_ref()?.as_deref().ok()
    }
}

impl Endpoints {
    fn address(&self, workload: &str, port: &str) -> Option<&Address> {
        self.addresses.get(&(workload.to_owned(), port.to_owned()))
    }

    /// Returns whether the daemon holds a port for the workload, rather than for its single replica.
    fn is_spread(&self, set: &ReplicaSet, component: &Component, port: &str) -> bool {
        let name = &component.workload.name;
        // After scaling down to one replica, the workload keeps its open address until that replica has taken it over.
        let is_needed = component.replicas > 1 || self.address(name, port).and_then(Address::url).is_some();
        is_needed
            && set.is_live()
            && set.replicas.iter().any(|replica| replica.component() == *name && replica.exit().is_none())
    }

    /// Returns the ports whose connections the daemon spreads.
    pub(crate) fn spread_ports(&self, set: &ReplicaSet) -> Vec<SpreadPort> {
        let mut spread = Vec::new();
        for (component, port) in ports(set) {
            if !self.is_spread(set, component, &port.name) {
                continue;
            }

            let workload = &component.workload.name;
            let local = if set.intent().forwards_ports {
                LocalPort::Forwarded(component.local.get(&port.name).copied())
            } else if let Some(chosen) = component.local.get(&port.name) {
                LocalPort::Chosen(*chosen)
            } else if let Some(last) = self.address(workload, &port.name).and_then(|address| address.last) {
                LocalPort::Last(last)
            } else {
                LocalPort::Free
            };
            spread.push(SpreadPort {
                workload: workload.clone(),
                port: port.clone(),
                local,
                host: crate::page_host(&set.intent().full_name(), workload),
                backends: ready_replicas(set, workload, port),
            });
        }
        spread
    }

    /// Returns the open addresses.
    pub(crate) fn address_views(&self, set: &ReplicaSet) -> Vec<AddressView> {
        let mut views = Vec::new();
        for (component, port) in ports(set) {
            if let Some(url) = self.open_url(set, component, &port.name) {
                let workload = component.workload.name.clone();
                views.push(AddressView { workload, name: port.name.clone(), url: url.to_owned() });
            }
        }
        views
    }

    /// Returns the URL of a workload's port, whether the workload or its replica holds the address.
    fn open_url<'a>(&'a self, set: &'a ReplicaSet, component: &Component, port: &str) -> Option<&'a str> {
        let workload = &component.workload.name;
        if self.is_spread(set, component, port) {
            return self.address(workload, port)?.url();
        }

        let index = set.replicas.iter().position(|replica| replica.component() == *workload)?;
        // During an update, the old copy of the replica serves until its replacement does.
        let endpoints = match set.old_copies.endpoints(index) {
            Some(old) => old,
            None => &set[index].run()?.endpoints,
        };
        let endpoint = endpoints.iter().find(|endpoint| endpoint.name == port)?;
        Some(&endpoint.url)
    }

    /// Returns the reason why the daemon can't open an address.
    pub(crate) fn address_trouble(&self, set: &ReplicaSet) -> Option<&str> {
        for ((workload, port), address) in &self.addresses {
            if let Some(Err(why)) = &address.opened
                && let Some(component) = set.intent().component(workload)
                && self.is_spread(set, component, port)
            {
                return Some(why);
            }
        }
        None
    }

    /// Handles the daemon's report about an address: its URL, or the reason why the address is still closed.
    pub(crate) fn address_opened(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        workload: &str,
        port: &str,
        opened: Result<String, String>,
    ) {
        let is_spread = ports(set).any(|(component, declared)| {
            component.workload.name == workload && declared.name == port && self.is_spread(set, component, port)
        });
        if !is_spread {
            return;
        }

        let address = self.addresses.entry((workload.to_owned(), port.to_owned())).or_default();
        if let Ok(url) = &opened
            && let Some(number) = port_of(url)
            && address.last != Some(number)
        {
            address.last = Some(number);
            cx.is_dirty = true;
        }
        address.opened = Some(
            opened.map_err(|why| format!("workload '{workload}': cannot open port '{port}' on this machine: {why}")),
        );
        cx.changed = true;

        for index in 0..set.replicas.len() {
            if set[index].component() == workload {
                self.vacate_address(cx, set, index, port);
            }
        }
    }

    /// Settles whether the workload or its replica holds the address, once the replica has opened a port.
    pub(crate) fn settle_address(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, port: &str) {
        let workload = set[index].component();
        if set.intent().component(workload).is_some_and(|component| component.replicas == 1) {
            let held_by_workload = self.addresses.remove(&(workload.to_owned(), port.to_owned()));
            if held_by_workload.is_some() {
                cx.mark_changed();
            }
        } else {
            self.vacate_address(cx, set, index, port);
        }
    }

    /// Gives one of several replicas another local port, if the workload has taken over the replica's local port.
    fn vacate_address(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, port: &str) {
        let workload = set[index].component();
        let has_several = set.intent().component(workload).is_some_and(|component| component.replicas > 1);
        if !has_several {
            return;
        }
        let Some(taken) = self.address(workload, port).and_then(Address::url) else { return };
        let State::Deployed { run, .. } = set[index].state() else { return };

        if run.endpoints.iter().any(|endpoint| endpoint.name == port && endpoint.url == taken) {
            set[index].reopen_ports(cx, vec![port.to_owned()]);
        }
    }

    /// Keeps the numbers of the addresses through a change of the intent.
    pub(crate) fn keep_addresses(&mut self, set: &ReplicaSet, new: &Intent) {
        let mut old = std::mem::take(&mut self.addresses);
        for Component { workload, replicas, .. } in &new.workloads {
            // A workload that is scaled up or down from one replica takes that replica's ports as its addresses.
            let was_single = set.intent().component(&workload.name).is_some_and(|component| component.replicas == 1);
            let former_holder = if was_single && *replicas != 1 {
                set.replicas.iter().find(|replica| replica.component() == workload.name)
            } else {
                None
            };

            for Port { name, .. } in &workload.ports {
                let key = (workload.name.clone(), name.clone());
                let mut address = if let Some(address) = old.remove(&key) {
                    address
                } else if let Some(last) = former_holder.and_then(|replica| replica.last_ports().get(name)) {
                    Address::restored(*last)
                } else {
                    continue;
                };

                // Without replicas, the address closes. With one replica, the daemon stops trying to open it for the
                // workload.
                let has_failed = matches!(address.opened, Some(Err(_)));
                if *replicas == 0 || (*replicas == 1 && has_failed) {
                    address.opened = None;
                }
                self.addresses.insert(key, address);
            }
        }
    }

    /// Returns the port of this machine on which a replica's port should be reachable.
    pub(crate) fn local_port(&self, set: &ReplicaSet, index: usize, name: &str) -> LocalPort {
        let Some(replica) = set.replicas.get(index) else { return LocalPort::Free };
        let component = set.intent().workloads.iter().find(|component| component.workload.name == replica.component());
        let chosen = component.and_then(|component| component.local.get(name)).copied();
        if set.intent().forwards_ports {
            return LocalPort::Forwarded(chosen);
        }
        let address = self.address(replica.component(), name);
        let address_number = address.and_then(|address| address.last);

        // A single replica holds the address of its workload.
        if component.is_none_or(|component| component.replicas == 1) {
            if let Some(number) = chosen {
                return LocalPort::Chosen(number);
            }
            if let Some(number) = address_number {
                // The workload keeps its open address until the replacement is ready. The replacement must wait for
                // that port, and not take another one meanwhile.
                let is_open = address.and_then(Address::url).is_some();
                let must_wait = is_open && set.old_copies.is_open_early(&set.replicas, index);
                return if must_wait { LocalPort::Chosen(number) } else { LocalPort::Last(number) };
            }
        }

        // Otherwise, the replica returns to its last port, but must leave the workload's address free.
        let Some(&last) = replica.last_ports().get(name) else { return LocalPort::Free };
        if chosen == Some(last) || address_number == Some(last) {
            LocalPort::Free
        } else if set.old_copies.serves_for(index) {
            // The old copy of the replica will free the port soon, so wait for it.
            LocalPort::Chosen(last)
        } else {
            LocalPort::Last(last)
        }
    }

    /// Moves the ports of running replicas to the local ports that a change of the intent has chosen.
    pub(crate) fn move_ports(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        for index in 0..set.replicas.len() {
            let replica = &set[index];
            let State::Deployed { run, .. } = replica.state() else { continue };
            let ports = replica.workload().ports.iter();
            let misplaced: Vec<_> = ports
                .filter(|port| self.must_reopen(set, index, &run.endpoints, &port.name))
                .map(|port| port.name.clone())
                .collect();
            set[index].reopen_ports(cx, misplaced);
        }
    }

    /// Returns whether a port of a replica must be opened again elsewhere. `open` has the replica's open ports.
    fn must_reopen(&self, set: &ReplicaSet, index: usize, open: &[Endpoint], port: &str) -> bool {
        let replica = &set[index];
        // A single replica has to take over the address that its workload still holds.
        let is_single = set.intent().component(replica.component()).is_some_and(|component| component.replicas == 1);
        if is_single && self.address(replica.component(), port).is_some() {
            return true;
        }

        let endpoint = open.iter().find(|endpoint| endpoint.name == port);
        let LocalPort::Chosen(chosen) = self.local_port(set, index, port) else {
            // The daemon may still be waiting for the number that was chosen before.
            return endpoint.is_none() && replica.has_port_trouble();
        };
        endpoint.and_then(|endpoint| port_of(&endpoint.url)) != Some(chosen)
    }

    pub(crate) fn restore_addresses(&mut self, stored: &[(String, String, u16)]) {
        self.addresses =
            stored.iter().cloned().map(|(workload, port, last)| ((workload, port), Address::restored(last))).collect();
    }

    /// Returns the workload, the port's name and the local number of each address, for the intent's row.
    pub(crate) fn stored_addresses(&self) -> Vec<(String, String, u16)> {
        let mut stored = Vec::new();
        for ((workload, port), address) in &self.addresses {
            if let Some(last) = address.last {
                stored.push((workload.clone(), port.clone(), last));
            }
        }
        stored
    }
}

/// Returns the ports of all workloads, each with its workload.
fn ports(set: &ReplicaSet) -> impl Iterator<Item = (&Component, &Port)> {
    let components = set.intent().workloads.iter();
    components.flat_map(|component| component.workload.ports.iter().map(move |port| (component, port)))
}
