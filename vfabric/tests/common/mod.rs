//! Test support: gives a manager inputs, and describes each effect in a few words.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::collections::BTreeMap;

use kernel::{
    AllocationId, ContractId, Digest, Manager as _, NodeId, Quantity, RequestId, Resources, Rng, Span, Ticket, Time,
};
use manager_messages::{FoundContract, Keep, ToContract, ToNetwork, ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{
    Code, Epoch, Refusal, Row, Table, Trace,
    data::{DataReport, Deletion},
    fabric::{
        FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage, Report, ResourceOffer,
        StatusUpdate, Undeploy, Undeployed,
    },
    local::Placement,
    workload::{Deployment, LogLine, Port, Program, Restart, Status},
};
use vfabric::{
    Config, Effect, Input, Manager,
    messages::{Instance, RuntimeCommand, RuntimeEvent, Target},
};

pub const ME: NodeId = NodeId([1; 32]);
pub const PEER: NodeId = NodeId([2; 32]);
pub const CONTRACT: ContractId = ContractId([3; 16]);
pub const ALLOCATION: AllocationId = AllocationId([4; 16]);
pub const DIGEST: Digest = Digest([5; 32]);
pub const DELETE: Keep = Keep::Nothing(Deletion::Owner);
pub const WEB: RequestId = RequestId(7);
pub const HERE: Placement = Placement::Local(ALLOCATION);
pub const THERE: Placement = Placement::Remote(CONTRACT);

/// A web server that uses one core and 64 MiB.
pub fn workload(name: &str) -> Deployment {
    Deployment {
        name: name.to_owned(),
        program: Program::Component { digest: DIGEST, size: 1000, mounts: Default::default() },
        resources: resources(1),
        ports: vec![Port { name: "http".to_owned(), port: 80 }],
        args: Vec::new(),
        env: BTreeMap::new(),
        restart: Restart::Always,
        wall: None,
        reach: Vec::new(),
        purpose: rear_proto::workload::Purpose::Other,
    }
}

/// The default settings, but without regular checks of open peerings.
pub fn config() -> Config {
    Config { check_every: Span::secs(1_000_000), lease: Span::secs(3_000_000), ..Config::default() }
}

/// The given number of cores, with 64 MiB each.
pub fn resources(cores: u64) -> Resources {
    Resources { cpu: Quantity::units(cores), memory: Quantity::bytes(cores * (64 << 20)), ..Resources::default() }
}

pub fn instance(name: &str) -> Instance {
    Instance { allocation: ALLOCATION, workload: name.to_owned() }
}

pub fn signed() -> FoundContract {
    FoundContract {
        id: CONTRACT,
        allocation: ALLOCATION,
        borrower: PEER,
        partition: resources(2),
        abroad: false,
        notice: None,
    }
}

pub fn failed(reason: &str) -> Status {
    Status::Failed { reason: reason.into() }
}

pub fn version(starts: u32, changes: u64) -> Option<Epoch> {
    Some(Epoch { starts, changes })
}

pub fn deploy_request(workload: Deployment) -> FabricRequest {
    FabricRequest::deploy(workload, Default::default())
}

pub fn undeploy_request(name: &str) -> FabricRequest {
    undeploy_keeping(name, DELETE)
}

pub fn undeploy_keeping(name: &str, keep: Keep) -> FabricRequest {
    FabricRequest::Undeploy(Undeploy { workload: name.to_owned(), keep, wants_log: false })
}

pub fn status_request(name: &str, status: Status) -> FabricRequest {
    let report = Report { status, data: Default::default() };
    FabricRequest::Status(Box::new(StatusUpdate { workload: name.to_owned(), report, notice: None, eviction: None }))
}

pub fn deployed(status: Status) -> FabricResponse {
    FabricResponse::Deployed(Report { status, data: Default::default() })
}

/// A manager with its clock and its stored rows.
pub struct ManagerTest {
    pub manager: Manager,
    pub now: Time,
    /// The effects of the latest input.
    pub effects: Vec<Effect>,
    ticket: u64,
    /// The number of the latest request or inquiry of each kind.
    latest: BTreeMap<&'static str, u64>,
    /// The stored rows.
    rows: Vec<Row>,
    config: Config,
}

impl ManagerTest {
    pub fn new() -> Self {
        Self::with(config())
    }

    pub fn with(config: Config) -> Self {
        let mut manager = Manager::new(config.clone(), ME, Rng::from_number(1));
        let mut out = Vec::new();
        manager.start(Time(0), 1, &mut out);
        assert!(matches!(&out[..], [Effect::Runtime(RuntimeCommand::Sweep { keep })] if keep.is_empty()), "{out:?}");
        Self {
            manager,
            now: Time(1_000_000),
            effects: Vec::new(),
            ticket: 0,
            latest: BTreeMap::new(),
            rows: Vec::new(),
            config,
        }
    }

    /// Restarts the node with its stored rows.
    pub fn restart(&mut self) -> &mut Self {
        self.manager = Manager::new(self.config.clone(), ME, Rng::from_number(2));
        for row in &self.rows {
            self.manager.restore(row.table, &row.key, row.value.as_ref().unwrap()).unwrap();
        }
        let mut out = Vec::new();
        self.manager.start(self.now, 2, &mut out);
        assert!(matches!(&out[..], [Effect::Runtime(RuntimeCommand::Sweep { keep })] if keep.is_empty()), "{out:?}");
        self
    }

    /// Gives the manager an input, and checks the descriptions of its effects.
    pub fn on(&mut self, input: Input, expected: &[&str]) -> &mut Self {
        let text = format!("{input:?}");
        let effects = self.effects_of(input);
        assert_eq!(effects, expected, "after {text}");
        self
    }

    /// Gives the manager an input; returns the descriptions of its effects.
    pub fn effects_of(&mut self, input: Input) -> Vec<String> {
        let mut out = Vec::new();
        self.manager.handle(self.now, input, &mut out);
        self.describe_all(&out)
    }

    /// Advances time and runs all timers that come due; returns the descriptions of the effects.
    pub fn advance(&mut self, span: Span) -> Vec<String> {
        let until = self.now + span;
        let effects = std::iter::from_fn(|| self.wake(until)).flatten().collect();
        self.now = until;
        effects
    }

    /// Advances time until the manager has an effect, at most a minute.
    pub fn next_effects(&mut self) -> Vec<String> {
        let until = self.now + Span::secs(60);
        std::iter::from_fn(|| self.wake(until)).find(|effects| !effects.is_empty()).expect("no effect within a minute")
    }

    /// Runs the next timer if it is due by `until`; returns the descriptions of the effects.
    fn wake(&mut self, until: Time) -> Option<Vec<String>> {
        let (at, _) = self.manager.next_wake().filter(|(at, _)| *at <= until)?;
        self.now = self.now.max(at);
        let mut out = Vec::new();
        self.manager.wake(self.now, &mut out);
        Some(self.describe_all(&out))
    }

    pub fn quiet_for(&mut self, span: Span) -> &mut Self {
        let effects = self.advance(span);
        assert!(effects.is_empty(), "{effects:?}");
        self
    }

    /// Delivers a request of the remote party, and checks the effects. Tickets count from 1.
    pub fn receives(&mut self, request: FabricRequest, expected: &[&str]) -> &mut Self {
        self.receives_with(request, None, expected)
    }

    pub fn receives_with(&mut self, request: FabricRequest, version: Option<Epoch>, expected: &[&str]) -> &mut Self {
        let input = self.request_input(request, version);
        self.on(input, expected)
    }

    /// Delivers a request of the remote party; returns the descriptions of the effects.
    pub fn effects_of_request(&mut self, request: FabricRequest) -> Vec<String> {
        let input = self.request_input(request, None);
        self.effects_of(input)
    }

    pub fn request_input(&mut self, request: FabricRequest, version: Option<Epoch>) -> Input {
        self.ticket += 1;
        let message = Box::new(FabricRequestMessage { request, tell: true, version });
        let trace = Trace::Served(self.ticket);
        Input::Manager(ToVfabric::Received {
            ticket: Ticket(self.ticket),
            contract: CONTRACT,
            peer: PEER,
            message,
            trace,
        })
    }

    /// Delivers the remote party's response to the latest request of a kind.
    pub fn responds(&mut self, kind: &'static str, answer: FabricResponse, expected: &[&str]) -> &mut Self {
        self.responds_with(kind, answer, None, expected)
    }

    pub fn responds_with(
        &mut self,
        kind: &'static str,
        answer: FabricResponse,
        version: Option<Epoch>,
        expected: &[&str],
    ) -> &mut Self {
        let id = self.number(kind);
        self.on(
            Input::Manager(ToVfabric::Response {
                id,
                response: Ok(FabricResponseMessage { answer, steps: Vec::new(), version }),
            }),
            expected,
        )
    }

    pub fn refuses(&mut self, kind: &'static str, code: Code, expected: &[&str]) -> &mut Self {
        self.responds(kind, FabricResponse::Refused(Refusal::new(code, "no")), expected)
    }

    /// Reports that the latest request of a kind got no response.
    pub fn times_out(&mut self, kind: &'static str, expected: &[&str]) -> &mut Self {
        let id = self.number(kind);
        self.on(Input::Manager(ToVfabric::Response { id, response: Err(Code::Timeout.into()) }), expected)
    }

    pub fn number(&self, kind: &str) -> u64 {
        *self.latest.get(kind).unwrap_or_else(|| panic!("no {kind} was sent"))
    }

    // -- common states --------------------------------------------------------------------------------------

    /// A borrower with an open peering.
    pub fn borrower() -> Self {
        let mut test = Self::new();
        test.on(peer(), &["did ResourceRequestSent in Own(1)", "send ResourceRequest traced in Own(1)"]).responds(
            "ResourceRequest",
            offer(),
            &["did ConsumerTold in Own(1)", "peered in Own(1)"],
        );
        test
    }

    /// A provider with an open peering.
    pub fn provider() -> Self {
        Self::provider_with(config())
    }

    pub fn provider_with(config: Config) -> Self {
        Self::provider_of(config, signed())
    }

    pub fn provider_of(config: Config, contract: FoundContract) -> Self {
        let mut test = Self::with(config);
        test.receives(FabricRequest::open(CONTRACT), &["look up in Served(1)"]);
        let found = test.looked_up(Some(contract));
        test.on(found, &["did ProviderTold in Served(1)", "peered in Served(1)"]).on(
            Input::Manager(ToVfabric::Activated {
                becomes_overdue: false,
                allocation: ALLOCATION,
                trace: Trace::Served(1),
                kept_for: Span::ZERO,
            }),
            &["did ResourceOfferSent in Served(1)", "reply 1 offer of cpu 2, memory 128Mi"],
        );
        test
    }

    /// A provider with a running web server.
    pub fn hosting() -> Self {
        let mut test = Self::provider();
        test.receives(deploy_request(workload("web")), &["start web within cpu 2, memory 128Mi"])
            .on(status("web", Status::Running), &["reply 2 deployed Running"]);
        test
    }

    pub fn looked_up(&self, found: Option<FoundContract>) -> Input {
        Input::Manager(ToVfabric::LookedUp { inquiry: self.number("inquiry"), found, trace: Trace::None })
    }

    fn describe_all(&mut self, out: &[Effect]) -> Vec<String> {
        self.effects = out.to_vec();
        // Terms go with every Deploy.
        let out = out.iter().filter(|effect| !matches!(effect, Effect::Orchestrator(ToOrchestrator::Terms { .. })));
        out.map(|effect| self.describe(effect)).collect()
    }

    fn describe(&mut self, effect: &Effect) -> String {
        match effect {
            Effect::Send { id, message, trace, .. } => {
                let (kind, more) = match &message.request {
                    FabricRequest::ResourceRequest(_) => ("ResourceRequest", String::new()),
                    FabricRequest::Deploy(deploy) => ("Deploy", format!(" {}", deploy.workload.name)),
                    FabricRequest::Undeploy(undeploy) => ("Undeploy", format!(" {}", undeploy.workload)),
                    FabricRequest::Status(update) => {
                        ("Status", format!(" {} {}", update.workload, status_text(&update.report.status)))
                    }
                    FabricRequest::Logs { workload, from: u64::MAX, .. } => {
                        ("Logs", format!(" {workload} from its end"))
                    }
                    FabricRequest::Logs { workload, from, .. } => ("Logs", format!(" {workload} from {from}")),
                    FabricRequest::Close => ("Close", String::new()),
                    FabricRequest::Returned => ("Returned", String::new()),
                };
                self.latest.insert(kind, *id);
                let traced = if message.tell { format!(" traced in {trace:?}") } else { String::new() };
                format!("send {kind}{more}{traced}")
            }
            Effect::Network(ToNetwork::SendComponent { id, digest, .. }) => {
                self.latest.insert("Ship", *id);
                format!("send component {}", &digest.to_string()[..4])
            }
            Effect::Reply { ticket, response } => {
                let answer = match &response.answer {
                    FabricResponse::ResourceOffer(offer) => format!("offer of {}", offer.resources),
                    FabricResponse::Deployed(report) => format!("deployed {}", status_text(&report.status)),
                    FabricResponse::Missing(_) => "missing".to_owned(),
                    FabricResponse::Logs { lines, next } => format!("{} lines, next {next}", lines.len()),
                    FabricResponse::Undeployed(Undeployed { lines, .. }) => match lines.last() {
                        Some(last) => format!("{} lines, next {}", lines.len(), last.seq + 1),
                        None => "done".to_owned(),
                    },
                    FabricResponse::Done => "done".to_owned(),
                    FabricResponse::Refused(refusal) => refusal.to_string(),
                };
                format!("reply {} {answer}", ticket.0)
            }
            Effect::Contract(ToContract::LookUp { inquiry, trace, .. }) => {
                self.latest.insert("inquiry", *inquiry);
                format!("look up in {trace:?}")
            }
            Effect::Peered { trace, .. } => format!("peered in {trace:?}"),
            Effect::Rear(ToRear::Unpeered { refusal, .. }) => format!("unpeered {}", refusal.code()),
            Effect::Rear(ToRear::Cleared { .. }) => "cleared".to_owned(),
            Effect::Rear(ToRear::Slot { .. }) => "slot".to_owned(),
            Effect::Rear(ToRear::Stateless { on, .. }) => format!("stateless {on}"),
            Effect::Rear(ToRear::Yielded { .. }) => "yielded".to_owned(),
            Effect::Orchestrator(ToOrchestrator::Notice { left, .. }) => format!("notice of {left}"),
            Effect::Runtime(RuntimeCommand::Hold { grace, .. }) => format!("hold with {grace}"),
            Effect::Runtime(RuntimeCommand::Resume { .. }) => "resume".to_owned(),
            Effect::Runtime(RuntimeCommand::RestorePriority { .. }) => "restore priority".to_owned(),
            Effect::Runtime(RuntimeCommand::Reconnect { instance, .. }) => format!("reconnect {}", instance.workload),
            Effect::Vacated { .. } => "vacated".to_owned(),
            Effect::Orchestrator(ToOrchestrator::Status { request, status }) => {
                format!("status {} {}", request.0, status_text(status))
            }
            Effect::Orchestrator(ToOrchestrator::LastLines { request, lines }) => {
                format!("last lines {} {}", request.0, lines.len())
            }
            Effect::Orchestrator(ToOrchestrator::Undeployed { request, .. }) => format!("undeployed {}", request.0),
            Effect::Orchestrator(ToOrchestrator::Exposed { request, port, url }) => {
                format!("exposed {} {port} {url}", request.0)
            }
            Effect::Runtime(RuntimeCommand::Start { instance, within, abroad, .. }) => {
                format!("start {} within {within}{}", instance.workload, if *abroad { " abroad" } else { "" })
            }
            Effect::Runtime(RuntimeCommand::Stop { instance, grace, .. }) => {
                format!("stop {} in {grace}", instance.workload)
            }
            Effect::Runtime(RuntimeCommand::ReadLogs { inquiry, instance, from, wait }) => {
                self.latest.insert("read", *inquiry);
                if *from == u64::MAX {
                    return format!("read the end of {}", instance.workload);
                }
                format!("read {} from {from} wait {wait}", instance.workload)
            }
            Effect::Runtime(RuntimeCommand::Sweep { keep }) => format!("sweep except {}", keep.len()),
            Effect::Expose { request, target, name, port } => {
                let place = match target {
                    Target::Here(instance) => format!("{} here", instance.workload),
                    Target::There { workload, .. } => format!("{workload} there"),
                };
                format!("expose {} {name} {port} of {place}", request.0)
            }
            Effect::Unexpose { request } => format!("unexpose {}", request.0),
            Effect::Respond { ticket, result } => match result {
                Ok((lines, next)) => format!("respond {} {} lines, next {next}", ticket.0, lines.len()),
                Err(refusal) => format!("respond {} {}", ticket.0, refusal.code()),
            },
            Effect::Keep(row) => {
                assert_eq!(row.table, Table::Workloads);
                let word = if row.value.is_some() { "store" } else { "delete" };
                let text = format!("{word} {}", String::from_utf8_lossy(&row.key[16..]));
                self.rows.retain(|kept| kept.key != row.key);
                self.rows.extend(row.value.is_some().then(|| row.clone()));
                text
            }
            Effect::StepDone(trace, action) => format!("did {action:?} in {trace:?}"),
            Effect::Rear(ToRear::Silent { lasts, .. }) => format!("silent for {lasts}"),
            Effect::Rear(ToRear::DataFound { .. }) => "data found".to_owned(),
            Effect::Rear(ToRear::Occupied { used, .. }) => format!("occupies {} + {}", used.running, used.stopped),
            Effect::Rear(ToRear::Written { bytes, .. }) => format!("written {bytes}"),
            Effect::Runtime(RuntimeCommand::Adjust { options, .. }) => format!("allow {}", options.allowance),
            Effect::Orchestrator(ToOrchestrator::Volumes { state, .. }) => format!("volumes {state:?}"),
            Effect::Orchestrator(ToOrchestrator::VolumeUse { used, .. }) => format!("used {:?}", used.values()),
            Effect::Orchestrator(ToOrchestrator::Warnings { warnings, .. }) => format!("{} warnings", warnings.len()),
            Effect::Rear(ToRear::Heard { .. }) => "heard".to_owned(),
            other => panic!("unexpected effect: {other:?}"),
        }
    }
}

/// Returns a status in a word, with its reason if it has one.
pub fn status_text(status: &Status) -> String {
    match status {
        Status::Failed { reason } => format!("Failed: {reason}"),
        Status::BackingOff { reason, .. } => format!("BackingOff: {reason}"),
        Status::Starting => "Starting".to_owned(),
        Status::Running => "Running".to_owned(),
        Status::Succeeded => "Succeeded".to_owned(),
        Status::Stopped => "Stopped".to_owned(),
    }
}

pub fn peer() -> Input {
    Input::Manager(ToVfabric::Peer { allocation: ALLOCATION, contract: CONTRACT, provider: PEER, trace: Trace::Own(1) })
}

pub fn offer() -> FabricResponse {
    FabricResponse::ResourceOffer(Box::new(ResourceOffer { resources: resources(2), ..ResourceOffer::default() }))
}

pub fn deploy(on: Placement) -> Input {
    Input::Manager(ToVfabric::Deploy {
        options: Default::default(),
        request: WEB,
        on,
        workload: Box::new(workload("web")),
    })
}

pub fn undeploy(on: Placement) -> Input {
    Input::Manager(ToVfabric::Undeploy { request: WEB, on, workload: "web".to_owned(), keep: DELETE })
}

pub fn status(name: &str, status: Status) -> Input {
    Input::Runtime(RuntimeEvent::Status { instance: instance(name), status })
}

pub fn gone(name: &str) -> Input {
    Input::Runtime(RuntimeEvent::Gone { instance: instance(name), data: None })
}

pub fn report(volumes: &[&str], bytes: u64) -> DataReport {
    let mut report = DataReport::default();
    (report.volumes, report.bytes) = (volumes.iter().map(|&name| name.to_owned()).collect(), bytes);
    report
}

pub fn closed() -> Input {
    Input::Manager(ToVfabric::Closed { contract: CONTRACT })
}

pub fn clear() -> Input {
    Input::Manager(ToVfabric::Clear { allocation: ALLOCATION, keep: DELETE })
}

pub fn line(seq: u64) -> LogLine {
    LogLine { seq, stderr: false, text: "hello".to_owned() }
}
