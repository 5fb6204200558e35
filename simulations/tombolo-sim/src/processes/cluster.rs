//! Starts the daemons of a plan, each a process on loopback: creates the domains, makes them partners, and waits until
//! all nodes know the peers that they need.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Context as _, anyhow, ensure};
use daemon::api::schema::{Candidate, Partner};
use kernel::Span;
use rear::offer::Offer;
use rear_proto::membership::Role;
use serde::Serialize;
use simulations::plan::{DomainPlan, NodePlan, Plan};

use tombolo::sandbox::{self, Node, PrivateDisk, Sandbox};

/// The maximum number of daemons; each is a process with threads, files and memory.
const MOST: usize = 48;
/// The size of disks that a fault will fill, and the free-space threshold below which their node refuses new promises,
/// in MiB.
const DISK_MIB: u64 = 64;
const FLOOR_MIB: u64 = 8;

/// Running daemons that know each other.
#[derive(Debug)]
pub(crate) struct DaemonCluster {
    // Declared before the sandbox, so that the processes end before their directories are removed.
    pub(crate) nodes: Vec<Node>,
    /// Each node's free-space threshold in MiB; below it, the node refuses new promises.
    pub(crate) free_space_floors: Vec<u64>,
    /// Deviations from the plan that the system forces, one sentence each.
    pub(crate) deviations: Vec<String>,
    pub(crate) sandbox: Sandbox,
}

/// A node to create.
struct PlannedNode<'a> {
    plan: &'a NodePlan,
    domain: &'a DomainPlan,
    /// Whether a fault will fill the node's disk.
    small_disk: bool,
}

impl DaemonCluster {
    /// Creates and starts the nodes of a plan. `small` returns whether a fault will fill a node's disk.
    ///
    /// # Errors
    /// If there are too many nodes, or one can't be created or does not connect to the others.
    pub(crate) async fn build(exe: &Path, plan: &Plan, small: impl Fn(usize) -> bool) -> anyhow::Result<Self> {
        ensure!(
            plan.nodes.len() <= MOST,
            "{} daemons are too many for one machine: use --nodes to run at most {MOST}",
            plan.nodes.len()
        );
        let sandbox = Sandbox::new(exe).context("cannot create a temporary directory")?;
        let mut domains: Vec<Vec<PlannedNode<'_>>> = plan.domains.iter().map(|_| Vec::new()).collect();
        for (number, node) in plan.nodes.iter().enumerate() {
            let at = usize::try_from(node.domain)?;
            let domain = plan.domains.get(at).context("a node belongs to an unknown domain")?;
            let planned = PlannedNode { plan: node, domain, small_disk: small(number) };
            domains.get_mut(at).context("a node belongs to an unknown domain")?.push(planned);
        }
        let building = domains.iter().map(|planned_nodes| build_domain(&sandbox, planned_nodes));
        let mut nodes = Vec::new();
        let mut floors = Vec::new();
        let mut deviations = Vec::new();
        for built in futures::future::try_join_all(building).await? {
            for (node, floor, deviation) in built {
                nodes.push(node);
                floors.push(floor);
                deviations.extend(deviation);
            }
        }
        deviations.sort();
        deviations.dedup();
        let mut cluster = Self { nodes, free_space_floors: floors, deviations, sandbox };
        cluster.use_catalogues(plan).await?;
        cluster.make_partners(plan).await?;
        cluster.wait_until_known(plan).await?;
        Ok(cluster)
    }

    /// Configures all supernodes to use all catalogues, and restarts them. The catalogues' addresses were unknown
    /// before.
    async fn use_catalogues(&mut self, plan: &Plan) -> anyhow::Result<()> {
        let is = |role: Role| move |(_, node): &(&Node, &NodePlan)| node.role == role;
        let of_plan = || self.nodes.iter().zip(&plan.nodes);
        let catalogues: Vec<&Node> = of_plan().filter(is(Role::Catalogue)).map(|(node, _)| node).collect();
        if catalogues.is_empty() {
            return Ok(());
        }
        let settings = sandbox::catalogue_settings(&catalogues);
        for (node, of_plan) in self.nodes.iter_mut().zip(&plan.nodes) {
            if of_plan.role == Role::Supernode {
                node.stop().await?;
                node.configure(&settings)?;
                node.start().await?;
            }
        }
        Ok(())
    }

    /// Makes domains partners, as planned.
    async fn make_partners(&self, plan: &Plan) -> anyhow::Result<()> {
        for (a, b) in &plan.partners {
            let first = |domain: &u32| {
                let mut of_plan = self.nodes.iter().zip(&plan.nodes);
                of_plan.find(|(_, node)| node.domain == *domain && node.role == Role::Supernode).map(|(node, _)| node)
            };
            let name = |domain: &u32| {
                let domain = usize::try_from(*domain).ok().and_then(|at| plan.domains.get(at));
                domain.map(|domain| domain.name.clone()).context("a partnership names an unknown domain")
            };
            let (one, other) = first(a).zip(first(b)).context(
                "a partner domain has no supernode: set 'supernodes' to at least 1 in its [[domains]] table",
            )?;
            self.sandbox.make_partners(one, other, &name(b)?, &name(a)?).await?;
        }
        Ok(())
    }

