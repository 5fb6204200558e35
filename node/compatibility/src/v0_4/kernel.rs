//! Generated: the public API of `kernel` in version 0.4 (commit ef7118f0).
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.

use crate::support::*;

fn AllocationId_1() { match any_value::<kernel::AllocationId>() { kernel::AllocationId(f0) => { exactly!(f0: [u8; 16]); let _ = kernel::AllocationId(f0); } } }
fn AllocationId_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::AllocationId = <kernel::AllocationId>::derive; }
fn AllocationId_as_bytes_1() { let _: for<'this> fn(&'this kernel::AllocationId) -> &'this [u8] = <kernel::AllocationId>::as_bytes; }
fn AllocationId_2() { implements!(kernel::AllocationId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn AskId_1() { let it: *mut kernel::AskId = any_value(); exactly!(it: *mut (kernel::OutgoingRequestId)); }
fn Backoff_1() { match any_value::<kernel::Backoff>() { kernel::Backoff { first, longest } => { exactly!(first: kernel::Span, longest: kernel::Span); let _ = kernel::Backoff { first, longest }; } } }
fn Backoff_wait_1() { let _: fn(&kernel::Backoff, u32) -> kernel::Span = <kernel::Backoff>::wait; }
fn Backoff_2() { implements!(kernel::Backoff: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn ClockCorrection_1() { match any_value::<kernel::ClockCorrection>() { kernel::ClockCorrection { since, before, after } => { exactly!(since: kernel::Time, before: kernel::Time, after: kernel::Time); let _ = kernel::ClockCorrection { since, before, after }; } } }
fn ClockCorrection_offset_1() { let _: fn(&kernel::ClockCorrection) -> kernel::Span = <kernel::ClockCorrection>::offset; }
fn ClockCorrection_rebase_changes_1<T>() where T: kernel::Rebase + Clone + PartialEq { let _: fn(&kernel::ClockCorrection, &mut T) -> bool = <kernel::ClockCorrection>::rebase_changes::<T>; }
fn ClockCorrection_rebased_1() { let _: fn(&kernel::ClockCorrection, kernel::Time) -> kernel::Time = <kernel::ClockCorrection>::rebased; }
fn ClockCorrection_2() { implements!(kernel::ClockCorrection: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Context_1<'a, E>(_: kernel::Context<'a, E>) { match any_value::<kernel::Context<'a, E>>() { kernel::Context { now, out } => { exactly!(now: kernel::Time, out: &'a mut Vec<E>); let _ = kernel::Context { now, out }; } } }
const fn Context_new_1<'a, E>(_: &'a mut Vec<E>) { std::mem::forget(<kernel::Context<'a, E>>::new(any_value::<kernel::Time>(), any_value::<&'a mut Vec<E>>())); }
fn Context_new_2<'a, E>(_: &'a mut Vec<E>) { let _: fn(kernel::Time, &'a mut Vec<E>) -> kernel::Context<'a, E> = <kernel::Context<'a, E>>::new; }
fn Context_emit_1<'a, E>(_: &mut kernel::Context<'a, E>) { let _: fn(&mut kernel::Context<'a, E>, E) = <kernel::Context<'a, E>>::emit; }
fn Context_emit_all_1<'a, E, Impl0>(_: &mut kernel::Context<'a, E>) where Impl0: std::iter::IntoIterator<Item = E> { let _: fn(&mut kernel::Context<'a, E>, Impl0) = <kernel::Context<'a, E>>::emit_all; }
fn Context_2<'a, E>(_: &kernel::Context<'a, E>) where E: Send { { fn has<'a, E, It>() where E: Send, 'a:, It: ?Sized + Send {} has::<'a, E, kernel::Context<'a, E>>(); } }
fn Context_3<'a, E>(_: &kernel::Context<'a, E>) where E: Sync { { fn has<'a, E, It>() where E: Sync, 'a:, It: ?Sized + Sync {} has::<'a, E, kernel::Context<'a, E>>(); } }
fn Context_4<'a, E>(_: &kernel::Context<'a, E>) { { fn has<'a, E, It>() where 'a:, It: ?Sized + Unpin {} has::<'a, E, kernel::Context<'a, E>>(); } }
fn Context_5<'a, E>(_: &kernel::Context<'a, E>) where E: std::fmt::Debug { { fn has<'a, E, It>() where E: std::fmt::Debug, 'a:, It: ?Sized + std::fmt::Debug {} has::<'a, E, kernel::Context<'a, E>>(); } }
fn ContractId_1() { match any_value::<kernel::ContractId>() { kernel::ContractId(f0) => { exactly!(f0: [u8; 16]); let _ = kernel::ContractId(f0); } } }
fn ContractId_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::ContractId = <kernel::ContractId>::derive; }
fn ContractId_as_bytes_1() { let _: for<'this> fn(&'this kernel::ContractId) -> &'this [u8] = <kernel::ContractId>::as_bytes; }
fn ContractId_2() { implements!(kernel::ContractId: Clone + Copy + Eq + From<kernel::Digest> + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn Digest_1() { match any_value::<kernel::Digest>() { kernel::Digest(f0) => { exactly!(f0: [u8; 32]); let _ = kernel::Digest(f0); } } }
fn Digest_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::Digest = <kernel::Digest>::derive; }
fn Digest_as_bytes_1() { let _: for<'this> fn(&'this kernel::Digest) -> &'this [u8] = <kernel::Digest>::as_bytes; }
fn Digest_of_1() { let _: fn(&[u8]) -> kernel::Digest = <kernel::Digest>::of; }
fn Digest_of_content_1<Impl0>() where Impl0: std::io::Read { let _: fn(Impl0) -> std::io::Result<kernel::Digest> = <kernel::Digest>::of_content; }
fn Digest_2() { implements!(kernel::Digest: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn DomainKey_1() { match any_value::<kernel::DomainKey>() { kernel::DomainKey(f0) => { exactly!(f0: [u8; 32]); let _ = kernel::DomainKey(f0); } } }
fn DomainKey_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::DomainKey = <kernel::DomainKey>::derive; }
fn DomainKey_as_bytes_1() { let _: for<'this> fn(&'this kernel::DomainKey) -> &'this [u8] = <kernel::DomainKey>::as_bytes; }
fn DomainKey_2() { implements!(kernel::DomainKey: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn FederationId_1() { match any_value::<kernel::FederationId>() { kernel::FederationId(f0) => { exactly!(f0: [u8; 32]); let _ = kernel::FederationId(f0); } } }
fn FederationId_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::FederationId = <kernel::FederationId>::derive; }
fn FederationId_as_bytes_1() { let _: for<'this> fn(&'this kernel::FederationId) -> &'this [u8] = <kernel::FederationId>::as_bytes; }
fn FederationId_2() { implements!(kernel::FederationId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn FlavourId_1() { match any_value::<kernel::FlavourId>() { kernel::FlavourId(f0) => { exactly!(f0: [u8; 16]); let _ = kernel::FlavourId(f0); } } }
fn FlavourId_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::FlavourId = <kernel::FlavourId>::derive; }
fn FlavourId_as_bytes_1() { let _: for<'this> fn(&'this kernel::FlavourId) -> &'this [u8] = <kernel::FlavourId>::as_bytes; }
fn FlavourId_2() { implements!(kernel::FlavourId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn IntentId_1() { match any_value::<kernel::IntentId>() { kernel::IntentId(f0) => { exactly!(f0: [u8; 16]); let _ = kernel::IntentId(f0); } } }
fn IntentId_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::IntentId = <kernel::IntentId>::derive; }
fn IntentId_as_bytes_1() { let _: for<'this> fn(&'this kernel::IntentId) -> &'this [u8] = <kernel::IntentId>::as_bytes; }
fn IntentId_2() { implements!(kernel::IntentId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn Jump_1() {
    match any_value::<kernel::Jump>() {
        kernel::Jump::Ahead(f0) => { exactly!(f0: kernel::Span); let _ = kernel::Jump::Ahead(f0); }
        kernel::Jump::Set(f0) => { exactly!(f0: kernel::ClockCorrection); let _ = kernel::Jump::Set(f0); }
    }
}
fn Jump_2() { implements!(kernel::Jump: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn JumpDetector_1() { match any_value::<kernel::JumpDetector>() { kernel::JumpDetector { .. } => {} } }
const fn JumpDetector_new_1() { std::mem::forget(<kernel::JumpDetector>::new(any_value::<kernel::Time>(), any_value::<kernel::Span>(), any_value::<kernel::Time>())); }
fn JumpDetector_new_2() { let _: fn(kernel::Time, kernel::Span, kernel::Time) -> kernel::JumpDetector = <kernel::JumpDetector>::new; }
const fn JumpDetector_since_1() { std::mem::forget(<kernel::JumpDetector>::since(any_value::<&kernel::JumpDetector>())); }
fn JumpDetector_since_2() { let _: fn(&kernel::JumpDetector) -> kernel::Time = <kernel::JumpDetector>::since; }
fn JumpDetector_check_1() { let _: fn(&mut kernel::JumpDetector, kernel::Time, kernel::Span, kernel::Time) -> Option<kernel::Jump> = <kernel::JumpDetector>::check; }
fn JumpDetector_resume_1() { let _: fn(kernel::Time, kernel::Span, kernel::Time, Option<kernel::Time>) -> (kernel::JumpDetector, Option<kernel::ClockCorrection>) = <kernel::JumpDetector>::resume; }
fn JumpDetector_2() { implements!(kernel::JumpDetector: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug); }
fn Key_1() { match any_value::<kernel::Key>() { kernel::Key(f0) => { exactly!(f0: [u8; 16]); let _ = kernel::Key(f0); } } }
fn Key_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::Key = <kernel::Key>::derive; }
fn Key_as_bytes_1() { let _: for<'this> fn(&'this kernel::Key) -> &'this [u8] = <kernel::Key>::as_bytes; }
fn Key_2() { implements!(kernel::Key: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn Manager_1<This>() where This: ?Sized + kernel::Manager { { fn has<This, It>() where This: ?Sized + kernel::Manager, It: ?Sized + kernel::Manager {} has::<This, This>(); } }
fn Manager_2<This>() where This: ?Sized + kernel::Manager { let _: &dyn kernel::Manager<Input = This::Input, Effect = This::Effect>; }
fn Manager_Input_1<This>() where This: ?Sized + kernel::Manager { { fn has<This, It>() where This: ?Sized + kernel::Manager, It: ?Sized + Sized {} has::<This, <This as kernel::Manager>::Input>(); } }
fn Manager_Effect_1<This>() where This: ?Sized + kernel::Manager { { fn has<This, It>() where This: ?Sized + kernel::Manager, It: ?Sized + Sized {} has::<This, <This as kernel::Manager>::Effect>(); } }
fn Manager_handle_1<This>() where This: ?Sized + kernel::Manager { let _: fn(&mut This, kernel::Time, <This as kernel::Manager>::Input, &mut Vec<<This as kernel::Manager>::Effect>) = <This as kernel::Manager>::handle; }
fn Manager_next_wake_1<This>() where This: ?Sized + kernel::Manager { let _: fn(&This) -> Option<kernel::Wake> = <This as kernel::Manager>::next_wake; }
fn Manager_wake_1<This>() where This: ?Sized + kernel::Manager { let _: fn(&mut This, kernel::Time, &mut Vec<<This as kernel::Manager>::Effect>) = <This as kernel::Manager>::wake; }
fn Manager_clock_set_1<This>() where This: ?Sized + kernel::Manager { let _: fn(&mut This, &kernel::ClockCorrection, &mut Vec<<This as kernel::Manager>::Effect>) = <This as kernel::Manager>::clock_set; }
fn Manager_3() {
    struct Outside<Any, Input, Effect>(Any, Input, Effect);
    impl<Any, Input, Effect> kernel::Manager for Outside<Any, Input, Effect> {
        type Input = Input;
        type Effect = Effect;
        fn handle(self: &mut Self, _: kernel::Time, _: <Self as kernel::Manager>::Input, _: &mut Vec<<Self as kernel::Manager>::Effect>) -> () { any_value() }
        fn next_wake(self: &Self) -> Option<kernel::Wake> { any_value() }
        fn wake(self: &mut Self, _: kernel::Time, _: &mut Vec<<Self as kernel::Manager>::Effect>) -> () { any_value() }
    }
}
fn Manager_4() {
    struct Outside<Any, Input, Effect>(Any, Input, Effect);
    impl<Any, Input, Effect> kernel::Manager for Outside<Any, Input, Effect> {
        type Input = Input;
        type Effect = Effect;
        fn handle(self: &mut Self, _: kernel::Time, _: <Self as kernel::Manager>::Input, _: &mut Vec<<Self as kernel::Manager>::Effect>) -> () { any_value() }
        fn next_wake(self: &Self) -> Option<kernel::Wake> { any_value() }
        fn wake(self: &mut Self, _: kernel::Time, _: &mut Vec<<Self as kernel::Manager>::Effect>) -> () { any_value() }
        fn clock_set(self: &mut Self, _: &kernel::ClockCorrection, _: &mut Vec<<Self as kernel::Manager>::Effect>) -> () { any_value() }
    }
}
fn NodeId_1() { match any_value::<kernel::NodeId>() { kernel::NodeId(f0) => { exactly!(f0: [u8; 32]); let _ = kernel::NodeId(f0); } } }
fn NodeId_as_bytes_1() { let _: for<'this> fn(&'this kernel::NodeId) -> &'this [u8] = <kernel::NodeId>::as_bytes; }
fn NodeId_short_1() { let _: fn(&kernel::NodeId) -> String = <kernel::NodeId>::short; }
fn NodeId_2() { implements!(kernel::NodeId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn OutgoingRequestId_1() { match any_value::<kernel::OutgoingRequestId>() { kernel::OutgoingRequestId(f0) => { exactly!(f0: u64); let _ = kernel::OutgoingRequestId(f0); } } }
fn OutgoingRequestId_2() { implements!(kernel::OutgoingRequestId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash); }
fn ParseIdError_1() { match any_value::<kernel::ParseIdError>() { kernel::ParseIdError { .. } => {} } }
fn ParseIdError_2() { implements!(kernel::ParseIdError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn ParseQuantityError_1() { match any_value::<kernel::ParseQuantityError>() { kernel::ParseQuantityError { .. } => {} } }
fn ParseQuantityError_2() { implements!(kernel::ParseQuantityError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn ParseSpanError_1() { match any_value::<kernel::ParseSpanError>() { kernel::ParseSpanError { .. } => {} } }
fn ParseSpanError_2() { implements!(kernel::ParseSpanError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Quantity_1() { match any_value::<kernel::Quantity>() { kernel::Quantity { .. } => {} } }
fn Quantity_MAX_1() { let it = const { <kernel::Quantity>::MAX }; exactly!(it: kernel::Quantity); }
fn Quantity_ZERO_1() { let it = const { <kernel::Quantity>::ZERO }; exactly!(it: kernel::Quantity); }
const fn Quantity_units_1() { std::mem::forget(<kernel::Quantity>::units(any_value::<u64>())); }
fn Quantity_units_2() { let _: fn(u64) -> kernel::Quantity = <kernel::Quantity>::units; }
const fn Quantity_millis_1() { std::mem::forget(<kernel::Quantity>::millis(any_value::<u64>())); }
fn Quantity_millis_2() { let _: fn(u64) -> kernel::Quantity = <kernel::Quantity>::millis; }
const fn Quantity_bytes_1() { std::mem::forget(<kernel::Quantity>::bytes(any_value::<u64>())); }
fn Quantity_bytes_2() { let _: fn(u64) -> kernel::Quantity = <kernel::Quantity>::bytes; }
const fn Quantity_from_nanos_1() { std::mem::forget(<kernel::Quantity>::from_nanos(any_value::<u128>())); }
fn Quantity_from_nanos_2() { let _: fn(u128) -> Option<kernel::Quantity> = <kernel::Quantity>::from_nanos; }
const fn Quantity_nanos_1() { std::mem::forget(<kernel::Quantity>::nanos(any_value::<kernel::Quantity>())); }
fn Quantity_nanos_2() { let _: fn(kernel::Quantity) -> u128 = <kernel::Quantity>::nanos; }
const fn Quantity_is_zero_1() { std::mem::forget(<kernel::Quantity>::is_zero(any_value::<&kernel::Quantity>())); }
fn Quantity_is_zero_2() { let _: fn(&kernel::Quantity) -> bool = <kernel::Quantity>::is_zero; }
const fn Quantity_to_units_1() { std::mem::forget(<kernel::Quantity>::to_units(any_value::<kernel::Quantity>())); }
fn Quantity_to_units_2() { let _: fn(kernel::Quantity) -> u64 = <kernel::Quantity>::to_units; }
const fn Quantity_to_millis_1() { std::mem::forget(<kernel::Quantity>::to_millis(any_value::<kernel::Quantity>())); }
fn Quantity_to_millis_2() { let _: fn(kernel::Quantity) -> u64 = <kernel::Quantity>::to_millis; }
const fn Quantity_checked_add_1() { std::mem::forget(<kernel::Quantity>::checked_add(any_value::<kernel::Quantity>(), any_value::<kernel::Quantity>())); }
fn Quantity_checked_add_2() { let _: fn(kernel::Quantity, kernel::Quantity) -> Option<kernel::Quantity> = <kernel::Quantity>::checked_add; }
const fn Quantity_checked_sub_1() { std::mem::forget(<kernel::Quantity>::checked_sub(any_value::<kernel::Quantity>(), any_value::<kernel::Quantity>())); }
fn Quantity_checked_sub_2() { let _: fn(kernel::Quantity, kernel::Quantity) -> Option<kernel::Quantity> = <kernel::Quantity>::checked_sub; }
const fn Quantity_saturating_add_1() { std::mem::forget(<kernel::Quantity>::saturating_add(any_value::<kernel::Quantity>(), any_value::<kernel::Quantity>())); }
fn Quantity_saturating_add_2() { let _: fn(kernel::Quantity, kernel::Quantity) -> kernel::Quantity = <kernel::Quantity>::saturating_add; }
const fn Quantity_saturating_sub_1() { std::mem::forget(<kernel::Quantity>::saturating_sub(any_value::<kernel::Quantity>(), any_value::<kernel::Quantity>())); }
fn Quantity_saturating_sub_2() { let _: fn(kernel::Quantity, kernel::Quantity) -> kernel::Quantity = <kernel::Quantity>::saturating_sub; }
const fn Quantity_checked_mul_1() { std::mem::forget(<kernel::Quantity>::checked_mul(any_value::<kernel::Quantity>(), any_value::<u64>())); }
fn Quantity_checked_mul_2() { let _: fn(kernel::Quantity, u64) -> Option<kernel::Quantity> = <kernel::Quantity>::checked_mul; }
fn Quantity_2() { implements!(kernel::Quantity: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseQuantityError>); }
fn QueryId_1() { match any_value::<kernel::QueryId>() { kernel::QueryId(f0) => { exactly!(f0: [u8; 16]); let _ = kernel::QueryId(f0); } } }
fn QueryId_derive_1() { let _: fn(&str, &[&[u8]]) -> kernel::QueryId = <kernel::QueryId>::derive; }
fn QueryId_as_bytes_1() { let _: for<'this> fn(&'this kernel::QueryId) -> &'this [u8] = <kernel::QueryId>::as_bytes; }
fn QueryId_2() { implements!(kernel::QueryId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseIdError>); }
fn RateLimit_1<K>() { match any_value::<kernel::RateLimit<K>>() { kernel::RateLimit { .. } => {} } }
const fn RateLimit_new_1<K>() { std::mem::forget(<kernel::RateLimit<K>>::new(any_value::<kernel::Span>())); }
fn RateLimit_new_2<K>() { let _: fn(kernel::Span) -> kernel::RateLimit<K> = <kernel::RateLimit<K>>::new; }
fn RateLimit_check_1<K>() where K: Ord + Clone { let _: fn(&mut kernel::RateLimit<K>, kernel::Time, &K, u32, u32) -> Result<(), kernel::Span> = <kernel::RateLimit<K>>::check; }
fn RateLimit_2<K>() where K: Send { { fn has<K, It>() where K: Send, It: ?Sized + Send {} has::<K, kernel::RateLimit<K>>(); } }
fn RateLimit_3<K>() where K: Sync { { fn has<K, It>() where K: Sync, It: ?Sized + Sync {} has::<K, kernel::RateLimit<K>>(); } }
fn RateLimit_4<K>() { { fn has<K, It>() where It: ?Sized + Unpin {} has::<K, kernel::RateLimit<K>>(); } }
fn RateLimit_5<K>() where K: Ord { { fn has<K, It>() where K: Ord, It: ?Sized + kernel::Rebase {} has::<K, kernel::RateLimit<K>>(); } }
fn RateLimit_6<K>() where K: std::fmt::Debug { { fn has<K, It>() where K: std::fmt::Debug, It: ?Sized + std::fmt::Debug {} has::<K, kernel::RateLimit<K>>(); } }
fn Reach_1() {
    match any_value::<kernel::Reach>() {
        kernel::Reach::Machine => {}
        kernel::Reach::Site => {}
        kernel::Reach::World => {}
    }
}
fn Reach_of_1() { let _: fn(std::net::IpAddr) -> kernel::Reach = <kernel::Reach>::of; }
fn Reach_of_address_1() { let _: fn(&str) -> kernel::Reach = <kernel::Reach>::of_address; }
fn Reach_2() { implements!(kernel::Reach: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
fn Rebase_1<This>() where This: ?Sized + kernel::Rebase { { fn has<This, It>() where This: ?Sized + kernel::Rebase, It: ?Sized + kernel::Rebase {} has::<This, This>(); } }
fn Rebase_2<This>() where This: ?Sized + kernel::Rebase { let _: &dyn kernel::Rebase; }
fn Rebase_rebase_1<This>() where This: ?Sized + kernel::Rebase { let _: fn(&mut This, &kernel::ClockCorrection) = <This as kernel::Rebase>::rebase; }
fn Rebase_3() {
    struct Outside<Any>(Any);
    impl<Any> kernel::Rebase for Outside<Any> {
        fn rebase(self: &mut Self, _: &kernel::ClockCorrection) -> () { any_value() }
    }
}
fn Rebase_4<A>() { { fn has<A, It>() where It: ?Sized + kernel::Rebase {} has::<A, (kernel::Time, A)>(); } }
fn Rebase_5<A, B>() { { fn has<A, B, It>() where It: ?Sized + kernel::Rebase {} has::<A, B, (kernel::Time, A, B)>(); } }
fn Rebase_6<A, B, C>() { { fn has<A, B, C, It>() where It: ?Sized + kernel::Rebase {} has::<A, B, C, (kernel::Time, A, B, C)>(); } }
fn Rebase_7<T>() where T: kernel::Rebase + ?Sized { { fn has<T, It>() where T: kernel::Rebase + ?Sized, It: ?Sized + kernel::Rebase {} has::<T, Box<T>>(); } }
fn Rebase_8<T>() where T: kernel::Rebase { { fn has<T, It>() where T: kernel::Rebase, It: ?Sized + kernel::Rebase {} has::<T, Option<T>>(); } }
fn Rebase_9<T>() where T: kernel::Rebase { { fn has<T, It>() where T: kernel::Rebase, It: ?Sized + kernel::Rebase {} has::<T, Vec<T>>(); } }
fn Rebase_10() { implements!(kernel::Time: kernel::Rebase); }
fn Rebase_11<T>() where T: Ord { { fn has<T, It>() where T: Ord, It: ?Sized + kernel::Rebase {} has::<T, kernel::Timers<T>>(); } }
fn Rebase_12<K, T>() where T: kernel::Rebase { { fn has<K, T, It>() where T: kernel::Rebase, It: ?Sized + kernel::Rebase {} has::<K, T, std::collections::BTreeMap<K, T>>(); } }
fn Rebase_13<T>() where T: kernel::Rebase + Ord { { fn has<T, It>() where T: kernel::Rebase + Ord, It: ?Sized + kernel::Rebase {} has::<T, std::collections::BTreeSet<T>>(); } }
fn Rebase_14<T>() where T: kernel::Rebase { { fn has<T, It>() where T: kernel::Rebase, It: ?Sized + kernel::Rebase {} has::<T, std::collections::VecDeque<T>>(); } }
fn RequestId_1() { match any_value::<kernel::RequestId>() { kernel::RequestId(f0) => { exactly!(f0: u64); let _ = kernel::RequestId(f0); } } }
fn RequestId_2() { implements!(kernel::RequestId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash); }
fn Resource_1() {
    match any_value::<kernel::Resource>() {
        kernel::Resource::Cpu => {}
        kernel::Resource::Memory => {}
        kernel::Resource::Pods => {}
        kernel::Resource::Storage => {}
        kernel::Resource::Gpu => {}
    }
}
fn Resource_ALL_1() { let it = const { <kernel::Resource>::ALL }; exactly!(it: [kernel::Resource; 5]); }
const fn Resource_name_1() { std::mem::forget(<kernel::Resource>::name(any_value::<kernel::Resource>())); }
fn Resource_name_2() { let _: fn(kernel::Resource) -> &'static str = <kernel::Resource>::name; }
fn Resource_2() { implements!(kernel::Resource: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash); }
fn Resources_1() { match any_value::<kernel::Resources>() { kernel::Resources { cpu, memory, pods, storage, gpu } => { exactly!(cpu: kernel::Quantity, memory: kernel::Quantity, pods: kernel::Quantity, storage: kernel::Quantity, gpu: kernel::Quantity); let _ = kernel::Resources { cpu, memory, pods, storage, gpu }; } } }
const fn Resources_of_1() { std::mem::forget(<kernel::Resources>::of(any_value::<&kernel::Resources>(), any_value::<kernel::Resource>())); }
fn Resources_of_2() { let _: fn(&kernel::Resources, kernel::Resource) -> kernel::Quantity = <kernel::Resources>::of; }
const fn Resources_of_mut_1() { std::mem::forget(<kernel::Resources>::of_mut(any_value::<&mut kernel::Resources>(), any_value::<kernel::Resource>())); }
fn Resources_of_mut_2() { let _: for<'this> fn(&'this mut kernel::Resources, kernel::Resource) -> &'this mut kernel::Quantity = <kernel::Resources>::of_mut; }
fn Resources_is_zero_1() { let _: fn(&kernel::Resources) -> bool = <kernel::Resources>::is_zero; }
fn Resources_checked_add_1() { let _: fn(&kernel::Resources, &kernel::Resources) -> Option<kernel::Resources> = <kernel::Resources>::checked_add; }
fn Resources_checked_sub_1() { let _: fn(&kernel::Resources, &kernel::Resources) -> Result<kernel::Resources, kernel::Shortage> = <kernel::Resources>::checked_sub; }
fn Resources_saturating_add_1() { let _: fn(&kernel::Resources, &kernel::Resources) -> kernel::Resources = <kernel::Resources>::saturating_add; }
fn Resources_saturating_sub_1() { let _: fn(&kernel::Resources, &kernel::Resources) -> kernel::Resources = <kernel::Resources>::saturating_sub; }
fn Resources_holds_1() { let _: fn(&kernel::Resources, &kernel::Resources) -> Result<(), kernel::Shortage> = <kernel::Resources>::holds; }
fn Resources_min_1() { let _: fn(&kernel::Resources, &kernel::Resources) -> kernel::Resources = <kernel::Resources>::min; }
fn Resources_2() { implements!(kernel::Resources: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash); }
fn Rng_1() { match any_value::<kernel::Rng>() { kernel::Rng { .. } => {} } }
const fn Rng_from_seed_1() { std::mem::forget(<kernel::Rng>::from_seed(any_value::<[u8; 32]>())); }
fn Rng_from_seed_2() { let _: fn([u8; 32]) -> kernel::Rng = <kernel::Rng>::from_seed; }
fn Rng_from_number_1() { let _: fn(u64) -> kernel::Rng = <kernel::Rng>::from_number; }
fn Rng_bytes_1<const N: usize>() { let _: fn(&mut kernel::Rng) -> [u8; N] = <kernel::Rng>::bytes::<N>; }
fn Rng_number_1() { let _: fn(&mut kernel::Rng) -> u64 = <kernel::Rng>::number; }
fn Rng_below_1() { let _: fn(&mut kernel::Rng, u64) -> u64 = <kernel::Rng>::below; }
fn Rng_fork_1() { let _: fn(&mut kernel::Rng) -> kernel::Rng = <kernel::Rng>::fork; }
fn Rng_2() { implements!(kernel::Rng: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn STORE_TIME_EVERY_1() { let it = const { kernel::STORE_TIME_EVERY }; exactly!(it: kernel::Span); }
fn Settings_1<This>() where This: kernel::Settings { { fn has<This, It>() where This: kernel::Settings, It: ?Sized + kernel::Settings {} has::<This, This>(); } }
fn Settings_ABOUT_1<This>() where This: kernel::Settings { let it = const { <This as kernel::Settings>::ABOUT }; exactly!(it: &'static str); }
fn Settings_FIELDS_1<This>() where This: kernel::Settings { let it = const { <This as kernel::Settings>::FIELDS }; exactly!(it: &'static [(&'static str, &'static str)]); }
fn Settings_2() {
    struct Outside<Any>(Any);
    impl<Any> kernel::Settings for Outside<Any> {
        const ABOUT: &'static str = any_value();
        const FIELDS: &'static [(&'static str, &'static str)] = any_value();
    }
}
fn Shortage_1() { match any_value::<kernel::Shortage>() { kernel::Shortage { resource, wanted, available } => { exactly!(resource: kernel::Resource, wanted: kernel::Quantity, available: kernel::Quantity); let _ = kernel::Shortage { resource, wanted, available }; } } }
fn Shortage_2() { implements!(kernel::Shortage: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Span_1() { match any_value::<kernel::Span>() { kernel::Span(f0) => { exactly!(f0: u64); let _ = kernel::Span(f0); } } }
fn Span_jitter_1() { let _: fn(kernel::Span, &mut kernel::Rng) -> kernel::Span = <kernel::Span>::jitter; }
fn Span_ZERO_1() { let it = const { <kernel::Span>::ZERO }; exactly!(it: kernel::Span); }
const fn Span_millis_1() { std::mem::forget(<kernel::Span>::millis(any_value::<u64>())); }
fn Span_millis_2() { let _: fn(u64) -> kernel::Span = <kernel::Span>::millis; }
const fn Span_secs_1() { std::mem::forget(<kernel::Span>::secs(any_value::<u64>())); }
fn Span_secs_2() { let _: fn(u64) -> kernel::Span = <kernel::Span>::secs; }
const fn Span_as_secs_1() { std::mem::forget(<kernel::Span>::as_secs(any_value::<kernel::Span>())); }
fn Span_as_secs_2() { let _: fn(kernel::Span) -> u64 = <kernel::Span>::as_secs; }
fn Span_rounded_1() { let _: fn(kernel::Span) -> kernel::Span = <kernel::Span>::rounded; }
fn Span_from_std_1() { let _: fn(std::time::Duration) -> kernel::Span = <kernel::Span>::from_std; }
const fn Span_to_std_1() { std::mem::forget(<kernel::Span>::to_std(any_value::<kernel::Span>())); }
fn Span_to_std_2() { let _: fn(kernel::Span) -> std::time::Duration = <kernel::Span>::to_std; }
const fn Span_minus_1() { std::mem::forget(<kernel::Span>::minus(any_value::<kernel::Span>(), any_value::<kernel::Span>())); }
fn Span_minus_2() { let _: fn(kernel::Span, kernel::Span) -> kernel::Span = <kernel::Span>::minus; }
const fn Span_plus_1() { std::mem::forget(<kernel::Span>::plus(any_value::<kernel::Span>(), any_value::<kernel::Span>())); }
fn Span_plus_2() { let _: fn(kernel::Span, kernel::Span) -> kernel::Span = <kernel::Span>::plus; }
const fn Span_times_1() { std::mem::forget(<kernel::Span>::times(any_value::<kernel::Span>(), any_value::<u64>())); }
fn Span_times_2() { let _: fn(kernel::Span, u64) -> kernel::Span = <kernel::Span>::times; }
const fn Span_divided_1() { std::mem::forget(<kernel::Span>::divided(any_value::<kernel::Span>(), any_value::<u64>())); }
fn Span_divided_2() { let _: fn(kernel::Span, u64) -> kernel::Span = <kernel::Span>::divided; }
fn Span_2() { implements!(kernel::Span: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = kernel::ParseSpanError>); }
fn Span_3() { implements!(kernel::Time: std::ops::Add<kernel::Span, Output = kernel::Time> + std::ops::Sub<kernel::Span, Output = kernel::Time>); }
fn Ticket_1() { match any_value::<kernel::Ticket>() { kernel::Ticket(f0) => { exactly!(f0: u64); let _ = kernel::Ticket(f0); } } }
fn Ticket_2() { implements!(kernel::Ticket: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash); }
fn Time_1() { match any_value::<kernel::Time>() { kernel::Time(f0) => { exactly!(f0: u64); let _ = kernel::Time(f0); } } }
fn Time_MAX_1() { let it = const { <kernel::Time>::MAX }; exactly!(it: kernel::Time); }
fn Time_since_1() { let _: fn(kernel::Time, kernel::Time) -> kernel::Span = <kernel::Time>::since; }
fn Time_until_1() { let _: fn(kernel::Time, kernel::Time) -> kernel::Span = <kernel::Time>::until; }
fn Time_2() { implements!(kernel::Time: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash); }
fn TimerKey_1<This>() where This: ?Sized + kernel::TimerKey { { fn has<This, It>() where This: ?Sized + kernel::TimerKey, It: ?Sized + kernel::TimerKey {} has::<This, This>(); } }
fn TimerKey_2<This>() where This: ?Sized + kernel::TimerKey { let _: &dyn kernel::TimerKey; }
fn TimerKey_why_1<This>() where This: ?Sized + kernel::TimerKey { let _: fn(&This) -> &'static str = <This as kernel::TimerKey>::why; }
fn TimerKey_3() {
    struct Outside<Any>(Any);
    impl<Any> kernel::TimerKey for Outside<Any> {
        fn why(self: &Self) -> &'static str { any_value() }
    }
}
fn Timers_1<T>() { match any_value::<kernel::Timers<T>>() { kernel::Timers { .. } => {} } }
fn Timers_set_1<T>() where T: Ord + Clone { let _: fn(&mut kernel::Timers<T>, T, kernel::Time) = <kernel::Timers<T>>::set; }
fn Timers_set_later_1<T>() where T: Ord + Clone { let _: fn(&mut kernel::Timers<T>, T, kernel::Time, kernel::Time) = <kernel::Timers<T>>::set_later; }
fn Timers_set_earlier_1<T>() where T: Ord + Clone { let _: fn(&mut kernel::Timers<T>, T, kernel::Time) = <kernel::Timers<T>>::set_earlier; }
fn Timers_cancel_1<T>() where T: Ord + Clone { let _: fn(&mut kernel::Timers<T>, &T) = <kernel::Timers<T>>::cancel; }
fn Timers_has_1<T>() where T: Ord + Clone { let _: fn(&kernel::Timers<T>, &T) -> bool = <kernel::Timers<T>>::has; }
fn Timers_at_1<T>() where T: Ord + Clone { let _: fn(&kernel::Timers<T>, &T) -> Option<kernel::Time> = <kernel::Timers<T>>::at; }
fn Timers_first_1<T>() where T: Ord + Clone { let _: for<'this> fn(&'this kernel::Timers<T>) -> Option<(kernel::Time, &'this T)> = <kernel::Timers<T>>::first; }
fn Timers_iter_1<T>() where T: Ord + Clone { let _ = |a0: &kernel::Timers<T>| { let it = <kernel::Timers<T>>::iter(a0); let _: &dyn Iterator<Item = (kernel::Time, &T)> = &it; }; }
fn Timers_iter_2<T>() where T: Ord + Clone, T: Send + Sync { let _ = |a0: &kernel::Timers<T>| is_send(<kernel::Timers<T>>::iter(a0)); }
fn Timers_due_1<T>() where T: Ord + Clone { let _: fn(&mut kernel::Timers<T>, kernel::Time) -> Option<T> = <kernel::Timers<T>>::due; }
fn Timers_rebase_except_1<T, Impl0>() where T: Ord + Clone, Impl0: std::ops::Fn(&T) -> bool { let _: fn(&mut kernel::Timers<T>, &kernel::ClockCorrection, Impl0) = <kernel::Timers<T>>::rebase_except; }
fn Timers_next_wake_1<T>() where T: Ord + kernel::TimerKey { let _: fn(&kernel::Timers<T>) -> Option<kernel::Wake> = <kernel::Timers<T>>::next_wake; }
fn Timers_2<T>() { { fn has<T, It>() where It: ?Sized + Default + Unpin {} has::<T, kernel::Timers<T>>(); } }
fn Timers_3<T>() where T: Send { { fn has<T, It>() where T: Send, It: ?Sized + Send {} has::<T, kernel::Timers<T>>(); } }
fn Timers_4<T>() where T: Sync { { fn has<T, It>() where T: Sync, It: ?Sized + Sync {} has::<T, kernel::Timers<T>>(); } }
fn Timers_5<T>() where T: std::fmt::Debug { { fn has<T, It>() where T: std::fmt::Debug, It: ?Sized + std::fmt::Debug {} has::<T, kernel::Timers<T>>(); } }
fn Wake_1() { let it: *mut kernel::Wake = any_value(); exactly!(it: *mut ((kernel::Time, &'static str))); }
fn ip_of_1() { let _: fn(&str) -> Option<std::net::IpAddr> = kernel::ip_of; }
fn planted_1() { use kernel::planted; }
fn planted_Bug_1() {
    match any_value::<kernel::planted::Bug>() {
        kernel::planted::Bug::SkipHoldCheck => {}
        kernel::planted::Bug::StaleEpoch => {}
        kernel::planted::Bug::IgnoreCeiling => {}
        kernel::planted::Bug::FreeEarly => {}
        kernel::planted::Bug::RepeatKeys => {}
        kernel::planted::Bug::KeepVirtualNode => {}
        kernel::planted::Bug::DropAtEnd => {}
        kernel::planted::Bug::SellKept => {}
        kernel::planted::Bug::ForgetKept => {}
        kernel::planted::Bug::EndlessAway => {}
        kernel::planted::Bug::OutlastAway => {}
        kernel::planted::Bug::ForgetRepeats => {}
        kernel::planted::Bug::KeepLapsedHold => {}
        kernel::planted::Bug::NeverLapse => {}
        kernel::planted::Bug::EndlessLease => {}
        kernel::planted::Bug::IgnoreDead => {}
        kernel::planted::Bug::RenewTwice => {}
        kernel::planted::Bug::RenewBeatsRelease => {}
        kernel::planted::Bug::TellForEver => {}
        kernel::planted::Bug::ForgetHolds => {}
        kernel::planted::Bug::ForgetRenewals => {}
        kernel::planted::Bug::PromiseWhenFull => {}
        kernel::planted::Bug::TradeWithRemoved => {}
        kernel::planted::Bug::KeepFrontOnly => {}
        kernel::planted::Bug::KeepBack => {}
        kernel::planted::Bug::OutlastBack => {}
        kernel::planted::Bug::IgnoreLoop => {}
        kernel::planted::Bug::ShowHidden => {}
        kernel::planted::Bug::HideOffers => {}
        kernel::planted::Bug::ExceedQuota => {}
        kernel::planted::Bug::KeepStake => {}
        kernel::planted::Bug::ShowUnregistered => {}
        kernel::planted::Bug::BelieveHeard => {}
        kernel::planted::Bug::MissMinutes => {}
        kernel::planted::Bug::NotifyOnce => {}
        kernel::planted::Bug::LeaveLost => {}
        kernel::planted::Bug::MoveData => {}
        kernel::planted::Bug::RunAgain => {}
        kernel::planted::Bug::KeepRouter => {}
        kernel::planted::Bug::SayGoneEarly => {}
        kernel::planted::Bug::IgnoreRemovals => {}
        kernel::planted::Bug::SpeakEarly => {}
        kernel::planted::Bug::OverlapRuns => {}
        kernel::planted::Bug::FetchOnce => {}
        kernel::planted::Bug::StopFollowing => {}
        kernel::planted::Bug::DropTasks => {}
        kernel::planted::Bug::ForgetTasks => {}
        kernel::planted::Bug::JumpLine => {}
    }
}
fn planted_Bug_ALL_1() { let it = const { <kernel::planted::Bug>::ALL }; exactly!(it: &'static [kernel::planted::Bug]); }
const fn planted_Bug_name_1() { std::mem::forget(<kernel::planted::Bug>::name(any_value::<kernel::planted::Bug>())); }
fn planted_Bug_name_2() { let _: fn(kernel::planted::Bug) -> &'static str = <kernel::planted::Bug>::name; }
const fn planted_Bug_what_1() { std::mem::forget(<kernel::planted::Bug>::what(any_value::<kernel::planted::Bug>())); }
fn planted_Bug_what_2() { let _: fn(kernel::planted::Bug) -> &'static str = <kernel::planted::Bug>::what; }
fn planted_Bug_2() { implements!(kernel::planted::Bug: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
fn planted_Bug_3() { implements!(kernel::planted::Mutation: From<kernel::planted::Bug>); }
fn planted_Mutation_1() {
    match any_value::<kernel::planted::Mutation>() {
        kernel::planted::Mutation::Released(f0) => { exactly!(f0: kernel::planted::Bug); let _ = kernel::planted::Mutation::Released(f0); }
        kernel::planted::Mutation::DeleteOnFullDisk => {}
        kernel::planted::Mutation::DeleteOnSuccess => {}
        kernel::planted::Mutation::DeleteAtLoanEnd => {}
        kernel::planted::Mutation::DeleteUnknown => {}
        kernel::planted::Mutation::SellKeptRoom => {}
        kernel::planted::Mutation::NoticePerRepeat => {}
        kernel::planted::Mutation::ForgetDeadline => {}
        kernel::planted::Mutation::ShortNotice => {}
        kernel::planted::Mutation::SellPaused => {}
        kernel::planted::Mutation::GrantWhileLeaving => {}
        kernel::planted::Mutation::CountInterruption => {}
        kernel::planted::Mutation::SignalledSucceeds => {}
        kernel::planted::Mutation::DropAtNotice => {}
        kernel::planted::Mutation::KeepStandby => {}
        kernel::planted::Mutation::NewestStandbyWins => {}
        kernel::planted::Mutation::CountTwice => {}
        kernel::planted::Mutation::ApproveFormer => {}
        _ => {}
    }
}
fn planted_Mutation_all_1() { let _ = || { let it = <kernel::planted::Mutation>::all(); let _: &dyn Iterator<Item = kernel::planted::Mutation> = &it; }; }
fn planted_Mutation_all_2() { let _ = || is_send(<kernel::planted::Mutation>::all()); }
const fn planted_Mutation_name_1() { std::mem::forget(<kernel::planted::Mutation>::name(any_value::<kernel::planted::Mutation>())); }
fn planted_Mutation_name_2() { let _: fn(kernel::planted::Mutation) -> &'static str = <kernel::planted::Mutation>::name; }
const fn planted_Mutation_what_1() { std::mem::forget(<kernel::planted::Mutation>::what(any_value::<kernel::planted::Mutation>())); }
fn planted_Mutation_what_2() { let _: fn(kernel::planted::Mutation) -> &'static str = <kernel::planted::Mutation>::what; }
const fn planted_Mutation_is_active_1() { std::mem::forget(<kernel::planted::Mutation>::is_active(any_value::<kernel::planted::Mutation>())); }
fn planted_Mutation_is_active_2() { let _: fn(kernel::planted::Mutation) -> bool = <kernel::planted::Mutation>::is_active; }
fn planted_Mutation_2() { implements!(kernel::planted::Mutation: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
const fn planted_is_1() { std::mem::forget(kernel::planted::is(any_value::<kernel::planted::Bug>())); }
fn planted_is_2() { let _: fn(kernel::planted::Bug) -> bool = kernel::planted::is; }
fn rebase_1() { use kernel::rebase; }
fn settings_1() { use kernel::settings; }
