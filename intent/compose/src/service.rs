//! One service, with all its keys read.

use std::collections::BTreeMap;

use intent::{Condition, DataRules, MAX_REPLICAS};

use rear_proto::{pod::Container, workload::Restart};

use crate::{
    container, environment,
    field::Field,
    gpus, keys,
    mounts::{self, Mounted},
    ports::{self, Published},
    resources, secrets, settings,
    variables::Filled,
};

pub(crate) struct Service<'a> {
    /// Its name as written.
    pub(crate) name: &'a str,
    pub(crate) field: Field<'a>,
    /// Its container, without variables, mounts and limits.
    pub(crate) container: Container,
    pub(crate) environment: BTreeMap<String, Filled>,
    pub(crate) mounts: Vec<Mounted<'a>>,
    pub(crate) ports: Vec<Published<'a>>,
    pub(crate) resources: resources::Demand,
    pub(crate) gpus: gpus::Request,
    pub(crate) replicas: u16,
    pub(crate) restart: Restart,
    /// The most restarts after failures.
    pub(crate) retries: Option<u32>,
    pub(crate) reach: Vec<String>,
    pub(crate) data: DataRules,
    /// The services that start before it.
    pub(crate) needs: Vec<Need<'a>>,
}

/// A service that starts before another one.
pub(crate) struct Need<'a> {
    pub(crate) field: Field<'a>,
    pub(crate) service: usize,
    /// `None` if its start is enough.
    pub(crate) condition: Option<Condition>,
}

impl<'a> Service<'a> {
    pub(crate) fn read(name: &'a str, field: Field<'a>, top: &Field<'a>) -> Self {
        field.check_variables();
        keys::check(name, &field);
        let mut environment = environment::read(&field, top);
        let gpus = gpus::read(name, &field, &environment);
        let container = container::read(name, &field);
        let mut mounts = mounts::read(name, &field, top, &mut environment);
        mounts.extend(secrets::read(&field, top));
        let (restart, retries) = restart(&field);
        Self {
            name,
            container,
            environment,
            mounts,
            ports: ports::read(&field, top),
            resources: resources::read(&field, gpus.count()),
            gpus,
            replicas: replicas(&field),
            restart,
            retries,
            reach: settings::reach(&field, top),
            data: settings::data(&field, top),
            needs: Vec::new(),
            field,
        }
    }

    /// Returns the service whose network, or whose shared memory, this one uses.
    pub(crate) fn host(&self, key: &str) -> Option<&'a str> {
        self.field.word(key)?.strip_prefix("service:")
    }
}

fn replicas(service: &Field<'_>) -> u16 {
    let field = service.at(&["deploy", "replicas"]).or_else(|| service.get("scale"));
    let wanted = format!("a number from 0 to {MAX_REPLICAS}");
    let count =
        field.and_then(|field| field.parse(&wanted, |text| text.parse().ok().filter(|count| *count <= MAX_REPLICAS)));
    count.unwrap_or(1)
}

/// Reads `restart` and `deploy.restart_policy`, which wins where they disagree.
fn restart(service: &Field<'_>) -> (Restart, Option<u32>) {
    let policy = service.at(&["deploy", "restart_policy"]);
    policy.as_ref().inspect(|policy| policy.check_keys("condition delay max_attempts window"));
    let of_policy = |key| policy.as_ref()?.get(key);
    let short = service.get("restart").and_then(|field| condition(&field));
    let (short, retries) = short.unwrap_or((Restart::OnInterruption, None));
    let long = of_policy("condition").and_then(|field| condition(&field));
    let restart = long.map(|(restart, _)| restart).filter(|long| *long != Restart::OnInterruption).unwrap_or(short);
    let retries = of_policy("max_attempts").and_then(|field| field.number()).or(retries);
    // For Docker, zero means no limit.
    (restart, retries.filter(|count| *count > 0 && restart == Restart::OnFailure))
}

fn condition(field: &Field<'_>) -> Option<(Restart, Option<u32>)> {
    field.parse("always, unless-stopped, on-failure or \"no\"", |text| match text {
        "always" | "unless-stopped" | "any" => Some((Restart::Always, None)),
        "on-failure" => Some((Restart::OnFailure, None)),
        "" => Some((Restart::OnInterruption, None)),
        "no" | "none" | "false" => Some((Restart::Never, None)),
        _ => Some((Restart::OnFailure, Some(text.strip_prefix("on-failure:")?.parse().ok()?))),
    })
}
