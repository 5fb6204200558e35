//! Jobs in the queue: the reason for their wait, their workers, and their deadline.

use kernel::{DomainKey, FlavourId, Quantity, Resources};
use rear_proto::{
    Flavour,
    flavour::{Domain, K8Slice, Kind, Partitionable, Party, Policies},
    operator::Quota,
    price::{Period, Price},
    tasks::{Attempt, Progress, TaskEnd},
};

use super::{
    waiting::{looked_up, refuse},
    *,
};
use crate::{
    messages::{JobOrder, SlotNews},
    survey::{Access, Offer, Provider, WITHOUT_WORKER},
};

const DAY: Span = Span::secs(86_400);

pub(super) fn job(fields: &str) -> Intent {
    let tasks = "tasks: {count: 2, atOnce: 1}";
    let spec = format!("workloads: [{{name: a, image: box, resources: {{cpu: 2, memory: 1Gi}}, {tasks}, {fields}}}]");
    let text = format!("{{apiVersion: tombolo/v1, kind: Intent, metadata: {{name: test}}, spec: {{{spec}}}}}");
    parse(&text).unwrap().resolve(|_| Err(())).unwrap()
}

fn queued(intent: Intent) -> Harness {
    let mut harness = Harness::new();
    let requests = harness.submit_intent(intent);
    refuse(&mut harness, &requests);
    harness
}

fn cores(cpu: u64) -> Resources {
    let plenty = Quantity::bytes(8 << 30);
    Resources {
        cpu: Quantity::units(cpu),
        memory: plenty,
        storage: plenty,
        pods: Quantity::units(8),
        gpu: Quantity::ZERO,
    }
}

fn absent(access: Access) -> Provider {
    Provider { name: "ben".to_owned(), access, ..Provider::default() }
}

pub(super) fn offering(runtimes: &str, total: u64, free: u64, limit: Option<u64>) -> Provider {
    let flavour = Flavour {
        id: FlavourId([1; 16]),
        origin: FlavourId([1; 16]),
        epoch: Default::default(),
        owner: PROVIDER,
        domain: Domain { key: DomainKey([1; 32]), name: "ben".to_owned() },
        provider: Party { node: PROVIDER, addresses: Vec::new() },
        kind: Kind::K8Slice(K8Slice {
            runtimes: runtimes.split(' ').map(str::to_owned).collect(),
            ..K8Slice::default()
        }),
        base: cores(total),
        available: cores(free),
        properties: Default::default(),
        policies: Policies { partitionable: Some(Partitionable::default()), aggregatable: None },
        price: Price { amount: rate().amount, currency: rate().currency, period: Period::Hour, priced: Vec::new() },
        location: None,
        expires_in: DAY,
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    };
    let limit = Some(limit.map_or(Quota::whole().limit, cores));
    let offer = Offer { flavour, round_trip_ms: None, limit, used: Resources::default() };
    Provider { offers: vec![offer], ..absent(Access::Open) }
}

fn survey(harness: &mut Harness, providers: &[Provider]) -> Vec<Effect> {
    harness.handle(Input::Control {
        ticket: Ticket(2),
        id: ID,
        control: ExecutorReport::Survey(providers.into()).into(),
    })
}

#[test]
fn survey_tells_an_owner_that_preemption_would_not_free_the_storage() {
    let mut harness = queued(job("out: results"));
    let mut provider = Provider { is_of_domain: true, ..offering("oci tasks", 4, 1, None) };
    let flavour = &mut provider.offers[0].flavour;
    flavour.available.storage = kernel::Quantity::ZERO;
    let terms = rear_proto::lending::LendingTerms { youngest: Some(kernel::Time(0)), ..Default::default() };
    flavour.lending = terms;
    survey(&mut harness, &[provider]);
    let problem = harness.manager.standing(&ID).unwrap().problem.unwrap();
    assert!(problem.contains("volumes aren't deleted to make room"), "{problem}");
}

