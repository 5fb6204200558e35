//! Creates worlds with several domains: issuers, supernodes, nodes that may only dial out, catalogues in their own
//! domains, partners, and zones.

use agent::{Command, CommandResponse, Config, invariants};
use federation::commands::{CommandResult, OperatorCommand};
use kernel::{DomainKey, FlavourId, NodeId, Resources, Span};
use rear::offer::Offer;
use rear_proto::{
    Flavour, Refusal,
    membership::Role,
    operator::{Nodes, Quota, Zone, ZoneId, ZoneInfo},
};
use simulations::plan::{DomainNo, DomainPlan, NodeNo, NodePlan};

use super::{Faults, World, make};

/// The configuration of a node.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    role: Role,
    offers: Vec<Offer>,
    dials_only: bool,
}

const fn member(role: Role) -> Member {
    Member { role, offers: Vec::new(), dials_only: false }
}

/// Returns a supernode.
pub(crate) const fn supernode() -> Member {
    member(Role::Supernode)
}

/// Returns an ordinary node.
pub(crate) const fn node() -> Member {
    member(Role::Node)
}

/// Returns a catalogue.
pub(crate) const fn catalogue() -> Member {
    member(Role::Catalogue)
}

impl Member {
    /// Adds an offer.
    pub(crate) fn offering(mut self, offer: Offer) -> Self {
        self.offers.push(offer);
        self
    }

    /// Makes the node unreachable for other nodes, so that it can only dial out.
    pub(crate) fn dialling_only(mut self) -> Self {
        self.dials_only = true;
        self
    }
}

/// The configuration of a domain: its settings and its nodes, of which the first is the issuer.
pub(crate) struct Domain {
    pub(crate) config: Config,
    pub(crate) nodes: Vec<Member>,
}

/// Creates domains with the same settings.
pub(crate) fn alike(config: &Config, domains: impl IntoIterator<Item = Vec<Member>>) -> Vec<Domain> {
    domains.into_iter().map(|nodes| Domain { config: config.clone(), nodes }).collect()
}

impl World {
    /// Creates a world with several domains; nodes are numbered in this order.
    pub(crate) fn of_domains(seed: u64, faults: Faults, domains: Vec<Domain>) -> Self {
        Self::with_domains(seed, faults, domains, false)
    }

    /// Creates a world whose agents handle their inputs in the order of arrival, as daemons do. Only then do the
    /// steps of a story come in the order of its table.
    pub(crate) fn of_domains_in_order(seed: u64, domains: Vec<Domain>) -> Self {
        Self::with_domains(seed, Faults::default(), domains, true)
    }

    fn with_domains(seed: u64, faults: Faults, domains: Vec<Domain>, in_order: bool) -> Self {
        let mut plans = Vec::new();
        let mut nodes = Vec::new();
        for (number, domain) in (0..).zip(domains) {
            plans.push(DomainPlan { name: format!("domain-{number}"), config: domain.config });
            for Member { role, offers, dials_only } in domain.nodes {
                let name = format!("domain-{number}/{}", nodes.len());
                nodes.push(NodePlan { name, domain: number, role, dials_only, offers });
            }
        }
        Self::of(seed, faults, plans, nodes, in_order)
    }

    /// Returns the name of a node's domain.
    pub(crate) fn domain_name(&self, node: NodeNo) -> String {
        self.plan().domain_of(node).to_owned()
    }

    /// Runs until the nodes know each other's offers.
    pub(crate) fn settle_in(&mut self) {
        self.run(Span::secs(3));
    }

