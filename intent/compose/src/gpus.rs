//! Turns the various ways to ask for GPUs into cards and a vendor.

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
const ALL_GPUS: &str =
    "the service gets all GPUs of the largest suitable machine: for fewer, use 'gpus' with a 'count'";
/// More than any machine has.
const MAX_GPUS: u32 = 1024;
/// The first card is `/dev/dri/renderD128`.
const FIRST_RENDER_NODE: u32 = 128;

#[derive(Clone, Default)]
pub(crate) struct Request {
    /// The cards that Docker would give the service. Services that have a card in common share it.
    pub(crate) cards: BTreeSet<Card>,
    /// Whether it asks for all cards of its machine. `cards` then only has the first.
    pub(crate) is_all: bool,
    vendor: Option<Vendor>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Card {
    Number(u32),
    /// A UUID, or a slice of a card.
    Named(String),
}

impl Request {
    fn first(count: u32) -> Self {
        Self { cards: (0..count.min(MAX_GPUS)).map(Card::Number).collect(), ..Self::default() }
    }

    fn all(field: &Field<'_>) -> Self {
        field.note(ALL_GPUS);
        Self { is_all: true, ..Self::first(1) }
    }

    fn of_ids<'a>(ids: impl IntoIterator<Item = &'a str>, field: &Field<'_>) -> Self {
        // A CDI name ends with the id.
        let ids: Vec<_> = ids.into_iter().map(|id| id.rsplit('=').next().unwrap_or(id).trim()).collect();
        if ids.contains(&"all") {
            return Self::all(field);
        }
        let card = |id: &str| id.parse().map_or_else(|_| Card::Named(id.to_owned()), Card::Number);
        Self { cards: ids.into_iter().map(card).collect(), ..Self::default() }
    }

    pub(crate) fn count(&self) -> u64 {
        self.cards.len() as u64
    }

    /// Returns whether two services would use the same card.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let have_cards = !self.cards.is_empty() && !other.cards.is_empty();
        have_cards && (self.is_all || other.is_all || !self.cards.is_disjoint(&other.cards))
    }
}

/// A device file or CDI name that belongs to a GPU.
struct Device<'a> {
    vendor: Option<Vendor>,
    /// The kind of device and the id, if it names a single card. One card has several kinds, such as `card0` and `renderD128`.
    card: Option<(&'a str, &'a str)>,
}

pub(crate) fn read(name: &str, service: &Field<'_>, environment: &BTreeMap<String, Filled>) -> Request {
    // Files often ask for the same GPUs in several ways, so these don't add up.
    let devices = devices(name, service);
    let implied = || {
        let requests = of_devices(service, &devices).into_iter().chain(of_runtime(service, environment));
        requests.reduce(|one, other| {
            let vendor = other.vendor;
            Request { vendor, ..std::cmp::max_by_key(one, other, |request| (request.count(), request.is_all)) }
        })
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
pub(crate) fn restrict<'a>(top: &Field<'_>, requests: impl Iterator<Item = &'a Request>, place: &mut Constraints) {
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
    let mut request = Request { vendor: entries.iter().find_map(vendor), ..Request::default() };
    for Request { cards, is_all, .. } in entries.iter().filter_map(of_entry) {
        request.cards.extend(cards);
        request.is_all |= is_all;
    }
    (!entries.is_empty()).then_some(request)
}

fn of_entry(entry: &Field<'_>) -> Option<Request> {
    let ids = entry.texts("device_ids");
    let count = if entry.is_map() { entry.get("count") } else { Some(entry.clone()) };
    match count.filter(|count| !matches!(count.item.text(), Some("all" | "-1"))) {
        Some(count) => count.number().map(Request::first),
        None if ids.is_empty() => Some(Request::all(entry)),
        None => Some(Request::of_ids(ids.iter().map(String::as_str), entry)),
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
        return Some(Device { vendor: Some(vendor), card: (id != "all").then_some((kind, id)) });
    }
    let stem = source.strip_prefix("/dev/")?.trim_end_matches(|c: char| c.is_ascii_digit() || c == '/');
    let vendor = match stem.split('/').next()? {
        "kfd" => Some(Vendor::Amd),
        "dri" | "dxg" => None,
        first if first.starts_with("nvidia") => Some(Vendor::Nvidia),
        _ => return None,
    };
    let id = &source["/dev/".len() + stem.len()..];
    Some(Device { vendor, card: matches!(stem, "nvidia" | "dri/card" | "dri/renderD").then_some((stem, id)) })
}

fn of_devices(service: &Field<'_>, devices: &BTreeMap<&str, Device<'_>>) -> Option<Request> {
    let field = service.get("devices").filter(|_| !devices.is_empty())?;
    let mut ids = BTreeMap::<_, Vec<_>>::new();
    for (kind, id) in devices.values().filter_map(|device| device.card) {
        let id = id.parse::<u32>().map_or_else(|_| id.to_owned(), |number| (number % FIRST_RENDER_NODE).to_string());
        ids.entry(kind).or_default().push(id);
    }
    let request = match ids.into_values().max_by_key(Vec::len) {
        Some(ids) => Request::of_ids(ids.iter().map(String::as_str), &field),
        None if devices.keys().any(|name| name.ends_with("=all")) => Request::all(&field),
        None => Request::first(1),
    };
    Some(Request { vendor: devices.values().find_map(|device| device.vendor), ..request })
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
    let field = service.get("runtime").filter(|_| !selects_none(selected))?;
    Some(Request { vendor: Some(vendor), ..Request::of_ids(selected.split_terminator(','), &field) })
}

fn selects_none(devices: &str) -> bool {
    matches!(devices, "" | "none" | "void")
}