#[test]
fn survey_says_that_the_owner_is_using_the_card() {
    let mut intent = job("out: results");
    intent.workloads[0].workload.resources.gpu = Quantity::units(1);
    let mut harness = queued(intent);
    let mut provider = offering("oci tasks", 4, 4, None);
    let flavour = &mut provider.offers[0].flavour;
    flavour.base.gpu = Quantity::units(1);
    manager_messages::withheld_gpus::announce(&mut flavour.properties);
    survey(&mut harness, &[provider]);
    let problem = harness.manager.standing(&ID).unwrap().problem.unwrap();
    assert!(problem.starts_with("the owner of ben is using its GPU"), "{problem}");
}

#[test]
fn a_waiting_job_takes_a_free_card_with_the_cores_that_are_left() {
    let mut intent = job("out: results");
    intent.workloads[0].workload.resources.gpu = Quantity::units(1);
    intent.workloads[0].tasks.as_mut().unwrap().default_cpu = true;
    let mut harness = queued(intent);
    let mut provider = offering("oci tasks", 2, 1, None);
    provider.offers[0].flavour.base.gpu = Quantity::units(1);
    survey(&mut harness, std::slice::from_ref(&provider));
    assert_eq!(harness.manager.standing(&ID).unwrap().problem.unwrap(), "ben is full (not enough free GPUs)");
    assert_eq!(harness.view().tasks.unwrap().resources.cpu, Quantity::units(2));

    provider.offers[0].flavour.available.gpu = Quantity::units(1);
    let effects = survey(&mut harness, &[provider]);
    assert_eq!(harness.view().tasks.unwrap().resources.cpu, Quantity::units(1));
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Rear(_))), "{effects:?}");
}

#[test]
fn survey_gives_every_job_in_the_queue_the_true_reason() {
    let mut harness = queued(job("out: results"));
    let id = IntentId([99; 16]);
    harness.handle(Input::Submit { ticket: Ticket(1), id, intent: job("out: results"), contract: None });
    assert_eq!(harness.manager.intents_to_survey(), [(ID, true)]);
    let too_large = "the job is too large for the loan from ben: a task needs 2 cores, but the limit is cpu=1 ";
    for (provider, reason) in [
        (absent(Access::Offline), "ben is offline"),
        (offering("oci tasks", 4, 1, None), "ben is full (not enough free cores)"),
        (offering("oci tasks", 4, 1, Some(2)), "ben is full, or you have reached the loan's limit"),
        (offering("oci tasks", 4, 1, Some(1)), too_large),
        (Provider { limits: vec![cores(1)], ..absent(Access::Offline) }, too_large),
        (Provider { limits: vec![cores(1), cores(2)], ..absent(Access::Offline) }, "ben is offline"),
        (
            offering("oci tasks", 1, 1, None),
            "the job is too large for ben: a task needs 2 cores, but the offer has 1 core",
        ),
        (offering("wasm", 4, 4, None), "ben can't run containers"),
        (offering("oci", 4, 4, None), "ben can't run jobs with files"),
    ] {
        survey(&mut harness, &[provider]);
        for id in [ID, id] {
            let problem = harness.manager.standing(&id).unwrap().problem.unwrap();
            assert!(problem.starts_with(reason), "{problem}");
        }
    }
    assert_eq!(harness.manager.intents_to_survey(), [(ID, false)]);

    // The lack of an engine on this node only matters if no other provider can run the job.
    for (provider, names_own) in [(offering("oci tasks", 4, 1, Some(1)), false), (offering("wasm", 4, 4, None), true)] {
        let own = Provider { name: "this node".into(), is_this_node: true, ..offering("wasm", 4, 4, None) };
        survey(&mut harness, &[own, provider]);
        let problem = harness.manager.standing(&ID).unwrap().problem.unwrap();
        assert_eq!(problem.contains("this node can't run containers"), names_own, "{problem}");
        assert!(!problem.starts_with("this node"), "{problem}");
    }
}

fn server(fields: &str, place: &str) -> Intent {
    let workload = format!("{{name: web, resources: {{cpu: 1, memory: 1Gi}}, {fields}}}");
    let spec = format!("{{workloads: [{workload}], where: {{{place}}}}}");
    let text = format!("{{apiVersion: tombolo/v1, kind: Intent, metadata: {{name: test}}, spec: {spec}}}");
    parse(&text).unwrap().resolve(|_| Err(())).unwrap()
}

