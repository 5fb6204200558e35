//! Generated: the public API of `simulations` in version 0.4 (commit ef7118f0).
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.

use crate::support::*;

fn audit_1() { use simulations::audit; }
fn audit_Auditor_1() { match any_value::<simulations::audit::Auditor>() { simulations::audit::Auditor { .. } => {} } }
fn audit_Auditor_new_1() { let _: fn(&simulations::scenario::Scenario, usize) -> simulations::audit::Auditor = <simulations::audit::Auditor>::new; }
fn audit_Auditor_2() { implements!(simulations::audit::Auditor: Send + Sync + Unpin + simulations::world::observe::Observer + std::fmt::Debug); }
fn audit_memory_1() { use simulations::audit::memory; }
fn audit_memory_check_memory_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> Result<(), String> = simulations::audit::memory::check_memory; }
fn measure_1() { use simulations::measure; }
fn measure_Figures_1() { match any_value::<simulations::measure::Figures>() { simulations::measure::Figures { events_per_second, to_running, messages_per_intent, bytes_per_intent, lists_per_intent, utilisation, fairness, price } => { exactly!(events_per_second: f64, to_running: simulations::measure::Percentiles, messages_per_intent: f64, bytes_per_intent: f64, lists_per_intent: f64, utilisation: f64, fairness: Option<f64>, price: Option<u32>); let _ = simulations::measure::Figures { events_per_second, to_running, messages_per_intent, bytes_per_intent, lists_per_intent, utilisation, fairness, price }; } } }
fn measure_Figures_2() { implements!(simulations::measure::Figures: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn measure_Meter_1() { match any_value::<simulations::measure::Meter>() { simulations::measure::Meter { .. } => {} } }
fn measure_Meter_new_1() { let _: fn(&simulations::plan::Plan) -> simulations::measure::Meter = <simulations::measure::Meter>::new; }
fn measure_Meter_finish_1() { let _: fn(&mut simulations::measure::Meter, &simulations::world::World) -> (simulations::outcome::Tally, simulations::outcome::Measures) = <simulations::measure::Meter>::finish; }
fn measure_Meter_2() { implements!(simulations::measure::Meter: Send + Sync + Unpin + simulations::world::observe::Observer + std::fmt::Debug); }
fn measure_Percentiles_1() { match any_value::<simulations::measure::Percentiles>() { simulations::measure::Percentiles { p50, p95, p99 } => { exactly!(p50: Option<kernel::Span>, p95: Option<kernel::Span>, p99: Option<kernel::Span>); let _ = simulations::measure::Percentiles { p50, p95, p99 }; } } }
fn measure_Percentiles_2() { implements!(simulations::measure::Percentiles: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn measure_jain_1() { let _: fn(&[f64]) -> Option<f64> = simulations::measure::jain; }
fn measure_percentile_1() { let _: fn(&[u32], usize) -> Option<u32> = simulations::measure::percentile; }
fn misbehaviour_1() { use simulations::misbehaviour; }
fn misbehaviour_Byzantine_1() { match any_value::<simulations::misbehaviour::Byzantine>() { simulations::misbehaviour::Byzantine { .. } => {} } }
fn misbehaviour_Byzantine_TICK_1() { let it = const { <simulations::misbehaviour::Byzantine>::TICK }; exactly!(it: kernel::Span); }
fn misbehaviour_Byzantine_new_1() { let _: fn(&[simulations::scenario::Misbehaviour], std::ops::Range<kernel::Time>, kernel::Rng) -> simulations::misbehaviour::Byzantine = <simulations::misbehaviour::Byzantine>::new; }
fn misbehaviour_Byzantine_pass_1() { let _: fn(&mut simulations::misbehaviour::Byzantine, kernel::Time, agent::Output) -> Option<agent::Output> = <simulations::misbehaviour::Byzantine>::pass; }
fn misbehaviour_Byzantine_due_1() { let _: fn(&mut simulations::misbehaviour::Byzantine, kernel::Time) -> Vec<agent::Output> = <simulations::misbehaviour::Byzantine>::due; }
fn misbehaviour_Byzantine_commands_1() { let _: fn(&mut simulations::misbehaviour::Byzantine, kernel::Time, &agent::Managers) -> Vec<agent::Command> = <simulations::misbehaviour::Byzantine>::commands; }
fn misbehaviour_Byzantine_is_over_1() { let _: fn(&simulations::misbehaviour::Byzantine, kernel::Time) -> bool = <simulations::misbehaviour::Byzantine>::is_over; }
fn misbehaviour_Byzantine_2() { implements!(simulations::misbehaviour::Byzantine: Send + Sync + Unpin + std::fmt::Debug); }
fn misbehaviour_Costs_1() { match any_value::<simulations::misbehaviour::Costs>() { simulations::misbehaviour::Costs { nodes, compared, delayed, delayed_late, longest_delay, bound, .. } => { exactly!(nodes: Vec<simulations::misbehaviour::NodeCosts>, compared: u64, delayed: u64, delayed_late: u64, longest_delay: kernel::Span, bound: kernel::Span); } } }
fn misbehaviour_Costs_compare_1() { let _: fn(&mut simulations::misbehaviour::Costs, &std::collections::BTreeMap<u32, simulations::misbehaviour::IntentTime>, &std::collections::BTreeMap<u32, simulations::misbehaviour::IntentTime>, kernel::Span) -> Option<simulations::outcome::Violation> = <simulations::misbehaviour::Costs>::compare; }
fn misbehaviour_Costs_2() { implements!(simulations::misbehaviour::Costs: Clone + Default + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug + std::fmt::Display); }
fn misbehaviour_IntentTime_1() { match any_value::<simulations::misbehaviour::IntentTime>() { simulations::misbehaviour::IntentTime { at, lives, ran_after } => { exactly!(at: kernel::Span, lives: kernel::Span, ran_after: Option<kernel::Span>); let _ = simulations::misbehaviour::IntentTime { at, lives, ran_after }; } } }
fn misbehaviour_IntentTime_2() { implements!(simulations::misbehaviour::IntentTime: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn misbehaviour_Misbehaving_1() { match any_value::<simulations::misbehaviour::Misbehaving>() { simulations::misbehaviour::Misbehaving { .. } => {} } }
fn misbehaviour_Misbehaving_new_1() { let _: fn(&simulations::scenario::Scenario, &simulations::plan::Plan) -> simulations::misbehaviour::Misbehaving = <simulations::misbehaviour::Misbehaving>::new; }
fn misbehaviour_Misbehaving_is_empty_1() { let _: fn(&simulations::misbehaviour::Misbehaving) -> bool = <simulations::misbehaviour::Misbehaving>::is_empty; }
fn misbehaviour_Misbehaving_of_1() { let _: for<'this> fn(&'this simulations::misbehaviour::Misbehaving, simulations::plan::NodeNo) -> Option<&'this [simulations::scenario::Misbehaviour]> = <simulations::misbehaviour::Misbehaving>::of; }
fn misbehaviour_Misbehaving_nodes_1() { let _ = |a0: &simulations::misbehaviour::Misbehaving| { let it = <simulations::misbehaviour::Misbehaving>::nodes(a0); let _: &dyn Iterator<Item = (simulations::plan::NodeNo, &[simulations::scenario::Misbehaviour])> = &it; }; }
fn misbehaviour_Misbehaving_nodes_2() { let _ = |a0: &simulations::misbehaviour::Misbehaving| is_send(<simulations::misbehaviour::Misbehaving>::nodes(a0)); }
fn misbehaviour_Misbehaving_bound_1() { let _: fn(&simulations::misbehaviour::Misbehaving) -> kernel::Span = <simulations::misbehaviour::Misbehaving>::bound; }
fn misbehaviour_Misbehaving_spares_1() { let _: fn(&simulations::misbehaviour::Misbehaving, &simulations::plan::Plan, simulations::plan::NodeNo) -> bool = <simulations::misbehaviour::Misbehaving>::spares; }
fn misbehaviour_Misbehaving_add_offers_1() { let _: fn(&simulations::misbehaviour::Misbehaving, &mut simulations::plan::Plan) = <simulations::misbehaviour::Misbehaving>::add_offers; }
fn misbehaviour_Misbehaving_2() { implements!(simulations::misbehaviour::Misbehaving: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn misbehaviour_NodeCosts_1() { match any_value::<simulations::misbehaviour::NodeCosts>() { simulations::misbehaviour::NodeCosts { node, kinds, offers, unused, unused_share, rows, rating, tried_last_by, .. } => { exactly!(node: String, kinds: Vec<&'static str>, offers: usize, unused: usize, unused_share: f64, rows: usize, rating: Option<f64>, tried_last_by: usize); } } }
fn misbehaviour_NodeCosts_2() { implements!(simulations::misbehaviour::NodeCosts: Clone + Default + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn misbehaviour_Watch_1() { match any_value::<simulations::misbehaviour::Watch>() { simulations::misbehaviour::Watch { .. } => {} } }
fn misbehaviour_Watch_new_1<Impl0>() where Impl0: std::ops::Fn(simulations::plan::NodeNo) -> kernel::NodeId { let _: fn(&simulations::misbehaviour::Misbehaving, &simulations::plan::Plan, Impl0) -> simulations::misbehaviour::Watch = <simulations::misbehaviour::Watch>::new; }
fn misbehaviour_Watch_count_order_1() { let _: fn(&mut simulations::misbehaviour::Watch, &kernel::NodeId, bool) = <simulations::misbehaviour::Watch>::count_order; }
fn misbehaviour_Watch_sample_1() { let _: fn(&mut simulations::misbehaviour::Watch, simulations::plan::NodeNo, &agent::Managers, &agent::Config, kernel::Time) -> Result<(), String> = <simulations::misbehaviour::Watch>::sample; }
fn misbehaviour_Watch_count_rows_1() { let _: fn(&mut simulations::misbehaviour::Watch, &[(&[u8], &[u8])], &agent::Config) -> Result<(), String> = <simulations::misbehaviour::Watch>::count_rows; }
fn misbehaviour_Watch_finish_1() { let _: fn(&simulations::misbehaviour::Watch) -> (simulations::misbehaviour::Costs, Option<simulations::outcome::Violation>) = <simulations::misbehaviour::Watch>::finish; }
fn misbehaviour_Watch_2() { implements!(simulations::misbehaviour::Watch: Send + Sync + Unpin + std::fmt::Debug); }
fn observe_1() { use simulations::observe; }
fn observe_Observer_1<This>() where This: ?Sized + simulations::world::observe::Observer { { fn has<This, It>() where This: ?Sized + simulations::world::observe::Observer, It: ?Sized + simulations::observe::Observer {} has::<This, This>(); } }
fn observe_Seen_1<'a>() { let it: *mut simulations::observe::Seen<'a> = any_value(); exactly!(it: *mut (simulations::world::observe::WorldEvent<'a>)); }
fn observe_WorldEvent_1<'a>() { let it: *mut simulations::observe::WorldEvent<'a> = any_value(); exactly!(it: *mut (simulations::world::observe::WorldEvent<'a>)); }
fn outcome_1() { use simulations::outcome; }
fn outcome_DomainMeasures_1() { match any_value::<simulations::outcome::DomainMeasures>() { simulations::outcome::DomainMeasures { name, nodes, sold, bought, intents, ran } => { exactly!(name: String, nodes: u32, sold: f64, bought: f64, intents: u64, ran: u64); let _ = simulations::outcome::DomainMeasures { name, nodes, sold, bought, intents, ran }; } } }
fn outcome_DomainMeasures_2() { implements!(simulations::outcome::DomainMeasures: Clone + Default + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn outcome_FaultMeasures_1() { match any_value::<simulations::outcome::FaultMeasures>() { simulations::outcome::FaultMeasures { kind, name, at, lasts, nodes, node } => { exactly!(kind: &'static str, name: &'static str, at: kernel::Span, lasts: kernel::Span, nodes: u32, node: String); let _ = simulations::outcome::FaultMeasures { kind, name, at, lasts, nodes, node }; } } }
fn outcome_FaultMeasures_2() { implements!(simulations::outcome::FaultMeasures: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn outcome_Measures_1() { match any_value::<simulations::outcome::Measures>() { simulations::outcome::Measures { bucket, series, to_running, length, refusals, answers_refused, messages, domains, prices, bytes_per_node, partners, decided, faults, misbehaviour } => { exactly!(bucket: kernel::Span, series: std::collections::BTreeMap<String, Vec<f64>>, to_running: Vec<Vec<u32>>, length: kernel::Span, refusals: std::collections::BTreeMap<String, u64>, answers_refused: std::collections::BTreeMap<String, u64>, messages: std::collections::BTreeMap<String, (u64, u64)>, domains: Vec<simulations::outcome::DomainMeasures>, prices: Vec<Vec<u32>>, bytes_per_node: u64, partners: Vec<(u32, u32)>, decided: u32, faults: Vec<simulations::outcome::FaultMeasures>, misbehaviour: Option<simulations::misbehaviour::Costs>); let _ = simulations::outcome::Measures { bucket, series, to_running, length, refusals, answers_refused, messages, domains, prices, bytes_per_node, partners, decided, faults, misbehaviour }; } } }
fn outcome_Measures_to_running_1() { let _: fn(&simulations::outcome::Measures) -> simulations::measure::Percentiles = <simulations::outcome::Measures>::to_running; }
fn outcome_Measures_fairness_1() { let _: fn(&simulations::outcome::Measures) -> Option<f64> = <simulations::outcome::Measures>::fairness; }
fn outcome_Measures_interruptions_1() { let _: fn(&simulations::outcome::Measures) -> Option<(f64, f64)> = <simulations::outcome::Measures>::interruptions; }
fn outcome_Measures_2() { implements!(simulations::outcome::Measures: Clone + Default + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn outcome_Outcome_1() { match any_value::<simulations::outcome::Outcome>() { simulations::outcome::Outcome { scenario, seed, nodes, virtual_s, wall_s, events, trace_hash, violations, intents, measures } => { exactly!(scenario: String, seed: u64, nodes: u32, virtual_s: f64, wall_s: f64, events: u64, trace_hash: String, violations: Vec<simulations::outcome::Violation>, intents: simulations::outcome::Tally, measures: simulations::outcome::Measures); let _ = simulations::outcome::Outcome { scenario, seed, nodes, virtual_s, wall_s, events, trace_hash, violations, intents, measures }; } } }
fn outcome_Outcome_figures_1() { let _: fn(&simulations::outcome::Outcome) -> simulations::measure::Figures = <simulations::outcome::Outcome>::figures; }
fn outcome_Outcome_2() { implements!(simulations::outcome::Outcome: Clone + Default + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn outcome_Tally_1() { match any_value::<simulations::outcome::Tally>() { simulations::outcome::Tally { total, running, refused, failed } => { exactly!(total: u64, running: u64, refused: u64, failed: u64); let _ = simulations::outcome::Tally { total, running, refused, failed }; } } }
fn outcome_Tally_2() { implements!(simulations::outcome::Tally: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn outcome_Violation_1() { match any_value::<simulations::outcome::Violation>() { simulations::outcome::Violation { what, at_ms, node, detail } => { exactly!(what: String, at_ms: u64, node: String, detail: String); let _ = simulations::outcome::Violation { what, at_ms, node, detail }; } } }
fn outcome_Violation_2() { implements!(simulations::outcome::Violation: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
const fn outcome_is_intent_refused_1() { std::mem::forget(simulations::outcome::is_intent_refused(any_value::<rear_proto::Code>())); }
fn outcome_is_intent_refused_2() { let _: fn(rear_proto::Code) -> bool = simulations::outcome::is_intent_refused; }
fn plan_1() { use simulations::plan; }
fn plan_Act_1() { let it: *mut simulations::plan::Act = any_value(); exactly!(it: *mut (simulations::plan::FaultAct)); }
fn plan_Acted_1() { let it: *mut simulations::plan::Acted = any_value(); exactly!(it: *mut (simulations::plan::PlannedAct)); }
fn plan_Arrival_1() { match any_value::<simulations::plan::Arrival>() { simulations::plan::Arrival { number, at, node, replicas, need, term, lives, ceiling, place, program, away } => { exactly!(number: u32, at: kernel::Span, node: simulations::plan::NodeNo, replicas: u32, need: kernel::Resources, term: kernel::Span, lives: kernel::Span, ceiling: Option<u64>, place: simulations::scenario::Placement, program: simulations::scenario::Program, away: kernel::Span); let _ = simulations::plan::Arrival { number, at, node, replicas, need, term, lives, ceiling, place, program, away }; } } }
fn plan_Arrival_intent_1() { let _: fn(&simulations::plan::Arrival, &str, &str) -> _ = <simulations::plan::Arrival>::intent; }
fn plan_Arrival_intent_for_1() { let _: fn(&simulations::plan::Arrival, &str, &str, kernel::Digest, u64) -> _ = <simulations::plan::Arrival>::intent_for; }
fn plan_Arrival_2() { implements!(simulations::plan::Arrival: Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn plan_COMPONENT_1() { let it = const { simulations::plan::COMPONENT }; exactly!(it: &'static [u8]); }
fn plan_DomainNo_1() { let it: *mut simulations::plan::DomainNo = any_value(); exactly!(it: *mut (u32)); }
fn plan_DomainPlan_1() { match any_value::<simulations::plan::DomainPlan>() { simulations::plan::DomainPlan { name, config } => { exactly!(name: String, config: agent::Config); let _ = simulations::plan::DomainPlan { name, config }; } } }
fn plan_DomainPlan_2() { implements!(simulations::plan::DomainPlan: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn plan_FaultAct_1() {
    match any_value::<simulations::plan::FaultAct>() {
        simulations::plan::FaultAct::Partition { side, lasts } => { exactly!(side: Vec<simulations::plan::NodeNo>, lasts: kernel::Span); let _ = simulations::plan::FaultAct::Partition { side, lasts }; }
        simulations::plan::FaultAct::Hold { side, lasts } => { exactly!(side: Vec<simulations::plan::NodeNo>, lasts: kernel::Span); let _ = simulations::plan::FaultAct::Hold { side, lasts }; }
        simulations::plan::FaultAct::Line { nodes, line, lasts } => { exactly!(nodes: Vec<simulations::plan::NodeNo>, line: simulations::scenario::LinkSpec, lasts: kernel::Span); let _ = simulations::plan::FaultAct::Line { nodes, line, lasts }; }
        simulations::plan::FaultAct::Crash { node, back_after } => { exactly!(node: simulations::plan::NodeNo, back_after: kernel::Span); let _ = simulations::plan::FaultAct::Crash { node, back_after }; }
        simulations::plan::FaultAct::Bounce { node } => { exactly!(node: simulations::plan::NodeNo); let _ = simulations::plan::FaultAct::Bounce { node }; }
        simulations::plan::FaultAct::Leave { node, back_after } => { exactly!(node: simulations::plan::NodeNo, back_after: kernel::Span); let _ = simulations::plan::FaultAct::Leave { node, back_after }; }
        simulations::plan::FaultAct::Sleep { node, lasts } => { exactly!(node: simulations::plan::NodeNo, lasts: kernel::Span); let _ = simulations::plan::FaultAct::Sleep { node, lasts }; }
        simulations::plan::FaultAct::Return { node } => { exactly!(node: simulations::plan::NodeNo); let _ = simulations::plan::FaultAct::Return { node }; }
        simulations::plan::FaultAct::Skew { node, ahead, lasts } => { exactly!(node: simulations::plan::NodeNo, ahead: i64, lasts: kernel::Span); let _ = simulations::plan::FaultAct::Skew { node, ahead, lasts }; }
        simulations::plan::FaultAct::FullDisk { node, lasts } => { exactly!(node: simulations::plan::NodeNo, lasts: kernel::Span); let _ = simulations::plan::FaultAct::FullDisk { node, lasts }; }
        simulations::plan::FaultAct::SlowDisk { node, sync, lasts } => { exactly!(node: simulations::plan::NodeNo, sync: simulations::scenario::Range<kernel::Span>, lasts: kernel::Span); let _ = simulations::plan::FaultAct::SlowDisk { node, sync, lasts }; }
        simulations::plan::FaultAct::LostDisk { node, back_after } => { exactly!(node: simulations::plan::NodeNo, back_after: kernel::Span); let _ = simulations::plan::FaultAct::LostDisk { node, back_after }; }
        simulations::plan::FaultAct::Lie { node, percent, lasts } => { exactly!(node: simulations::plan::NodeNo, percent: u64, lasts: kernel::Span); let _ = simulations::plan::FaultAct::Lie { node, percent, lasts }; }
        simulations::plan::FaultAct::Upgrade { node } => { exactly!(node: simulations::plan::NodeNo); let _ = simulations::plan::FaultAct::Upgrade { node }; }
        simulations::plan::FaultAct::Reprice { node, percent } => { exactly!(node: simulations::plan::NodeNo, percent: u64); let _ = simulations::plan::FaultAct::Reprice { node, percent }; }
        simulations::plan::FaultAct::Withdraw { node, lasts } => { exactly!(node: simulations::plan::NodeNo, lasts: kernel::Span); let _ = simulations::plan::FaultAct::Withdraw { node, lasts }; }
        simulations::plan::FaultAct::Remove { node } => { exactly!(node: simulations::plan::NodeNo); let _ = simulations::plan::FaultAct::Remove { node }; }
        simulations::plan::FaultAct::Deal { node, drawn } => { exactly!(node: simulations::plan::NodeNo, drawn: u64); let _ = simulations::plan::FaultAct::Deal { node, drawn }; }
        simulations::plan::FaultAct::Propose { node, drawn, lasts } => { exactly!(node: simulations::plan::NodeNo, drawn: u64, lasts: kernel::Span); let _ = simulations::plan::FaultAct::Propose { node, drawn, lasts }; }
        simulations::plan::FaultAct::Publish { node, drawn } => { exactly!(node: simulations::plan::NodeNo, drawn: u64); let _ = simulations::plan::FaultAct::Publish { node, drawn }; }
        simulations::plan::FaultAct::HttpOutage { node, lasts } => { exactly!(node: simulations::plan::NodeNo, lasts: kernel::Span); let _ = simulations::plan::FaultAct::HttpOutage { node, lasts }; }
    }
}
const fn plan_FaultAct_name_1() { std::mem::forget(<simulations::plan::FaultAct>::name(any_value::<&simulations::plan::FaultAct>())); }
fn plan_FaultAct_name_2() { let _: fn(&simulations::plan::FaultAct) -> &'static str = <simulations::plan::FaultAct>::name; }
fn plan_FaultAct_struck_1() { let _: for<'this> fn(&'this simulations::plan::FaultAct) -> &'this [simulations::plan::NodeNo] = <simulations::plan::FaultAct>::struck; }
const fn plan_FaultAct_lasts_1() { std::mem::forget(<simulations::plan::FaultAct>::lasts(any_value::<&simulations::plan::FaultAct>())); }
fn plan_FaultAct_lasts_2() { let _: fn(&simulations::plan::FaultAct) -> kernel::Span = <simulations::plan::FaultAct>::lasts; }
fn plan_FaultAct_2() { implements!(simulations::plan::FaultAct: Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn plan_NodeNo_1() { let it: *mut simulations::plan::NodeNo = any_value(); exactly!(it: *mut (u32)); }
fn plan_NodePlan_1() { match any_value::<simulations::plan::NodePlan>() { simulations::plan::NodePlan { name, domain, role, dials_only, offers } => { exactly!(name: String, domain: simulations::plan::DomainNo, role: rear_proto::membership::Role, dials_only: bool, offers: Vec<_>); let _ = simulations::plan::NodePlan { name, domain, role, dials_only, offers }; } } }
fn plan_NodePlan_2() { implements!(simulations::plan::NodePlan: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn plan_Plan_1() { match any_value::<simulations::plan::Plan>() { simulations::plan::Plan { domains, nodes, partners, arrivals, acts, length } => { exactly!(domains: Vec<simulations::plan::DomainPlan>, nodes: Vec<simulations::plan::NodePlan>, partners: Vec<(simulations::plan::DomainNo, simulations::plan::DomainNo)>, arrivals: Vec<simulations::plan::Arrival>, acts: Vec<simulations::plan::PlannedAct>, length: kernel::Span); let _ = simulations::plan::Plan { domains, nodes, partners, arrivals, acts, length }; } } }
fn plan_Plan_new_1() { let _: fn(&simulations::scenario::Scenario, u64, &simulations::plan::Trim) -> Result<simulations::plan::Plan, simulations::plan::PlanError> = <simulations::plan::Plan>::new; }
fn plan_Plan_domain_of_1() { let _: for<'this> fn(&'this simulations::plan::Plan, simulations::plan::NodeNo) -> &'this str = <simulations::plan::Plan>::domain_of; }
fn plan_Plan_2() { implements!(simulations::plan::Plan: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn plan_PlanError_1() { match any_value::<simulations::plan::PlanError>() { simulations::plan::PlanError(f0) => { exactly!(f0: String); let _ = simulations::plan::PlanError(f0); } } }
fn plan_PlanError_2() { implements!(simulations::plan::PlanError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn plan_PlannedAct_1() { match any_value::<simulations::plan::PlannedAct>() { simulations::plan::PlannedAct { number, at, fault, act } => { exactly!(number: u32, at: kernel::Span, fault: usize, act: simulations::plan::FaultAct); let _ = simulations::plan::PlannedAct { number, at, fault, act }; } } }
fn plan_PlannedAct_2() { implements!(simulations::plan::PlannedAct: Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn plan_Trim_1() { match any_value::<simulations::plan::Trim>() { simulations::plan::Trim { nodes, length, acts, arrivals } => { exactly!(nodes: Option<u32>, length: Option<kernel::Span>, acts: Option<Vec<u32>>, arrivals: Option<Vec<u32>>); let _ = simulations::plan::Trim { nodes, length, acts, arrivals }; } } }
fn plan_Trim_2() { implements!(simulations::plan::Trim: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn plan_machine_1() { let _: fn(kernel::Quantity, kernel::Quantity, rear_proto::Money) -> _ = simulations::plan::machine; }
fn regressions_1() { use simulations::regressions; }
fn regressions_IndexList_1() { match any_value::<simulations::regressions::IndexList>() { simulations::regressions::IndexList(f0) => { exactly!(f0: simulations::search::Indices); let _ = simulations::regressions::IndexList(f0); } } }
fn regressions_IndexList_2() { implements!(simulations::regressions::IndexList: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn regressions_Listed_1() { let it: *mut simulations::regressions::Listed = any_value(); exactly!(it: *mut (simulations::regressions::IndexList)); }
fn regressions_Place_1() {
    match any_value::<simulations::regressions::Place>() {
        simulations::regressions::Place::Minds => {}
        simulations::regressions::Place::Auditor => {}
        simulations::regressions::Place::World => {}
    }
}
fn regressions_Place_2() { implements!(simulations::regressions::Place: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn regressions_Regression_1() { match any_value::<simulations::regressions::Regression>() { simulations::regressions::Regression { scenario, seed, nodes, length, acts, arrivals, found, place, mended, commit, repeats } => { exactly!(scenario: String, seed: u64, nodes: Option<u32>, length: Option<kernel::Span>, acts: Option<simulations::regressions::IndexList>, arrivals: Option<simulations::regressions::IndexList>, found: String, place: simulations::regressions::Place, mended: String, commit: Option<String>, repeats: bool); let _ = simulations::regressions::Regression { scenario, seed, nodes, length, acts, arrivals, found, place, mended, commit, repeats }; } } }
fn regressions_Regression_trim_1() { let _: fn(&simulations::regressions::Regression) -> simulations::plan::Trim = <simulations::regressions::Regression>::trim; }
fn regressions_Regression_2() { implements!(simulations::regressions::Regression: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn regressions_all_1() { let _: fn() -> Result<Vec<simulations::regressions::Regression>, toml::de::Error> = simulations::regressions::all; }
fn regressions_row_1() { let _: fn(&str, u64, &simulations::plan::Trim, &simulations::outcome::Violation) -> Result<String, toml::ser::Error> = simulations::regressions::row; }
fn replay_1() { use simulations::replay; }
fn replay_GroupFigures_1() { match any_value::<simulations::replay::GroupFigures>() { simulations::replay::GroupFigures { jobs, mean_delay, delay, .. } => { exactly!(jobs: usize, mean_delay: kernel::Span, delay: simulations::measure::Percentiles); } } }
fn replay_GroupFigures_2() { implements!(simulations::replay::GroupFigures: Clone + Copy + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn replay_JobFigures_1() { match any_value::<simulations::replay::JobFigures>() { simulations::replay::JobFigures { line, group, size, submitted, wait, wait_reason, delay, work, restarts, met_guests, succeeded, failed, .. } => { exactly!(line: usize, group: String, size: u64, submitted: kernel::Span, wait: kernel::Span, wait_reason: Option<String>, delay: kernel::Span, work: kernel::Span, restarts: usize, met_guests: bool, succeeded: bool, failed: bool); } } }
fn replay_JobFigures_2() { implements!(simulations::replay::JobFigures: Clone + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn replay_JobTrace_1() { match any_value::<simulations::replay::JobTrace>() { simulations::replay::JobTrace { .. } => {} } }
fn replay_JobTrace_2() { implements!(simulations::replay::JobTrace: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::str::FromStr<Err = simulations::plan::PlanError>); }
fn replay_Replay_1() { match any_value::<simulations::replay::Replay>() { simulations::replay::Replay { shared, alone, .. } => { exactly!(shared: simulations::replay::RunFigures, alone: simulations::replay::RunFigures); } } }
fn replay_Replay_2() { implements!(simulations::replay::Replay: Clone + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn replay_RunFigures_1() { match any_value::<simulations::replay::RunFigures>() { simulations::replay::RunFigures { events, trace_hash, violations, useful, wasted, delay, owner_wait, groups, jobs, .. } => { exactly!(events: u64, trace_hash: String, violations: Vec<simulations::outcome::Violation>, useful: f64, wasted: f64, delay: simulations::measure::Percentiles, owner_wait: simulations::measure::Percentiles, groups: std::collections::BTreeMap<String, simulations::replay::GroupFigures>, jobs: Vec<simulations::replay::JobFigures>); } } }
fn replay_RunFigures_2() { implements!(simulations::replay::RunFigures: Clone + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn replay_replay_1() { let _: fn(&simulations::scenario::Scenario, &simulations::scenario::ScenarioOptions, &simulations::replay::JobTrace, u64, Option<simulations::world::Reader>, &mut simulations::search::Watch<'_>) -> Result<simulations::replay::Replay, simulations::plan::PlanError> = simulations::replay::replay; }
fn report_1() { use simulations::report; }
fn report_PlotError_1() { match any_value::<simulations::report::PlotError>() { simulations::report::PlotError { .. } => {} } }
fn report_PlotError_2() { implements!(simulations::report::PlotError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn report_PlotError_3() { implements!(simulations::report::ReportError: From<simulations::report::PlotError>); }
fn report_ReportError_1() {
    match any_value::<simulations::report::ReportError>() {
        simulations::report::ReportError::Nothing => {}
        simulations::report::ReportError::Write { path, source } => { exactly!(path: std::path::PathBuf, source: std::io::Error); let _ = simulations::report::ReportError::Write { path, source }; }
        simulations::report::ReportError::Plot(f0) => { exactly!(f0: simulations::report::PlotError); let _ = simulations::report::ReportError::Plot(f0); }
        simulations::report::ReportError::Json(f0) => { exactly!(f0: serde_json::Error); let _ = simulations::report::ReportError::Json(f0); }
    }
}
fn report_ReportError_2() { implements!(simulations::report::ReportError: From<serde_json::Error> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn report_write_1() { let _: fn(&std::path::Path, &[simulations::outcome::Outcome], Option<&simulations::outcome::Outcome>, &str) -> Result<std::path::PathBuf, simulations::report::ReportError> = simulations::report::write; }
fn run_1() { use simulations::run; }
fn run_Progress_1() { match any_value::<simulations::run::Progress>() { simulations::run::Progress { age, of, events } => { exactly!(age: kernel::Span, of: kernel::Span, events: u64); let _ = simulations::run::Progress { age, of, events }; } } }
fn run_Progress_2() { implements!(simulations::run::Progress: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug); }
fn run_run_1() { let _: fn(&simulations::scenario::Scenario, u64, &simulations::plan::Trim, &mut dyn std::ops::FnMut(simulations::run::Progress) -> std::ops::ControlFlow<()>) -> Result<simulations::outcome::Outcome, simulations::plan::PlanError> = simulations::run::run; }
fn run_traced_1() { let _: fn(&simulations::scenario::Scenario, u64, &simulations::plan::Trim, Option<simulations::world::Reader>, &mut dyn std::ops::FnMut(simulations::run::Progress) -> std::ops::ControlFlow<()>) -> Result<simulations::outcome::Outcome, simulations::plan::PlanError> = simulations::run::traced; }
fn run_with_options_1() { let _: fn(&simulations::scenario::Scenario, &simulations::scenario::ScenarioOptions, u64, &simulations::plan::Trim, Option<simulations::world::Reader>, &mut dyn std::ops::FnMut(simulations::run::Progress) -> std::ops::ControlFlow<()>) -> Result<simulations::outcome::Outcome, simulations::plan::PlanError> = simulations::run::with_options; }
fn scenario_1() { use simulations::scenario; }
fn scenario_Between_1<T>() { let it: *mut simulations::scenario::Between<T> = any_value(); exactly!(it: *mut (simulations::scenario::Range<T>)); }
fn scenario_Conditions_1() { match any_value::<simulations::scenario::Conditions>() { simulations::scenario::Conditions { running, within, stated_within, decided } => { exactly!(running: f64, within: Option<kernel::Span>, stated_within: Option<kernel::Span>, decided: u32); let _ = simulations::scenario::Conditions { running, within, stated_within, decided }; } } }
fn scenario_Conditions_2<'de>(_: &simulations::scenario::Conditions) where simulations::scenario::Conditions: Default { { fn has<'de, It>() where simulations::scenario::Conditions: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, simulations::scenario::Conditions>(); } }
fn scenario_Conditions_3() { implements!(simulations::scenario::Conditions: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_Disks_1() { match any_value::<simulations::scenario::Disks>() { simulations::scenario::Disks { sync } => { exactly!(sync: simulations::scenario::Range<kernel::Span>); let _ = simulations::scenario::Disks { sync }; } } }
fn scenario_Disks_2<'de>(_: &simulations::scenario::Disks) where simulations::scenario::Disks: Default { { fn has<'de, It>() where simulations::scenario::Disks: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, simulations::scenario::Disks>(); } }
fn scenario_Disks_3() { implements!(simulations::scenario::Disks: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_DomainSpec_1() { match any_value::<simulations::scenario::DomainSpec>() { simulations::scenario::DomainSpec { name, count, supernodes, catalogues, nodes, offering, dial_out, cpu, memory, price, exposes, resells, margin } => { exactly!(name: String, count: u32, supernodes: u32, catalogues: u32, nodes: u32, offering: f64, dial_out: f64, cpu: simulations::scenario::Range<kernel::Quantity>, memory: simulations::scenario::Range<kernel::Quantity>, price: simulations::scenario::Range<u64>, exposes: bool, resells: bool, margin: rear_proto::price::Margin); let _ = simulations::scenario::DomainSpec { name, count, supernodes, catalogues, nodes, offering, dial_out, cpu, memory, price, exposes, resells, margin }; } } }
fn scenario_DomainSpec_size_1() { let _: fn(&simulations::scenario::DomainSpec) -> u64 = <simulations::scenario::DomainSpec>::size; }
const fn scenario_DomainSpec_of_1() { std::mem::forget(<simulations::scenario::DomainSpec>::of(any_value::<&simulations::scenario::DomainSpec>(), any_value::<rear_proto::membership::Role>())); }
fn scenario_DomainSpec_of_2() { let _: fn(&simulations::scenario::DomainSpec, rear_proto::membership::Role) -> u32 = <simulations::scenario::DomainSpec>::of; }
fn scenario_DomainSpec_2() { implements!(simulations::scenario::DomainSpec: Clone + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_Domains_1() { let it: *mut simulations::scenario::Domains = any_value(); exactly!(it: *mut (simulations::scenario::DomainSpec)); }
fn scenario_Draw_1<This>() where This: simulations::scenario::Draw { { fn has<This, It>() where This: simulations::scenario::Draw, It: ?Sized + Copy + PartialOrd {} has::<This, This>(); } }
fn scenario_Draw_between_1<This>() where This: simulations::scenario::Draw { let _: fn(This, This, &mut kernel::Rng) -> This = <This as simulations::scenario::Draw>::between; }
fn scenario_Draw_read_1<This>() where This: simulations::scenario::Draw { let _: fn(&str) -> Result<This, String> = <This as simulations::scenario::Draw>::read; }
fn scenario_Draw_2() {
    struct Outside<Any>(Any);
    impl<Any> simulations::scenario::Draw for Outside<Any> where Self: Copy + PartialOrd {
        fn between(_: Self, _: Self, _: &mut kernel::Rng) -> Self { any_value() }
        fn read(_: &str) -> Result<Self, String> { any_value() }
    }
}
fn scenario_Draw_3() { implements!(kernel::Quantity: simulations::scenario::Draw); }
fn scenario_Draw_4() { implements!(kernel::Span: simulations::scenario::Draw); }
fn scenario_Draw_5() { implements!(u32: simulations::scenario::Draw); }
fn scenario_Draw_6() { implements!(u64: simulations::scenario::Draw); }
fn scenario_Drawn_1<This>() where This: simulations::scenario::Draw { { fn has<This, It>() where This: simulations::scenario::Draw, It: ?Sized + simulations::scenario::Drawn {} has::<This, This>(); } }
fn scenario_Fault_1() { match any_value::<simulations::scenario::Fault>() { simulations::scenario::Fault { when, lasts, who, count, trouble } => { exactly!(when: simulations::scenario::Schedule, lasts: simulations::scenario::Range<kernel::Span>, who: simulations::scenario::FaultTarget, count: u32, trouble: simulations::scenario::FaultKind); let _ = simulations::scenario::Fault { when, lasts, who, count, trouble }; } } }
fn scenario_Fault_2() { implements!(simulations::scenario::Fault: Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_FaultKind_1() {
    match any_value::<simulations::scenario::FaultKind>() {
        simulations::scenario::FaultKind::Partition => {}
        simulations::scenario::FaultKind::Hold => {}
        simulations::scenario::FaultKind::Line(f0) => { exactly!(f0: simulations::scenario::LinkSpec); let _ = simulations::scenario::FaultKind::Line(f0); }
        simulations::scenario::FaultKind::Crash => {}
        simulations::scenario::FaultKind::Bounce => {}
        simulations::scenario::FaultKind::Churn => {}
        simulations::scenario::FaultKind::Sleep => {}
        simulations::scenario::FaultKind::Return => {}
        simulations::scenario::FaultKind::Skew(f0) => { exactly!(f0: simulations::scenario::Range<kernel::Span>); let _ = simulations::scenario::FaultKind::Skew(f0); }
        simulations::scenario::FaultKind::FullDisk => {}
        simulations::scenario::FaultKind::SlowDisk(f0) => { exactly!(f0: simulations::scenario::Range<kernel::Span>); let _ = simulations::scenario::FaultKind::SlowDisk(f0); }
        simulations::scenario::FaultKind::LostDisk => {}
        simulations::scenario::FaultKind::Lie(f0) => { exactly!(f0: u64); let _ = simulations::scenario::FaultKind::Lie(f0); }
        simulations::scenario::FaultKind::Upgrade => {}
        simulations::scenario::FaultKind::Reprice(f0) => { exactly!(f0: u64); let _ = simulations::scenario::FaultKind::Reprice(f0); }
        simulations::scenario::FaultKind::Withdraw => {}
        simulations::scenario::FaultKind::Remove => {}
        simulations::scenario::FaultKind::Deal => {}
        simulations::scenario::FaultKind::Propose => {}
        simulations::scenario::FaultKind::Publish => {}
        simulations::scenario::FaultKind::HttpOutage => {}
    }
}
fn scenario_FaultKind_2() { implements!(simulations::scenario::FaultKind: Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_FaultTarget_1() {
    match any_value::<simulations::scenario::FaultTarget>() {
        simulations::scenario::FaultTarget::Anybody => {}
        simulations::scenario::FaultTarget::Nodes => {}
        simulations::scenario::FaultTarget::Supernodes => {}
        simulations::scenario::FaultTarget::Catalogues => {}
        simulations::scenario::FaultTarget::Domain(f0) => { exactly!(f0: String); let _ = simulations::scenario::FaultTarget::Domain(f0); }
        simulations::scenario::FaultTarget::Node(f0) => { exactly!(f0: String); let _ = simulations::scenario::FaultTarget::Node(f0); }
    }
}
fn scenario_FaultTarget_2() { implements!(simulations::scenario::FaultTarget: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_Hold_1() { let it: *mut simulations::scenario::Hold = any_value(); exactly!(it: *mut (simulations::scenario::Conditions)); }
fn scenario_LendingSpec_1() { match any_value::<simulations::scenario::LendingSpec>() { simulations::scenario::LendingSpec { who, notice, change_every, hours, pause, outside_use, .. } => { exactly!(who: simulations::scenario::FaultTarget, notice: Option<simulations::scenario::Range<kernel::Span>>, change_every: Option<simulations::scenario::Range<kernel::Span>>, hours: Option<_>, pause: Option<simulations::scenario::Periods>, outside_use: Option<simulations::scenario::Periods>); } } }
fn scenario_LendingSpec_2() { implements!(simulations::scenario::LendingSpec: Clone + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_Line_1() { let it: *mut simulations::scenario::Line = any_value(); exactly!(it: *mut (simulations::scenario::LinkSpec)); }
fn scenario_LinkSpec_1() { match any_value::<simulations::scenario::LinkSpec>() { simulations::scenario::LinkSpec { latency, lost, twice, late, bandwidth } => { exactly!(latency: simulations::scenario::Range<kernel::Span>, lost: u64, twice: u64, late: u64, bandwidth: u64); let _ = simulations::scenario::LinkSpec { latency, lost, twice, late, bandwidth }; } } }
fn scenario_LinkSpec_2<'de>(_: &simulations::scenario::LinkSpec) where simulations::scenario::LinkSpec: Default { { fn has<'de, It>() where simulations::scenario::LinkSpec: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, simulations::scenario::LinkSpec>(); } }
fn scenario_LinkSpec_3() { implements!(simulations::scenario::LinkSpec: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_Links_1() { match any_value::<simulations::scenario::Links>() { simulations::scenario::Links { inside, between } => { exactly!(inside: simulations::scenario::LinkSpec, between: simulations::scenario::LinkSpec); let _ = simulations::scenario::Links { inside, between }; } } }
fn scenario_Links_2<'de>(_: &simulations::scenario::Links) where simulations::scenario::Links: Default { { fn has<'de, It>() where simulations::scenario::Links: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, simulations::scenario::Links>(); } }
fn scenario_Links_3() { implements!(simulations::scenario::Links: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_Load_1() { match any_value::<simulations::scenario::Load>() { simulations::scenario::Load { per_second, pattern, from, place, program, away, cpu, memory, replicas, term, lives, ceiling } => { exactly!(per_second: f64, pattern: simulations::scenario::Pattern, from: Option<String>, place: simulations::scenario::Placement, program: simulations::scenario::Program, away: kernel::Span, cpu: simulations::scenario::Range<kernel::Quantity>, memory: simulations::scenario::Range<kernel::Quantity>, replicas: simulations::scenario::Range<u32>, term: simulations::scenario::Range<kernel::Span>, lives: simulations::scenario::Range<kernel::Span>, ceiling: Option<simulations::scenario::Range<u64>>); let _ = simulations::scenario::Load { per_second, pattern, from, place, program, away, cpu, memory, replicas, term, lives, ceiling }; } } }
fn scenario_Load_2() { implements!(simulations::scenario::Load: Clone + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_MAX_DOMAINS_1() { let it = const { simulations::scenario::MAX_DOMAINS }; exactly!(it: u64); }
fn scenario_MAX_INTENTS_1() { let it = const { simulations::scenario::MAX_INTENTS }; exactly!(it: f64); }
fn scenario_MAX_LENGTH_1() { let it = const { simulations::scenario::MAX_LENGTH }; exactly!(it: kernel::Span); }
fn scenario_MAX_NODES_1() { let it = const { simulations::scenario::MAX_NODES }; exactly!(it: u64); }
fn scenario_MAX_RATE_1() { let it = const { simulations::scenario::MAX_RATE }; exactly!(it: f64); }
fn scenario_MAX_STRUCK_1() { let it = const { simulations::scenario::MAX_STRUCK }; exactly!(it: u64); }
fn scenario_Misbehaviour_1() { match any_value::<simulations::scenario::Misbehaviour>() { simulations::scenario::Misbehaviour { who, kind, offers, late, costs, .. } => { exactly!(who: simulations::scenario::FaultTarget, kind: simulations::scenario::MisbehaviourKind, offers: Option<u32>, late: simulations::scenario::Range<kernel::Span>, costs: kernel::Span); } } }
fn scenario_Misbehaviour_2() { implements!(simulations::scenario::Misbehaviour: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_MisbehaviourKind_1() {
    match any_value::<simulations::scenario::MisbehaviourKind>() {
        simulations::scenario::MisbehaviourKind::Oversell => {}
        simulations::scenario::MisbehaviourKind::Renege => {}
        simulations::scenario::MisbehaviourKind::Stall => {}
        simulations::scenario::MisbehaviourKind::Repeat => {}
        simulations::scenario::MisbehaviourKind::Reorder => {}
        simulations::scenario::MisbehaviourKind::Delay => {}
        simulations::scenario::MisbehaviourKind::Pad => {}
        simulations::scenario::MisbehaviourKind::Hoard => {}
        simulations::scenario::MisbehaviourKind::Abandon => {}
        _ => {}
    }
}
const fn scenario_MisbehaviourKind_name_1() { std::mem::forget(<simulations::scenario::MisbehaviourKind>::name(any_value::<simulations::scenario::MisbehaviourKind>())); }
fn scenario_MisbehaviourKind_name_2() { let _: fn(simulations::scenario::MisbehaviourKind) -> &'static str = <simulations::scenario::MisbehaviourKind>::name; }
const fn scenario_MisbehaviourKind_cheats_buyers_1() { std::mem::forget(<simulations::scenario::MisbehaviourKind>::cheats_buyers(any_value::<simulations::scenario::MisbehaviourKind>())); }
fn scenario_MisbehaviourKind_cheats_buyers_2() { let _: fn(simulations::scenario::MisbehaviourKind) -> bool = <simulations::scenario::MisbehaviourKind>::cheats_buyers; }
fn scenario_MisbehaviourKind_2() { implements!(simulations::scenario::MisbehaviourKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_Partners_1() {
    match any_value::<simulations::scenario::Partners>() {
        simulations::scenario::Partners::None => {}
        simulations::scenario::Partners::All => {}
        simulations::scenario::Partners::Ring => {}
        simulations::scenario::Partners::Drawn(f0) => { exactly!(f0: u32); let _ = simulations::scenario::Partners::Drawn(f0); }
        simulations::scenario::Partners::Pairs(f0) => { exactly!(f0: Vec<(String, String)>); let _ = simulations::scenario::Partners::Pairs(f0); }
    }
}
fn scenario_Partners_2() { implements!(simulations::scenario::Partners: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_Pattern_1() {
    match any_value::<simulations::scenario::Pattern>() {
        simulations::scenario::Pattern::Steady => {}
        simulations::scenario::Pattern::Burst { at, lasts, times } => { exactly!(at: kernel::Span, lasts: kernel::Span, times: f64); let _ = simulations::scenario::Pattern::Burst { at, lasts, times }; }
        simulations::scenario::Pattern::Hotspot { share } => { exactly!(share: f64); let _ = simulations::scenario::Pattern::Hotspot { share }; }
        simulations::scenario::Pattern::Diurnal { day } => { exactly!(day: kernel::Span); let _ = simulations::scenario::Pattern::Diurnal { day }; }
        simulations::scenario::Pattern::First(f0) => { exactly!(f0: u32); let _ = simulations::scenario::Pattern::First(f0); }
    }
}
fn scenario_Pattern_2() { implements!(simulations::scenario::Pattern: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_Periods_1() { match any_value::<simulations::scenario::Periods>() { simulations::scenario::Periods { after, lasts, .. } => { exactly!(after: simulations::scenario::Range<kernel::Span>, lasts: simulations::scenario::Range<kernel::Span>); } } }
fn scenario_Periods_2() { implements!(simulations::scenario::Periods: Clone + Copy + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_Placement_1() {
    match any_value::<simulations::scenario::Placement>() {
        simulations::scenario::Placement::Anywhere => {}
        simulations::scenario::Placement::Home => {}
        simulations::scenario::Placement::Abroad => {}
    }
}
fn scenario_Placement_2() { implements!(simulations::scenario::Placement: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_PoolSpec_1() { match any_value::<simulations::scenario::PoolSpec>() { simulations::scenario::PoolSpec { join_every, join_count, crashes, remove_every, leave_every, return_after, sign_every, .. } => { exactly!(join_every: simulations::scenario::Range<kernel::Span>, join_count: simulations::scenario::Range<u32>, crashes: f64, remove_every: Option<simulations::scenario::Range<kernel::Span>>, leave_every: Option<simulations::scenario::Range<kernel::Span>>, return_after: Option<simulations::scenario::Range<kernel::Span>>, sign_every: Option<simulations::scenario::Range<kernel::Span>>); } } }
fn scenario_PoolSpec_2<'de>(_: &simulations::scenario::PoolSpec) where simulations::scenario::PoolSpec: Default { { fn has<'de, It>() where simulations::scenario::PoolSpec: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, simulations::scenario::PoolSpec>(); } }
fn scenario_PoolSpec_3() { implements!(simulations::scenario::PoolSpec: Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_Program_1() {
    match any_value::<simulations::scenario::Program>() {
        simulations::scenario::Program::Page => {}
        simulations::scenario::Program::Database => {}
        simulations::scenario::Program::Job => {}
        simulations::scenario::Program::Schedule => {}
        simulations::scenario::Program::Client => {}
        simulations::scenario::Program::Tasks(f0) => { exactly!(f0: simulations::scenario::TaskLoad); let _ = simulations::scenario::Program::Tasks(f0); }
    }
}
fn scenario_Program_2() { implements!(simulations::scenario::Program: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_Range_1<T>() { match any_value::<simulations::scenario::Range<T>>() { simulations::scenario::Range { least, most } => { exactly!(least: T, most: T); let _ = simulations::scenario::Range { least, most }; } } }
const fn scenario_Range_just_1<T>() where T: Copy { std::mem::forget(<simulations::scenario::Range<T>>::just(any_value::<T>())); }
fn scenario_Range_just_2<T>() where T: Copy { let _: fn(T) -> simulations::scenario::Range<T> = <simulations::scenario::Range<T>>::just; }
fn scenario_Range_draw_1<T>() where T: simulations::scenario::Draw { let _: fn(&simulations::scenario::Range<T>, &mut kernel::Rng) -> T = <simulations::scenario::Range<T>>::draw; }
fn scenario_Range_2<'de, T>(_: &simulations::scenario::Range<T>) where T: simulations::scenario::Draw { { fn has<'de, T, It>() where T: simulations::scenario::Draw, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, T, simulations::scenario::Range<T>>(); } }
fn scenario_Range_3<T>() where T: Clone { { fn has<T, It>() where T: Clone, It: ?Sized + Clone {} has::<T, simulations::scenario::Range<T>>(); } }
fn scenario_Range_4<T>() where T: Copy { { fn has<T, It>() where T: Copy, It: ?Sized + Copy {} has::<T, simulations::scenario::Range<T>>(); } }
fn scenario_Range_5<T>() where T: Eq { { fn has<T, It>() where T: Eq, It: ?Sized + Eq {} has::<T, simulations::scenario::Range<T>>(); } }
fn scenario_Range_6<T>() where T: PartialEq { { fn has<T, It>() where T: PartialEq, It: ?Sized + PartialEq {} has::<T, simulations::scenario::Range<T>>(); } }
fn scenario_Range_7<T>() where T: Send { { fn has<T, It>() where T: Send, It: ?Sized + Send {} has::<T, simulations::scenario::Range<T>>(); } }
fn scenario_Range_8<T>() where T: Sync { { fn has<T, It>() where T: Sync, It: ?Sized + Sync {} has::<T, simulations::scenario::Range<T>>(); } }
fn scenario_Range_9<T>() where T: Unpin { { fn has<T, It>() where T: Unpin, It: ?Sized + Unpin {} has::<T, simulations::scenario::Range<T>>(); } }
fn scenario_Range_10<T>() where T: std::fmt::Debug { { fn has<T, It>() where T: std::fmt::Debug, It: ?Sized + std::fmt::Debug {} has::<T, simulations::scenario::Range<T>>(); } }
fn scenario_ReplaySpec_1() { match any_value::<simulations::scenario::ReplaySpec>() { simulations::scenario::ReplaySpec { file, speed, checkpoints, resume, warm_up, audit, .. } => { exactly!(file: std::path::PathBuf, speed: u32, checkpoints: f64, resume: kernel::Span, warm_up: kernel::Span, audit: bool); } } }
fn scenario_ReplaySpec_2() { implements!(simulations::scenario::ReplaySpec: Clone + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_Scenario_1() { match any_value::<simulations::scenario::Scenario>() { simulations::scenario::Scenario { name, about, length, quiet, signing, wire, settings, domains, partners, links, disks, load, faults, misbehaviour, hold } => { exactly!(name: String, about: String, length: kernel::Span, quiet: kernel::Span, signing: simulations::scenario::Signing, wire: simulations::scenario::Wire, settings: agent::Config, domains: Vec<simulations::scenario::DomainSpec>, partners: simulations::scenario::Partners, links: simulations::scenario::Links, disks: simulations::scenario::Disks, load: Vec<simulations::scenario::Load>, faults: Vec<simulations::scenario::Fault>, misbehaviour: Vec<simulations::scenario::Misbehaviour>, hold: simulations::scenario::Conditions); let _ = simulations::scenario::Scenario { name, about, length, quiet, signing, wire, settings, domains, partners, links, disks, load, faults, misbehaviour, hold }; } } }
fn scenario_Scenario_nodes_1() { let _: fn(&simulations::scenario::Scenario) -> u64 = <simulations::scenario::Scenario>::nodes; }
fn scenario_Scenario_domain_count_1() { let _: fn(&simulations::scenario::Scenario) -> u64 = <simulations::scenario::Scenario>::domain_count; }
fn scenario_Scenario_read_1() { let _: fn(&str, &str) -> Result<simulations::scenario::Scenario, simulations::scenario::ScenarioError> = <simulations::scenario::Scenario>::read; }
fn scenario_Scenario_read_with_options_1() { let _: fn(&str, &str) -> Result<(simulations::scenario::Scenario, simulations::scenario::ScenarioOptions), simulations::scenario::ScenarioError> = <simulations::scenario::Scenario>::read_with_options; }
fn scenario_Scenario_2() { implements!(simulations::scenario::Scenario: Clone + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_ScenarioError_1() { match any_value::<simulations::scenario::ScenarioError>() { simulations::scenario::ScenarioError { name, what } => { exactly!(name: String, what: String); let _ = simulations::scenario::ScenarioError { name, what }; } } }
fn scenario_ScenarioError_2() { implements!(simulations::scenario::ScenarioError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn scenario_ScenarioOptions_1() { match any_value::<simulations::scenario::ScenarioOptions>() { simulations::scenario::ScenarioOptions { lending, pool, replay, .. } => { exactly!(lending: Vec<simulations::scenario::LendingSpec>, pool: Option<simulations::scenario::PoolSpec>, replay: Option<simulations::scenario::ReplaySpec>); } } }
const fn scenario_ScenarioOptions_is_empty_1() { std::mem::forget(<simulations::scenario::ScenarioOptions>::is_empty(any_value::<&simulations::scenario::ScenarioOptions>())); }
fn scenario_ScenarioOptions_is_empty_2() { let _: fn(&simulations::scenario::ScenarioOptions) -> bool = <simulations::scenario::ScenarioOptions>::is_empty; }
fn scenario_ScenarioOptions_2<'de>(_: &simulations::scenario::ScenarioOptions) where simulations::scenario::ScenarioOptions: Default { { fn has<'de, It>() where simulations::scenario::ScenarioOptions: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, simulations::scenario::ScenarioOptions>(); } }
fn scenario_ScenarioOptions_3() { implements!(simulations::scenario::ScenarioOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_Schedule_1() {
    match any_value::<simulations::scenario::Schedule>() {
        simulations::scenario::Schedule::At(f0) => { exactly!(f0: kernel::Span); let _ = simulations::scenario::Schedule::At(f0); }
        simulations::scenario::Schedule::Every(f0) => { exactly!(f0: simulations::scenario::Range<kernel::Span>); let _ = simulations::scenario::Schedule::Every(f0); }
        simulations::scenario::Schedule::Rolling(f0, f1) => { exactly!(f0: kernel::Span, f1: simulations::scenario::Range<kernel::Span>); let _ = simulations::scenario::Schedule::Rolling(f0, f1); }
    }
}
fn scenario_Schedule_2() { implements!(simulations::scenario::Schedule: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_Signing_1() {
    match any_value::<simulations::scenario::Signing>() {
        simulations::scenario::Signing::Auto => {}
        simulations::scenario::Signing::Ed25519 => {}
        simulations::scenario::Signing::Cheap => {}
    }
}
fn scenario_Signing_2() { implements!(simulations::scenario::Signing: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn scenario_TaskLoad_1() { match any_value::<simulations::scenario::TaskLoad>() { simulations::scenario::TaskLoad { count, duration, failures, retries, at_once, worker, once, priority } => { exactly!(count: u32, duration: simulations::scenario::Range<kernel::Span>, failures: u32, retries: u32, at_once: u16, worker: bool, once: bool, priority: _); let _ = simulations::scenario::TaskLoad { count, duration, failures, retries, at_once, worker, once, priority }; } } }
fn scenario_TaskLoad_apply_to_1() { let _: fn(&simulations::scenario::TaskLoad, &mut _) = <simulations::scenario::TaskLoad>::apply_to; }
fn scenario_TaskLoad_2<'de>(_: &simulations::scenario::TaskLoad) where simulations::scenario::TaskLoad: Default { { fn has<'de, It>() where simulations::scenario::TaskLoad: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, simulations::scenario::TaskLoad>(); } }
fn scenario_TaskLoad_3() { implements!(simulations::scenario::TaskLoad: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn scenario_Trouble_1() { let it: *mut simulations::scenario::Trouble = any_value(); exactly!(it: *mut (simulations::scenario::FaultKind)); }
fn scenario_When_1() { let it: *mut simulations::scenario::When = any_value(); exactly!(it: *mut (simulations::scenario::Schedule)); }
fn scenario_Where_1() { let it: *mut simulations::scenario::Where = any_value(); exactly!(it: *mut (simulations::scenario::Placement)); }
fn scenario_Who_1() { let it: *mut simulations::scenario::Who = any_value(); exactly!(it: *mut (simulations::scenario::FaultTarget)); }
fn scenario_Wire_1() {
    match any_value::<simulations::scenario::Wire>() {
        simulations::scenario::Wire::Auto => {}
        simulations::scenario::Wire::Bytes => {}
        simulations::scenario::Wire::Values => {}
    }
}
fn scenario_Wire_2() { implements!(simulations::scenario::Wire: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn search_1() { use simulations::search; }
fn search_Budget_1() { match any_value::<simulations::search::Budget>() { simulations::search::Budget { runs, time, threads } => { exactly!(runs: u32, time: std::time::Duration, threads: usize); let _ = simulations::search::Budget { runs, time, threads }; } } }
fn search_Budget_2() { implements!(simulations::search::Budget: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug); }
fn search_Failure_1() { match any_value::<simulations::search::Failure>() { simulations::search::Failure { outcome, violation } => { exactly!(outcome: simulations::outcome::Outcome, violation: simulations::outcome::Violation); let _ = simulations::search::Failure { outcome, violation }; } } }
fn search_Failure_may_shrink_1() { let _: fn(&simulations::search::Failure) -> bool = <simulations::search::Failure>::may_shrink; }
fn search_Failure_2() { implements!(simulations::search::Failure: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn search_Found_1() { match any_value::<simulations::search::Found>() { simulations::search::Found { passed, outcomes, failed, stopped } => { exactly!(passed: u64, outcomes: Vec<simulations::outcome::Outcome>, failed: Option<simulations::search::Failure>, stopped: Option<simulations::outcome::Outcome>); let _ = simulations::search::Found { passed, outcomes, failed, stopped }; } } }
fn search_Found_2() { implements!(simulations::search::Found: Default + Send + Sync + Unpin + std::fmt::Debug); }
fn search_Indices_1() { match any_value::<simulations::search::Indices>() { simulations::search::Indices { .. } => {} } }
fn search_Indices_new_1() { let _: fn(Vec<u32>) -> simulations::search::Indices = <simulations::search::Indices>::new; }
fn search_Indices_into_inner_1() { let _: fn(simulations::search::Indices) -> Vec<u32> = <simulations::search::Indices>::into_inner; }
fn search_Indices_2() { implements!(simulations::search::Indices: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = simulations::search::ParseIndicesError>); }
fn search_ParseIndicesError_1() { match any_value::<simulations::search::ParseIndicesError>() { simulations::search::ParseIndicesError { .. } => {} } }
fn search_ParseIndicesError_2() { implements!(simulations::search::ParseIndicesError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn search_SearchProgress_1() { match any_value::<simulations::search::SearchProgress>() { simulations::search::SearchProgress { passed, of, events, share } => { exactly!(passed: u64, of: u64, events: u64, share: f64); let _ = simulations::search::SearchProgress { passed, of, events, share }; } } }
fn search_SearchProgress_2() { implements!(simulations::search::SearchProgress: Clone + Copy + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn search_Shape_1() { match any_value::<simulations::search::Shape>() { simulations::search::Shape { nodes, length, acts, arrivals } => { exactly!(nodes: u32, length: kernel::Span, acts: Vec<u32>, arrivals: Vec<u32>); let _ = simulations::search::Shape { nodes, length, acts, arrivals }; } } }
fn search_Shape_size_1() { let _: fn(&simulations::search::Shape) -> simulations::search::Size = <simulations::search::Shape>::size; }
fn search_Shape_2() { implements!(simulations::search::Shape: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn search_Shrunk_1() { match any_value::<simulations::search::Shrunk>() { simulations::search::Shrunk { trim, violation, from, to, runs, done } => { exactly!(trim: simulations::plan::Trim, violation: simulations::outcome::Violation, from: simulations::search::Size, to: simulations::search::Size, runs: u32, done: bool); let _ = simulations::search::Shrunk { trim, violation, from, to, runs, done }; } } }
fn search_Shrunk_2() { implements!(simulations::search::Shrunk: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn search_Size_1() { match any_value::<simulations::search::Size>() { simulations::search::Size { nodes, length, acts, arrivals } => { exactly!(nodes: u32, length: kernel::Span, acts: u32, arrivals: u32); let _ = simulations::search::Size { nodes, length, acts, arrivals }; } } }
fn search_Size_2() { implements!(simulations::search::Size: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn search_Stand_1() { let it: *mut simulations::search::Stand = any_value(); exactly!(it: *mut (simulations::search::SearchProgress)); }
fn search_Stopwatch_1() { match any_value::<simulations::search::Stopwatch>() { simulations::search::Stopwatch { .. } => {} } }
fn search_Stopwatch_start_1() { let _: fn() -> simulations::search::Stopwatch = <simulations::search::Stopwatch>::start; }
fn search_Stopwatch_elapsed_1() { let _: fn(&simulations::search::Stopwatch) -> std::time::Duration = <simulations::search::Stopwatch>::elapsed; }
fn search_Stopwatch_2() { implements!(simulations::search::Stopwatch: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug); }
fn search_Watch_1<'a>() { let it: *mut simulations::search::Watch<'a> = any_value(); exactly!(it: *mut (dyn std::ops::FnMut(simulations::run::Progress) -> std::ops::ControlFlow<()> + 'a)); }
fn search_command_1() { let _: fn(&str, u64, &simulations::plan::Trim) -> String = simulations::search::command; }
fn search_processors_1() { let _: fn() -> usize = simulations::search::processors; }
fn search_search_1() { let _: fn(&simulations::scenario::Scenario, std::ops::Range<u64>, &simulations::plan::Trim, usize, &mut dyn std::ops::FnMut(&simulations::search::SearchProgress) -> std::ops::ControlFlow<()>) -> Result<simulations::search::Found, simulations::plan::PlanError> = simulations::search::search; }
fn search_search_with_1<Impl0>() where Impl0: std::ops::Fn(u64, &mut simulations::search::Watch<'_>) -> Result<simulations::outcome::Outcome, simulations::plan::PlanError> + Sync { let _: fn(&Impl0, std::ops::Range<u64>, usize, &mut dyn std::ops::FnMut(&simulations::search::SearchProgress) -> std::ops::ControlFlow<()>) -> Result<simulations::search::Found, simulations::plan::PlanError> = simulations::search::search_with; }
fn search_shrink_1<Impl0, Impl1>() where Impl0: std::ops::Fn(&simulations::plan::Trim) -> Option<simulations::search::Shape>, Impl1: std::ops::Fn(&simulations::plan::Trim, &dyn std::ops::Fn() -> bool) -> Vec<simulations::outcome::Violation> + Sync { let _: fn(&simulations::plan::Trim, &simulations::outcome::Violation, simulations::search::Budget, &Impl0, &Impl1, &mut dyn std::ops::FnMut() -> std::ops::ControlFlow<()>) -> simulations::search::Shrunk = simulations::search::shrink; }
fn search_shrink_failure_1<Impl0>() where Impl0: std::ops::Fn(u64, &simulations::plan::Trim, &mut simulations::search::Watch<'_>) -> Result<simulations::outcome::Outcome, simulations::plan::PlanError> + Sync { let _: fn(&simulations::scenario::Scenario, &Impl0, &simulations::search::Failure, &simulations::plan::Trim, simulations::search::Budget, &mut dyn std::ops::FnMut() -> std::ops::ControlFlow<()>) -> simulations::search::Shrunk = simulations::search::shrink_failure; }
fn shipped_1() { use simulations::shipped; }
fn shipped_all_1() { let _: fn() -> Vec<simulations::scenario::Scenario> = simulations::shipped::all; }
fn shipped_all_with_options_1() { let _: fn() -> Vec<(simulations::scenario::Scenario, simulations::scenario::ScenarioOptions)> = simulations::shipped::all_with_options; }
fn shipped_by_name_1() { let _: fn(&str) -> Option<simulations::scenario::Scenario> = simulations::shipped::by_name; }
fn shipped_hint_1() { let _: fn(&str) -> String = simulations::shipped::hint; }
fn shipped_names_1() { let _ = || { let it = simulations::shipped::names(); let _: &dyn Iterator<Item = &'static str> = &it; }; }
fn shipped_names_2() { let _ = || is_send(simulations::shipped::names()); }
fn shipped_text_1() { let _: fn(&str) -> Option<&'static str> = simulations::shipped::text; }
fn shipped_with_options_1() { let _: fn(&str) -> Option<(simulations::scenario::Scenario, simulations::scenario::ScenarioOptions)> = simulations::shipped::with_options; }
fn world_1() { use simulations::world; }
fn world_OutputFilter_1<This>() where This: ?Sized + simulations::world::OutputFilter { { fn has<This, It>() where This: ?Sized + simulations::world::OutputFilter, It: ?Sized + simulations::world::OutputFilter {} has::<This, This>(); } }
fn world_OutputFilter_2<This>() where This: ?Sized + simulations::world::OutputFilter { let _: &dyn simulations::world::OutputFilter; }
fn world_OutputFilter_filter_1<This>() where This: ?Sized + simulations::world::OutputFilter { let _: fn(&mut This, &mut simulations::world::World, simulations::plan::NodeNo, agent::Output) -> Option<agent::Output> = <This as simulations::world::OutputFilter>::filter; }
fn world_OutputFilter_3() {
    struct Outside<Any>(Any);
    impl<Any> simulations::world::OutputFilter for Outside<Any> {
        fn filter(self: &mut Self, _: &mut simulations::world::World, _: simulations::plan::NodeNo, _: agent::Output) -> Option<agent::Output> { any_value() }
    }
}
fn world_Reader_1() { let it: *mut simulations::world::Reader = any_value(); exactly!(it: *mut (Box<dyn std::ops::FnMut(&str) + Send>)); }
fn world_Rows_1() { match any_value::<simulations::world::Rows>() { simulations::world::Rows { .. } => {} } }
fn world_Rows_has_1() { let _: fn(&simulations::world::Rows, rear_proto::Table, &[u8]) -> bool = <simulations::world::Rows>::has; }
fn world_Rows_iter_1() { let _ = |a0: &simulations::world::Rows| { let it = <simulations::world::Rows>::iter(a0); let _: &dyn Iterator<Item = (rear_proto::Table, &[u8], &[u8])> = &it; }; }
fn world_Rows_iter_2() { let _ = |a0: &simulations::world::Rows| is_send(<simulations::world::Rows>::iter(a0)); }
fn world_Rows_count_1() { let _: fn(&simulations::world::Rows, rear_proto::Table, &[u8]) -> usize = <simulations::world::Rows>::count; }
fn world_Rows_2() { implements!(simulations::world::Rows: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn world_START_1() { let it = const { simulations::world::START }; exactly!(it: kernel::Time); }
fn world_World_1() { match any_value::<simulations::world::World>() { simulations::world::World { .. } => {} } }
fn world_World_send_command_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, agent::Command) -> Option<kernel::Ticket> = <simulations::world::World>::send_command; }
fn world_World_expect_partners_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, simulations::plan::NodeNo) = <simulations::world::World>::expect_partners; }
fn world_World_strike_now_1() { let _: fn(&mut simulations::world::World, simulations::plan::FaultAct) -> u32 = <simulations::world::World>::strike_now; }
fn world_World_cut_off_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, simulations::plan::NodeNo, kernel::Span) = <simulations::world::World>::cut_off; }
fn world_World_crash_now_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, bool, Option<kernel::Span>) = <simulations::world::World>::crash_now; }
fn world_World_restart_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo) = <simulations::world::World>::restart; }
fn world_World_set_clock_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, i64) = <simulations::world::World>::set_clock; }
fn world_World_set_full_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, bool) = <simulations::world::World>::set_full; }
const fn world_World_set_links_1() { std::mem::forget(<simulations::world::World>::set_links(any_value::<&mut simulations::world::World>(), any_value::<simulations::scenario::Links>())); }
fn world_World_set_links_2() { let _: fn(&mut simulations::world::World, simulations::scenario::Links) = <simulations::world::World>::set_links; }
const fn world_World_set_disks_1() { std::mem::forget(<simulations::world::World>::set_disks(any_value::<&mut simulations::world::World>(), any_value::<simulations::scenario::Disks>())); }
fn world_World_set_disks_2() { let _: fn(&mut simulations::world::World, simulations::scenario::Disks) = <simulations::world::World>::set_disks; }
const fn world_World_set_ship_within_1() { std::mem::forget(<simulations::world::World>::set_ship_within(any_value::<&mut simulations::world::World>(), any_value::<kernel::Span>())); }
fn world_World_set_ship_within_2() { let _: fn(&mut simulations::world::World, kernel::Span) = <simulations::world::World>::set_ship_within; }
const fn world_World_set_stop_time_1() { std::mem::forget(<simulations::world::World>::set_stop_time(any_value::<&mut simulations::world::World>(), any_value::<kernel::Span>())); }
fn world_World_set_stop_time_2() { let _: fn(&mut simulations::world::World, kernel::Span) = <simulations::world::World>::set_stop_time; }
fn world_World_end_faults_now_1() { let _: fn(&mut simulations::world::World) = <simulations::world::World>::end_faults_now; }
const fn world_World_serve_in_order_1() { std::mem::forget(<simulations::world::World>::serve_in_order(any_value::<&mut simulations::world::World>())); }
fn world_World_serve_in_order_2() { let _: fn(&mut simulations::world::World) = <simulations::world::World>::serve_in_order; }
fn world_World_set_output_filter_1() { let _: fn(&mut simulations::world::World, Option<Box<dyn simulations::world::OutputFilter>>) = <simulations::world::World>::set_output_filter; }
fn world_World_send_event_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, agent::Event) = <simulations::world::World>::send_event; }
fn world_World_send_event_after_1() { let _: fn(&mut simulations::world::World, kernel::Span, simulations::plan::NodeNo, agent::Event) = <simulations::world::World>::send_event_after; }
fn world_World_try_event_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, agent::Event) -> Option<agent::Batch> = <simulations::world::World>::try_event; }
fn world_World_drive_networks_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, Vec<_>) -> Vec<_> = <simulations::world::World>::drive_networks; }
fn world_World_ticket_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo) -> kernel::Ticket = <simulations::world::World>::ticket; }
const fn world_World_wrong_keys_1() { std::mem::forget(<simulations::world::World>::wrong_keys(any_value::<&simulations::world::World>())); }
fn world_World_wrong_keys_2() { let _: fn(&simulations::world::World) -> u32 = <simulations::world::World>::wrong_keys; }
fn world_World_send_request_as_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, simulations::plan::NodeNo, rear_proto::Request) = <simulations::world::World>::send_request_as; }
fn world_World_send_channel_request_as_1() { let _: fn(&mut simulations::world::World, simulations::plan::NodeNo, simulations::plan::NodeNo, kernel::ContractId, rear_proto::fabric::FabricRequest) -> bool = <simulations::world::World>::send_channel_request_as; }
fn world_World_is_full_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> bool = <simulations::world::World>::is_full; }
fn world_World_was_set_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> kernel::Span = <simulations::world::World>::was_set; }
fn world_World_jumped_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> kernel::Time = <simulations::world::World>::jumped; }
fn world_World_is_asleep_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> bool = <simulations::world::World>::is_asleep; }
fn world_World_age_1() { let _: fn(&simulations::world::World) -> kernel::Span = <simulations::world::World>::age; }
const fn world_World_now_1() { std::mem::forget(<simulations::world::World>::now(any_value::<&simulations::world::World>())); }
fn world_World_now_2() { let _: fn(&simulations::world::World) -> kernel::Time = <simulations::world::World>::now; }
const fn world_World_begun_1() { std::mem::forget(<simulations::world::World>::begun(any_value::<&simulations::world::World>())); }
fn world_World_begun_2() { let _: fn(&simulations::world::World) -> kernel::Time = <simulations::world::World>::begun; }
const fn world_World_plan_1() { std::mem::forget(<simulations::world::World>::plan(any_value::<&simulations::world::World>())); }
fn world_World_plan_2() { let _: for<'this> fn(&'this simulations::world::World) -> &'this simulations::plan::Plan = <simulations::world::World>::plan; }
fn world_World_count_1() { let _: fn(&simulations::world::World) -> simulations::plan::NodeNo = <simulations::world::World>::count; }
fn world_World_name_1() { let _: for<'this> fn(&'this simulations::world::World, simulations::plan::NodeNo) -> &'this str = <simulations::world::World>::name; }
fn world_World_domain_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> simulations::plan::DomainNo = <simulations::world::World>::domain; }
fn world_World_domain_key_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> kernel::DomainKey = <simulations::world::World>::domain_key; }
fn world_World_id_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> kernel::NodeId = <simulations::world::World>::id; }
fn world_World_identity_1() { let _: for<'this> fn(&'this simulations::world::World, simulations::plan::NodeNo) -> &'this rear_proto::local::NodeIdentity = <simulations::world::World>::identity; }
fn world_World_addresses_1() { let _: for<'this> fn(&'this simulations::world::World, simulations::plan::NodeNo) -> &'this [String] = <simulations::world::World>::addresses; }
fn world_World_index_1() { let _: fn(&simulations::world::World, &kernel::NodeId) -> Option<simulations::plan::NodeNo> = <simulations::world::World>::index; }
fn world_World_managers_1() { let _: for<'this> fn(&'this simulations::world::World, simulations::plan::NodeNo) -> Option<&'this agent::Managers> = <simulations::world::World>::managers; }
fn world_World_agent_1() { let _: for<'this> fn(&'this simulations::world::World, simulations::plan::NodeNo) -> Option<&'this agent::Agent> = <simulations::world::World>::agent; }
fn world_World_clock_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> kernel::Time = <simulations::world::World>::clock; }
fn world_World_instances_1() { let _ = |a0: &simulations::world::World, a1: simulations::plan::NodeNo| { let it = <simulations::world::World>::instances(a0, a1); let _: &dyn Iterator<Item = &_> = &it; }; }
fn world_World_instances_2() { let _ = |a0: &simulations::world::World, a1: simulations::plan::NodeNo| is_send(<simulations::world::World>::instances(a0, a1)); }
fn world_World_volumes_1() { let _ = |a0: &simulations::world::World, a1: simulations::plan::NodeNo| { let it = <simulations::world::World>::volumes(a0, a1); let _: &dyn Iterator<Item = &_> = &it; }; }
fn world_World_volumes_2() { let _ = |a0: &simulations::world::World, a1: simulations::plan::NodeNo| is_send(<simulations::world::World>::volumes(a0, a1)); }
fn world_World_volume_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo, &_) -> Option<u64> = <simulations::world::World>::volume; }
fn world_World_routers_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> usize = <simulations::world::World>::routers; }
fn world_World_is_channel_end_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo, &kernel::ContractId) -> bool = <simulations::world::World>::is_channel_end; }
fn world_World_junction_1() { let _: for<'this> fn(&'this simulations::world::World, simulations::plan::NodeNo, &kernel::ContractId) -> Option<&'this _> = <simulations::world::World>::junction; }
fn world_World_junctions_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> usize = <simulations::world::World>::junctions; }
fn world_World_waiting_node_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo, kernel::Ticket) -> Option<simulations::plan::NodeNo> = <simulations::world::World>::waiting_node; }
fn world_World_clock_ahead_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> i64 = <simulations::world::World>::clock_ahead; }
fn world_World_has_component_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo, &kernel::Digest) -> bool = <simulations::world::World>::has_component; }
fn world_World_starts_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> u32 = <simulations::world::World>::starts; }
fn world_World_are_in_touch_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo, simulations::plan::NodeNo) -> bool = <simulations::world::World>::are_in_touch; }
fn world_World_questions_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> usize = <simulations::world::World>::questions; }
fn world_World_commands_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> usize = <simulations::world::World>::commands; }
fn world_World_disk_1() { let _: for<'this> fn(&'this simulations::world::World, simulations::plan::NodeNo) -> &'this simulations::world::Rows = <simulations::world::World>::disk; }
fn world_World_pending_rows_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> simulations::world::Rows = <simulations::world::World>::pending_rows; }
fn world_World_is_gone_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo) -> bool = <simulations::world::World>::is_gone; }
fn world_World_reborn_1() { let _: fn(&simulations::world::World, simulations::plan::NodeNo, bool) -> Result<agent::Agent, rear_proto::RecordError> = <simulations::world::World>::reborn; }
const fn world_World_events_1() { std::mem::forget(<simulations::world::World>::events(any_value::<&simulations::world::World>())); }
fn world_World_events_2() { let _: fn(&simulations::world::World) -> u64 = <simulations::world::World>::events; }
fn world_World_violations_1() { let _: for<'this> fn(&'this simulations::world::World) -> &'this [simulations::outcome::Violation] = <simulations::world::World>::violations; }
fn world_World_trace_hash_1() { let _: fn(&simulations::world::World) -> String = <simulations::world::World>::trace_hash; }
fn world_World_intent_1() { let _: fn(u32) -> kernel::IntentId = <simulations::world::World>::intent; }
fn world_World_task_ends_1() { let _: for<'this> fn(&'this simulations::world::World, simulations::plan::NodeNo, kernel::IntentId) -> &'this [rear_proto::tasks::TaskEnd] = <simulations::world::World>::task_ends; }
const fn world_World_task_runs_1() { std::mem::forget(<simulations::world::World>::task_runs(any_value::<&simulations::world::World>())); }
fn world_World_task_runs_2() { let _: fn(&simulations::world::World) -> u64 = <simulations::world::World>::task_runs; }
const fn world_World_misbehaving_1() { std::mem::forget(<simulations::world::World>::misbehaving(any_value::<&simulations::world::World>())); }
fn world_World_misbehaving_2() { let _: for<'this> fn(&'this simulations::world::World) -> &'this simulations::misbehaviour::Misbehaving = <simulations::world::World>::misbehaving; }
fn world_World_copy_volume_1() { let _: fn(&mut simulations::world::World, u64, simulations::plan::NodeNo, _) = <simulations::world::World>::copy_volume; }
fn world_World_new_1() { let _: fn(&simulations::scenario::Scenario, simulations::plan::Plan, u64) -> Result<simulations::world::World, simulations::plan::PlanError> = <simulations::world::World>::new; }
fn world_World_with_options_1() { let _: fn(&simulations::scenario::Scenario, &simulations::scenario::ScenarioOptions, simulations::plan::Plan, u64) -> Result<simulations::world::World, simulations::plan::PlanError> = <simulations::world::World>::with_options; }
fn world_World_add_observer_1() { let _: fn(&mut simulations::world::World, Box<dyn simulations::world::observe::Observer>) = <simulations::world::World>::add_observer; }
fn world_World_set_reader_1() { let _: fn(&mut simulations::world::World, simulations::world::Reader) = <simulations::world::World>::set_reader; }
fn world_World_run_1() { let _: fn(&mut simulations::world::World, kernel::Time, u64) -> bool = <simulations::world::World>::run; }
fn world_World_finish_1() { let _: fn(&mut simulations::world::World) = <simulations::world::World>::finish; }
fn world_World_violation_1() { let _: fn(&simulations::world::World, &str, Option<simulations::plan::NodeNo>, String) -> simulations::outcome::Violation = <simulations::world::World>::violation; }
fn world_World_2() { implements!(simulations::world::World: Unpin + std::fmt::Debug); }
fn world_observe_1() { use simulations::world::observe; }
fn world_observe_Observer_1<This>() where This: ?Sized + simulations::world::observe::Observer { { fn has<This, It>() where This: ?Sized + simulations::world::observe::Observer, It: ?Sized + simulations::world::observe::Observer {} has::<This, This>(); } }
fn world_observe_Observer_2<This>() where This: ?Sized + simulations::world::observe::Observer { let _: &dyn simulations::world::observe::Observer; }
fn world_observe_Observer_see_1<This>() where This: ?Sized + simulations::world::observe::Observer { let _: fn(&mut This, &simulations::world::World, &simulations::world::observe::WorldEvent<'_>) -> Option<simulations::outcome::Violation> = <This as simulations::world::observe::Observer>::see; }
fn world_observe_Observer_read_1<This>() where This: ?Sized + simulations::world::observe::Observer { let _: fn(&mut This, &simulations::world::World, simulations::plan::NodeNo, simulations::plan::NodeNo, &[u8]) -> Option<simulations::outcome::Violation> = <This as simulations::world::observe::Observer>::read; }
fn world_observe_Observer_3() {
    struct Outside<Any>(Any);
    impl<Any> simulations::world::observe::Observer for Outside<Any> {
        fn see(self: &mut Self, _: &simulations::world::World, _: &simulations::world::observe::WorldEvent<'_>) -> Option<simulations::outcome::Violation> { any_value() }
    }
}
fn world_observe_Observer_4() {
    struct Outside<Any>(Any);
    impl<Any> simulations::world::observe::Observer for Outside<Any> {
        fn see(self: &mut Self, _: &simulations::world::World, _: &simulations::world::observe::WorldEvent<'_>) -> Option<simulations::outcome::Violation> { any_value() }
        fn read(self: &mut Self, _: &simulations::world::World, _: simulations::plan::NodeNo, _: simulations::plan::NodeNo, _: &[u8]) -> Option<simulations::outcome::Violation> { any_value() }
    }
}
fn world_observe_Observer_5() { implements!(std::rc::Rc<std::cell::RefCell<simulations::measure::Meter>>: simulations::world::observe::Observer); }
fn world_observe_Seen_1<'a>() { let it: *mut simulations::world::observe::Seen<'a> = any_value(); exactly!(it: *mut (simulations::world::observe::WorldEvent<'a>)); }
fn world_observe_WorldEvent_1<'a>(_: simulations::world::observe::WorldEvent<'a>) {
    match any_value::<simulations::world::observe::WorldEvent<'a>>() {
        simulations::world::observe::WorldEvent::Coming { node, event } => { exactly!(node: simulations::plan::NodeNo, event: &'a agent::Event); let _ = simulations::world::observe::WorldEvent::Coming { node, event }; }
        simulations::world::observe::WorldEvent::Settled { node, event, batch } => { exactly!(node: simulations::plan::NodeNo, event: &'static str, batch: &'a agent::Batch); let _ = simulations::world::observe::WorldEvent::Settled { node, event, batch }; }
        simulations::world::observe::WorldEvent::Request { node, from, ticket, request } => { exactly!(node: simulations::plan::NodeNo, from: simulations::plan::NodeNo, ticket: kernel::Ticket, request: &'a rear_proto::Request); let _ = simulations::world::observe::WorldEvent::Request { node, from, ticket, request }; }
        simulations::world::observe::WorldEvent::Left { node, output } => { exactly!(node: simulations::plan::NodeNo, output: &'a agent::Output); let _ = simulations::world::observe::WorldEvent::Left { node, output }; }
        simulations::world::observe::WorldEvent::Sent { from, to, what, bytes } => { exactly!(from: simulations::plan::NodeNo, to: simulations::plan::NodeNo, what: &'static str, bytes: u32); let _ = simulations::world::observe::WorldEvent::Sent { from, to, what, bytes }; }
        simulations::world::observe::WorldEvent::Submitted { node, arrival, intent, taken } => { exactly!(node: simulations::plan::NodeNo, arrival: u32, intent: kernel::IntentId, taken: bool); let _ = simulations::world::observe::WorldEvent::Submitted { node, arrival, intent, taken }; }
        simulations::world::observe::WorldEvent::Deleted { node, intent } => { exactly!(node: simulations::plan::NodeNo, intent: kernel::IntentId); let _ = simulations::world::observe::WorldEvent::Deleted { node, intent }; }
        simulations::world::observe::WorldEvent::Born { node, run } => { exactly!(node: simulations::plan::NodeNo, run: u32); let _ = simulations::world::observe::WorldEvent::Born { node, run }; }
        simulations::world::observe::WorldEvent::Died { node } => { exactly!(node: simulations::plan::NodeNo); let _ = simulations::world::observe::WorldEvent::Died { node }; }
        simulations::world::observe::WorldEvent::Struck(f0) => { exactly!(f0: &'a simulations::plan::FaultAct); let _ = simulations::world::observe::WorldEvent::Struck(f0); }
        simulations::world::observe::WorldEvent::Healed => {}
        simulations::world::observe::WorldEvent::Over => {}
    }
}
fn world_observe_WorldEvent_2<'a>(_: &simulations::world::observe::WorldEvent<'a>) { { fn has<'a, It>() where 'a:, It: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<'a, simulations::world::observe::WorldEvent<'a>>(); } }
