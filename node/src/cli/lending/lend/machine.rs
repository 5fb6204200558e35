//! The changes that `lend` makes to the configuration of its node.

use std::{net::IpAddr, path::Path};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use client::{Client, routes};
use daemon::{
    api::schema::Flavour,
    config::{Config, ContainerEngine, RUNTIME, runs_containers, with_containers, with_offers, with_setting},
    data_dir::DataDir,
    measure,
    overrides::Setting,
};
use rear_proto::{Kind, library::Reference, price::Rate};
use system::home;

use crate::{
    cli::{arguments::hosts::with_package_hosts, lending::setup, process::settings::Settings},
    exit::WrongUsage,
    terminal,
};

/// The port of an address without one.
const USUAL_PORT: u16 = 7401;
/// The value that empties a list.
const NONE: &str = "none";
/// The end of a multiaddress for QUIC.
const QUIC: &str = "/quic-v1";

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Node settings (apply to all borrowers and to your own domain)")]
pub(super) struct MachineArgs {
    /// The price of each of the machine's offers, such as 0.50EUR/h; using part of an offer costs proportionally less.
    /// In a cluster, the price of one core with 1 GiB of memory [default: unchanged, initially 0]
    #[arg(long, value_name = "RATE")]
    price: Option<Rate>,
    /// Let workloads reach this host, such as example.org or '*.hf.co'; may be repeated. 'packages' stands for the usual
    /// package indexes and model hubs, and '*' for the whole web. 'none' removes the hosts that were allowed before
    #[arg(long, value_name = "HOST", value_parser = host)]
    reach: Vec<String>,
    /// Also allow borrowers to pull images from this registry; may be repeated. 'none' removes the registries that were
    /// allowed before
    #[arg(long, value_name = "HOST", value_parser = host)]
    registry: Vec<String>,
    /// Offer a folder of this machine as a data set, which jobs mount read-only with `--mount /DIR=data:NAME`; may be
    /// repeated. A borrower can copy everything in it. NAME=none stops offering it
    #[arg(long = "data", value_name = "NAME=FOLDER", value_parser = data_set)]
    data_sets: Vec<DataSet>,
    /// Let borrowers run WebAssembly although this machine runs containers. It runs inside the daemon, so a bug in its
    /// sandbox could give them control of the container engine or the cluster
    #[arg(long)]
    wasm: bool,
    /// Undo --wasm
    #[arg(long, conflicts_with = "wasm")]
    no_wasm: bool,
    /// The name or address at which other networks reach this node, if a router forwards its port, or 'none'
    #[arg(long, value_name = "HOST[:PORT]", value_parser = external_addresses)]
    address: Option<Addresses>,
}

/// The multiaddresses of a host, for QUIC and TCP.
#[derive(Debug, Clone)]
struct Addresses(Vec<String>);

#[derive(Debug, Clone)]
struct DataSet {
    name: String,
    /// An absolute path without links; `None` to stop offering it.
    folder: Option<String>,
}

impl MachineArgs {
    pub(super) const fn is_empty(&self) -> bool {
        !self.has_terms() && self.address.is_none()
    }

    pub(super) const fn has_terms(&self) -> bool {
        self.price.is_some()
            || !self.reach.is_empty()
            || !self.registry.is_empty()
            || !self.data_sets.is_empty()
            || self.lends_wasm().is_some()
    }

    /// Returns the new value of `runtime.lend-wasm`, if an option sets it.
    const fn lends_wasm(&self) -> Option<bool> {
        if self.wasm || self.no_wasm { Some(self.wasm) } else { None }
    }

    pub(super) const fn has_address(&self) -> bool {
        self.address.is_some()
    }

    pub(super) fn apply(&self, settings: &mut Settings, data: &DataDir) -> anyhow::Result<()> {
        let config = &settings.config;
        // The chart's node only has a TCP port.
        let only_tcp = !config.listen.is_empty() && !config.listen.iter().any(|address| address.contains(QUIC));
        let usable = |Addresses(all): &Addresses| {
            all.iter().filter(|address| !(only_tcp && address.ends_with(QUIC))).cloned().collect()
        };
        let chosen = [
            self.price.map(Setting::Price),
            self.changed_hosts(config)?.map(Setting::Reach),
            (!self.registry.is_empty())
                .then(|| Setting::Registries(extended(&config.runtime.registries, &self.registry))),
            self.changed_data_sets(config, data)?.map(Setting::DataSets),
            self.lends_wasm().map(Setting::LendWasm),
            self.address.as_ref().map(usable).map(Setting::ExternalAddresses),
        ];
        chosen.into_iter().flatten().try_for_each(|setting| settings.choose(setting))
    }

