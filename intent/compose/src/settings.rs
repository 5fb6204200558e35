//! The settings for which Compose has no word, under `x-tombolo`, and the conditions on machines.

use intent::{DataRules, Intent, NO_HOSTS, PERMITTED_HOSTS, ParseError, parse};
use kernel::Quantity;
use manifests::shared::is_reach_entry;
use rear_proto::data::Lifetimes;

use crate::{amounts, field::Field};

const KEY: &str = "x-tombolo";

/// Returns the first of these places that has a setting.
fn setting<'a>(places: &[&Field<'a>], key: &str) -> Option<Field<'a>> {
    places.iter().find_map(|place| place.at(&[KEY, key]))
}

/// Returns the hosts of the internet that a service asks for.
pub(crate) fn reach<'a>(service: &Field<'a>, top: &Field<'a>) -> Vec<String> {
    service.get(KEY).inspect(|settings| settings.check_keys("reach size disk ephemeral"));
    if service.word("network_mode") == Some("none") {
        return vec![NO_HOSTS.to_owned()];
    }
    let Some(field) = setting(&[service, top], "reach") else {
        top.note("on a borrowed machine, containers can only reach the internet hosts that its owner allows");
        return vec![PERMITTED_HOSTS.to_owned()];
    };
    let entries = if field.is_list() { field.items() } else { vec![field] };
    let host = |entry: &Field<'_>| {
        let is_valid = |text: &&str| *text == NO_HOSTS || is_reach_entry(text);
        entry.parse("a host such as example.org, *.example.org or db.example.org:5432", |text| {
            Some(text).filter(is_valid).map(str::to_owned)
        })
    };
    let hosts: Vec<_> = entries.iter().filter_map(host).collect();
    if hosts.is_empty() { vec![NO_HOSTS.to_owned()] } else { hosts }
}

/// Returns the size of a volume from the first of these places that has one.
pub(crate) fn size(places: &[&Field<'_>]) -> Option<u64> {
    let field = places.iter().find_map(|place| place.at(&[KEY, "size"]))?;
    field.parse("a size such as 20Gi", |text| amounts::parse_bytes(text).filter(|bytes| *bytes >= 1 << 20))
}

/// Returns the rules for the files that a service writes outside of its volumes.
pub(crate) fn data<'a>(service: &Field<'a>, top: &Field<'a>) -> DataRules {
    let disk =
        setting(&[service, top], "disk").and_then(|field| field.parse("a size such as 20Gi", amounts::parse_bytes));
    let is_ephemeral = [service, top].iter().find_map(|place| place.get(KEY)?.flag("ephemeral")) == Some(true);
    DataRules {
        lifetimes: if is_ephemeral { Lifetimes::Kubernetes } else { Lifetimes::Docker },
        disk: disk.map_or(DataRules::COMPOSE.disk, Quantity::bytes),
        ..DataRules::COMPOSE
    }
}

/// Sets the price and the place of the application.
pub(crate) fn apply<'a, 'b: 'a>(top: &Field<'_>, services: impl Iterator<Item = &'a Field<'b>>, intent: &mut Intent) {
    if let Some(settings) = top.get(KEY) {
        settings.check_variables();
        settings.check_keys("reach size disk ephemeral price where");
    }
    let reason = |ParseError { path, why, .. }| if path.is_empty() { why } else { format!("{path}: {why}") };
    if let Some(price) = setting(&[top], "price") {
        (intent.ceiling, intent.gpu_ceiling) =
            price.ok(parse::ceilings(&price.item.to_node()).map_err(reason)).unwrap_or_default();
    }
    if let Some(place) = setting(&[top], "where") {
        intent.place = place.ok(parse::place(&place.item.to_node()).map_err(reason)).unwrap_or_default();
    }
    for field in services {
        let Some((platform, written)) = field.get("platform").zip(field.word("platform")) else { continue };
        let architecture = match written.split('/').collect::<Vec<_>>()[..] {
            ["linux"] => continue,
            ["linux", "x86_64", ..] => "amd64",
            ["linux", "aarch64", ..] => "arm64",
            ["linux", name, ..] | [name @ ("amd64" | "arm64")] => name,
            _ => {
                platform.refuse("only Linux is supported: write a platform such as linux/amd64");
                continue;
            }
        };
        let known = intent.place.architecture.get_or_insert_with(|| architecture.to_owned());
        if known != architecture {
            platform.refuse(format!("another service needs {known}: all services must use the same architecture"));
        }
    }
}
