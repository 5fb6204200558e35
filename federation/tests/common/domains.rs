//! Founds domains, and lets nodes join them.

use federation::{Config, genesis, messages::FederationRequest};
use kernel::Span;
use rear_proto::{
    Refusal, Request, Response,
    membership::{Role, Token},
    message::Join,
};

use super::{DAY, Net, domain_signer, id, net, secret, signer};

impl Net {
    /// Creates a domain with node 1 as its issuer, and nodes 2 to `last`, all connected to each other.
    pub fn domain(last: u8) -> Self {
        let mut net = net();
        net.found(1, "alpha", Config::default());
        for n in 2..=last {
            net.join(n, 1, Role::Node, Config::default());
        }
        for a in 1..=last {
            for b in a + 1..=last {
                net.connect(a, b);
            }
        }
        net.events.clear();
        net
    }

    pub fn found(&mut self, n: u8, domain: &str, config: Config) {
        self.found_as(n, domain, Role::Node, config);
    }

    pub fn found_as(&mut self, n: u8, domain: &str, role: Role, config: Config) {
        let signers = (domain_signer(domain), signer(n));
        let secret = secret(domain);
        let rows = genesis::found(domain, &signers.0, &signers.1, role, self.now, &config, secret);
        self.add(n, rows, config);
    }

    /// Creates two domains with a supernode each: alpha with nodes 1 to 9, beta with nodes 11 to 19.
    pub fn two() -> Self {
        let mut net = net();
        net.found_as(1, "alpha", Role::Supernode, Config::default());
        net.found_as(11, "beta", Role::Supernode, Config::default());
        net
    }

    /// Creates the same domains as connected partners.
    pub fn partners() -> Self {
        let mut net = Self::two();
        let token = net.partner_invite(1, "beta", DAY).unwrap();
        net.connect(1, 11);
        net.partner_accept(11, &token, "alpha").unwrap();
        net.advance(Span::secs(2));
        net.events.clear();
        net
    }

    /// Invites a node and lets it join, as `init --join` does.
    pub fn join(&mut self, n: u8, issuer: u8, role: Role, config: Config) {
        let token = self.invite(issuer, role, DAY).unwrap();
        let joined = self.try_join(n, issuer, &token).unwrap();
        let rows = genesis::joined(&token, id(n), &joined, self.now).unwrap();
        self.add(n, rows, config);
    }

    pub fn try_join(&mut self, n: u8, issuer: u8, token: &Token) -> Result<rear_proto::message::Joined, Refusal> {
        let Request::Join(join) = genesis::join_request(token, id(n), self.now).unwrap() else {
            panic!("expected a JOIN request")
        };
        match self.send(n, issuer, FederationRequest::Join(Box::new(join))) {
            Response::Joined(joined) => Ok(joined),
            Response::Refused(refusal) => Err(refusal),
            other => panic!("{other:?}"),
        }
    }

    pub fn join_with(&mut self, n: u8, issuer: u8, secret: [u8; 16]) -> Response {
        let join = Join { secret, node: id(n), role: Role::Node };
        self.send(n, issuer, FederationRequest::Join(Box::new(join)))
    }
}
