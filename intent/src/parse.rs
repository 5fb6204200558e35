//! Parses the YAML form of an intent. Errors are one sentence with the position.
//!
//! This module opens no files: it returns the paths of components to its caller, who uploads them and passes the result
//! to [`Parsed::resolve`]. It checks the syntax only; `check.rs` validates the values.

mod ports;
mod reader;
mod tasks;

use std::{collections::BTreeMap, fmt, str::FromStr};

use kernel::{Digest, Quantity, Resources};
use rear_proto::{
    library::Reference,
    pod::{Mount, Pod, Volume, VolumeSource},
    price::{Currency, Money, Period, Rate},
    workload::Restart,
};

pub use self::tasks::JobFiles;
use self::{
    ports::{Ports, read_ports},
    reader::{MapReader, ValueReader},
    tasks::read_tasks,
};
use crate::{
    Component, Condition, Constraints, DEFAULT_TERM, DataRules, GpuFilters, Image, Intent, MAX_REPLICAS, UsedService,
    Workload,
    yaml::{self, Limits, Node, SyntaxError},
};

/// Largest accepted text, in bytes.
pub const MAX_TEXT: usize = 64 << 10;
/// Maximum number of documents in one text: one for each workload of the largest intent.
pub const MAX_DOCUMENTS: usize = 64;
/// An intent nests values six deep. No text within the size limit has as many values without aliases.
const LIMITS: Limits = Limits { depth: 32, nodes: 64 << 10, documents: MAX_DOCUMENTS, bytes: 4 * MAX_TEXT };
/// The only supported version and kind.
const API_VERSION: &str = "tombolo/v1";
const KIND: &str = "Intent";

/// A parse error: one sentence with its position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    /// Path in the document (`spec.workloads[0].resources.cpu`); empty for the whole document.
    pub path: String,
    /// Line and column, from 1.
    pub at: Option<(u64, u64)>,
    /// Reason.
    pub why: String,
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.at, self.path.as_str()) {
            (Some((line, column)), "") => write!(f, "line {line}, column {column}: {}", self.why),
            (Some((line, column)), path) => write!(f, "{path} (line {line}, column {column}): {}", self.why),
            (None, "") => f.write_str(&self.why),
            (None, path) => write!(f, "{path}: {}", self.why),
        }
    }
}

impl std::error::Error for ParseError {}

impl ParseError {
    fn whole(why: impl Into<String>) -> Self {
        Self { path: String::new(), at: None, why: why.into() }
    }
}

/// A parsed intent whose components are still file paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parsed {
    /// The intent; workloads in `files` have a placeholder as their component.
    intent: Intent,
    /// Paths of components, by index of the workload.
    files: BTreeMap<usize, String>,
    job_files: JobFiles,
}

/// Placeholder for a component that isn't uploaded yet; never leaves this module.
const UNRESOLVED: Image = Image::Wasm { digest: Digest([0; 32]), size: 1, mounts: BTreeMap::new() };

impl Parsed {
    /// Returns the intent's name.
    pub fn name(&self) -> &str {
        &self.intent.name
    }

    /// Returns the paths of the components as written, without duplicates.
    pub fn files(&self) -> impl Iterator<Item = &str> {
        let mut paths: Vec<_> = self.files.values().map(String::as_str).collect();
        paths.sort_unstable();
        paths.dedup();
        paths.into_iter()
    }

    /// Returns the input of its job, which the caller packs and uploads.
    pub const fn job_files(&self) -> &JobFiles {
        &self.job_files
    }

    /// Replaces each path with the digest and size that `uploaded` returns for it.
    ///
    /// # Errors
    /// The first error of `uploaded`.
    pub fn resolve<E>(self, mut uploaded: impl FnMut(&str) -> Result<(Digest, u64), E>) -> Result<Intent, E> {
        let Self { mut intent, files, job_files: _ } = self;
        for (at, component) in intent.workloads.iter_mut().enumerate() {
            if let Some(path) = files.get(&at) {
                let uploaded = uploaded(path)?;
                if let Image::Wasm { digest, size, .. } = &mut component.workload.image {
                    (*digest, *size) = uploaded;
                }
            }
        }
        Ok(intent)
    }
}