    /// Waits until all nodes know the partners, supernodes and offers that they need.
    async fn wait_until_known(&self, plan: &Plan) -> anyhow::Result<()> {
        let all = || self.nodes.iter().zip(&plan.nodes);
        for (node, of_plan) in all() {
            let has_partner =
                plan.partners.iter().any(|(first, second)| *first == of_plan.domain || *second == of_plan.domain);
            if has_partner && of_plan.role != Role::Catalogue {
                node.until_rows("/v1/partners", |partners: &[Partner]| !partners.is_empty()).await?;
            }
            let supernodes = all().filter(|(_, other)| other.domain == of_plan.domain && other.role == Role::Supernode);
            for (supernode, _) in supernodes.filter(|(other, _)| other.id() != node.id()) {
                node.wait_for_peer(supernode).await?;
                if !of_plan.offers.is_empty() {
                    let is_its = |one: &Candidate| one.seen.flavour.owner.to_string() == node.id();
                    supernode.until_rows("/v1/candidates", |all| all.iter().any(is_its)).await?;
                }
            }
        }
        Ok(())
    }
}

/// A created node, its free-space threshold, and a deviation from the plan, if the system forced one.
type CreatedNode = (Node, u64, Option<String>);

/// Creates the nodes of a domain, in the plan's order; the first is the issuer.
async fn build_domain(sandbox: &Sandbox, planned_nodes: &[PlannedNode<'_>]) -> anyhow::Result<Vec<CreatedNode>> {
    let Some((first, others)) = planned_nodes.split_first() else { return Ok(Vec::new()) };
    let role = first.plan.role.name();
    let first = build(
        sandbox,
        first,
        &["init", "--domain", &first.domain.name, "--role", role, "--no-offer", "--runtime", "wasm"],
    )
    .await?;
    let issuer = &first.0;
    let joining = others.iter().map(|planned| async move {
        let token = issuer.expect(&["domain", "invite", "--role", planned.plan.role.name()]).await?;
        let built =
            build(sandbox, planned, &["init", "--join", token.trim(), "--no-offer", "--runtime", "wasm"]).await?;
        built.0.wait_for_peer(issuer).await?;
        anyhow::Ok(built)
    });
    let others = futures::future::try_join_all(joining).await?;
    Ok([first].into_iter().chain(others).collect())
}

/// Creates a node and starts it.
async fn build(sandbox: &Sandbox, planned: &PlannedNode<'_>, init: &[&str]) -> anyhow::Result<CreatedNode> {
    let mut node = sandbox.node(&planned.plan.name.replace('/', "-"));
    let mut floor = daemon::config::Storage::default().floor_mib;
    let mut deviation = None;
    if planned.small_disk {
        match PrivateDisk::new(node.dir(), DISK_MIB).await {
            Ok(disk) => {
                node.use_disk(disk);
                floor = FLOOR_MIB;
            }
            Err(error) => {
                deviation = Some(format!(
                    "full disks: cannot create a small file system to fill up ({error:#}), so a full disk is simulated \
                     by restarting the daemon with an impossibly high setting for minimum free space"
                ));
            }
        }
    }
    node.expect(init).await.with_context(|| anyhow!("cannot create {}", planned.plan.name))?;
    node.use_loopback()?;
    node.configure(&settings(planned, floor)?)?;
    node.start().await?;
    Ok((node, floor, deviation))
}

/// Returns a node's settings as TOML.
fn settings(planned: &PlannedNode<'_>, floor_mib: u64) -> anyhow::Result<String> {
    #[derive(Serialize)]
    struct Offers<'a> {
        offer: &'a [Offer],
    }
    #[derive(Serialize)]
    #[serde(rename_all = "kebab-case")]
    struct Beside {
        transport: BTreeMap<&'static str, toml::Value>,
        storage: BTreeMap<&'static str, u64>,
    }
    let config = &planned.domain.config;
    // Nodes must detect a dead neighbour well within a lease, however short that is.
    let lease = config.contract.lease;
    let ping = Span((lease.0 / 3).clamp(250, 10_000));
    let redial = Span((lease.0 / 5).clamp(200, 10_000));
    let transport = BTreeMap::from([
        ("ping-every", ping.to_string().into()),
        ("ping-failures", 3.into()),
        ("redial-most", redial.to_string().into()),
    ]);
    let added = Beside { transport, storage: BTreeMap::from([("floor-mib", floor_mib)]) };
    let mut text = if planned.plan.dials_only { "listen = []\n".to_owned() } else { String::new() };
    text += &toml::to_string(config).context("cannot convert the settings to TOML")?;
    text += &toml::to_string(&added)?;
    if !planned.plan.offers.is_empty() {
        text += &toml::to_string(&Offers { offer: &planned.plan.offers })?;
    }
    Ok(text)
}
