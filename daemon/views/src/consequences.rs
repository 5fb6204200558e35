//! What stopping, starting, restarting or deleting an intent would do to its data, in words.

use agent::Managers;
use daemon_schema::Consequences;
use kernel::{IntentId, Time};
use orchestrator::{
    view::KeptData,
    volumes::{VolumeUse, VolumeView},
};

use crate::{kept, warnings::listed};

const NO_VOLUMES: &str = "it has no volumes";

pub fn of_stop(managers: &Managers, now: Time, id: &IntentId) -> Consequences {
    let forecast = managers.orchestrator.forecast(id, now);
    let mut all = of_data(&forecast.after_stop, now);
    all.warnings.extend(lost_files(&forecast.losing_files));
    let volumes = managers.orchestrator.volumes_of(id);
    if let Some(VolumeView { application, .. }) = volumes.iter().find(|view| view.mounted_path().is_some()) {
        all.notes.push(format!(
            "what containers wrote to your folders stays at the provider until you run `tombolo volume fetch {application}`"
        ));
    }
    all
}

/// With a `workload` or a replica, only that one restarts.
pub fn of_restart(managers: &Managers, now: Time, id: &IntentId, workload: Option<&str>) -> Consequences {
    let mut losing = managers.orchestrator.forecast(id, now).losing_files_at_restart;
    let replicas = managers.orchestrator.workloads(id);
    let is_meant = |name: &String, wanted| {
        name == wanted || replicas.iter().any(|replica| replica.name == *name && replica.component == wanted)
    };
    losing.retain(|name| workload.is_none_or(|wanted| is_meant(name, wanted)));
    Consequences { notes: Vec::new(), warnings: Vec::from_iter(lost_files(&losing)) }
}

fn lost_files(replicas: &[String]) -> Option<String> {
    (!replicas.is_empty()).then(|| format!("the files of {} outside volumes are lost", listed(replicas)))
}

pub fn of_start(managers: &Managers, now: Time, id: &IntentId) -> Consequences {
    let mut all = Consequences::default();
    let expiry = managers.orchestrator.intent(id).and_then(|intent| intent.data_expiry);
    all.warnings.extend(expiry.filter(|at| *at <= now).and_then(kept::expiry).map(|expiry| expiry.text));

    let volumes = managers.orchestrator.volumes_of(id);
    for VolumeView { name, component, node, state, until, becomes_overdue, .. } in &volumes {
        let has_expired = !becomes_overdue && until.is_some_and(|until| until <= now);
        let fate = match state {
            VolumeUse::InUse | VolumeUse::Unused => continue,
            VolumeUse::Missing => "is missing",
            VolumeUse::Idle if has_expired => "has expired",
            VolumeUse::Idle => {
                all.notes.push(format!("{component} starts on {} with its volume '{name}'", node.short()));
                continue;
            }
        };
        all.warnings.push(format!(
            "the volume '{name}' {fate}, and {component} doesn't start without it. To start with empty volumes, run \
             `tombolo submit --delete-data FILE`"
        ));
    }
    if volumes.is_empty() {
        all.notes.push(NO_VOLUMES.to_owned());
    }
    all
}

pub fn of_deletion(managers: &Managers, now: Time, id: &IntentId) -> Consequences {
    if let Some(refusal) = unfetched(managers, id) {
        return Consequences { notes: Vec::new(), warnings: vec![refusal] };
    }
    let mut all = of_data(&managers.orchestrator.forecast(id, now).after_deletion, now);
    let mut workloads = managers.orchestrator.definition(id).into_iter().flat_map(|intent| &intent.workloads);
    if let Some(tasks) = managers.orchestrator.tasks(id) {
        let unfetched = if tasks.is_unfetched { ", which `tombolo job fetch` hasn't fetched," } else { "" };
        all.warnings.push(format!("its results{unfetched} are deleted"));
    } else if workloads.any(|component| !component.workload.image.references().is_empty()) {
        all.warnings.push("the files of its containers outside volumes are deleted".to_owned());
    }
    all
}

/// Returns why an intent can't be deleted, if containers may have written files to its mounts that haven't come home.
pub fn unfetched(managers: &Managers, id: &IntentId) -> Option<String> {
    let volumes = managers.orchestrator.volumes_of(id);
    let (path, name) = volumes.iter().find_map(|view| Some((view.unfetched_path()?, &view.application)))?;
    Some(format!(
        "what containers wrote to {path} is still at the provider: run `tombolo delete {name}` on the machine with that \
         folder, which fetches the files first, or add `--delete-data` to discard all of the workload's data"
    ))
}

/// Says how long the providers would keep the data.
fn of_data(forecast: &[KeptData], now: Time) -> Consequences {
    let mut all = Consequences::default();
    for data in forecast {
        let text = if data.until > now {
            kept::sentence(data, &format!("for {}", now.until(data.until).rounded()))
        } else if data.becomes_overdue {
            kept::row(data).text
        } else {
            format!("the data of {} is lost, because {} doesn't keep it", data.workload, data.node.short())
        };
        let list = if data.becomes_overdue { &mut all.notes } else { &mut all.warnings };
        list.push(text);
    }
    if forecast.is_empty() {
        all.notes.push(NO_VOLUMES.to_owned());
    }
    all
}
