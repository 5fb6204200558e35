//! Prepares invitations for people: proposes names, writes the command that accepts one, and warns if this node can't be reached.

use agent::{Command, CommandResponse, Managers};
use daemon_files::config::DEFAULT_DOMAIN;
use daemon_http::problem::Problem;
use federation::commands::OperatorCommand;
use kernel::{Reach, Span, Time};
use rear_proto::flavour::Domain;
use rear_proto::limits;
use rear_proto::membership::Token;
use rear_proto::partner::PartnerToken;

use crate::{State, answer::unexpected};

/// The most letters of a proposed name.
const MAX_NAME: usize = 32;

/// Runs a command that may create a token for another domain, and returns that.
pub(crate) async fn issue(state: &State, command: OperatorCommand) -> Result<Option<PartnerToken>, Problem> {
    let mut token = match state.0.agent.command(Command::Operate(command)).await? {
        CommandResponse::PartnerInvited(token) => *token,
        CommandResponse::Operated(_) => return Ok(None),
        other => return Err(unexpected(&other)),
    };
    let me = state.0.id;
    if let Some(name) =
        state.0.agent.read(move |managers, _| managers.federation.own_domain().name(&me).map(str::to_owned)).await?
    {
        replace_default_name(&mut token, name);
    }
    Ok(Some(token))
}

/// Returns the token that tells a partner this node's addresses, and whether the partner is connected.
pub(crate) async fn reconnection(
    state: &State,
    partner: String,
    ttl: Span,
) -> Result<Option<(PartnerToken, bool)>, Problem> {
    let query = move |managers: &Managers, now: Time| {
        let token = managers.federation.reconnection(&partner, now + ttl)?;
        let view = managers.federation.partners(now).find(|candidate| candidate.name == partner)?;
        Some((token, view.supernodes.iter().any(|(_, is_connected)| *is_connected)))
    };
    Ok(state.0.agent.read(query).await?)
}

/// Returns the command that makes another machine a node of this domain.
pub(crate) fn join_command(token: &Token) -> String {
    format!("tombolo init --join {token}")
}

/// Returns the command that makes another domain a partner. It contains the other operator's name for this domain.
pub(crate) fn accept_command(token: &PartnerToken) -> String {
    format!("tombolo partner accept {token} --name {}", partner_name(&token.domain, |_| false))
}

/// Returns the name to propose for a domain. Most domains have the default one, which no other domain may have as its partner's name.
pub(crate) fn partner_name(domain: &Domain, is_taken: impl Fn(&str) -> bool) -> String {
    let name = proposed_name(&domain.name);
    if name == DEFAULT_DOMAIN || is_taken(&name) { format!("{name}-{}", &domain.key.to_string()[..4]) } else { name }
}

/// Lets an invitation propose another name for its domain, if that has the default one. Only the domain's key identifies it.
pub(crate) fn replace_default_name(token: &mut PartnerToken, name: String) {
    if token.domain.name == DEFAULT_DOMAIN {
        token.domain.name = name;
    }
}

/// Turns the name of a domain into a valid name of a partner.
fn proposed_name(domain: &str) -> String {
    let words = domain.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let name: String = words.collect::<Vec<_>>().join("-").to_ascii_lowercase().chars().take(MAX_NAME).collect();
    let name = name.trim_end_matches('-');
    if limits::partner_name(name).is_ok() { name.to_owned() } else { "partner".to_owned() }
}

/// Returns a warning if the addresses in an invitation work only on this machine, or only in its network.
pub(crate) fn warning(addresses: &[String]) -> Option<String> {
    let text = match addresses.iter().map(|address| Reach::of_address(address)).max()? {
        Reach::Machine => {
            "other machines can't reach this node, which has only loopback addresses: see `listen` in config.toml"
        }
        Reach::Site => {
            "only machines in this node's network or VPN can use this invitation. To invite machines elsewhere, \
             forward the node's port at the router and set `external-addresses` in config.toml, or run this node on a \
             server"
        }
        Reach::World => return None,
    };
    Some(text.to_owned())
}

/// As [`warning`], for the invitations of `tombolo lend`, which has an option for the address.
pub(crate) fn partner_warning(addresses: &[String]) -> Option<String> {
    if addresses.iter().map(|address| Reach::of_address(address)).max() != Some(Reach::Site) {
        return warning(addresses);
    }
    let text = "this node only has addresses in its own network or VPN. To invite a machine elsewhere, forward the \
         node's port at the router and add --address HOST. Alternatively, if this node can reach the other machine, \
         send the invitation as it is: `tombolo join` on that machine will print a command, which you run here to \
         connect to it";
    Some(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_domains_with_the_default_name_can_be_partners() {
        let domain = |name: &str| Domain { key: kernel::DomainKey([0xab; 32]), name: name.to_owned() };
        assert_eq!(partner_name(&domain("Home"), |_| false), "home-abab");
        assert_eq!(partner_name(&domain("alpha"), |_| false), "alpha");
        assert_eq!(partner_name(&domain("alpha"), |name| name == "alpha"), "alpha-abab");
    }

    #[test]
    fn a_proposed_name_is_valid() {
        for (domain, name) in [
            ("alpha", "alpha"),
            ("Alpha Telecom", "alpha-telecom"),
            ("-a.b_c-", "a-b-c"),
            ("თბილისი", "partner"),
            (&"ab ".repeat(50), "ab-ab-ab-ab-ab-ab-ab-ab-ab-ab-ab"),
        ] {
            assert_eq!(proposed_name(domain), name);
            assert!(limits::partner_name(name).is_ok());
        }
    }

    #[test]
    fn only_invitations_without_a_public_address_have_a_warning() {
        let warned = |all: &[&str]| warning(&all.iter().map(ToString::to_string).collect::<Vec<_>>()).is_some();
        assert!(warned(&["/ip4/127.0.0.1/udp/4001/quic-v1", "/ip6/::1/tcp/4001"]));
        assert!(warned(&["/ip4/127.0.0.1/udp/4001/quic-v1", "/ip4/10.0.0.1/tcp/4001"]));
        assert!(!warned(&["/ip4/10.0.0.1/tcp/4001", "/dns/node.example/tcp/4001"]));
        assert!(!warned(&[]));
    }
}
