//! Validates scenarios: all names must exist, and no value may exceed the capacity of a machine.

use std::{collections::BTreeSet, fmt};

use kernel::{Quantity, Span};
use orchestrator::intent::{MAX_REPLICAS, MAX_RETRIES, MAX_SLOTS, MAX_TERM, MIN_TERM};
use rear_proto::{
    limits::{MAX_DEADLINE, MAX_LABEL, MAX_MONEY},
    membership::Role,
    tasks::MAX_TASKS,
};

use super::{
    DomainSpec, Fault, FaultKind, FaultTarget, LendingSpec, LinkSpec, Load, Misbehaviour, Partners, Pattern, PoolSpec,
    Program, Range, Scenario, Schedule, TaskLoad,
    invalid::{Invalid, hint},
    names::ROLES,
};

/// The most nodes: they take some gigabytes of memory.
pub const MAX_NODES: u64 = 200_000;
/// The most domains: all of them may be partners of each other.
pub const MAX_DOMAINS: u64 = 1000;
/// The longest duration of anything.
pub const MAX_LENGTH: Span = Span::secs(30 * 86_400);
/// The highest rate of intents per second.
pub const MAX_RATE: f64 = 100_000.0;
/// The most intents in total.
pub const MAX_INTENTS: f64 = 5_000_000.0;
/// The most nodes concerned by all faults in total, counted once for each fault.
pub const MAX_STRUCK: u64 = 5_000_000;
/// The most entries for loads, and for faults.
const MAX_ENTRIES: usize = 1000;
/// The most nodes with one misbehaviour: the audit compares each of them with each honest node every second.
const MAX_MISBEHAVING: u64 = 256;
/// The most further offers of one of them: twice the number that other nodes keep by default.
const MAX_FURTHER_OFFERS: u32 = 2048;
/// The least offer: a single part.
const LEAST_CPU: Quantity = Quantity::millis(100);
const LEAST_MEMORY: Quantity = Quantity::bytes(16 << 20);
/// The most of each resource that a node has or a replica needs, so that sums over all nodes don't overflow.
const MOST: Quantity = Quantity::bytes(1 << 44);

type Checked = Result<(), Invalid>;

/// Returns an error unless the condition is true.
fn ensure(is: bool, path: &str, reason: impl FnOnce() -> String) -> Checked {
    if is { Ok(()) } else { Err(Invalid::new(path, reason())) }
}

fn at_most<T: PartialOrd + fmt::Display>(path: &str, what: T, most: T) -> Checked {
    ensure(what <= most, path, || format!("{what} exceeds the maximum of {most}"))
}

fn at_least<T: PartialOrd + fmt::Display>(path: &str, what: T, least: T) -> Checked {
    ensure(what >= least, path, || format!("{what} is below the minimum of {least}"))
}

fn within<T: PartialOrd + fmt::Display + Copy>(path: &str, what: &Range<T>, least: T, most: T) -> Checked {
    at_least(path, what.least, least)?;
    ensure(what.least <= what.most, path, || "the range must begin with the lower value".to_owned())?;
    at_most(path, what.most, most)
}

fn check_times(times: &[(&str, Option<Range<Span>>)]) -> Checked {
    times.iter().try_for_each(|(key, time)| time.map_or(Ok(()), |time| within(key, &time, Span::secs(1), MAX_LENGTH)))
}

fn share(path: &str, what: f64) -> Checked {
    // NaN is not in the range either.
    ensure((0.0..=1.0).contains(&what), path, || format!("{what} is out of range: use a fraction between 0 and 1"))
}

fn percentage(percent: u64, most: u64) -> Checked {
    ensure((1..=most).contains(&percent), "percent", || format!("{percent} is not in the range 1 to {most}"))
}

