//! Published ports, and their numbers on the user's machine.

use std::{collections::BTreeMap, ops::RangeInclusive};

use intent::Protocol;
use rear_proto::limits::MAX_PORTS;

use crate::{field::Field, tree::Value};

/// A port of a service that the user's machine leads to.
pub(crate) struct Published<'a> {
    pub(crate) field: Field<'a>,
    pub(crate) target: u16,
    pub(crate) protocol: Protocol,
    /// Its number on the user's machine; `None` for any.
    pub(crate) local: Option<u16>,
    pub(crate) loopback_only: bool,
}

/// An entry of `ports`, in either form.
struct Entry<'a> {
    address: &'a str,
    local: &'a str,
    target: &'a str,
    protocol: &'a str,
}

pub(crate) fn read<'a>(service: &Field<'a>, top: &Field<'a>) -> Vec<Published<'a>> {
    let mut ports: Vec<Published<'a>> = Vec::new();
    for field in service.list("ports") {
        for port in read_entry(&field).unwrap_or_default() {
            match ports.iter().find(|known| (known.target, known.protocol) == (port.target, port.protocol)) {
                Some(known) if known.local == port.local => {}
                Some(_) => {
                    let target = port.target;
                    field.refuse(format!("port {target} can only be published on one local port: remove the others"));
                }
                None if ports.len() == MAX_PORTS => {
                    field.refuse(format!("a service can publish at most {MAX_PORTS} ports: remove some"));
                }
                None => ports.push(port),
            }
        }
    }
    // A malformed `expose` is no reason to refuse the file.
    for field in service.get("expose").filter(Field::is_list).iter().flat_map(Field::items) {
        let Value::Text(entry) = &field.item.value else { continue };
        let Some(numbers) = entry.text.strip_suffix("/udp") else { continue };
        let is_published = |number| ports.iter().any(|port| (port.target, port.protocol) == (number, Protocol::Udp));
        let is_closed = range(numbers).is_some_and(|mut numbers| !numbers.all(is_published));
        if is_closed && top.map("services").len() > 1 {
            field.refuse(format!("other services can only reach published UDP ports: add '{numbers}/udp' to `ports`"));
        }
    }
    ports
}

fn read_entry<'a>(field: &Field<'a>) -> Option<Vec<Published<'a>>> {
    let Entry { address, local, target, protocol } = if field.is_map() { long(field)? } else { short(field.text()?) };
    let protocol = match &*protocol.to_lowercase() {
        "" | "tcp" => Protocol::Tcp,
        "udp" => Protocol::Udp,
        other => return field.ok(Err(format!("the protocol '{other}' is not available: use tcp or udp"))),
    };
    let invalid = |text| format!("'{text}' is not a port from 1 to 65535: write a mapping such as 8080:80");
    let targets = field.ok(range(target).ok_or_else(|| invalid(target)))?;
    let locals =
        if matches!(local, "" | "0") { None } else { Some(field.ok(range(local).ok_or_else(|| invalid(local)))?) };
    let locals = match locals {
        Some(locals) if locals.len() == targets.len() => Some(locals),
        // Compose takes any free port of the range.
        Some(_) if targets.len() == 1 => None,
        Some(_) => {
            return field
                .ok(Err("the local and container port ranges differ in length: give both the same number of ports"));
        }
        None => None,
    };
    let loopback_only = address.starts_with("127.") || matches!(address, "[::1]" | "::1");
    if !loopback_only {
        field.cx.note(
            "ports",
            "by default, published ports can only be reached from this machine: see 'tombolo port open'",
        );
    }
    let mut locals = locals.into_iter().flatten();
    let port = |target| Published { field: field.clone(), target, protocol, local: locals.next(), loopback_only };
    Some(targets.take(MAX_PORTS + 1).map(port).collect())
}

fn short(text: &str) -> Entry<'_> {
    let (numbers, protocol) = text.trim().split_once('/').unwrap_or((text.trim(), ""));
    let (outside, target) = numbers.rsplit_once(':').unwrap_or(("", numbers));
    let (address, local) = outside.rsplit_once(':').unwrap_or(("", outside));
    Entry { address, local, target, protocol }
}

fn long<'a>(field: &Field<'a>) -> Option<Entry<'a>> {
    field.check_keys("target published host_ip protocol name app_protocol mode");
    let word = |key| field.word(key).unwrap_or_default();
    let target = field.required("target")?.text()?;
    Some(Entry { address: word("host_ip"), local: word("published"), target, protocol: word("protocol") })
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty() && *range.start() > 0)
}

/// Gives up the local numbers that the node cannot open; it then takes free ones.
pub(crate) fn choose_local<'a, 'b: 'a>(
    services: impl Iterator<Item = (&'b str, &'a mut Vec<Published<'b>>)>,
    may_listen: fn(u16) -> bool,
) {
    let mut taken = BTreeMap::new();
    for (name, ports) in services {
        for port in ports {
            let Some(local) = port.local else { continue };
            let why = match taken.insert((port.protocol, local), name) {
                Some(other) => format!("local port {local} is already forwarded to {other}"),
                None if may_listen(local) => continue,
                None => format!("this user doesn't have permission to listen on port {local}"),
            };
            port.field.note(format!("{why}: the service will use a free port instead (see 'tombolo intents')"));
            port.local = None;
        }
    }
}
