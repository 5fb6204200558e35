//! Options that describe a workload without a file, for `submit --image` and `job run`.

use std::{collections::BTreeMap, path::PathBuf, str::FromStr};

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use client::{
    local_images::{self, Sending},
    logins::Logins,
};
use compose::env_file::{self, Dialect, Written};
use orchestrator::intent::{Constraints, Port, Protocol};
use rear_proto::{
    Selector,
    selector::{Bounds, Field, Filter, WordTest},
};
use serde::Serialize;
use system::text;

use crate::cli::paths;

/// The most bytes of a file with variables.
const MAX_ENV_FILE: usize = 64 << 10;

#[derive(Debug, Args)]
pub(super) struct Variables {
    /// An environment variable; if you omit the value, it is taken from your shell
    #[arg(short, long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// A file of environment variables, one per line
    #[arg(long, value_name = "FILE", value_parser = paths())]
    env_file: Vec<PathBuf>,
}

impl Variables {
    /// Returns the variables of the files, and of the options above them.
    pub(super) fn read(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let mut entries = Vec::new();
        for file in &self.env_file {
            let text = text::read(file, MAX_ENV_FILE).with_context(|| format!("cannot read {}", file.display()))?;
            let lines = env_file::parse(&text, Dialect::Plain)
                .map_err(|(line, why)| anyhow!("{}, line {line}: {why}", file.display()))?;
            entries.extend(lines.into_iter().map(|line| match line.value {
                Written::Literal(value) | Written::Template(value) => format!("{}={value}", line.name),
                Written::Inherited => line.name,
            }));
        }
        let variable = |entry: &String| match entry.split_once('=') {
            Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
            None => Ok((
                entry.clone(),
                std::env::var(entry).ok().with_context(|| {
                    format!("--env {entry} has no value: export it in your shell, or write {entry}=VALUE")
                })?,
            )),
        };
        entries.iter().chain(&self.env).map(variable).collect()
    }
}

/// One `--port`.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct PortOption {
    pub(super) port: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) local: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) protocol: Option<&'static str>,
}

impl FromStr for PortOption {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (text, protocol) = match text.strip_suffix("/udp") {
            Some(text) => (text, Some("udp")),
            None => (text.trim_suffix("/tcp"), None),
        };
        let number = |text: &str| {
            text.parse().ok().filter(|port| *port > 0).ok_or("use PORT or LOCAL:PORT with numbers from 1 to 65535")
        };
        let ports = text.trim_prefix("127.0.0.1:");
        if ports.matches(':').count() > 1 {
            return Err("leave out the address; to let other machines connect, run `tombolo port open` afterwards");
        }
        if ports.contains('-') {
            return Err("ranges aren't supported: give each port its own -p");
        }
        match ports.split_once(':') {
            Some((local, port)) => Ok(Self { port: number(port)?, local: Some(number(local)?), protocol }),
            None => Ok(Self { port: number(text)?, local: None, protocol }),
        }
    }
}

impl PortOption {
    /// Returns the port of a workload, named after its number.
    pub(super) fn to_port(self) -> Port {
        let protocol = if self.protocol.is_some() { Protocol::Udp } else { Protocol::Tcp };
        Port { protocol, ..Port::tcp(format!("{}-{}", self.protocol.unwrap_or("port"), self.port), self.port) }
    }
}

/// Parses `--where`, in which a name alone stands for `domain=NAME`.
pub(super) fn parse_place(text: &str) -> Result<Selector, <Selector as FromStr>::Err> {
    let name = text.to_ascii_lowercase();
    if rear_proto::limits::partner_name(&name).is_ok() { format!("domain={name}").parse() } else { text.parse() }
}

/// Returns the constraints that the option `--where` means.
pub(super) fn constraints(selector: Selector) -> anyhow::Result<Constraints> {
    let mut place = Constraints::default();
    for filter in selector.filters {
        match filter {
            Filter::Gpu(filter) => place.gpu.0.push(filter),
            Filter::Latency(Bounds::AtMost(latency)) => place.latency_ms = Some(latency),
            Filter::Word(Field::Location, WordTest::Is(word)) => place.location = Some(word),
            Filter::Word(Field::Architecture, WordTest::Is(word)) => place.architecture = Some(word),
            Filter::Word(Field::Tags, WordTest::Is(word)) => place.tags.push(word),
            Filter::Word(Field::Domain, WordTest::Is(word)) => place.domains.push(word),
            Filter::Word(Field::Domain, WordTest::In(words)) => place.domains.extend(words),
            Filter::Word(Field::Domain, WordTest::NotIn(words)) => place.not_domains.extend(words),
            other => bail!(
                "--where doesn't support '{other}': it accepts domain, location, architecture, tags, latency and conditions on GPUs. \
                 Set resources and the price with their own options, such as --memory"
            ),
        }
    }
    Ok(place)
}

/// Returns the option that sets a field of the intent.
pub(super) fn option_of(path: &str) -> String {
    let field = path.trim_start_matches("spec.").trim_start_matches("workloads[0]").trim_start_matches('.');
    let field = field.trim_start_matches("resources.").split(['.', '[']).next().unwrap_or_default();
    match field {
        "" | "pod" | "args" => "the command".to_owned(),
        "metadata" => "--name".to_owned(),
        "storage" => "--disk".to_owned(),
        "mounts" => "--mount".to_owned(),
        "wall" => "--time".to_owned(),
        "ports" => "--port".to_owned(),
        "price" => "--max-price".to_owned(),
        field => format!("--{field}"),
    }
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct LocalImageArgs {
    /// Don't send images from this machine; providers must find every image themselves
    #[arg(long)]
    no_local_images: bool,
}

impl LocalImageArgs {
    pub(crate) fn can_build(self) -> bool {
        !self.no_local_images && local_images::has_engine()
    }

    pub(crate) const fn parsed(self) -> Sending {
        if self.no_local_images { Sending::Forbidden } else { Sending::Allowed }
    }
}

#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    /// Send your logins for the images' registries to the providers, whose administrators can read them. By default,
    /// only this node uses the logins
    #[arg(long)]
    with_registry_auth: bool,
}

impl LoginArgs {
    pub(crate) const fn parsed(&self) -> Logins {
        Logins { are_shared: self.with_registry_auth }
    }
}
