//! Checks of pods: names, sizes and references.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    CAPABILITIES, Check, Container, File, MAX_CONTAINERS, MAX_FILES, MAX_VOLUMES, Mount, Pod, Probe, Seed, SeedSource,
    Value, Variable, Volume, VolumeSource,
};
use crate::{
    library::Reference,
    limits::{MAX_ARGUMENT, MAX_ARGUMENTS, MAX_LABEL, MAX_WORD},
};

/// The reason why a pod is invalid.
type Checked = Result<(), String>;

impl Pod {
    /// Checks names, sizes and references.
    ///
    /// # Errors
    /// A sentence that names the problem.
    pub fn check(&self) -> Checked {
        if self.containers.is_empty() {
            return Err("a pod needs at least one container".to_owned());
        }
        at_most("containers", self.all_containers().count(), MAX_CONTAINERS)?;
        at_most("volumes", self.volumes.len(), MAX_VOLUMES)?;
        at_most("groups", self.groups.len(), MAX_VOLUMES)?;
        at_most("pull secrets", self.pull_secrets.len(), MAX_VOLUMES)?;
        self.hostname.as_deref().map_or(Ok(()), |name| label("hostname", name))?;
        unique("containers", self.all_containers().map(|container| container.name.as_str()))?;
        unique("volumes", self.volumes.iter().map(|volume| volume.name.as_str()))?;
        self.volumes.iter().try_for_each(|volume| volume.check(self))?;
        unique("seeds", self.seeds.iter().map(|seed| seed.volume.as_str()))?;
        self.seeds.iter().try_for_each(|seed| seed.check(self))?;
        for container in self.all_containers() {
            container.check(self).map_err(|why| format!("container '{}': {why}", container.name))?;
        }
        if self.bundle.is_none() && self.uses_bundle() {
            return Err("it refers to a ConfigMap or Secret value, but no values were sent with it".to_owned());
        }
        Ok(())
    }

    fn uses_bundle(&self) -> bool {
        let variables = self.all_containers().flat_map(|container| &container.env).map(|variable| &variable.value);
        let files = self.volumes.iter().flat_map(|volume| match &volume.source {
            VolumeSource::Files { files } => files.as_slice(),
            VolumeSource::Empty { .. } | VolumeSource::Kept { .. } | VolumeSource::Library { .. } => &[],
        });
        let seeds = self.seeds.iter().flat_map(|seed| match &seed.from {
            SeedSource::Files(files) => files.as_slice(),
            SeedSource::Image => &[],
        });
        let mut values = variables.chain(files.chain(seeds).map(|file| &file.content));
        !self.pull_secrets.is_empty() || values.any(|value| matches!(value, Value::Bundled(_)))
    }
}

impl Container {
    fn check(&self, pod: &Pod) -> Checked {
        label("name", &self.name)?;
        let is_known = |c: char| c.is_ascii_alphanumeric() || "._-/:@".contains(c);
        if self.image.is_empty() || self.image.len() > MAX_WORD || !self.image.chars().all(is_known) {
            return Err("invalid image reference: use [REGISTRY/]NAME[:TAG][@DIGEST]".to_owned());
        }
        if Reference::is_one(&self.image) {
            self.image.parse::<Reference>().map_err(|refusal| refusal.text())?;
        }
        at_most("parts of the command", self.command.len(), MAX_ARGUMENTS)?;
        at_most("arguments", self.args.len(), MAX_ARGUMENTS)?;
        at_most("variables", self.env.len(), 4 * MAX_ARGUMENTS)?;
        self.command.iter().chain(&self.args).try_for_each(|text| argument(text))?;
        for Variable { name, value } in &self.env {
            if name.is_empty() || name.len() > MAX_WORD || name.contains(['=', '\0']) {
                return Err(format!("invalid variable name '{}'", name.escape_debug()));
            }
            if let Value::Text(text) = value {
                argument(text)?;
            }
        }
        at_most("mounts", self.mounts.len(), MAX_VOLUMES)?;
        unique("mounts", self.mounts.iter().map(|mount| mount.path.as_str()))?;
        self.mounts.iter().try_for_each(|mount| mount.check(pod))?;
        if let Some(other) = self.add_capabilities.iter().find(|name| !CAPABILITIES.contains(&name.as_str())) {
            return Err(format!(
                "the capability {other} is not available; containers may have {}",
                CAPABILITIES.join(", ")
            ));
        }
        self.check_user()?;
        let probes = [&self.startup_probe, &self.readiness_probe, &self.liveness_probe];
        probes.into_iter().flatten().try_for_each(Probe::check)
    }

