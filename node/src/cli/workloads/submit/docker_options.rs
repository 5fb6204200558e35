//! The options of `docker run` that an intent file can't express. Each becomes a key of a compose service, so the reader of compose
//! files decides whether it works, is left out with a note, or is refused.

use anyhow::{Context as _, bail, ensure};
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use serde_json::{Value, json};

pub(crate) const HEADING: &str = "As for `docker run`";

/// The keys of a service that the options have set; null if there are none.
#[derive(Debug)]
pub(super) struct DockerOptions(pub(super) Value);

/// Turns the text of an option into the value of its key.
type Reader = fn(&str) -> anyhow::Result<Value>;

/// The names of an option, the path of its key, and its reader. A flag has no reader.
const OPTIONS: [(&str, &str, Option<Reader>); 41] = [
    ("--volume", "volumes", Some(volume)),
    ("--mount", "volumes", Some(mount)),
    ("--tmpfs", "tmpfs", Some(item)),
    ("--shm-size", "shm_size", Some(text)),
    ("--restart", "restart", Some(text)),
    ("--entrypoint", "entrypoint", Some(item)),
    ("--workdir -w", "working_dir", Some(text)),
    ("-u", "user", Some(text)),
    ("--hostname", "hostname", Some(text)),
    ("--platform", "platform", Some(text)),
    ("--ulimit", "ulimits", Some(ulimit)),
    ("--group-add", "group_add", Some(item)),
    ("--cap-add", "cap_add", Some(item)),
    ("--cap-drop", "cap_drop", Some(item)),
    ("--security-opt", "security_opt", Some(item)),
    ("--read-only", "read_only", None),
    ("--interactive -i", "stdin_open", None),
    ("--tty -t", "tty", None),
    ("--pull", "pull_policy", Some(text)),
    ("--stop-timeout", "stop_grace_period", Some(seconds)),
    ("--health-cmd", "healthcheck.test", Some(text)),
    ("--health-interval", "healthcheck.interval", Some(text)),
    ("--health-timeout", "healthcheck.timeout", Some(text)),
    ("--health-retries", "healthcheck.retries", Some(text)),
    ("--health-start-period", "healthcheck.start_period", Some(text)),
    ("--network --net", "network_mode", Some(network)),
    ("--expose", "expose", Some(item)),
    ("--device", "devices", Some(item)),
    ("--runtime", "runtime", Some(text)),
    ("--privileged", "privileged", None),
    ("--pid", "pid", Some(text)),
    ("--ipc", "ipc", Some(text)),
    ("--init", "init", None),
    ("--add-host", "extra_hosts", Some(item)),
    ("--dns", "dns", Some(item)),
    ("--sysctl", "sysctls", Some(item)),
    ("--pids-limit", "pids_limit", Some(text)),
    ("--stop-signal", "stop_signal", Some(text)),
    ("--label -l", "labels", Some(item)),
    ("--log-driver", "logging.driver", Some(text)),
    ("--log-opt", "logging.options", Some(entry)),
];

/// The options that the help lists, with the names of their values. The guide to containers has the others.
const LISTED: [(&str, &str, &str); 8] = [
    (
        "--volume",
        "[SOURCE:]PATH[:ro]",
        "Mount a volume, or a copy of a file or folder of this machine, such as data:/data or ./site:/www:ro. You can \
         also write -v",
    ),
    ("--mount", "FIELDS", "The long form of --volume, such as type=volume,source=data,target=/data"),
    ("--shm-size", "BYTES", "The size of /dev/shm"),
    ("--restart", "POLICY", "When to restart: no, on-failure, always or unless-stopped [default: no]"),
    ("--entrypoint", "PROGRAM", "Run this program instead of the image's entrypoint"),
    ("--workdir", "PATH", "The working directory in the container"),
    ("-u", "USER[:GROUP]", "The user in the container. Without --from-backup, you can also write --user"),
    ("--platform", "PLATFORM", "Only run on this platform, such as linux/arm64"),
];

