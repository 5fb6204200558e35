//! `tombolo submit --image`: makes the document of an intent from options.

mod service;

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::anyhow;
use clap::Args;
use client::packages::Packages;
use client::submission::Gpus;
use documents::{Described, Origin};
use kernel::Quantity;
use orchestrator::{
    intent::{Constraints, DataRules, IMAGE_CPU, IMAGE_MEMORY, Intent, MAX_REPLICAS, PACKAGES_FOLDER, PERMITTED_HOSTS},
    local_images::{Source, escaped},
    parse,
};
use rear_proto::{Money, Rate, Selector, price::Currency};
use serde::Serialize;

use super::docker_options::DockerOptions;
use crate::{
    cells::Cell as _,
    cli::{
        arguments::{amounts, hosts::with_package_hosts},
        paths,
        workloads::options::{PortOption, Variables, constraints, option_of},
    },
    terminal,
};

/// Ports on which most programs serve pages. The name `http` gives a port an address for browsers.
const WEB_PORTS: [u16; 6] = [80, 3000, 5000, 8000, 8080, 8888];

#[derive(Debug, Args)]
#[command(next_help_heading = "Without a file")]
#[group(multiple = true, requires = "image", args = ["port", "cpu", "memory", "disk", "volume_size", "ephemeral", "gpu", "replicas", "max_price", "reach", "env", "env_file", "detach"])]
pub(super) struct ImageArgs {
    /// Run this container image (from a registry, built on this machine, or a `docker save` file), and wait until it
    /// runs; any remaining arguments are passed to its program
    #[arg(long)]
    pub(super) image: Option<String>,
    /// Install the packages of this file on this machine, and send them to every container: requirements.txt,
    /// pyproject.toml, uv.lock, a script with inline metadata, environment.yml or pixi.lock
    #[arg(long, value_name = "FILE", value_parser = paths(), help_heading = None::<&str>)]
    packages: Option<PathBuf>,
    /// A container port to make reachable on this machine, such as 80, 8080:80 or 53/udp
    #[arg(short, long, alias = "publish", value_name = "[LOCAL:]PORT")]
    port: Vec<PortOption>,
    /// CPU cores for each replica [default: 500m, plus spare cores if the offer is free of charge]
    #[arg(long, alias = "cpus", value_name = "CORES", value_parser = amounts::cores)]
    cpu: Option<Quantity>,
    /// Memory for each replica
    #[arg(short, long, default_value_t = IMAGE_MEMORY, value_name = "BYTES", value_parser = amounts::bytes)]
    memory: Quantity,
    /// Limit on the disk space that each replica may use; the space isn't reserved
    #[arg(long, default_value_t = DataRules::DOCKER.disk, value_name = "BYTES", value_parser = amounts::bytes)]
    disk: Quantity,
    /// The size of each volume of --volume [default: 2Gi]
    #[arg(long, value_name = "BYTES", value_parser = amounts::bytes)]
    volume_size: Option<Quantity>,
    /// Reset the container's files at each start, except for those in a --volume, so that they don't tie it to its
    /// provider
    #[arg(long)]
    ephemeral: bool,
    /// Number of GPUs for each replica, or `all` for those of the largest suitable machine
    #[arg(long, alias = "gpus", value_name = "NUMBER", value_parser = amounts::gpus)]
    gpu: Option<Gpus>,
    /// The number of replicas
    #[arg(long, default_value = "1", value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(..=i64::from(MAX_REPLICAS)))]
    replicas: u16,
    #[command(flatten)]
    variables: Variables,
    /// The name of a lab, or placement conditions such as 'domain=ben, gpu-memory>=24Gi'. When you submit files, each
    /// condition given here overrides a condition of the same kind in those files
    #[arg(long = "where", value_name = "SELECTOR", value_parser = crate::cli::workloads::options::parse_place, help_heading = None::<&str>)]
    place: Option<Selector>,
    /// The maximum price of each replica, such as 0.5EUR/h
    #[arg(long, value_name = "PRICE")]
    max_price: Option<Rate>,
    /// Restrict the container's internet access to these hosts [default: all hosts that the provider allows]
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    reach: Vec<String>,
    /// Print only the id, and don't wait
    #[arg(short, long, conflicts_with = "wait")]
    pub(super) detach: bool,
    #[command(flatten)]
    docker: DockerOptions,
}

/// The workload that the options describe.
pub(super) struct Container {
    pub(super) described: Described,
    file: File,
}

/// A file that describes the same workload.
#[derive(Serialize)]
#[serde(untagged)]
enum File {
    Intent(Box<Document>),
    Compose(serde_json::Value),
}

/// An intent as people write it, in the usual order of its fields.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    api_version: &'static str,
    kind: &'static str,
    metadata: Metadata,
    spec: Spec,
}

#[derive(Debug, Serialize)]
struct Metadata {
    name: String,
}

#[derive(Debug, Serialize)]
struct Spec {
    workloads: [Workload; 1],
    #[serde(rename = "where", skip_serializing_if = "serde_json::Map::is_empty")]
    place: serde_json::Map<String, serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    price: Option<Price>,
}

