//! Checks the recorded steps of a story against its table. Tests and simulations use this to show that nodes really
//! take the documented steps.

use rear_proto::{Action, StepManager};

use super::table::{Role, number, table};
use crate::view::StepView;

/// Checks the steps of an intent with one replica and one attempt against the table of a story. They must be the same
/// steps by the same managers of the same parties in the same order. The two halves of a step joined by "∥" may come in
/// either order.
///
/// The borrower is the node that did step 1, and the provider the one that drew up the contract. The supernode is the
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
            let next = remaining.find(|step| {
                let is_expected = step.step == number && step.node == node && missing.contains(&step.action);
                is_expected || !roles.may_skip(story, step)
            });
            let Some(step) = next else {
                return Err(format!("{}, but the story ends there", expectation(number, &missing, role, node)));
            };

            let position = missing.iter().position(|action| *action == step.action && action.manager() == step.manager);
            let position = match position {
                Some(position) if step.step == number && step.node == node => position,
                _ => return Err(format!("{}, found {}", expectation(number, &missing, role, node), describe(step))),
            };
            if step.story != story {
                return Err(format!("{} is listed as part of story {}, not {story}", describe(step), step.story));
            }
            missing.remove(position);
        }
    }

    match remaining.find(|step| !roles.may_skip(story, step)) {
        Some(step) => Err(format!("unexpected step after the last one: {}", describe(step))),
        None => Ok(()),
    }
}

/// Maps the roles of a story to nodes.
struct Roles<'a> {
    borrower: &'a str,
    provider: &'a str,
    supernode: &'a str,
    catalogue: &'a str,
    /// Whether a supernode of the domain passes the order on.
    relayed: bool,
}

impl<'a> Roles<'a> {
    fn of(story: u8, steps: &'a [StepView]) -> Result<Self, String> {
        let first_step = steps.iter().find(|step| step.step == 1).ok_or("step 1 is missing: no intent arrived")?;
        let borrower = first_step.node.as_str();
        let provider = nodes_that_did(steps, Action::ContractDrawn).next().unwrap_or("nobody");
        let catalogue = nodes_that_did(steps, Action::PublishedLookedUp).next().unwrap_or("K");

        let relay = nodes_that_did(steps, Action::ReserveSent).find(|node| is_other_node_of_domain(node, borrower));
        let advertisers: Vec<_> = nodes_that_did(steps, Action::AdvertisedLookedUp)
            .filter(|node| is_other_node_of_domain(node, borrower))
            .collect();
        let supernode = match relay {
            Some(relay) => relay,
            None if advertisers.contains(&provider) => provider,
            None => advertisers.first().copied().unwrap_or("nobody"),
        };
        let roles = Self { borrower, provider, supernode, catalogue, relayed: relay.is_some() };

        for (one, other, what) in [
            (borrower, provider, "consumer and provider"),
            (borrower, supernode, "consumer and supernode"),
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
            Role::C => self.borrower,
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

    /// Returns whether a step may be skipped if it is not the step that the table expects next.
    fn may_skip(&self, story: u8, step: &StepView) -> bool {
        if step.manager != StepManager::DM || step.action.manager() != StepManager::DM || step.node == self.borrower {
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
    number(story, step.action, Role::S).is_none()
        && step.story != story
        && number(step.story, step.action, Role::S) == Some(step.step)
}

/// Returns the nodes that have done an action, in the order of the steps.
fn nodes_that_did(steps: &[StepView], action: Action) -> impl Iterator<Item = &str> {
    steps.iter().filter(move |step| step.action == action).map(|step| step.node.as_str())
}

/// Returns whether a node is neither the borrower nor the letter of a party behind a border.
fn is_other_node_of_domain(node: &str, borrower: &str) -> bool {
    node != borrower && !matches!(node, "SP" | "P" | "K")
}

/// Describes the step that the table expects, for an error message.
fn expectation(number: u8, missing: &[Action], role: Role, node: &str) -> String {
    let managers: Vec<_> = missing.iter().map(|action| format!("{:?}", action.manager())).collect();
    format!("expected step {number} by {} of the {} {node}", managers.join(" or "), role.name())
}

fn describe(step: &StepView) -> String {
    format!("step {} ({:?}) by {:?} of {}", step.step, step.action, step.manager, step.node)
}
