//! Merges a later file into an earlier one, and a service into the one that it extends.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use crate::{
    mounts,
    tree::{Item, Rule, Value},
    variables::Filled,
};

/// The mappings in which a key without a value has a meaning.
const ASSIGNMENTS: [&str; 3] = ["args", "environment", "labels"];
/// The most entries of two lists that are compared with each other. No published file has a tenth of that.
const MAX_COMPARED: usize = 512;

/// Brings the keys of a service that have two forms into the one that merges.
pub(crate) fn lengthen(service: &mut Item) {
    for (key, item) in service.entries_mut() {
        item.value = match (key.as_str(), &item.value) {
            ("environment" | "labels", Value::List(items)) => as_map(items, assignment),
            ("build", Value::Text(_)) => Value::Map(vec![("context".to_owned(), item.with(item.value.clone()))]),
            ("depends_on", Value::List(items)) => as_map(items, dependency),
            ("networks", Value::List(items)) => as_map(items, |item, name| (name.text.clone(), item.with(Value::Null))),
            ("dns" | "dns_search" | "env_file" | "tmpfs", Value::Text(name)) if name.text.is_empty() => Value::Null,
            ("dns" | "dns_search" | "env_file" | "tmpfs", Value::Text(_)) => {
                Value::List(vec![item.with(item.value.clone())])
            }
            _ => continue,
        };
    }
    for (key, item) in service.get_mut("build").into_iter().flat_map(Item::entries_mut) {
        if let ("additional_contexts" | "args" | "extra_hosts" | "labels" | "ssh", Value::List(items)) =
            (key.as_str(), &item.value)
        {
            item.value = as_map(items, assignment);
        }
    }
}

/// Turns a list of texts into a mapping, in which the last of equal keys counts. An item of another type keeps its number as its key.
fn as_map(items: &[Item], entry: impl Fn(&Item, &Filled) -> (String, Item)) -> Value {
    let entries = items.iter().enumerate().map(|(at, item)| match &item.value {
        Value::Text(filled) => entry(item, filled),
        Value::Null | Value::Invalid(_) | Value::List(_) | Value::Map(_) => (at.to_string(), item.clone()),
    });
    Value::Map(entries.collect::<BTreeMap<_, _>>().into_iter().collect())
}

fn assignment(item: &Item, filled: &Filled) -> (String, Item) {
    let Some((name, text)) = filled.text.split_once('=') else { return (filled.text.clone(), item.with(Value::Null)) };
    (name.to_owned(), item.with(Value::Text(Filled { text: text.to_owned(), uses: filled.uses.clone() })))
}

/// Spells out the defaults of a dependency, since they replace an earlier condition.
fn dependency(item: &Item, name: &Filled) -> (String, Item) {
    let defaults = [("condition", "service_started"), ("required", "true")];
    let entries = defaults.map(|(key, text)| (key.to_owned(), item.with(Value::Text(text.into()))));
    (name.text.clone(), item.with(Value::Map(entries.into())))
}

/// Returns `own` merged into something that it takes over from elsewhere. Messages about the whole name the place of `own`.
pub(crate) fn over(mut base: Item, own: Item) -> Item {
    base.clear_rules();
    base.origin = Rc::clone(&own.origin);
    base.line = own.line;
    merge(&mut base, own, "");
    base
}

/// Merges `later` into `earlier`; both are the values of `key`.
pub(crate) fn merge(earlier: &mut Item, later: Item, key: &str) {
    let is_replaced = matches!(key, "command" | "entrypoint" | "test") && !matches!(earlier.value, Value::Map(_));
    if is_replaced || later.rule != Rule::Merge {
        *earlier = later;
        return;
    }
    match (&mut earlier.value, later.value) {
        (Value::Map(entries), Value::Map(more)) => {
            let has_assignments = ASSIGNMENTS.contains(&key);
            let places: BTreeMap<_, _> = entries.iter().enumerate().map(|(at, (key, _))| (key.clone(), at)).collect();
            for (key, item) in more {
                match places.get(&key) {
                    Some(at) if has_assignments && matches!(item.value, Value::Null) => entries[*at].1 = item,
                    Some(at) => merge(&mut entries[*at].1, item, &key),
                    None => entries.push((key, item)),
                }
            }
        }
        (Value::List(items), Value::List(more)) => append(items, more, key),
        (_, Value::Null) => {}
        (_, value) => *earlier = Item { value, ..later },
    }
}

/// Adds the entries that the list under `key` doesn't have yet. The readers of ports, secrets, configs and `env_file` also
/// recognise an entry that is repeated in another form.
fn append(items: &mut Vec<Item>, more: Vec<Item>, key: &str) {
    if key == "volumes" {
        let targets: BTreeSet<_> = more.iter().filter_map(mounts::target).collect();
        items.retain(|item| mounts::target(item).is_none_or(|target| !targets.contains(&target)));
    }
    // The same path names another file in another folder.
    let is_compared = key != "env_file" && items.len() + more.len() <= MAX_COMPARED;
    for item in more {
        if !(is_compared && items.iter().any(|known| known.is_same(&item))) {
            items.push(item);
        }
    }
}