impl Scenario {
    /// Checks that the scenario is valid.
    ///
    /// # Errors
    /// Returns the first problem.
    pub(crate) fn check(&self) -> Checked {
        ensure(self.length > Span::ZERO, "length", || "must be longer than 0s".to_owned())?;
        at_most("length", self.length, MAX_LENGTH)?;
        at_most("quiet", self.quiet, MAX_LENGTH)?;
        self.check_domains()?;
        self.check_partners()?;
        self.links.inside.check().map_err(|invalid| invalid.within("links.inside"))?;
        self.links.between.check().map_err(|invalid| invalid.within("links.between"))?;
        within("disks.sync", &self.disks.sync, Span::ZERO, MAX_LENGTH)?;
        at_most("load", self.load.len(), MAX_ENTRIES)?;
        for (at, load) in self.load.iter().enumerate() {
            self.check_load(load).map_err(|invalid| invalid.within(&format!("load[{at}]")))?;
        }
        self.check_sum()?;
        at_most("faults", self.faults.len(), MAX_ENTRIES)?;
        let mut target_count = 0u64;
        for (at, fault) in self.faults.iter().enumerate() {
            let path = format!("faults[{at}]");
            target_count =
                target_count.saturating_add(self.check_fault(fault).map_err(|invalid| invalid.within(&path))?);
            ensure(target_count <= MAX_STRUCK, &path, || {
                format!(
                    "this fault and those before it affect {target_count} nodes in total, which exceeds the \
                     maximum of {MAX_STRUCK}"
                )
            })?;
        }
        at_most("misbehaviour", self.misbehaviour.len(), MAX_ENTRIES)?;
        for (at, misbehaviour) in self.misbehaviour.iter().enumerate() {
            self.check_misbehaviour(misbehaviour).map_err(|invalid| invalid.within(&format!("misbehaviour[{at}]")))?;
        }
        share("hold.running", self.hold.running)?;
        at_most("lending", self.lending.len(), MAX_ENTRIES)?;
        for (at, lending) in self.lending.iter().enumerate() {
            self.check_lending(lending).map_err(|invalid| invalid.within(&format!("lending[{at}]")))?;
        }
        self.pool.as_ref().map_or(Ok(()), |pool| self.check_pool(pool))?;
        let Some(replay) = &self.replay else { return Ok(()) };
        ensure(self.pool.is_none(), "pool", || "doesn't work with [replay]: use 'partners' instead".to_owned())?;
        at_least("replay.speed", replay.speed, 1)?;
        at_most("replay.resume", replay.resume, MAX_LENGTH)?;
        at_most("replay.warm-up", replay.warm_up, self.length)?;
        share("replay.checkpoints", replay.checkpoints)
    }

    fn check_pool(&self, pool: &PoolSpec) -> Checked {
        at_most("domains", self.domain_count(), federation::MAX_POOL_MEMBERS as u64)?;
        ensure(self.partners == Partners::None, "partners", || {
            "the members of a pool become partners automatically: remove this key".to_owned()
        })?;
        for (at, domains) in self.domains.iter().enumerate() {
            at_least(&format!("domains[{at}].supernodes"), domains.supernodes, 1)?;
            ensure(!domains.exposes, &format!("domains[{at}].exposes"), || {
                "the members of a pool share only what they lend: set 'exposes = false'".to_owned()
            })?;
        }
        for (at, fault) in self.faults.iter().enumerate() {
            let interferes = matches!(fault.trouble, FaultKind::Deal | FaultKind::Propose | FaultKind::LostDisk);
            ensure(!interferes, &format!("faults[{at}].kind"), || {
                "this kind of fault would change the pool's members or loans: remove either the fault \
                 or [pool]"
                    .to_owned()
            })?;
        }
        within("pool.join-count", &pool.join_count, 1, u32::MAX)?;
        share("pool.crashes", pool.crashes)?;
        check_times(&[
            ("pool.join-every", Some(pool.join_every)),
            ("pool.remove-every", pool.remove_every),
            ("pool.leave-every", pool.leave_every),
            ("pool.return-after", pool.return_after),
            ("pool.sign-every", pool.sign_every),
        ])
    }

    fn check_lending(&self, lending: &LendingSpec) -> Checked {
        self.count_targets(&lending.who)?;
        if let Some(notice) = &lending.notice {
            within("notice", notice, Span::ZERO, rear::MAX_NOTICE)?;
            ensure(self.domains.iter().any(|domain| domain.price.least == 0), "notice", || {
                "paying borrowers can't be preempted, so 'notice' only applies to free loans: set 'price = 0' for the \
                 domains that lend"
                    .to_owned()
            })?;
        } else {
            ensure(lending.change_every.is_none(), "change-every", || "requires 'notice'".to_owned())?;
            ensure(lending.outside_use.is_none(), "outside-use", || "requires 'notice'".to_owned())?;
        }
        check_times(&[
            ("change-every", lending.change_every),
            ("pause.after", lending.pause.map(|pause| pause.after)),
            ("pause.lasts", lending.pause.map(|pause| pause.lasts)),
            ("outside-use.after", lending.outside_use.map(|outside_use| outside_use.after)),
            ("outside-use.lasts", lending.outside_use.map(|outside_use| outside_use.lasts)),
        ])
    }

