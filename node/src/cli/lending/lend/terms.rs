//! Describes a loan to its provider: the amounts, the borrower, and the permissions of the borrower's workloads.

use daemon::{
    api::schema::{ClusterStatus, Flavour, LendingStatus, Lent, Limits, Loan, Rate, Status},
    config::{Config, RUNTIME, Runtime},
};
use kernel::{Quantity, Resource, Resources};
use orchestrator::intent::Ability;
use rear_proto::{Kind, Money, library, price};

use crate::cli::{
    cells::{self, Cell},
    output::{
        facts::{capacity, prices},
        guests,
    },
    process::settings::Settings,
};

const FULL_CLUSTER: &str = "nothing yet, since no machine in the cluster has capacity to spare\nto reserve less for \
     the cluster itself, lower `keep` in the Helm chart, or runtime.keep-percent; cordoned and tainted machines are \
     never lent";

/// Returns the facts of a loan, each with its label. `settings` and `status` are the machine's, if known, and `command`
/// changes its loans.
pub(super) fn describe(
    lent: &Lent,
    settings: Option<&Settings>,
    status: Option<&Status>,
    command: &str,
    is_named: bool,
) -> Vec<(&'static str, String)> {
    let Lent { loan, offers, others, other_zones, .. } = lent;
    let config = settings.map(|settings| &settings.config);
    let runtime = config.map(|config| &config.runtime);
    let cluster = status.and_then(|status| status.cluster.as_ref());
    let offers: Vec<&Flavour> = offers.iter().filter(|offer| offer.characteristics.runtimes.is_some()).collect();
    let all = offers.iter().fold(Resources::default(), |sum, offer| sum.saturating_add(&offer.characteristics.base.0));
    let amounts = match offers[..] {
        _ if status.is_some_and(Status::is_drained) => "nothing while the node is drained".to_owned(),
        [] if let Some(cluster) = cluster => closed_cluster(cluster).unwrap_or_else(|| FULL_CLUSTER.to_owned()),
        [] => {
            "nothing yet, since the machine has no offer: run `tombolo lend` on that machine to create one".to_owned()
        }
        _ => {
            let price = cluster.and(config).and_then(unit_price).unwrap_or_else(|| prices(&offers));
            format!("{}\n{price}", resources(&all.min(&ceiling(&loan.limit)), &offers))
        }
    };
    let name = loan.to.cell();
    let borrower = match (loan.joined, is_named) {
        _ if loan.is_pool => format!("all members of pool {name}, each up to the limit"),
        (true, _) => format!("{name}, who has joined and needs no invitation; use --to NAME to invite someone else"),
        (false, _) if loan.partner => {
            format!("{name}, a partner that may use the machine from now on; use --to NAME to invite someone else")
        }
        (false, true) => format!("the first domain that uses the invitation; that domain will be called {name}"),
        (false, false) => "the first domain that uses the invitation".to_owned(),
    };
    let mut facts =
        vec![("lends", amounts), ("limit", limit(&loan.limit, (!offers.is_empty()).then_some(&all))), ("to", borrower)];
    if lent.inherits {
        facts.push((
            "replaces",
            format!(
                "the previous key of {name}: that key can no longer use your machines, and the borrower's data is \
                 transferred to the new key"
            ),
        ));
    }
    if !other_zones.is_empty() {
        facts.push(("and more", format!("beyond this limit, through {}", zones(other_zones))));
    }
    if !others.is_empty() {
        facts.push(("also to", others.iter().map(other).collect::<Vec<_>>().join("\n")));
    }
    if !offers.is_empty() {
        facts.push(("runs", programs(&offers, runtime)));
        let isolation = status.and_then(|status| status.isolation.as_ref());
        facts.extend(isolation.map(|isolation| ("isolates", format!("with {}", isolation.cell()))));
        facts.extend(cluster.and(runtime).map(|runtime| ("isolates", pods(runtime))));
    }
    facts.push(("reaches", hosts(runtime)));
    facts.extend(runtime.and_then(data_sets).map(|text| ("data", text)));
    facts.extend(settings.and_then(Settings::describe_overrides).map(|names| ("ignores", names)));
    facts.extend(availability(status.and_then(|status| status.lending.as_ref()), &lent.offers));
    let to = match (loan.is_pool, is_named || !others.is_empty()) {
        (true, _) => format!(" --pool {name}"),
        (false, true) => format!(" --to {name}"),
        (false, false) => String::new(),
    };
    facts.push(("ends", format!("with `{command} --stop{to}`")));
    facts
}

