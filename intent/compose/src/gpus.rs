//! Turns the various ways to ask for GPUs into a number and a vendor.

use std::collections::{BTreeMap, BTreeSet};

use intent::Constraints;
use rear_proto::{
    gpu::{GpuFilter, VISIBLE_DEVICES, Vendor},
    selector::WordTest,
};

use crate::{field::Field, keys, tree::Value, variables::Filled};

const VENDORS: [Vendor; 3] = [Vendor::Nvidia, Vendor::Amd, Vendor::Intel];
/// The OCI runtimes that add GPUs, each with the variable that selects them.
const RUNTIMES: [(Vendor, &str); 2] = [(Vendor::Nvidia, VISIBLE_DEVICES), (Vendor::Amd, "AMD_VISIBLE_DEVICES")];
/// A file that asks for all GPUs leaves their number to the machine, as one without `cpus` does for cores.
const ONE_GPU: &str = "the service runs as on a machine with one GPU: for more, use 'gpus' with a 'count'";

#[derive(Clone, Copy, Default)]
pub(crate) struct Request {
    pub(crate) count: u64,
    vendor: Option<Vendor>,
}

/// A device file or CDI name that belongs to a GPU.
struct Device<'a> {
    vendor: Option<Vendor>,
    /// Set if it names a single card. One card has several kinds of device, such as `card0` and `renderD128`.
    kind: Option<&'a str>,
}

pub(crate) fn read(name: &str, service: &Field<'_>, environment: &BTreeMap<String, Filled>) -> Request {
    // Files often ask for the same GPUs in several ways, so these don't add up.
    let devices = devices(name, service);
    let implied = || {
        let requests = of_devices(&devices).into_iter().chain(of_runtime(service, environment));
        requests.reduce(|one, other| Request { count: one.count.max(other.count), vendor: other.vendor })
    };
    let request = reserved(service).or_else(implied);
    // Other runtimes may be sandboxes.
    let is_ordinary = matches!(service.word("runtime"), None | Some("runc" | "crun")) || runtime(service).is_some();
    if let Some(field) = service.get("runtime").filter(|_| !is_ordinary) {
        keys::refuse(name, &field, "the provider chooses the container runtime");
    }
    if request.is_none() && environment.get(VISIBLE_DEVICES).is_some_and(|variable| !selects_none(&variable.text)) {
        service.note(format!("{VISIBLE_DEVICES} alone doesn't request a GPU: add 'gpus: all'"));
    }
    request.unwrap_or_default()
}

/// Restricts an application to the vendor that its services ask for, unless the user has chosen one.
pub(crate) fn restrict(top: &Field<'_>, requests: impl Iterator<Item = Request>, place: &mut Constraints) {
    let vendors = Vec::from_iter(requests.filter_map(|request| request.vendor).collect::<BTreeSet<_>>());
    let test = match vendors[..] {
        [] => return,
        // An offer need not name its vendor.
        [Vendor::Nvidia] => WordTest::NotIn([Vendor::Amd, Vendor::Intel].map(|vendor| vendor.name().to_owned()).into()),
        [vendor] => WordTest::Is(vendor.name().to_owned()),
        [_, _, ..] => {
            return top
                .refuse("the services need GPUs from different vendors: submit the services as separate workloads");
        }
    };
    if !place.gpu.0.iter().any(|filter| matches!(filter, GpuFilter::Vendor(_))) {
        place.gpu.0.push(GpuFilter::Vendor(test));
    }
}

/// Reads `gpus` and the reservations under `deploy`.
fn reserved(service: &Field<'_>) -> Option<Request> {
    let listed =
        |key| service.at(&["deploy", "resources", "reservations", key]).map_or(Vec::new(), |field| field.items());
    let vendor = |entry: &Field<'_>| match entry.word("driver")? {
        "cdi" => device(entry.list("device_ids").first()?.text()?)?.vendor,
        driver => VENDORS.into_iter().find(|vendor| vendor.name() == driver),
    };
    let mut entries = listed("devices");
    entries.retain(|entry| {
        let is_known = |name: &String| matches!(&**name, "gpu" | "compute" | "utility" | "video" | "graphics");
        let is_gpu = entry.texts("capabilities").iter().any(is_known) || vendor(entry).is_some();
        if !is_gpu {
            entry.refuse("GPUs are the only supported devices: add the capability 'gpu', or remove this device");
        }
        is_gpu
    });
    match service.get("gpus") {
        Some(all) if matches!(all.item.value, Value::Text(_)) => entries.push(all),
        Some(_) | None => entries.extend(service.list("gpus")),
    }
    for entry in entries.iter().filter(|entry| entry.is_map()) {
        entry.check_keys("capabilities count device_ids driver options");
        if let Some(options) = entry.get("options").filter(keys::has_effect) {
            options.refuse("the provider sets up its GPUs: remove this key");
        }
        if entry.word("driver").is_some() && vendor(entry).is_none() {
            entry.refuse("GPUs of this vendor can't be selected: use the driver nvidia, amd or intel");
        }
    }
    if entries.is_empty() {
        // Swarm's form.
        let generic = listed("generic_resources").into_iter().filter_map(|field| field.get("discrete_resource_spec"));
        let gpus = generic.filter(|field| field.word("kind").is_some_and(|kind| kind.to_lowercase().contains("gpu")));
        entries.extend(gpus.filter_map(|field| field.get("value")));
    }
    let count = entries.iter().filter_map(count).map(u64::from).sum();
    (!entries.is_empty()).then(|| Request { count, vendor: entries.iter().find_map(vendor) })
}