/// Parses a text with exactly one intent.
///
/// # Errors
/// The first mistake and its position.
pub fn parse(text: &str) -> Result<Parsed, ParseError> {
    let mut all = parse_many(text)?;
    match (all.pop(), all.len()) {
        (Some(parsed), 0) => Ok(parsed),
        (_, others) => {
            Err(ParseError::whole(format!("expected a single intent, but the text contains {} intents", others + 1)))
        }
    }
}

/// Parses a text with at least one document, each of which is an intent.
///
/// # Errors
/// The first mistake and its position.
pub fn parse_many(text: &str) -> Result<Vec<Parsed>, ParseError> {
    if text.len() > MAX_TEXT {
        return Err(ParseError::whole(format!(
            "the text is {} bytes long, which exceeds the limit of {MAX_TEXT}",
            text.len()
        )));
    }
    let documents =
        yaml::read(text, LIMITS).map_err(|SyntaxError { at, why }| ParseError { path: String::new(), at, why })?;
    if documents.is_empty() {
        return Err(ParseError::whole("the text is empty; expected an intent"));
    }
    documents.iter().map(read_intent).collect()
}

/// Reads the value of an intent's `where`, which other formats have, too.
///
/// # Errors
/// The first mistake and its position.
pub fn place(node: &Node) -> Result<Constraints, ParseError> {
    read_place(&ValueReader::root(node))
}

/// Reads the value of an intent's `price`: the highest price of a replica, and that for each GPU.
///
/// # Errors
/// The first mistake and its position.
pub fn ceilings(node: &Node) -> Result<(Option<Rate>, Option<Rate>), ParseError> {
    read_ceilings(&ValueReader::root(node))
}

fn read_intent(document: &Node) -> Result<Parsed, ParseError> {
    let root = ValueReader::root(document);
    check_kind(&root)?;
    let fields = root.map(&["apiVersion", "kind", "metadata", "spec"])?;
    let name = fields.required("metadata")?.map(&["name"])?.required("name")?.text()?.to_owned();
    let spec = fields.required("spec")?.map(&[
        "workloads",
        "where",
        "price",
        "term",
        "wait",
        "priority",
        "away",
        "notify",
        "uses",
    ])?;
    let mut files = BTreeMap::new();
    let mut workloads = Vec::new();
    let mut job_files = JobFiles::default();
    for (at, item) in spec.required("workloads")?.list()?.enumerate() {
        let (component, file) = read_component(&item, &mut job_files)?;
        workloads.push(component);
        files.extend(file.map(|path| (at, path)));
    }
    let place = spec.optional("where").map_or_else(|| Ok(Constraints::default()), |at| read_place(&at))?;
    let (ceiling, gpu_ceiling) = spec.optional("price").map_or(Ok((None, None)), |at| read_ceilings(&at))?;
    let term = spec.parsed("term")?.unwrap_or(DEFAULT_TERM);
    let wait = spec.parsed("wait")?;
    let away = spec.parsed("away")?;
    let intent = Intent {
        name,
        workloads,
        place,
        ceiling,
        gpu_ceiling,
        term,
        wait,
        priority: spec.parsed("priority")?.unwrap_or_default(),
        away,
        notify: spec.parsed("notify")?,
        services: Vec::new(),
        namespace: None,
        capacity: None,
        within: None,
        schedules: Vec::new(),
        run: None,
        uses: spec.each("uses", read_use)?,
        forwards_ports: false,
        user: None,
    };
    intent.check().map_err(|invalid| root.fail_at(&invalid.path, invalid.why))?;
    Ok(Parsed { intent, files, job_files })
}

/// Rejects other kinds of documents first, so that the error doesn't complain about their unknown keys.
fn check_kind(root: &ValueReader<'_>) -> Result<(), ParseError> {
    let fields = root.open()?;
    let version = fields.required("apiVersion")?;
    let kind = fields.required("kind")?;
    let is_version = version.text()?;
    let is_kind = kind.text()?;
    if is_version == API_VERSION && is_kind == KIND {
        return Ok(());
    }
    let only = format!("only {API_VERSION} {KIND} is supported");
    let is_version = reader::excerpt(is_version);
    let is_kind = reader::excerpt(is_kind);
    if is_kind == KIND {
        return Err(version.fail(format!("unknown version '{is_version}': {only}")));
    }
    if is_version.split('/').next() == API_VERSION.split('/').next() {
        return Err(kind.fail(format!("unknown kind '{is_kind}' of {API_VERSION}: {only}")));
    }
    Err(kind.fail(format!("unsupported kind '{is_kind}' of {is_version}: {only}")))
}