    /// Returns the new value of `runtime.reach`, if the options change it.
    fn changed_hosts(&self, config: &Config) -> anyhow::Result<Option<Vec<String>>> {
        if self.reach.is_empty() {
            return Ok(None);
        }
        let mut runtime = config.runtime.clone();
        runtime.reach = extended(&runtime.reach, &with_package_hosts(&self.reach));
        runtime.allowed_hosts().map_err(anyhow::Error::msg)?;
        Ok(Some(runtime.reach))
    }

    /// Returns the new value of `runtime.data-sets`, if the options change it.
    fn changed_data_sets(&self, config: &Config, data: &DataDir) -> anyhow::Result<Option<Vec<String>>> {
        if self.data_sets.is_empty() {
            return Ok(None);
        }
        let mut runtime = config.runtime.clone();
        for DataSet { name, folder } in &self.data_sets {
            runtime.data_sets.retain(|entry| entry.split_once('=').is_none_or(|(known, _)| known != name));
            let Some(folder) = folder else { continue };
            let private = data.path().canonicalize()?;
            ensure!(
                !private.starts_with(folder) && !Path::new(folder).starts_with(&private),
                "{folder} would show borrowers this node's keys or other borrowers' files in {}: offer another folder",
                private.display()
            );
            runtime.data_sets.push(format!("{name}={folder}"));
        }
        runtime.data_set_folders().map_err(anyhow::Error::msg)?;
        Ok(Some(runtime.data_sets))
    }

    /// Refuses a new data set that containers can't read.
    pub(super) async fn check_data_sets(&self, config: &Config) -> anyhow::Result<()> {
        let uses_engine = config.runtime.containers == ContainerEngine::Docker && runs_containers(config);
        for folder in self.data_sets.iter().filter(|_| uses_engine).filter_map(|data_set| data_set.folder.as_ref()) {
            if let Some(cause) = daemon::containers::try_data_set(config, folder.as_ref()).await {
                bail!(
                    "containers can't read {folder} ({cause}): make it readable for the user that runs the container \
                     engine. With SELinux, also run `chcon -R -t container_file_t {}`",
                    shell_words::quote(folder)
                );
            }
        }
        Ok(())
    }

    /// Refuses these options for a node whose configuration this command doesn't change.
    pub(super) fn refuse_changes(&self) -> Result<(), WrongUsage> {
        if self.is_empty() {
            return Ok(());
        }
        let text = "--price, --reach, --registry, --data, --wasm and --address only work if your user owns the node: \
            edit the config.toml of this node instead, and restart the node";
        Err(WrongUsage(text.to_owned()))
    }
}

/// Lets the node run containers if the machine has an engine, and offer the machine if it offers nothing.
pub(in crate::cli::lending) async fn offer_machine(
    settings: &mut Settings,
    data: &DataDir,
    client: &Client,
) -> anyhow::Result<()> {
    let config = settings.config.clone();
    if config.runtime.containers == ContainerEngine::Kubernetes {
        return Ok(());
    }
    let engine = containers::check_engine().await;
    if !system::IS_LINUX {
        terminal::eprint_line(&format!("note: {}", system::NEEDS_LINUX));
    } else if let Err(problem) = &engine
        && !runs_containers(&config)
    {
        // A daemon that is configured for containers reports its own problem.
        terminal::eprint_line(&format!("note: borrowers can't run containers: {problem}. Then repeat this command"));
    }
    let flavours: Vec<Flavour> = client.read(routes::flavours()).await?;
    let has_offer = flavours.iter().any(|flavour| flavour.characteristics.runtimes.is_some())
        || config.offer.iter().any(|offer| matches!(offer.kind, Kind::K8Slice(_)));
    if !has_offer {
        let programs = setup::programs(engine.is_ok() || runs_containers(&config), &config).await;
        let machine = measure::machine(data.path(), programs.engine_free().await)?;
        let offers = machine.offers(&programs.runtimes, &programs.gpus);
        settings.change("offer", |text| with_offers(text, &offers))?;
    }
    if engine.is_err() || runs_containers(&config) {
        return Ok(());
    }
    if settings.is_read_only {
        terminal::eprint_line(&format!(
            "note: borrowers can't run containers, because {} is read-only. To allow them, edit that file wherever it \
             is managed: add \"{RUNTIME}\" to `runtimes` in [vfabric] and in each offer, and restart the node",
            settings.path.display()
        ));
        return Ok(());
    }
    let runtimes = extended(&config.vfabric.runtimes, &[RUNTIME.to_owned()]);
    settings.change("runtimes", |text| with_containers(&with_setting(text, "vfabric", "runtimes", runtimes)?))
}