fn count(entry: &Field<'_>) -> Option<u32> {
    let ids = entry.list("device_ids").len();
    let count = if entry.is_map() { entry.get("count") } else { Some(entry.clone()) };
    match count.filter(|count| !matches!(count.item.text(), Some("all" | "-1"))) {
        Some(count) => count.number(),
        None if ids > 0 => u32::try_from(ids).ok(),
        None => {
            entry.note(ONE_GPU);
            Some(1)
        }
    }
}

/// Returns the GPUs under `devices` by name, and refuses all other devices.
fn devices<'a>(name: &str, service: &Field<'a>) -> BTreeMap<&'a str, Device<'a>> {
    let read = |entry: &Field<'a>| {
        let source = if entry.is_map() { entry.required("source")?.text()? } else { entry.text()? };
        // CDI names can contain colons.
        let source = source.split(':').next().filter(|path| path.starts_with('/')).unwrap_or(source);
        let device = device(source);
        if device.is_none() {
            keys::refuse(name, entry, "GPUs are the only devices that containers can use");
        }
        Some((source, device?))
    };
    let Some(field) = service.get("devices").filter(keys::has_effect) else { return BTreeMap::new() };
    field.note("these devices are treated as a request for GPUs, which may be numbered differently at the provider");
    field.items().iter().filter_map(read).collect()
}

fn device(source: &str) -> Option<Device<'_>> {
    if let Some((kind, id)) = source.split_once('=') {
        let vendor = VENDORS.into_iter().find(|vendor| kind.strip_suffix(".com/gpu") == Some(vendor.name()))?;
        return Some(Device { vendor: Some(vendor), kind: (id != "all").then_some(kind) });
    }
    let stem = source.strip_prefix("/dev/")?.trim_end_matches(|c: char| c.is_ascii_digit() || c == '/');
    let vendor = match stem.split('/').next()? {
        "kfd" => Some(Vendor::Amd),
        "dri" | "dxg" => None,
        first if first.starts_with("nvidia") => Some(Vendor::Nvidia),
        _ => return None,
    };
    Some(Device { vendor, kind: matches!(stem, "nvidia" | "dri/card" | "dri/renderD").then_some(stem) })
}

fn of_devices(devices: &BTreeMap<&str, Device<'_>>) -> Option<Request> {
    let mut cards = BTreeMap::new();
    devices.values().filter_map(|device| device.kind).for_each(|kind| *cards.entry(kind).or_insert(0) += 1);
    let vendor = devices.values().find_map(|device| device.vendor);
    (!devices.is_empty()).then(|| Request { count: cards.into_values().max().unwrap_or(1), vendor })
}

fn runtime(service: &Field<'_>) -> Option<(Vendor, &'static str)> {
    // Variants have names such as `nvidia-cdi`.
    let name = service.word("runtime")?.split('-').next()?;
    RUNTIMES.into_iter().find(|(vendor, _)| vendor.name() == name)
}

fn of_runtime(service: &Field<'_>, environment: &BTreeMap<String, Filled>) -> Option<Request> {
    let (vendor, variable) = runtime(service)?;
    // CUDA images set the variable themselves.
    let selected = environment.get(variable).map_or("all", |value| value.text.trim());
    if selected == "all" {
        service.get("runtime")?.note(ONE_GPU);
    }
    let count = selected.split_terminator(',').count() as u64;
    (!selects_none(selected)).then_some(Request { count, vendor: Some(vendor) })
}

fn selects_none(devices: &str) -> bool {
    matches!(devices, "" | "none" | "void")
}
