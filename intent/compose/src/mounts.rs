//! The mounts of a service: volumes, paths of the user's machine, and folders in memory.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use intent::MEMORY_VOLUME;
use rear_proto::{folders::DATA_SET, library::Reference};

use crate::{
    amounts,
    field::Field,
    keys,
    machine::{Kind, plain},
    settings,
    travel::{self, Content, Travel},
    tree::Item,
    variables::Filled,
};

/// The parts of a machine that describe or control it.
const SYSTEM: [&str; 7] = ["/proc", "/sys", "/dev", "/run", "/var/run", "/lib/modules", "/var/lib/docker"];
const TIME_ZONE: [&str; 3] = ["/etc/localtime", "/etc/timezone", "/usr/share/zoneinfo"];
/// Endings of names that stand for files; folders have others, as in `conf.d` and `example.org`.
const FILE_ENDINGS: &str = "cer cfg cnf conf crt db env html ini js json key log lua pem php properties py rb sh sock sql \
    sqlite toml txt xml yaml yml";
/// The keys of the options for each type of mount.
const OPTIONS: [(&str, &str); 4] = [
    ("bind", "create_host_path propagation recursive selinux"),
    ("image", "subpath"),
    ("tmpfs", "mode size"),
    ("volume", "labels nocopy subpath"),
];

#[derive(Clone)]
pub(crate) struct Mounted<'a> {
    pub(crate) field: Field<'a>,
    pub(crate) target: String,
    pub(crate) read_only: bool,
    pub(crate) source: Source,
}

#[derive(Clone)]
pub(crate) enum Source {
    /// Data that containers can write. `size` is `None` without a setting.
    Kept {
        store: Store,
        size: Option<u64>,
        start: Start,
    },
    /// A folder that no service writes.
    Folder(PathBuf, Vec<Content>),
    /// A file, with its path on the user's machine if a service may write it.
    File(Option<PathBuf>, Content),
    /// The same for a large file, which is the only one in the packed folder with this reference.
    PackedFile(Option<PathBuf>, String),
    Memory(u64),
    Library(String),
}

/// The identity of written data: mounts with the same one see the same files.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Store {
    /// A named volume, and the mounted folder in it.
    Named(String, Option<String>),
    /// A service and the path in it.
    Unnamed(String, String),
    Folder(PathBuf),
}

/// The first content of written data.
#[derive(Clone)]
pub(crate) enum Start {
    Empty,
    /// Empty, since the folder doesn't exist.
    Missing,
    Image,
    Files(Vec<Content>),
    /// The files of the packed folder with this reference.
    Packed(String),
}

/// An entry of `volumes`, in either form.
struct Entry<'a> {
    kind: &'a str,
    source: &'a str,
    read_only: bool,
    copies: bool,
}

/// Returns the path at which an entry of `volumes` is mounted.
pub(crate) fn target(item: &Item) -> Option<String> {
    let target = match item.text() {
        Some(text) => split(text).1,
        None => item.get("target")?.text()?,
    };
    Some(plain_target(target))
}

pub(crate) fn plain_target(target: &str) -> String {
    plain(&Path::new("/").join(target)).display().to_string()
}

/// Returns the folder that an entry of the type `image` mounts, unless that is the whole item.
pub(crate) fn image_subpath(entry: &Field<'_>) -> Option<String> {
    let options = entry.get("image").filter(|_| entry.word("type") == Some("image"))?;
    let path = plain_target(options.word("subpath")?);
    Some(path.trim_start_matches('/').to_owned()).filter(|path| !path.is_empty())
}

/// Splits the short form into source, target and options.
fn split(text: &str) -> (&str, &str, &str) {
    let has_drive = matches!(text.as_bytes(), [letter, b':', b'\\', ..] if letter.is_ascii_alphabetic());
    let Some((colon, _)) = text.match_indices(':').nth(usize::from(has_drive)) else { return ("", text, "") };
    let rest = &text[colon + 1..];
    let (target, options) = rest.split_once(':').unwrap_or((rest, ""));
    (&text[..colon], target, options)
}

