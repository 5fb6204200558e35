//! Reads amounts of resources for all commands, and refuses those that can't have been meant.

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use client::submission::Gpus;
use daemon::api::schema::AmountsBody;
use kernel::{Quantity, Resource};
use rear_proto::{
    gpu::{cards, is_whole},
    operator::Quota,
};

use crate::{exit::WrongUsage, terminal};

/// A smaller number without a unit is too little for any program, and probably means megabytes, as in Slurm.
const LEAST_BYTES: u64 = 1_000_000;
/// More cores than the largest machines have.
const MOST_CORES: u64 = 2048;
const UNLIMITED: &str = "unlimited";

/// Options that each change one amount of a limit.
#[derive(Debug, Default, Args)]
pub(crate) struct LimitArgs {
    /// Change the limit on CPU cores, such as 4, 500m or unlimited
    #[arg(long, value_name = "CORES", value_parser = |text: &str| limit(Resource::Cpu, text))]
    cpu: Option<Quantity>,
    /// Change the limit on memory, such as 8Gi or unlimited
    #[arg(long, value_name = "BYTES", value_parser = |text: &str| limit(Resource::Memory, text))]
    memory: Option<Quantity>,
    /// Change the limit on GPUs, such as 0, 1 or unlimited
    #[arg(long, value_name = "NUMBER", value_parser = |text: &str| limit(Resource::Gpu, text))]
    gpu: Option<Quantity>,
    /// Change the limit on disk space, such as 100Gi or unlimited
    #[arg(long, value_name = "BYTES", value_parser = |text: &str| limit(Resource::Storage, text))]
    storage: Option<Quantity>,
}

impl LimitArgs {
    /// Returns the amounts that change.
    pub(crate) const fn body(&self) -> AmountsBody {
        AmountsBody { cpu: self.cpu, memory: self.memory, pods: None, storage: self.storage, gpu: self.gpu }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.body() == AmountsBody::default()
    }

    /// Returns the options for another command line, each after a space.
    pub(crate) fn options(&self) -> String {
        let shown =
            |amount: Quantity| if amount == Quota::UNLIMITED { UNLIMITED.to_owned() } else { amount.to_string() };
        self.body().given().map(|(resource, amount)| format!(" --{} {}", resource.name(), shown(amount))).collect()
    }
}

/// Reads a list such as `cpu=8,memory=16Gi`, or `none`.
pub(crate) fn list(text: &str) -> Result<AmountsBody, WrongUsage> {
    let mut amounts = AmountsBody::default();
    for part in text.split(',').filter(|_| text != "none") {
        let named = part.split_once('=').and_then(|(name, amount)| {
            Some((Resource::ALL.into_iter().find(|resource| resource.name() == name.trim())?, amount.trim()))
        });
        let (resource, amount) = named.ok_or_else(|| {
            WrongUsage(format!("invalid amounts '{text}': write them like cpu=8,memory=16Gi,pods=10"))
        })?;
        let amount = limit(resource, amount).map_err(|why| WrongUsage(format!("invalid amount '{part}': {why}")))?;
        *amounts.of_mut(resource) = Some(amount);
    }
    Ok(amounts)
}

/// Reads `2`, `0.5` or `500m`. Warns of `500`, which a large machine or a limit for many could mean.
pub(crate) fn cores(text: &str) -> anyhow::Result<Quantity> {
    let (number, unit) = split(text);
    let cores: Quantity = text.parse().ok().context("use a number of cores such as 2, 0.5 or 500m")?;
    ensure!(
        cores.is_zero() || !unit.starts_with(char::is_uppercase),
        "{unit} is a unit for bytes: write {number} for whole cores, or {number}m for thousandths of a core"
    );
    ensure!(
        cores.is_zero() || unit != "m" || cores.to_millis() > 0,
        "m means thousandths of a core: write {number} without the m"
    );
    if looks_like_thousandths(text) {
        terminal::eprint_line(&format!(
            "warning: cpu {text} means {text} cores: for thousandths of a core, write {text}m"
        ));
    }
    Ok(cores)
}

