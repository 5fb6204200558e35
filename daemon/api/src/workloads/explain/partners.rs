//! Finds partners whose offers this domain can't use now.

use agent::Managers;
use federation::messages::PartnerView;
use kernel::Time;
use rear_proto::{membership::Role, partner::PartnerState};

/// Returns a remedy for each of them. Only supernodes know the reasons.
pub(super) fn remedies(managers: &Managers, now: Time) -> Vec<String> {
    let partners =
        managers.federation.partners(now).filter(|_| managers.federation.own_domain().role() == Role::Supernode);
    let lost = managers
        .federation
        .own_domain()
        .removal()
        .into_iter()
        .chain(daemon_views::lost_access::warnings(managers, now));
    lost.map(|warning| warning.to_string()).chain(partners.filter_map(|partner| remedy(&partner))).collect()
}

fn remedy(partner: &PartnerView) -> Option<String> {
    let PartnerView { name, state, grants_access, supernodes, ban_reason, .. } = partner;
    if ban_reason.is_some() {
        return Some(format!(
            "change the rules of the federation that forbids contracts with {name} (see `tombolo federation show`)"
        ));
    }
    let is_lost = *state == PartnerState::On
        && *grants_access != Some(false)
        && supernodes.iter().all(|(_, is_connected)| !is_connected);
    is_lost.then(|| format!("wait for partner {name} to come online: none of its supernodes is connected"))
}
