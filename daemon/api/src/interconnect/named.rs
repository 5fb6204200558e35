//! Resolves the operators in a call of the interconnect: this operator and a partner. Rejects calls that name another
//! operator.

use std::fmt;

use agent::Managers;
use daemon_http::problem::Problem;
use federation::interconnect::{Relationship, local_name};
use kernel::{DomainKey, Time};
use rear_proto::operator::Federator;

use super::{InterconnectBody, own_federator};
use crate::State;

/// This operator, as identified in a call; missing fields are not checked.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct NamedOperator<'a> {
    pub(super) operator: Option<&'a str>,
    pub(super) federation: Option<&'a str>,
    pub(super) country: Option<&'a str>,
}

impl NamedOperator<'_> {
    /// Checks that a call names no operator but this domain's.
    ///
    /// # Errors
    /// When it names another one.
    pub(super) async fn check(self, state: &State) -> Result<(), Problem> {
        let is_named = [self.operator, self.federation, self.country].iter().any(Option::is_some);
        if !is_named {
            return Ok(());
        }
        self.found(state).await.map(drop)
    }

    /// Returns this domain's description, after checking that the call names this domain.
    ///
    /// # Errors
    /// When it names another operator, or this domain has no description.
    pub(super) async fn found(self, state: &State) -> Result<Federator, Problem> {
        let Some(own) = own_federator(state).await? else {
            return Err(Problem::not_found(
                "there is no self federator (the description of this domain that partners see): run \
                 `tombolo federator set` first",
            ));
        };
        let id = own.id.to_string();
        let country = own.country.to_string();
        let checks = [
            ("operator", self.operator, own.operator.as_str()),
            ("federation id", self.federation, id.as_str()),
            ("country", self.country, country.as_str()),
        ];
        for (what, named, own) in checks {
            if let Some(named) = named.filter(|named| *named != own) {
                return Err(Problem::not_found(format!("wrong {what} '{named}': this domain's is '{own}'")));
            }
        }
        Ok(own)
    }
}

impl InterconnectBody {
    /// Returns this operator, as identified in a call about the operator itself.
    pub(super) fn itself(&self) -> NamedOperator<'_> {
        let operator = text(&self.operatorid).or(text(&self.selfoperatorid));
        let federation = text(&self.federationid).or(text(&self.selffederationid));
        NamedOperator { operator, federation, country: text(&self.countrycode) }
    }

    /// Returns this operator, as identified in a call about one of its zones; the country is the zone's.
    pub(super) fn owner(&self) -> NamedOperator<'_> {
        NamedOperator { country: None, ..self.itself() }
    }

    /// Returns this operator, as identified in a call about a partner.
    pub(super) fn caller(&self) -> NamedOperator<'_> {
        NamedOperator { operator: text(&self.selfoperatorid), federation: text(&self.selffederationid), country: None }
    }

    /// Returns the partner in a call, which identifies it by its name, its federation id, or both. Case and underscores of
    /// the name don't matter.
    ///
    /// # Errors
    /// When the call names no partner, or its name and id belong to different ones.
    pub(super) async fn partner(&self, state: &State) -> Result<NamedPartner, Problem> {
        let named = text(&self.name).or(text(&self.federationname)).map(str::to_owned);
        let id = text(&self.federationid).map(str::to_owned);
        let operator = text(&self.operatorid).map(str::to_owned);
        let Some(written) = named else {
            let wanted = id.clone().ok_or_else(|| Problem::malformed("missing federation name"))?;
            let query = move |managers: &Managers, _: Time| {
                let mut relationships = managers.federation.interconnect().relationships();
                relationships
                    .find(|(domain, relationship)| federation_id(domain, relationship) == wanted)
                    .map(|(_, relationship)| NamedPartner::of(relationship))
            };
            let found = state.0.agent.read(query).await?;
            return found.ok_or_else(|| {
                Problem::not_found(format!("there is no federation with the id '{}'", id.unwrap_or_default()))
            });
        };
        let wanted = local_name(&written);
        let query = move |managers: &Managers, _: Time| {
            let interconnect = managers.federation.interconnect();
            let domain = interconnect.named(&wanted)?;
            let relationship = interconnect.relationship(&domain)?;
            Some((
                NamedPartner::of(relationship),
                federation_id(&domain, relationship),
                relationship.description().and_then(|description| description.operator),
            ))
        };
        let Some((partner, known_id, known_operator)) = state.0.agent.read(query).await? else {
            // If there is no partner of that name, the command itself will report it.
            return Ok(NamedPartner { local: local_name(&written), written });
        };
        if let Some(id) = id.filter(|id| *id != known_id) {
            let text = format!("federation '{partner}' is with '{known_id}', not with '{id}'");
            return Err(Problem::not_found(text));
        }
        if let Some((named, known)) = operator.zip(known_operator).filter(|(named, known)| named != known) {
            let text = format!("federation '{partner}' is with operator '{known}', not with '{named}'");
            return Err(Problem::not_found(text));
        }
        Ok(partner)
    }
}

/// A partner, shown as its name was written.
pub(super) struct NamedPartner {
    /// The name that commands use.
    pub(super) local: String,
    written: String,
}

impl NamedPartner {
    fn of(relationship: &Relationship) -> Self {
        Self { local: relationship.name().to_owned(), written: relationship.written_name().to_owned() }
    }
}

impl fmt::Display for NamedPartner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.written)
    }
}

/// Returns the federation id by which a partner identifies itself.
pub(super) fn federation_id(domain: &DomainKey, relationship: &Relationship) -> String {
    relationship.web().map_or_else(|| domain.to_string(), |web| web.id.clone())
}

/// Returns a field unless it is missing or empty.
fn text(field: &Option<String>) -> Option<&str> {
    field.as_deref().filter(|text| !text.is_empty())
}
