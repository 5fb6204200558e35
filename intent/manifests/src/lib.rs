//! Manifests: turns the objects of Kubernetes, as people write and publish them, into an [`Intent`] of Tombolo.
//!
//! All objects of one application become one intent: each pod template is a workload, Services are the names under
//! which workloads reach each other, and the contents of ConfigMaps and Secrets travel in bundles. Objects and fields
//! that only a cluster needs are left out with a [`Note`]. If an application would not work without a field, the
//! conversion fails, and names all such fields at once.
//!
//! This crate reads no files and has no clock: texts and random bytes are its input.
//!
//! | files | subject |
//! |---|---|
//! | `tree.rs`, `decode.rs`, `objects.rs`, `kinds.rs` | from texts to objects |
//! | `workloads.rs`, `batch.rs`, `jobs.rs` | controllers, and the tasks of Jobs |
//! | `pod.rs`, `scope.rs`, `containers.rs`, `probes.rs`, `security.rs`, `variables.rs` | one pod |
//! | `resources.rs`, `gpus.rs`, `placement.rs` | what it needs, and where it runs |
//! | `volumes.rs`, `claims.rs`, `files.rs`, `values.rs` | volumes, ConfigMaps and Secrets |
//! | `services.rs`, `ports.rs`, `reach.rs` | the network |
//! | `report.rs` | notes and errors |

mod batch;
mod claims;
mod containers;
mod decode;
mod files;
mod gpus;
mod jobs;
mod kinds;
mod objects;
mod placement;
mod pod;
mod ports;
mod probes;
mod reach;
mod report;
mod resources;
mod scope;
mod security;
mod services;
mod tree;
mod values;
mod variables;
mod volumes;
mod workloads;

use std::{fmt, rc::Rc};

use intent::yaml::Value;
use intent::{
    Component, Condition, DEFAULT_NAMESPACE, Image, Intent, InvalidIntent, MAX_WORKLOADS, Schedule, Workload,
};
use kernel::{Digest, Resources};

use crate::{
    claims::Claims,
    objects::Object,
    placement::Conditions,
    ports::Ports,
    report::{At, Report},
    resources::Shares,
    scope::Scope,
    values::{Contents, Values},
    workloads::{Instance, Template},
};

pub use crate::gpus::{gpu_family, gpu_label_filters, gpu_resource, is_gpu_label, is_gpu_resource};
pub use crate::placement::chooses_place;
pub use crate::reach::REACH;
pub use crate::report::{InvalidManifests, Note};

/// The parts of a conversion that other formats share with manifests.
pub mod shared {
    pub use crate::{
        decode::nearest,
        reach::is_entry as is_reach_entry,
        report::Report,
        resources::with_volumes,
        security::{GivenCapabilities, capabilities},
        values::Contents,
    };
}

/// The most bytes of all texts: a few times those of the largest published applications.
const MAX_TEXT: usize = 4 << 20;

/// An application, converted from its manifests.
#[derive(Clone, PartialEq, Eq)]
pub struct Application {
    pub intent: Intent,
    /// The name of its first object that runs.
    pub own_name: String,
    /// Encoded bundles with the contents of ConfigMaps and Secrets; pods name theirs by digest.
    pub bundles: Vec<Vec<u8>>,
    /// Objects and fields that are left out or changed.
    pub notes: Vec<Note>,
}

impl fmt::Debug for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Bundles contain secrets.
        let Self { intent, own_name: _, bundles, notes } = self;
        f.debug_struct("Application")
            .field("intent", intent)
            .field("bundles", &bundles.len())
            .field("notes", notes)
            .finish()
    }
}

/// Returns whether a text holds objects of Kubernetes, rather than intents of Tombolo.
pub fn is_kubernetes(text: &str) -> bool {
    // The text may be invalid; its first version shows which errors would help.
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let version = lines.filter_map(|line| line.split_once("apiVersion")).find_map(|(_, rest)| {
        let value = rest.trim_start_matches(['"', '\'']).trim_start().strip_prefix(':')?;
        Some(value.trim_start().trim_start_matches(['"', '\'']).to_owned())
    });
    version.is_some_and(|version| !version.starts_with("tombolo/"))
}

/// Converts all objects of one application to an intent.
///
/// Each source is a name for messages and a text. `random` returns secret random bytes for each bundle.
///
/// # Errors
/// Everything that cannot run, with the reason and a remedy.
pub fn convert(
    name: &str,
    sources: &[(String, String)],
    random: impl FnMut() -> [u8; 32],
) -> Result<Application, InvalidManifests> {
    let report = Rc::new(Report::default());
    let objects = objects::read(sources, &report);
    convert_objects(name, &objects, &report, random)
}

/// Converts objects of a cluster, without their text.
///
/// # Errors
/// Everything that cannot run, with the reason and a remedy.
pub fn convert_values(
    name: &str,
    values: Vec<serde_json::Value>,
    random: impl FnMut() -> [u8; 32],
) -> Result<Application, InvalidManifests> {
    let report = Rc::new(Report::default());
    let objects = objects::read_values(values, &report);
    convert_objects(name, &objects, &report, random)
}