/// Lets a domain's first node ask the router for its ports when it begins to lend, unless its file has decided that.
pub(super) fn map_ports(settings: &mut Settings) -> anyhow::Result<()> {
    let config = &settings.config;
    let has_offered_nothing = config.role_is_default && config.offer.is_empty();
    let needs_router = config.listens_for_other_machines() && config.external_addresses.is_empty();
    let is_undecided = !settings.is_read_only && !settings.is_in_file("transport", "map-ports");
    if has_offered_nothing && needs_router && is_undecided {
        settings.set("transport", "map-ports", true)?;
    }
    Ok(())
}

/// Returns a list with the new entries that it lacks; with [`NONE`] among them, only the new ones.
fn extended(known: &[String], new: &[String]) -> Vec<String> {
    let known = if new.iter().any(|entry| entry == NONE) { &[] } else { known };
    known.iter().chain(new.iter().filter(|entry| *entry != NONE && !known.contains(entry))).cloned().collect()
}

/// Parses a host or a pattern of hosts, with an optional port.
fn host(text: &str) -> Result<String, &'static str> {
    let is_host =
        !text.is_empty() && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.:*[]".contains(letter));
    is_host
        .then(|| text.to_owned())
        .ok_or("specify a single host without a scheme or a path, like example.org or example.org:8443")
}

/// Parses `NAME=FOLDER`.
fn data_set(text: &str) -> anyhow::Result<DataSet> {
    let (name, written) = text.split_once('=').context("write NAME=FOLDER, as in imagenet=/data/imagenet")?;
    Reference::of_data_set(name).map_err(|refusal| anyhow::anyhow!("{}", refusal.text()))?;
    let name = name.to_owned();
    if written == NONE {
        return Ok(DataSet { name, folder: None });
    }
    let Some(folder) = home::expand(Path::new(written)).canonicalize().ok().filter(|folder| folder.is_dir()) else {
        bail!("{written} is not a folder on this machine");
    };
    let folder = folder.to_str().context("the folder's path is not valid UTF-8: rename it")?.to_owned();
    Ok(DataSet { name, folder: Some(folder) })
}

/// Parses a host with an optional port.
fn external_addresses(text: &str) -> Result<Addresses, String> {
    if text == NONE {
        return Ok(Addresses(Vec::new()));
    }
    let wrong = || "use an address such as lab.example.org, 192.0.2.1:7401 or [2001:db8::1]:7401".to_owned();
    let (host, port) = match text.rsplit_once(':').filter(|_| text.parse::<IpAddr>().is_err()) {
        Some((host, port)) => (host, port.parse().map_err(|_| wrong())?),
        None => (text, USUAL_PORT),
    };
    let is_name =
        !host.is_empty() && host.chars().all(|letter| letter.is_ascii_alphanumeric() || "-.".contains(letter));
    let host = match host.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(ip)) => format!("/ip4/{ip}"),
        Ok(IpAddr::V6(ip)) => format!("/ip6/{ip}"),
        Err(_) if is_name => format!("/dns/{host}"),
        Err(_) => return Err(wrong()),
    };
    Ok(Addresses(vec![format!("{host}/udp/{port}{QUIC}"), format!("{host}/tcp/{port}")]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_loan_asks_the_router_unless_the_file_has_decided_that() {
        for (text, is_changed) in [
            ("role-is-default = true\n", true),
            ("role-is-default = true\n[transport]\nmap-ports = false\n", false),
            ("role-is-default = true\nlisten = ['/ip4/127.0.0.1/tcp/0']\n", false),
            ("role = 'supernode'\n", false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let data = DataDir::new(folder.path());
            std::fs::write(data.config(), text).unwrap();
            let mut settings = Settings::read(&data).unwrap();
            map_ports(&mut settings).unwrap();
            assert_eq!(settings.changes == ["map-ports"], is_changed, "{text}");
        }
    }

    #[test]
    fn an_address_is_a_name_or_an_ip_address_with_an_optional_port() {
        for (text, address) in [
            ("lab.example.org", "/dns/lab.example.org/tcp/7401"),
            ("192.0.2.1:443", "/ip4/192.0.2.1/tcp/443"),
            ("2001:db8::1", "/ip6/2001:db8::1/tcp/7401"),
            ("[2001:db8::1]:9", "/ip6/2001:db8::1/tcp/9"),
        ] {
            assert_eq!(external_addresses(text).unwrap().0[1], address);
        }
        for wrong in ["", ":1", "lab:port", "https://lab", "a/b"] {
            assert!(external_addresses(wrong).is_err(), "{wrong}");
        }
    }
}