/// Says why a cluster has no offers for partners, if its network is the cause.
pub(super) fn closed_cluster(cluster: &ClusterStatus) -> Option<String> {
    match (&cluster.problem, &cluster.remedy) {
        (Some(problem), Some(remedy)) => Some(format!("nothing yet, since {}\n{}", problem.cell(), remedy.cell())),
        _ if cluster.is_testing() => Some(
            "nothing yet, since the node is still examining the cluster: run `tombolo doctor` to check that it has \
             access"
                .to_owned(),
        ),
        _ => None,
    }
}

/// Describes the price from which those of a cluster's machines follow, unless they are free.
fn unit_price(config: &Config) -> Option<String> {
    let template = config.offer.iter().find(|offer| matches!(offer.kind, Kind::K8Slice(_)))?;
    let price::Price { amount, currency, period, .. } = template.price;
    let rate = |amount| Rate::from(&price::Rate { amount, currency, period }).cell();
    let gpus = template.gpu_price.map(|each| format!(", plus {} for each GPU", rate(each))).unwrap_or_default();
    (amount != Money(0))
        .then(|| format!("priced proportionally, at {} for {}{gpus}", rate(amount), capacity(&template.base, &[])))
}

/// Describes how a cluster isolates the pods of borrowers.
fn pods(runtime: &Runtime) -> String {
    let containers = match &*runtime.oci_runtime {
        "" => "standard containers, which share their machine's kernel".to_owned(),
        class => format!("the RuntimeClass {}", class.cell()),
    };
    format!("with NetworkPolicies, and {containers}")
}

/// Returns the facts about when a machine is lent. `lending` is only known if it is this machine.
pub(super) fn availability(lending: Option<&LendingStatus>, offers: &[Flavour]) -> Vec<(&'static str, String)> {
    let offers = || offers.iter().filter(|offer| offer.characteristics.runtimes.is_some());
    let is_priced = |offer: &Flavour| offer.price.rate.amount != Money(0);
    let chosen = lending.and_then(|lending| lending.notice);
    let notice = offers().map(|offer| offer.notice).max().unwrap_or(chosen);
    let place = if lending.is_some() { "" } else { " on that machine" };
    let firm = "when the borrower's workloads end";
    let mut returns = match (notice, offers().any(is_priced)) {
        (Some(notice), false) => format!("within {notice} when you need it; use --notice{place} to change this"),
        (Some(notice), true) => format!("within {notice} when you need it, except for offers with a price"),
        (None, true) => format!("{firm}, because paid workloads can't be preempted"),
        (None, false) if offers().any(|offer| offer.properties.additional.contains_key(rear::FIRM_PROPERTY)) => {
            format!("{firm}, because the offers are firm (they can't be preempted), as is always the case with Liqo")
        }
        (None, false) if chosen.is_some() => {
            format!("{firm}; they aren't preempted, because rear.keep-data = 0s would cause their data to be deleted")
        }
        (None, false) => format!("{firm}; --notice 2m{place} lets you take it back sooner"),
    };
    let Some(lending) = lending else { return vec![("returns", returns)] };
    if lending.guests.iter().any(|guest| guest.notice != notice) {
        returns.push_str("\nworkloads that are already running keep their original terms");
    }
    let hours = lending.hours.as_deref().map(|hours| ("hours", guests::hours(hours)));
    let now = [guests::closure(lending), guests::leaving(lending), guests::staying(lending)].into_iter().flatten();
    let now = now.reduce(|above, line| format!("{above}\n{line}")).map(|text| ("now", text));
    [("returns", returns)].into_iter().chain(hours).chain(now).collect()
}

/// Names zones through which a borrower has the machine without the loan.
pub(super) fn zones(names: &[String]) -> String {
    format!("{} {}", if names.len() == 1 { "zone" } else { "zones" }, names.join(", ").cell())
}

/// Names the hosts that a borrower's workloads may reach.
fn hosts(runtime: Option<&Runtime>) -> String {
    let Some(runtime) = runtime else { return "the hosts in the machine's `runtime.reach`".to_owned() };
    if runtime.reach.is_empty() {
        return "no hosts on the internet or your network; use --reach to allow some".to_owned();
    }
    let hosts = runtime.reach.iter().map(|host| if host == "*" { "the whole web" } else { host.as_str() });
    format!("{}, and no other host", hosts.collect::<Vec<_>>().join(", ").cell())
}

