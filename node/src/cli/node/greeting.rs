//! The lines with which `tombolo run` greets a person.

use daemon::{Daemon, api::schema::Flavour};
use kernel::Reach;

use crate::cli::{
    Global,
    cells::Cell as _,
    output::facts::{capacity, fact},
    terminal,
};

/// Prints the node's name, domain, address and offers, and the next command.
pub(super) async fn print(global: &Global, daemon: &Daemon) -> anyhow::Result<()> {
    let id = daemon.id;
    let (name, status, offers) = daemon
        .agent_handle
        .read(move |managers, now| {
            let offers: Vec<Flavour> = managers.rear.flavours().map(|flavour| Flavour::from(&flavour)).collect();
            (managers.federation.own_domain().name(&id).map(str::to_owned), managers.federation.status(now), offers)
        })
        .await?;
    let mut facts = vec![("node", name.map_or_else(|| id.to_string(), |name| format!("{name} ({id})")))];
    facts
        .extend(status.map(|status| ("domain", format!("{}, as a {}", status.domain.name.cell(), status.role.name()))));
    let widest = daemon.addresses.iter().rev().max_by_key(|address| Reach::of_address(address));
    facts.extend(widest.map(|address| ("address", address.clone())));
    let slices = offers.iter().filter(|offer| offer.characteristics.runtimes.is_some());
    let slices: Vec<_> = slices.map(|offer| capacity(&offer.characteristics.base.0, &[offer])).collect();
    facts.push(("offers", if slices.is_empty() { "no capacity".to_owned() } else { slices.join("\n") }));
    let ui = global.command("tombolo ui");
    facts.push(("next", format!("in another terminal, `{ui}` opens the dashboard\nCtrl-C stops this node")));
    Ok(facts.iter().try_for_each(|(label, text)| terminal::print_line(&fact(label, text)))?)
}