#[test]
fn survey_names_a_provider_that_offers_nothing() {
    let mut harness = queued(server("image: box", ""));
    survey(&mut harness, &[Provider { limits: vec![cores(4)], ..absent(Access::Open) }]);
    let problem = harness.manager.standing(&ID).unwrap().problem.unwrap();
    assert!(problem.contains("ben isn't offering any capacity"), "{problem}");
}

#[test]
fn survey_names_the_limit_of_a_loan_that_a_server_exceeds() {
    let mut harness = queued(server("image: box", ""));
    let mut provider = offering("oci", 4, 4, None);
    provider.offers[0].limit = Some(Resources { cpu: Quantity::millis(500), ..cores(4) });
    let small = Provider { name: "carla".into(), ..offering("oci", 0, 0, None) };
    survey(&mut harness, &[small.clone(), provider.clone()]);
    assert_eq!(
        harness.manager.standing(&ID).unwrap().problem.unwrap(),
        "no provider can run web: it is too large for the loan from ben: it needs 1 core, but the limit is cpu=500m \
         (request less, or ask for a higher limit); it is too large for carla: it needs 1 core, but the offer has 0 cores in total"
    );
    // Waiting helps if another provider is merely full.
    survey(&mut harness, &[provider, Provider { name: "carla".into(), ..offering("oci", 4, 0, None) }]);
    assert!(harness.manager.standing(&ID).unwrap().problem.unwrap().starts_with("no node for containers has 1 core"));
}

#[test]
fn survey_names_the_condition_that_rules_out_every_provider() {
    let mut cluster = offering("oci", 4, 4, None);
    let (name, value) = rear_proto::flavour::FROM_CLUSTER;
    cluster.offers[0].flavour.properties.additional.insert(name.to_owned(), value.to_owned());
    let udp = "image: box, ports: [{name: dns, port: 53, protocol: udp}]";
    for (fields, place, reason) in [
        (udp, "", "can't forward UDP ports (ask the cluster's operator"),
        ("image: library.internal/box:1", "", "can't pull images from your library (push the image"),
        ("image: box", "location: FR", "isn't in FR (change `where.location`)"),
        ("image: box", "tags: [ssd]", "doesn't have the tag ssd"),
        ("image: box", "architecture: riscv64", "has the architecture"),
        ("image: box", "latencyMs: 5", "has a latency that is unknown or above 5 ms"),
        (udp, "domains: [carla]", "isn't in domain carla"),
        (udp, "notDomains: [ben]", "is excluded"),
    ] {
        let mut harness = queued(server(fields, place));
        assert_eq!(harness.manager.intents_to_survey(), [(ID, true)]);
        survey(&mut harness, std::slice::from_ref(&cluster));
        assert_eq!(harness.manager.intents_to_survey(), [(ID, false)]);
        let expected = format!("no provider can run web: ben {reason}");
        let problem = harness.manager.standing(&ID).unwrap().problem.unwrap();
        assert!(problem.starts_with(&expected), "{problem}");
        harness.now = harness.now + DAY;
        harness.wake();
        harness.restart();
        assert!(harness.view().reason.unwrap().starts_with(&expected));
    }
}

#[test]
fn survey_names_a_requested_domain_that_offers_nothing() {
    let mut harness = queued(server("image: box", "domains: [carla]"));
    survey(&mut harness, &[offering("oci", 4, 4, None), Provider { name: "carla".into(), ..absent(Access::Open) }]);
    let problem = harness.manager.standing(&ID).unwrap().problem.unwrap();
    assert!(problem.starts_with("no provider can run web: carla isn't offering any capacity"), "{problem}");
}

#[test]
fn survey_names_a_former_lender_only_if_it_explains_the_wait() {
    let small = Provider { name: "carla".into(), ..offering("oci", 0, 0, None) };
    for (place, others, is_named) in
        [("domains: [ben]", vec![small.clone()], true), ("", Vec::new(), true), ("", vec![small], false)]
    {
        let mut harness = queued(server("image: box", place));
        survey(&mut harness, &[others, vec![absent(Access::Ended)]].concat());
        let problem = harness.manager.standing(&ID).unwrap().problem.unwrap();
        assert_eq!(problem.contains("ben no longer lends to this domain"), is_named, "{problem}");
    }
}

