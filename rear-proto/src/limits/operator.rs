//! Validation of messages between operators about themselves and their zones.

use super::{
    MAX_FEDERATION_SHARES, MAX_TEXT, MAX_WORDS, MAX_ZONES, at_most, malformed, name, partner_name, party, text, word,
};
use crate::{
    operator::{
        Description, Federator, HttpPartnerState, Introductions, ManagedState, Statement, ZoneInfo, ZoneResponse,
    },
    refusal::Refusal,
    wire::codec,
};

/// The most partners that one supernode manages; more than a domain may have.
const MAX_DEALT_WITH: usize = 4096;
/// The most bytes of the history of an HTTP partner's certificates, whose chain takes up to 12 KiB.
const MAX_CERTIFICATES: usize = 16 << 10;
/// The most bytes of the reason for refusing a zone.
const MAX_REASON: usize = 512;

impl Federator {
    /// Checks an operator's description of itself: codes are digits, and texts are short.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        described(Some(&self.operator), self.mcc.as_deref(), &self.mnc, self.locator.as_deref())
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
        Ok(())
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
            dealing.web.as_ref().map_or(Ok(()), HttpPartnerState::validate)?;
            dealing.partial_description.as_deref().map_or(Ok(()), Description::validate)?;
        }
        at_most("written names", self.written_names.len(), MAX_DEALT_WITH)?;
        self.written_names.values().try_for_each(|written| name("partner name", written))?;
        at_most("shares with federations", self.federation_shares.len(), MAX_FEDERATION_SHARES)
    }
}

impl HttpPartnerState {
    /// Checks the sizes of an HTTP partner's address, id and certificates.
    ///
    /// # Errors
    /// `TooLarge`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        text("partner's address", &self.address, MAX_TEXT)?;
        text("partner's id", &self.id, MAX_TEXT)?;
        at_most("bytes in the certificates", codec::size(&self.certificates), MAX_CERTIFICATES)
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
        at_most("zones for federations", self.federation_zones.len(), MAX_ZONES)?;
        at_most("zones registered for federations", self.registered_for_federations.len(), MAX_ZONES)?;
        self.follows.iter().try_for_each(|zones| at_most("followed zones", zones.len(), MAX_ZONES))?;
        self.introductions.validate()
    }
}

impl Introductions {
    fn validate(&self) -> Result<(), Refusal> {
        at_most("introduced domains", self.named.len(), MAX_DEALT_WITH)?;
        for (domain, supernode) in &self.named {
            domain.validate()?;
            party(supernode)?;
        }
        at_most("introduced supernodes", self.pool_members.len(), MAX_DEALT_WITH)?;
        self.pool_members.iter().try_for_each(|(_, supernode)| party(supernode))
    }
}