#[derive(Debug, Serialize)]
struct Workload {
    name: String,
    image: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    args: Vec<String>,
    resources: Resources,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    burstable: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<Port>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    env: BTreeMap<String, String>,
    replicas: u16,
    restart: &'static str,
    reach: Vec<String>,
    lifetimes: &'static str,
    disk: Quantity,
}

#[derive(Debug, Serialize)]
struct Resources {
    cpu: Quantity,
    memory: Quantity,
    #[serde(skip_serializing_if = "Option::is_none")]
    gpu: Option<u64>,
}

#[derive(Debug, Serialize)]
struct Port {
    name: String,
    #[serde(flatten)]
    option: PortOption,
}

#[derive(Debug, Serialize)]
struct Price {
    max: Money,
    currency: Currency,
    period: &'static str,
}

impl ImageArgs {
    /// Returns the workload, unless the options name no image. It may mount the `allowed` paths outside the current folder.
    pub(super) fn container(
        &self,
        name: Option<&str>,
        args: Vec<String>,
        allowed: Vec<PathBuf>,
    ) -> anyhow::Result<Option<Container>> {
        let Some(document) = self.document(name, args)? else { return Ok(None) };
        let plain = document.described()?;
        if self.docker.0.is_null() && self.gpu != Some(Gpus::All) {
            return Ok(Some(Container { described: plain, file: File::Intent(Box::new(document)) }));
        }
        let file = service::file(self, &document);
        let described = service::read(self, &file, plain.intent, allowed)?;
        Ok(Some(Container { described, file: File::Compose(file) }))
    }

    /// Returns the document for the options that an intent file can express.
    fn document(&self, name: Option<&str>, args: Vec<String>) -> anyhow::Result<Option<Document>> {
        let Some(image) = self.image.clone() else { return Ok(None) };
        let name = name.map_or_else(|| name_of(&image), str::to_owned);
        let workload = Workload {
            name: name.clone(),
            image: escaped(&image),
            args,
            resources: Resources {
                cpu: self.cpu.unwrap_or(IMAGE_CPU),
                memory: self.memory,
                gpu: self.gpu.map(|gpus| gpus.least().to_units()),
            },
            burstable: self.cpu.is_none(),
            ports: self.ports(),
            env: self.variables.read()?,
            replicas: self.replicas,
            restart: "on-interruption",
            lifetimes: if self.ephemeral { "kubernetes" } else { "docker" },
            disk: self.disk,
            reach: if self.reach.is_empty() {
                vec![PERMITTED_HOSTS.to_owned()]
            } else {
                with_package_hosts(&self.reach)
            },
        };
        let place = fields(&self.place.clone().map(constraints).transpose()?.unwrap_or_default())?;
        let price = self.max_price.map(|max_price| Price {
            max: max_price.amount,
            currency: max_price.currency,
            period: max_price.period.name(),
        });
        let spec = Spec { workloads: [workload], place, price };
        Ok(Some(Document { api_version: "tombolo/v1", kind: "Intent", metadata: Metadata { name }, spec }))
    }

    /// Returns the packages for an intent. Its first image decides the version of Python.
    pub(super) fn packages(&self, intent: &Intent) -> anyhow::Result<Option<Packages>> {
        let Some(file) = &self.packages else { return Ok(None) };
        let image = intent.workloads.iter().flat_map(|component| component.workload.image.references()).next();
        Packages::named(file, PACKAGES_FOLDER, image, Vec::new()).map(Some)
    }

    /// Applies `--where` to the placement conditions of a file.
    pub(super) fn constrain(&self, place: &mut Constraints) -> anyhow::Result<()> {
        let Some(selector) = self.place.clone() else { return Ok(()) };
        let mut all: serde_json::Map<_, _> = serde_json::from_value(serde_json::to_value(&*place)?)?;
        all.extend(fields(&constraints(selector)?)?);
        *place = serde_json::from_value(all.into())?;
        Ok(())
    }

    fn ports(&self) -> Vec<Port> {
        let web = self.port.iter().position(|port| port.protocol.is_none() && WEB_PORTS.contains(&port.port));
        let port = |(at, option): (usize, &PortOption)| {
            let numbered = || format!("{}-{}", option.protocol.unwrap_or("port"), option.port);
            Port { name: if Some(at) == web { "http".to_owned() } else { numbered() }, option: *option }
        };
        self.port.iter().enumerate().map(port).collect()
    }
}

impl Document {
    /// Returns the intent, as if a file had the document.
    fn described(&self) -> anyhow::Result<Described> {
        let parsed = parse::parse(&serde_json::to_string(self)?);
        let parsed = parsed.map_err(|error| anyhow!("{}: {}", option_of(&error.path), error.why))?;
        let intent = parsed.resolve(|path| Err(anyhow!("{path} is not an image")))?;
        Ok(Described::new(intent, Origin::Intent))
    }
}

impl Container {
    /// Prints its file, for programs or to be saved.
    pub(super) fn print(&self) -> anyhow::Result<()> {
        for note in &self.described.notes {
            terminal::eprint_line(&format!("note: {}", note.to_string().cell()));
        }
        Ok(terminal::print_line(&terminal::serialise(&self.file)?)?)
    }
}