    fn check_user(&self) -> Checked {
        let Some(user) = &self.user_name else { return Ok(()) };
        let is_known = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        let is_name = |name: &str| (1..=MAX_LABEL).contains(&name.len()) && name.chars().all(is_known);
        if !user.splitn(2, ':').all(is_name) {
            return Err(format!("invalid user '{}': use USER or USER:GROUP", user.escape_debug()));
        }
        // Any name may stand for root.
        if self.user.is_some() || self.group.is_some() || self.non_root {
            return Err(
                "a user name can't be combined with a user id, a group id or nonRoot: use only one of them".to_owned()
            );
        }
        Ok(())
    }
}

impl Seed {
    fn check(&self, pod: &Pod) -> Checked {
        let is_meant =
            |volume: &Volume| volume.name == self.volume && matches!(volume.source, VolumeSource::Kept { .. });
        if !pod.volumes.iter().any(is_meant) {
            return Err(format!(
                "there is no persistent volume '{}' to copy the initial files to",
                self.volume.escape_debug()
            ));
        }
        let SeedSource::Files(files) = &self.from else { return Ok(()) };
        let mut mounts = pod.all_containers().flat_map(|container| &container.mounts);
        if mounts.any(|mount| mount.volume == self.volume && mount.sub_path.is_some()) {
            return Err(format!("volume '{}' has initial files: mount the whole volume, without subPath", self.volume));
        }
        check_files(files)
    }
}

impl Volume {
    fn check(&self, pod: &Pod) -> Checked {
        label("volume name", &self.name)?;
        if let VolumeSource::Library { reference } = &self.source {
            return reference.parse::<Reference>().map(drop).map_err(|refusal| refusal.text());
        }
        let VolumeSource::Files { files } = &self.source else { return self.check_folders(pod) };
        check_files(files)
    }
}

impl Volume {
    /// Checks that no mount contains another one's folder: each folder has a volume of its own, since containers could put
    /// links into a common one.
    fn check_folders(&self, pod: &Pod) -> Checked {
        let mounts = pod.all_containers().flat_map(|container| &container.mounts);
        let folders = mounts.filter(|mount| mount.volume == self.name).map(|mount| mount.sub_path.as_deref());
        let folders: BTreeSet<&str> = folders.map(Option::unwrap_or_default).collect();
        for outer in &folders {
            let is_inside =
                |path: &&&str| path.strip_prefix(outer).is_some_and(|rest| outer.is_empty() || rest.starts_with('/'));
            if let Some(inner) = folders.iter().filter(|path| *path != outer).find(is_inside) {
                let whole = if outer.is_empty() { "as a whole".to_owned() } else { format!("at subPath '{outer}'") };
                return Err(format!(
                    "volume '{}' is mounted {whole} and at subPath '{inner}', but in Tombolo these mounts would not \
                     share files: mount the volume the same way everywhere, or use two volumes",
                    self.name
                ));
            }
        }
        Ok(())
    }
}

impl Mount {
    fn check(&self, pod: &Pod) -> Checked {
        if !pod.volumes.iter().any(|volume| volume.name == self.volume) {
            return Err(format!("there is no volume '{}'", self.volume.escape_debug()));
        }
        mount_path(&self.path)?;
        match &self.sub_path {
            Some(path) if !is_inner_path(path) => Err(format!("invalid path '{}' in a volume", path.escape_debug())),
            _ => Ok(()),
        }
    }
}

