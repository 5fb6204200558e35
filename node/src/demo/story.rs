//! The code that all stories share: submits an intent at a node without capacity, prints each step as it happens,
//! fetches the workload's page, and checks that all resources are released.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context as _, bail, ensure};
use daemon::api::schema::{
    Allocation, AllocationKind, AllocationStatus, Amounts, Candidate, Contract, Flavour, Intent, Partner, Phase,
    Reservation, ReservationState, Router, Status, Submitted,
};
use kernel::NodeId;
use rear_proto::StepManager;
use serde::Deserialize as _;
use serde_json::Value;

use super::{
    Outcome, Phases,
    printer::{NodeNames, Printer},
};
use crate::{
    cells::{Cell as _, short_id},
    sandbox::{Node, Sandbox},
};

/// The workload: serves a page that names the node or domain that runs it.
const COMPONENT: &[u8] = include_bytes!("../../../examples/hello.wasm");
const INTENT: &str = include_str!("../../../examples/hello.yaml");

/// Returns the settings of the provider's offer.
pub(super) fn offer() -> String {
    let architecture = system::architecture();
    format!(
        r#"
[[offer]]
name = "spare"
characteristics = {{ architecture = "{architecture}", cpu = "4", memory = "4Gi", pods = "32" }}
price = {{ amount = "0.08", currency = "EUR", period = "hour" }}

[offer.policies.partitionable]
min = {{ cpu = "100m", memory = "64Mi", pods = "1" }}
step = {{ cpu = "100m", memory = "64Mi", pods = "1" }}
"#
    )
}

/// A story: its nodes, and the expected outcome.
pub(super) struct Story<'a> {
    /// The story's number.
    pub(super) number: u8,
    /// The number of different steps.
    pub(super) steps: usize,
    /// The names of all nodes, the borrower first.
    pub(super) names: NodeNames,
    /// The node that receives the intent.
    pub(super) borrower: &'a Node,
    /// The supernodes that relay the contract, from the borrower's side on.
    pub(super) relays: &'a [&'a Node],
    /// The node that must run the workload.
    pub(super) provider: &'a Node,
    /// The text that the page must contain.
    pub(super) page_names: &'a str,
    /// Whether the borrower must not learn the provider's identity.
    pub(super) hidden: bool,
}

