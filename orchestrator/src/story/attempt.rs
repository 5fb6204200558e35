//! One attempt to find a place for a replica. Its recorded steps determine which story it is and the role of each node.

use kernel::NodeId;
use rear_proto::{Action, StepManager, story::StepNode};

use super::{
    RecordedStep,
    table::{Role, number},
};

/// Facts about one attempt that determine its story.
#[derive(Debug, Default)]
pub(crate) struct Attempt<'a> {
    /// Whether the request left this node.
    is_remote: bool,
    /// Node that last drew up a contract.
    provider: Option<&'a StepNode>,
    /// Nodes that looked up published offers.
    catalogues: Vec<&'a StepNode>,
    /// Whether a party behind a border took part in the agreement or the peering.
    is_over_border: bool,
    /// Whether a partner's supernode was asked for offers.
    partner_asked: bool,
    /// Whether a supernode of the domain was asked, or passed an order on.
    supernode: bool,
}

impl<'a> Attempt<'a> {
    /// Adds a step.
    pub(crate) fn add_step(&mut self, me: &NodeId, recorded: &'a RecordedStep) {
        if recorded.is_remote {
            self.is_remote = true;
        }
        // Steps of Discovery (DM) don't count, since a domain may be asked for offers without getting the order.
        let is_behind_border = matches!(recorded.node, StepNode::Behind(_));
        if is_behind_border && recorded.action.manager() != StepManager::DM {
            self.is_over_border = true;
        }

        let is_other_node_of_domain = recorded.is_elsewhere(me) && !is_behind_border;
        match recorded.action {
            Action::ContractDrawn => self.provider = Some(&recorded.node),
            Action::PublishedLookedUp => self.catalogues.push(&recorded.node),
            Action::OffersLookedUp if role_of_letter(&recorded.node) == Some(Role::SP) => self.partner_asked = true,
            Action::AdvertisedLookedUp | Action::PartnersAsked | Action::ReserveSent if is_other_node_of_domain => {
                self.supernode = true;
            }
            _ => {}
        }
    }

    /// Returns the number of the story, as far as the steps recorded so far show.
    pub(crate) const fn story(&self) -> u8 {
        match (self.is_remote, self.is_over_border, self.supernode) {
            (false, ..) => 0,
            (true, true, _) if !self.catalogues.is_empty() && !self.partner_asked => 4,
            (true, true, _) => 3,
            (true, false, true) => 2,
            (true, false, false) => 1,
        }
    }

    /// Returns the story that a step belongs to, and the step's number there.
    ///
    /// That is this attempt's story, unless only another story has the step: requests to partners are shown even if the
    /// domain itself had capacity. A step that no story has gets the number 0.
    pub(crate) fn number(&self, me: &NodeId, action: Action, node: &StepNode) -> (u8, u8) {
        let own = self.story();
        let others: &[u8] = if own == 0 { &[] } else { &[3, 4, 2, 1] };
        for story in std::iter::once(own).chain(others.iter().copied()) {
            if let Some(role) = self.role_of(me, story, action, node)
                && let Some(step) = number(story, action, role)
            {
                return (story, step);
            }
        }
        (own, 0)
    }

    /// Returns the role of the node that did a step.
    fn role_of(&self, me: &NodeId, story: u8, action: Action, node: &StepNode) -> Option<Role> {
        match node {
            StepNode::Node(node) if node == me => Some(Role::C),
            _ if self.catalogues.contains(&node) => Some(Role::K),
            StepNode::Behind(_) => role_of_letter(node),
            StepNode::Node(_) if story == 1 => Some(Role::P),
            StepNode::Node(_) if action.manager() == StepManager::DM || action == Action::ReserveSent => Some(Role::S),
            StepNode::Node(_) if self.provider.is_none_or(|provider| provider == node) => Some(Role::P),
            StepNode::Node(_) => Some(Role::S),
        }
    }
}

/// Returns the role of a node behind a border, which is only known by the role's letter.
fn role_of_letter(node: &StepNode) -> Option<Role> {
    match node {
        StepNode::Node(_) => None,
        StepNode::Behind(letter) => match letter.as_str() {
            "SP" => Some(Role::SP),
            "P" => Some(Role::P),
            "K" => Some(Role::K),
            _ => None,
        },
    }
}