    fn check_misbehaviour(&self, misbehaviour: &Misbehaviour) -> Checked {
        let (nodes, _) = self.count_targets(&misbehaviour.who)?;
        at_most("who", nodes, MAX_MISBEHAVING)?;
        at_most("offers", misbehaviour.offers.unwrap_or(0), MAX_FURTHER_OFFERS)?;
        within("late", &misbehaviour.late, Span::ZERO, MAX_DEADLINE)?;
        at_most("costs", misbehaviour.costs, MAX_LENGTH)
    }

    fn check_domains(&self) -> Checked {
        ensure(!self.domains.is_empty(), "domains", || {
            "the scenario has no domains: add a [[domains]] table".to_owned()
        })?;
        // Checked before the domains are created.
        at_most("domains", self.domain_count(), MAX_DOMAINS)?;
        at_most("domains", self.nodes(), MAX_NODES)?;
        for (at, domains) in self.domains.iter().enumerate() {
            domains.check().map_err(|invalid| invalid.within(&format!("domains[{at}]")))?;
        }
        let mut names = BTreeSet::new();
        for domain in self.all_domains() {
            let reason = || format!("another domain already has the name '{}'", domain.name);
            ensure(names.insert(domain.name.clone()), &format!("domains[{}].name", domain.kind), reason)?;
        }
        Ok(())
    }

    fn check_partners(&self) -> Checked {
        match &self.partners {
            Partners::None | Partners::All | Partners::Ring => Ok(()),
            Partners::Drawn(count) => {
                let others = self.domain_count().saturating_sub(1);
                ensure(u64::from(*count) <= others, "partners.drawn", || {
                    format!("{count} exceeds {others}, the number of other domains")
                })
            }
            Partners::Pairs(pairs) => {
                at_most("partners.pairs", pairs.len() as u64, MAX_DOMAINS * MAX_DOMAINS / 2)?;
                let names = pairs.iter().enumerate().flat_map(|(at, (one, other))| [(at, one), (at, other)]);
                names.into_iter().try_for_each(|(at, name)| self.check_name(&format!("partners.pairs[{at}]"), name))
            }
        }
    }

    /// Checks that there is a domain, or a kind of domain, with this name.
    fn check_name(&self, path: &str, name: &str) -> Checked {
        if self.all_domains().any(|domain| self.is_named(&domain, name)) {
            return Ok(());
        }
        let known: Vec<&str> = self.domains.iter().map(|domains| domains.name.as_str()).collect();
        Err(Invalid::new(path, format!("unknown domain '{name}'{}", hint(name, &known))))
    }

    fn check_load(&self, load: &Load) -> Checked {
        let rate = load.per_second * load.pattern.most();
        ensure(load.per_second >= 0.0, "per-second", || {
            format!("{} is not a valid rate: use a number that is 0 or greater", load.per_second)
        })?;
        ensure(rate <= MAX_RATE, "per-second", || {
            format!("{rate} intents per second exceed the maximum of {MAX_RATE}")
        })?;
        load.pattern.check().map_err(|invalid| invalid.within("pattern"))?;
        if let Program::Tasks(tasks) = &load.program {
            tasks.check().map_err(|invalid| invalid.within("program.tasks"))?;
        }
        if let Some(from) = &load.from {
            self.check_name("from", from)?;
        }
        ensure(self.has_source(load), "from", || {
            "the selected domains have no ordinary nodes to submit these intents: set 'nodes' to at \
             least 1 in one of them"
                .to_owned()
        })?;
        let least = Quantity::millis(1);
        within("cpu", &load.cpu, least, MOST)?;
        within("memory", &load.memory, least, MOST)?;
        within("replicas", &load.replicas, 1, u32::from(MAX_REPLICAS))?;
        within("term", &load.term, MIN_TERM, MAX_TERM)?;
        within("lives", &load.lives, Span::millis(1), MAX_LENGTH)?;
        load.ceiling.as_ref().map_or(Ok(()), |ceiling| within("ceiling", ceiling, 0, MAX_MONEY))
    }

    fn has_source(&self, load: &Load) -> bool {
        let mut domains = self.all_domains().filter(|domain| self.domains[domain.kind].nodes > 0);
        domains.any(|domain| load.from.as_ref().is_none_or(|from| self.is_named(&domain, from)))
    }

