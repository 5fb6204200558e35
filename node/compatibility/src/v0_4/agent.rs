//! Generated: the public API of `agent` in version 0.4 (commit ef7118f0).
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.

use crate::support::*;

fn Agent_1() { match any_value::<agent::Agent>() { agent::Agent { .. } => {} } }
fn Agent_handle_network_input_1() { let _: fn(&mut agent::Agent, kernel::Time, _) = <agent::Agent>::handle_network_input; }
fn Agent_take_network_actions_1() { let _: fn(&mut agent::Agent) -> Vec<_> = <agent::Agent>::take_network_actions; }
fn Agent_new_1() { let _: fn(agent::Config, rear_proto::local::NodeIdentity, kernel::Rng) -> agent::Agent = <agent::Agent>::new; }
fn Agent_shuffle_1() { let _: fn(&mut agent::Agent, kernel::Rng) = <agent::Agent>::shuffle; }
fn Agent_restore_1() { let _: fn(&mut agent::Agent, rear_proto::Table, &[u8], &[u8]) -> Result<(), rear_proto::RecordError> = <agent::Agent>::restore; }
fn Agent_start_1() { let _: fn(&mut agent::Agent, kernel::Time, u32) -> agent::Batch = <agent::Agent>::start; }
fn Agent_handle_1() { let _: fn(&mut agent::Agent, kernel::Time, agent::Event) -> agent::Batch = <agent::Agent>::handle; }
fn Agent_remove_archived_1() { let _: fn(&mut agent::Agent, kernel::Time, kernel::Ticket, &[u8]) -> agent::Batch = <agent::Agent>::remove_archived; }
fn Agent_change_lending_1() { let _: fn(&mut agent::Agent, kernel::Time, kernel::Ticket, _) -> agent::Batch = <agent::Agent>::change_lending; }
fn Agent_change_evictions_1() { let _: fn(&mut agent::Agent, kernel::Time, kernel::Ticket, _) -> agent::Batch = <agent::Agent>::change_evictions; }
fn Agent_next_wake_1() { let _: fn(&agent::Agent) -> Option<kernel::Wake> = <agent::Agent>::next_wake; }
fn Agent_wake_1() { let _: fn(&mut agent::Agent, kernel::Time) -> agent::Batch = <agent::Agent>::wake; }
const fn Agent_managers_1() { std::mem::forget(<agent::Agent>::managers(any_value::<&agent::Agent>())); }
fn Agent_managers_2() { let _: for<'this> fn(&'this agent::Agent) -> &'this agent::Managers = <agent::Agent>::managers; }
fn Agent_waiting_1() { let _: fn(&agent::Agent) -> usize = <agent::Agent>::waiting; }
fn Agent_2() { implements!(agent::Agent: Send + Sync + Unpin + std::fmt::Debug); }
fn Batch_1() { match any_value::<agent::Batch>() { agent::Batch { rows, outputs, actions } => { exactly!(rows: Vec<rear_proto::Row>, outputs: Vec<agent::Output>, actions: Vec<rear_proto::Action>); let _ = agent::Batch { rows, outputs, actions }; } } }
fn Batch_2() { implements!(agent::Batch: Default + Send + Sync + Unpin + std::fmt::Debug); }
fn Command_1() {
    match any_value::<agent::Command>() {
        agent::Command::Submit { id, intent, contract } => { exactly!(id: kernel::IntentId, intent: _, contract: Option<kernel::ContractId>); let _ = agent::Command::Submit { id, intent, contract }; }
        agent::Command::Update { id, intent } => { exactly!(id: kernel::IntentId, intent: _); let _ = agent::Command::Update { id, intent }; }
        agent::Command::Delete(f0) => { exactly!(f0: kernel::IntentId); let _ = agent::Command::Delete(f0); }
        agent::Command::DeleteWithData(f0) => { exactly!(f0: kernel::IntentId); let _ = agent::Command::DeleteWithData(f0); }
        agent::Command::DeleteData(f0) => { exactly!(f0: kernel::IntentId); let _ = agent::Command::DeleteData(f0); }
        agent::Command::Restore(f0) => { exactly!(f0: kernel::IntentId); let _ = agent::Command::Restore(f0); }
        agent::Command::Control(f0, f1) => { exactly!(f0: kernel::IntentId, f1: _); let _ = agent::Command::Control(f0, f1); }
        agent::Command::Logs { intent, workload, from, wait } => { exactly!(intent: kernel::IntentId, workload: Option<String>, from: u64, wait: kernel::Span); let _ = agent::Command::Logs { intent, workload, from, wait }; }
        agent::Command::Discover { selector, k, explain } => { exactly!(selector: rear_proto::Selector, k: usize, explain: bool); let _ = agent::Command::Discover { selector, k, explain }; }
        agent::Command::Offer(f0) => { exactly!(f0: Box<_>); let _ = agent::Command::Offer(f0); }
        agent::Command::Withdraw(f0) => { exactly!(f0: kernel::FlavourId); let _ = agent::Command::Withdraw(f0); }
        agent::Command::Drain(f0) => { exactly!(f0: bool); let _ = agent::Command::Drain(f0); }
        agent::Command::Reserve { flavour, provider, need, exactly, mode, term, activate_within, key } => { exactly!(flavour: kernel::FlavourId, provider: Option<kernel::NodeId>, need: kernel::Resources, exactly: bool, mode: rear_proto::Mode, term: kernel::Span, activate_within: kernel::Span, key: kernel::Key); let _ = agent::Command::Reserve { flavour, provider, need, exactly, mode, term, activate_within, key }; }
        agent::Command::Purchase(f0) => { exactly!(f0: kernel::Key); let _ = agent::Command::Purchase(f0); }
        agent::Command::Renew(f0) => { exactly!(f0: kernel::ContractId); let _ = agent::Command::Renew(f0); }
        agent::Command::Release(f0) => { exactly!(f0: [u8; 16]); let _ = agent::Command::Release(f0); }
        agent::Command::ReleaseWithData(f0) => { exactly!(f0: [u8; 16]); let _ = agent::Command::ReleaseWithData(f0); }
        agent::Command::Invite { role, ttl } => { exactly!(role: rear_proto::membership::Role, ttl: kernel::Span); let _ = agent::Command::Invite { role, ttl }; }
        agent::Command::Remove(f0) => { exactly!(f0: kernel::NodeId); let _ = agent::Command::Remove(f0); }
        agent::Command::PartnerInvite { name, ttl } => { exactly!(name: String, ttl: kernel::Span); let _ = agent::Command::PartnerInvite { name, ttl }; }
        agent::Command::PartnerAccept { token, name } => { exactly!(token: Box<rear_proto::partner::PartnerToken>, name: String); let _ = agent::Command::PartnerAccept { token, name }; }
        agent::Command::PartnerSwitch { name, on } => { exactly!(name: String, on: bool); let _ = agent::Command::PartnerSwitch { name, on }; }
        agent::Command::PartnerRemove { name, force } => { exactly!(name: String, force: bool); let _ = agent::Command::PartnerRemove { name, force }; }
        agent::Command::Operate(f0) => { exactly!(f0: _); let _ = agent::Command::Operate(f0); }
        agent::Command::Govern(f0) => { exactly!(f0: _); let _ = agent::Command::Govern(f0); }
        agent::Command::Follow(f0) => { exactly!(f0: _); let _ = agent::Command::Follow(f0); }
        agent::Command::Library(f0) => { exactly!(f0: _); let _ = agent::Command::Library(f0); }
        agent::Command::Gateway { partner, report } => { exactly!(partner: kernel::DomainKey, report: _); let _ = agent::Command::Gateway { partner, report }; }
    }
}
fn Command_2() { implements!(agent::Command: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn CommandResponse_1() {
    match any_value::<agent::CommandResponse>() {
        agent::CommandResponse::Intent(f0) => { exactly!(f0: kernel::IntentId); let _ = agent::CommandResponse::Intent(f0); }
        agent::CommandResponse::Logs(f0, f1) => { exactly!(f0: Vec<rear_proto::workload::LogLine>, f1: u64); let _ = agent::CommandResponse::Logs(f0, f1); }
        agent::CommandResponse::Discovered(f0) => { exactly!(f0: Box<_>); let _ = agent::CommandResponse::Discovered(f0); }
        agent::CommandResponse::Rear(f0) => { exactly!(f0: _); let _ = agent::CommandResponse::Rear(f0); }
        agent::CommandResponse::Renewed => {}
        agent::CommandResponse::Invited(f0) => { exactly!(f0: Box<rear_proto::membership::Token>); let _ = agent::CommandResponse::Invited(f0); }
        agent::CommandResponse::Removed => {}
        agent::CommandResponse::PartnerInvited(f0) => { exactly!(f0: Box<rear_proto::partner::PartnerToken>); let _ = agent::CommandResponse::PartnerInvited(f0); }
        agent::CommandResponse::Partner(f0) => { exactly!(f0: Box<_>); let _ = agent::CommandResponse::Partner(f0); }
        agent::CommandResponse::Operated(f0) => { exactly!(f0: _); let _ = agent::CommandResponse::Operated(f0); }
        agent::CommandResponse::Governed(f0) => { exactly!(f0: kernel::Digest); let _ = agent::CommandResponse::Governed(f0); }
        agent::CommandResponse::Followed(f0) => { exactly!(f0: _); let _ = agent::CommandResponse::Followed(f0); }
        agent::CommandResponse::Library(f0) => { exactly!(f0: Option<_>); let _ = agent::CommandResponse::Library(f0); }
    }
}
fn CommandResponse_2() { implements!(agent::CommandResponse: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn Config_1() { match any_value::<agent::Config>() { agent::Config { orchestrator, rear, discovery, contract, network, vfabric, federation } => { exactly!(orchestrator: _, rear: _, discovery: _, contract: _, network: _, vfabric: _, federation: _); let _ = agent::Config { orchestrator, rear, discovery, contract, network, vfabric, federation }; } } }
fn Config_2<'de>(_: &agent::Config) where agent::Config: Default { { fn has<'de, It>() where agent::Config: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, agent::Config>(); } }
fn Config_3() { implements!(agent::Config: Clone + Default + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn Event_1() {
    match any_value::<agent::Event>() {
        agent::Event::PeerUp { party } => { exactly!(party: rear_proto::Party); let _ = agent::Event::PeerUp { party }; }
        agent::Event::PeerDown { node } => { exactly!(node: kernel::NodeId); let _ = agent::Event::PeerDown { node }; }
        agent::Event::RoundTrip { peer, span } => { exactly!(peer: kernel::NodeId, span: kernel::Span); let _ = agent::Event::RoundTrip { peer, span }; }
        agent::Event::Path { node, news } => { exactly!(node: kernel::NodeId, news: rear_proto::local::PathNews); let _ = agent::Event::Path { node, news }; }
        agent::Event::Addresses(f0) => { exactly!(f0: Vec<String>); let _ = agent::Event::Addresses(f0); }
        agent::Event::Named(f0) => { exactly!(f0: String); let _ = agent::Event::Named(f0); }
        agent::Event::DuplicateKey { by, refused, address } => { exactly!(by: kernel::NodeId, refused: bool, address: String); let _ = agent::Event::DuplicateKey { by, refused, address }; }
        agent::Event::Request { ticket, from, message } => { exactly!(ticket: kernel::Ticket, from: kernel::NodeId, message: Box<rear_proto::RequestMessage>); let _ = agent::Event::Request { ticket, from, message }; }
        agent::Event::Response { request_id, response } => { exactly!(request_id: kernel::OutgoingRequestId, response: Result<Box<rear_proto::ResponseMessage>, rear_proto::Refusal>); let _ = agent::Event::Response { request_id, response }; }
        agent::Event::ContractRequest { ticket, contract, message } => { exactly!(ticket: kernel::Ticket, contract: kernel::ContractId, message: Box<rear_proto::fabric::FabricRequestMessage>); let _ = agent::Event::ContractRequest { ticket, contract, message }; }
        agent::Event::ContractResponse { id, response } => { exactly!(id: u64, response: Result<Box<rear_proto::fabric::FabricResponseMessage>, rear_proto::Refusal>); let _ = agent::Event::ContractResponse { id, response }; }
        agent::Event::Metered { contract, up, down, streams } => { exactly!(contract: kernel::ContractId, up: u64, down: u64, streams: u32); let _ = agent::Event::Metered { contract, up, down, streams }; }
        agent::Event::Runtime(f0) => { exactly!(f0: _); let _ = agent::Event::Runtime(f0); }
        agent::Event::Exposed { request, port, url } => { exactly!(request: kernel::RequestId, port: String, url: String); let _ = agent::Event::Exposed { request, port, url }; }
        agent::Event::NotExposed { request, port, why } => { exactly!(request: kernel::RequestId, port: String, why: String); let _ = agent::Event::NotExposed { request, port, why }; }
        agent::Event::AccountOpened { request, ports } => { exactly!(request: kernel::RequestId, ports: Vec<u16>); let _ = agent::Event::AccountOpened { request, ports }; }
        agent::Event::AccountFailed { request } => { exactly!(request: kernel::RequestId); let _ = agent::Event::AccountFailed { request }; }
        agent::Event::Command { ticket, command } => { exactly!(ticket: kernel::Ticket, command: Box<agent::Command>); let _ = agent::Event::Command { ticket, command }; }
        agent::Event::Storage { ok } => { exactly!(ok: bool); let _ = agent::Event::Storage { ok }; }
        agent::Event::Gpus(f0) => { exactly!(f0: Vec<rear_proto::gpu::Device>); let _ = agent::Event::Gpus(f0); }
        agent::Event::ClockJumped => {}
        agent::Event::ClockSet(f0) => { exactly!(f0: kernel::ClockCorrection); let _ = agent::Event::ClockSet(f0); }
    }
}
fn Event_2() { implements!(agent::Event: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn Identity_1() { let it: *mut agent::Identity = any_value(); exactly!(it: *mut (rear_proto::local::NodeIdentity)); }
fn Managers_1() { match any_value::<agent::Managers>() { agent::Managers { federation, library, rear, discovery, contract, network, vfabric, orchestrator } => { exactly!(federation: _, library: _, rear: _, discovery: _, contract: _, network: _, vfabric: _, orchestrator: _); let _ = agent::Managers { federation, library, rear, discovery, contract, network, vfabric, orchestrator }; } } }
fn Managers_endangered_by_drain_1() { let _: fn(&agent::Managers) -> Option<String> = <agent::Managers>::endangered_by_drain; }
fn Managers_2() { implements!(agent::Managers: Send + Sync + Unpin + std::fmt::Debug); }
fn Output_1() {
    match any_value::<agent::Output>() {
        agent::Output::SendRequest { request_id, to, body, deadline } => { exactly!(request_id: kernel::OutgoingRequestId, to: rear_proto::Party, body: Box<rear_proto::RequestMessage>, deadline: kernel::Span); let _ = agent::Output::SendRequest { request_id, to, body, deadline }; }
        agent::Output::Reply { ticket, response } => { exactly!(ticket: kernel::Ticket, response: Box<rear_proto::ResponseMessage>); let _ = agent::Output::Reply { ticket, response }; }
        agent::Output::KeepConnected(f0) => { exactly!(f0: rear_proto::Party); let _ = agent::Output::KeepConnected(f0); }
        agent::Output::ProbeDuplicate(f0) => { exactly!(f0: rear_proto::Party); let _ = agent::Output::ProbeDuplicate(f0); }
        agent::Output::TestAddresses(f0) => { exactly!(f0: rear_proto::Party); let _ = agent::Output::TestAddresses(f0); }
        agent::Output::Block(f0) => { exactly!(f0: kernel::NodeId); let _ = agent::Output::Block(f0); }
        agent::Output::Trust(f0, f1) => { exactly!(f0: kernel::NodeId, f1: bool); let _ = agent::Output::Trust(f0, f1); }
        agent::Output::Membership(f0, f1) => { exactly!(f0: kernel::NodeId, f1: Option<rear_proto::membership::Role>); let _ = agent::Output::Membership(f0, f1); }
        agent::Output::Install(f0) => { exactly!(f0: _); let _ = agent::Output::Install(f0); }
        agent::Output::Join(f0) => { exactly!(f0: _); let _ = agent::Output::Join(f0); }
        agent::Output::Remove { contract } => { exactly!(contract: kernel::ContractId); let _ = agent::Output::Remove { contract }; }
        agent::Output::SendContractRequest { id, contract, message, deadline } => { exactly!(id: u64, contract: kernel::ContractId, message: Box<rear_proto::fabric::FabricRequestMessage>, deadline: kernel::Span); let _ = agent::Output::SendContractRequest { id, contract, message, deadline }; }
        agent::Output::SendComponent { id, contract, digest } => { exactly!(id: u64, contract: kernel::ContractId, digest: kernel::Digest); let _ = agent::Output::SendComponent { id, contract, digest }; }
        agent::Output::FabricReply { ticket, response } => { exactly!(ticket: kernel::Ticket, response: Box<rear_proto::fabric::FabricResponseMessage>); let _ = agent::Output::FabricReply { ticket, response }; }
        agent::Output::FetchAccount(f0) => { exactly!(f0: _); let _ = agent::Output::FetchAccount(f0); }
        agent::Output::Job(f0) => { exactly!(f0: Box<_>); let _ = agent::Output::Job(f0); }
        agent::Output::AskLibrary(f0, f1) => { exactly!(f0: _, f1: Box<_>); let _ = agent::Output::AskLibrary(f0, f1); }
        agent::Output::NotifyPartner(f0) => { exactly!(f0: Box<_>); let _ = agent::Output::NotifyPartner(f0); }
        agent::Output::Runtime(f0) => { exactly!(f0: _); let _ = agent::Output::Runtime(f0); }
        agent::Output::Expose { request, target, name, port, local } => { exactly!(request: kernel::RequestId, target: _, name: String, port: u16, local: rear_proto::local::LocalPort); let _ = agent::Output::Expose { request, target, name, port, local }; }
        agent::Output::ExposeUdp { request, target, name, port, local } => { exactly!(request: kernel::RequestId, target: _, name: String, port: u16, local: rear_proto::local::LocalPort); let _ = agent::Output::ExposeUdp { request, target, name, port, local }; }
        agent::Output::Unexpose { request } => { exactly!(request: kernel::RequestId); let _ = agent::Output::Unexpose { request }; }
        agent::Output::Respond { ticket, result } => { exactly!(ticket: kernel::Ticket, result: Result<agent::CommandResponse, rear_proto::Refusal>); let _ = agent::Output::Respond { ticket, result }; }
        agent::Output::Changed(f0) => { exactly!(f0: agent::Watch); let _ = agent::Output::Changed(f0); }
    }
}
fn Output_promises_1() { let _: fn(&agent::Output) -> bool = <agent::Output>::promises; }
fn Output_2() { implements!(agent::Output: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn Response_1() { let it: *mut agent::Response = any_value(); exactly!(it: *mut (agent::CommandResponse)); }
fn Watch_1() {
    match any_value::<agent::Watch>() {
        agent::Watch::Intent(f0) => { exactly!(f0: kernel::IntentId); let _ = agent::Watch::Intent(f0); }
        agent::Watch::Contract(f0) => { exactly!(f0: kernel::ContractId); let _ = agent::Watch::Contract(f0); }
        agent::Watch::Revision(f0) => { exactly!(f0: kernel::Digest); let _ = agent::Watch::Revision(f0); }
    }
}
fn Watch_2() { implements!(agent::Watch: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
fn invariants_1() { use agent::invariants; }
fn invariants_Grants_1() { match any_value::<agent::invariants::Grants>() { agent::invariants::Grants { .. } => {} } }
fn invariants_Grants_check_1() { let _: fn(&mut agent::invariants::Grants, &agent::Managers) -> Result<(), agent::invariants::Violation> = <agent::invariants::Grants>::check; }
fn invariants_Grants_2() { implements!(agent::invariants::Grants: Default + Send + Sync + Unpin + std::fmt::Debug); }
fn invariants_Queries_1() { match any_value::<agent::invariants::Queries>() { agent::invariants::Queries { .. } => {} } }
fn invariants_Queries_answer_1() { let _: fn(&mut agent::invariants::Queries, kernel::QueryId, kernel::NodeId) -> Result<(), agent::invariants::Violation> = <agent::invariants::Queries>::answer; }
fn invariants_Queries_turn_1() { let _: fn(&mut agent::invariants::Queries) = <agent::invariants::Queries>::turn; }
fn invariants_Queries_2() { implements!(agent::invariants::Queries: Default + Send + Sync + Unpin + std::fmt::Debug); }
fn invariants_Violation_1() { match any_value::<agent::invariants::Violation>() { agent::invariants::Violation { number, what } => { exactly!(number: u8, what: String); let _ = agent::invariants::Violation { number, what }; } } }
fn invariants_Violation_2() { implements!(agent::invariants::Violation: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn invariants_check_accounted_1<Impl0>() where Impl0: std::ops::Fn(&kernel::NodeId) -> Option<kernel::DomainKey> { let _: fn(&agent::Managers, Impl0) -> Result<(), agent::invariants::Violation> = agent::invariants::check_accounted; }
fn invariants_check_agreement_1() { let _: fn(&[&agent::Managers]) -> Result<(), agent::invariants::Violation> = agent::invariants::check_agreement; }
fn invariants_check_both_or_neither_1() { let _: fn(&[&agent::Managers]) -> Result<(), agent::invariants::Violation> = agent::invariants::check_both_or_neither; }
fn invariants_check_exposed_1<Impl0>() where Impl0: std::ops::Fn(&kernel::DomainKey, &kernel::FlavourId) -> bool { let _: fn(&agent::Managers, kernel::Time, &kernel::DomainKey, Impl0) -> Result<(), agent::invariants::Violation> = agent::invariants::check_exposed; }
fn invariants_check_nothing_held_1() { let _: fn(&agent::Managers) -> Result<(), agent::invariants::Violation> = agent::invariants::check_nothing_held; }
fn invariants_check_relay_1() { let _: fn(&agent::Managers) -> Result<(), agent::invariants::Violation> = agent::invariants::check_relay; }
fn invariants_without_far_end_1() { let _: fn(&[&agent::Managers]) -> Vec<kernel::ContractId> = agent::invariants::without_far_end; }
