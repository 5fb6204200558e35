//! Values: the contents of ConfigMaps and Secrets, and those that a pod takes along in its bundle.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use rear_proto::pod::{Bundle, File, Mount, Value};

use crate::{decode::decode, kinds::Kind, objects::Object, report::At};

/// The contents of an object, by key.
pub(crate) type Data = BTreeMap<String, Vec<u8>>;

/// The contents of all ConfigMaps and Secrets, by kind, namespace and name.
#[derive(Debug, Default)]
pub(crate) struct Values {
    known: BTreeMap<(Kind, String, String), Data>,
    missing: RefCell<BTreeMap<(Kind, String), Missing>>,
}

/// An object that workloads need, and that the manifests don't contain.
#[derive(Debug, Default)]
struct Missing {
    users: Vec<At>,
    keys: BTreeSet<String>,
}

impl Values {
    /// Reads all ConfigMaps and Secrets.
    pub(crate) fn read(objects: &[Object], namespace: &str) -> Self {
        let mut values = Self::default();
        for Object { kind, name, namespace: own, at, .. } in objects {
            let data = match kind {
                Kind::ConfigMap => decode::<ConfigMap>(at.node(), at).map(|map| {
                    let ConfigMap { binary_data, data, immutable: _, metadata: _ } = map;
                    join(binary_data.map(|data| data.into_iter().map(|(key, bytes)| (key, bytes.0)).collect()), data)
                }),
                Kind::Secret => decode::<Secret>(at.node(), at).map(|secret| {
                    // The type only restricts the keys.
                    let Secret { data, string_data, type_: _, immutable: _, metadata: _ } = secret;
                    join(data.map(|data| data.into_iter().map(|(key, bytes)| (key, bytes.0)).collect()), string_data)
                }),
                Kind::Pod
                | Kind::Deployment
                | Kind::ReplicaSet
                | Kind::ReplicationController
                | Kind::StatefulSet
                | Kind::DaemonSet
                | Kind::Job
                | Kind::CronJob
                | Kind::Service
                | Kind::Claim => None,
            };
            if let Some(data) = data {
                let own = own.as_deref().unwrap_or(namespace);
                values.known.insert((*kind, own.to_owned(), name.clone()), data);
            }
        }
        values
    }

    /// Returns the contents of an object.
    pub(crate) fn get(&self, kind: Kind, namespace: &str, name: &str) -> Option<&Data> {
        self.known.get(&(kind, namespace.to_owned(), name.to_owned()))
    }

    /// Returns the first namespace that has an object of this name.
    pub(crate) fn namespace_of(&self, kind: Kind, name: &str) -> Option<&str> {
        let mut keys = self.known.keys();
        keys.find(|(known, _, other)| (*known, other.as_str()) == (kind, name))
            .map(|(_, namespace, _)| namespace.as_str())
    }

    /// Remembers that a field needs a missing object, with this key if it is known.
    pub(crate) fn miss(&self, kind: Kind, name: &str, key: Option<&str>, at: &At) {
        let mut missing = self.missing.borrow_mut();
        let Missing { users, keys } = missing.entry((kind, name.to_owned())).or_default();
        keys.extend(key.map(str::to_owned));
        users.push(at.clone());
    }

    /// Reports each missing object once, with all its keys.
    pub(crate) fn report_missing(&self) {
        for ((kind, name), Missing { users, keys }) in &*self.missing.borrow() {
            let (kind, option) =
                if *kind == Kind::Secret { ("Secret", "secret generic") } else { ("ConfigMap", "configmap") };
            let keys: String = keys.iter().map(|key| format!(" --from-literal={key}=VALUE")).collect();
            let keys = if keys.is_empty() { " --from-file=FILE" } else { &keys };
            for at in users {
                at.miss(format!(
                    "there is no {kind} '{name}' in these manifests: add a file that defines it, such as the output \
                     of 'kubectl create {option} {name}{keys} --dry-run=client -o yaml'"
                ));
            }
        }
    }
}

fn join(bytes: Option<Data>, texts: Option<BTreeMap<String, String>>) -> Data {
    let mut data = bytes.unwrap_or_default();
    data.extend(texts.into_iter().flatten().map(|(key, text)| (key, text.into_bytes())));
    data
}

/// The values of one bundle.
#[derive(Debug, Default)]
pub struct Contents {
    values: Vec<Vec<u8>>,
    numbers: BTreeMap<Vec<u8>, u32>,
    times: BTreeMap<(u32, String), u64>,
}

impl Contents {
    /// Adds a value, if it isn't there, and returns a reference to it.
    pub fn add(&mut self, value: &[u8]) -> Value {
        Value::Bundled(self.number(value))
    }

    /// Adds a value, if it isn't there, and returns its number.
    pub(crate) fn number(&mut self, value: &[u8]) -> u32 {
        if let Some(number) = self.numbers.get(value) {
            return *number;
        }
        // A bundle of 2³² values would exceed the size limit of manifests.
        let number = u32::try_from(self.values.len()).unwrap_or(u32::MAX);
        self.values.push(value.to_vec());
        self.numbers.insert(value.to_vec(), number);
        number
    }

    /// Records when a mounted file was last modified, in nanoseconds since 1970.
    pub fn add_time(&mut self, mount: &Mount, file: &File, time: u64) {
        if let Value::Bundled(number) = file.content {
            self.times.insert((number, mount.path_of(file)), time);
        }
    }

    /// Returns the bundle, encoded; `None` if the pod needs none.
    pub fn encode(self, random: impl FnOnce() -> [u8; 32]) -> Option<Vec<u8>> {
        if self.values.is_empty() {
            return None;
        }
        let mut bundle = Bundle::new(random(), self.values);
        bundle.times = self.times;
        Some(bundle.encode())
    }
}
