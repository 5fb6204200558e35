//! Generated: the public API of `runtime` in version 0.4 (commit ef7118f0).
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.

use crate::support::*;

fn Allow_1() { match any_value::<runtime::Allow>() { runtime::Allow { network, scratch } => { exactly!(network: Vec<String>, scratch: bool); let _ = runtime::Allow { network, scratch }; } } }
fn Allow_2() { implements!(runtime::Allow: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn ArrivingImage_1() { match any_value::<runtime::ArrivingImage>() { runtime::ArrivingImage { config, layers, files, .. } => { exactly!(config: String, layers: Vec<String>, files: std::collections::BTreeMap<String, (u64, runtime::FileBytes)>); } } }
const fn ArrivingImage_new_1() { std::mem::forget(<runtime::ArrivingImage>::new(any_value::<String>(), any_value::<Vec<String>>(), any_value::<std::collections::BTreeMap<String, (u64, runtime::FileBytes)>>())); }
fn ArrivingImage_new_2() { let _: fn(String, Vec<String>, std::collections::BTreeMap<String, (u64, runtime::FileBytes)>) -> runtime::ArrivingImage = <runtime::ArrivingImage>::new; }
fn ArrivingImage_bytes_1() { let _: fn(&runtime::ArrivingImage) -> u64 = <runtime::ArrivingImage>::bytes; }
fn ArrivingImage_2() { implements!(runtime::ArrivingImage: Send + Unpin); }
fn BackendError_1() { match any_value::<runtime::BackendError>() { runtime::BackendError { .. } => {} } }
fn BackendError_new_1<Impl0>() where Impl0: std::fmt::Display { let _: fn(Impl0) -> runtime::BackendError = <runtime::BackendError>::new; }
fn BackendError_2() { implements!(runtime::BackendError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn COPIED_1() { let it = const { runtime::COPIED }; exactly!(it: &'static str); }
fn Cache_1() { match any_value::<runtime::Cache>() { runtime::Cache { .. } => {} } }
fn Cache_open_1<Impl0>() where Impl0: Into<std::path::PathBuf> { let _: fn(Impl0, runtime::CacheLimits) -> Result<runtime::Cache, runtime::CacheError> = <runtime::Cache>::open; }
fn Cache_put_1() { let _: fn(&runtime::Cache, &[u8]) -> Result<kernel::Digest, runtime::CacheError> = <runtime::Cache>::put; }
fn Cache_put_expecting_1() { let _: fn(&runtime::Cache, kernel::Digest, &[u8]) -> Result<(), runtime::CacheError> = <runtime::Cache>::put_expecting; }
fn Cache_get_1() { let _: fn(&runtime::Cache, kernel::Digest) -> Result<Vec<u8>, runtime::CacheError> = <runtime::Cache>::get; }
fn Cache_contains_1() { let _: fn(&runtime::Cache, kernel::Digest) -> bool = <runtime::Cache>::contains; }
fn Cache_hold_1() { let _: fn(&std::sync::Arc<runtime::Cache>, kernel::Digest) -> Option<runtime::InUse> = <runtime::Cache>::hold; }
fn Cache_total_bytes_1() { let _: fn(&runtime::Cache) -> u64 = <runtime::Cache>::total_bytes; }
fn Cache_2() { implements!(runtime::Cache: Send + Sync + Unpin); }
fn CacheError_1() {
    match any_value::<runtime::CacheError>() {
        runtime::CacheError::OtherContent { expected, found } => { exactly!(expected: kernel::Digest, found: kernel::Digest); let _ = runtime::CacheError::OtherContent { expected, found }; }
        runtime::CacheError::TooLarge { size, limit } => { exactly!(size: u64, limit: u64); let _ = runtime::CacheError::TooLarge { size, limit }; }
        runtime::CacheError::Full { size } => { exactly!(size: u64); let _ = runtime::CacheError::Full { size }; }
        runtime::CacheError::Unknown(f0) => { exactly!(f0: kernel::Digest); let _ = runtime::CacheError::Unknown(f0); }
        runtime::CacheError::Damaged(f0) => { exactly!(f0: kernel::Digest); let _ = runtime::CacheError::Damaged(f0); }
        runtime::CacheError::Disk { path, source } => { exactly!(path: std::path::PathBuf, source: std::io::Error); let _ = runtime::CacheError::Disk { path, source }; }
    }
}
fn CacheError_public_reason_1() { let _: fn(&runtime::CacheError) -> String = <runtime::CacheError>::public_reason; }
fn CacheError_2() { implements!(runtime::CacheError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn CacheLimits_1() { match any_value::<runtime::CacheLimits>() { runtime::CacheLimits { module_bytes, total_bytes } => { exactly!(module_bytes: u64, total_bytes: u64); let _ = runtime::CacheLimits { module_bytes, total_bytes }; } } }
fn CacheLimits_2() { implements!(runtime::CacheLimits: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn CallError_1() {
    match any_value::<runtime::CallError>() {
        runtime::CallError::Unsupported => {}
        runtime::CallError::Invalid => {}
        runtime::CallError::Unavailable => {}
        runtime::CallError::Refused(f0) => { exactly!(f0: u16); let _ = runtime::CallError::Refused(f0); }
    }
}
fn CallError_2() { implements!(runtime::CallError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Cause_1() {
    match any_value::<runtime::Cause>() {
        runtime::Cause::NotStarted => {}
        runtime::Cause::TooLarge => {}
        runtime::Cause::Exited(f0) => { exactly!(f0: i32); let _ = runtime::Cause::Exited(f0); }
        runtime::Cause::Crashed => {}
        runtime::Cause::OutOfMemory => {}
        runtime::Cause::TimeLimit => {}
        runtime::Cause::DiskLimit => {}
        runtime::Cause::Unhealthy => {}
        runtime::Cause::Lost => {}
    }
}
const fn Cause_name_1() { std::mem::forget(<runtime::Cause>::name(any_value::<runtime::Cause>())); }
fn Cause_name_2() { let _: fn(runtime::Cause) -> &'static str = <runtime::Cause>::name; }
fn Cause_2() { implements!(runtime::Cause: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Clock_1() { let it: *mut runtime::Clock = any_value(); exactly!(it: *mut (std::sync::Arc<dyn std::ops::Fn() -> u64 + Send + Sync>)); }
fn ClusterAccess_1() { match any_value::<runtime::ClusterAccess>() { runtime::ClusterAccess { client, version, .. } => { exactly!(client: kube::Client, version: _); } } }
fn ClusterAccess_open_1<'a>(_: Option<&'a std::path::Path>, _: Option<&'a str>) { let _: fn(Option<&'a std::path::Path>, Option<&'a str>) -> futures::future::BoxFuture<'a, Result<runtime::ClusterAccess, String>> = <runtime::ClusterAccess>::open; }
fn ClusterAccess_with_client_1() { let _: fn(kube::Client, hyper::Uri, Option<String>) -> futures::future::BoxFuture<'static, Result<runtime::ClusterAccess, String>> = <runtime::ClusterAccess>::with_client; }
fn ClusterAccess_account_1() { let _: fn(&runtime::ClusterAccess) -> Option<(String, String)> = <runtime::ClusterAccess>::account; }
fn ClusterAccess_machine_1() { let _: fn(&runtime::ClusterAccess) -> Option<String> = <runtime::ClusterAccess>::machine; }
fn ClusterAccess_address_1() { let _: for<'this> fn(&'this runtime::ClusterAccess) -> futures::future::BoxFuture<'this, Result<std::net::IpAddr, String>> = <runtime::ClusterAccess>::address; }
fn ClusterAccess_gpus_1() { let _: for<'this> fn(&'this runtime::ClusterAccess) -> futures::future::BoxFuture<'this, Result<runtime::GpuSurvey, String>> = <runtime::ClusterAccess>::gpus; }
fn ClusterAccess_missing_rights_1() { let _: for<'this> fn(&'this runtime::ClusterAccess, Vec<runtime::Right>) -> futures::future::BoxFuture<'this, Result<Vec<runtime::Right>, String>> = <runtime::ClusterAccess>::missing_rights; }
fn ClusterAccess_autoscaler_1() { let _: for<'this> fn(&'this runtime::ClusterAccess) -> futures::future::BoxFuture<'this, Result<Option<String>, String>> = <runtime::ClusterAccess>::autoscaler; }
fn ClusterAccess_2() { implements!(runtime::ClusterAccess: Clone + Send + Sync + Unpin); }
fn ClusterError_1() { match any_value::<runtime::ClusterError>() { runtime::ClusterError { .. } => {} } }
fn ClusterError_2() { implements!(runtime::ClusterError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn CompilerProcess_1() { match any_value::<runtime::CompilerProcess>() { runtime::CompilerProcess { program, args, directory, directory_bytes, memory_bytes, time, .. } => { exactly!(program: std::path::PathBuf, args: Vec<std::ffi::OsString>, directory: std::path::PathBuf, directory_bytes: u64, memory_bytes: u64, time: std::time::Duration); } } }
fn CompilerProcess_new_1<Impl0, Impl1, Impl2>() where Impl0: Into<std::ffi::OsString>, Impl1: std::iter::IntoIterator<Item = Impl0>, Impl2: Into<std::path::PathBuf> { let _: fn(Impl1, Impl2) -> runtime::CompilerProcess = <runtime::CompilerProcess>::new; }
fn CompilerProcess_2() { implements!(runtime::CompilerProcess: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn Config_1() { match any_value::<runtime::Config>() { runtime::Config { compiled, compiled_bytes, log_bytes, threads, scratch, backoff, backoff_longest, well_after, memory_timeout, clock } => { exactly!(compiled: usize, compiled_bytes: u64, log_bytes: usize, threads: Option<usize>, scratch: Option<std::path::PathBuf>, backoff: std::time::Duration, backoff_longest: std::time::Duration, well_after: std::time::Duration, memory_timeout: std::time::Duration, clock: Option<runtime::Clock>); let _ = runtime::Config { compiled, compiled_bytes, log_bytes, threads, scratch, backoff, backoff_longest, well_after, memory_timeout, clock }; } } }
fn Config_2() { implements!(runtime::Config: Clone + Default + Send + Sync + Unpin); }
fn ConnectError_1() {
    match any_value::<runtime::ConnectError>() {
        runtime::ConnectError::UnknownWorkload(f0) => { exactly!(f0: String); let _ = runtime::ConnectError::UnknownWorkload(f0); }
        runtime::ConnectError::UnknownPort { id, port } => { exactly!(id: String, port: u16); let _ = runtime::ConnectError::UnknownPort { id, port }; }
        runtime::ConnectError::NotServing(f0) => { exactly!(f0: String); let _ = runtime::ConnectError::NotServing(f0); }
        runtime::ConnectError::Busy(f0) => { exactly!(f0: String); let _ = runtime::ConnectError::Busy(f0); }
    }
}
fn ConnectError_2() { implements!(runtime::ConnectError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn ContainerFiles_1() {
    match any_value::<runtime::ContainerFiles>() {
        runtime::ContainerFiles::Keep => {}
        runtime::ContainerFiles::Remove => {}
        _ => {}
    }
}
fn ContainerFiles_2() { implements!(runtime::ContainerFiles: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Containers_1() { match any_value::<runtime::Containers>() { runtime::Containers { .. } => {} } }
fn Containers_watch_engine_1() { let _: fn(&runtime::Containers, Option<String>) -> tokio::sync::watch::Receiver<runtime::Verdict> = <runtime::Containers>::watch_engine; }
fn Containers_outside_meter_1() { let _: fn(&runtime::Containers) -> Option<runtime::OutsideMeter> = <runtime::Containers>::outside_meter; }
fn Containers_connect_1() { let _: fn(runtime::ContainersConfig, tokio::sync::mpsc::Sender<runtime::Event>) -> futures::future::BoxFuture<'static, Result<runtime::Containers, runtime::EngineError>> = <runtime::Containers>::connect; }
fn Containers_disconnected_1() { let _ = |a0: runtime::ContainersConfig, a1: tokio::sync::mpsc::Sender<runtime::Event>| { let it = <runtime::Containers>::disconnected(a0, a1); let _: &dyn Future<Output = Result<runtime::Containers, runtime::EngineError>> = &it; }; }
fn Containers_disconnected_2() { let _ = |a0: runtime::ContainersConfig, a1: tokio::sync::mpsc::Sender<runtime::Event>| is_send(<runtime::Containers>::disconnected(a0, a1)); }
fn Containers_with_library_1() { let _: fn(runtime::Containers, std::sync::Arc<dyn runtime::Library>) -> runtime::Containers = <runtime::Containers>::with_library; }
fn Containers_with_image_limit_1() { let _: fn(runtime::Containers, u64) -> runtime::Containers = <runtime::Containers>::with_image_limit; }
fn Containers_with_statistics_1() { let _: fn(runtime::Containers, bool) -> runtime::Containers = <runtime::Containers>::with_statistics; }
fn Containers_with_sudo_1() { let _: fn(runtime::Containers, bool) -> runtime::Containers = <runtime::Containers>::with_sudo; }
fn Containers_with_longest_grace_1() { let _: fn(runtime::Containers, std::time::Duration) -> runtime::Containers = <runtime::Containers>::with_longest_grace; }
fn Containers_with_disk_floor_1() { let _: fn(runtime::Containers, runtime::DiskFloor) -> runtime::Containers = <runtime::Containers>::with_disk_floor; }
fn Containers_has_room_1() { let _: fn(&runtime::Containers) -> tokio::sync::watch::Receiver<bool> = <runtime::Containers>::has_room; }
fn Containers_with_gpus_1() { let _: fn(runtime::Containers, Vec<std::path::PathBuf>, std::time::Duration) -> futures::future::BoxFuture<'static, runtime::Containers> = <runtime::Containers>::with_gpus; }
fn Containers_gpus_1() { let _: fn(&runtime::Containers) -> tokio::sync::watch::Receiver<Vec<rear_proto::gpu::Device>> = <runtime::Containers>::gpus; }
fn Containers_2() { implements!(runtime::Containers: Send + Sync + Unpin + runtime::Driver); }
fn ContainersConfig_1() { match any_value::<runtime::ContainersConfig>() { runtime::ContainersConfig { owner, folder, serve_args, log_bytes, backoff, backoff_longest, well_after, clock, network } => { exactly!(owner: String, folder: std::path::PathBuf, serve_args: Vec<String>, log_bytes: usize, backoff: std::time::Duration, backoff_longest: std::time::Duration, well_after: std::time::Duration, clock: Option<runtime::Clock>, network: std::sync::Arc<dyn runtime::Network>); let _ = runtime::ContainersConfig { owner, folder, serve_args, log_bytes, backoff, backoff_longest, well_after, clock, network }; } } }
fn ContainersConfig_2() { implements!(runtime::ContainersConfig: Clone + Send + Sync + Unpin); }
fn Customers_1<This>() where This: ?Sized + runtime::Customers { { fn has<This, It>() where This: ?Sized + runtime::Customers, It: ?Sized + Send + Sync {} has::<This, This>(); } }
fn Customers_2<This>() where This: ?Sized + runtime::Customers { let _: &dyn runtime::Customers; }
fn Customers_of_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Customers, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str) -> std::pin::Pin<Box<dyn Future<Output = Option<String>> + Send + 'async_trait>> = <This as runtime::Customers>::of; }
fn Customers_3() {
    struct Outside<Any>(Any);
    impl<Any> runtime::Customers for Outside<Any> where Self: Send + Sync {
        fn of<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> std::pin::Pin<Box<dyn Future<Output = Option<String>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
    }
}
fn DataOptions_1() { let it: *mut runtime::DataOptions = any_value(); exactly!(it: *mut (rear_proto::data::DataOptions)); }
fn DataReport_1() { let it: *mut runtime::DataReport = any_value(); exactly!(it: *mut (rear_proto::data::DataReport)); }
fn Deletion_1() { let it: *mut runtime::Deletion = any_value(); exactly!(it: *mut (rear_proto::data::Deletion)); }
fn Digest_1() { let it: *mut runtime::Digest = any_value(); exactly!(it: *mut (kernel::Digest)); }
fn DiskFloor_1() {
    match any_value::<runtime::DiskFloor>() {
        runtime::DiskFloor::Fixed(f0) => { exactly!(f0: u64); let _ = runtime::DiskFloor::Fixed(f0); }
        runtime::DiskFloor::AtLeast(f0) => { exactly!(f0: u64); let _ = runtime::DiskFloor::AtLeast(f0); }
    }
}
fn DiskFloor_bytes_1() { let _: fn(runtime::DiskFloor, runtime::DiskSpace) -> u64 = <runtime::DiskFloor>::bytes; }
fn DiskFloor_2() { implements!(runtime::DiskFloor: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn DiskSpace_1() { match any_value::<runtime::DiskSpace>() { runtime::DiskSpace { free, size } => { exactly!(free: u64, size: u64); let _ = runtime::DiskSpace { free, size }; } } }
fn DiskSpace_2() { implements!(runtime::DiskSpace: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Displacement_1() {
    match any_value::<runtime::Displacement>() {
        runtime::Displacement::Waiting => {}
        runtime::Displacement::Overdue => {}
        runtime::Displacement::Preempted => {}
        _ => {}
    }
}
fn Displacement_2() { implements!(runtime::Displacement: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Driver_1<This>() where This: ?Sized + runtime::Driver { { fn has<This, It>() where This: ?Sized + runtime::Driver, It: ?Sized + Send + Sync {} has::<This, This>(); } }
fn Driver_2<This>() where This: ?Sized + runtime::Driver { let _: &dyn runtime::Driver; }
fn Driver_name_1<This>() where This: ?Sized + runtime::Driver { let _: fn(&This) -> &'static str = <This as runtime::Driver>::name; }
fn Driver_start_1<'life0, 'async_trait, This>(_: &'life0 This) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait { let _: fn(&'life0 This, runtime::Spec) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> = <This as runtime::Driver>::start; }
fn Driver_start_mounted_1<'life0, 'async_trait, This>(_: &'life0 This) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait { let _: fn(&'life0 This, runtime::Spec, std::collections::BTreeMap<String, String>) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> = <This as runtime::Driver>::start_mounted; }
fn Driver_start_pod_1<'life0, 'async_trait, This>(_: &'life0 This) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait { let _: fn(&'life0 This, runtime::PodSpec) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> = <This as runtime::Driver>::start_pod; }
fn Driver_start_pod_with_1<'life0, 'async_trait, This>(_: &'life0 This) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait { let _: fn(&'life0 This, runtime::PodSpec, rear_proto::data::PodOptions) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> = <This as runtime::Driver>::start_pod_with; }
fn Driver_adjust_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, rear_proto::data::DataOptions) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> = <This as runtime::Driver>::adjust; }
fn Driver_restore_priority_1<This>() where This: ?Sized + runtime::Driver { let _: fn(&This, &str) = <This as runtime::Driver>::restore_priority; }
fn Driver_data_1<This>() where This: ?Sized + runtime::Driver { let _: fn(&This, &str) -> Option<rear_proto::data::DataReport> = <This as runtime::Driver>::data; }
fn Driver_halt_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, std::time::Duration, runtime::ContainerFiles) -> std::pin::Pin<Box<dyn Future<Output = Result<runtime::Halted, runtime::BackendError>> + Send + 'async_trait>> = <This as runtime::Driver>::halt; }
fn Driver_delete_data_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, rear_proto::data::Deletion) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::BackendError>> + Send + 'async_trait>> = <This as runtime::Driver>::delete_data; }
fn Driver_with_data_1<'life0, 'async_trait, This>(_: &'life0 This) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait { let _: fn(&'life0 This) -> std::pin::Pin<Box<dyn Future<Output = Result<std::collections::BTreeSet<String>, runtime::BackendError>> + Send + 'async_trait>> = <This as runtime::Driver>::with_data; }
fn Driver_volumes_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, runtime::VolumeAccess) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::CallError>> + Send + 'async_trait>> = <This as runtime::Driver>::volumes; }
fn Driver_remove_leftovers_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 (dyn for<'a> std::ops::Fn(&'a str) -> bool + Send + Sync)) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 (dyn for<'a> std::ops::Fn(&'a str) -> bool + Send + Sync)) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> = <This as runtime::Driver>::remove_leftovers; }
fn Driver_stop_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, std::time::Duration) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> = <This as runtime::Driver>::stop; }
fn Driver_stop_and_keep_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, std::time::Duration) -> std::pin::Pin<Box<dyn Future<Output = Option<u64>> + Send + 'async_trait>> = <This as runtime::Driver>::stop_and_keep; }
fn Driver_connect_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, u16) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::ConnectError>> + Send + 'async_trait>> = <This as runtime::Driver>::connect; }
fn Driver_forward_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, u16) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::ConnectError>> + Send + 'async_trait>> = <This as runtime::Driver>::forward; }
fn Driver_connect_udp_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, u16) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::ConnectError>> + Send + 'async_trait>> = <This as runtime::Driver>::connect_udp; }
fn Driver_logs_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, u64) -> std::pin::Pin<Box<dyn Future<Output = runtime::LogChunk> + Send + 'async_trait>> = <This as runtime::Driver>::logs; }
fn Driver_follow_1<This>() where This: ?Sized + runtime::Driver { let _: fn(&This, &str) -> Option<tokio::sync::watch::Receiver<u64>> = <This as runtime::Driver>::follow; }
fn Driver_containers_1<This>() where This: ?Sized + runtime::Driver { let _: fn(&This, &str) -> Option<tokio::sync::watch::Receiver<rear_proto::pod::PodReport>> = <This as runtime::Driver>::containers; }
fn Driver_call_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, rear_proto::pod::PodCall) -> std::pin::Pin<Box<dyn Future<Output = Result<(rear_proto::pod::PodAnswer, Box<dyn runtime::Stream>), runtime::CallError>> + Send + 'async_trait>> = <This as runtime::Driver>::call; }
fn Driver_request_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, rear_proto::pod::PodRequest) -> std::pin::Pin<Box<dyn Future<Output = Result<(rear_proto::pod::PodAnswer, Box<dyn runtime::Stream>), runtime::CallError>> + Send + 'async_trait>> = <This as runtime::Driver>::request; }
fn Driver_refresh_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, Vec<rear_proto::pod::Volume>, Option<rear_proto::pod::Bundle>) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::CallError>> + Send + 'async_trait>> = <This as runtime::Driver>::refresh; }
fn Driver_sweep_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 std::collections::BTreeSet<String>) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 std::collections::BTreeSet<String>) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> = <This as runtime::Driver>::sweep; }
fn Driver_running_1<This>() where This: ?Sized + runtime::Driver { let _: fn(&This) -> Vec<String> = <This as runtime::Driver>::running; }
fn Driver_usage_1<This>() where This: ?Sized + runtime::Driver { let _: fn(&This, &str) -> Option<runtime::Usage> = <This as runtime::Driver>::usage; }
fn Driver_shutdown_1<'life0, 'async_trait, This>(_: &'life0 This) where This: ?Sized + runtime::Driver, This: 'async_trait, 'life0: 'async_trait { let _: fn(&'life0 This) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> = <This as runtime::Driver>::shutdown; }
fn Driver_3() {
    struct Outside<Any>(Any);
    impl<Any> runtime::Driver for Outside<Any> where Self: Send + Sync {
        fn name(self: &Self) -> &'static str { any_value() }
        fn start<'life0, 'async_trait>(self: &'life0 Self, _: runtime::Spec) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
        fn stop<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: std::time::Duration) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn connect<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: u16) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::ConnectError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn logs<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: u64) -> std::pin::Pin<Box<dyn Future<Output = runtime::LogChunk> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn follow(self: &Self, _: &str) -> Option<tokio::sync::watch::Receiver<u64>> { any_value() }
        fn sweep<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 std::collections::BTreeSet<String>) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn running(self: &Self) -> Vec<String> { any_value() }
        fn usage(self: &Self, _: &str) -> Option<runtime::Usage> { any_value() }
        fn shutdown<'life0, 'async_trait>(self: &'life0 Self) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
    }
}
fn Driver_4() {
    struct Outside<Any>(Any);
    impl<Any> runtime::Driver for Outside<Any> where Self: Send + Sync {
        fn name(self: &Self) -> &'static str { any_value() }
        fn start<'life0, 'async_trait>(self: &'life0 Self, _: runtime::Spec) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
        fn start_mounted<'life0, 'async_trait>(self: &'life0 Self, _: runtime::Spec, _: std::collections::BTreeMap<String, String>) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
        fn start_pod<'life0, 'async_trait>(self: &'life0 Self, _: runtime::PodSpec) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
        fn start_pod_with<'life0, 'async_trait>(self: &'life0 Self, _: runtime::PodSpec, _: rear_proto::data::PodOptions) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::StartError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
        fn adjust<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: rear_proto::data::DataOptions) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn restore_priority(self: &Self, _: &str) -> () { any_value() }
        fn data(self: &Self, _: &str) -> Option<rear_proto::data::DataReport> { any_value() }
        fn halt<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: std::time::Duration, _: runtime::ContainerFiles) -> std::pin::Pin<Box<dyn Future<Output = Result<runtime::Halted, runtime::BackendError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn delete_data<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: rear_proto::data::Deletion) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::BackendError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn with_data<'life0, 'async_trait>(self: &'life0 Self) -> std::pin::Pin<Box<dyn Future<Output = Result<std::collections::BTreeSet<String>, runtime::BackendError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
        fn volumes<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: runtime::VolumeAccess) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::CallError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn remove_leftovers<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 (dyn for<'a> std::ops::Fn(&'a str) -> bool + Send + Sync)) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn stop<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: std::time::Duration) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn stop_and_keep<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: std::time::Duration) -> std::pin::Pin<Box<dyn Future<Output = Option<u64>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn connect<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: u16) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::ConnectError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn forward<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: u16) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::ConnectError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn connect_udp<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: u16) -> std::pin::Pin<Box<dyn Future<Output = Result<Box<dyn runtime::Stream>, runtime::ConnectError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn logs<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: u64) -> std::pin::Pin<Box<dyn Future<Output = runtime::LogChunk> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn follow(self: &Self, _: &str) -> Option<tokio::sync::watch::Receiver<u64>> { any_value() }
        fn containers(self: &Self, _: &str) -> Option<tokio::sync::watch::Receiver<rear_proto::pod::PodReport>> { any_value() }
        fn call<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: rear_proto::pod::PodCall) -> std::pin::Pin<Box<dyn Future<Output = Result<(rear_proto::pod::PodAnswer, Box<dyn runtime::Stream>), runtime::CallError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn request<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: rear_proto::pod::PodRequest) -> std::pin::Pin<Box<dyn Future<Output = Result<(rear_proto::pod::PodAnswer, Box<dyn runtime::Stream>), runtime::CallError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn refresh<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: Vec<rear_proto::pod::Volume>, _: Option<rear_proto::pod::Bundle>) -> std::pin::Pin<Box<dyn Future<Output = Result<(), runtime::CallError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn sweep<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 std::collections::BTreeSet<String>) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn running(self: &Self) -> Vec<String> { any_value() }
        fn usage(self: &Self, _: &str) -> Option<runtime::Usage> { any_value() }
        fn shutdown<'life0, 'async_trait>(self: &'life0 Self) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
    }
}
fn Drivers_1() { match any_value::<runtime::Drivers>() { runtime::Drivers { components, containers } => { exactly!(components: std::sync::Arc<dyn runtime::Driver>, containers: std::sync::Arc<dyn runtime::Driver>); let _ = runtime::Drivers { components, containers }; } } }
fn Drivers_2() { implements!(runtime::Drivers: Send + Sync + Unpin + runtime::Driver); }
fn EngineError_1() {
    match any_value::<runtime::EngineError>() {
        runtime::EngineError::Remote(f0) => { exactly!(f0: String); let _ = runtime::EngineError::Remote(f0); }
        runtime::EngineError::NotFound => {}
        runtime::EngineError::Unusable { path, reason } => { exactly!(path: std::path::PathBuf, reason: String); let _ = runtime::EngineError::Unusable { path, reason }; }
        runtime::EngineError::Program(f0) => { exactly!(f0: std::io::Error); let _ = runtime::EngineError::Program(f0); }
    }
}
fn EngineError_2() { implements!(runtime::EngineError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn EngineFacts_1() { match any_value::<runtime::EngineFacts>() { runtime::EngineFacts { folder, is_rootless, has_quotas, has_disk_weights, can_change_weights, has_visible_groups, .. } => { exactly!(folder: std::path::PathBuf, is_rootless: bool, has_quotas: bool, has_disk_weights: bool, can_change_weights: bool, has_visible_groups: bool); } } }
fn EngineFacts_space_1() { let _: fn(&runtime::EngineFacts) -> Option<runtime::DiskSpace> = <runtime::EngineFacts>::space; }
fn EngineFacts_2() { implements!(runtime::EngineFacts: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn EngineProblem_1() { match any_value::<runtime::EngineProblem>() { runtime::EngineProblem { found, remedy } => { exactly!(found: String, remedy: String); let _ = runtime::EngineProblem { found, remedy }; } } }
fn EngineProblem_2() { implements!(runtime::EngineProblem: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display); }
fn Event_1() { match any_value::<runtime::Event>() { runtime::Event { id, status } => { exactly!(id: String, status: rear_proto::workload::Status); let _ = runtime::Event { id, status }; } } }
fn Event_2() { implements!(runtime::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn FileBytes_1() { let it: *mut runtime::FileBytes = any_value(); exactly!(it: *mut (futures::stream::BoxStream<'static, std::io::Result<tokio_util::bytes::Bytes>>)); }
fn Footprint_1() { match any_value::<runtime::Footprint>() { runtime::Footprint { socket, containers, volumes, images, other_folder, is_missing, .. } => { exactly!(socket: std::path::PathBuf, containers: usize, volumes: usize, images: Vec<String>, other_folder: Option<std::path::PathBuf>, is_missing: bool); } } }
fn Footprint_read_1<'a>(_: &'a str, _: &'a std::path::Path) { let _: fn(&'a str, &'a std::path::Path) -> futures::future::BoxFuture<'a, Result<runtime::Footprint, runtime::EngineError>> = <runtime::Footprint>::read; }
fn Footprint_remove_1<'a>(_: &'a str, _: &'a std::path::Path) { let _: fn(&'a str, &'a std::path::Path) -> futures::future::BoxFuture<'a, Result<Vec<String>, runtime::EngineError>> = <runtime::Footprint>::remove; }
fn Footprint_2() { implements!(runtime::Footprint: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn Gpu_1() { match any_value::<runtime::Gpu>() { runtime::Gpu { resource, model } => { exactly!(resource: String, model: Option<String>); let _ = runtime::Gpu { resource, model }; } } }
fn Gpu_2() { implements!(runtime::Gpu: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn GpuKind_1() { match any_value::<runtime::GpuKind>() { runtime::GpuKind { resource, model, memory, share } => { exactly!(resource: String, model: Option<String>, memory: Option<kernel::Quantity>, share: rear_proto::gpu::Share); let _ = runtime::GpuKind { resource, model, memory, share }; } } }
fn GpuKind_replaces_1() { let _: fn(&runtime::GpuKind, &runtime::GpuKind) -> bool = <runtime::GpuKind>::replaces; }
fn GpuKind_2() { implements!(runtime::GpuKind: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn GpuObstacle_1() {
    match any_value::<runtime::GpuObstacle>() {
        runtime::GpuObstacle::NoPlugin => {}
        runtime::GpuObstacle::NoResource { driver } => { exactly!(driver: String); let _ = runtime::GpuObstacle::NoResource { driver }; }
        runtime::GpuObstacle::UnknownSelector { class } => { exactly!(class: String); let _ = runtime::GpuObstacle::UnknownSelector { class }; }
        runtime::GpuObstacle::SeveralKinds { class } => { exactly!(class: String); let _ = runtime::GpuObstacle::SeveralKinds { class }; }
    }
}
fn GpuObstacle_2() { implements!(runtime::GpuObstacle: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn GpuPool_1() { match any_value::<runtime::GpuPool>() { runtime::GpuPool { resource, description, all, free, unhealthy } => { exactly!(resource: String, description: rear_proto::gpu::Description, all: u64, free: u64, unhealthy: u64); let _ = runtime::GpuPool { resource, description, all, free, unhealthy }; } } }
fn GpuPool_kind_1() { let _: fn(&runtime::GpuPool) -> runtime::GpuKind = <runtime::GpuPool>::kind; }
fn GpuPool_2() { implements!(runtime::GpuPool: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn GpuProblem_1() {
    match any_value::<runtime::GpuProblem>() {
        runtime::GpuProblem::NoCdiFile(f0) => { exactly!(f0: rear_proto::gpu::Vendor); let _ = runtime::GpuProblem::NoCdiFile(f0); }
        runtime::GpuProblem::UnreadableFile { path, reason } => { exactly!(path: std::path::PathBuf, reason: String); let _ = runtime::GpuProblem::UnreadableFile { path, reason }; }
        runtime::GpuProblem::OldPodman(f0) => { exactly!(f0: String); let _ = runtime::GpuProblem::OldPodman(f0); }
        runtime::GpuProblem::DockerWithoutCdi(f0) => { exactly!(f0: String); let _ = runtime::GpuProblem::DockerWithoutCdi(f0); }
        runtime::GpuProblem::UnknownToEngine(f0) => { exactly!(f0: String); let _ = runtime::GpuProblem::UnknownToEngine(f0); }
    }
}
const fn GpuProblem_remedy_1() { std::mem::forget(<runtime::GpuProblem>::remedy(any_value::<&runtime::GpuProblem>())); }
fn GpuProblem_remedy_2() { let _: fn(&runtime::GpuProblem) -> &'static str = <runtime::GpuProblem>::remedy; }
fn GpuProblem_2() { implements!(runtime::GpuProblem: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display); }
fn GpuSurvey_1() { match any_value::<runtime::GpuSurvey>() { runtime::GpuSurvey { open, closed, hides_slices } => { exactly!(open: Vec<runtime::Machine>, closed: Vec<runtime::Machine>, hides_slices: bool); let _ = runtime::GpuSurvey { open, closed, hides_slices }; } } }
fn GpuSurvey_2() { implements!(runtime::GpuSurvey: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Halted_1() { match any_value::<runtime::Halted>() { runtime::Halted { data, log, .. } => { exactly!(data: Option<rear_proto::data::DataReport>, log: Vec<runtime::LogLine>); } } }
const fn Halted_new_1() { std::mem::forget(<runtime::Halted>::new(any_value::<Option<rear_proto::data::DataReport>>(), any_value::<Vec<runtime::LogLine>>())); }
fn Halted_new_2() { let _: fn(Option<rear_proto::data::DataReport>, Vec<runtime::LogLine>) -> runtime::Halted = <runtime::Halted>::new; }
fn Halted_2() { implements!(runtime::Halted: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn ImageCopy_1<'a>() { let it: *mut runtime::ImageCopy<'a> = any_value(); exactly!(it: *mut (futures::future::BoxFuture<'a, Result<(), rear_proto::Refusal>>)); }
fn InUse_1() { match any_value::<runtime::InUse>() { runtime::InUse { .. } => {} } }
fn InUse_2() { implements!(runtime::InUse: Send + Sync + Unpin); }
fn Isolated_1() { match any_value::<runtime::Isolated>() { runtime::Isolated => {} } }
fn Isolated_2() { implements!(runtime::Isolated: Clone + Copy + Default + Send + Sync + Unpin + runtime::Network + std::fmt::Debug); }
fn Isolation_1() {
    match any_value::<runtime::Isolation>() {
        runtime::Isolation::Standard => {}
        runtime::Isolation::UserNamespace => {}
        runtime::Isolation::Rootless => {}
        runtime::Isolation::Sandbox(f0) => { exactly!(f0: String); let _ = runtime::Isolation::Sandbox(f0); }
        _ => {}
    }
}
fn Isolation_2() { implements!(runtime::Isolation: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display); }
fn Kind_1() {
    match any_value::<runtime::Kind>() {
        runtime::Kind::Service => {}
        runtime::Kind::Command => {}
    }
}
fn Kind_2() { implements!(runtime::Kind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Kubernetes_1() { match any_value::<runtime::Kubernetes>() { runtime::Kubernetes { .. } => {} } }
fn Kubernetes_hold_1() { let _: for<'this> fn(&'this runtime::Kubernetes, Vec<runtime::Placeholder>) -> futures::future::BoxFuture<'this, Result<(), runtime::ClusterError>> = <runtime::Kubernetes>::hold; }
fn Kubernetes_hold_with_1() { let _: for<'this> fn(&'this runtime::Kubernetes, Vec<runtime::Placeholder>, std::collections::BTreeSet<String>) -> futures::future::BoxFuture<'this, Result<(), runtime::ClusterError>> = <runtime::Kubernetes>::hold_with; }
fn Kubernetes_connect_1() { let _: fn(runtime::KubernetesConfig, tokio::sync::mpsc::Sender<runtime::Event>) -> futures::future::BoxFuture<'static, Result<runtime::Kubernetes, runtime::ClusterError>> = <runtime::Kubernetes>::connect; }
fn Kubernetes_with_access_1() { let _: fn(runtime::ClusterAccess, runtime::KubernetesConfig, tokio::sync::mpsc::Sender<runtime::Event>) -> futures::future::BoxFuture<'static, Result<runtime::Kubernetes, runtime::ClusterError>> = <runtime::Kubernetes>::with_access; }
fn Kubernetes_with_longest_grace_1() { let _: fn(runtime::Kubernetes, std::time::Duration) -> runtime::Kubernetes = <runtime::Kubernetes>::with_longest_grace; }
fn Kubernetes_with_priority_classes_1() { let _: fn(runtime::Kubernetes, runtime::PriorityClasses) -> runtime::Kubernetes = <runtime::Kubernetes>::with_priority_classes; }
fn Kubernetes_with_sudo_1() { let _: fn(runtime::Kubernetes, bool) -> runtime::Kubernetes = <runtime::Kubernetes>::with_sudo; }
fn Kubernetes_with_library_1() { let _: fn(runtime::Kubernetes, std::sync::Arc<dyn runtime::Library>) -> runtime::Kubernetes = <runtime::Kubernetes>::with_library; }
fn Kubernetes_with_images_1() { let _: fn(runtime::Kubernetes, Option<u16>) -> runtime::Kubernetes = <runtime::Kubernetes>::with_images; }
fn Kubernetes_receives_files_1() { let _: fn(&runtime::Kubernetes) -> bool = <runtime::Kubernetes>::receives_files; }
fn Kubernetes_carries_udp_1() { let _: fn(&runtime::Kubernetes) -> bool = <runtime::Kubernetes>::carries_udp; }
fn Kubernetes_cluster_1() { let _: for<'this> fn(&'this runtime::Kubernetes) -> &'this str = <runtime::Kubernetes>::cluster; }
fn Kubernetes_limit_services_1() { let _: fn(&runtime::Kubernetes, usize) = <runtime::Kubernetes>::limit_services; }
fn Kubernetes_machines_1() { let _: fn(&runtime::Kubernetes) -> tokio::sync::watch::Receiver<Option<Vec<runtime::Machine>>> = <runtime::Kubernetes>::machines; }
fn Kubernetes_displacements_1() { let _: fn(&runtime::Kubernetes) -> tokio::sync::watch::Receiver<std::collections::BTreeMap<String, runtime::Displacement>> = <runtime::Kubernetes>::displacements; }
fn Kubernetes_copy_rows_1<'a>(_: &'a runtime::Kubernetes, _: &'a str, _: &'a str) { let _: fn(&'a runtime::Kubernetes, &'a str, &'a str, (&'static str, String), tokio::sync::watch::Receiver<std::collections::BTreeMap<String, serde_json::Value>>) -> futures::future::BoxFuture<'a, ()> = <runtime::Kubernetes>::copy_rows; }
fn Kubernetes_changes_1() { let _: fn(&runtime::Kubernetes) -> tokio::sync::watch::Receiver<u64> = <runtime::Kubernetes>::changes; }
fn Kubernetes_isolates_pods_1<'a>(_: &'a runtime::Kubernetes, _: &'a str) { let _: fn(&'a runtime::Kubernetes, &'a str) -> futures::future::BoxFuture<'a, Result<bool, runtime::ClusterError>> = <runtime::Kubernetes>::isolates_pods; }
fn Kubernetes_volume_limits_1() { let _: fn(&runtime::Kubernetes) -> tokio::sync::watch::Receiver<runtime::VolumeLimits> = <runtime::Kubernetes>::volume_limits; }
fn Kubernetes_addresses_1() { let _: fn(&runtime::Kubernetes, String) -> tokio::sync::watch::Receiver<Vec<String>> = <runtime::Kubernetes>::addresses; }
fn Kubernetes_2() { implements!(runtime::Kubernetes: Send + Sync + Unpin + runtime::Driver); }
fn KubernetesConfig_1() { match any_value::<runtime::KubernetesConfig>() { runtime::KubernetesConfig { owner, kubeconfig, context, relay, role, runtime_class, reaches_pods, log_bytes, backoff, backoff_longest, clock, network } => { exactly!(owner: String, kubeconfig: Option<std::path::PathBuf>, context: Option<String>, relay: Option<runtime::RelayConfig>, role: Option<String>, runtime_class: Option<String>, reaches_pods: bool, log_bytes: usize, backoff: std::time::Duration, backoff_longest: std::time::Duration, clock: Option<runtime::Clock>, network: std::sync::Arc<dyn runtime::Network>); let _ = runtime::KubernetesConfig { owner, kubeconfig, context, relay, role, runtime_class, reaches_pods, log_bytes, backoff, backoff_longest, clock, network }; } } }
fn KubernetesConfig_2() { implements!(runtime::KubernetesConfig: Clone + Send + Sync + Unpin); }
fn Library_1<This>() where This: ?Sized + runtime::Library { { fn has<This, It>() where This: ?Sized + runtime::Library, It: ?Sized + Send + Sync {} has::<This, This>(); } }
fn Library_2<This>() where This: ?Sized + runtime::Library { let _: &dyn runtime::Library; }
fn Library_image_1<'life0, 'life1, 'life2, 'async_trait, This>(_: &'life0 This, _: &'life1 str, _: &'life2 str) where This: ?Sized + runtime::Library, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { let _: fn(&'life0 This, &'life1 str, &'life2 str) -> std::pin::Pin<Box<dyn Future<Output = Result<runtime::StoredImage, rear_proto::Refusal>> + Send + 'async_trait>> = <This as runtime::Library>::image; }
fn Library_arriving_image_1<'a, 'async_trait, This>(_: &'a This, _: &'a str, _: &'a str) where This: ?Sized + runtime::Library, This: 'async_trait, 'a: 'async_trait { let _: fn(&'a This, &'a str, &'a str) -> std::pin::Pin<Box<dyn Future<Output = Result<(runtime::ArrivingImage, runtime::ImageCopy<'a>), rear_proto::Refusal>> + Send + 'async_trait>> = <This as runtime::Library>::arriving_image; }
fn Library_folder_1<'life0, 'life1, 'life2, 'async_trait, This>(_: &'life0 This, _: &'life1 str, _: &'life2 str) where This: ?Sized + runtime::Library, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { let _: fn(&'life0 This, &'life1 str, &'life2 str) -> std::pin::Pin<Box<dyn Future<Output = Result<std::path::PathBuf, rear_proto::Refusal>> + Send + 'async_trait>> = <This as runtime::Library>::folder; }
fn Library_progress_1<This>() where This: ?Sized + runtime::Library { let _: fn(&This, &str, &str) -> Option<(u64, u64)> = <This as runtime::Library>::progress; }
fn Library_registry_access_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Library, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str) -> std::pin::Pin<Box<dyn Future<Output = runtime::RegistryAccess> + Send + 'async_trait>> = <This as runtime::Library>::registry_access; }
fn Library_3() {
    struct Outside<Any>(Any);
    impl<Any> runtime::Library for Outside<Any> where Self: Send + Sync {
        fn image<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> std::pin::Pin<Box<dyn Future<Output = Result<runtime::StoredImage, rear_proto::Refusal>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { any_value() }
        fn folder<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> std::pin::Pin<Box<dyn Future<Output = Result<std::path::PathBuf, rear_proto::Refusal>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { any_value() }
    }
}
fn Library_4() {
    struct Outside<Any>(Any);
    impl<Any> runtime::Library for Outside<Any> where Self: Send + Sync {
        fn image<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> std::pin::Pin<Box<dyn Future<Output = Result<runtime::StoredImage, rear_proto::Refusal>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { any_value() }
        fn arriving_image<'a, 'async_trait>(self: &'a Self, _: &'a str, _: &'a str) -> std::pin::Pin<Box<dyn Future<Output = Result<(runtime::ArrivingImage, runtime::ImageCopy<'a>), rear_proto::Refusal>> + Send + 'async_trait>> where Self: 'async_trait, 'a: 'async_trait { any_value() }
        fn folder<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> std::pin::Pin<Box<dyn Future<Output = Result<std::path::PathBuf, rear_proto::Refusal>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { any_value() }
        fn progress(self: &Self, _: &str, _: &str) -> Option<(u64, u64)> { any_value() }
        fn registry_access<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> std::pin::Pin<Box<dyn Future<Output = runtime::RegistryAccess> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
    }
}
fn Library_5() { implements!(runtime::NoLibrary: runtime::Library); }
fn Lifetimes_1() { let it: *mut runtime::Lifetimes = any_value(); exactly!(it: *mut (rear_proto::data::Lifetimes)); }
fn Limits_1() { match any_value::<runtime::Limits>() { runtime::Limits { memory_bytes, cpu_millis, storage_bytes, wall } => { exactly!(memory_bytes: u64, cpu_millis: u64, storage_bytes: u64, wall: Option<std::time::Duration>); let _ = runtime::Limits { memory_bytes, cpu_millis, storage_bytes, wall }; } } }
fn Limits_2() { implements!(runtime::Limits: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn LogChunk_1() { match any_value::<runtime::LogChunk>() { runtime::LogChunk { lines, next } => { exactly!(lines: Vec<runtime::LogLine>, next: u64); let _ = runtime::LogChunk { lines, next }; } } }
fn LogChunk_2() { implements!(runtime::LogChunk: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn LogLine_1() { match any_value::<runtime::LogLine>() { runtime::LogLine { seq, stream, text, at_ms } => { exactly!(seq: u64, stream: runtime::LogStream, text: String, at_ms: Option<u64>); let _ = runtime::LogLine { seq, stream, text, at_ms }; } } }
fn LogLine_2() { implements!(runtime::LogLine: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn LogStream_1() {
    match any_value::<runtime::LogStream>() {
        runtime::LogStream::Stdout => {}
        runtime::LogStream::Stderr => {}
        runtime::LogStream::Driver => {}
    }
}
fn LogStream_2() { implements!(runtime::LogStream: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Machine_1() { match any_value::<runtime::Machine>() { runtime::Machine { name, architecture, region, gpu, gpus, unusable_gpus, gpu_taints, is_for_gpus, all, free } => { exactly!(name: String, architecture: String, region: Option<String>, gpu: Option<runtime::Gpu>, gpus: Vec<runtime::GpuPool>, unusable_gpus: Vec<runtime::UnusableGpus>, gpu_taints: Vec<String>, is_for_gpus: bool, all: kernel::Resources, free: kernel::Resources); let _ = runtime::Machine { name, architecture, region, gpu, gpus, unusable_gpus, gpu_taints, is_for_gpus, all, free }; } } }
fn Machine_2() { implements!(runtime::Machine: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn MachineGpus_1() { match any_value::<runtime::MachineGpus>() { runtime::MachineGpus { devices, problems } => { exactly!(devices: Vec<rear_proto::gpu::Device>, problems: Vec<runtime::GpuProblem>); let _ = runtime::MachineGpus { devices, problems }; } } }
fn MachineGpus_remember_1() { let _: fn(&mut runtime::MachineGpus, &[rear_proto::gpu::Device]) = <runtime::MachineGpus>::remember; }
fn MachineGpus_2() { implements!(runtime::MachineGpus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn MorePorts_1() { match any_value::<runtime::MorePorts>() { runtime::MorePorts { address, udp } => { exactly!(address: Option<std::net::Ipv4Addr>, udp: Vec<u16>); let _ = runtime::MorePorts { address, udp }; } } }
fn MorePorts_2() { implements!(runtime::MorePorts: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Name_1() { match any_value::<runtime::Name>() { runtime::Name { forms, ports } => { exactly!(forms: Vec<String>, ports: Vec<runtime::NamedPort>); let _ = runtime::Name { forms, ports }; } } }
fn Name_2() { implements!(runtime::Name: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn NamedPort_1() { match any_value::<runtime::NamedPort>() { runtime::NamedPort { port, is_ready } => { exactly!(port: u16, is_ready: bool); let _ = runtime::NamedPort { port, is_ready }; } } }
fn NamedPort_2() { implements!(runtime::NamedPort: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Names_1() { match any_value::<runtime::Names>() { runtime::Names(f0) => { exactly!(f0: Vec<runtime::Name>); let _ = runtime::Names(f0); } } }
fn Names_find_1() { let _: for<'this> fn(&'this runtime::Names, &str) -> Option<&'this runtime::Name> = <runtime::Names>::find; }
fn Names_2() { implements!(runtime::Names: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Neighbours_1<This>() where This: ?Sized + runtime::Neighbours { { fn has<This, It>() where This: ?Sized + runtime::Neighbours, It: ?Sized + Send + Sync {} has::<This, This>(); } }
fn Neighbours_2<This>() where This: ?Sized + runtime::Neighbours { let _: &dyn runtime::Neighbours; }
fn Neighbours_address_of_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Neighbours, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str, u16) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<Option<std::net::Ipv4Addr>>> + Send + 'async_trait>> = <This as runtime::Neighbours>::address_of; }
fn Neighbours_3() {
    struct Outside<Any>(Any);
    impl<Any> runtime::Neighbours for Outside<Any> where Self: Send + Sync {
        fn address_of<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: u16) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<Option<std::net::Ipv4Addr>>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
    }
}
fn Network_1<This>() where This: ?Sized + runtime::Network { { fn has<This, It>() where This: ?Sized + runtime::Network, It: ?Sized + Send + Sync {} has::<This, This>(); } }
fn Network_2<This>() where This: ?Sized + runtime::Network { let _: &dyn runtime::Network; }
fn Network_names_1<'life0, 'life1, 'async_trait, This>(_: &'life0 This, _: &'life1 str) where This: ?Sized + runtime::Network, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { let _: fn(&'life0 This, &'life1 str) -> std::pin::Pin<Box<dyn Future<Output = tokio::sync::watch::Receiver<std::sync::Arc<runtime::Names>>> + Send + 'async_trait>> = <This as runtime::Network>::names; }
fn Network_open_1<'life0, 'life1, 'life2, 'async_trait, This>(_: &'life0 This, _: &'life1 str, _: &'life2 str) where This: ?Sized + runtime::Network, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { let _: fn(&'life0 This, &'life1 str, &'life2 str, u16) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<Box<dyn runtime::Stream>>> + Send + 'async_trait>> = <This as runtime::Network>::open; }
fn Network_route_1<'life0, 'life1, 'life2, 'life3, 'async_trait, This>(_: &'life0 This, _: &'life1 str, _: &'life2 str, _: &'life3 dyn runtime::Neighbours) where This: ?Sized + runtime::Network, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait, 'life3: 'async_trait { let _: fn(&'life0 This, &'life1 str, &'life2 str, u16, &'life3 dyn runtime::Neighbours) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<runtime::Route>> + Send + 'async_trait>> = <This as runtime::Network>::route; }
fn Network_more_ports_1<This>() where This: ?Sized + runtime::Network { let _: fn(&This, &str, &str) -> runtime::MorePorts = <This as runtime::Network>::more_ports; }
fn Network_replicas_1<'life0, 'life1, 'life2, 'async_trait, This>(_: &'life0 This, _: &'life1 str, _: &'life2 str) where This: ?Sized + runtime::Network, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { let _: fn(&'life0 This, &'life1 str, &'life2 str) -> std::pin::Pin<Box<dyn Future<Output = runtime::Replicas> + Send + 'async_trait>> = <This as runtime::Network>::replicas; }
fn Network_open_udp_1<'life0, 'life1, 'life2, 'async_trait, This>(_: &'life0 This, _: &'life1 str, _: &'life2 str) where This: ?Sized + runtime::Network, This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { let _: fn(&'life0 This, &'life1 str, &'life2 str, u16) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<Box<dyn runtime::Stream>>> + Send + 'async_trait>> = <This as runtime::Network>::open_udp; }
fn Network_3() {
    struct Outside<Any>(Any);
    impl<Any> runtime::Network for Outside<Any> where Self: Send + Sync {
        fn names<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> std::pin::Pin<Box<dyn Future<Output = tokio::sync::watch::Receiver<std::sync::Arc<runtime::Names>>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn open<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: u16) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<Box<dyn runtime::Stream>>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { any_value() }
    }
}
fn Network_4() {
    struct Outside<Any>(Any);
    impl<Any> runtime::Network for Outside<Any> where Self: Send + Sync {
        fn names<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> std::pin::Pin<Box<dyn Future<Output = tokio::sync::watch::Receiver<std::sync::Arc<runtime::Names>>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { any_value() }
        fn open<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: u16) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<Box<dyn runtime::Stream>>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { any_value() }
        fn route<'life0, 'life1, 'life2, 'life3, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: u16, _: &'life3 dyn runtime::Neighbours) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<runtime::Route>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait, 'life3: 'async_trait { any_value() }
        fn more_ports(self: &Self, _: &str, _: &str) -> runtime::MorePorts { any_value() }
        fn replicas<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> std::pin::Pin<Box<dyn Future<Output = runtime::Replicas> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { any_value() }
        fn open_udp<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str, _: u16) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<Box<dyn runtime::Stream>>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { any_value() }
    }
}
fn NoLibrary_1() { match any_value::<runtime::NoLibrary>() { runtime::NoLibrary => {} } }
fn NoLibrary_2() { implements!(runtime::NoLibrary: Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn NotAComponent_1() {
    match any_value::<runtime::NotAComponent>() {
        runtime::NotAComponent::NotWebAssembly => {}
        runtime::NotAComponent::Damaged(f0) => { exactly!(f0: String); let _ = runtime::NotAComponent::Damaged(f0); }
        runtime::NotAComponent::CoreModule => {}
        runtime::NotAComponent::NoEntryPoint => {}
    }
}
fn NotAComponent_2() { implements!(runtime::NotAComponent: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn OpenError_1() {
    match any_value::<runtime::OpenError>() {
        runtime::OpenError::Engine(f0) => { exactly!(f0: String); let _ = runtime::OpenError::Engine(f0); }
        runtime::OpenError::Threads(f0) => { exactly!(f0: std::io::Error); let _ = runtime::OpenError::Threads(f0); }
    }
}
fn OpenError_2() { implements!(runtime::OpenError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn OutsideMeter_1() { match any_value::<runtime::OutsideMeter>() { runtime::OutsideMeter { .. } => {} } }
fn OutsideMeter_read_1() { let _: for<'this> fn(&'this mut runtime::OutsideMeter) -> futures::future::BoxFuture<'this, Option<runtime::OutsideReading>> = <runtime::OutsideMeter>::read; }
fn OutsideMeter_2() { implements!(runtime::OutsideMeter: Clone + Send + Sync + Unpin); }
fn OutsideReading_1() { match any_value::<runtime::OutsideReading>() { runtime::OutsideReading { machine, used, available_memory, gpus, .. } => { exactly!(machine: kernel::Resources, used: kernel::Resources, available_memory: kernel::Quantity, gpus: Vec<String>); } } }
fn OutsideReading_2() { implements!(runtime::OutsideReading: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn POD_FILES_1() { let it = const { runtime::POD_FILES }; exactly!(it: &'static str); }
fn Place_1() { match any_value::<runtime::Place>() { runtime::Place { machine, architecture, gpu_kind, gpus, devices } => { exactly!(machine: Option<String>, architecture: String, gpu_kind: Option<runtime::GpuKind>, gpus: u64, devices: Vec<String>); let _ = runtime::Place { machine, architecture, gpu_kind, gpus, devices }; } } }
fn Place_2() { implements!(runtime::Place: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Placeholder_1() { match any_value::<runtime::Placeholder>() { runtime::Placeholder { contract, resources, place } => { exactly!(contract: String, resources: kernel::Resources, place: runtime::Place); let _ = runtime::Placeholder { contract, resources, place }; } } }
fn Placeholder_2() { implements!(runtime::Placeholder: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn PodOptions_1() { let it: *mut runtime::PodOptions = any_value(); exactly!(it: *mut (rear_proto::data::PodOptions)); }
fn PodSpec_1() { match any_value::<runtime::PodSpec>() { runtime::PodSpec { id, name, pod, bundle, pull, local_images, ports, limits, within, restart, node_name, reach, oci_runtime, place } => { exactly!(id: String, name: String, pod: rear_proto::pod::Pod, bundle: Option<std::sync::Arc<rear_proto::pod::Bundle>>, pull: runtime::Pull, local_images: Vec<String>, ports: Vec<u16>, limits: runtime::Limits, within: kernel::Resources, restart: rear_proto::workload::Restart, node_name: String, reach: Vec<String>, oci_runtime: Option<String>, place: runtime::Place); let _ = runtime::PodSpec { id, name, pod, bundle, pull, local_images, ports, limits, within, restart, node_name, reach, oci_runtime, place }; } } }
fn PodSpec_digest_1() { let _: fn(&runtime::PodSpec) -> String = <runtime::PodSpec>::digest; }
fn PodSpec_has_digest_1() { let _: fn(&runtime::PodSpec, &str) -> bool = <runtime::PodSpec>::has_digest; }
fn PodSpec_disk_bytes_1() { let _: fn(&runtime::PodSpec) -> u64 = <runtime::PodSpec>::disk_bytes; }
fn PodSpec_storage_share_1() { let _: fn(&runtime::PodSpec) -> u64 = <runtime::PodSpec>::storage_share; }
fn PodSpec_hostname_1() { let _: fn(&runtime::PodSpec) -> String = <runtime::PodSpec>::hostname; }
fn PodSpec_accepts_1() { let _: fn(&runtime::PodSpec, u16) -> bool = <runtime::PodSpec>::accepts; }
fn PodSpec_grace_1() { let _: fn(&runtime::PodSpec) -> std::time::Duration = <runtime::PodSpec>::grace; }
fn PodSpec_2() { implements!(runtime::PodSpec: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn PriorityClasses_1() { match any_value::<runtime::PriorityClasses>() { runtime::PriorityClasses { guest, firm, reclaim, .. } => { exactly!(guest: Option<String>, firm: Option<String>, reclaim: Option<String>); } } }
fn PriorityClasses_2() { implements!(runtime::PriorityClasses: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn Pull_1() {
    match any_value::<runtime::Pull>() {
        runtime::Pull::Always => {}
        runtime::Pull::IfMissing => {}
    }
}
fn Pull_2() { implements!(runtime::Pull: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Reason_1() { match any_value::<runtime::Reason>() { runtime::Reason { cause, .. } => { exactly!(cause: Option<runtime::Cause>); } } }
fn Reason_new_1<Impl0>() where Impl0: Into<String> { let _: fn(runtime::Cause, Impl0) -> runtime::Reason = <runtime::Reason>::new; }
fn Reason_text_1() { let _: for<'this> fn(&'this runtime::Reason) -> &'this str = <runtime::Reason>::text; }
fn Reason_reworded_1<Impl0>() where Impl0: std::ops::FnOnce(String) -> String { let _: fn(runtime::Reason, Impl0) -> runtime::Reason = <runtime::Reason>::reworded; }
fn Reason_2() { implements!(String: From<runtime::Reason>); }
fn Reason_3<'any>(_: &runtime::Reason) { { fn has<'any, It>() where 'any:, It: ?Sized + From<&'any str> {} has::<'any, runtime::Reason>(); } }
fn Reason_4() { implements!(runtime::Reason: Clone + Eq + From<String> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display); }
fn RegistryAccess_1() { match any_value::<runtime::RegistryAccess>() { runtime::RegistryAccess { customer, submission, logins, is_incomplete, .. } => { exactly!(customer: Option<kernel::NodeId>, submission: Option<kernel::Key>, logins: Vec<Vec<u8>>, is_incomplete: bool); } } }
fn RegistryAccess_2() { implements!(runtime::RegistryAccess: Clone + Default + Send + Sync + Unpin); }
fn RelayConfig_1() { match any_value::<runtime::RelayConfig>() { runtime::RelayConfig { image, command } => { exactly!(image: String, command: String); let _ = runtime::RelayConfig { image, command }; } } }
fn RelayConfig_2() { implements!(runtime::RelayConfig: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn Replicas_1() { match any_value::<runtime::Replicas>() { runtime::Replicas { here, has_others, .. } => { exactly!(here: Vec<String>, has_others: bool); } } }
fn Replicas_2() { implements!(runtime::Replicas: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Restart_1() { let it: *mut runtime::Restart = any_value(); exactly!(it: *mut (rear_proto::workload::Restart)); }
fn Right_1() { match any_value::<runtime::Right>() { runtime::Right { group, resource, verb } => { exactly!(group: String, resource: String, verb: String); let _ = runtime::Right { group, resource, verb }; } } }
fn Right_2() { implements!(runtime::Right: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display); }
fn Room_1() { let it: *mut runtime::Room = any_value(); exactly!(it: *mut (runtime::Placeholder)); }
fn Route_1() {
    match any_value::<runtime::Route>() {
        runtime::Route::Stream(f0) => { exactly!(f0: Box<dyn runtime::Stream>); let _ = runtime::Route::Stream(f0); }
        runtime::Route::Direct(f0) => { exactly!(f0: std::net::Ipv4Addr); let _ = runtime::Route::Direct(f0); }
        _ => {}
    }
}
fn Route_2() { implements!(runtime::Route: Send + Unpin); }
fn Senders_1() { match any_value::<runtime::Senders>() { runtime::Senders { .. } => {} } }
fn Senders_new_1() { let _: fn(tokio::net::UdpSocket) -> std::io::Result<runtime::Senders> = <runtime::Senders>::new; }
const fn Senders_address_1() { std::mem::forget(<runtime::Senders>::address(any_value::<&runtime::Senders>())); }
fn Senders_address_2() { let _: fn(&runtime::Senders) -> std::net::SocketAddr = <runtime::Senders>::address; }
fn Senders_accept_1() { let _ = |a0: &mut runtime::Senders| { let it = <runtime::Senders>::accept(a0); let _: &dyn Future<Output = std::io::Result<Box<dyn runtime::Stream>>> = &it; }; }
fn Senders_accept_2() { let _ = |a0: &mut runtime::Senders| is_send(<runtime::Senders>::accept(a0)); }
fn Senders_accept_from_1() { let _ = |a0: &mut runtime::Senders| { let it = <runtime::Senders>::accept_from(a0); let _: &dyn Future<Output = std::io::Result<(std::net::SocketAddr, Box<dyn runtime::Stream>)>> = &it; }; }
fn Senders_accept_from_2() { let _ = |a0: &mut runtime::Senders| is_send(<runtime::Senders>::accept_from(a0)); }
fn Senders_2() { implements!(runtime::Senders: Send + Sync + Unpin); }
fn Spec_1() { match any_value::<runtime::Spec>() { runtime::Spec { id, component, args, env, ports, limits, restart, allow } => { exactly!(id: String, component: kernel::Digest, args: Vec<String>, env: std::collections::BTreeMap<String, String>, ports: Vec<u16>, limits: runtime::Limits, restart: rear_proto::workload::Restart, allow: runtime::Allow); let _ = runtime::Spec { id, component, args, env, ports, limits, restart, allow }; } } }
fn Spec_2() { implements!(runtime::Spec: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn StartError_1() {
    match any_value::<runtime::StartError>() {
        runtime::StartError::UnknownModule(f0) => { exactly!(f0: kernel::Digest); let _ = runtime::StartError::UnknownModule(f0); }
        runtime::StartError::AlreadyExists(f0) => { exactly!(f0: String); let _ = runtime::StartError::AlreadyExists(f0); }
        runtime::StartError::Invalid(f0) => { exactly!(f0: String); let _ = runtime::StartError::Invalid(f0); }
        runtime::StartError::ShuttingDown => {}
    }
}
fn StartError_2() { implements!(runtime::StartError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Status_1() { let it: *mut runtime::Status = any_value(); exactly!(it: *mut (rear_proto::workload::Status)); }
fn StoredImage_1() { match any_value::<runtime::StoredImage>() { runtime::StoredImage { config, layers } => { exactly!(config: std::path::PathBuf, layers: Vec<std::path::PathBuf>); let _ = runtime::StoredImage { config, layers }; } } }
fn StoredImage_2() { implements!(runtime::StoredImage: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Stream_1<This>() where This: ?Sized + runtime::Stream { { fn has<This, It>() where This: ?Sized + runtime::Stream, It: ?Sized + tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin {} has::<This, This>(); } }
fn Stream_2<This>() where This: ?Sized + runtime::Stream { let _: &dyn runtime::Stream; }
fn Stream_3<T>() where T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin { { fn has<T, It>() where T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin, It: ?Sized + runtime::Stream {} has::<T, T>(); } }
fn TRIAL_ARGS_1() { let it = const { runtime::TRIAL_ARGS }; exactly!(it: [&'static str; 3]); }
fn TrialFailure_1() { match any_value::<runtime::TrialFailure>() { runtime::TrialFailure { step, problem, .. } => { exactly!(step: runtime::TrialStep, problem: runtime::EngineProblem); } } }
fn TrialFailure_2() { implements!(runtime::TrialFailure: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn TrialStep_1() {
    match any_value::<runtime::TrialStep>() {
        runtime::TrialStep::Search => {}
        runtime::TrialStep::Connection => {}
        runtime::TrialStep::Start => {}
        runtime::TrialStep::Limits => {}
        runtime::TrialStep::File => {}
        runtime::TrialStep::Write => {}
        runtime::TrialStep::Name => {}
        runtime::TrialStep::Port => {}
        runtime::TrialStep::Measurement => {}
        runtime::TrialStep::Deadline => {}
        _ => {}
    }
}
fn TrialStep_2() { implements!(runtime::TrialStep: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn UnusableGpus_1() { match any_value::<runtime::UnusableGpus>() { runtime::UnusableGpus { description, count, obstacle } => { exactly!(description: rear_proto::gpu::Description, count: Option<u64>, obstacle: runtime::GpuObstacle); let _ = runtime::UnusableGpus { description, count, obstacle }; } } }
fn UnusableGpus_2() { implements!(runtime::UnusableGpus: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Usage_1() { match any_value::<runtime::Usage>() { runtime::Usage { cpu, memory_bytes, memory_peak_bytes } => { exactly!(cpu: std::time::Duration, memory_bytes: u64, memory_peak_bytes: u64); let _ = runtime::Usage { cpu, memory_bytes, memory_peak_bytes }; } } }
fn Usage_2() { implements!(runtime::Usage: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Verdict_1() { let it: *mut runtime::Verdict = any_value(); exactly!(it: *mut (Option<Result<runtime::Isolation, runtime::TrialFailure>>)); }
fn VolumeAccess_1() {
    match any_value::<runtime::VolumeAccess>() {
        runtime::VolumeAccess::Read => {}
        runtime::VolumeAccess::Write { limit } => { exactly!(limit: u64); let _ = runtime::VolumeAccess::Write { limit }; }
        _ => {}
    }
}
fn VolumeAccess_2() { implements!(runtime::VolumeAccess: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn VolumeLimits_1() { match any_value::<runtime::VolumeLimits>() { runtime::VolumeLimits { lacks_storage, refuses_root, .. } => { exactly!(lacks_storage: bool, refuses_root: bool); } } }
fn VolumeLimits_2() { implements!(runtime::VolumeLimits: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Wasm_1() { match any_value::<runtime::Wasm>() { runtime::Wasm { .. } => {} } }
fn Wasm_new_1() { let _: fn(runtime::Config, std::sync::Arc<runtime::Cache>, tokio::sync::mpsc::Sender<runtime::Event>) -> Result<runtime::Wasm, runtime::OpenError> = <runtime::Wasm>::new; }
fn Wasm_with_compiler_1() { let _: fn(runtime::Config, std::sync::Arc<runtime::Cache>, tokio::sync::mpsc::Sender<runtime::Event>, runtime::CompilerProcess) -> Result<runtime::Wasm, runtime::OpenError> = <runtime::Wasm>::with_compiler; }
fn Wasm_with_network_1() { let _: fn(runtime::Wasm, std::sync::Arc<dyn runtime::Network>) -> runtime::Wasm = <runtime::Wasm>::with_network; }
fn Wasm_with_library_1() { let _: fn(runtime::Wasm, std::sync::Arc<dyn runtime::Library>) -> runtime::Wasm = <runtime::Wasm>::with_library; }
fn Wasm_with_customers_1() { let _: fn(runtime::Wasm, std::sync::Arc<dyn runtime::Customers>) -> runtime::Wasm = <runtime::Wasm>::with_customers; }
fn Wasm_2() { implements!(runtime::Wasm: Send + Sync + Unpin + runtime::Driver); }
fn check_engine_1() { let _: fn() -> futures::future::BoxFuture<'static, Result<std::path::PathBuf, runtime::EngineError>> = runtime::check_engine; }
fn command_client_1() { use runtime::command_client; }
fn command_client_End_1() {
    match any_value::<runtime::command_client::End>() {
        runtime::command_client::End::Exited(f0) => { exactly!(f0: i64); let _ = runtime::command_client::End::Exited(f0); }
        runtime::command_client::End::Refused(f0) => { exactly!(f0: String); let _ = runtime::command_client::End::Refused(f0); }
        runtime::command_client::End::Lost => {}
    }
}
fn command_client_End_2() { implements!(runtime::command_client::End: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn command_client_Printed_1<'a>(_: runtime::command_client::Printed<'a>) {
    match any_value::<runtime::command_client::Printed<'a>>() {
        runtime::command_client::Printed::Output(f0) => { exactly!(f0: &'a [u8]); let _ = runtime::command_client::Printed::Output(f0); }
        runtime::command_client::Printed::Errors(f0) => { exactly!(f0: &'a [u8]); let _ = runtime::command_client::Printed::Errors(f0); }
    }
}
fn command_client_Printed_2<'a>(_: &runtime::command_client::Printed<'a>) { { fn has<'a, It>() where 'a:, It: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<'a, runtime::command_client::Printed<'a>>(); } }
fn command_client_Size_1() { match any_value::<runtime::command_client::Size>() { runtime::command_client::Size { width, height } => { exactly!(width: u16, height: u16); let _ = runtime::command_client::Size { width, height }; } } }
fn command_client_Size_2() { implements!(runtime::command_client::Size: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug); }
fn command_client_relay_1<Impl0, Impl1>() where Impl0: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin, Impl1: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin { let _ = |a0: Impl0, a1: Impl1| { let it = runtime::command_client::relay(a0, a1); let _: &dyn Future<Output = ()> = &it; }; }
fn command_client_relay_2<Impl0, Impl1>() where Impl0: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin, Impl1: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin, Impl0: Send + Sync, Impl1: Send + Sync { let _ = |a0: Impl0, a1: Impl1| is_send(runtime::command_client::relay(a0, a1)); }
fn command_client_run_1<Impl0, Impl1>() where Impl0: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin, Impl1: std::ops::FnMut(runtime::command_client::Printed<'_>) -> std::io::Result<()> { let _ = |a0: Impl0, a1: tokio::sync::mpsc::Receiver<Vec<u8>>, a2: tokio::sync::watch::Receiver<Option<runtime::command_client::Size>>, a3: Impl1| { let it = runtime::command_client::run(a0, a1, a2, a3); let _: &dyn Future<Output = std::io::Result<runtime::command_client::End>> = &it; }; }
fn command_client_run_2<Impl0, Impl1>() where Impl0: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin, Impl1: std::ops::FnMut(runtime::command_client::Printed<'_>) -> std::io::Result<()>, Impl0: Send + Sync, Impl1: Send + Sync { let _ = |a0: Impl0, a1: tokio::sync::mpsc::Receiver<Vec<u8>>, a2: tokio::sync::watch::Receiver<Option<runtime::command_client::Size>>, a3: Impl1| is_send(runtime::command_client::run(a0, a1, a2, a3)); }
fn command_client_upgrade_headers_1() { let _: fn() -> [(&'static str, String); 5] = runtime::command_client::upgrade_headers; }
fn common_hosts_1() { let _: fn(&str, &str) -> Option<String> = runtime::common_hosts; }
fn compile_component_1() { let _: fn() -> u8 = runtime::compile_component; }
fn create_image_1<'a>(_: &'a str, _: &'a [&'a str]) { let _: fn(&'a str, &'a [&'a str]) -> futures::future::BoxFuture<'a, Result<(), runtime::EngineError>> = runtime::create_image; }
fn describe_engine_1() { let _: fn() -> futures::future::BoxFuture<'static, Option<runtime::EngineFacts>> = runtime::describe_engine; }
fn find_engine_1() { let _: fn() -> Result<std::path::PathBuf, runtime::EngineError> = runtime::find_engine; }
fn find_gpus_1() { let _: fn(Vec<std::path::PathBuf>) -> futures::future::BoxFuture<'static, runtime::MachineGpus> = runtime::find_gpus; }
fn find_user_1() { let _: fn(&str) -> std::io::Result<()> = runtime::find_user; }
fn forward_names_1() { let _: fn(std::net::IpAddr) -> futures::future::BoxFuture<'static, std::io::Result<()>> = runtime::forward_names; }
fn image_ids_1() { let _: fn(Vec<String>) -> futures::future::BoxFuture<'static, Option<Vec<String>>> = runtime::image_ids; }
fn inspect_1() { let _: fn(&[u8]) -> Result<runtime::Kind, runtime::NotAComponent> = runtime::inspect; }
fn install_program_1() { let _: fn() -> std::io::Result<()> = runtime::install_program; }
fn judge_engine_1() { let _: fn(Option<&str>, &[&str]) -> Option<runtime::EngineProblem> = runtime::judge_engine; }
fn liqo_1() { use runtime::liqo; }
fn liqo_Answer_1() { let it: *mut runtime::liqo::Answer = any_value(); exactly!(it: *mut (Result<runtime::liqo::ClusterId, runtime::liqo::Obstacle>)); }
fn liqo_Bindings_1<This>() where This: ?Sized + runtime::liqo::Bindings { { fn has<This, It>() where This: ?Sized + runtime::liqo::Bindings, It: ?Sized + Send + Sync {} has::<This, This>(); } }
fn liqo_Bindings_2<This>() where This: ?Sized + runtime::liqo::Bindings { let _: &dyn runtime::liqo::Bindings; }
fn liqo_Bindings_all_1<This>() where This: ?Sized + runtime::liqo::Bindings { let _: fn(&This) -> std::collections::BTreeMap<kernel::ContractId, runtime::liqo::ClusterId> = <This as runtime::liqo::Bindings>::all; }
fn liqo_Bindings_bind_1<'life0, 'async_trait, This>(_: &'life0 This) where This: ?Sized + runtime::liqo::Bindings, This: 'async_trait, 'life0: 'async_trait { let _: fn(&'life0 This, kernel::ContractId, runtime::liqo::ClusterId) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<runtime::liqo::ClusterId>> + Send + 'async_trait>> = <This as runtime::liqo::Bindings>::bind; }
fn liqo_Bindings_forget_1<This>() where This: ?Sized + runtime::liqo::Bindings { let _: fn(&This, Vec<kernel::ContractId>) = <This as runtime::liqo::Bindings>::forget; }
fn liqo_Bindings_3() {
    struct Outside<Any>(Any);
    impl<Any> runtime::liqo::Bindings for Outside<Any> where Self: Send + Sync {
        fn all(self: &Self) -> std::collections::BTreeMap<kernel::ContractId, runtime::liqo::ClusterId> { any_value() }
        fn bind<'life0, 'async_trait>(self: &'life0 Self, _: kernel::ContractId, _: runtime::liqo::ClusterId) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<runtime::liqo::ClusterId>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { any_value() }
        fn forget(self: &Self, _: Vec<kernel::ContractId>) -> () { any_value() }
    }
}
fn liqo_ClusterId_1() { match any_value::<runtime::liqo::ClusterId>() { runtime::liqo::ClusterId { .. } => {} } }
fn liqo_ClusterId_as_str_1() { let _: for<'this> fn(&'this runtime::liqo::ClusterId) -> &'this str = <runtime::liqo::ClusterId>::as_str; }
fn liqo_ClusterId_ask_1() { let _: fn(&runtime::liqo::ClusterId) -> rear_proto::Extensions = <runtime::liqo::ClusterId>::ask; }
fn liqo_ClusterId_asking_1() { let _: fn(&rear_proto::Extensions) -> Option<runtime::liqo::ClusterId> = <runtime::liqo::ClusterId>::asking; }
fn liqo_ClusterId_answer_1() { let _: fn(&runtime::liqo::Answer, &mut rear_proto::Extensions) = <runtime::liqo::ClusterId>::answer; }
fn liqo_ClusterId_answered_1() { let _: fn(&rear_proto::Extensions) -> runtime::liqo::Answer = <runtime::liqo::ClusterId>::answered; }
fn liqo_ClusterId_2() { implements!(runtime::liqo::ClusterId: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::convert::TryFrom<String, Error = String> + std::fmt::Debug + std::fmt::Display); }
fn liqo_Condition_1<'a>(_: runtime::liqo::Condition<'a>) { match any_value::<runtime::liqo::Condition<'a>>() { runtime::liqo::Condition { is_accepted, reason, message } => { exactly!(is_accepted: bool, reason: &'a str, message: &'a str); let _ = runtime::liqo::Condition { is_accepted, reason, message }; } } }
fn liqo_Condition_2<'a>(_: &runtime::liqo::Condition<'a>) { { fn has<'a, It>() where 'a:, It: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<'a, runtime::liqo::Condition<'a>>(); } }
fn liqo_Kind_1() {
    match any_value::<runtime::liqo::Kind>() {
        runtime::liqo::Kind::ResourceSlice => {}
        runtime::liqo::Kind::Tenant => {}
        runtime::liqo::Kind::ForeignCluster => {}
        runtime::liqo::Kind::Quota => {}
        runtime::liqo::Kind::ShadowPod => {}
    }
}
fn liqo_Kind_all_1() { let _: fn(runtime::liqo::Kind, &kube::Client) -> kube::Api<kube::core::DynamicObject> = <runtime::liqo::Kind>::all; }
fn liqo_Kind_beside_1() { let _: fn(runtime::liqo::Kind, &kube::Client, &kube::core::DynamicObject) -> kube::Api<kube::core::DynamicObject> = <runtime::liqo::Kind>::beside; }
fn liqo_Kind_watch_1() { let _: fn(runtime::liqo::Kind, &kube::Client, &str, &std::sync::Arc<tokio::sync::Notify>) -> _ = <runtime::liqo::Kind>::watch; }
fn liqo_Kind_2() { implements!(runtime::liqo::Kind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn liqo_Observed_1() { match any_value::<runtime::liqo::Observed>() { runtime::liqo::Observed { .. } => {} } }
fn liqo_Observed_2() { implements!(runtime::liqo::Observed: Send + Sync + Unpin); }
fn liqo_Obstacle_1() {
    match any_value::<runtime::liqo::Obstacle>() {
        runtime::liqo::Obstacle::Off => {}
        runtime::liqo::Obstacle::NotPeered => {}
        runtime::liqo::Obstacle::Relay => {}
        runtime::liqo::Obstacle::OtherCluster => {}
        runtime::liqo::Obstacle::Unusable => {}
    }
}
fn liqo_Obstacle_2() { implements!(runtime::liqo::Obstacle: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn liqo_Provider_1() { match any_value::<runtime::liqo::Provider>() { runtime::liqo::Provider { .. } => {} } }
fn liqo_Provider_new_1() { let _: fn(&runtime::Kubernetes, String, std::path::PathBuf) -> runtime::liqo::Provider = <runtime::liqo::Provider>::new; }
fn liqo_Provider_with_bindings_1() { let _: fn(&runtime::Kubernetes, String, Box<dyn runtime::liqo::Bindings>) -> runtime::liqo::Provider = <runtime::liqo::Provider>::with_bindings; }
fn liqo_Provider_agree_1<'a>(_: &'a runtime::liqo::Provider, _: &'a runtime::liqo::ClusterId) { let _: fn(&'a runtime::liqo::Provider, kernel::ContractId, &'a runtime::liqo::ClusterId) -> futures::future::BoxFuture<'a, runtime::liqo::Answer> = <runtime::liqo::Provider>::agree; }
fn liqo_Provider_changed_1() { let _ = |a0: &runtime::liqo::Provider| { let it = <runtime::liqo::Provider>::changed(a0); let _: &dyn Future<Output = ()> = &it; }; }
fn liqo_Provider_changed_2() { let _ = |a0: &runtime::liqo::Provider| is_send(<runtime::liqo::Provider>::changed(a0)); }
fn liqo_Provider_observe_1() { let _: for<'this> fn(&'this runtime::liqo::Provider) -> futures::future::BoxFuture<'this, runtime::liqo::Observed> = <runtime::liqo::Provider>::observe; }
fn liqo_Provider_reconcile_1() { let _: for<'this> fn(&'this runtime::liqo::Provider, kernel::Time, runtime::liqo::Observed, Vec<runtime::liqo::Sale>) -> futures::future::BoxFuture<'this, Result<(), runtime::ClusterError>> = <runtime::liqo::Provider>::reconcile; }
fn liqo_Provider_2() { implements!(runtime::liqo::Provider: Send + Sync + Unpin); }
fn liqo_Sale_1() { match any_value::<runtime::liqo::Sale>() { runtime::liqo::Sale { contract, placeholder, resources, machine, architecture, runs_workloads } => { exactly!(contract: kernel::ContractId, placeholder: String, resources: kernel::Resources, machine: String, architecture: String, runs_workloads: bool); let _ = runtime::liqo::Sale { contract, placeholder, resources, machine, architecture, runs_workloads }; } } }
fn liqo_Sale_2() { implements!(runtime::liqo::Sale: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn liqo_Slice_1<'a>(_: runtime::liqo::Slice<'a>) { match any_value::<runtime::liqo::Slice<'a>>() { runtime::liqo::Slice(f0) => { exactly!(f0: &'a kube::core::DynamicObject); let _ = runtime::liqo::Slice(f0); } } }
fn liqo_Slice_condition_1<'a>(_: runtime::liqo::Slice<'a>) { let _: fn(runtime::liqo::Slice<'a>, &str) -> Option<runtime::liqo::Condition<'a>> = <runtime::liqo::Slice<'a>>::condition; }
fn liqo_Slice_2<'a>(_: &runtime::liqo::Slice<'a>) { { fn has<'a, It>() where 'a:, It: ?Sized + Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {} has::<'a, runtime::liqo::Slice<'a>>(); } }
fn liqo_Survey_1() { match any_value::<runtime::liqo::Survey>() { runtime::liqo::Survey { cluster, other_slices, has_soft_quotas } => { exactly!(cluster: Option<runtime::liqo::ClusterId>, other_slices: Vec<String>, has_soft_quotas: bool); let _ = runtime::liqo::Survey { cluster, other_slices, has_soft_quotas }; } } }
fn liqo_Survey_read_1<'a>(_: &'a runtime::ClusterAccess, _: &'a str) { let _: fn(&'a runtime::ClusterAccess, &'a str, bool) -> futures::future::BoxFuture<'a, Result<runtime::liqo::Survey, String>> = <runtime::liqo::Survey>::read; }
fn liqo_Survey_2() { implements!(runtime::liqo::Survey: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn liqo_TAINT_1() { let it = const { runtime::liqo::TAINT }; exactly!(it: &'static str); }
fn liqo_VIRTUAL_NODE_1() { let it = const { runtime::liqo::VIRTUAL_NODE }; exactly!(it: &'static str); }
fn liqo_new_slice_1() { let _: fn(&kernel::ContractId, &kernel::Resources, &runtime::liqo::ClusterId, &runtime::liqo::ClusterId, &str) -> kube::core::DynamicObject = runtime::liqo::new_slice; }
fn liqo_own_cluster_1<'a>(_: &'a kube::Client, _: &'a str) { let _: fn(&'a kube::Client, &'a str) -> futures::future::BoxFuture<'a, Result<Option<runtime::liqo::ClusterId>, kube::Error>> = runtime::liqo::own_cluster; }
fn liqo_refused_container_1() { let _: fn(&k8s_openapi::api::core::v1::PodSpec) -> Option<&k8s_openapi::api::core::v1::Container> = runtime::liqo::refused_container; }
fn liqo_slice_name_1() { let _: fn(&kernel::ContractId) -> String = runtime::liqo::slice_name; }
fn liqo_tenant_namespace_1<'a>(_: &'a kube::Client, _: &'a runtime::liqo::ClusterId) { let _: fn(&'a kube::Client, &'a runtime::liqo::ClusterId) -> futures::future::BoxFuture<'a, Result<Option<String>, kube::Error>> = runtime::liqo::tenant_namespace; }
fn native_hosts_1() { let _: fn(&str) -> &'static [&'static str] = runtime::native_hosts; }
fn open_engine_1() { let _: fn(&std::path::Path) -> Result<(), runtime::EngineProblem> = runtime::open_engine; }
fn receive_files_1<Impl0>() where Impl0: std::io::Read { let _: fn(Impl0, &std::path::Path) -> std::io::Result<()> = runtime::receive_files; }
fn registry_of_1() { let _: fn(&str) -> &str = runtime::registry_of; }
fn remove_containers_1() { let _: fn(&str) -> futures::future::BoxFuture<'_, Result<(), runtime::EngineError>> = runtime::remove_containers; }
fn remove_image_1<'a>(_: &'a str) { let _: fn(&'a str) -> futures::future::BoxFuture<'a, Result<(), runtime::EngineError>> = runtime::remove_image; }
fn requested_1() { let _: fn(&k8s_openapi::api::core::v1::PodSpec) -> kernel::Resources = runtime::requested; }
fn serve_images_1() { let _: fn(std::net::SocketAddr) -> futures::future::BoxFuture<'static, std::io::Result<()>> = runtime::serve_images; }
fn serve_network_test_1() { let _: fn(std::net::SocketAddr) -> futures::future::BoxFuture<'static, std::io::Result<()>> = runtime::serve_network_test; }
fn serve_pod_files_1() { let _: fn(&[std::ffi::OsString]) -> std::io::Result<()> = runtime::serve_pod_files; }
fn serve_relay_1() { let _: fn() -> futures::future::BoxFuture<'static, std::io::Result<()>> = runtime::serve_relay; }
fn serve_sockets_1() { let _: fn(&std::path::Path) -> std::io::Result<()> = runtime::serve_sockets; }
fn serve_trial_1() { let _: fn() -> std::io::Result<()> = runtime::serve_trial; }
const fn start_remedy_1() { std::mem::forget(runtime::start_remedy(any_value::<bool>())); }
fn start_remedy_2() { let _: fn(bool) -> &'static str = runtime::start_remedy; }
fn try_engine_1() { let _: fn(Vec<String>, Option<String>) -> futures::future::BoxFuture<'static, Result<runtime::Isolation, runtime::TrialFailure>> = runtime::try_engine; }
