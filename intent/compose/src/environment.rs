//! The variables of a container: those of `env_file`, and those of `environment` above them.

use std::{collections::BTreeMap, path::PathBuf};

use crate::{
    field::Field,
    machine::plain,
    tree::Value,
    variables::{Filled, Variables},
};

/// An entry of `env_file`.
struct EnvFile<'a> {
    entry: Field<'a>,
    written: &'a str,
    path: PathBuf,
}

pub(crate) fn read(service: &Field<'_>, top: &Field<'_>) -> BTreeMap<String, Filled> {
    let mut stated = Variables::default();
    let mut unset = Vec::new();
    for (name, field) in service.map("environment") {
        let value = if matches!(field.item.value, Value::Null) {
            field.item.origin.variables.get(name, field.cx)
        } else {
            field.filled().cloned()
        };
        match value {
            Some(value) => drop(stated.own.insert(name.to_owned(), value)),
            None => unset.push(name),
        }
    }

    let mut variables = read_files(service, top, &stated).unwrap_or_default().own;
    variables.retain(|name, _| !unset.contains(&name.as_str()));
    variables.extend(stated.own);
    for (name, value) in &variables {
        service.record(&value.uses);
        if value.text.contains('\0') {
            service.refuse(format!("the variable {name} contains a zero byte: remove it"));
        }
    }
    variables
}

/// Reads the files, whose values can use the variables of the main project, and then the `stated` ones.
fn read_files(service: &Field<'_>, top: &Field<'_>, stated: &Variables) -> Option<Variables> {
    let mut files: Vec<EnvFile<'_>> = Vec::new();
    let mut places = BTreeMap::new();
    for file in service.list("env_file").into_iter().filter_map(EnvFile::of) {
        // A file that is listed again keeps its place in the order.
        let place = *places.entry(plain(&file.path)).or_insert(files.len());
        match files.get_mut(place) {
            Some(known) => *known = file,
            None => files.push(file),
        }
    }
    files.first()?;

    let usable = service.ok(stated.clone().inside(&top.item.origin.variables, service.cx))?;
    let mut variables = Variables::default();
    for EnvFile { entry, written, path } in files {
        let format = entry.get("format");
        let is_raw = format.and_then(|format| format.parse("raw", |text| (text == "raw").then_some(()))).is_some();
        let exists = entry.ok(usable.read(&path, is_raw, &mut variables, entry.cx));
        if exists == Some(false) && is_required(&entry) {
            entry.refuse(format!("{written} doesn't exist: create it (the project may include a sample to copy)"));
        }
    }
    Some(variables)
}

impl<'a> EnvFile<'a> {
    fn of(entry: Field<'a>) -> Option<Self> {
        let named = if entry.is_map() {
            entry.check_keys("path required format");
            entry.required("path")?
        } else {
            entry.clone()
        };
        if !is_required(&entry) && named.item.origin.folder.is_none() {
            return None;
        }
        let written = named.text()?;
        Some(Self { entry, written, path: named.path(written)? })
    }
}

fn is_required(entry: &Field<'_>) -> bool {
    entry.flag("required") != Some(false)
}