/// Reads the mounts. A mounted time zone becomes a variable.
pub(crate) fn read<'a>(
    name: &str,
    service: &Field<'a>,
    top: &Field<'a>,
    environment: &mut BTreeMap<String, Filled>,
) -> Vec<Mounted<'a>> {
    let mut mounts = Vec::new();
    for field in service.list("volumes") {
        let Some((entry, target)) = entry(&field).zip(target(field.item)) else { continue };
        if entry.kind == "bind" && TIME_ZONE.iter().any(|path| Path::new(entry.source).starts_with(path)) {
            if let Some(zone) = field.cx.machine.time_zone() {
                environment.entry("TZ".to_owned()).or_insert_with(|| zone.as_str().into());
            } else if !environment.contains_key("TZ") {
                field.refuse("your time zone is unknown: set the service's variable TZ to a name like Europe/Rome");
            }
            continue;
        }
        let source = match entry.kind {
            "volume" => volume(name, &entry, &target, &field, service, top),
            "bind" => bind(name, &entry, &field, settings::size(&[&field, service, top])),
            "tmpfs" => Some(memory(field.at(&["tmpfs", "size"]).and_then(|size| amounts::bytes(&size)))),
            "image" if Reference::is_one(entry.source) => Some(Source::Library(entry.source.to_owned())),
            "image" if entry.source.starts_with(DATA_SET) => {
                let reference = Reference::of_mount(entry.source).map_err(|refusal| refusal.text());
                field.ok(reference).map(|reference| Source::Library(reference.to_string()))
            }
            "image" => field.ok(Err(
                "only Tombolo library items, such as library.internal/heart:3, can be mounted as images: publish the \
                 files to the library",
            )),
            other => field.ok(Err(format!("the type '{other}' is not available: use volume, bind, tmpfs or image"))),
        };
        mounts.extend(source.map(|source| Mounted { field, target, read_only: entry.read_only, source }));
    }
    let mut add = |field: Field<'a>, target: &str, size| {
        mounts.push(Mounted { field, target: plain_target(target), read_only: false, source: memory(size) });
    };
    for field in service.list("tmpfs") {
        let Some(text) = field.text() else { continue };
        let (target, options) = text.split_once(':').unwrap_or((text, ""));
        add(field, target, options.split(',').find_map(|option| amounts::parse_bytes(option.strip_prefix("size=")?)));
    }
    if let Some(field) = service.get("shm_size") {
        let size = amounts::bytes(&field);
        add(field, "/dev/shm", size);
    }
    mounts
}

fn memory(size: Option<u64>) -> Source {
    Source::Memory(size.filter(|size| *size > 0).unwrap_or(MEMORY_VOLUME))
}

fn entry<'a>(field: &Field<'a>) -> Option<Entry<'a>> {
    if field.is_map() {
        field.check_keys("type source target read_only bind volume tmpfs image consistency");
        check_options(field);
        field.required("target")?.text()?;
        let kind = field.required("type")?.text()?;
        let source = field.word("source").unwrap_or_default();
        let copies = !field.get("volume").is_some_and(|volume| volume.is_set("nocopy"));
        return Some(Entry { kind, source, read_only: field.is_set("read_only"), copies });
    }
    let text = field.text()?;
    let (source, target, options) = split(text);
    if target.is_empty() || (source.is_empty() && text.contains(':')) {
        return field.ok(Err(format!(
            "'{text}' is missing a path: write SOURCE:TARGET, and check that any variables in this entry are set"
        )));
    }
    let is_path = source.starts_with(['.', '~', '/']) || source.contains('\\');
    let has = |wanted| options.split(',').any(|option| option == wanted);
    Some(Entry { kind: if is_path { "bind" } else { "volume" }, source, read_only: has("ro"), copies: !has("nocopy") })
}

/// Checks the options that an entry in the long form has for its type.
fn check_options(entry: &Field<'_>) {
    for (kind, keys) in OPTIONS {
        entry.get(kind).inspect(|options| options.check_keys(keys));
    }
    if let Some(field) = entry.at(&["bind", "recursive"]).filter(|field| field.text() == Some("disabled")) {
        field.refuse("the folder is sent with everything in it: remove this key, and list the rest in .tomboloignore");
    }
    if let Some(field) = entry.at(&["bind", "propagation"]) {
        field.note("left out: the container gets a copy of the folder");
    }
    if let Some(field) = entry.at(&["tmpfs", "mode"]) {
        field.note("left out: every user of the container can write to the folder");
    }
}

fn volume(
    name: &str,
    entry: &Entry<'_>,
    target: &str,
    field: &Field<'_>,
    service: &Field<'_>,
    top: &Field<'_>,
) -> Option<Source> {
    let start = if entry.copies { Start::Image } else { Start::Empty };
    if entry.source.is_empty() {
        let store = Store::Unnamed(name.to_owned(), target.to_owned());
        return Some(Source::Kept { store, size: settings::size(&[field, service, top]), start });
    }
    let source = entry.source;
    let declared = top.map("volumes").into_iter().find(|(name, _)| *name == source);
    let missing =
        || format!("there is no volume '{source}': declare it under 'volumes', or write ./{source} for a folder");
    let (_, declared) = field.ok(declared.ok_or_else(missing))?;
    declared.check_variables();
    declared.check_keys("driver driver_opts external labels name");
    declared.get("x-tombolo").inspect(|settings| settings.check_keys("size"));
    check_is_new(source, target, &declared, top);
    let folder = field.get("volume").and_then(|volume| volume.word("subpath"));
    let store = Store::Named(source.to_owned(), folder.map(str::to_owned));
    Some(Source::Kept { store, size: settings::size(&[&declared, field, service, top]), start })
}

