//! GPUs in ResourceSlices, and the ResourceClaims that have allocated them.
//!
//! Pods get them only through a DeviceClass with an `extendedResourceName`, for which the scheduler writes the claims. API
//! servers without that feature drop the field. So pods, placeholders and quotas are the same as with a device plugin.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kernel::Quantity;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use rear_proto::gpu::{Description, Share};
use serde_json::Value;

use super::{GpuObstacle, GpuPool, UnusableGpus, is_gpu, vendor};
use crate::Machine;

/// The vendors' drivers for GPUs.
const DRIVERS: [&str; 3] = ["gpu.nvidia.com", "gpu.amd.com", "gpu.intel.com"];
/// The values of the attribute `type` for a whole card.
const CARDS: [&str; 2] = ["gpu", "amdgpu"];

/// The GPUs that drivers for dynamic allocation report.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Devices {
    /// For each resource, the class that the scheduler uses.
    classes: BTreeMap<String, Class>,
    of_machines: BTreeMap<String, Vec<Device>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Class {
    name: String,
    /// `None` if this program can't evaluate its selectors.
    selection: Option<Selection>,
}

/// The devices of a driver, or only those of one type.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Selection {
    driver: &'static str,
    kind: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Device {
    driver: &'static str,
    /// Its attribute `type`.
    kind: Option<String>,
    description: Description,
    is_healthy: bool,
    /// The counters that it shares with other partitions of its card.
    counter_sets: BTreeSet<String>,
    /// The uids of the pods whose claims have it; an empty one for a claim without a pod.
    users: Vec<String>,
}

impl Devices {
    /// Reads the DeviceClasses, ResourceSlices and ResourceClaims of a cluster.
    pub(super) fn read([classes, slices, claims]: &[Vec<Arc<DynamicObject>>; 3]) -> Self {
        let mut users: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for status in claims.iter().map(|claim| &claim.data["status"]) {
            let pods: Vec<_> = items(&status["reservedFor"]).map(|user| text(&user["uid"]).to_owned()).collect();
            let pods = if pods.is_empty() { vec![String::new()] } else { pods };
            // Monitors get access to devices that others use.
            for result in
                items(&status["allocation"]["devices"]["results"]).filter(|result| result["adminAccess"] != true)
            {
                let id = (text(&result["driver"]), text(&result["pool"]), text(&result["device"]));
                users.entry(id).or_default().extend(pods.iter().cloned());
            }
        }
        let slices = || slices.iter().map(|slice| &slice.data["spec"]);
        let mut newest = BTreeMap::new();
        for slice in slices() {
            let known = newest.entry((text(&slice["driver"]), text(&slice["pool"]["name"]))).or_insert(None);
            *known = slice["pool"]["generation"].as_i64().max(*known);
        }
        let mut of_machines: BTreeMap<String, Vec<Device>> = BTreeMap::new();
        for slice in slices() {
            let Some(driver) = DRIVERS.into_iter().find(|driver| slice["driver"] == *driver) else { continue };
            let (pool, Some(machine)) = (text(&slice["pool"]["name"]), slice["nodeName"].as_str()) else { continue };
            if newest.get(&(driver, pool)) == Some(&slice["pool"]["generation"].as_i64()) {
                let users = |device: &Value| users.get(&(driver, pool, text(&device["name"]))).cloned();
                let devices = items(&slice["devices"])
                    .map(|device| Device::read(driver, device, users(device).unwrap_or_default()));
                of_machines.entry(machine.to_owned()).or_default().extend(devices);
            }
        }
        // Of several classes for a resource, the scheduler takes the newest one, and then the first name.
        let mut classes: Vec<_> = classes.iter().collect();
        classes.sort_by_key(|class| (class.creation_timestamp(), std::cmp::Reverse(class.name_any())));
        let classes = classes.into_iter().filter_map(|class| {
            let spec = &class.data["spec"];
            let resource = spec["extendedResourceName"].as_str().filter(|name| is_gpu(name))?;
            Some((resource.to_owned(), Class { name: class.name_any(), selection: Selection::read(spec) }))
        });
        Self { classes: classes.collect(), of_machines }
    }

    /// Adds its devices to a machine. Claims of the pods with the uids in `sold` take none: their contracts count them.
    pub(crate) fn add_to(&self, machine: &mut Machine, sold: &BTreeSet<&str>) {
        let Some(devices) = self.of_machines.get(&machine.name) else { return };
        for driver in DRIVERS {
            let own: Vec<_> = devices.iter().filter(|device| device.driver == driver).collect();
            // The scheduler prefers a device plugin, which has the same cards.
            if own.is_empty() || machine.gpus.iter().any(|pool| pool.description.vendor == vendor(driver)) {
                continue;
            }
            machine.unusable_gpus.retain(|found| found.description.vendor != vendor(driver));
            match self.pool(driver, &own, sold) {
                Ok(pool) => machine.gpus.push(pool),
                Err(obstacle) => {
                    let mut counts: Vec<(&Description, u64)> = Vec::new();
                    let has_cards = own.iter().any(|device| device.is_card());
                    for device in own.iter().filter(|device| device.is_card() || !has_cards) {
                        match counts.iter_mut().find(|(known, _)| **known == device.description) {
                            Some((_, count)) => *count += 1,
                            None => counts.push((&device.description, 1)),
                        }
                    }
                    machine.unusable_gpus.extend(counts.into_iter().map(|(description, count)| UnusableGpus {
                        description: description.clone(),
                        count: Some(count),
                        obstacle: obstacle.clone(),
                    }));
                }
            }
        }
    }

