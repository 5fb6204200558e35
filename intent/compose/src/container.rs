//! The container of a service: its image, command, user and health check.

use manifests::shared::capabilities;
use rear_proto::pod::{Check, Container, PreStop, Probe};

use crate::{amounts, field::Field, names, ulimits, words};

/// Compose's defaults for a health check: the seconds between checks and for each, and the failures in a row.
const INTERVAL: u32 = 30;
const RETRIES: u32 = 3;

pub(crate) fn read(name: &str, service: &Field<'_>) -> Container {
    let mut container = Container {
        name: names::label(name),
        image: image(service).unwrap_or_default().to_owned(),
        always_pull: service.word("pull_policy") == Some("always"),
        working_dir: service.word("working_dir").map(str::to_owned),
        read_only: service.is_set("read_only"),
        // There is no terminal, but programs that wait for one don't end.
        stdin: service.is_set("stdin_open") || service.is_set("tty"),
        readiness_probe: service.get("healthcheck").and_then(|check| probe(&check)),
        stop_signal: service.word("stop_signal").map(str::to_owned),
        pre_stop: pre_stop(service),
        ulimits: ulimits::read(service),
        ..Container::default()
    };
    read_command(service, &mut container);
    read_user(service, &mut container);
    let given = capabilities(&service.texts("cap_add"), &service.texts("cap_drop"));
    if let Some(field) = service.get("cap_add") {
        given.note.into_iter().for_each(|text| field.note(text));
        given.refusal.into_iter().for_each(|text| field.refuse_service(name, &text));
    }
    (container.add_capabilities, container.drop_capabilities) = (given.added, given.dropped);
    let forbids_sudo = |option: &String| option.starts_with("no-new-privileges") && !option.ends_with("false");
    container.request_sudo(!service.texts("security_opt").iter().any(forbids_sudo));
    container
}

fn image<'a>(service: &Field<'a>) -> Option<&'a str> {
    // An invalid one has its own error.
    if service.item.get("image").is_none_or(|image| image.text() == Some("")) && service.get("build").is_none() {
        service.refuse("the image is missing: set 'image' or 'build'");
    }
    service.word("image")
}

fn read_command(service: &Field<'_>, container: &mut Container) {
    container.args = service.get("command").and_then(|field| words::read(&field)).unwrap_or_default();
    let Some(field) = service.get("entrypoint") else { return };
    let Some(entry_point) = words::read(&field) else { return };
    if entry_point.iter().any(|word| !word.is_empty()) {
        container.command = entry_point;
    } else if container.args.is_empty() {
        field.refuse("an empty entrypoint needs a command: set 'command'");
    } else {
        container.command = std::mem::take(&mut container.args);
    }
}

fn pre_stop(service: &Field<'_>) -> Option<PreStop> {
    let mut hooks = service.list("pre_stop").into_iter();
    let hook = hooks.next()?;
    hooks.for_each(|further| further.refuse("only one hook is supported: join the commands with sh -c '…'"));
    for (_, field) in hook.entries().into_iter().filter(|(key, _)| *key != "command") {
        field.refuse("a hook runs with the settings of its container: remove this key");
    }
    // A provider replaces no variables in a hook.
    words::plain(&hook.required("command")?).filter(|command| !command.is_empty()).map(PreStop::Command)
}

fn read_user(service: &Field<'_>, container: &mut Container) {
    // `${UID}:${GID}` leaves a colon in most shells.
    let Some(written) = service.word("user").map(|text| text.trim_end_matches(':')).filter(|text| !text.is_empty())
    else {
        return;
    };
    let id = |text: &str| if matches!(text, "root" | "") { Some(0) } else { text.parse().ok() };
    let (user, group) = written.split_once(':').map_or((written, None), |(user, group)| (user, Some(group)));
    match (id(user), group.map(id)) {
        (Some(user), None | Some(Some(_))) => (container.user, container.group) = (Some(user), group.and_then(id)),
        (None, _) | (_, Some(None)) => container.user_name = Some(written.to_owned()),
    }
}

/// Returns whether a service leaves its health check to its image.
pub(crate) fn has_image_check(service: &Field<'_>) -> bool {
    service.get("healthcheck").is_none_or(|check| check.get("test").is_none() && !check.is_set("disable"))
}

/// Reads a health check as a readiness probe: Compose doesn't restart unhealthy containers.
fn probe(check: &Field<'_>) -> Option<Probe> {
    check.check_keys("test interval timeout retries start_period start_interval disable");
    let test = check.get("test").filter(|_| !check.is_set("disable"))?;
    let shell = |script: &str| ["/bin/sh", "-c", script].map(str::to_owned).to_vec();
    let command = if test.is_list() {
        match check.texts("test").split_first().map(|(kind, rest)| (kind.as_str(), rest)) {
            None | Some(("NONE", _)) => return None,
            Some(("CMD", command @ [_, ..])) => command.to_vec(),
            Some(("CMD-SHELL", [script, more @ ..])) => [shell(script), more.to_vec()].concat(),
            Some(_) => return test.ok(Err("start the list with CMD or CMD-SHELL and a command, or write [NONE]")),
        }
    } else {
        shell(test.text()?)
    };
    // Zero stands for the default.
    let seconds = |key| {
        check.get(key).and_then(|field| amounts::seconds(&field)).filter(|seconds| *seconds > 0).unwrap_or(INTERVAL)
    };
    let failures = check.get("retries").and_then(|field| field.number()).filter(|count| *count > 0).unwrap_or(RETRIES);
    let period = seconds("interval");
    let timeout = seconds("timeout");
    Some(Probe { check: Check::Command(command), delay: 0, period, timeout, failures, successes: 1 })
}
