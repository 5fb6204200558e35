//! Chooses the local ports for the ports of replicas: those that the user chose, or else the same ones as before.

use manager_messages::ToVfabric;
use rear_proto::local::LocalPort;

use super::{Context, IntentState, replica::State};
use crate::messages::Effect;

impl IntentState {
    /// Returns the port of this machine on which a replica's port should be reachable.
    pub(crate) fn local_port(&self, index: usize, name: &str) -> LocalPort {
        let Some(replica) = self.replicas.get(index) else { return LocalPort::Free };
        let component = self.intent.workloads.iter().find(|component| component.workload.name == replica.component);
        let chosen = component.and_then(|component| component.local.get(name)).copied();
        let held = self.address(&replica.component, name);
        let address = held.and_then(|address| address.last);
        // The workload keeps its open address until the replacement is ready, which must not take another port meanwhile.
        let awaited = address.filter(|_| self.is_open_early(index) && held.is_some_and(|it| it.url().is_some()));
        // A single replica holds the address of its workload; several must leave it free.
        if component.is_none_or(|component| component.replicas == 1)
            && let Some(port) = chosen.or(awaited).map(LocalPort::Chosen).or(address.map(LocalPort::Last))
        {
            return port;
        }
        match replica.last_ports.get(name).copied().filter(|last| ![chosen, address].contains(&Some(*last))) {
            // The old replica frees the port soon.
            Some(last) if self.replaces(index) => LocalPort::Chosen(last),
            Some(last) => LocalPort::Last(last),
            None => LocalPort::Free,
        }
    }

    /// Moves the ports of running replicas to the local ports that a change of the intent has chosen.
    pub(super) fn move_ports(&mut self, context: &mut Context<'_>) {
        for index in 0..self.replicas.len() {
            let replica = &self.replicas[index];
            let State::Deployed { run, .. } = &replica.state else { continue };
            let is_single = self.intent.component(&replica.component).is_some_and(|it| it.replicas == 1);
            let is_elsewhere = |name: &String| {
                if is_single && self.address(&replica.component, name).is_some() {
                    return true;
                }
                let now = run.endpoints.iter().find(|endpoint| endpoint.name == *name);
                let LocalPort::Chosen(chosen) = self.local_port(index, name) else { return false };
                now.and_then(|endpoint| port_of(&endpoint.url)) != Some(chosen)
            };
            let names = replica.workload.ports.iter().map(|port| port.name.clone());
            let ports: Vec<_> = names.filter(is_elsewhere).collect();
            let Some(request) = replica.request().filter(|_| !ports.is_empty()) else { continue };
            if let State::Deployed { run, .. } = &mut self.replicas[index].state {
                run.endpoints.retain(|endpoint| !ports.contains(&endpoint.name));
            }
            context.emit(Effect::Vfabric(ToVfabric::Expose { request, ports }));
        }
    }

    /// Remembers the local port in `url`, so that the replica's next run uses the same one.
    pub(super) fn remember_port(&mut self, index: usize, name: &str, url: &str) {
        let Some(number) = port_of(url) else { return };
        let last = &mut self.replicas[index].last_ports;
        if last.get(name) != Some(&number) {
            last.insert(name.to_owned(), number);
            self.is_dirty = true;
        }
    }

    /// Shows as the intent's reason that a replica's port can't be opened on this machine yet.
    pub(crate) fn not_exposed(&mut self, index: usize, name: &str, why: &str) {
        let replica = &self.replicas[index];
        // An old replica may have the port until this one runs.
        if matches!(replica.state, State::Deployed { .. }) && !self.replaces(index) {
            self.reason = Some(
                format!("workload '{}': cannot open port '{name}' on this machine: {why}", replica.workload.name)
                    .into(),
            );
            let text = format!("this machine cannot open the port '{name}' of {}: {why}", replica.workload.name);
            self.replicas[index].course.trouble = Some(super::standing::Trouble::Port(name.to_owned(), text));
            self.changed = true;
        }
    }
}

/// Returns the port in a URL like `http://127.0.0.1:4711/`.
pub(super) fn port_of(url: &str) -> Option<u16> {
    url.trim_end_matches('/').rsplit_once(':')?.1.parse().ok()
}