/// Machines have 128 or 192 cores, whereas people ask for 100m or 250m.
fn looks_like_thousandths(text: &str) -> bool {
    text.parse::<u64>().is_ok_and(|cores| cores > MOST_CORES || cores >= 100 && cores.is_multiple_of(50))
}

/// Reads `2Gi`, `2GiB`, `300M`, `300MB`, or Docker's `512m` and `2g`.
pub(crate) fn bytes(text: &str) -> anyhow::Result<Quantity> {
    size(text, LEAST_BYTES)
}

/// Reads a size for which a few thousand bytes make sense, as for a file or a component's scratch space.
pub(crate) fn few_bytes(text: &str) -> anyhow::Result<Quantity> {
    size(text, 1000)
}

/// Reads the GPUs of a replica: a whole number, or Docker's `all`.
pub(crate) fn gpus(text: &str) -> anyhow::Result<Gpus> {
    if text == "all" {
        return Ok(Gpus::All);
    }
    let count = number(text, "GPUs")?;
    ensure!(is_whole(count), "only the tasks of `job run` can share a GPU: write {}", cards(count));
    Ok(Gpus::Amount(count))
}

/// Reads the GPUs of a task, which may also be a part of one.
pub(crate) fn gpus_of_task(text: &str) -> anyhow::Result<Gpus> {
    if text == "all" { Ok(Gpus::All) } else { gpu_amount(text).map(Gpus::Amount) }
}

/// Reads `2`, `0.25` or `1/4`.
pub(crate) fn gpu_amount(text: &str) -> anyhow::Result<Quantity> {
    let part = text.strip_prefix("1/").and_then(|parts| Quantity::units(1).nanos().checked_div(parts.parse().ok()?));
    let amount = part.and_then(Quantity::from_nanos).or_else(|| number(text, "GPUs").ok());
    let amount = amount.context("give the number of GPUs, such as 1, or a part of one, such as 0.25 or 1/3")?;
    let below = amount.to_units();
    ensure!(is_whole(amount) || below == 0, "only a single GPU can be shared: write {below} or {}", below + 1);
    Ok(amount)
}

/// Reads the accelerators of a reservation, which an offer may sell in fractions.
pub(crate) fn accelerators(text: &str) -> anyhow::Result<Quantity> {
    number(text, "GPUs")
}

pub(crate) fn pods(text: &str) -> anyhow::Result<Quantity> {
    count(text, "workloads")
}

fn limit(resource: Resource, text: &str) -> anyhow::Result<Quantity> {
    match resource {
        // `loans` shows a missing limit as "all".
        _ if text == UNLIMITED || text == "all" => Ok(Quota::UNLIMITED),
        _ if text == "none" => bail!("write 0 to allow none, or {UNLIMITED} for no limit"),
        Resource::Cpu => cores(text),
        Resource::Memory | Resource::Storage => bytes(text),
        Resource::Gpu => count(text, "GPUs"),
        Resource::Pods => pods(text),
    }
}

fn number(text: &str, things: &str) -> anyhow::Result<Quantity> {
    let number = text.parse::<Quantity>().ok().filter(|_| !split(text).1.starts_with(char::is_uppercase));
    number.with_context(|| format!("give the number of {things}, such as 1"))
}

fn count(text: &str, things: &str) -> anyhow::Result<Quantity> {
    let count = number(text, things)?;
    let below = count.to_units();
    ensure!(is_whole(count), "{things} can't be divided: write {below} or {}", below + 1);
    Ok(count)
}

/// Reads a size, which needs a unit if it is less than `least`.
fn size(text: &str, least: u64) -> anyhow::Result<Quantity> {
    let (number, unit) = split(text);
    let upper = unit.to_uppercase();
    let suffix = match upper.split_at_checked(1) {
        Some((prefix, "I" | "IB")) => format!("{prefix}i"),
        Some(_) if unit == "m" && is_in_millibytes(text) => unit.to_owned(),
        Some((prefix, _)) if matches!(unit, "m" | "g" | "t") => format!("{prefix}i"),
        Some(("K", "" | "B")) => "k".to_owned(),
        Some(("B", "")) => String::new(),
        Some((prefix, "B")) => prefix.to_owned(),
        _ => unit.to_owned(),
    };
    let size: Quantity = format!("{number}{suffix}").parse().ok().context("use a size such as 512Mi, 4Gi or 300MB")?;
    match unit {
        _ if size.is_zero() || size.to_units() >= least => Ok(size),
        "" => bail!("a number without a unit means bytes: write {number}Mi or {number}Gi"),
        "b" | "B" => bail!("{number} bytes is too small: write {number}Mi or {number}Gi"),
        "u" | "n" => bail!("{unit} means a fraction of a byte: write {number}Mi"),
        _ => Ok(size),
    }
}