/// Returns the constraints that are set.
fn fields(place: &Constraints) -> anyhow::Result<serde_json::Map<String, serde_json::Value>> {
    let mut fields: serde_json::Map<_, _> = serde_json::from_value(serde_json::to_value(place)?)?;
    fields.retain(|_, value| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty()));
    Ok(fields)
}

/// Returns the last part of an image's repository, as a valid name.
fn name_of(image: &str) -> String {
    let image = match Source::of(image) {
        Source::Archive(path) => path.rsplit('/').next().and_then(|name| name.split('.').next()).unwrap_or_default(),
        Source::Engine(name) => name,
        Source::Short(_) | Source::Registry => image,
    };
    let repository = image.split('@').next().and_then(|name| name.rsplit('/').next()).unwrap_or_default();
    super::valid_name(repository.split(':').next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use orchestrator::intent::{DEFAULT_WAIT, Image, Intent};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        image: ImageArgs,
        #[arg(long)]
        wait: bool,
    }

    fn intent(line: &str, args: &[&str]) -> anyhow::Result<Intent> {
        let Line { image, .. } = Line::try_parse_from(["submit"].into_iter().chain(line.split(' ')))?;
        let document = image.document(None, args.iter().map(|arg| (*arg).to_owned()).collect())?.unwrap();
        let Described { intent, .. } = document.described()?;
        let saved = parse::parse(&serde_saphyr::to_string(&document)?)?.resolve(|path| Err(anyhow!("{path}")))?;
        assert_eq!(saved, intent, "the saved file means the same");
        Ok(intent)
    }

    #[test]
    fn where_replaces_only_its_own_kind_of_condition_in_a_file() {
        let Line { image, .. } = Line::parse_from(["submit", "--where", "domain=carla"]);
        let in_file = Constraints { domains: vec!["ben".to_owned()], latency_ms: Some(20), ..Constraints::default() };
        let mut place = in_file.clone();
        image.constrain(&mut place).unwrap();
        assert_eq!(place, Constraints { domains: vec!["carla".to_owned()], ..in_file });
    }

    #[test]
    fn options_become_the_fields_of_an_intent() {
        let line = "--image ghcr.io:443/lab/My_App:1.2 -p 8080:80 -p 53/udp -p 8000 --replicas 3 --gpu 1 --max-price 0.5EUR/h \
                    --where domain=ben,gpu-memory>=24Gi";
        let intent = intent(line, &[]).unwrap();
        let component = &intent.workloads[0];
        assert_eq!((&*intent.name, component.replicas), ("my-app", 3));
        assert_eq!(component.workload.image, Image::Oci("ghcr.io:443/lab/My_App:1.2".to_owned()));
        let ports: Vec<_> =
            component.workload.ports.iter().map(|port| (&*port.name, port.port, port.protocol.is_tcp())).collect();
        assert_eq!(ports, [("http", 80, true), ("udp-53", 53, false), ("port-8000", 8000, true)]);
        assert_eq!(component.local, [("http".to_owned(), 8080)].into());
        assert_eq!(
            (intent.place.domains, intent.place.gpu.to_string()),
            (vec!["ben".to_owned()], "gpu-memory>=24Gi".to_owned())
        );
        assert_eq!(intent.ceiling, Some("0.5EUR/h".parse().unwrap()));
    }

    #[test]
    fn texts_that_look_like_yaml_stay_texts() {
        let args = ["-g", "a: b # c", "null", "", "~", "1.10", "two\nlines\n", " *x", "'\"", "$(HOME)"];
        let workload = intent("--image nginx -e A=no -e B=010 -e C=", &args).unwrap().workloads.remove(0).workload;
        assert_eq!(workload.args, args);
        assert_eq!(workload.env.values().collect::<Vec<_>>(), ["no", "010", ""]);
    }

    #[test]
    fn a_container_without_ports_waits_no_longer_than_a_server() {
        let intent = intent("--image redis", &[]).unwrap();
        assert_eq!((intent.wait, intent.wait_limit()), (None, DEFAULT_WAIT));
    }

    #[test]
    fn a_container_that_exits_stays_stopped_unless_it_was_stored_otherwise() {
        let intent = intent("--image redis", &[]).unwrap();
        assert!(intent.policy("redis").may_repeat() && !intent.workloads[0].workload.restart.after_failure());
        assert!(intent.with_former_restarts().workloads[0].workload.restart.after_failure());
    }

    #[test]
    fn only_a_written_amount_of_cpu_is_a_limit() {
        let bursts = |line| intent(line, &[]).unwrap().workloads[0].burstable_containers().contains(0);
        assert_eq!(["--image redis", "--image redis --cpu 500m"].map(bursts), [true, false]);
    }

    #[test]
    fn errors_name_the_option() {
        for (line, option) in
            [("--image nginx --cpu 0", "--cpu"), ("--image nginx -p 1:2:3", "--port"), ("-p 80", "--image")]
        {
            let error = intent(line, &[]).unwrap_err().to_string();
            assert!(error.contains(option), "{line}: {error}");
        }
    }
}