fn read_component(item: &ValueReader<'_>, job_files: &mut JobFiles) -> Result<(Component, Option<String>), ParseError> {
    const KEYS: [&str; 26] = [
        "name",
        "wasm",
        "image",
        "mounts",
        "resources",
        "ports",
        "env",
        "command",
        "args",
        "replicas",
        "restart",
        "retries",
        "wall",
        "reach",
        "networks",
        "after",
        "aliases",
        "tasks",
        "in",
        "followLinks",
        "out",
        "outFile",
        "setup",
        "lifetimes",
        "disk",
        "burstable",
    ];
    let fields = item.map(&KEYS)?;
    let name = fields.required("name")?.text()?.to_owned();
    let (image, file) = match (fields.optional("wasm"), fields.optional("image")) {
        // The daemon knows the component of a revision.
        (Some(wasm), None) if Reference::is_one(wasm.text()?) => (Image::Oci(wasm.text()?.to_owned()), None),
        (Some(wasm), None) => (UNRESOLVED, Some(read_path(&wasm)?)),
        (None, Some(image)) => (Image::Oci(image.text()?.to_owned()), None),
        (Some(_), Some(image)) => return Err(image.fail("a workload cannot have both 'wasm' and 'image'")),
        (None, None) => return Err(item.fail("a workload needs either 'wasm' or 'image'")),
    };
    let Ports { listed, local, shared, all } =
        fields.optional("ports").map_or_else(|| Ok(Ports::default()), |at| read_ports(&at))?;
    let mut workload = Workload {
        name,
        image,
        resources: read_resources(&fields.required("resources")?)?,
        ports: listed,
        all_ports: all,
        args: fields.each("args", |at| at.text().map(str::to_owned))?,
        env: fields.optional("env").map_or_else(|| Ok(BTreeMap::new()), |at| read_env(&at))?,
        restart: fields.optional("restart").map_or(Ok(Restart::default()), |at| read_restart(&at))?,
        wall: fields.parsed("wall")?,
        reach: fields.each("reach", |at| at.text().map(str::to_owned))?,
        retries: match fields.optional("retries") {
            Some(at) => u32::try_from(at.whole(0, u64::from(u32::MAX))?).ok(),
            None => None,
        },
        images: None,
        image_needs: Default::default(),
        kind: None,
        data: fields.optional("lifetimes").map_or(Ok(DataRules::default()), |at| read_lifetimes(&at))?,
    };
    workload.data.disk = fields.parsed("disk")?.unwrap_or(workload.data.disk);
    if let Some(mounts) = fields.optional("mounts") {
        workload.mount(read_mounts(&mounts)?);
    }
    if let Some(at) = fields.optional("command") {
        let command = fields.each("command", |at| at.text().map(str::to_owned))?;
        let pod =
            workload.make_pod().ok_or_else(|| at.fail("a WebAssembly component can't set 'command': use 'args'"))?;
        pod.containers.iter_mut().for_each(|container| container.command.clone_from(&command));
    }
    let replicas = match fields.optional("replicas") {
        Some(at) => at.whole(0, u64::from(MAX_REPLICAS))?,
        None => 1,
    };
    let replicas = u16::try_from(replicas).unwrap_or(MAX_REPLICAS);
    let networks = fields.each("networks", |at| at.text().map(str::to_owned))?;
    let after = fields.optional("after").map_or_else(|| Ok(BTreeMap::new()), |at| read_after(&at))?;
    let aliases = fields.each("aliases", |at| at.text().map(str::to_owned))?;
    let mut component = Component { local, networks, shared, after, aliases, ..Component::new(workload, replicas) };
    if fields.optional("burstable").map_or(Ok(false), |at| at.boolean())? {
        component.burstable.push(crate::burst::SINGLE_CONTAINER.to_owned());
    }
    read_tasks(&fields, &mut component, job_files)?;
    Ok((component, file))
}

