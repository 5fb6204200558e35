//! Gives workloads their accounts at offered services when they start.
//!
//! Components get variables; containers also get files, in the layout of the Service Binding Specification for Kubernetes.

use std::sync::Arc;

use driver::{backend::Start, pod::PodSpec};
use kernel::Digest;
use rear_proto::{
    account::NamedAccount,
    pod::{Bundle, File, Mount, Value, Variable, Volume, VolumeSource},
};

/// The folder with the files of the services, and the variable that names it.
const FOLDER: (&str, &str) = ("SERVICE_BINDING_ROOT", "/bindings");
/// The name of the volume with these files.
const VOLUME: &str = "service-bindings";

/// Adds accounts to a workload that is about to start. Its own variables take precedence.
pub(crate) fn bind(start: &mut Start, accounts: &[NamedAccount]) {
    match start {
        Start::Component { spec, .. } => {
            for (name, value) in accounts.iter().flat_map(NamedAccount::variables) {
                spec.env.entry(name).or_insert(value);
            }
        }
        Start::Pod(spec) => add_accounts(spec, accounts),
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use driver::{
        pod::{Place, Pull},
        spec::Limits,
    };
    use kernel::{Key, Resources};
    use rear_proto::{
        account::Account,
        pod::{Container, Pod},
        workload::Restart,
    };

    use super::*;

    fn pod(bundle: Option<Arc<Bundle>>) -> PodSpec {
        let own = Variable { name: "URI".to_owned(), value: Value::Text("db://$(DB_TOKEN)@$(DB_HOST)".to_owned()) };
        let container = Container { name: "web".to_owned(), env: vec![own], ..Container::default() };
        PodSpec {
            id: "a/web".to_owned(),
            name: "web".to_owned(),
            pod: Pod::single(container),
            bundle,
            is_foreign: true,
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
            options: driver::data::PodOptions::default(),
        }
    }

    fn account(id: u8) -> NamedAccount {
        let account = Account {
            id: Key([id; 16]),
            service: "postgres".to_owned(),
            ports: vec![("sql".to_owned(), 5432)],
            values: [("TOKEN".to_owned(), "s3cret".to_owned())].into(),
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