impl Args for DockerOptions {
    fn augment_args(command: Command) -> Command {
        command.args(OPTIONS.map(|(names, _, reader)| argument(names, reader)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for DockerOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut service = Value::Null;
        for (names, path, reader) in OPTIONS {
            let id = first_name(names);
            if reader.is_none() && matches.get_flag(id) {
                set(&mut service, path, true.into());
            } else if reader.is_some() {
                for value in matches.get_many::<Value>(id).into_iter().flatten() {
                    set(&mut service, path, value.clone());
                }
            }
        }
        Ok(Self(service))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Returns the option that sets the key at a path such as `cap_add[0]`.
pub(super) fn option_of(path: &str) -> Option<&'static str> {
    let (names, ..) = OPTIONS.iter().find(|(_, key, _)| path.starts_with(key) && top_key(path) == top_key(key))?;
    Some(first_name(names))
}

fn top_key(path: &str) -> &str {
    path.split(['.', '[']).next().unwrap_or(path)
}

fn first_name(names: &str) -> &str {
    names.split(' ').next().unwrap_or(names)
}

fn argument(names: &'static str, reader: Option<Reader>) -> Arg {
    let id = first_name(names);
    let mut argument = Arg::new(id).requires("image").help_heading(HEADING);
    for name in names.split(' ') {
        argument = match name.strip_prefix("--") {
            Some(long) if name == id => argument.long(long),
            Some(alias) => argument.alias(alias),
            None => argument.short(name.chars().nth(1)),
        };
    }
    argument = match reader {
        Some(reader) => argument.action(ArgAction::Append).value_name("VALUE").value_parser(reader),
        None => argument.action(ArgAction::SetTrue),
    };
    match LISTED.iter().find(|(name, ..)| *name == id) {
        Some((_, value, help)) => argument.value_name(*value).help(*help),
        None => argument.hide(true),
    }
}

/// Sets the key at a path. A repeated option adds to a list or a mapping, and replaces anything else.
fn set(service: &mut Value, path: &str, value: Value) {
    let mut place = service;
    for key in path.split('.') {
        place = &mut place[key];
    }
    match (place, value) {
        (Value::Array(items), Value::Array(more)) if path != "entrypoint" => items.extend(more),
        (Value::Object(entries), Value::Object(more)) => entries.extend(more),
        (place, value) => *place = value,
    }
}

#[expect(clippy::unnecessary_wraps, reason = "it is a `Reader`")]
fn text(text: &str) -> anyhow::Result<Value> {
    Ok(text.into())
}

#[expect(clippy::unnecessary_wraps, reason = "it is a `Reader`")]
fn item(text: &str) -> anyhow::Result<Value> {
    Ok(json!([text]))
}

fn entry(text: &str) -> anyhow::Result<Value> {
    let (name, value) = text.split_once('=').context("write NAME=VALUE")?;
    Ok(json!({ name: value }))
}

fn seconds(text: &str) -> anyhow::Result<Value> {
    let seconds: u32 = text.parse().ok().context("write a number of seconds")?;
    Ok(format!("{seconds}s").into())
}

fn ulimit(text: &str) -> anyhow::Result<Value> {
    let (name, limits) = text.split_once('=').context("write NAME=SOFT[:HARD], such as nofile=65536")?;
    let (soft, hard) = limits.split_once(':').unwrap_or((limits, limits));
    Ok(json!({ name: { "soft": soft, "hard": hard } }))
}

fn network(name: &str) -> anyhow::Result<Value> {
    match name {
        "bridge" | "default" | "none" => Ok(name.into()),
        "host" => bail!("containers cannot use the host's network: leave this option out, and list each port with -p"),
        _ => bail!(
            "workloads don't join Docker's networks: leave this option out, or put the containers that need each other \
             in a compose file, and run `tombolo submit FILE`"
        ),
    }
}

fn volume(text: &str) -> anyhow::Result<Value> {
    let is_valid = match text.split(':').collect::<Vec<_>>()[..] {
        [path] => path.starts_with('/'),
        [source, path] => !source.is_empty() && path.starts_with('/'),
        [source, path, options] => !source.is_empty() && path.starts_with('/') && !options.contains('/'),
        _ => false,
    };
    ensure!(is_valid, "write NAME:/PATH for a volume, or ./FOLDER:/PATH for a copy of a folder");
    item(text)
}

fn mount(text: &str) -> anyhow::Result<Value> {
    let mut mount = json!({ "type": "volume" });
    for field in text.split(',') {
        let (name, value) = field.split_once('=').unwrap_or((field, "true"));
        let (path, value) = match name {
            "type" | "consistency" => (name, value.into()),
            "source" | "src" => ("source", value.into()),
            "target" | "destination" | "dst" => ("target", value.into()),
            "readonly" | "ro" => ("read_only", is_true(value)?),
            "volume-nocopy" => ("volume.nocopy", is_true(value)?),
            "volume-subpath" => ("volume.subpath", value.into()),
            "tmpfs-size" => ("tmpfs.size", value.into()),
            _ => bail!("'{name}' isn't supported: write fields such as type=volume,source=data,target=/data,readonly"),
        };
        set(&mut mount, path, value);
    }
    Ok(json!([mount]))
}

fn is_true(value: &str) -> anyhow::Result<Value> {
    match value {
        "true" | "1" => Ok(true.into()),
        "false" | "0" => Ok(false.into()),
        _ => bail!("write true or false instead of '{value}'"),
    }
}
