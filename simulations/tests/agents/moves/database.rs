//! A database that writes at every step of its world, so that any copy is outdated once it has run again.

use std::collections::BTreeMap;

use agent::{Command, Event};
use kernel::{Quantity, Span, Time};
use orchestrator::{
    Intent, Phase,
    intent::{DataRules, Image},
    messages::{ExecutorReport, UserCommand},
    view::IntentView,
    volumes::{CopyAttempt, CopyFailure, CopySource, DataAccess},
};
use rear_proto::{
    Code, Kind,
    local::Placement,
    pod::{Container, Mount, Pod, Volume, VolumeSource},
};
use simulations::plan::NodeNo;
use vfabric::messages::{Instance, RuntimeEvent};

use crate::agents::world::{
    Faults, World,
    domains::{alike, supernode},
    make::{id, intent, offer_for_workers},
};

pub(super) const OWNER: NodeNo = 0;
/// Long enough for a few messages to pass meanwhile.
const COPY_TIME: Span = Span::millis(60);
/// Longer than all timeouts of a move together.
const SETTLE_TIMEOUT: Span = Span::secs(900);

pub(super) struct Database {
    pub(super) world: World,
    /// The number of the latest write.
    newest: u64,
    /// The latest write in each complete volume.
    writes: BTreeMap<Instance, u64>,
    copy: Option<RunningCopy>,
    /// What its owner has asked for, and undoes later.
    is_stopped: bool,
    is_deleted: bool,
}

/// A stream to a volume. It breaks when its node restarts.
#[derive(PartialEq)]
struct Stream {
    node: NodeNo,
    run: u32,
    instance: Instance,
}

struct RunningCopy {
    attempt: CopyAttempt,
    streams: [Stream; 2],
    write: u64,
    end: Time,
}

pub(super) fn database(node: NodeNo, cpu: &str) -> Intent {
    let mut intent = Intent { away: None, ..intent("db", 1, Span::secs(3600)) };
    let mounts = vec![Mount { volume: "data".into(), path: "/data".into(), ..Mount::default() }];
    let container = Container { name: "db".into(), image: "database:1".into(), mounts, ..Container::default() };
    let volumes = vec![Volume { name: "data".into(), source: VolumeSource::Kept { size: 1 << 20 } }];
    let workload = &mut intent.workloads[0].workload;
    workload.image = Image::Pod(Box::new(Pod { volumes, ..Pod::single(container) }));
    workload.data = DataRules::COMPOSE;
    workload.resources.cpu = cpu.parse().unwrap();
    workload.resources.storage = Quantity::bytes(1 << 20);
    intent.place.domains = vec![format!("domain-{node}")];
    intent
}

impl Database {
    /// Runs the database on node 1. Each node has a domain of its own, and four processors.
    pub(super) fn new(seed: u64) -> Self {
        let offer = offer_for_workers("4");
        let Kind::K8Slice(slice) = &offer.kind else { unreachable!() };
        let mut config = agent::Config::default();
        config.vfabric.runtimes.clone_from(&slice.runtimes);
        let domains = alike(&config, vec![vec![supernode().offering(offer)]; 3]);
        let mut world = World::of_domains(seed, Faults::default(), domains);
        for provider in [1, 2] {
            world.partner(provider, OWNER);
            world.open_zone((provider, OWNER), "lent-zone", &[provider], "4");
        }
        world.submit(OWNER, id(1), database(1, "1"));
        world.settle_in();
        let writes = world.volumes(1).map(|volume| (volume.clone(), 0)).collect();
        Self { world, newest: 0, writes, copy: None, is_stopped: false, is_deleted: false }
    }

    pub(super) fn control(&mut self, control: UserCommand) {
        if matches!(control, UserCommand::Stop(_) | UserCommand::Start(_)) {
            self.is_stopped = matches!(control, UserCommand::Stop(_));
        }
        self.world.command(OWNER, Command::Control(id(1), control.into()));
    }

    fn report(&mut self, report: ExecutorReport) {
        self.world.command(OWNER, Command::Control(id(1), report.into()));
    }