    /// Makes the domains of two supernodes partners, by commands of both operators.
    pub(crate) fn partner(&mut self, inviter: NodeNo, accepter: NodeNo) {
        let alpha = self.domain_name(inviter);
        let beta = self.domain_name(accepter);
        self.engine().expect_partners(inviter, accepter);
        let ticket = self.command(inviter, Command::PartnerInvite { name: beta, ttl: Span::secs(600) });
        self.run(Span::millis(100));
        let token = match self.response(inviter, ticket) {
            Some(Ok(CommandResponse::PartnerInvited(token))) => token,
            other => self.fail(format!("the command must return an invitation: {other:?}")),
        };
        let ticket = self.command(accepter, Command::PartnerAccept { token, name: alpha });
        self.run(Span::secs(1));
        match self.response(accepter, ticket) {
            Some(Ok(CommandResponse::Partner(_))) => {}
            other => self.fail(format!("the command must add a partner: {other:?}")),
        }
    }

    /// Checks that every node knows only offers of other domains that those domains show it.
    #[track_caller]
    pub(crate) fn check_exposed(&self) {
        let domain = |key: &DomainKey| (0..self.count()).find(|node| self.domain_key(*node) == *key);
        for (node, managers) in self.up() {
            let own_domain = self.domain(node);
            let shows = |by: &DomainKey, origin: &FlavourId| {
                let by = domain(by).map(|by| self.domain(by));
                let owner = self.owner_of(origin);
                by.zip(owner).is_some_and(|(by, owner)| self.shows(by, own_domain, owner, origin, 8))
            };
            if let Err(violation) = invariants::check_exposed(managers, self.now(), &self.domain_key(node), shows) {
                self.fail(format!("{}: {violation}", self.name(node)));
            }
        }
    }

    /// Returns the owner of a flavour, by the flavour's origin.
    pub(crate) fn owner_of(&self, origin: &FlavourId) -> Option<NodeNo> {
        (0..self.count()).find(|node| self.flavour(*node, origin).is_some())
    }

    fn flavour(&self, node: NodeNo, origin: &FlavourId) -> Option<Flavour> {
        self.managers(node)?.rear.flavours().find(|flavour| flavour.origin == *origin)
    }

    /// Returns whether a domain shows a flavour to another domain, by its own settings and those of any domains that
    /// resell the flavour to it.
    fn shows(&self, by: DomainNo, to: DomainNo, owner: NodeNo, origin: &FlavourId, hops: usize) -> bool {
        let plan = self.plan();
        if hops == 0 || by == to || !plan.partners.contains(&(by.min(to), by.max(to))) {
            return false;
        }
        let Some(mut flavour) = self.flavour(owner, origin) else { return false };
        flavour.available = flavour.base;
        let is_own = self.domain(owner) == by;
        let mut rules = plan.domains[by as usize].config.discovery.expose.iter();
        let viewer = &plan.domains[to as usize].name;
        let has_rule =
            rules.any(|rule| rule.is_for(viewer) && (is_own || rule.resale) && rule.what.check(&flavour, None).is_ok());
        let mut others = 0..plan.domains.len() as DomainNo;
        if is_own && self.is_in_open_zone(by, to, &flavour) {
            return true;
        }
        has_rule && (is_own || others.any(|from| from != to && self.shows(from, by, owner, origin, hops - 1)))
    }

    /// Returns whether a domain shares a zone that contains the flavour with another domain, which has registered it.
    fn is_in_open_zone(&self, by: DomainNo, to: DomainNo, flavour: &Flavour) -> bool {
        let Some(viewer) = (0..self.count()).find(|node| self.domain(*node) == to) else { return false };
        let viewer = self.domain_key(viewer);
        let mut managers = self.up().filter(|(node, _)| self.domain(*node) == by);
        managers.any(|(_, managers)| {
            managers.federation.interconnect().visible_to(&viewer).any(|(_, zone)| zone.nodes.contain(flavour))
        })
    }

    /// Runs a command about zones or partners at a supernode.
    #[track_caller]
    pub(crate) fn operate(&mut self, node: NodeNo, command: OperatorCommand) -> Result<CommandResult, Refusal> {
        let ticket = self.command(node, Command::Operate(command));
        for _ in 0..30 {
            if self.response(node, ticket).is_some() {
                break;
            }
            self.run(Span::secs(1));
        }
        match self.response(node, ticket) {
            Some(Ok(CommandResponse::Operated(operated))) => Ok(operated),
            Some(Err(refusal)) => Err(refusal),
            other => self.fail(format!("the command must get a response: {other:?}")),
        }
    }

