//! Sums of the agent's tables.

use std::collections::BTreeMap;

use agent::Managers;
use daemon_schema::WarningKind;
use daemon_views::warnings::warnings;
use daemon_virtual_nodes as virtual_nodes;
use kernel::{Resources, Time};
use prometheus_client::{metrics::gauge::ConstGauge, registry::Registry};
use rear::Status;
use rear_proto::membership::Role;

use super::{family, whole};

/// The sums at one time.
#[derive(Default)]
pub(super) struct Sums {
    role: &'static str,
    pub(super) warnings: Vec<WarningKind>,
    certificate_end: Option<f64>,
    /// All own capacity, and the parts of it that are held and allocated.
    capacity: [Resources; 3],
    contracts: BTreeMap<(&'static str, &'static str), u64>,
    intents: BTreeMap<&'static str, u64>,
    /// The longest time that an intent has waited.
    waiting: f64,
    peers: BTreeMap<(&'static str, bool), u64>,
    lost_servers: usize,
    partners: BTreeMap<String, bool>,
    /// The virtual nodes that are ready, and the others.
    virtual_nodes: [u64; 2],
    gpus: Vec<daemon_schema::Gpu>,
}

/// Reads the sums. Runs in the agent's task, so it copies no rows.
pub(super) fn sums(managers: &Managers, now: Time) -> Sums {
    let mut sums = Sums { gpus: daemon_views::gpus::gpus(managers), ..Sums::default() };
    let own = managers.federation.status(now);
    sums.role = own.as_ref().map_or("none", |own| own.role.name());
    sums.certificate_end = own.as_ref().map(|own| own.expires.0 as f64 / 1000.0);
    let membership = own.into_iter().flat_map(|own| own.warnings);
    sums.warnings = warnings(managers, now, membership).into_iter().map(|warning| warning.kind).collect();
    let (mut all, mut taken, mut held) = <(Resources, Resources, Resources)>::default();
    for account in managers.rear.books() {
        // After a reduced offer, more may be taken than there is.
        all = all.saturating_add(&account.base).saturating_add(&account.taken.saturating_sub(&account.base));
        taken = taken.saturating_add(&account.taken);
    }
    for allocation in managers.rear.living().filter(|allocation| allocation.status == Status::Inactive) {
        if managers.rear.sold(&allocation.id).is_some() {
            held = held.saturating_add(&allocation.resources);
        }
    }
    sums.capacity = [all.saturating_sub(&taken), held, taken.saturating_sub(&held)];
    for contract in managers.contract.contracts() {
        *sums.contracts.entry((contract.part.name(), contract.state.name())).or_default() += 1;
    }
    for (phase, waited) in managers.orchestrator.phases(now) {
        *sums.intents.entry(phase.name()).or_default() += 1;
        sums.waiting = waited.map_or(sums.waiting, |waited| sums.waiting.max(waited.to_std().as_secs_f64()));
    }
    for member in managers.federation.members().filter(|member| !member.revoked) {
        *sums.peers.entry(("own", member.connected)).or_default() += 1;
    }
    sums.lost_servers = daemon_views::servers::lost(managers, now).len();
    // Only supernodes connect to partners.
    let is_supernode = managers.federation.own_domain().role() == Role::Supernode;
    for partner in managers.federation.partners(now).filter(|_| is_supernode) {
        for (_, is_connected) in &partner.supernodes {
            *sums.peers.entry(("partner", *is_connected)).or_default() += 1;
        }
        let is_connected = partner.supernodes.iter().any(|(_, is_connected)| *is_connected);
        sums.partners.insert(partner.name, is_connected);
    }
    for node in virtual_nodes::table(managers, now) {
        sums.virtual_nodes[usize::from(!node.ready)] += 1;
    }
    sums
}

impl Sums {
    pub(super) fn add_to(self, to: &mut Registry) {
        let build = vec![("version", env!("CARGO_PKG_VERSION").to_owned()), ("role", self.role.to_owned())];
        to.register("build_info", "The version of the daemon, and the role of the node", family([(build, 1.0)]));
        let warned = |kind: &WarningKind| if self.warnings.contains(kind) { 1.0 } else { 0.0 };
        // Each kind has a value also while it is absent.
        let rows = WarningKind::ALL.iter().map(|kind| (vec![("kind", kind.name().to_owned())], warned(kind)));
        to.register("warning", "Whether `tombolo status` shows a warning of this kind", family(rows));
        if let Some(end) = self.certificate_end {
            let text = "When the node's certificate expires, in seconds since 1970";
            to.register("certificate_expiry_timestamp_seconds", text, ConstGauge::new(end));
        }
        let states = ["free", "held", "allocated"];
        let capacity = |value: fn(&Resources) -> f64| {
            let rows = states
                .iter()
                .zip(&self.capacity)
                .map(|(state, resources)| (vec![("state", (*state).to_owned())], value(resources)));
            family(rows)
        };
        let cores = capacity(|resources| resources.cpu.to_millis() as f64 / 1000.0);
        to.register(
            "capacity_cpu_cores",
            "Offered CPU cores: `free`, `held` for contracts that are not in use yet, or `allocated`",
            cores,
        );
        to.register(
            "capacity_memory_bytes",
            "Offered memory, by state: `free`, `held` or `allocated`",
            capacity(|resources| resources.memory.to_units() as f64),
        );
        to.register(
            "capacity_gpus",
            "Offered GPUs, by state: `free`, `held` or `allocated`",
            capacity(|resources| resources.gpu.to_units() as f64),
        );
        super::gpus::add_to(to, &self.gpus);
        let rows = self.contracts.iter().map(|((role, state), count)| {
            (vec![("role", (*role).to_owned()), ("state", (*state).to_owned())], *count as f64)
        });
        to.register("contracts", "Contracts, by state and by this node's role in them", family(rows));
        let rows = self.intents.iter().map(|(phase, count)| (vec![("phase", (*phase).to_owned())], *count as f64));
        to.register("intents", "Intents, by phase", family(rows));
        to.register(
            "intent_waiting_seconds",
            "The longest time that any intent has been waiting to start or to be placed again",
            ConstGauge::new(self.waiting),
        );
        let rows = self.peers.iter().map(|((realm, is_connected), count)| {
            (vec![("realm", (*realm).to_owned()), ("connected", is_connected.to_string())], *count as f64)
        });
        to.register(
            "peers",
            "Other nodes, by their relationship to this domain (realm) and whether they are connected",
            family(rows),
        );
        to.register(
            "lost_servers",
            "Members that have been disconnected for a minute or more, apart from those that offer nothing",
            whole(self.lost_servers as u64),
        );
        let [ready, others] = self.virtual_nodes;
        let rows = [(true, ready), (false, others)]
            .map(|(is_ready, count)| (vec![("ready", is_ready.to_string())], count as f64));
        to.register("virtual_nodes", "Virtual nodes in this node's Kubernetes cluster", family(rows));
        let rows =
            self.partners.into_iter().map(|(name, is_up)| (vec![("partner", name)], if is_up { 1.0 } else { 0.0 }));
        to.register(
            "partner_connected",
            "Whether a supernode of the partner is connected; only supernodes report this metric",
            family(rows),
        );
    }
}