    pub(super) fn submit(&mut self, intent: Intent) {
        self.world.command(OWNER, Command::Update { id: id(1), intent });
    }

    pub(super) fn move_to(&mut self, node: NodeNo) {
        self.control(UserCommand::Move(self.world.domain_name(node)));
    }

    pub(super) fn fail_copy(&mut self) {
        if let Some(attempt) = self.ordered_copy() {
            self.end_attempt(&attempt, Err(CopyFailure::Permanent("the disk is full".into())));
        }
    }

    pub(super) fn import(&mut self) {
        let place = self.world.managers_of(OWNER).orchestrator.volumes()[0].place;
        self.report(ExecutorReport::OpenData { access: 1, place, writes: true });
        self.run(Span::secs(1));
        let access = self.world.managers_of(OWNER).orchestrator.data_access(&id(1), 1);
        let DataAccess::Ready { on, workload } = access else { panic!("{access:?}") };
        let stream = self.admit(&(on, workload)).unwrap();
        self.open(&stream, true);
        self.close(stream);
        self.report(ExecutorReport::CloseData { access: 1 });
    }

    pub(super) fn delete(&mut self) {
        self.is_deleted = true;
        self.world.command(OWNER, Command::Delete(id(1)));
    }

    /// Deletes it, and checks that no contract or volume is left.
    pub(super) fn finish(mut self) {
        self.world.command(OWNER, Command::DeleteWithData(id(1)));
        self.run(Span::secs(120));
        self.world.check_quiet();
    }

    pub(super) fn view(&self) -> IntentView {
        self.world.managers_of(OWNER).orchestrator.intent(&id(1)).unwrap()
    }

    /// Returns its node, if it runs and its owner knows that.
    pub(super) fn place(&self) -> Option<NodeNo> {
        let phase = self.world.managers(OWNER)?.orchestrator.phase(&id(1));
        self.running().first().map(|(node, _)| *node).filter(|_| phase == Some(Phase::Running))
    }

    /// Waits until it runs under the only contract of its owner, and returns its node.
    pub(super) fn settle(&mut self) -> NodeNo {
        let deadline = self.world.now() + SETTLE_TIMEOUT;
        while self.world.now() < deadline {
            self.run(Span::secs(4));
            let view = self.view();
            let contracts = self
                .world
                .up()
                .flat_map(|(_, managers)| managers.contract.contracts())
                .filter(|contract| contract.state.is_live());
            let parties = contracts.count();
            if view.phase == Phase::Deleted {
                self.world.command(OWNER, Command::Restore(id(1)));
                self.is_deleted = false;
            } else if self.is_deleted {
                self.delete();
            } else if self.is_stopped && !view.is_moving {
                self.control(UserCommand::Start(Vec::new()));
            } else if let Some(node) = self.place()
                && parties == if node == OWNER { 0 } else { 2 }
                && (1..3).all(|provider| self.world.are_in_touch(OWNER, provider))
            {
                return node;
            }
        }
        self.world.fail(format!("the database doesn't run, or a contract is left: {:?}", self.view()))
    }

    pub(super) fn run(&mut self, span: Span) {
        let until = self.world.now() + span;
        while self.world.now() < until {
            self.step(until);
        }
    }

    pub(super) fn steps(&mut self, count: usize) {
        (0..count).for_each(|_| self.step(self.world.now() + COPY_TIME));
    }

    fn step(&mut self, until: Time) {
        self.world.step(self.copy.as_ref().map_or(until, |copy| copy.end.min(until)));
        let running = self.running();
        assert!(running.len() <= 1, "two copies run at once");
        for (node, instance) in running {
            let found = self.writes.insert(instance, self.newest + 1);
            assert_eq!(found, Some(self.newest), "node {node} runs on outdated or incomplete data");
            self.newest += 1;
        }
        self.follow_copies();
    }

    fn running(&self) -> Vec<(NodeNo, Instance)> {
        let all = (0..3).flat_map(|node| self.world.instances(node).map(move |instance| (node, instance.clone())));
        all.filter(|(_, instance)| instance.workload == "db").collect()
    }

