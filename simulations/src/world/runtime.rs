//! The runtime of a node: it starts and stops instances, and reports their volumes. A pod has at most one.

use agent::Event;
use kernel::Span;
use rear_proto::{
    data::{DataReport, PodOptions},
    workload::{Cause, Program, Reason, Status},
};
use vfabric::{
    Deployment,
    messages::{Instance, Keep, RuntimeCommand, RuntimeEvent},
};

use super::{ScheduledEvent, World};
use crate::plan::{NodeNo, ends_by_itself};

/// The shortest and the longest time of a workload that ends by itself.
const JOB_TIME: (Span, Span) = (Span::secs(5), Span::secs(100));
/// The longest time until a started workload runs.
const START_TIME: Span = Span::millis(30);
/// The longest time until a stopped workload is gone.
const STOP_TIME: Span = Span::millis(8);
/// The longest time to list the volumes after a start: long enough for a borrower to be back first.
const LIST_TIME: Span = Span::secs(3);
/// The back-off that a pod without its volume reports. A lost volume never comes back, so it looks again only with new options.
const BACK_OFF: Span = Span::secs(10);
/// The name of a pod's volume in reports.
const VOLUME: &str = "data";
/// The bytes in a volume: fewer than any pod reserves.
const VOLUME_BYTES: u64 = 512 << 10;

impl World {
    /// Gives an instance a copy of a [volume](Self::volume), which has the number of the original.
    pub fn copy_volume(&mut self, volume: u64, node: NodeNo, instance: Instance) {
        self.node_mut(node).volumes.insert(instance, volume);
    }

    pub(super) fn command_runtime(&mut self, node: NodeNo, command: RuntimeCommand) {
        match command {
            RuntimeCommand::Start { instance, workload, options, .. } => {
                self.accept_instance(node, instance, *workload, *options);
            }
            RuntimeCommand::Adjust { instance, options: data } => {
                if let Some((workload, mut options)) = self.node_mut(node).running.without_volume.remove(&instance) {
                    options.data = data;
                    self.start_instance(node, instance, workload, options);
                }
            }
            RuntimeCommand::Stop { instance, grace, keep } => {
                if grace == Span::ZERO || keep != Keep::All || !self.terminate_worker(node, &instance, grace) {
                    self.stop_instance(node, instance, keep);
                }
            }
            RuntimeCommand::Hold { instance, .. } => self.hold_worker(node, &instance, true),
            RuntimeCommand::Resume { instance } => self.hold_worker(node, &instance, false),
            RuntimeCommand::RestorePriority { .. } | RuntimeCommand::Reconnect { .. } => {}
            RuntimeCommand::ReadLogs { inquiry, from, .. } => {
                let read = RuntimeEvent::LogsRead { inquiry, lines: Vec::new(), next: from };
                self.send_local(node, 1, 5, Event::Runtime(read));
            }
            RuntimeCommand::Sweep { keep } => {
                self.jobs.end_processes(node, |instance| !keep.contains(instance));
                self.node_mut(node).running.instances.retain(|instance| keep.contains(instance));
                let instances: Vec<_> = self.volumes(node).cloned().collect();
                let delay = if instances.is_empty() { 0 } else { self.rng.below(LIST_TIME.0) };
                self.send_event_after(Span::millis(delay), node, Event::Runtime(RuntimeEvent::Stored { instances }));
            }
        }
    }

    pub(super) fn stop_instance(&mut self, node: NodeNo, instance: Instance, keep: Keep) {
        self.jobs.end_processes(node, |running| *running == instance);
        let longest = self.controls.stop_time.unwrap_or(STOP_TIME);
        let run = self.node(node).starts;
        let delay = Span::millis(1 + self.rng.below(longest.0));
        self.schedule_after(delay, ScheduledEvent::Stopped { node, run, instance: Box::new(instance), keep });
    }

    fn accept_instance(&mut self, node: NodeNo, instance: Instance, workload: Deployment, options: PodOptions) {
        match &workload.program {
            Program::Container(_) => return,
            Program::Component { mounts, .. } if !mounts.is_empty() => return,
            Program::Component { digest, .. } if !self.node(node).modules.contains(digest) => {
                let missing = RuntimeEvent::Missing { instance, digest: *digest };
                return self.send_local(node, 1, 5, Event::Runtime(missing));
            }
            Program::Component { .. } | Program::Pod(_) | Program::Account { .. } => {}
        }
        if !self.node_mut(node).running.instances.insert(instance.clone()) {
            return self.record_violation(
                "doers",
                node,
                format!("{instance} was started although it was already running"),
            );
        }
        self.start_instance(node, instance, workload, options);
    }

    /// Starts an accepted instance, unless a volume that it expects is missing.
    fn start_instance(&mut self, node: NodeNo, instance: Instance, workload: Deployment, options: PodOptions) {
        let report = |status| Event::Runtime(RuntimeEvent::Status { instance: instance.clone(), status });
        if workload.keeps_data() && self.volume(node, &instance).is_none() {
            if options.data.expects_data || options.volumes.contains(VOLUME) {
                self.node_mut(node).running.without_volume.insert(instance.clone(), (workload, options));
                let reason = Reason::new(Cause::NotStarted, "its volume is missing");
                return self.send_local(node, 1, START_TIME.0, report(Status::BackingOff { reason, delay: BACK_OFF }));
            }
            self.volumes += 1;
            self.nodes[node as usize].volumes.insert(instance.clone(), self.volumes);
        }
        if ends_by_itself(&workload) {
            self.send_local(node, JOB_TIME.0.0, JOB_TIME.1.0, report(Status::Succeeded));
        }
        self.start_process(node, &instance, &workload, START_TIME);
        self.send_local(node, 1, START_TIME.0, report(Status::Running));
    }

    /// Completes a Stop. Nothing else in the runtime deletes a volume.
    pub(super) fn instance_stopped(&mut self, node: NodeNo, instance: Instance, keep: Keep) {
        self.node_mut(node).running.without_volume.remove(&instance);
        if keep.deletion().is_some()
            && let Some(volume) = self.node_mut(node).volumes.remove(&instance)
        {
            self.jobs.remove_volume(volume);
        }
        let data = self.data_report(node, &instance);
        self.deliver_local(node, Event::Runtime(RuntimeEvent::Gone { instance, data }));
    }

    /// Passes a local event to a node's agent. As in the daemon, the report on a pod's data precedes each status.
    pub(super) fn deliver_local(&mut self, node: NodeNo, event: Event) {
        match &event {
            Event::Runtime(RuntimeEvent::Gone { instance, .. }) => {
                self.node_mut(node).running.instances.remove(instance);
            }
            Event::Runtime(RuntimeEvent::Status { instance, .. }) => {
                if let Some(report) = self.data_report(node, instance) {
                    self.handle_event(node, Event::Runtime(RuntimeEvent::Data { instance: instance.clone(), report }));
                }
            }
            _ => {}
        }
        self.handle_event(node, event);
    }

    /// Returns the report on an instance that has a volume, or misses it.
    fn data_report(&self, node: NodeNo, instance: &Instance) -> Option<DataReport> {
        let is_missing = self.node(node).running.without_volume.contains_key(instance);
        let mut report = DataReport { is_missing, ..DataReport::default() };
        if self.volume(node, instance).is_some() {
            (report.volumes, report.bytes) = ([VOLUME.to_owned()].into(), VOLUME_BYTES);
            report.usage.entry(VOLUME.to_owned()).or_default().bytes = VOLUME_BYTES;
        }
        report.state().map(|_| report)
    }
}
