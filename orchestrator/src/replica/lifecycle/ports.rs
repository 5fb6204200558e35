//! The local ports of a replica. During an update, the old copy keeps the ports until the new replica is ready.

use kernel::RequestId;
use manager_messages::ToVfabric;

use crate::{
    context::Context,
    messages::Effect,
    replica::{
        set::ReplicaSet,
        state::{Replica, State, Trouble},
    },
    view::Endpoint,
};

impl Replica {
    pub(crate) const fn has_port_trouble(&self) -> bool {
        matches!(self.course.trouble, Some(Trouble::Port(..)))
    }

    /// Asks for other local ports for the replica's ports with these names.
    pub(crate) fn reopen_ports(&mut self, cx: &mut Context<'_>, ports: Vec<String>) {
        if let State::Deployed { request, run, .. } = &mut self.state
            && !ports.is_empty()
        {
            run.endpoints.retain(|endpoint| !ports.contains(&endpoint.name));
            cx.emit(Effect::Vfabric(ToVfabric::Expose { request: *request, ports }));
            cx.changed = true;
        }
    }

    /// Remembers the local port in `url`, so that the replica's next run uses the same port.
    fn remember_port(&mut self, cx: &mut Context<'_>, name: &str, url: &str) {
        let Some(number) = port_of(url) else { return };
        let last = &mut self.last_ports;
        if last.get(name) != Some(&number) {
            last.insert(name.to_owned(), number);
            cx.is_dirty = true;
        }
    }

    /// Records the URL of a port, and returns whether it is new.
    pub(crate) fn port_opened(&mut self, cx: &mut Context<'_>, name: &str, url: String) -> bool {
        if !matches!(self.state, State::Deployed { .. }) {
            return false;
        }
        self.remember_port(cx, name, &url);
        self.course.trouble.take_if(|trouble| matches!(trouble, Trouble::Port(port, _) if port == name));

        let State::Deployed { run, .. } = &mut self.state else { return false };
        let endpoint = Endpoint { name: name.to_owned(), url };
        match run.endpoints.iter_mut().find(|known| known.name == endpoint.name) {
            Some(known) if *known == endpoint => return false,
            Some(known) => *known = endpoint,
            None => run.endpoints.push(endpoint),
        }

        cx.changed = true;
        true
    }
}

impl ReplicaSet {
    /// Returns the number of replicas of a workload, if the request belongs to one of these replicas, or to an old copy
    /// that one of them replaces.
    pub(crate) fn replicas_with(&self, workload: &str, request: RequestId) -> Option<u16> {
        let mut indexes = (0..self.replicas.len()).filter(|index| self.replicas[*index].component == workload);
        let belongs = indexes.any(|index| {
            // A replacement that asks for its ports early only counts once it is ready.
            let is_current =
                self.replicas.is_current(index, request) && !self.old_copies.is_open_early(&self.replicas, index);
            is_current || self.has_replaced(index, request)
        });
        if !belongs {
            return None;
        }
        self.intent.component(workload).map(|component| component.replicas)
    }

    /// Shows as the intent's reason that a replica's port can't be opened on this machine yet.
    pub(crate) fn not_exposed(&mut self, cx: &mut Context<'_>, index: usize, name: &str, why: &str) {
        let replica = &self.replicas[index];
        // Don't complain while an old copy serves: it may have the port until this replica runs.
        if matches!(replica.state, State::Deployed { .. }) && !self.old_copies.serves_for(index) {
            self.reasons.explain(format!(
                "workload '{}': cannot open port '{name}' on this machine: {why}",
                replica.workload.name
            ));
            let text = format!("this machine cannot open the port '{name}' of {}: {why}", replica.workload.name);
            self.replicas[index].course.trouble = Some(Trouble::Port(name.to_owned(), text));
            cx.changed = true;
        }
    }
}

/// Returns the port in a URL like `http://127.0.0.1:4711/`.
pub(crate) fn port_of(url: &str) -> Option<u16> {
    let (_, port) = url.trim_end_matches('/').rsplit_once(':')?;
    port.parse().ok()
}