/// Reads the folders at which a program sees files of the library.
fn read_mounts(at: &ValueReader<'_>) -> Result<BTreeMap<String, String>, ParseError> {
    let read = |(path, at): (&str, ValueReader<'_>)| {
        let reference = Reference::of_mount(at.text()?).map_err(|refusal| at.fail(refusal.text()))?;
        Ok((path.to_owned(), reference.to_string()))
    };
    at.open()?.entries().map(read).collect()
}

fn read_use(at: &ValueReader<'_>) -> Result<UsedService, ParseError> {
    let fields = at.map(&["name", "service", "price"])?;
    let text = |key| Ok::<_, ParseError>(fields.required(key)?.text()?.to_owned());
    let ceiling = fields.optional("price").map(|at| read_price(&at)).transpose()?;
    Ok(UsedService { name: text("name")?, service: text("service")?, ceiling })
}

fn read_path(at: &ValueReader<'_>) -> Result<String, ParseError> {
    let path = at.text()?;
    if path.trim().is_empty() || path.contains('\0') {
        return Err(at.fail("expected a path"));
    }
    Ok(path.to_owned())
}

fn read_resources(at: &ValueReader<'_>) -> Result<Resources, ParseError> {
    let fields = at.map(&["cpu", "memory", "storage", "gpu"])?;
    let amount = |key| Ok::<_, ParseError>(fields.parsed::<Quantity>(key)?.unwrap_or(Quantity::ZERO));
    // Both are required; this reports a missing one as missing.
    fields.required("cpu")?;
    fields.required("memory")?;
    let cpu = amount("cpu")?;
    let memory = amount("memory")?;
    if !memory.is_zero() && memory < Quantity::bytes(1 << 10) {
        return Err(fields.required("memory")?.fail("this is less than a KiB: write a unit such as Mi or Gi"));
    }
    Ok(Resources { cpu, memory, pods: Quantity::ZERO, storage: amount("storage")?, gpu: amount("gpu")? })
}

fn read_env(at: &ValueReader<'_>) -> Result<BTreeMap<String, String>, ParseError> {
    at.open()?.entries().map(|(name, at)| Ok((name.to_owned(), at.text()?.to_owned()))).collect()
}

fn read_after(at: &ValueReader<'_>) -> Result<BTreeMap<String, Condition>, ParseError> {
    let read = |(name, at): (&str, ValueReader<'_>)| match at.text()? {
        "ready" => Ok((name.to_owned(), Condition::Ready)),
        "succeeded" => Ok((name.to_owned(), Condition::Succeeded)),
        other => Err(at.fail(format!("unknown condition '{}': use ready or succeeded", reader::excerpt(other)))),
    };
    at.open()?.entries().map(read).collect()
}

fn read_lifetimes(at: &ValueReader<'_>) -> Result<DataRules, ParseError> {
    match at.text()? {
        "docker" => Ok(DataRules::DOCKER),
        "kubernetes" => Ok(DataRules::default()),
        other => Err(at.fail(format!("unknown lifetimes '{}': use docker or kubernetes", reader::excerpt(other)))),
    }
}

fn read_restart(at: &ValueReader<'_>) -> Result<Restart, ParseError> {
    let text = at.text()?;
    let plain: String = text.chars().filter(|c| *c != '-').flat_map(char::to_lowercase).collect();
    match plain.as_str() {
        "always" => Ok(Restart::Always),
        "onfailure" => Ok(Restart::OnFailure),
        "oninterruption" => Ok(Restart::OnInterruption),
        "never" => Ok(Restart::Never),
        _ => Err(at.fail(format!(
            "unknown restart policy '{}': use always, on-failure, on-interruption or never",
            reader::excerpt(text)
        ))),
    }
}

fn read_place(at: &ValueReader<'_>) -> Result<Constraints, ParseError> {
    let fields = at.map(&["location", "latencyMs", "domains", "notDomains", "architecture", "tags", "gpu"])?;
    let word = |key| Ok::<_, ParseError>(fields.optional(key).map(|at| at.text()).transpose()?.map(str::to_owned));
    let words = |key| fields.each(key, |at| at.text().map(str::to_owned));
    let latency = fields.optional("latencyMs").map(|at| at.whole(1, u64::from(u32::MAX))).transpose()?;
    Ok(Constraints {
        location: word("location")?,
        latency_ms: latency.and_then(|ms| u32::try_from(ms).ok()),
        domains: words("domains")?,
        not_domains: words("notDomains")?,
        architecture: word("architecture")?,
        tags: words("tags")?,
        gpu: fields.optional("gpu").map_or_else(|| Ok(GpuFilters::default()), |at| read_gpu_filters(&at))?,
    })
}