fn convert_objects(
    name: &str,
    objects: &[Object],
    report: &Rc<Report>,
    mut random: impl FnMut() -> [u8; 32],
) -> Result<Application, InvalidManifests> {
    let whole = At::object(report, "", "application", name, Value::Null.into());
    let namespace = workloads::main_namespace(objects);
    let mut templates: Vec<_> = objects.iter().filter_map(|object| workloads::read(object, &namespace)).collect();
    jobs::choose_tasks(&mut templates);
    if templates.is_empty() && !report.has_errors() {
        report.refuse_suspended();
    }
    if templates.is_empty() && !report.has_errors() {
        whole.refuse("there is nothing to run: add a Deployment, StatefulSet, Job or Pod with replicas");
    }
    let count: usize = templates.iter().map(|template| template.instances.len()).sum();
    if count > MAX_WORKLOADS {
        whole.refuse(format!("{count} workloads exceed the limit of {MAX_WORKLOADS}: submit them in several groups"));
        return Err(report.errors());
    }
    let values = Values::read(objects, &namespace);
    let claims = Claims::read(objects, &namespace);
    volumes::check_shared(&templates);
    let mut ports: Vec<_> = templates.iter().map(|template| Ports::read(&template.spec, &template.at)).collect();
    let found = services::read(objects, &namespace, &templates, &mut ports);
    templates.iter().zip(&mut ports).for_each(|(template, ports)| ports.limit(&template.object));
    let services = services::entries(&found, &namespace, &templates, &ports);

    let mut conditions = Conditions::default();
    let mut workloads = Vec::new();
    let mut owners = Vec::new();
    let mut bundles = Vec::new();
    let mut schedules = Vec::new();
    let mut schedule_owners = Vec::new();
    for (template, ports) in templates.iter().zip(&ports) {
        let service_links = services::variables(&found, template, &namespace);
        let shares = Shares::read(&template.spec, &template.at);
        let dispensable = volumes::dispensable(template);
        let need = conditions.add(template, &shares);
        let reach = reach::read(template, !shares.total.gpu.is_zero());
        let mut contents = Contents::default();
        let mut components = Vec::new();
        for instance in &template.instances {
            let values = &values;
            let claims = &claims;
            let shares = &shares;
            let service_links = &service_links;
            let dispensable = &dispensable;
            let contents = &mut contents;
            let mut scope =
                Scope { template, instance, ports, values, claims, shares, service_links, dispensable, contents };
            let pod = pod::convert(&mut scope);
            let resources = resources::larger(resources::with_volumes(shares.total, &pod), &need);
            let made = component(template, instance, Image::Pod(Box::new(pod)), resources, ports, &reach);
            components.push(Component { burstable: shares.burstable.clone(), ..made });
        }
        if let Some(bundle) = contents.encode(&mut random) {
            let digest = Digest::of(&bundle);
            bundles.push(bundle);
            for component in &mut components {
                if let Image::Pod(pod) = &mut component.workload.image {
                    pod.bundle = Some(digest);
                }
            }
        }
        match &template.schedule {
            Some(schedule) => {
                schedules.push(Schedule { workloads: components, ..schedule.clone() });
                schedule_owners.push(template.object.clone());
            }
            None => {
                owners.extend(components.iter().map(|_| template.object.clone()));
                workloads.extend(components);
            }
        }
    }
    for (component, owner) in workloads.iter_mut().zip(&owners) {
        ports::settle_udp(&mut component.workload.ports, conditions.needs_udp, owner);
    }
    for (schedule, owner) in schedules.iter_mut().zip(&schedule_owners) {
        for component in &mut schedule.workloads {
            ports::settle_udp(&mut component.workload.ports, conditions.needs_udp, owner);
        }
    }
    conditions.finish_gpus();
    values.report_missing();
    let (service_owners, services): (Vec<_>, Vec<_>) = services.into_iter().unzip();
    let intent = Intent {
        place: conditions.place,
        ceiling: conditions.ceiling,
        gpu_ceiling: conditions.gpu_ceiling,
        priority: conditions.priority.unwrap_or_default(),
        away: conditions.away,
        services,
        namespace: (namespace != DEFAULT_NAMESPACE).then_some(namespace),
        schedules,
        uses: conditions.uses,
        user: None,
        ..Intent::new(name, workloads)
    };
    // Only a complete intent can be checked.
    if !report.has_errors()
        && let Err(InvalidIntent { path, why }) = intent.check()
    {
        let owner = item(&path, "spec.workloads[", &owners)
            .or_else(|| item(&path, "services[", &service_owners))
            .or_else(|| item(&path, "schedules[", &schedule_owners));
        owner.unwrap_or(&whole).refuse(why);
    }
    if report.has_errors() {
        return Err(report.errors());
    }
    let own_name = templates.first().map_or_else(|| name.to_owned(), |template| template.name.clone());
    Ok(Application { intent, own_name, bundles, notes: report.notes() })
}

fn component(
    template: &Template,
    instance: &Instance,
    image: Image,
    resources: Resources,
    ports: &Ports,
    reach: &[String],
) -> Component {
    let ports = ports.named();
    let workload = Workload {
        // Its ports would otherwise make it a server.
        kind: (template.is_job && !ports.is_empty()).then_some(intent::Kind::Job),
        ports,
        restart: template.restart,
        retries: template.retries,
        wall: template.wall,
        reach: reach.to_vec(),
        ..Workload::new(&instance.name, image, resources)
    };
    let after = instance.after.iter().map(|name| (name.clone(), Condition::Ready)).collect();
    Component { tasks: template.tasks.clone(), after, ..Component::new(workload, instance.replicas) }
}

/// Returns the item whose index follows `prefix` in a path.
fn item<'a>(path: &str, prefix: &str, items: &'a [At]) -> Option<&'a At> {
    let (index, _) = path.strip_prefix(prefix)?.split_once(']')?;
    items.get(index.parse::<usize>().ok()?)
}