impl Story<'_> {
    /// Returns all nodes that are party to a contract.
    fn parties(&self) -> impl Iterator<Item = &Node> {
        [self.borrower].into_iter().chain(self.relays.iter().copied()).chain([self.provider])
    }

    /// Submits the intent, prints each step as it happens, and checks the outcome. Runs `meanwhile` while the workload
    /// runs.
    pub(super) async fn run(
        &self,
        printer: &Printer,
        sandbox: &Sandbox,
        meanwhile: impl AsyncFnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<Outcome> {
        let before = available(self.provider).await?;
        printer.node(&self.names, self.provider.id(), &format!("offers {}", offered(self.provider).await?))?;
        printer.node(&self.names, self.borrower.id(), "has no capacity of its own")?;

        let file = sandbox.path().join("hello.yaml");
        fs::write(sandbox.path().join("hello.wasm"), COMPONENT).context("cannot write the component")?;
        fs::write(&file, INTENT).context("cannot write the intent")?;
        printer.command("borrower", "submit hello.yaml")?;
        let file = file.to_str().context("the path of the temporary directory is not valid UTF-8")?;
        let Submitted { id } = Submitted::deserialize(self.borrower.json(&["submit", file]).await?)?;
        let id = id.to_string();

        let mut shown = BTreeSet::new();
        let mut show_steps = |intent: &Intent| -> anyhow::Result<bool> {
            // Until the node has agreed with a provider, the story is not known and steps may be renumbered.
            if !intent.phase.is_searching() {
                let mut new = intent.steps.iter().flatten().filter(|step| shown.insert((*step).clone()));
                new.try_for_each(|step| printer.step(&self.names, step))?;
            }
            Ok(matches!(intent.phase, Phase::Running | Phase::Failed | Phase::Deleted))
        };
        let mut failure = None;
        let has_ended = |intent: &Value| {
            let has_ended = Intent::deserialize(intent).map_err(Into::into).and_then(|intent| show_steps(&intent));
            has_ended.unwrap_or_else(|error| {
                failure = Some(error);
                true
            })
        };
        let intent = self.borrower.follow(&id, has_ended).await?;
        if let Some(error) = failure {
            return Err(error);
        }
        let intent = Intent::deserialize(intent)?;
        ensure!(intent.phase == Phase::Running, "the workload failed: {}", intent.reason.unwrap_or_default());
        let phases = phases(&intent);

        printer.message("LIST_FLAVOURS", &self.names, &hops(&intent, StepManager::DM))?;
        printer.message("RESERVE_FLAVOUR", &self.names, &hops(&intent, StepManager::CM))?;
        self.check_contracts(printer).await?;
        meanwhile().await?;
        let fetched = fetch(printer, &intent).await?;
        printer.phases(phases)?;
        let secret = !self.hidden || self.check_hidden(printer)?;

        printer.command("borrower", "delete hello --wait")?;
        self.borrower.expect(&["delete", &id, "--wait"]).await?;
        let restored = self.check_released(printer, &before).await?;

        let own_steps = intent.steps.iter().flatten().filter(|step| step.story == intent.story);
        let steps: BTreeSet<_> = own_steps.map(|step| step.step).collect();
        let reason = if intent.story != self.number {
            Some(format!("the demo followed workflow {} instead of workflow {}", intent.story, self.number))
        } else if steps.len() != self.steps {
            Some(format!("{} of {} steps were recorded", steps.len(), self.steps))
        } else if !fetched.contains(self.page_names) {
            Some(format!("the page does not name {}: {fetched}", self.page_names))
        } else if !secret {
            Some("the provider's id or one of its addresses has leaked to the borrower".to_owned())
        } else {
            (!restored).then(|| "some resources were not released".to_owned())
        };
        let ok = reason.is_none();
        let steps = steps.len();
        let story = self.number;
        Ok(Outcome { story, ok, steps, phases_ms: phases, fetched: Some(fetched), restored, reason })
    }

    /// Prints the contracts. Checks that both parties of each hop have the same contract, and that each hop's contract
    /// names the next one.
    async fn check_contracts(&self, printer: &Printer) -> anyhow::Result<()> {
        let parties: Vec<_> = self.parties().collect();
        let mut backing = None;
        for hop in parties.windows(2) {
            let [buyer, seller] = hop else { continue };
            let ours = live_contract(buyer, buyer.id(), seller.id()).await?;
            let theirs = live_contract(seller, buyer.id(), seller.id()).await?;
            let terms = |contract: &Contract| {
                (contract.id, contract.digest, contract.partition, contract.price.clone(), contract.backed_by)
            };
            ensure!(
                terms(&ours) == terms(&theirs),
                "buyer and seller have different contracts: {ours:?} and {theirs:?}"
            );
            ensure!(
                backing.is_none_or(|digest| digest == ours.digest),
                "a contract resells the capacity of {backing:?}, but the next contract on the route to the provider \
                 is {}",
                ours.digest
            );
            backing = ours.backed_by;
            let pair = format!("{} ↔ {}", self.names.name_of(buyer.id()), self.names.name_of(seller.id()));
            let id = short_id(&ours.id);
            let digest = short_id(&ours.digest);
            let partition = ours.partition;
            let price = ours.price.cell();
            printer.print_detail("contract", &format!("{pair}: {partition} for {price}"))?;
            printer
                .verbose()
                .print_detail("", &format!("buyer and seller both store contract {id}… with the digest {digest}…"))?;
        }
        ensure!(
            backing.is_none(),
            "the provider's contract should sell the provider's own capacity, but resells that of {backing:?}"
        );
        for (index, node) in parties.iter().enumerate() {
            let kind = match index {
                0 => AllocationKind::VirtualNode,
                _ if index + 1 == parties.len() => AllocationKind::Node,
                _ => AllocationKind::Forwarding,
            };
            let is_active = |one: &Allocation| one.status == AllocationStatus::Active && one.kind == kind;
            node.until_rows("/v1/allocations", |all| all.iter().any(is_active)).await?;
            printer.verbose().print_detail("", &format!("{kind} Active at the {}", self.names.name_of(node.id())))?;
        }
        Ok(())
    }

    /// Checks that none of the borrower's files contain the provider's id or addresses.
    fn check_hidden(&self, printer: &Printer) -> anyhow::Result<bool> {
        let id: NodeId = self.provider.id().parse().context("invalid node id")?;
        let mut needles = vec![id.0.to_vec(), self.provider.id().as_bytes().to_vec()];
        let plain = |address: &String| address.split("/p2p/").next().unwrap_or(address).as_bytes().to_vec();
        needles.extend(self.provider.addresses().iter().map(plain));
        let found = contains_any(self.borrower.dir(), &needles)?;
        if !found {
            printer.print_detail("hidden", "no file of the borrower contains the provider's id or addresses")?;
        }
        Ok(!found)
    }

    /// Checks that all resources are released, and prints the result.
    async fn check_released(&self, printer: &Printer, before: &[Amounts]) -> anyhow::Result<bool> {
        let after = available(self.provider).await?;
        let restored = after == before;
        let resources = |all: &[Amounts]| all.first().copied().cell();
        if restored {
            printer
                .verbose()
                .print_detail("available", &format!("{} at the provider, as before", resources(&after)))?;
        } else {
            printer.print_detail(
                "available",
                &format!("{} at the provider; it was {}", resources(&after), resources(before)),
            )?;
        }
        let mut remaining = 0;
        for node in self.parties() {
            remaining +=
                node.rows("/v1/contracts").await?.iter().filter(|contract: &&Contract| contract.is_live()).count();
            remaining += node
                .rows("/v1/reservations")
                .await?
                .iter()
                .filter(|reservation: &&Reservation| reservation.state == ReservationState::Held)
                .count();
            remaining += node
                .rows("/v1/allocations")
                .await?
                .iter()
                .filter(|allocation: &&Allocation| allocation.is_live())
                .count();
            remaining += node.rows::<Router>("/v1/routers").await?.len();
        }
        let what = if remaining == 0 {
            "no contract, allocation or router".to_owned()
        } else {
            format!("{remaining} entries")
        };
        printer.print_detail("left over", &what)?;
        Ok(restored && remaining == 0)
    }
}

