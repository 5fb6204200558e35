//! The hosts of the internet that a pod asks for.

use intent::{NO_HOSTS, PERMITTED_HOSTS};

use crate::workloads::Template;

/// The annotation that narrows the hosts that a pod can reach.
pub const REACH: &str = "tombolo.io/reach";

/// Returns the entries of a workload's `reach`. Pods in a cluster reach the internet, so the default is all that the provider permits.
pub(crate) fn read(template: &Template, has_gpus: bool) -> Vec<String> {
    let Some((text, at)) = template.all_annotations().into_iter().find_map(|(all, at)| Some((all.get(REACH)?, at)))
    else {
        // Nearly all of these download a model, and would fail only after their large image has arrived.
        if has_gpus {
            template.at.note(
                "on a borrowed machine, the pod can download only from hosts that its provider permits in runtime.reach \
                 (none by default); blocked hosts are listed in the pod's log",
            );
        }
        return vec![PERMITTED_HOSTS.to_owned()];
    };
    let at = at.field(REACH);
    let entries: Vec<_> = text.split([',', ' ', '\n']).filter(|entry| !entry.is_empty()).map(str::to_owned).collect();
    if entries.is_empty() || entries == [NO_HOSTS] {
        return vec![NO_HOSTS.to_owned()];
    }
    match entries.iter().find(|entry| !is_entry(entry)) {
        Some(entry) => at.refuse(format!(
            "'{entry}' is not a host name: write names such as 'example.org, *.example.org, db.example.org:5432', \
             or only '{NO_HOSTS}'"
        )),
        None => at.note("the pod can reach these hosts only if its provider permits them in runtime.reach"),
    }
    entries
}

/// Returns whether a text is a name or a pattern, with or without a port. Containers can't open addresses.
pub fn is_entry(entry: &str) -> bool {
    let (host, port) = entry.split_once(':').unwrap_or((entry, "80"));
    let name = host.trim_prefix("*.");
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let is_name = is_plain && name.contains(|c: char| c.is_ascii_alphabetic()) && name != NO_HOSTS;
    (host == "*" || is_name) && port.parse::<u16>().is_ok_and(|port| port > 0)
}
