//! Gives workloads their accounts at offered services when they start, and opens the services that this node has sold.
//!
//! Components get variables; containers also get files, in the layout of the Service Binding Specification for Kubernetes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use kernel::Digest;
use rear_proto::{
    account::NamedAccount,
    pod::{Bundle, File, Mount, PodAnswer, PodCall, PodReport, PodRequest, Value, Variable, Volume, VolumeSource},
};
use runtime::{
    BackendError, CallError, ConnectError, ContainerFiles, DataOptions, DataReport, Deletion, Driver, Halted, LogChunk,
    PodOptions, PodSpec, Spec, StartError, Stream, Usage, VolumeAccess,
};
use tokio::sync::watch;
use vfabric::messages::Instance;

use super::{Accounts, SoldServices};

/// The folder with the files of the services, and the variable that names it.
const FOLDER: (&str, &str) = ("SERVICE_BINDING_ROOT", "/bindings");
/// The name of the volume with these files.
const VOLUME: &str = "service-bindings";

/// A driver whose workloads get accounts.
pub struct AccountDriver {
    pub workloads: Arc<dyn Driver>,
    pub accounts: Arc<Accounts>,
    pub sold: Arc<SoldServices>,
}

impl AccountDriver {
    /// Returns the accounts for a workload that is about to start.
    ///
    /// # Errors
    /// If the contract is for a service, and not for workloads. `ShuttingDown` if an account is missing: the intent has just
    /// lost the service, and starts the workload again once it has another one.
    async fn accounts(&self, id: &str) -> Result<Vec<NamedAccount>, StartError> {
        let Some(instance) = Instance::parse(id) else { return Ok(Vec::new()) };
        if self.sold.is_service(instance.allocation).await {
            return Err(StartError::Invalid("the contract is for a service, so it cannot run workloads".to_owned()));
        }
        self.accounts.of_instance(instance).await.map_err(|_| StartError::ShuttingDown)
    }
}

/// Adds variables and files with the accounts to a pod. The values travel like those of Secrets.
fn add_accounts(spec: &mut PodSpec, accounts: &[NamedAccount]) {
    if accounts.is_empty() {
        return;
    }
    let mut values: Vec<_> = spec.bundle.iter().flat_map(|bundle| &bundle.values).map(|value| value.to_vec()).collect();
    let mut bundled = |value: String| {
        values.push(value.into_bytes());
        Value::Bundled(u32::try_from(values.len() - 1).unwrap_or(u32::MAX))
    };
    let variables = accounts.iter().flat_map(NamedAccount::variables);
    let mut variables: Vec<_> = variables.map(|(name, value)| Variable { name, value: bundled(value) }).collect();
    variables.push(Variable { name: FOLDER.0.to_owned(), value: Value::Text(FOLDER.1.to_owned()) });
    let files = accounts.iter().flat_map(NamedAccount::files);
    let files = files.map(|(path, value)| File { path, content: bundled(value), mode: 0o444 }).collect();
    let pod = &mut spec.pod;
    for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
        // The variables of the user come later: they win, and can refer to these.
        container.env.splice(0..0, variables.iter().cloned());
        container.mounts.push(Mount {
            volume: VOLUME.to_owned(),
            path: FOLDER.1.to_owned(),
            sub_path: None,
            read_only: true,
        });
    }
    pod.volumes.push(Volume { name: VOLUME.to_owned(), source: VolumeSource::Files { files } });
    // A pod that runs on while its node restarts is replaced if its accounts have changed meanwhile.
    let ids = accounts.iter().flat_map(|named| named.account.id.0);
    pod.bundle = Some(Digest::of(&pod.bundle.iter().flat_map(|digest| digest.0).chain(ids).collect::<Vec<_>>()));
    spec.bundle = Some(Arc::new(Bundle::new([0; 32], values)));
}

