//! Turns the `build` section of a service into arguments that both `docker build` and `podman build` accept.
//!
//! A Dockerfile can copy anything that it is given into the image, so the rule for files that go to providers applies to all of it.

use std::{
    collections::BTreeMap,
    fmt,
    path::{Path, PathBuf},
};

use crate::{amounts, field::Field, keys, machine::plain, tree::Value};

const READ: &str = "additional_contexts args context dockerfile dockerfile_inline extra_hosts labels network no_cache platforms \
    pull secrets shm_size ssh tags target";
const NOTED: &str = "cache_from cache_to isolation provenance sbom ulimits";
const REFUSED: &str = "entitlements privileged";
const URLS: [&str; 6] = ["https://", "http://", "git://", "ssh://", "git@", "github.com/"];

/// An image that the user's engine builds.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Build {
    /// The name of the result in the engine, by which containers refer to it.
    pub image: String,
    /// Whether providers may look up that name instead.
    pub is_optional: bool,
    /// Whether the options name a platform. Otherwise the caller chooses one that providers have.
    pub has_platform: bool,
    /// An absolute path or a URL.
    pub context: String,
    /// Each has the form `--name=value`, so that no value can become an option.
    pub options: Vec<String>,
    /// The Dockerfile for standard input.
    pub inline: Option<String>,
    /// The environment variables that hold secrets.
    pub secrets: BTreeMap<String, String>,
}

impl fmt::Debug for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Arguments may contain passwords, too.
        f.debug_struct("Build").field("image", &self.image).finish_non_exhaustive()
    }
}

impl Build {
    /// Reads a `build` section. `bases` has the images of the services that it uses as contexts.
    pub(crate) fn read(
        field: &Field<'_>,
        top: &Field<'_>,
        platform: Option<&str>,
        bases: &BTreeMap<&str, String>,
    ) -> Option<Self> {
        check_keys(field);
        let mut build = Self { context: field.ok(context(field))?, ..Self::default() };
        build.read_dockerfile(field);
        build.read_values(field);
        let listed = field.texts("platforms");
        build.has_platform = platform.is_some() || listed.len() == 1;
        match (platform, &listed[..]) {
            (Some(platform), _) => build.add("platform", platform),
            (None, []) => {}
            (None, [only]) => build.add("platform", only),
            (None, _) => field.note(
                "the image is built for only one platform, which your providers have: to choose it yourself, set the \
                 service's 'platform'",
            ),
        }
        for (name, entry) in field.map("additional_contexts") {
            let written = entry.text()?;
            let source = match written.strip_prefix("service:") {
                Some(service) => format!("docker-image://{}", bases.get(service)?),
                None if written.starts_with("docker-image://") => written.to_owned(),
                None => entry.ok(location(&entry, written))?,
            };
            build.add("build-context", format!("{name}={source}"));
        }
        for (id, key) in field.map("ssh") {
            let id = part(&key, id)?;
            match field.get("ssh")?.word(id) {
                Some(path) => build.add("ssh", format!("{id}={}", secret_file(&key, path)?)),
                None => build.add("ssh", id),
            }
        }
        field.list("secrets").iter().try_for_each(|secret| build.read_secret(secret, top))?;
        Some(build)
    }

    fn add(&mut self, option: &str, value: impl fmt::Display) {
        self.options.push(format!("--{option}={value}"));
    }

    fn read_dockerfile(&mut self, field: &Field<'_>) {
        match (field.word("dockerfile"), field.word("dockerfile_inline")) {
            (Some(_), Some(_)) => field.refuse("'dockerfile' and 'dockerfile_inline' conflict: remove one"),
            (None, Some(text)) => {
                self.inline = Some(text.to_owned());
                self.add("file", "-");
            }
            (name, None) if is_url(&self.context) => name.into_iter().for_each(|name| self.add("file", name)),
            (_, None) => {
                if let Some(path) = field.ok(dockerfile(field, &self.context)) {
                    self.add("file", path.display());
                }
            }
        }
    }

    fn read_values(&mut self, field: &Field<'_>) {
        for (name, entry) in field.map("args") {
            let is_inherited = matches!(entry.item.value, Value::Null);
            let value =
                if is_inherited { entry.item.origin.variables.get(name, entry.cx) } else { entry.filled().cloned() };
            if let Some(value) = value {
                entry.record(&value.uses);
                self.add("build-arg", format!("{name}={}", value.text));
            }
        }
        for (name, entry) in field.map("labels") {
            self.add("label", format!("{name}={}", entry.item.text().unwrap_or_default()));
        }
        for (host, address) in field.map("extra_hosts") {
            // Without an address, the entry has the form `HOST:ADDRESS`.
            self.add(
                "add-host",
                address.item.text().map_or_else(|| host.to_owned(), |address| format!("{host}:{address}")),
            );
        }
        for key in ["target", "network"] {
            field.word(key).inspect(|value| self.add(key, value));
        }
        for key in ["no_cache", "pull"].into_iter().filter(|key| field.is_set(key)) {
            self.add(&key.replace('_', "-"), true);
        }
        field.get("shm_size").and_then(|size| amounts::bytes(&size)).inspect(|size| self.add("shm-size", size));
        field.texts("tags").iter().for_each(|tag| self.add("tag", tag));
    }