    /// Checks the total number of intents, on average.
    fn check_sum(&self) -> Checked {
        let seconds = self.length.0 as f64 / 1000.0;
        let all: f64 = self.load.iter().map(|load| load.per_second * load.pattern.most() * seconds).sum();
        ensure(all <= MAX_INTENTS, "load", || {
            format!(
                "the run would submit up to {all:.0} intents, but the maximum is {MAX_INTENTS:.0}: reduce \
                 'per-second' or 'length'"
            )
        })
    }

    /// Checks a fault; returns the most nodes that it concerns in total, counted once for each time.
    fn check_fault(&self, fault: &Fault) -> Result<u64, Invalid> {
        within("lasts", &fault.lasts, Span::ZERO, Span::secs(365 * 86_400))?;
        at_least("count", fault.count, 1)?;
        ensure(u64::from(fault.count) <= self.nodes(), "count", || {
            format!("{} exceeds {}, the number of nodes", fault.count, self.nodes())
        })?;
        let (target_count, largest) = self.count_targets(&fault.who)?;
        match &fault.trouble {
            FaultKind::Line(line) => line.check()?,
            FaultKind::Skew(by) => within("by", by, Span::ZERO, MAX_LENGTH)?,
            FaultKind::SlowDisk(sync) => within("sync", sync, Span::ZERO, MAX_LENGTH)?,
            FaultKind::Lie(percent) => percentage(*percent, 100)?,
            FaultKind::Reprice(percent) => percentage(*percent, 99)?,
            FaultKind::Partition
            | FaultKind::Hold
            | FaultKind::Crash
            | FaultKind::Bounce
            | FaultKind::Churn
            | FaultKind::Sleep
            | FaultKind::Return
            | FaultKind::FullDisk
            | FaultKind::LostDisk
            | FaultKind::Upgrade
            | FaultKind::Withdraw => {}
            FaultKind::Deal | FaultKind::Propose | FaultKind::Publish | FaultKind::HttpOutage => {
                ensure(self.has_operator(&fault.who), "who", || {
                    "this kind of fault acts on a domain's first supernode, but none is selected: \
                     select a domain that has a supernode"
                        .to_owned()
                })?;
            }
            FaultKind::Remove => {
                ensure(self.removes(&fault.who), "who", || {
                    "all the selected nodes are issuers (nodes that admit and remove members), and an issuer cannot \
                     remove itself: select other nodes"
                        .to_owned()
                })?;
            }
        }
        let whole = fault.cuts_whole_domains();
        ensure(!whole || self.domain_count() > 1, "who", || {
            "this fault cuts off whole domains, but the scenario has only one: select 'nodes', \
             'supernodes' or a single node"
                .to_owned()
        })?;
        let times = match &fault.when {
            Schedule::At(at) => {
                ensure(*at < self.length, "at", || {
                    format!("{at} is too late: choose a time before the run ends at {}", self.length)
                })?;
                1
            }
            Schedule::Every(pauses) => {
                within("every", pauses, Span::millis(1), MAX_LENGTH)?;
                // On average, the pauses are half way between the two.
                2 * self.length.0 / pauses.least.plus(pauses.most).0 + 1
            }
            Schedule::Rolling(from, pauses) => {
                ensure(*from < self.length, "at", || {
                    format!("{from} is too late: choose a time before the run ends at {}", self.length)
                })?;
                within("rolling", pauses, Span::ZERO, MAX_LENGTH)?;
                target_count.div_ceil(u64::from(fault.count))
            }
        };
        let each = u64::from(fault.count).min(target_count).saturating_mul(if whole { largest } else { 1 });
        Ok(times.saturating_mul(each))
    }

    /// Returns whether the target includes a node that its domain's issuer can remove.
    fn removes(&self, target: &FaultTarget) -> bool {
        self.all_domains().any(|domain| {
            let domains = &self.domains[domain.kind];
            let mut all = ROLES.into_iter().flat_map(|role| (1..=domains.of(role)).map(move |number| (role, number)));
            all.any(|(role, number)| target.has(self, &domain, role, number) && !domains.is_issuer(role, number))
        })
    }

    /// Returns whether the target includes a supernode that acts for its domain's operator.
    fn has_operator(&self, target: &FaultTarget) -> bool {
        self.all_domains()
            .any(|domain| self.domains[domain.kind].supernodes > 0 && target.has(self, &domain, Role::Supernode, 1))
    }

