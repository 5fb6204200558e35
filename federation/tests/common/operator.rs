//! Commands of the operators, each with its result.

use federation::{
    Input,
    commands::{CommandContext, CommandResult, FederationAction, OperatorCommand},
    interconnect::Relationship,
    messages::{CommandResponse, PartnerView},
};
use kernel::{Digest, Span, Ticket};
use rear_proto::{
    Refusal,
    membership::{Role, Token},
    partner::PartnerToken,
};

use super::{Net, id, key};

impl Net {
    pub fn invite(&mut self, n: u8, role: Role, ttl: Span) -> Result<Token, Refusal> {
        let ticket = self.ticket();
        self.input(n, Input::Invite { ticket, role, ttl });
        self.responses.remove(&ticket).unwrap().map(|response| match response {
            CommandResponse::Invited(token) => token,
            other => panic!("{other:?}"),
        })
    }

    pub fn invite_user(&mut self, n: u8, user: &str) -> Token {
        self.invite_with(n, OperatorCommand::InviteUser(user.parse().unwrap(), super::DAY))
    }

    pub fn invite_with(&mut self, n: u8, command: OperatorCommand) -> Token {
        let ticket = self.ticket();
        let verb = Box::new(command);
        self.input(n, Input::OperatorCommand { ticket, verb, known: CommandContext::default() });
        let Ok(CommandResponse::Invited(token)) = self.responses.remove(&ticket).unwrap() else { panic!("no token") };
        token
    }

    pub fn remove(&mut self, n: u8, node: u8) -> Result<(), Refusal> {
        let ticket = self.ticket();
        self.input(n, Input::Remove { ticket, node: id(node) });
        self.responses.remove(&ticket).unwrap().map(|_| ())
    }

    pub fn partner_invite(&mut self, n: u8, name: &str, ttl: Span) -> Result<PartnerToken, Refusal> {
        let ticket = self.ticket();
        let name = name.to_owned();
        self.input(n, Input::PartnerInvite { ticket, name, ttl });
        self.responses.remove(&ticket).unwrap().map(|response| match response {
            CommandResponse::PartnerInvited(token) => token.to_string().parse().unwrap(),
            other => panic!("{other:?}"),
        })
    }

    /// Accepts an invitation. Without a connection between the two nodes the result is a timeout.
    pub fn partner_accept(&mut self, n: u8, token: &PartnerToken, name: &str) -> Result<PartnerView, Refusal> {
        let ticket = self.ticket();
        let name = name.to_owned();
        self.input(n, Input::PartnerAccept { ticket, token: Box::new(token.clone()), name });
        self.changed(ticket)
    }

    pub fn partner_switch(&mut self, n: u8, name: &str, on: bool) -> Result<PartnerView, Refusal> {
        let ticket = self.ticket();
        let name = name.to_owned();
        self.input(n, Input::SetPartnerAccess { ticket, name, on });
        self.changed(ticket)
    }

    pub fn partner_remove(&mut self, n: u8, name: &str) -> Result<PartnerView, Refusal> {
        let ticket = self.ticket();
        let name = name.to_owned();
        self.input(n, Input::PartnerRemove { ticket, name, force: false, uses: Vec::new() });
        self.changed(ticket)
    }

    /// Removes a partner, even while zones are registered or used.
    pub fn partner_leave(&mut self, n: u8, name: &str) -> Result<PartnerView, Refusal> {
        let ticket = self.ticket();
        let name = name.to_owned();
        self.input(n, Input::PartnerRemove { ticket, name, force: true, uses: Vec::new() });
        self.changed(ticket)
    }

    /// Executes an operator command for zones or partners, and returns its final result.
    pub fn operate(&mut self, n: u8, verb: OperatorCommand) -> Result<CommandResult, Refusal> {
        let ticket = self.ticket();
        let known = CommandContext { uses: Vec::new(), offers: self.offers.clone() };
        self.input(n, Input::OperatorCommand { ticket, verb: Box::new(verb), known });
        if !self.responses.contains_key(&ticket) {
            self.advance(Span::secs(30));
        }
        self.responses.remove(&ticket).unwrap().map(|response| match response {
            CommandResponse::Operated(operated) => operated,
            other => panic!("{other:?}"),
        })
    }

    /// Executes a command that lends a zone, and returns its invitation.
    pub fn lend(&mut self, n: u8, verb: OperatorCommand) -> Result<Option<PartnerToken>, Refusal> {
        let ticket = self.ticket();
        self.input(n, Input::OperatorCommand { ticket, verb: Box::new(verb), known: CommandContext::default() });
        self.responses.remove(&ticket).unwrap().map(|response| match response {
            CommandResponse::PartnerInvited(token) => Some(token),
            CommandResponse::Operated(CommandResult::Done) => None,
            other => panic!("{other:?}"),
        })
    }

    /// Executes an operator's action in a federation.
    pub fn govern(&mut self, n: u8, act: FederationAction) -> Result<Digest, Refusal> {
        let ticket = self.ticket();
        self.input(n, Input::FederationAction { ticket, act: Box::new(act) });
        self.responses.remove(&ticket).unwrap().map(|response| match response {
            CommandResponse::Governed(proposal) => proposal,
            other => panic!("{other:?}"),
        })
    }

    fn changed(&mut self, ticket: Ticket) -> Result<PartnerView, Refusal> {
        self.responses.remove(&ticket).unwrap().map(|response| match response {
            CommandResponse::PartnerChanged(view) => view,
            other => panic!("{other:?}"),
        })
    }

    /// Executes an operator command that must succeed.
    #[track_caller]
    pub fn done(&mut self, n: u8, command: OperatorCommand) {
        let text = format!("{command:?}");
        assert_eq!(self.operate(n, command), Ok(CommandResult::Done), "{text}");
    }

    /// Executes an operator command that must be refused.
    #[track_caller]
    pub fn refused(&mut self, n: u8, command: OperatorCommand) -> Refusal {
        let text = format!("{command:?}");
        self.operate(n, command).err().unwrap_or_else(|| panic!("{text}"))
    }

    /// Returns a supernode's relationship with a partner.
    pub fn relationship(&self, n: u8, partner: &str) -> &Relationship {
        self.nodes[&n].manager.interconnect().relationship(&key(partner)).unwrap()
    }
}