/// Reads conditions on GPUs: one text, or a list of them.
fn read_gpu_filters(at: &ValueReader<'_>) -> Result<GpuFilters, ParseError> {
    let read = |at: &ValueReader<'_>| {
        let text = at.text().map_err(|_| at.fail("expected conditions, such as [gpu-memory>=24Gi, gpu-model=L4]"))?;
        text.parse::<GpuFilters>().map_err(|why| at.fail(why))
    };
    let Ok(items) = at.list() else { return read(at) };
    let lists: Vec<_> = items.map(|item| read(&item)).collect::<Result<_, _>>()?;
    Ok(GpuFilters(lists.into_iter().flat_map(|list| list.0).collect()))
}

/// Reads the highest price of a replica, and that for each GPU.
fn read_ceilings(at: &ValueReader<'_>) -> Result<(Option<Rate>, Option<Rate>), ParseError> {
    if at.scalar().is_ok() {
        return Ok((Some(read_price(at)?), None));
    }
    let fields = at.map(&["max", "perGpu", "currency", "period"])?;
    if fields.optional("perGpu").is_none() {
        fields.required("max")?;
    }
    let ceiling = |key| fields.optional(key).map(|_| fields.rate(key)).transpose();
    Ok((ceiling("max")?, ceiling("perGpu")?))
}

fn read_price(at: &ValueReader<'_>) -> Result<Rate, ParseError> {
    if let Ok(text) = at.scalar() {
        return text.parse::<Rate>().map_err(|error| at.fail(error.to_string()));
    }
    let fields = at.map(&["max", "currency", "period"])?;
    fields.required("max")?;
    fields.rate("max")
}

impl Workload {
    /// Adds files of the library, by their folders. A container becomes a pod; the daemon makes it a component if its image is one.
    pub fn mount(&mut self, files: BTreeMap<String, String>) {
        if let Image::Wasm { mounts, .. } = &mut self.image {
            return *mounts = files;
        }
        let Some(Pod { containers, volumes, .. }) = self.make_pod() else { return };
        for (number, (path, reference)) in files.into_iter().enumerate() {
            let name = format!("files-{}", number + 1);
            let mount = Mount { volume: name.clone(), path, sub_path: None, read_only: true };
            containers.iter_mut().for_each(|container| container.mounts.push(mount.clone()));
            volumes.push(Volume { name, source: VolumeSource::Library { reference } });
        }
    }
}

impl MapReader<'_> {
    /// Parses a scalar with `FromStr`, if the key exists.
    fn parsed<T: FromStr<Err: fmt::Display>>(&self, key: &str) -> Result<Option<T>, ParseError> {
        let Some(at) = self.optional(key) else { return Ok(None) };
        at.scalar()?.parse().map(Some).map_err(|error: T::Err| at.fail(error.to_string()))
    }

    /// Like [`parsed`](Self::parsed), with a default for a missing key.
    fn parsed_or<T: FromStr<Err: fmt::Display>>(&self, key: &str, default: &str) -> Result<T, ParseError> {
        match self.parsed(key)? {
            Some(value) => Ok(value),
            None => default.parse().map_err(|error: T::Err| ParseError::whole(error.to_string())),
        }
    }

    /// Reads an amount of money, with the currency and the period beside it.
    fn rate(&self, key: &str) -> Result<Rate, ParseError> {
        let amount: Money = self.parsed(key)?.unwrap_or_default();
        let currency: Currency = self.parsed_or("currency", "EUR")?;
        Ok(Rate { amount, currency, period: self.parsed_or::<Period>("period", "hour")? })
    }

    /// Reads each item of a list; a missing key counts as an empty list.
    fn each<T>(
        &self,
        key: &str,
        read: impl Fn(&ValueReader<'_>) -> Result<T, ParseError>,
    ) -> Result<Vec<T>, ParseError> {
        self.optional(key).map_or_else(|| Ok(Vec::new()), |at| at.list()?.map(|item| read(&item)).collect())
    }
}

#[cfg(test)]
mod tests;