    /// Returns the number of nodes that a fault may concern, and the size of the largest of their domains.
    fn count_targets(&self, target: &FaultTarget) -> Result<(u64, u64), Invalid> {
        let mut target_count = 0u64;
        let mut largest = 0;
        for domain in self.all_domains() {
            let domains = &self.domains[domain.kind];
            let count: u64 = match target {
                FaultTarget::Node(_) => {
                    let has = |role: Role| (1..=domains.of(role)).any(|number| target.has(self, &domain, role, number));
                    u64::from(ROLES.into_iter().any(has))
                }
                FaultTarget::Anybody
                | FaultTarget::Nodes
                | FaultTarget::Supernodes
                | FaultTarget::Catalogues
                | FaultTarget::Domain(_) => ROLES
                    .into_iter()
                    .filter(|role| target.has(self, &domain, *role, 1))
                    .map(|role| u64::from(domains.of(role)))
                    .sum(),
            };
            target_count += count;
            largest = if count > 0 { domains.size().max(largest) } else { largest };
        }
        match target {
            FaultTarget::Domain(name) => self.check_name("who", name)?,
            FaultTarget::Node(name) => ensure(target_count > 0, "who", || {
                format!(
                    "unknown node '{name}'; node names look like alpha/3, alpha-2/s1 (a supernode) or \
                     alpha/k1 (a catalogue)"
                )
            })?,
            FaultTarget::Anybody | FaultTarget::Nodes | FaultTarget::Supernodes | FaultTarget::Catalogues => {}
        }
        ensure(target_count > 0, "who", || {
            "the scenario has no nodes of this kind: select other nodes, or add some to a [[domains]] table".to_owned()
        })?;
        Ok((target_count, largest))
    }
}

impl DomainSpec {
    fn check(&self) -> Checked {
        let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        let name = &self.name;
        // Leaves room for the number that is appended to copies.
        let is_name = (1..=MAX_LABEL - 5).contains(&name.len())
            && name.chars().all(inner)
            && !name.starts_with('-')
            && !name.ends_with('-')
            && !FaultTarget::WORDS.contains(&name.as_str());
        ensure(is_name, "name", || {
            format!(
                "invalid name '{name}': use lower-case letters, digits and hyphens (not at the start \
                 or end), and avoid the reserved names {:?}",
                FaultTarget::WORDS
            )
        })?;
        at_least("count", self.count, 1)?;
        ensure(self.size() > 0, "nodes", || "the domain needs at least one node".to_owned())?;
        share("offering", self.offering)?;
        share("dial-out", self.dial_out)?;
        within("cpu", &self.cpu, LEAST_CPU, MOST)?;
        within("memory", &self.memory, LEAST_MEMORY, MOST)?;
        within("price", &self.price, 0, MAX_MONEY)?;
        ensure(self.exposes || !self.resells, "resells", || {
            "'resells' requires 'exposes = true', because reselling shows offers to partners".to_owned()
        })
    }
}

impl LinkSpec {
    fn check(&self) -> Checked {
        within("latency", &self.latency, Span::ZERO, MAX_LENGTH)?;
        at_most("lost", self.lost, 1000)?;
        at_most("twice", self.twice, 1000)?;
        at_most("late", self.late, 1000)
    }
}

impl TaskLoad {
    fn check(&self) -> Checked {
        within("count", &Range::just(self.count), 1, MAX_TASKS)?;
        within("duration", &self.duration, Span::millis(1), MAX_LENGTH)?;
        at_most("failures", self.failures, 1000)?;
        at_most("retries", self.retries, MAX_RETRIES)?;
        within("at-once", &Range::just(self.at_once), 1, MAX_SLOTS)
    }
}

impl Pattern {
    fn check(&self) -> Checked {
        match self {
            Self::Steady => Ok(()),
            Self::First(count) => at_least("first", *count, 1),
            Self::Burst { at, lasts, times } => {
                at_most("burst.at", *at, MAX_LENGTH)?;
                at_most("burst.lasts", *lasts, MAX_LENGTH)?;
                ensure(*times >= 0.0 && times.is_finite(), "burst.times", || {
                    format!("{times} is not a valid factor: use a finite number that is 0 or greater")
                })
            }
            Self::Hotspot { share: of } => share("hotspot.share", *of),
            Self::Diurnal { day } => within("diurnal.day", &Range::just(*day), Span::millis(1), MAX_LENGTH),
        }
    }
}
