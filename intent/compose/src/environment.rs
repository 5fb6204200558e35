//! The variables of a container: those of `env_file`, and those of `environment` above them.

use std::collections::BTreeMap;

use crate::{
    field::Field,
    tree::Value,
    variables::{Filled, Variables},
};

pub(crate) fn read(service: &Field<'_>) -> BTreeMap<String, Filled> {
    let mut variables = Variables::default();
    for entry in service.list("env_file") {
        read_file(&entry, &mut variables);
    }
    let mut variables = variables.own;
    for (name, field) in service.map("environment") {
        let value = if matches!(field.item.value, Value::Null) {
            field.item.origin.variables.get(name, field.cx)
        } else {
            field.filled().cloned()
        };
        variables.extend(value.map(|value| (name.to_owned(), value)));
    }
    for (name, value) in &variables {
        service.record(&value.uses);
        if value.text.contains('\0') {
            service.refuse(format!("the variable {name} contains a zero byte: remove it"));
        }
    }
    variables
}

fn read_file(entry: &Field<'_>, variables: &mut Variables) -> Option<()> {
    let named = if entry.is_map() {
        entry.check_keys("path required format");
        entry.required("path")?
    } else {
        entry.clone()
    };
    let is_required = entry.flag("required") != Some(false);
    if !is_required && named.item.origin.folder.is_none() {
        return None;
    }
    let written = named.text()?;
    let is_raw = entry.word("format") == Some("raw");
    let exists = entry.ok(entry.item.origin.variables.read(&named.path(written)?, is_raw, variables, entry.cx))?;
    if !exists && is_required {
        entry.refuse(format!("{written} doesn't exist: create it (the project may include a sample to copy)"));
    }
    Some(())
}