    /// Returns the GPUs that pods can request, of a driver's devices in one machine.
    fn pool(&self, driver: &str, devices: &[&Device], sold: &BTreeSet<&str>) -> Result<GpuPool, GpuObstacle> {
        let mut obstacle = GpuObstacle::NoResource { driver: driver.to_owned() };
        for (resource, Class { name, selection }) in &self.classes {
            let Some(selection) = selection else {
                if vendor(resource) == vendor(driver) {
                    obstacle = GpuObstacle::UnknownSelector { class: name.clone() };
                }
                continue;
            };
            let selected: Vec<_> = devices.iter().filter(|device| selection.has(device)).collect();
            let Some(first) = selected.first() else { continue };
            let is_usable = first.is_card() || first.description.share == Share::Mig;
            let overlap = selected.iter().map(|device| device.counter_sets.len()).sum::<usize>()
                > selected.iter().flat_map(|device| &device.counter_sets).collect::<BTreeSet<_>>().len();
            let is_other = |device: &&&Device| device.kind != first.kind || device.description != first.description;
            if !is_usable || overlap || selected.iter().any(is_other) {
                obstacle = GpuObstacle::SeveralKinds { class: name.clone() };
                continue;
            }
            let is_taken = |device: &Device| device.users.iter().any(|user| !sold.contains(user.as_str()));
            let is_blocked = |device: &Device| {
                is_taken(device)
                    || devices
                        .iter()
                        .any(|other| is_taken(other) && !other.counter_sets.is_disjoint(&device.counter_sets))
            };
            let healthy = || selected.iter().filter(|device| device.is_healthy);
            return Ok(GpuPool {
                resource: resource.clone(),
                description: first.description.clone(),
                all: healthy().count() as u64,
                free: healthy().filter(|device| !is_blocked(device)).count() as u64,
                unhealthy: (selected.len() - healthy().count()) as u64,
            });
        }
        Err(obstacle)
    }
}

impl Selection {
    /// Understands the selectors in the vendors' charts: a driver, and a type of devices.
    fn read(class: &Value) -> Option<Self> {
        let expressions = items(&class["selectors"]).map(|selector| text(&selector["cel"]["expression"]));
        let all = expressions.collect::<Vec<_>>().join("&&").replace('"', "'").replace(char::is_whitespace, "");
        let mut terms: BTreeSet<_> = all.split("&&").collect();
        let driver = DRIVERS.into_iter().find(|driver| terms.remove(format!("device.driver=='{driver}'").as_str()))?;
        let kind = match terms.pop_first() {
            Some(term) => {
                Some(term.strip_prefix(&format!("device.attributes['{driver}'].type=='"))?.strip_suffix('\'')?)
            }
            None => None,
        };
        // A configuration may share the devices, or pass them to virtual machines.
        let is_plain = terms.is_empty()
            && !kind.is_some_and(|kind| kind.contains('\''))
            && items(&class["config"]).next().is_none();
        is_plain.then(|| Self { driver, kind: kind.map(str::to_owned) })
    }

    fn has(&self, device: &Device) -> bool {
        device.driver == self.driver && (self.kind.is_none() || self.kind == device.kind)
    }
}

impl Device {
    fn read(driver: &'static str, device: &Value, users: Vec<String>) -> Self {
        // A name without a domain has that of its driver.
        let field =
            |list: &str, name: &str| device[list].get(name).or_else(|| device[list].get(format!("{driver}/{name}")));
        let attribute = |name: &str| {
            let value = field("attributes", name)?;
            value["string"].as_str().or_else(|| value["version"].as_str()).filter(|text| !text.is_empty())
        };
        let kind = attribute("type");
        let profile = attribute("profile").filter(|_| kind == Some("mig"));
        let of_intel =
            || Some(format!("Intel {} {}", attribute("family")?.trim_start_matches("Intel "), attribute("model")?));
        let card = attribute("productName").map(str::to_owned).or_else(of_intel);
        let memory =
            field("capacity", "memory").and_then(|capacity| capacity["value"].as_str()?.parse::<Quantity>().ok());
        let description = Description {
            model: card.map(|card| profile.map_or_else(|| card.clone(), |profile| format!("{card} MIG {profile}"))),
            memory: memory.filter(|memory| !memory.is_zero()),
            vendor: vendor(driver),
            driver: attribute("driverVersion").and_then(|version| version.parse().ok()),
            compute: attribute("cudaComputeCapability").and_then(|version| version.parse().ok()),
            share: match profile {
                _ if device["allowMultipleAllocations"] == true => Share::TimeSliced,
                Some(_) => Share::Mig,
                None => Share::Whole,
            },
        };
        let is_tainted =
            items(&device["taints"]).any(|item| item["effect"] == "NoSchedule" || item["effect"] == "NoExecute");
        Self {
            driver,
            kind: kind.map(str::to_owned),
            description,
            is_healthy: !is_tainted && attribute("health") != Some("Unhealthy"),
            counter_sets: items(&device["consumesCounters"])
                .map(|counter| text(&counter["counterSet"]).to_owned())
                .collect(),
            users,
        }
    }

    fn is_card(&self) -> bool {
        self.kind.as_deref().is_none_or(|kind| CARDS.contains(&kind))
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
