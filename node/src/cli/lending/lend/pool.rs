//! What `lend` and `join` ask and say about a pool.

use std::io::{self, IsTerminal as _};

use anyhow::{Context as _, bail, ensure};
use client::{Client, routes};
use daemon::api::schema::{Federation, FederationPhase, Pool};
use rear_proto::limits;

use crate::{
    cells::Cell as _,
    cli::{Global, output::response},
    terminal,
};

/// Parses the name or the id of a pool.
pub(in crate::cli) fn name(text: &str) -> Result<String, &'static str> {
    let is_valid = limits::partner_name(text).is_ok() || text.parse::<kernel::FederationId>().is_ok();
    is_valid
        .then(|| text.to_owned())
        .ok_or("use up to 63 lower-case letters, digits and hyphens, starting and ending with a letter or digit")
}

pub(in crate::cli) fn is_meant(pool: &Pool, name: &str) -> bool {
    pool.name == name || name.len() >= 8 && pool.id.to_string().starts_with(name)
}

pub(in crate::cli) async fn find(client: &Client, name: &str) -> anyhow::Result<Pool> {
    let pools: Vec<Pool> = client.read(routes::pools()).await?;
    let pool = pools.into_iter().find(|pool| is_meant(pool, name));
    pool.context("this domain is no longer in the pool: see `tombolo pool`")
}

/// Returns whether a pool has to be founded. If the domain is in other pools, the name may be mistyped, so it asks first.
pub(super) async fn is_new(client: &Client, name: &str, is_confirmed: bool) -> anyhow::Result<bool> {
    let pools: Vec<Pool> = client.read(routes::pools()).await?;
    if pools.iter().any(|pool| is_meant(pool, name)) {
        return Ok(false);
    }
    let federations: Vec<Federation> = client.read(routes::federations()).await?;
    if let Some(other) = federations
        .iter()
        .find(|federation| federation.name.as_deref() == Some(name) && federation.state == FederationPhase::Activated)
    {
        ensure!(
            other.is_pool,
            "{name} is a federation, but not a pool: to share capacity with it, run `tombolo zone share --federation`"
        );
        bail!(
            "this domain is no longer a member of pool {name}: ask its founder for a new invitation, or choose another name"
        );
    }
    if !pools.is_empty() && !is_confirmed {
        let names = pools.iter().map(|pool| pool.name.cell()).collect::<Vec<_>>().join(", ");
        let text = format!("this domain is not in a pool named '{name}'; it belongs to {names}");
        ensure!(
            io::stdin().is_terminal() && io::stderr().is_terminal(),
            "{text}: to create a new pool with that name, add --yes"
        );
        terminal::eprint_line(&format!("note: {text}"));
        ensure!(terminal::confirm("Create a new pool?")?, "no pool was created");
    }
    Ok(true)
}

pub(in crate::cli) async fn uninvite(global: &Global, pool: &str, to: &str) -> anyhow::Result<()> {
    let response = global.client()?.delete(routes::pool_invitation(pool, to)).await?;
    response::print_response(global, &response, |pool: Pool| {
        format!("withdrew the invitation for {to} to join pool {}", pool.name.cell())
    })
}

/// Describes a pool's members, and who is still on the way in.
pub(in crate::cli) fn describe(pool: &Pool, is_new: bool) -> String {
    let name = pool.name.cell();
    let founder = pool.founder.cell();
    let list = |names: &[String]| names.join(", ").cell();
    let mut lines = vec![match &pool.members[..] {
        _ if is_new => format!("{name}, newly created; you can now invite labs with `tombolo pool invite NAME`"),
        _ if !pool.is_member => {
            format!(
                "{name}, which you will join once half of its members have come online to confirm; until then, you \
                 can only share machines with {founder}"
            )
        }
        [] => format!("{name}, which has no other members yet"),
        members if pool.is_founder || pool.founder.is_none() => format!("{name}, with {}", list(members)),
        members => format!("{name}, with {}; {founder} can invite new members", list(members)),
    }];
    lines.extend(pool.own_name.as_ref().map(|own| format!("your lab is called {} there", own.cell())));
    for (names, text) in [
        (&pool.unmet, "not partners yet"),
        (&pool.joining, "waiting to join until half of the members have come online to confirm"),
        (&pool.invited, "invited"),
    ] {
        lines.extend((!names.is_empty() && pool.is_member).then(|| format!("{text}: {}", list(names))));
    }
    if !pool.joining.is_empty() && pool.members.len() > 1 {
        lines.push("to remove a lab that is gone for good, run `tombolo pool remove NAME --absent`".to_owned());
    }
    lines.join("\n")
}

pub(in crate::cli) fn lends_nothing(global: &Global, pool: &Pool) -> String {
    let command = global.command(&format!("tombolo lend --pool {}", pool.name.cell()));
    format!("nothing; run `{command}` to lend this machine to the pool")
}