#[test]
fn survey_leaves_out_laptops() {
    let mut harness = queued(job("out: results"));
    let laptop = |access| Provider { name: "laptop".into(), is_laptop: true, ..absent(access) };
    survey(&mut harness, &[laptop(Access::Offline), laptop(Access::Open), offering("oci tasks", 4, 1, None)]);
    assert_eq!(harness.manager.standing(&ID).unwrap().problem.unwrap(), "ben is full (not enough free cores)");
}

#[test]
fn shortage_names_the_abilities_that_other_providers_lack() {
    let mut harness = queued(server("image: box, ports: [{name: dns, port: 53, protocol: udp}]", ""));
    survey(&mut harness, &[offering("oci", 4, 4, None)]);
    survey(&mut harness, &[offering("oci", 4, 4, None), offering("oci udp", 4, 0, None)]);
    assert_eq!(
        harness.manager.standing(&ID).unwrap().problem.unwrap(),
        "no node for containers that can forward UDP ports has 1 core and 1Gi of memory free for web"
    );
}

#[test]
fn job_keeps_its_worker_until_only_a_cluster_turns_up() {
    let mut harness = queued(job(""));
    let cluster = offering("oci", 4, 4, None);
    let deadline = harness.view().standing.deadline;
    harness.now = harness.now + Span::millis(10);
    survey(&mut harness, &[absent(Access::Offline)]);
    survey(&mut harness, &[offering("oci tasks", 4, 0, None), cluster.clone()]);
    assert_eq!(harness.manager.has_workers("test"), Some(true));
    assert_eq!(looked_up(&survey(&mut harness, &[cluster])).len(), 1);
    assert_eq!((harness.manager.has_workers("test"), harness.view().standing.deadline), (Some(false), deadline));
    assert_eq!(harness.view().workloads[0].notes, [WITHOUT_WORKER]);
}

#[test]
fn job_that_gives_up_remembers_why() {
    let mut harness = queued(job(""));
    survey(&mut harness, &[absent(Access::Offline)]);
    harness.now = harness.now + DAY;
    assert_eq!(harness.view().standing.deadline, Some(harness.now));
    harness.wake();
    harness.restart();
    assert_eq!(harness.view().reason.as_deref(), Some("ben is offline; gave up after 1d"));
}

