//! Generated: the items that the feature `planted` adds in version 0.4 (commit ef7118f0).
//! simulations/tests/mutations.rs includes this file, since only its build has that feature.
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.

#![allow(warnings, clippy::all, reason = "this code never runs, and must not change for a new lint")]

#[path = "../support.rs"]
mod support;
use support::*;

fn planted_Mutation_plant_1() { let _: fn(kernel::planted::Mutation) -> kernel::planted::Planted = <kernel::planted::Mutation>::plant; }
fn planted_Planted_1() { match any_value::<kernel::planted::Planted>() { kernel::planted::Planted { .. } => {} } }
fn planted_Planted_times_1() { let _: fn(&kernel::planted::Planted) -> u64 = <kernel::planted::Planted>::times; }
fn planted_Planted_2() { implements!(kernel::planted::Planted: Unpin + std::fmt::Debug); }
fn planted_plant_1() { let _: fn(kernel::planted::Bug) -> kernel::planted::Planted = kernel::planted::plant; }
fn planted_1() { use simulations::planted; }
fn planted_BugSearch_1() { match any_value::<simulations::planted::BugSearch>() { simulations::planted::BugSearch { bug, scenario, seeds } => { exactly!(bug: kernel::planted::Bug, scenario: &'static str, seeds: u64); let _ = simulations::planted::BugSearch { bug, scenario, seeds }; } } }
fn planted_BugSearch_run_1() { let _: fn(&simulations::planted::BugSearch) -> Result<Option<simulations::planted::FoundBug>, simulations::plan::PlanError> = <simulations::planted::BugSearch>::run; }
fn planted_BugSearch_2() { implements!(simulations::planted::BugSearch: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn planted_FoundBug_1() { match any_value::<simulations::planted::FoundBug>() { simulations::planted::FoundBug { seed, violation } => { exactly!(seed: u64, violation: simulations::outcome::Violation); let _ = simulations::planted::FoundBug { seed, violation }; } } }
fn planted_FoundBug_2() { implements!(simulations::planted::FoundBug: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn planted_MutationSearch_1() { match any_value::<simulations::planted::MutationSearch>() { simulations::planted::MutationSearch { bug, scenario, seeds, .. } => { exactly!(bug: kernel::planted::Mutation, scenario: &'static str, seeds: u64); } } }
const fn planted_MutationSearch_new_1() { std::mem::forget(<simulations::planted::MutationSearch>::new(any_value::<kernel::planted::Mutation>(), any_value::<&'static str>(), any_value::<u64>())); }
fn planted_MutationSearch_new_2() { let _: fn(kernel::planted::Mutation, &'static str, u64) -> simulations::planted::MutationSearch = <simulations::planted::MutationSearch>::new; }
fn planted_MutationSearch_run_1() { let _: fn(&simulations::planted::MutationSearch) -> Result<Option<simulations::planted::FoundBug>, simulations::plan::PlanError> = <simulations::planted::MutationSearch>::run; }
fn planted_MutationSearch_2() { implements!(simulations::planted::MutationSearch: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn planted_without_1() { let _: fn(&str, u64) -> Result<Option<simulations::planted::FoundBug>, simulations::plan::PlanError> = simulations::planted::without; }