    /// Returns the attempt that the owner has ordered since its latest start.
    fn ordered_copy(&self) -> Option<CopyAttempt> {
        self.world.managers(OWNER)?;
        let run = self.world.starts(OWNER);
        let outputs = self.world.outputs.borrow();
        let mut attempts = outputs.copies.range((OWNER, run, 0)..=(OWNER, run, u64::MAX));
        let attempt = attempts.next().map(|(_, attempt)| attempt.clone());
        assert!(attempts.next().is_none(), "two attempts write to the volume at once");
        attempt
    }

    fn end_attempt(&mut self, attempt: &CopyAttempt, result: Result<(), CopyFailure>) {
        self.world.outputs.borrow_mut().copies.remove(&(OWNER, self.world.starts(OWNER), attempt.number));
        self.report(ExecutorReport::Copied { attempt: attempt.number, result });
    }

    /// Carries out the orders for copies as the owner's daemon does, but doesn't check that the source has stopped.
    fn follow_copies(&mut self) {
        let ordered = self.ordered_copy();
        let Some(copy) = self.copy.take() else {
            if let Some(attempt) = ordered {
                self.start_copy(attempt);
            }
            return;
        };
        let is_cancelled = ordered.as_ref() != Some(&copy.attempt);
        let is_connected = self.streams(&copy.attempt).is_some_and(|streams| streams == copy.streams);
        if !is_cancelled && is_connected && self.world.now() < copy.end {
            self.copy = Some(copy);
            return;
        }
        if !is_cancelled && is_connected && copy.attempt.copy.is_final {
            self.writes.insert(copy.streams[1].instance.clone(), copy.write);
        }
        copy.streams.into_iter().for_each(|stream| self.close(stream));
        if !is_cancelled {
            let broken = CopyFailure::Disconnected { text: "the connection was lost".into(), has_sent: true };
            self.end_attempt(&copy.attempt, if is_connected { Ok(()) } else { Err(broken) });
        }
    }

    fn start_copy(&mut self, attempt: CopyAttempt) {
        let Some(streams) = self.streams(&attempt) else {
            return self.end_attempt(&attempt, Err(CopyFailure::Refused(Code::Unavailable.into())));
        };
        let [from, to] = &streams;
        self.open(from, false);
        self.open(to, true);
        let volume = self.world.volume(from.node, &from.instance).expect("the source must exist");
        self.world.engine().copy_volume(volume, to.node, to.instance.clone());
        self.writes.remove(&to.instance);
        let write = self.writes[&from.instance];
        self.copy = Some(RunningCopy { attempt, streams, write, end: self.world.now() + COPY_TIME });
    }

    /// Returns the streams to the source and the target, if both providers admit them.
    fn streams(&self, attempt: &CopyAttempt) -> Option<[Stream; 2]> {
        self.world.managers(OWNER)?;
        let CopySource::Replica(on, workload) = attempt.copy.from.clone() else { return None };
        Some([self.admit(&(on, workload))?, self.admit(&attempt.copy.to)?])
    }

    fn admit(&self, (on, workload): &(Placement, String)) -> Option<Stream> {
        let node = match *on {
            Placement::Local(_) => OWNER,
            Placement::Remote(contract) => Some(self.world.provider_of(OWNER, contract)?.0)
                .filter(|provider| self.world.are_in_touch(OWNER, *provider))?,
        };
        let (instance, _) =
            self.world.managers(node)?.vfabric.provider().admit_to_volumes(*on, workload.clone(), |_| 0).ok()?;
        Some(Stream { node, run: self.world.starts(node), instance })
    }

    fn open(&mut self, stream: &Stream, may_write: bool) {
        let event = RuntimeEvent::VolumesOpened { instance: stream.instance.clone(), may_write };
        self.world.engine().send_event(stream.node, Event::Runtime(event));
    }

    /// The provider may notice that only after the owner's next messages.
    fn close(&mut self, Stream { node, run, instance }: Stream) {
        if self.world.starts(node) == run {
            let delay = Span::millis(self.newest % COPY_TIME.0);
            self.world.engine().send_event_after(delay, node, Event::Runtime(RuntimeEvent::VolumesClosed { instance }));
        }
    }
}
