//! The address of a workload's port on this machine, which stays the same for any number of replicas.
//!
//! With one replica, it is the local port of that replica. With several, the daemon holds the port for the workload, and spreads
//! its connections. When the number changes, one of the two takes the open port from the other, which gives it up only then.

use std::collections::BTreeMap;

use rear_proto::local::LocalPort;

use super::backends::ready_replicas;
use crate::{
    context::Context,
    intent::{Component, Intent, Port},
    replica::{lifecycle::ports::port_of, set::ReplicaSet, state::State},
    services::SpreadPort,
    view::AddressView,
};

#[derive(Debug, Default)]
pub(crate) struct Endpoints {
    /// The addresses that no replica holds, by the names of the workload and the port.
    addresses: BTreeMap<(String, String), Address>,
}

/// A local port that belongs to a workload.
#[derive(Debug, Default)]
pub(crate) struct Address {
    /// Its latest number.
    last: Option<u16>,
    /// Its URL, or the reason why the daemon can't open it.
    opened: Option<Result<String, String>>,
}

impl Address {
    /// Makes an address that had this number before a restart.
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
        let is_needed = component.replicas > 1 || self.address(name, port).and_then(Address::url).is_some();
        is_needed
            && set.is_live()
            && set.replicas.iter().any(|replica| replica.component() == *name && replica.exit().is_none())
    }

    /// Returns the ports whose connections the daemon spreads.
    pub(crate) fn spread_ports(&self, set: &ReplicaSet) -> Vec<SpreadPort> {
        let spread = |(component, port): (&Component, &Port)| {
            let workload = &component.workload.name;
            let last = self.address(workload, &port.name).and_then(|address| address.last);
            let chosen = component.local.get(&port.name).map(|number| LocalPort::Chosen(*number));
            SpreadPort {
                workload: workload.clone(),
                port: port.clone(),
                local: chosen.or(last.map(LocalPort::Last)).unwrap_or(LocalPort::Free),
                host: crate::page_host(&set.intent().full_name(), workload),
                backends: ready_replicas(set, workload, port),
            }
        };
        ports(set).filter(|(component, port)| self.is_spread(set, component, &port.name)).map(spread).collect()
    }

    /// Returns the open addresses.
    pub(crate) fn address_views(&self, set: &ReplicaSet) -> Vec<AddressView> {
        let view = |(component, port): (&Component, &Port)| {
            let workload = &component.workload.name;
            let name = &port.name;
            let url = if self.is_spread(set, component, name) {
                self.address(workload, name)?.url()?
            } else {
                let index = set.replicas.iter().position(|replica| replica.component() == *workload)?;
                let own = set[index].run().map(|run| &*run.endpoints);
                &set.old_copies.endpoints(index).or(own)?.iter().find(|endpoint| endpoint.name == *name)?.url
            };
            Some(AddressView { workload: workload.clone(), name: name.clone(), url: url.to_owned() })
        };
        ports(set).filter_map(view).collect()
    }

    /// Returns the reason why the daemon can't open an address.
    pub(crate) fn address_trouble(&self, set: &ReplicaSet) -> Option<&str> {
        self.addresses.iter().find_map(|((workload, port), address)| {
            let why = address.opened.as_ref()?.as_ref().err()?;
            self.is_spread(set, set.intent().component(workload)?, port).then_some(why.as_str())
        })
    }

    /// Handles the daemon's report about an address: its URL, or the reason why it is still closed.
    pub(crate) fn address_opened(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        workload: &str,
        port: &str,
        opened: Result<String, String>,
    ) {
        if !ports(set)
            .any(|(it, own)| it.workload.name == workload && own.name == port && self.is_spread(set, it, port))
        {
            return;
        }
        let address = self.addresses.entry((workload.to_owned(), port.to_owned())).or_default();
        let number = opened.as_deref().ok().and_then(port_of).or(address.last);
        cx.is_dirty |= std::mem::replace(&mut address.last, number) != number;
        let explain = |why| format!("workload '{workload}': cannot open port '{port}' on this machine: {why}");
        address.opened = Some(opened.map_err(explain));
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
            let had = self.addresses.remove(&(workload.to_owned(), port.to_owned())).is_some();
            cx.is_dirty |= had;
            cx.changed |= had;
        } else {
            self.vacate_address(cx, set, index, port);
        }
    }

    /// Gives one of several replicas another local port, if the workload has taken its own.
    fn vacate_address(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, port: &str) {
        let workload = set[index].component();
        let has_several = set.intent().component(workload).is_some_and(|component| component.replicas > 1);
        let taken = self.address(workload, port).and_then(Address::url).filter(|_| has_several).map(str::to_owned);
        let (Some(taken), State::Deployed { run, .. }) = (taken, set[index].state()) else {
            return;
        };
        if run.endpoints.iter().any(|endpoint| endpoint.name == port && endpoint.url == taken) {
            set[index].reopen_ports(cx, vec![port.to_owned()]);
        }
    }

    /// Keeps the numbers of the addresses through a change of the intent.
    pub(crate) fn keep_addresses(&mut self, set: &ReplicaSet, new: &Intent) {
        let mut old = std::mem::take(&mut self.addresses);
        for Component { workload, replicas, .. } in &new.workloads {
            let was_single = set.intent().component(&workload.name).is_some_and(|component| component.replicas == 1);
            let single = set.replicas.iter().find(|replica| was_single && replica.component() == workload.name);
            for Port { name, .. } in &workload.ports {
                let key = (workload.name.clone(), name.clone());
                let last = single.filter(|_| *replicas != 1).and_then(|replica| replica.last_ports().get(name));
                let Some(mut address) = old.remove(&key).or(last.copied().map(Address::restored)) else { continue };
                address.opened.take_if(|opened| *replicas == 0 || *replicas == 1 && opened.is_err());
                self.addresses.insert(key, address);
            }
        }
    }

    /// Returns the port of this machine on which a replica's port should be reachable.
    pub(crate) fn local_port(&self, set: &ReplicaSet, index: usize, name: &str) -> LocalPort {
        let Some(replica) = set.replicas.get(index) else { return LocalPort::Free };
        let component = set.intent().workloads.iter().find(|component| component.workload.name == replica.component());
        let chosen = component.and_then(|component| component.local.get(name)).copied();
        let held = self.address(replica.component(), name);
        let address = held.and_then(|address| address.last);
        // The workload keeps its open address until the replacement is ready, which must not take another port meanwhile.
        let awaited = address.filter(|_| {
            set.old_copies.is_open_early(&set.replicas, index) && held.is_some_and(|it| it.url().is_some())
        });
        // A single replica holds the address of its workload; several must leave it free.
        if component.is_none_or(|component| component.replicas == 1)
            && let Some(port) = chosen.or(awaited).map(LocalPort::Chosen).or(address.map(LocalPort::Last))
        {
            return port;
        }
        match replica.last_ports().get(name).copied().filter(|last| ![chosen, address].contains(&Some(*last))) {
            // The old replica frees the port soon.
            Some(last) if set.old_copies.serves_for(index) => LocalPort::Chosen(last),
            Some(last) => LocalPort::Last(last),
            None => LocalPort::Free,
        }
    }

    /// Moves the ports of running replicas to the local ports that a change of the intent has chosen.
    pub(crate) fn move_ports(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        for index in 0..set.replicas.len() {
            let replica = &set[index];
            let State::Deployed { run, .. } = replica.state() else { continue };
            let is_single = set.intent().component(replica.component()).is_some_and(|it| it.replicas == 1);
            let is_elsewhere = |name: &String| {
                if is_single && self.address(replica.component(), name).is_some() {
                    return true;
                }
                let now = run.endpoints.iter().find(|endpoint| endpoint.name == *name);
                let LocalPort::Chosen(chosen) = self.local_port(set, index, name) else {
                    // The daemon may still be waiting for the number that was chosen before.
                    return now.is_none() && replica.has_port_trouble();
                };
                now.and_then(|endpoint| port_of(&endpoint.url)) != Some(chosen)
            };
            let names = replica.workload().ports.iter().map(|port| port.name.clone());
            let ports: Vec<_> = names.filter(is_elsewhere).collect();
            set[index].reopen_ports(cx, ports);
        }
    }

    pub(crate) fn restore_addresses(&mut self, stored: &[(String, String, u16)]) {
        self.addresses = stored.iter().cloned().map(|(of, port, last)| ((of, port), Address::restored(last))).collect();
    }

    pub(crate) fn stored_addresses(&self) -> Vec<(String, String, u16)> {
        self.addresses.iter().filter_map(|((of, port), it)| Some((of.clone(), port.clone(), it.last?))).collect()
    }
}

fn ports(set: &ReplicaSet) -> impl Iterator<Item = (&Component, &Port)> {
    set.intent().workloads.iter().flat_map(|it| it.workload.ports.iter().map(move |port| (it, port)))
}