/// Returns the nodes through which a manager's request has passed, from the steps that they have recorded.
fn hops(intent: &Intent, manager: StepManager) -> Vec<&str> {
    let manager = format!("{manager:?}");
    let mut steps: Vec<_> = intent.steps.iter().flatten().filter(|step| step.story == intent.story).collect();
    steps.sort_by_key(|step| step.step);

    let mut nodes = Vec::new();
    for step in steps {
        // The response passes through the same nodes again.
        if *step.manager == manager && !nodes.contains(&step.node.as_str()) {
            nodes.push(step.node.as_str());
        }
    }
    nodes
}

/// Waits until a supernode has an offer of a node.
pub(super) async fn wait_for_offer(supernode: &Node, node: &str) -> anyhow::Result<()> {
    let is_its = |one: &Candidate| one.seen.flavour.owner.to_string() == node;
    supernode.until_rows("/v1/candidates", |all| all.iter().any(is_its)).await
}

/// Stops the nodes of a story. An error of the story takes precedence over theirs.
pub(super) async fn finish(result: anyhow::Result<Outcome>, nodes: &mut [Node]) -> anyhow::Result<Outcome> {
    let stopped = futures::future::join_all(nodes.iter_mut().map(Node::stop)).await;
    let outcome = result?;
    stopped.into_iter().collect::<anyhow::Result<()>>()?;
    Ok(outcome)
}

/// Waits until a node knows a partner of its domain.
pub(super) async fn wait_for_partner(node: &Node) -> anyhow::Result<()> {
    node.until_rows("/v1/partners", |partners: &[Partner]| !partners.is_empty()).await
}

/// Waits until a catalogue has offers.
pub(super) async fn wait_for_catalogue(catalogue: &Node) -> anyhow::Result<()> {
    catalogue.until_rows("/v1/status", |all: &[Status]| all.iter().any(|status| status.catalogued > 0)).await
}

/// Returns whether any file in or below a directory contains any of these byte strings.
fn contains_any(directory: &Path, needles: &[Vec<u8>]) -> anyhow::Result<bool> {
    for entry in fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))? {
        let path = entry?.path();
        let found = if path.is_dir() {
            contains_any(&path, needles)?
        } else {
            let bytes = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
            needles.iter().any(|needle| bytes.windows(needle.len()).any(|window| window == needle))
        };
        if found {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Fetches the workload's page from the address that the borrower returns.
pub(super) async fn fetch(printer: &Printer, intent: &Intent) -> anyhow::Result<String> {
    let endpoint = intent.workloads.first().and_then(|workload| workload.endpoints.first());
    let url = &endpoint.context("the workload is running, but has no endpoint")?.url;
    let response = reqwest::get(url).await.with_context(|| format!("cannot fetch {url}"))?.error_for_status()?;
    let page = response.text().await?.trim_end().to_owned();
    printer.verbose().print_detail("address", url)?;
    printer.print_detail("page", &page)?;
    Ok(page)
}

/// Returns the node's only live contract between two parties.
async fn live_contract(node: &Node, buyer: &str, seller: &str) -> anyhow::Result<Contract> {
    let of_both = |one: &Contract| one.buyer.to_string() == buyer && one.seller.to_string() == seller;
    let mut contracts: Vec<Contract> = node.rows("/v1/contracts").await?;
    contracts.retain(|one| one.is_live() && of_both(one));
    match contracts.as_slice() {
        [one] => Ok(one.clone()),
        others => bail!("expected one live contract between {buyer} and {seller}, found {}", others.len()),
    }
}

/// Returns the available resources of each of a node's flavours.
pub(super) async fn available(node: &Node) -> anyhow::Result<Vec<Amounts>> {
    Ok(node.rows("/v1/flavours").await?.iter().map(|flavour: &Flavour| flavour.available).collect())
}

/// Describes a node's offer.
async fn offered(node: &Node) -> anyhow::Result<String> {
    let flavours: Vec<Flavour> = node.rows("/v1/flavours").await?;
    let flavour = flavours.first().context("the provider offers nothing")?;
    Ok(format!("{} for {}", flavour.available, flavour.price.rate.cell()))
}

/// Returns the duration of each phase.
pub(super) fn phases(intent: &Intent) -> Phases {
    let phases = intent.phases_ms;
    Phases {
        discover: phases.discover.unwrap_or(0),
        reserve: phases.reserve.unwrap_or(0),
        peer: phases.peer.unwrap_or(0),
        deploy: phases.deploy.unwrap_or(0),
        total: phases.total.unwrap_or(0),
    }
}
