//! What only a supernode knows about its domain's dealings with others. It tells its members on request, so that their
//! commands and pages show the same as its own.

use agent::Managers;
use daemon_schema::{FederationState, ListedPartner, LoanStatus, Pool};
use kernel::Time;
use serde::{Deserialize, Serialize};

use crate::{federations, loans, partners, pools, survey, versions::OtherVersions};

/// Travels as JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    pub partners: Vec<ListedPartner>,
    pub loans: Vec<LoanStatus>,
    pub pools: Vec<Pool>,
    pub federations: Vec<FederationState>,
    pub providers: Vec<survey::Terms>,
    /// What would give the domain access to the partners that it can't use now.
    pub remedies: Vec<String>,
}

impl Report {
    pub fn new(managers: &Managers, now: Time) -> Self {
        Self {
            partners: partners::table(managers, now),
            loans: loans::table(managers, now),
            pools: pools::table(managers, now),
            federations: federations::states(managers, now),
            providers: survey::terms(managers, now),
            remedies: partners::remedies(managers, now, &OtherVersions::new()),
        }
    }
}
