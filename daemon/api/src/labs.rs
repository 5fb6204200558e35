//! The names of labs in conditions such as `domain=chem`.
//!
//! A pool knows a lab by the name in its invitation, which may differ from the name that the lab has given its domain.
//! Both work inside that lab: the managers only know the domain's name, so the other one is translated here.

use std::collections::BTreeSet;

use agent::Managers;
use daemon_http::problem::Problem;
use daemon_views::{pools, providers::partner_names, survey};
use kernel::{DomainKey, Time};
use rear_proto::{
    Selector,
    membership::Role,
    selector::{Field, Filter, WordTest},
};

use crate::{State, schema::Pool, supernode};

/// The labs that this node knows.
pub(crate) struct Labs {
    /// The name of this node's domain.
    domain: String,
    /// The names of that domain in pools.
    aliases: Vec<String>,
    /// The partners, and the domains that are invited to become one.
    others: BTreeSet<String>,
    /// The partners that have left a pool, and so run nothing for this domain any more.
    former: BTreeSet<String>,
    /// Whether there can be no further labs. A member that has just joined may have yet to hear of the partners.
    is_complete: bool,
}

impl Labs {
    pub(crate) async fn read(state: &State) -> Result<Self, Problem> {
        let mut labs = state.0.agent.read(Self::known_here).await?;
        if let Some(report) = supernode::report(state).await {
            labs.others.extend(report.partners.into_iter().map(|listed| listed.partner.name));
            labs.others.extend(report.loans.into_iter().map(|loan| loan.partner));
            labs.former.extend(survey::former_labs(&report.providers).map(str::to_owned));
            labs.add_pools(report.pools);
            labs.is_complete = true;
        }
        Ok(labs)
    }

    fn known_here(managers: &Managers, now: Time) -> Self {
        let federation = &managers.federation;
        let mut others: BTreeSet<_> = partner_names(managers, now).into_values().collect();
        others.extend(federation.interconnect().links().map(|(_, link)| link.name().to_owned()));
        let has_supernode = federation.members().any(|member| member.role == Role::Supernode);
        let is_founder = federation.status(now).is_some_and(|own| own.issuer);
        let mut labs = Self {
            domain: federation.status(now).map(|own| own.domain.name).unwrap_or_default(),
            aliases: Vec::new(),
            others,
            former: survey::former_labs(&survey::terms(managers, now)).map(str::to_owned).collect(),
            is_complete: supernode::is_supernode(managers) || (is_founder && !has_supernode),
        };
        labs.add_pools(pools::table(managers, now));
        labs
    }

    fn add_pools(&mut self, pools: Vec<Pool>) {
        for pool in pools {
            self.aliases.extend(pool.own_name);
            self.others.extend(pool.labs.into_iter().filter(|lab| !lab.is_own).map(|lab| lab.name));
        }
    }

    /// Returns the name by which people know this lab.
    pub(crate) fn own(&self) -> &str {
        self.aliases.iter().find(|alias| !self.is_other(alias)).unwrap_or(&self.domain)
    }

    fn is_other(&self, name: &str) -> bool {
        self.others.iter().any(|other| other.eq_ignore_ascii_case(name))
    }

    /// Replaces this lab's name in a pool by the name of its domain.
    pub(crate) fn translate(&self, name: &mut String) {
        if !self.is_other(name) && self.aliases.iter().any(|alias| alias.eq_ignore_ascii_case(name)) {
            name.clone_from(&self.domain);
        }
    }

    pub(crate) fn translate_selector(&self, selector: &mut Selector) {
        for filter in &mut selector.filters {
            match filter {
                Filter::Word(Field::Domain, WordTest::Is(name)) => self.translate(name),
                Filter::Word(Field::Domain, WordTest::In(names) | WordTest::NotIn(names)) => {
                    names.iter_mut().for_each(|name| self.translate(name));
                }
                _ => {}
            }
        }
    }

    /// Translates the labs that a workload may use, and refuses them if none of them exists.
    pub(crate) fn resolve(&self, allowed: &mut [String]) -> Result<(), Problem> {
        allowed.iter_mut().for_each(|name| self.translate(name));
        if allowed.is_empty() || !self.is_complete || allowed.iter().any(|name| self.can_run_at(name)) {
            return Ok(());
        }
        let mut names = format!("{} (your own)", self.own());
        for other in self.others.difference(&self.former) {
            names.push_str(", ");
            names.push_str(other);
        }
        let problem = match allowed.iter().find(|name| self.is_other(name)) {
            Some(former) => format!("'{former}' is no longer in a pool with your lab"),
            None => format!("there is no domain called '{}'", allowed.join("' or '")),
        };
        Err(Problem::malformed(format!("{problem}: choose from {names}")))
    }

    fn can_run_at(&self, name: &str) -> bool {
        let has_left = self.former.iter().any(|former| former.eq_ignore_ascii_case(name));
        self.domain.eq_ignore_ascii_case(name)
            || (self.is_other(name) && !has_left)
            || name.parse::<DomainKey>().is_ok()
    }
}
