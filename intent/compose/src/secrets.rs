//! Secrets and configs: single files whose content comes from a file, a variable or the compose file.

use rear_proto::pod::MAX_BUNDLE;

use crate::{
    amounts,
    field::Field,
    machine::Kind,
    mounts::{Mounted, Source, plain_target},
    travel::{self, Content},
};

/// Their permissions, unless the service sets others.
const MODE: u32 = 0o444;

pub(crate) fn read<'a>(service: &Field<'a>, top: &Field<'a>) -> Vec<Mounted<'a>> {
    let of_section = |(section, folder): (&'static str, &'static str)| {
        service.list(section).into_iter().filter_map(move |field| mount(field, top, section, folder))
    };
    [("secrets", "/run/secrets"), ("configs", "")].into_iter().flat_map(of_section).collect()
}

fn mount<'a>(field: Field<'a>, top: &Field<'a>, section: &str, folder: &str) -> Option<Mounted<'a>> {
    let name = if field.is_map() {
        field.check_keys("source target uid gid mode");
        field.required("source")?.text()?
    } else {
        field.text()?
    };
    let missing = || format!("there is no '{name}' under '{section}': declare it there");
    let bytes = content(&field.ok(top.at(&[section, name]).ok_or_else(missing))?)?;
    let target = field.word("target").unwrap_or(name);
    let target = plain_target(&if target.starts_with('/') { target.to_owned() } else { format!("{folder}/{target}") });
    // Files of a pod have no owner of their own, so the user with this id needs the rights of all others.
    let readable = if field.get("uid").or_else(|| field.get("gid")).is_some() { MODE } else { 0 };
    let mode = field.get("mode").and_then(|mode| amounts::mode(&mode)).unwrap_or(MODE) | readable;
    Some(Mounted { field, target, read_only: true, source: Source::File(None, Content::single(bytes, mode)) })
}

fn content(declared: &Field<'_>) -> Option<Vec<u8>> {
    declared.check_variables();
    declared.check_keys("file environment content external name labels driver driver_opts template_driver");
    for field in ["driver", "driver_opts", "template_driver"].iter().filter_map(|key| declared.get(key)) {
        field.refuse("drivers only work in a swarm: remove this key");
    }
    let cx = declared.cx;
    if let Some(field) = declared.get("file") {
        let written = field.text()?;
        let found = field.ok(cx.find(&field.path(written)?))?.filter(|found| matches!(found.kind, Kind::File { .. }));
        let found = field.ok(found.ok_or_else(|| format!("the file {written} doesn't exist: create it")))?;
        // Providers would keep a packed file after the workload has ended.
        if matches!(found.kind, Kind::File { size, .. } if size > MAX_BUNDLE as u64) {
            return field
                .ok(Err(format!("{written} has more than {} MiB: mount it under 'volumes'", MAX_BUNDLE >> 20)));
        }
        return field.ok(travel::bytes(&found.path, cx));
    }
    if let Some(field) = declared.get("environment") {
        let name = field.text()?;
        let missing = || format!("the variable {name} is not set: set it in the shell or in .env");
        let value = field.ok(field.item.origin.variables.get(name, cx).ok_or_else(missing))?;
        field.record(&value.uses);
        return Some(value.text.into_bytes());
    }
    let missing = "providers can't access external secrets or configs: set 'file' or 'environment'";
    let text = declared.ok(declared.get("content").ok_or(missing))?.text()?;
    declared.ok(cx.grow(text.len()))?;
    Some(text.into())
}