/// Kubernetes prints 1.2Gi as 1288490188800m. As mebibytes, such a number would be more than any machine has.
fn is_in_millibytes(text: &str) -> bool {
    text.parse::<Quantity>().is_ok_and(|size| size.to_units() >= LEAST_BYTES)
}

/// Rewrites the sizes in a selector such as `cpu>=2, memory>=512m` in Kubernetes' format, in which the daemon reads them.
pub(crate) fn in_selector(selector: &str) -> String {
    let mut filters = Vec::new();
    for filter in selector.split(',') {
        let (test, amount) = filter.split_once('=').unwrap_or((filter, ""));
        let is_size = matches!(test.trim_matches([' ', '<', '>']), "memory" | "storage");
        match bytes(amount.trim()) {
            Ok(size) if is_size => filters.push(format!("{test}={size}")),
            Ok(_) | Err(_) => filters.push(filter.to_owned()),
        }
    }
    filters.join(",")
}

/// Returns the number and the unit.
fn split(text: &str) -> (&str, &str) {
    let number = text.trim_end_matches(char::is_alphabetic);
    (number.trim(), &text[number.len()..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_named_one_by_one() {
        let expected = AmountsBody { cpu: "8".parse().ok(), memory: "16Gi".parse().ok(), ..AmountsBody::default() };
        assert_eq!(list("cpu=8, memory=16Gi").unwrap(), expected);
        assert_eq!(list("none").unwrap(), AmountsBody::default());
        for bad in ["", "8", "cpu", "cpu=", "cpu=lots", "cores=8", "cpu=8,,", "memory=4ü", "gpu=-1"] {
            assert!(list(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn mistakes_are_refused_with_a_suggestion() {
        for (typed, suggestion) in [
            ("memory=8", "8Gi"),
            ("storage=64000", "64000Mi"),
            ("cpu=4Gi", "write 4 "),
            ("cpu=500M", "500m"),
            ("cpu=0.5m", "write 0.5"),
            ("gpu=0.5", "0 or 1"),
            ("gpu=24Gi", "number of GPUs"),
            ("gpu=none", "write 0"),
        ] {
            assert!(list(typed).unwrap_err().to_string().contains(suggestion), "{typed}");
        }
    }

    #[test]
    fn the_units_of_docker_mean_the_same_everywhere() {
        for (typed, meant) in [("512m", "512Mi"), ("2000000m", "2000000Mi"), ("2g", "2Gi")] {
            assert_eq!(bytes(typed).unwrap(), meant.parse().unwrap());
            assert_eq!(few_bytes(typed).unwrap(), meant.parse().unwrap());
        }
        assert_eq!(in_selector("cpu>=500m, memory >= 512m,storage<=8"), "cpu>=500m, memory >=512Mi,storage<=8");
    }

    #[test]
    fn the_cores_of_a_large_machine_get_no_warning() {
        assert!(["100", "250", "1500", "4001"].into_iter().all(looks_like_thousandths));
        assert!(!["0", "50", "128", "192", "500m", "500.0"].into_iter().any(looks_like_thousandths));
    }

    #[test]
    fn usable_quantities_keep_their_meaning() {
        for (resource, all) in [
            (Resource::Cpu, "0 1m .5 +2 1500m 512 1k 1e3 1E3"),
            (Resource::Memory, "0 64Ki 500k 1.1Gi 4G 1E 1Ei 1e9 67108864 1288490188800m"),
            (Resource::Gpu, "0 1.0 2000m"),
        ] {
            for typed in all.split(' ') {
                assert_eq!(limit(resource, typed).unwrap(), typed.parse().unwrap(), "{typed}");
            }
        }
    }
}