    /// Creates a zone of these nodes at the provider's supernode, shares it with the borrower's domain up to this
    /// number of cores, and registers it there.
    #[track_caller]
    pub(crate) fn open_zone(
        &mut self,
        (provider, borrower): (NodeNo, NodeNo),
        name: &str,
        nodes: &[NodeNo],
        cores: &str,
    ) {
        let whole = Quota::whole();
        let limit = Resources { cpu: cores.parse().unwrap(), ..whole.limit };
        let alpha = self.domain_name(borrower);
        let beta = self.domain_name(provider);
        let zone = zone(name, nodes.iter().map(|node| self.id(*node)));
        let id: ZoneId = name.parse().unwrap();
        for (at, command) in [
            (provider, OperatorCommand::CreateZone(zone)),
            (
                provider,
                OperatorCommand::Share { zone: id.clone(), partner: alpha, quota: Some(Quota { limit, ..whole }) },
            ),
            (borrower, OperatorCommand::RegisterZone { zone: id, partner: beta }),
        ] {
            let what = format!("{command:?}");
            if self.operate(at, command) != Ok(CommandResult::Done) {
                self.fail(format!("command failed: {what}"));
            }
        }
    }
}

/// Returns a zone of these nodes.
pub(crate) fn zone(name: &str, nodes: impl Iterator<Item = NodeId>) -> Zone {
    let info = ZoneInfo {
        id: name.parse().unwrap(),
        geo: None,
        city: None,
        state: None,
        locality: None,
        country: None,
        nodes: 1,
    };
    Zone { info, nodes: Nodes::Listed(nodes.collect()) }
}

/// Returns settings with which a domain shows partners all its offers.
pub(crate) fn open() -> Config {
    let mut config = make::fast();
    let rule = discovery::config::Expose { partners: vec!["*".to_owned()], what: Default::default(), resale: false };
    config.discovery.expose = vec![rule];
    config
}

/// Worlds for story 3, with two partner domains: a supernode and a borrower, a supernode and a provider.
pub(crate) mod story_three {
    use super::{Config, Domain, Faults, Member, NodeNo, Offer, World, alike, node, open, supernode};

    pub(crate) const SC: NodeNo = 0;
    pub(crate) const C: NodeNo = 1;
    pub(crate) const SP: NodeNo = 2;
    pub(crate) const P: NodeNo = 3;

    fn domains(config: &Config, offer: Offer) -> Vec<Domain> {
        alike(config, [vec![supernode(), node()], vec![supernode(), node().offering(offer)]])
    }

    /// Creates the world with the provider's offer.
    pub(crate) fn world(seed: u64, faults: Faults, offer: Offer) -> World {
        with(seed, faults, &open(), offer)
    }

    /// Creates the world with these settings for all nodes.
    pub(crate) fn with(seed: u64, faults: Faults, config: &Config, offer: Offer) -> World {
        ready(World::of_domains(seed, faults, domains(config, offer)), SP)
    }

    /// Creates the world with agents that handle their inputs in order.
    pub(crate) fn in_order(seed: u64, offer: Offer) -> World {
        ready(World::of_domains_in_order(seed, domains(&open(), offer)), SP)
    }

    /// Creates the world with these nodes; the first node of each domain is the supernode at which they become
    /// partners.
    pub(crate) fn build_world(seed: u64, faults: Faults, nodes: [Vec<Member>; 2]) -> World {
        let second = nodes[0].len() as NodeNo;
        ready(World::of_domains(seed, faults, alike(&open(), nodes)), second)
    }

    fn ready(mut world: World, second: NodeNo) -> World {
        world.watch_borders();
        world.partner(SC, second);
        world.settle_in();
        world
    }
}
