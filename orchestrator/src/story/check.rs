//! Checks the recorded steps of a story against its table.

use rear_proto::{Action, StepManager};

use super::table::{Role, number, table};
use crate::view::StepView;

/// Checks the steps of an intent with one replica and one attempt against the table of a story. They must be the same
/// steps by the same managers of the same parties in the same order. The two halves of a step joined by "∥" may come in
/// either order.
///
/// The consumer is the node that did step 1, and the provider the one that drew up the contract. The supernode is the
/// node that passed the order on. Otherwise it is the provider, if it answered LIST_FLAVOURS with offers that its
/// domain advertises (15a), or else the first node that did so (15b). In stories 3 and 4, partner and provider must
/// appear as letters only.
///
/// The check skips only these steps of Discovery, which occur when several nodes are asked:
/// - Steps of this domain's other nodes, asked besides the provider (story 1) or the supernode (2 to 4).
/// - Steps of other partners and catalogues. They have the same letters, so 11 to 13 may repeat.
/// - Steps that belong to another story only: requests to partners or catalogues, although the domain itself (2) or a
///   partner (3) had the capacity.
///
/// # Errors
/// The first difference, in one sentence.
pub fn check_story(story: u8, steps: &[StepView]) -> Result<(), String> {
    if table(story).next().is_none() {
        return Err(format!("there is no story {story}"));
    }
    let roles = Roles::of(story, steps)?;
    let mut remaining = steps.iter();
    for &(number, role, actions) in table(story).filter(|(_, role, actions)| roles.is_expected(story, *role, actions)) {
        let node = roles.node(role);
        let mut missing = actions.to_vec();
        while !missing.is_empty() {
            let expected = || {
                let names: Vec<_> = missing.iter().map(|action| format!("{:?}", action.manager())).collect();
                format!("expected step {number} by {} of the {} {node}", names.join(" or "), role.name())
            };
            let step = loop {
                let Some(step) = remaining.next() else {
                    return Err(format!("{}, but the story ends there", expected()));
                };
                let is_this = step.step == number && step.node == node;
                if is_this && missing.contains(&step.action) || !roles.may_skip(story, step) {
                    break step;
                }
            };
            let at = missing.iter().position(|action| *action == step.action && action.manager() == step.manager);
            let (Some(at), true) = (at, step.step == number && step.node == node) else {
                return Err(format!("{}, found {}", expected(), what(step)));
            };
            if step.story != story {
                return Err(format!("{} is listed as part of story {}, not {story}", what(step), step.story));
            }
            missing.remove(at);
        }
    }
    let more = remaining.find(|step| !roles.may_skip(story, step));
    more.map_or(Ok(()), |step| Err(format!("unexpected step after the last one: {}", what(step))))
}

/// Maps the roles of a story to nodes.
struct Roles<'a> {
    consumer: &'a str,
    provider: &'a str,
    supernode: &'a str,
    catalogue: &'a str,
    /// Whether a supernode of the domain passes the order on.
    relayed: bool,
}

impl<'a> Roles<'a> {
    fn of(story: u8, steps: &'a [StepView]) -> Result<Self, String> {
        let by = |is: &dyn Fn(&StepView) -> bool| steps.iter().find(|step| is(step)).map(|step| step.node.as_str());
        let consumer = by(&|step| step.step == 1).ok_or("step 1 is missing: no intent arrived")?;
        let provider = by(&|step| step.action == Action::ContractDrawn).unwrap_or("nobody");
        let catalogue = by(&|step| step.action == Action::PublishedLookedUp).unwrap_or("K");
        let ours = |step: &StepView| step.node != consumer && !matches!(step.node.as_str(), "SP" | "P" | "K");
        let advertised = |step: &StepView| step.action == Action::AdvertisedLookedUp && ours(step);
        let relay = by(&|step| step.action == Action::ReserveSent && ours(step));
        let supernode = relay
            .or_else(|| by(&|step| advertised(step) && step.node == provider))
            .or_else(|| by(&advertised))
            .unwrap_or("nobody");
        let roles = Self { consumer, provider, supernode, catalogue, relayed: relay.is_some() };
        for (one, other, what) in [
            (consumer, provider, "consumer and provider"),
            (consumer, supernode, "consumer and supernode"),
            (if roles.relayed { supernode } else { "" }, provider, "relay and provider"),
        ] {
            if story > 0 && one == other {
                return Err(format!("{one} is both {what}"));
            }
        }
        if story > 2 && provider != "P" && provider != "nobody" {
            return Err(format!(
                "the provider is shown as {provider}, but its id must be hidden behind the letter 'P'"
            ));
        }
        Ok(roles)
    }

    fn node(&self, role: Role) -> &'a str {
        match role {
            Role::C => self.consumer,
            Role::P => self.provider,
            Role::S => self.supernode,
            Role::SP => "SP",
            Role::K => self.catalogue,
        }
    }

    /// Returns whether an entry must occur. In story 2, the supernode relays in one of the variants only.
    fn is_expected(&self, story: u8, role: Role, actions: &[Action]) -> bool {
        let relays = role == Role::S && actions.iter().all(|action| action.manager() != StepManager::DM);
        story != 2 || !relays || self.relayed
    }

    /// Returns whether to skip a step that is not the expected one.
    fn may_skip(&self, story: u8, step: &StepView) -> bool {
        if step.manager != StepManager::DM || step.action.manager() != StepManager::DM || step.node == self.consumer {
            return false;
        }
        let node = step.node.as_str();
        match story {
            0 => false,
            1 => node != self.provider,
            2 => node != self.supernode || belongs_elsewhere(2, step),
            _ => node != self.supernode || belongs_elsewhere(story, step),
        }
    }
}

/// Returns whether a step of the supernode belongs to another story only, and is labelled so.
fn belongs_elsewhere(story: u8, step: &StepView) -> bool {
    let only_number = |other| number(other, step.action, Role::S);
    only_number(story).is_none() && step.story != story && only_number(step.story) == Some(step.step)
}

fn what(step: &StepView) -> String {
    format!("step {} ({:?}) by {:?} of {}", step.step, step.action, step.manager, step.node)
}