#[test]
fn job_that_loses_its_slots_gives_up_after_a_week_and_keeps_its_results() {
    let mut harness = Harness::new();
    let request = harness.submit_intent(job(""))[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    harness.handle(ready(request, 1));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    let end = TaskEnd { attempt: Attempt::first(1), failure: None, duration: Span::secs(1) };
    for news in [SlotNews::Connected { connection: 1, progress: Progress::default() }, SlotNews::Ended(end)] {
        harness.handle(Input::Control {
            ticket: Ticket(2),
            id: ID,
            control: ExecutorReport::Workers(vec![(request, news)]).into(),
        });
    }
    let requests = looked_up(&harness.handle(ended(request)));
    refuse(&mut harness, &requests);
    harness.now = harness.now + DAY.times(7);
    assert_eq!(harness.view().standing.deadline, Some(harness.now));
    assert!(!harness.wake().iter().any(|effect| matches!(effect, Effect::Job(JobOrder::Forget { .. }))));
    assert_eq!((harness.view().phase, harness.view().tasks.unwrap().succeeded), (Phase::Failed, 1));

    let retry =
        Input::Control { ticket: Ticket(2), id: ID, control: UserCommand::RetryTasks(Default::default()).into() };
    let requests = looked_up(&harness.handle(retry));
    refuse(&mut harness, &requests);
    assert_eq!(harness.view().standing.deadline, Some(harness.now + DAY.times(7)));
}

#[test]
fn reason_before_the_first_survey_has_no_byte_counts_or_cut_text() {
    for code in [rear_proto::Code::Unavailable, rear_proto::Code::QuotaExceeded] {
        let mut harness = Harness::new();
        let mut intent = job("");
        intent.workloads[0].workload.resources.storage = Quantity::bytes((2 << 30) + 12_345);
        let request = harness.submit_intent(intent)[0];
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        let refusal = rear_proto::Refusal::new(code, "storage 2147495993 is in use; ".repeat(9));
        harness.handle(Input::Manager(ToOrchestrator::Failed { request, refusal }));
        let problem = harness.view().standing.problem.unwrap();
        assert!(problem.contains("2048.1Mi of"), "{problem}");
        assert!(!problem.contains('…'), "{problem}");
    }
}

/// Returns an intent with a server whose replicas each need two cores.
fn two_core_server(replicas: u16) -> Intent {
    let mut server = intent(&[("web", replicas)]);
    server.workloads[0].workload.ports = vec![Port::tcp("http", 80)];
    server.workloads[0].workload.resources.cpu = Quantity::units(2);
    server
}

#[test]
fn server_only_waits_for_a_day_if_it_would_fit_on_a_busy_machine() {
    let minute = Span::secs(60);
    for (intent, provider, wait) in [
        (two_core_server(1), offering("wasm", 4, 0, None), DAY),
        (two_core_server(2), offering("wasm", 4, 3, None), DAY),
        (two_core_server(3), offering("wasm", 4, 4, None), minute),
        (two_core_server(2), offering("wasm", 4, 0, Some(3)), minute),
        (two_core_server(1), offering("wasm", 1, 1, None), minute),
        (two_core_server(1), offering("oci", 4, 0, None), minute),
        (two_core_server(1), absent(Access::Offline), minute),
        (Intent { wait: Some(Span::secs(5)), ..two_core_server(1) }, offering("wasm", 4, 0, None), Span::secs(5)),
    ] {
        let mut harness = queued(intent);
        survey(&mut harness, std::slice::from_ref(&provider));
        assert_eq!(harness.view().standing.deadline, Some(harness.now + wait), "{provider:?}");
    }
}

#[test]
fn server_that_finds_every_offer_too_expensive_gives_up_after_a_minute() {
    let mut harness = Harness::new();
    let request = harness.submit_intent(two_core_server(1))[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    let refusal = rear_proto::Refusal::new(rear_proto::Code::PriceTooLow, "it costs more");
    harness.handle(Input::Manager(ToOrchestrator::Failed { request, refusal }));
    survey(&mut harness, &[offering("wasm", 4, 4, None)]);
    assert_eq!(harness.view().standing.deadline, Some(harness.now + Span::secs(60)));
}

#[test]
fn server_behind_a_busy_machine_starts_hours_later_even_after_a_restart() {
    let mut harness = queued(two_core_server(1));
    survey(&mut harness, &[offering("wasm", 4, 0, None)]);
    harness.now = harness.now + Span::secs(7200);
    let requests = looked_up(&harness.restart());
    refuse(&mut harness, &requests);
    assert_eq!(harness.view().phase, Phase::Discovering);

    let request = looked_up(&harness.wake())[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([1; 16])) }));
    assert_eq!(harness.view().phase, Phase::Deploying);
}

#[test]
fn server_names_the_quota_that_is_in_its_way() {
    let mut harness = queued(two_core_server(1));
    let mut provider = offering("wasm", 8, 1, Some(3));
    survey(&mut harness, std::slice::from_ref(&provider));
    let problem = harness.view().standing.problem.unwrap();
    assert!(problem.contains("ben is full, or you have reached the loan's limit"), "{problem}");

    provider.offers[0].used.cpu = Quantity::units(2);
    survey(&mut harness, &[provider]);
    let expected = "no room for web yet: you have reached the loan's limit at ben (other workloads use too much of its \
                    quota of 3 cores)";
    assert_eq!(harness.view().standing.problem.as_deref(), Some(expected));
}

#[test]
fn server_says_that_its_only_provider_is_draining() {
    let mut harness = queued(two_core_server(1));
    survey(&mut harness, &[absent(Access::Draining)]);
    assert_eq!(harness.view().standing.problem.as_deref(), Some("no provider can run web: ben is draining"));
}