/// Names the folders that workloads can mount, if there are any.
pub(super) fn data_sets(runtime: &Runtime) -> Option<String> {
    let folders = runtime.data_set_folders().ok()?;
    let first = folders.keys().next()?;
    let names: Vec<_> = folders.iter().map(|(name, folder)| format!("{name} ({})", folder.display())).collect();
    Some(format!(
        "{}, read-only, as in `--mount /data=data:{first}`\nany borrower of this machine can copy everything in there",
        names.join(", ").cell()
    ))
}

fn ceiling(limits: &Limits) -> Resources {
    let mut most = Resources::default();
    for resource in Resource::ALL {
        *most.of_mut(resource) = limits.get(resource.name()).copied().unwrap_or(Quantity::MAX);
    }
    most
}

/// Describes every resource, also those of which there is none.
fn resources(amounts: &Resources, offers: &[&Flavour]) -> String {
    let gpus = if amounts.gpu.is_zero() { ", gpu 0" } else { "" };
    format!(
        "{}{gpus}, {}, {}",
        capacity(amounts, offers),
        amount(Resource::Storage, amounts),
        amount(Resource::Pods, amounts)
    )
}

fn amount(resource: Resource, amounts: &Resources) -> String {
    let amount = amounts.of(resource);
    match resource {
        Resource::Memory | Resource::Storage => format!("{} {}", resource.name(), cells::size(amount.to_units())),
        Resource::Cpu | Resource::Gpu | Resource::Pods => format!("{} {amount}", resource.name()),
    }
}

/// Describes a limit, and says where the machine offers less.
fn limit(limits: &Limits, offered: Option<&Resources>) -> String {
    if limits.is_empty() {
        return "none; use --cpu, --memory, --gpu or --storage to set one".to_owned();
    }
    let short = Resource::ALL.into_iter().filter_map(|resource| {
        (offered?.of(resource) < *limits.get(resource.name())?).then_some(amount(resource, offered?))
    });
    match short.collect::<Vec<_>>().join(", ") {
        short if short.is_empty() => cells::limits(limits),
        short => format!("{}\nbut the machine offers only {short}", cells::limits(limits)),
    }
}

fn other(Loan { to, limit, partner, is_pool, .. }: &Loan) -> String {
    let state = if *partner { "" } else { " (invited)" };
    let limit = if limit.is_empty() { "no limit".to_owned() } else { cells::limits(limit) };
    format!("{}{}{state}: {limit}", if *is_pool { "pool " } else { "" }, to.cell())
}

/// Names the programs that a borrower can run, and the sources of its images.
fn programs(offers: &[&Flavour], runtime: Option<&Runtime>) -> String {
    let runs = |word: &str| {
        offers.iter().flat_map(|offer| offer.characteristics.runtimes.iter().flatten()).any(|runtime| runtime == word)
    };
    let registries = runtime
        .map_or_else(|| "the machine's `runtime.registries`".to_owned(), |runtime| runtime.registries.join(", "));
    let library = runs(library::IMAGES).then(|| "the borrower's library".to_owned());
    let shared = runtime.map(|runtime| &runtime.shared_images).filter(|images| !images.is_empty());
    let shared = shared.map(|images| format!("this machine: {}", images.join(", ").cell()));
    let sources: Vec<String> =
        library.into_iter().chain(Some(registries.cell()).filter(|list| !list.is_empty())).chain(shared).collect();
    let containers = format!("containers with images from {}", sources.join("\nand from "));
    let place = if runtime.is_some() { "" } else { " on that machine" };
    let refusal = format!("no WebAssembly, which would run inside the daemon; use --wasm{place} to allow it");
    let refuses_components = runs(Ability::NoForeignComponents.word());
    match (runs(RUNTIME), runs(Ability::Components.word())) {
        (true, true) if refuses_components => format!("{containers}\nbut {refusal}"),
        (true, true) => format!("WebAssembly, and {containers}"),
        (true, false) => containers,
        (false, _) if refuses_components => format!("no containers, and {refusal}"),
        (false, _) => "WebAssembly, but no containers".to_owned(),
    }
}