#[async_trait]
#[deny(clippy::missing_trait_methods, reason = "a default method would not call the inner driver")]
impl Driver for AccountDriver {
    fn name(&self) -> &'static str {
        self.workloads.name()
    }

    async fn start(&self, spec: Spec) -> Result<(), StartError> {
        self.start_mounted(spec, BTreeMap::new()).await
    }

    async fn start_mounted(&self, mut spec: Spec, mounts: BTreeMap<String, String>) -> Result<(), StartError> {
        for (name, value) in self.accounts(&spec.id).await?.iter().flat_map(NamedAccount::variables) {
            spec.env.entry(name).or_insert(value);
        }
        self.workloads.start_mounted(spec, mounts).await
    }

    async fn start_pod(&self, pod: PodSpec) -> Result<(), StartError> {
        self.start_pod_with(pod, PodOptions::default()).await
    }

    async fn start_pod_with(&self, mut pod: PodSpec, options: PodOptions) -> Result<(), StartError> {
        if !options.only_reconnects {
            let accounts = self.accounts(&pod.id).await?;
            add_accounts(&mut pod, &accounts);
        }
        self.workloads.start_pod_with(pod, options).await
    }

    async fn adjust(&self, id: &str, options: DataOptions) {
        self.workloads.adjust(id, options).await;
    }

    fn restore_priority(&self, id: &str) {
        self.workloads.restore_priority(id);
    }

    fn data(&self, id: &str) -> Option<DataReport> {
        self.workloads.data(id)
    }

    async fn halt(&self, id: &str, grace: Duration, files: ContainerFiles) -> Result<Halted, BackendError> {
        self.workloads.halt(id, grace, files).await
    }

    async fn delete_data(&self, id: &str, reason: Deletion) -> Result<(), BackendError> {
        self.workloads.delete_data(id, reason).await
    }

    async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        let mut ids = self.workloads.with_data().await?;
        ids.extend(self.sold.with_data().map(|instance| instance.to_string()));
        Ok(ids)
    }

    async fn volumes(&self, id: &str, access: VolumeAccess) -> Result<Box<dyn Stream>, CallError> {
        self.workloads.volumes(id, access).await
    }

    async fn remove_leftovers(&self, is_gone: &(dyn for<'a> Fn(&'a str) -> bool + Send + Sync)) {
        self.sold.remove_leftovers(is_gone);
        self.workloads.remove_leftovers(is_gone).await;
    }

    async fn stop(&self, id: &str, grace: Duration) {
        self.workloads.stop(id, grace).await;
    }

    async fn stop_and_keep(&self, id: &str, grace: Duration) -> Option<u64> {
        self.workloads.stop_and_keep(id, grace).await
    }

    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        match self.sold.connect(id, port).await {
            Some(connected) => connected,
            None => self.workloads.connect(id, port).await,
        }
    }

    async fn forward(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        match self.sold.connect(id, port).await {
            Some(connected) => connected,
            None => self.workloads.forward(id, port).await,
        }
    }

    async fn connect_udp(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        self.workloads.connect_udp(id, port).await
    }

    async fn logs(&self, id: &str, from: u64) -> LogChunk {
        self.workloads.logs(id, from).await
    }

    fn follow(&self, id: &str) -> Option<watch::Receiver<u64>> {
        self.workloads.follow(id)
    }

    fn containers(&self, id: &str) -> Option<watch::Receiver<PodReport>> {
        self.workloads.containers(id)
    }

    async fn call(&self, id: &str, call: PodCall) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        self.workloads.call(id, call).await
    }

    async fn request(&self, id: &str, request: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        self.workloads.request(id, request).await
    }

    async fn refresh(&self, id: &str, volumes: Vec<Volume>, bundle: Option<Bundle>) -> Result<(), CallError> {
        self.workloads.refresh(id, volumes, bundle).await
    }

    async fn sweep(&self, keep: &BTreeSet<String>) {
        self.workloads.sweep(keep).await;
    }

    fn running(&self) -> Vec<String> {
        self.workloads.running()
    }

    fn usage(&self, id: &str) -> Option<Usage> {
        self.workloads.usage(id)
    }

    async fn shutdown(&self) {
        self.workloads.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use kernel::{Key, Resources};
    use rear_proto::{
        account::Account,
        pod::{Container, Pod},
        workload::Restart,
    };
    use runtime::{Limits, Place, Pull};

    use super::*;

    fn pod(bundle: Option<Arc<Bundle>>) -> PodSpec {
        let own = Variable { name: "URI".to_owned(), value: Value::Text("db://$(DB_TOKEN)@$(DB_HOST)".to_owned()) };
        let container = Container { name: "web".to_owned(), env: vec![own], ..Container::default() };
        PodSpec {
            id: "a/web".to_owned(),
            name: "web".to_owned(),
            pod: Pod::single(container),
            bundle,
            pull: Pull::Always,
            local_images: Vec::new(),
            ports: Vec::new(),
            limits: Limits { memory_bytes: 1, cpu_millis: 1, storage_bytes: 1, wall: None },
            within: Resources::default(),
            restart: Restart::Always,
            node_name: "node".to_owned(),
            reach: Vec::new(),
            oci_runtime: None,
            place: Place::default(),
        }
    }

    fn account(id: u8) -> NamedAccount {
        let account = Account {
            id: Key([id; 16]),
            service: "postgres".to_owned(),
            ports: vec![("sql".to_owned(), 5432)],
            values: [("TOKEN".to_owned(), "s3cret".to_owned())].into(),
            extensions: Default::default(),
        };
        NamedAccount { name: "db".to_owned(), account }
    }

    #[test]
    fn pods_get_accounts_like_secrets_and_before_their_own_variables() {
        let mut spec = pod(Some(Arc::new(Bundle::new([1; 32], [b"own".to_vec()]))));
        add_accounts(&mut spec, &[account(1)]);
        let bundle = spec.bundle.clone().unwrap();
        assert_eq!(bundle.get(0).unwrap(), b"own");
        let value = |value: &Value| match value {
            Value::Bundled(number) => String::from_utf8(bundle.get(*number).unwrap().to_vec()).unwrap(),
            other => format!("{other:?}"),
        };
        let container = &spec.pod.containers[0];
        let names: Vec<_> = container.env.iter().map(|variable| &*variable.name).collect();
        assert_eq!(names, ["DB_HOST", "DB_PORT", "DB_TOKEN", "SERVICE_BINDING_ROOT", "URI"]);
        assert_eq!(value(&container.env[2].value), "s3cret");
        let VolumeSource::Files { files } = &spec.pod.volumes[0].source else { unreachable!() };
        let files: Vec<_> = files.iter().map(|file| format!("{}: {}", file.path, value(&file.content))).collect();
        assert_eq!(files, ["db/host: db", "db/port: 5432", "db/token: s3cret", "db/type: postgres"]);
        assert!(!format!("{spec:?}").contains("s3cret"));
    }

    #[test]
    fn a_pod_changes_only_with_its_accounts() {
        let digest = |accounts: &[NamedAccount]| {
            let mut spec = pod(None);
            add_accounts(&mut spec, accounts);
            spec.digest()
        };
        assert_eq!(digest(&[]), pod(None).digest());
        assert_eq!(digest(&[account(1)]), digest(&[account(1)]));
        assert_ne!(digest(&[account(1)]), digest(&[account(2)]));
    }
}
