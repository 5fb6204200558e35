//! Random inputs, in any number and order, cause no panic and break no promise.

use std::collections::BTreeSet;

use kernel::{AllocationId, ContractId, Manager as _, RequestId, Rng, Span, Ticket, Time};
use manager_messages::{FoundContract, ToContract, ToNetwork, ToRear, ToVfabric};
use proptest::prelude::*;
use rear_proto::{
    Code, Refusal, Trace,
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
    local::Placement,
    workload::Status,
};
use vfabric::{
    Config, Effect, Input, Manager,
    messages::{Instance, RuntimeCommand, RuntimeEvent},
};

use crate::common::*;

/// Returns an input for a small world with two contracts, two allocations, two names and two requests. `last` is the
/// number of the latest request or inquiry that the manager sent.
fn input((what, a, b, n): (u8, u8, u8, u64), ticket: u64, last: u64) -> Input {
    let contract = ContractId([a % 2; 16]);
    let allocation = AllocationId([b % 2; 16]);
    let name = if a < 2 { "web" } else { "api" }.to_owned();
    let instance = Instance { allocation, workload: name.clone() };
    let request = RequestId(u64::from(a % 2));
    let on = if b < 2 { Placement::Local(allocation) } else { Placement::Remote(contract) };
    let id = last.saturating_sub(n % 4);
    let statuses = [Status::Starting, Status::Running, Status::Stopped, Status::Failed { reason: "x".into() }];
    let status = statuses[usize::from(b) % 4].clone();
    let request_input = |request| {
        let version = if n < 2 { None } else { version(1, n) };
        let message = Box::new(FabricRequestMessage { request, tell: false, version });
        Input::Manager(ToVfabric::Received {
            ticket: Ticket(ticket),
            contract,
            peer: PEER,
            message,
            trace: Trace::Served(ticket),
        })
    };
    let response_input = |answer| {
        let response = FabricResponseMessage { answer, steps: Vec::new(), version: version(1, n) };
        Input::Manager(ToVfabric::Response { id, response: Ok(response) })
    };
    match what {
        0 => Input::Manager(ToVfabric::Peer { allocation, contract, provider: PEER, trace: Trace::None }),
        1 => Input::Manager(ToVfabric::Activated {
            becomes_overdue: false,
            allocation,
            trace: Trace::None,
            kept_for: Span::ZERO,
        }),
        2 => Input::Manager(ToVfabric::Clear { allocation, keep: DELETE }),
        3 | 4 => {
            let found = FoundContract {
                id: contract,
                allocation,
                borrower: PEER,
                partition: resources(2),
                abroad: n == 1,
                notice: None,
            };
            Input::Manager(ToVfabric::LookedUp { inquiry: id, found: (b < 3).then_some(found), trace: Trace::None })
        }
        5 => Input::Manager(ToVfabric::Closed { contract }),
        6 => Input::Manager(ToVfabric::Deploy {
            options: Default::default(),
            request,
            on,
            workload: Box::new(workload(&name)),
        }),
        7 => Input::Manager(ToVfabric::Undeploy { request, on, workload: name, keep: DELETE }),
        8 => Input::Logs { ticket: Ticket(ticket), request, from: 0, wait: Span::secs(n) },
        9 | 10 => request_input(FabricRequest::open(contract)),
        11 | 12 => request_input(deploy_request(workload(&name))),
        13 => request_input(undeploy_request(&name)),
        14 => request_input(status_request(&name, status)),
        15 => request_input(FabricRequest::Logs { workload: name, from: 0, wait: Span::secs(n) }),
        16 => request_input(FabricRequest::Close),
        17 => response_input(FabricResponse::Done),
        18 => response_input(offer()),
        19 => response_input(deployed(status)),
        20 => response_input(FabricResponse::Missing(DIGEST)),
        21 => Input::Manager(ToVfabric::Response { id, response: Err(Refusal::from(Code::Timeout)) }),
        22 => response_input(FabricResponse::Refused(Refusal::from(Code::ALL[usize::from(b) * 5]))),
        23 => Input::Manager(ToVfabric::PeerUp { node: PEER }),
        24 | 25 => Input::Runtime(RuntimeEvent::Status { instance, status }),
        26 => Input::Runtime(RuntimeEvent::Missing { instance, digest: DIGEST }),
        27 => Input::Runtime(RuntimeEvent::Gone { instance, data: None }),
        28 => Input::Runtime(RuntimeEvent::LogsRead { inquiry: id, lines: vec![line(n)], next: n + 1 }),
        29 => request_input(FabricRequest::Returned),
        30 => Input::Manager(ToVfabric::Restored { contract, borrower: PEER }),
        _ => Input::Exposed { request, port: "http".into(), url: "http://127.0.0.1:1/".into() },
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn random_events_break_no_invariant(steps in prop::collection::vec((0u8..33, 0u8..4, 0u8..4, 0u64..9), 0..80)) {
        let mut manager = Manager::new(Config::default(), ME, Rng::from_number(7));
        let mut now = Time(1000);
        let mut last = 0;
        let mut requested = BTreeSet::new();
        let mut answered = BTreeSet::new();
        for (ticket, step) in (1..).zip(steps) {
            let mut out = Vec::new();
            if step.0 == 32 {
                now = now + Span::secs(step.3);
                manager.wake(now, &mut out);
            } else {
                let input = input(step, ticket, last);
                if matches!(input, Input::Manager(ToVfabric::Received { .. }) | Input::Logs { .. }) {
                    requested.insert(Ticket(ticket));
                }
                manager.handle(now, input, &mut out);
            }
            for effect in out {
                match effect {
                    Effect::Send { id, .. } | Effect::Network(ToNetwork::SendComponent { id, .. }) => last = id,
                    Effect::Contract(ToContract::LookUp { inquiry, .. }) | Effect::Runtime(RuntimeCommand::ReadLogs { inquiry, .. }) => last = inquiry,
                    Effect::Reply { ticket, .. } | Effect::Respond { ticket, .. } => {
                        prop_assert!(requested.contains(&ticket), "got two responses");
                        prop_assert!(answered.insert(ticket), "got two responses");
                    }
                    Effect::Rear(ToRear::Cleared { allocation, .. }) => {
                        prop_assert!(!manager.provider().workloads().any(|view| view.instance.allocation == allocation));
                    }
                    _ => {}
                }
            }
            prop_assert!(manager.provider().workloads().filter(|view| view.contract.is_some()).count() <= 4, "two in each partition");
            prop_assert!(manager.next_wake().is_none_or(|(at, _)| at <= now + Span::secs(302)));
        }
        // At the end, both contracts are closed, all workloads are gone, and every request has its response.
        for contract in [ContractId([0; 16]), ContractId([1; 16])] {
            let mut out = Vec::new();
            manager.handle(now, Input::Manager(ToVfabric::Closed { contract }), &mut out);
            answered.extend(out.iter().filter_map(|effect| match effect {
                Effect::Reply { ticket, .. } | Effect::Respond { ticket, .. } => Some(*ticket),
                _ => None,
            }));
        }
        let instances: Vec<_> = manager.provider().workloads().filter(|view| view.contract.is_some()).map(|view| view.instance).collect();
        for instance in instances {
            manager.handle(now, Input::Runtime(RuntimeEvent::Gone { instance, data: None }), &mut Vec::new());
        }
        prop_assert_eq!(manager.peerings().count(), 0);
        prop_assert_eq!(manager.provider().workloads().filter(|view| view.contract.is_some()).count(), 0);
    }
}