/// Refuses a volume whose files are somewhere else, since it would start empty.
fn check_is_new(name: &str, target: &str, declared: &Field<'_>, top: &Field<'_>) {
    let import = format!(
        "submit with `entrypoint: [sh, -c, 'sleep infinity']` in the services that mount it, run `tombolo stop APP` and \
         `tombolo volume import APP/{name} FOLDER_OR_TAR --replace`, and submit again without that entrypoint"
    );
    let refuse = |key: &str| {
        declared.refuse(format!(
            "providers can't use an existing volume, so it would start empty: remove '{key}'. To bring its data, {import}"
        ));
    };
    // `docker compose config` writes out the name that a volume has anyway.
    let default_name = top.word("name").map(|project| format!("{project}_{name}"));
    if declared.word("name").is_some_and(|own| Some(own) != default_name.as_deref()) {
        declared.refuse(format!(
            "a volume belongs to one workload, so it would start empty even if one with this name exists: remove 'name', \
             and keep the key '{name}'. Services that share the volume must be in one project. To bring its data, {import}"
        ));
    }
    let options = declared.get("driver_opts").filter(keys::has_effect);
    let option = |key| options.as_ref().and_then(|options| options.word(key));
    let is_bound = option("o").is_some_and(|all| all.split(',').any(|one| matches!(one, "bind" | "rbind")));
    if declared.get("external").is_some_and(|external| external.is_map() || declared.is_set("external")) {
        refuse("external");
    } else if declared.word("driver").is_some_and(|driver| driver != "local") {
        refuse("driver");
    } else if let Some(folder) = option("device").filter(|_| is_bound) {
        declared.refuse(format!(
            "providers can't bind a volume to your folder, so it would start empty: mount the folder itself, as in \
             '{folder}:{target}'. Or remove 'driver_opts', {import}"
        ));
    } else if option("type") == Some("tmpfs") {
        declared.refuse(format!(
            "providers store volumes on disk: remove 'driver_opts', or replace the mount with 'tmpfs: {target}'"
        ));
    } else if option("device").is_some() {
        refuse("driver_opts");
    } else if let Some(options) = &options {
        options.note("left out: the provider creates an ordinary volume");
    }
}

/// Reads a path of the user's machine. It counts as written data until all services are known.
fn bind(name: &str, entry: &Entry<'_>, field: &Field<'_>, size: Option<u64>) -> Option<Source> {
    let cx = field.cx;
    let written = entry.source;
    let check = |path: &Path| {
        let is_engine = path.ends_with("docker.sock") || path.ends_with("podman.sock");
        let is_system = path == Path::new("/") || SYSTEM.iter().any(|system| path.starts_with(system));
        let why = match (is_engine, is_system && !cx.is_inside(path)) {
            (true, _) => format!("the host's container engine ({written}) is not available to containers"),
            (false, true) => format!("the host's {written} is not available to containers"),
            (false, false) => return Some(()),
        };
        keys::refuse(name, field, &why);
        None
    };
    if written.starts_with('/') {
        check(&plain(Path::new(written)))?;
    }
    let path =
        field.path(field.ok(Some(written).filter(|text| !text.is_empty()).ok_or("'source' is missing: add it"))?)?;
    let Some(found) = field.ok(cx.find(&path))? else {
        let is_file =
            path.extension().is_some_and(|ending| FILE_ENDINGS.split_whitespace().any(|known| ending == known));
        let must_exist = field.get("bind").and_then(|bind| bind.flag("create_host_path")) == Some(false);
        if must_exist || is_file || written.ends_with("file") || written.ends_with("/.env") {
            return field.ok(Err(format!("{written} doesn't exist: create it")));
        }
        return Some(Source::Kept { store: Store::Folder(plain(&path)), size, start: Start::Missing });
    };
    check(&found.path)?;
    let is_data = found.kind == Kind::Folder && !entry.read_only;
    let remedy = if is_data { "; to start without the folder's files, mount a named volume instead" } else { "" };
    let travel = field.ok(travel::read(&found, cx).map_err(|why| why + remedy))?;
    match found.kind {
        Kind::File { .. } => match travel {
            Travel::InPod(mut files) => files.pop().map(|file| Source::File(Some(found.path), file)),
            Travel::Packed(reference) => Some(Source::PackedFile(Some(found.path), reference)),
        },
        Kind::Folder => {
            let start = match travel {
                Travel::InPod(files) if files.is_empty() => Start::Empty,
                Travel::InPod(files) => Start::Files(files),
                Travel::Packed(reference) => Start::Packed(reference),
            };
            Some(Source::Kept { store: Store::Folder(found.path), size, start })
        }
        Kind::Special => {
            keys::refuse(
                name,
                field,
                &format!("{written} is a socket or a device, which cannot be copied to a provider"),
            );
            None
        }
    }
}