    fn read_secret(&mut self, entry: &Field<'_>, top: &Field<'_>) -> Option<()> {
        let name = if entry.is_map() { entry.required("source")?.text()? } else { entry.text()? };
        let id = part(entry, entry.word("target").unwrap_or(name))?;
        let missing = || format!("there is no '{name}' under 'secrets': declare it there");
        let declared = entry.ok(top.at(&["secrets", name]).ok_or_else(missing))?;
        if let Some(file) = declared.get("file") {
            self.add("secret", format!("id={id},src={}", secret_file(&file, file.text()?)?));
            return Some(());
        }
        let source = declared.ok(declared
            .get("environment")
            .ok_or("the build needs this secret's value: set 'file' or 'environment'"))?;
        let name = source.text()?;
        let missing = || format!("the variable {name} is not set: set it in the shell or in .env");
        let value = source.ok(source.item.origin.variables.get(name, source.cx).ok_or_else(missing))?;
        // Under its own name, a value from `.env` could replace a variable such as DOCKER_HOST.
        let variable = format!("TOMBOLO_BUILD_SECRET_{}", self.secrets.len());
        self.add("secret", format!("id={id},env={variable}"));
        self.secrets.insert(variable, value.text);
        Some(())
    }
}

/// Checks that the context and the Dockerfile are available, without reporting an error.
pub(crate) fn check_sources(field: &Field<'_>) -> Result<(), String> {
    let context = context(field)?;
    if is_url(&context) || field.get("dockerfile_inline").is_some() {
        Ok(())
    } else {
        dockerfile(field, &context).map(drop)
    }
}

fn check_keys(field: &Field<'_>) {
    field.check_keys(&[READ, NOTED, REFUSED, "no_cache_filter"].join(" "));
    let present = |keys: &'static str| keys.split(' ').filter_map(|key| field.get(key)).filter(keys::has_effect);
    present(NOTED).for_each(|field| field.note("left out: the build uses your engine's default"));
    present("no_cache_filter")
        .for_each(|field| field.refuse("single stages can't be built without the cache: use 'no_cache: true' instead"));
    present(REFUSED).for_each(|field| {
        field.refuse("privileged builds aren't supported: build the image yourself, and replace 'build' with 'image'")
    });
}

fn is_url(context: &str) -> bool {
    URLS.iter().any(|start| context.starts_with(start))
}

fn context(field: &Field<'_>) -> Result<String, String> {
    location(field.get("context").as_ref().unwrap_or(field), field.word("context").unwrap_or("."))
}

fn location(field: &Field<'_>, written: &str) -> Result<String, String> {
    if field.item.origin.folder.is_none() {
        return Err("a build needs the project's folder: run 'tombolo submit FOLDER'".to_owned());
    }
    if is_url(written) {
        return Ok(written.to_owned());
    }
    let path = field.path(written).ok_or("the path is invalid")?;
    let folder = existing(field, &path)?;
    field.cx.check_whole_folder(&folder)?;
    Ok(folder.display().to_string())
}

fn dockerfile(field: &Field<'_>, context: &str) -> Result<PathBuf, String> {
    let context = Path::new(context);
    let exists = |name: &&str| matches!(field.cx.find(&context.join(name)), Ok(Some(_)));
    let name =
        field.word("dockerfile").or_else(|| ["Dockerfile", "dockerfile", "Containerfile"].into_iter().find(exists));
    // The engine looks for NAME.dockerignore next to the path as written, even if that is a link.
    let path = context.join(name.unwrap_or("Dockerfile"));
    existing(field, &path).map(|_| path)
}

fn existing(field: &Field<'_>, path: &Path) -> Result<PathBuf, String> {
    let missing = || format!("{} doesn't exist: create it, or correct the path", field.cx.shown(&plain(path)));
    let found = field.cx.find(path)?.ok_or_else(missing)?;
    field.cx.check_travel(&found.path)?;
    Ok(found.path)
}

fn secret_file(field: &Field<'_>, written: &str) -> Option<String> {
    let path = field.ok(existing(field, &field.path(written)?))?;
    part(field, &path.to_string_lossy()).map(str::to_owned)
}

/// Checks a part of an option that engines split further.
fn part<'a>(field: &Field<'_>, text: &'a str) -> Option<&'a str> {
    let invalid =
        || format!("'{text}' contains a comma, quote or equals sign, which Docker or Podman would misread: rename it");
    field.ok(Some(text).filter(|text| !text.contains([',', '"', '=', '\n'])).ok_or_else(invalid))
}