impl Probe {
    fn check(&self) -> Checked {
        if [self.period, self.timeout, self.failures, self.successes].contains(&0) {
            return Err("period, timeout and thresholds of a probe must be at least 1".to_owned());
        }
        match &self.check {
            Check::Http { port: 0, .. } | Check::Tcp { port: 0 } | Check::Grpc { port: 0, .. } => {
                Err("a probe has the invalid port 0".to_owned())
            }
            Check::Http { path, headers, .. } => {
                let texts = headers.iter().flat_map(|(name, value)| [name, value]).chain([path]);
                for text in texts {
                    if text.len() > MAX_WORD || text.chars().any(char::is_control) {
                        return Err("a probe has an invalid path or header".to_owned());
                    }
                }
                at_most("headers of a probe", headers.len(), MAX_VOLUMES)
            }
            Check::Command(command) if command.is_empty() => Err("a probe has an empty command".to_owned()),
            Check::Command(command) => command.iter().try_for_each(|text| argument(text)),
            Check::Tcp { .. } | Check::Grpc { .. } => Ok(()),
        }
    }
}

/// Checks the files of the library that a component reads: references, by the folders at which it finds them.
///
/// # Errors
/// A sentence that names the problem.
pub fn check_mounts(mounts: &BTreeMap<String, String>) -> Checked {
    at_most("mounts", mounts.len(), MAX_VOLUMES)?;
    for (path, reference) in mounts {
        mount_path(path)?;
        reference.parse::<Reference>().map_err(|refusal| refusal.text())?;
    }
    Ok(())
}

fn check_files(files: &[File]) -> Checked {
    at_most("files", files.len(), MAX_FILES)?;
    unique("files", files.iter().map(|file| file.path.as_str()))?;
    let wrong = files.iter().find(|file| !is_inner_path(&file.path));
    wrong.map_or(Ok(()), |file| Err(format!("invalid path '{}' of a file", file.path.escape_debug())))
}

fn mount_path(path: &str) -> Checked {
    if path.strip_prefix('/').is_some_and(|inner| is_inner_path(inner.trim_end_matches('/'))) {
        return Ok(());
    }
    Err(format!("cannot mount a volume at '{}': use an absolute path", path.escape_debug()))
}

fn at_most(what: &str, count: usize, most: usize) -> Checked {
    if count <= most { Ok(()) } else { Err(format!("{count} {what} exceed the limit of {most}")) }
}

fn unique<'a>(what: &str, mut names: impl Iterator<Item = &'a str>) -> Checked {
    let mut seen = BTreeSet::new();
    match names.find(|name| !seen.insert(*name)) {
        Some(name) => Err(format!("two {what} are named '{}'", name.escape_debug())),
        None => Ok(()),
    }
}

fn label(what: &str, text: &str) -> Checked {
    let inner = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    let is_label = (1..=MAX_LABEL).contains(&text.len()) && text.bytes().all(inner);
    if is_label && !text.starts_with('-') && !text.ends_with('-') {
        return Ok(());
    }
    Err(format!(
        "invalid {what} '{}': use lower-case letters, digits and hyphens, starting and ending with a letter or digit",
        text.escape_debug()
    ))
}

fn argument(text: &str) -> Checked {
    at_most("bytes in an argument or variable", text.len(), MAX_ARGUMENT)?;
    if text.contains('\0') { Err("an argument or variable contains a zero byte".to_owned()) } else { Ok(()) }
}

/// Returns whether a path stays in its folder.
fn is_inner_path(path: &str) -> bool {
    !path.is_empty()
        && path.len() <= 4096
        && !path.contains(['\0', ':'])
        && path.split('/').all(|part| !matches!(part, "" | "." | ".."))
}
