//! The address of a workload's port on this machine, which stays the same for any number of replicas.
//!
//! With one replica, it is the local port of that replica. With several, the daemon holds the port for the workload, and spreads
//! its connections. When the number changes, one of the two takes the open port from the other, which gives it up only then.

use std::collections::BTreeMap;

use kernel::RequestId;
use manager_messages::ToVfabric;
use rear_proto::{local::LocalPort, workload::Status};

use super::{Context, IntentState, TargetState, local_ports::port_of, replica::State};
use crate::{
    intent::{Component, Intent, Port},
    messages::Effect,
    services::{Backend, SpreadPort},
    view::AddressView,
};

/// The addresses that no replica holds, by the names of the workload and the port.
pub(super) type Addresses = BTreeMap<(String, String), Address>;

/// A local port that belongs to a workload.
#[derive(Debug, Default)]
pub(super) struct Address {
    /// Its latest number.
    pub(super) last: Option<u16>,
    /// Its URL, or the reason why the daemon can't open it.
    opened: Option<Result<String, String>>,
}

impl Address {
    /// Makes an address that had this number before a restart.
    pub(super) const fn restored(last: u16) -> Self {
        Self { last: Some(last), opened: None }
    }

    pub(super) fn url(&self) -> Option<&str> {
        self.opened.as_ref()?.as_deref().ok()
    }
}

impl IntentState {
    pub(super) fn address(&self, workload: &str, port: &str) -> Option<&Address> {
        self.addresses.get(&(workload.to_owned(), port.to_owned()))
    }

    /// Returns whether the daemon holds a port for the workload, rather than for its single replica.
    fn is_spread(&self, component: &Component, port: &str) -> bool {
        let name = &component.workload.name;
        let is_needed = component.replicas > 1 || self.address(name, port).and_then(Address::url).is_some();
        is_needed
            && self.target == TargetState::Live
            && self.replicas.iter().any(|replica| replica.component == *name && replica.exit.is_none())
    }

    fn ports(&self) -> impl Iterator<Item = (&Component, &Port)> {
        self.intent.workloads.iter().flat_map(|it| it.workload.ports.iter().map(move |port| (it, port)))
    }

    /// Returns the ports whose connections the daemon spreads.
    pub(crate) fn spread_ports(&self) -> Vec<SpreadPort> {
        let spread = |(component, port): (&Component, &Port)| {
            let workload = &component.workload.name;
            let last = self.address(workload, &port.name).and_then(|address| address.last);
            let chosen = component.local.get(&port.name).map(|number| LocalPort::Chosen(*number));
            SpreadPort {
                workload: workload.clone(),
                port: port.clone(),
                local: chosen.or(last.map(LocalPort::Last)).unwrap_or(LocalPort::Free),
                host: crate::page_host(&self.intent.name, workload),
                backends: self.ready_replicas(workload, port),
            }
        };
        self.ports().filter(|(component, port)| self.is_spread(component, &port.name)).map(spread).collect()
    }

    /// Returns the replicas that get new connections. Those of silent providers count only if there are no others.
    fn ready_replicas(&self, workload: &str, port: &Port) -> Vec<Backend> {
        let running = |is_silent: bool| {
            let own = self.replicas.iter().filter(move |it| it.component == workload && it.exit.is_none());
            own.filter(move |it| it.silence.is_some() == is_silent).filter_map(move |replica| match &replica.state {
                State::Deployed { place, run, .. } if run.status == Status::Running => {
                    Some(Backend { on: place.on, workload: replica.workload.name.clone(), port: port.port })
                }
                _ => None,
            })
        };
        let is_own = |index: usize| self.replicas.get(index).is_some_and(|replica| replica.component == workload);
        let old = self.replaced.iter().filter(|it| is_own(it.by)).filter_map(|it| {
            let same = it.ports.iter().find(|old| old.name == port.name && old.protocol == port.protocol)?;
            Some(Backend { on: it.on, workload: it.workload.clone(), port: same.port })
        });
        let ready: Vec<_> = running(false).chain(old).collect();
        let ready = if ready.is_empty() { running(true).collect() } else { ready };
        let unready =
            (0..self.replicas.len()).filter(|index| is_own(*index)).filter_map(|index| self.unready_backend(index));
        if ready.is_empty() { unready.map(|backend| Backend { port: port.port, ..backend }).collect() } else { ready }
    }

