//! Validation of messages between operators about themselves and their zones.

use super::{MAX_WORDS, MAX_ZONES, at_most, extensions, malformed, name, partner_name, text, word};
use crate::{
    operator::{Description, Federator, ManagedState, Statement, ZoneInfo, ZoneResponse},
    refusal::Refusal,
};

/// The most partners that one supernode manages; more than a domain may have.
const MAX_DEALT_WITH: usize = 4096;
/// The most bytes of the reason for refusing a zone.
const MAX_REASON: usize = 512;

impl Federator {
    /// Checks an operator's description of itself: codes are digits, and texts are short.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        described(Some(&self.operator), self.mcc.as_deref(), &self.mnc, self.locator.as_deref())?;
        extensions(&self.extensions)
    }
}

impl Description {
    /// Checks the present parts in the same way as [`Federator::validate`].
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        described(self.operator.as_deref(), self.mcc.as_deref(), &self.mnc, self.locator.as_deref())
    }
}

fn described(operator: Option<&str>, mcc: Option<&str>, mnc: &[String], locator: Option<&str>) -> Result<(), Refusal> {
    operator.map_or(Ok(()), |operator| name("operator name", operator))?;
    let is_code = |code: &str, lengths: std::ops::RangeInclusive<usize>| {
        lengths.contains(&code.len()) && code.bytes().all(|c| c.is_ascii_digit())
    };
    if mcc.is_some_and(|mcc| !is_code(mcc, 3..=3)) {
        return Err(malformed("the mobile country code", "must have three digits"));
    }
    at_most("mobile network codes", mnc.len(), MAX_WORDS)?;
    if !mnc.iter().all(|mnc| is_code(mnc, 2..=3)) {
        return Err(malformed("a mobile network code", "must have two or three digits"));
    }
    locator.map_or(Ok(()), |locator| name("locator address", locator))
}

impl ZoneInfo {
    /// Checks the texts that describe a zone's location.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        for (what, said) in [("city", &self.city), ("state", &self.state), ("locality", &self.locality)] {
            said.as_deref().map_or(Ok(()), |said| word(what, said))?;
        }
        extensions(&self.extensions)
    }
}

impl ManagedState {
    pub(super) fn validate(&self) -> Result<(), Refusal> {
        self.federator.as_ref().map_or(Ok(()), Federator::validate)?;
        at_most("zones", self.zones.len(), MAX_ZONES)?;
        self.zones.iter().try_for_each(|zone| zone.info.validate())?;
        at_most("partners", self.partners.len(), MAX_DEALT_WITH)?;
        at_most("partners", self.dealings.len(), MAX_DEALT_WITH)?;
        for dealing in &self.dealings {
            partner_name(&dealing.name)?;
            dealing.ours.validate()?;
            dealing.theirs.as_ref().map_or(Ok(()), Statement::validate)?;
        }
        extensions(&self.extensions)
    }
}

impl Statement {
    pub(super) fn validate(&self) -> Result<(), Refusal> {
        self.federator.as_ref().map_or(Ok(()), Federator::validate)?;
        at_most("shared zones", self.shares.len(), MAX_ZONES)?;
        at_most("requested zones", self.wants.len(), MAX_ZONES)?;
        at_most("granted zones", self.grants.len(), MAX_ZONES)?;
        for (id, info) in &self.shares {
            info.validate()?;
            if info.id != *id {
                return Err(malformed("a zone", "is listed under an id that differs from the id in its description"));
            }
        }
        self.grants.values().try_for_each(|given| match given {
            ZoneResponse::Granted { .. } => Ok(()),
            ZoneResponse::Refused { why, .. } => text("reason", why, MAX_REASON),
        })?;
        extensions(&self.extensions)
    }
}