    /// Returns the open addresses.
    pub(super) fn address_views(&self) -> Vec<AddressView> {
        let view = |(component, port): (&Component, &Port)| {
            let (workload, name) = (&component.workload.name, &port.name);
            let url = if self.is_spread(component, name) {
                self.address(workload, name)?.url()?
            } else {
                let index = self.replicas.iter().position(|replica| replica.component == *workload)?;
                let own = match &self.replicas[index].state {
                    State::Deployed { run, .. } => Some(&*run.endpoints),
                    _ => None,
                };
                &self.old_endpoints(index).or(own)?.iter().find(|endpoint| endpoint.name == *name)?.url
            };
            Some(AddressView { workload: workload.clone(), name: name.clone(), url: url.to_owned() })
        };
        self.ports().filter_map(view).collect()
    }

    /// Returns the reason why the daemon can't open an address.
    pub(super) fn address_trouble(&self) -> Option<&str> {
        self.addresses.iter().find_map(|((workload, port), address)| {
            let why = address.opened.as_ref()?.as_ref().err()?;
            self.is_spread(self.intent.component(workload)?, port).then_some(why.as_str())
        })
    }

    /// Returns the number of replicas of a workload, if the request is that of one of them, or of one that they replace. A
    /// replacement with early ports counts only once it is ready.
    pub(crate) fn replicas_with(&self, workload: &str, request: RequestId) -> Option<u16> {
        let mut own = (0..self.replicas.len()).filter(|index| self.replicas[*index].component == workload);
        let is_present = |index| self.is_current(index, request) && !self.is_open_early(index);
        let is_own = own.any(|index| is_present(index) || self.has_replaced(index, request));
        self.intent.component(workload).filter(|_| is_own).map(|component| component.replicas)
    }

    /// Handles the daemon's report about an address: its URL, or the reason why it is still closed.
    pub(crate) fn address_opened(
        &mut self,
        context: &mut Context<'_>,
        workload: &str,
        port: &str,
        opened: Result<String, String>,
    ) {
        if !self.ports().any(|(it, own)| it.workload.name == workload && own.name == port && self.is_spread(it, port)) {
            return;
        }
        let address = self.addresses.entry((workload.to_owned(), port.to_owned())).or_default();
        let number = opened.as_deref().ok().and_then(port_of).or(address.last);
        self.is_dirty |= std::mem::replace(&mut address.last, number) != number;
        let explain = |why| format!("workload '{workload}': cannot open port '{port}' on this machine: {why}");
        address.opened = Some(opened.map_err(explain));
        self.changed = true;
        for index in 0..self.replicas.len() {
            if self.replicas[index].component == workload {
                self.vacate_address(context, index, port);
            }
        }
    }

    /// Settles whether the workload or its replica holds the address, once the replica has opened a port.
    pub(super) fn settle_address(&mut self, context: &mut Context<'_>, index: usize, port: &str) {
        let workload = &self.replicas[index].component;
        if self.intent.component(workload).is_some_and(|component| component.replicas == 1) {
            let had = self.addresses.remove(&(workload.clone(), port.to_owned())).is_some();
            (self.is_dirty, self.changed) = (self.is_dirty || had, self.changed || had);
        } else {
            self.vacate_address(context, index, port);
        }
    }

    /// Gives one of several replicas another local port, if the workload has taken its own.
    fn vacate_address(&mut self, context: &mut Context<'_>, index: usize, port: &str) {
        let workload = &self.replicas[index].component;
        let has_several = self.intent.component(workload).is_some_and(|component| component.replicas > 1);
        let taken = self.address(workload, port).and_then(Address::url).filter(|_| has_several).map(str::to_owned);
        let (Some(taken), State::Deployed { request, run, .. }) = (taken, &mut self.replicas[index].state) else {
            return;
        };
        if let Some(at) = run.endpoints.iter().position(|endpoint| endpoint.name == port && endpoint.url == taken) {
            run.endpoints.remove(at);
            context.emit(Effect::Vfabric(ToVfabric::Expose { request: *request, ports: vec![port.to_owned()] }));
            self.changed = true;
        }
    }

    /// Keeps the numbers of the addresses through a change of the intent.
    pub(super) fn keep_addresses(&mut self, new: &Intent) {
        let mut old = std::mem::take(&mut self.addresses);
        for Component { workload, replicas, .. } in &new.workloads {
            let was_single = self.intent.component(&workload.name).is_some_and(|component| component.replicas == 1);
            let single = self.replicas.iter().find(|replica| was_single && replica.component == workload.name);
            for Port { name, .. } in &workload.ports {
                let key = (workload.name.clone(), name.clone());
                let last = single.filter(|_| *replicas != 1).and_then(|replica| replica.last_ports.get(name));
                let Some(mut address) = old.remove(&key).or(last.copied().map(Address::restored)) else { continue };
                address.opened.take_if(|opened| *replicas == 0 || *replicas == 1 && opened.is_err());
                self.addresses.insert(key, address);
            }
        }
    }
}
