//! `tombolo lend`: lends this machine to another domain by one invitation, or to a pool.

mod availability;
mod invitation;
mod limit;
pub(super) mod machine;
pub(crate) mod pool;
mod stop;
mod terms;

use std::io::{self, IsTerminal as _};

use clap::Args;
use client::{Reply, routes};
use daemon::api::schema::{EndLoanBody, Flavour, Lent, LoanBody, Pool, PoolBody, PoolInvitation, PoolInvitationBody};
use federation::WarningKind;
use kernel::Span;
use rear_proto::limits;

use super::setup::{self, NewNode, ReadyNode};
use crate::{
    cells::Cell as _,
    cli::{
        Global,
        arguments::{
            amounts::{self, LimitArgs},
            complete,
        },
        output::response,
        process::background,
    },
    exit::WrongUsage,
    terminal,
};

#[derive(Debug, Default, Args)]
pub(crate) struct LendArgs {
    /// Your name for the borrower [default: the existing borrower if there is only one; for a first loan, the name that
    /// the borrower uses for itself]
    #[arg(long, value_name = "NAME", add = complete::partners(), value_parser = partner_name)]
    to: Option<String>,
    /// Lend to all members of this pool, creating the pool if it doesn't exist. With --to, invite a domain to the pool
    /// instead; if that command creates the pool, it lends this machine too
    #[arg(long, value_name = "NAME", value_parser = pool::name)]
    pool: Option<String>,
    /// Create the pool without lending this machine, for example on a server that only connects the members
    #[arg(long, requires_all = ["pool", "to"], conflicts_with_all = ["stop", "node", "limit", "cpu", "memory", "gpu", "storage", "notice", "hours", "price", "reach", "registry", "wasm", "no_wasm"])]
    no_offer: bool,
    /// Print an invitation that transfers the borrower's loans, limits and data to a new node with a new key, for
    /// example after the borrower's laptop was stolen. The old node's key loses all access to your machines at once.
    /// With --pool, invite a lab that has started afresh under its old name instead; this transfers no data
    #[arg(long, requires = "to", conflicts_with = "stop")]
    replace: bool,
    /// Lend to a member of your pool separately, so that it keeps this machine after it has left the pool
    #[arg(long, requires = "to", conflicts_with_all = ["stop", "pool"])]
    separate: bool,
    #[command(flatten)]
    amounts: LimitArgs,
    /// Replace the borrower's whole limit, such as cpu=4,memory=8Gi,pods=10, or none; resources that you leave out become
    /// unlimited
    #[arg(long, value_name = "AMOUNTS")]
    limit: Option<String>,
    /// Don't ask for confirmation when --limit removes an existing limit, --pool creates an additional pool, or
    /// --replace replaces a borrower's key, and don't offer to start the node at boot
    #[arg(short, long)]
    yes: bool,
    /// The lifetime of the invitation; the loan lasts until you end it
    #[arg(long, default_value = "1d", value_name = "SPAN")]
    ttl: Span,
    /// Lend another node of your domain instead of this one; only works on a supernode
    #[arg(long, value_name = "NODE", add = complete::members(), conflicts_with_all = ["price", "reach", "registry", "wasm", "no_wasm", "data_sets"])]
    node: Option<String>,
    /// End the loan: withdraw its invitation, and stop the borrower's workloads. With --pool and --to, only withdraw an
    /// unused invitation
    #[arg(long, conflicts_with_all = ["limit", "cpu", "memory", "gpu", "storage", "ttl", "price", "reach", "registry", "wasm", "no_wasm", "data_sets", "address", "domain", "listen"])]
    stop: bool,
    /// With --stop, also delete the borrower's data on this machine, even if the loan has already ended
    #[arg(long, requires_all = ["stop", "to"], conflicts_with_all = ["node", "pool"])]
    delete_data: bool,
    #[command(flatten)]
    availability: availability::AvailabilityArgs,
    #[command(flatten)]
    machine: machine::MachineArgs,
    #[command(flatten)]
    new: NewNode,
}

/// Parses the local name of a partner.
pub(crate) fn partner_name(text: &str) -> Result<String, String> {
    limits::partner_name(text).map(|()| text.to_owned()).map_err(|refusal| refusal.text())
}

/// Runs `tombolo lend`.
pub(crate) async fn lend(global: &Global, args: LendArgs) -> anyhow::Result<()> {
    if let Some(node) = &args.node {
        args.availability.refuse_for(node)?;
    }
    if args.stop {
        let LendArgs { node, to, delete_data, pool, .. } = args;
        return match (pool, to) {
            (Some(pool), Some(to)) => pool::uninvite(global, &pool, &to).await,
            (pool, to) => stop::stop(global, &EndLoanBody { node, to, delete_data, pool }).await,
        };
    }
    if let Some(duration) = args.availability.pause {
        return availability::pause(global, duration).await;
    }
    if args.availability.resume {
        return availability::resume(global).await;
    }
    let body = args.body()?;
    let offers = args.node.is_none() && !args.no_offer;
    let mut node = ReadyNode::provide(global, &args.new, args.new.own_domain(), offers).await?;
    node.offers_autostart = !args.yes;
    let is_lent = node.status.lending.as_ref().is_some_and(|lending| lending.lent);
    if args.only_changes_availability() {
        availability::require_machine(&node.client()?).await?;
    }
    // An ordinary member doesn't know whether its supernode has lent it.
    if args.only_changes_availability() && (is_lent || !node.can_be_supernode()) {
        if !is_lent {
            terminal::eprint_line("note: if this machine has no borrower yet, run `tombolo lend` to invite one");
        }
        args.availability.apply(&mut node).await?;
        node.apply(None).await?;
        return if global.json() {
            terminal::print_json(&node.status.lending)
        } else {
            print_availability(&node).await
        };
    }
    if let Some(pool) = &args.pool {
        return Box::pin(lend_to_pool(global, &mut node, &args, pool)).await;
    }
    limit::check(&node.client()?, &body, args.yes).await?;
    if let Some(to) = args.to.as_ref().filter(|_| args.replace && !args.yes) {
        confirm_replacement(to)?;
    }
    // A machine that has a loan to move needs no preparation.
    Box::pin(prepare(&mut node, &args, offers && (!args.replace || args.has_terms()))).await?;
    if is_lent && args.machine.has_terms() && args.names_no_loan() && limit::is_ambiguous(&node.client()?).await {
        setup::print_fact("applies", "to all borrowers of this machine: `tombolo loans` lists them");
        if let Some(text) = node.settings()?.and_then(|settings| terms::data_sets(&settings.config.runtime)) {
            setup::print_fact("data", &text);
        }
        return if global.json() { terminal::print_json(&node.status.lending) } else { Ok(()) };
    }
    let response = node.client()?.post(routes::lend(), &body).await?;
    if global.json() {
        return terminal::print_json(&response);
    }
    let Lent { loan, token, reconnection, was_invited, kept_invitation, warning, .. } =
        describe(global, &node, &args, &response).await?;
    if kept_invitation {
        terminal::eprint_line(
            "note: the earlier invitation still works, with these terms. The borrower can use either that one or the \
             new one",
        );
    }
    invitation::Line { to: loan.to, token, reconnection, was_invited, warning }
        .print(args.ttl, args.machine.has_address())
}

fn confirm_replacement(to: &str) -> anyhow::Result<()> {
    if io::stdin().is_terminal() && io::stderr().is_terminal() {
        let question = format!(
            "This stops the workloads of {to} and revokes the key that identifies it. The borrower's loans and data \
             will be transferred to whoever uses the new invitation. Continue?"
        );
        anyhow::ensure!(terminal::confirm(&question)?, "the loan was not changed");
    }
    Ok(())
}

/// Lends the machine to a pool, invites a member, or both. Founds the pool if it is new.
async fn lend_to_pool(global: &Global, node: &mut ReadyNode<'_>, args: &LendArgs, name: &str) -> anyhow::Result<()> {
    // A member that isn't a supernode knows of no pools, and is told where to run the command.
    let is_new = node.can_be_supernode() && pool::is_new(&node.client()?, name, args.yes).await?;
    let offers: Vec<Flavour> = node.client()?.read(routes::flavours()).await?;
    // A cluster's offers come and go with its free capacity.
    let has_offer =
        node.status.cluster.is_some() || offers.iter().any(|offer| offer.characteristics.runtimes.is_some());
    let lends = !args.no_offer && (args.to.is_none() || is_new && (has_offer || args.has_terms()));
    if !lends && args.has_terms() && node.can_be_supernode() {
        let text = format!(
            "an invitation to a pool can't set lending terms: set the terms for all members with `tombolo lend --pool \
             {name}`, or for a member that has joined with `tombolo lend --to NAME`"
        );
        return Err(WrongUsage(text).into());
    }
    let body = LoanBody { to: None, replace: false, ..args.body()? };
    if lends && !is_new && node.can_be_supernode() {
        limit::check(&node.client()?, &body, args.yes).await?;
    }
    prepare(node, args, lends && args.node.is_none()).await?;
    let client = node.client()?;
    if is_new {
        client.post(routes::found_pool(), &PoolBody { name: name.to_owned() }).await?;
    }
    let lent = if lends { Some(client.post(routes::lend(), &body).await?) } else { None };
    let invited = match args.to.clone() {
        Some(to) => Some(
            client
                .post(
                    routes::pool_invitations(name),
                    &PoolInvitationBody { to, ttl: Some(args.ttl), replace: args.replace },
                )
                .await?,
        ),
        None => None,
    };
    if global.json() {
        return match invited.as_deref().or(lent.as_deref()) {
            Some(response) => terminal::print_json(&response),
            None => terminal::print_json(&pool::find(&client, name).await?),
        };
    }
    let pool: Pool = pool::find(&client, name).await?;
    setup::print_fact("pool", &pool::describe(&pool, is_new));
    match &lent {
        Some(lent) => drop(describe(global, node, args, lent).await?),
        None if pool.zones.is_empty() => setup::print_fact("lends", &pool::lends_nothing(global, &pool)),
        None => {}
    }
    let (Some(invited), Some(to)) = (invited, args.to.clone()) else { return Ok(()) };
    let PoolInvitation { token, reconnection, was_invited, is_partner, warning, .. } = response::read(&invited)?;
    if is_partner && token.is_some() {
        terminal::eprint_line(&format!(
            "note: {to} is already your partner, so only that domain can use this invitation. If {to} has started \
             afresh with a new key, repeat this command with --replace"
        ));
    }
    if args.replace {
        terminal::eprint_line(&format!(
            "note: the old key of {to} is removed from the pool within about three days, unless its node returns. Any \
             workloads and data still belong to that key, which `tombolo ps --disk` shows under a name such as {to}-3f2a. \
             To pass them on, run `tombolo lend --replace --to` with that name"
        ));
    }
    let line = invitation::Line { to, token, reconnection, was_invited, warning };
    line.print_for_pool(args.ttl, args.machine.has_address())
}

/// Lends this machine to a pool that the node has just joined. Returns the daemon's response.
pub(super) async fn to_joined_pool(
    global: &Global,
    node: &mut ReadyNode<'_>,
    pool: String,
) -> anyhow::Result<Reply<Lent>> {
    let args = LendArgs { pool: Some(pool), ..LendArgs::default() };
    prepare(node, &args, true).await?;
    let response = node.client()?.post(routes::lend(), &args.body()?).await?;
    if !global.json() {
        describe(global, node, &args, &response).await?;
    }
    Ok(response)
}

/// Applies the options to the node's settings, and makes it a supernode. With `offers`, also prepares its machine for borrowers.
async fn prepare(node: &mut ReadyNode<'_>, args: &LendArgs, offers: bool) -> anyhow::Result<()> {
    let mut settings = node.settings()?;
    match (&mut settings, &node.data) {
        (Some(settings), Some(data)) => {
            if offers {
                machine::offer_machine(settings, data, &node.client()?).await?;
                // The terms describe the file, so the daemon must use it.
                settings.needs_restart = background::has_newer_config(data) == Some(true);
            }
            args.machine.apply(settings, data)?;
            args.machine.check_data_sets(&settings.config).await?;
            if node.can_be_supernode() {
                settings.promote(&node.status)?;
                // With --address, the user has forwarded the port already.
                if !args.machine.has_address() {
                    machine::map_ports(settings)?;
                }
            }
        }
        _ => args.machine.refuse_changes()?,
    }
    node.apply(settings).await?;
    node.print_port_mapping()?;
    if offers {
        node.await_cluster().await?;
        args.availability.apply(node).await?;
    }
    if !node.can_be_supernode() {
        if offers {
            if let Some(obstacle) = node.status.cluster.as_ref().and_then(terms::closed_cluster) {
                setup::print_fact("lends", &obstacle);
            }
            print_availability(node).await?;
        }
        node.client()?.learn_names().await;
        anyhow::bail!(
            "only a supernode can invite other domains: run `{}` {}",
            args.for_member(&node.status.id.to_string()),
            node.place_of_supernode()
        );
    }
    if offers {
        node.await_trial().await?;
        for warning in &node.status.warnings {
            if warning.is(WarningKind::Engine) || warning.is(WarningKind::Draining) {
                terminal::eprint_line(&format!("note: {}: {}", warning.text.cell(), warning.remedy.cell()));
            }
        }
    }
    Ok(())
}

/// Prints the terms of the loan in the daemon's response, and returns that loan.
async fn describe(
    global: &Global,
    node: &ReadyNode<'_>,
    args: &LendArgs,
    response: &Reply<Lent>,
) -> anyhow::Result<Lent> {
    let lent: Lent = response::read(response)?;
    let is_this_machine = args.node.is_none();
    let settings = node.settings()?.filter(|_| is_this_machine);
    let command = global.command(&format!("tombolo lend{}", option("--node", args.node.as_deref())));
    let status = is_this_machine.then_some(&node.status);
    for (label, text) in terms::describe(&lent, settings.as_ref(), status, &command, args.to.is_some()) {
        setup::print_fact(label, &text);
    }
    if lent.loan.joined && !lent.loan.limit.is_empty() {
        limit::warn_of_excess(&node.client()?, &lent).await;
    }
    Ok(lent)
}

async fn print_availability(node: &ReadyNode<'_>) -> anyhow::Result<()> {
    let offers: Vec<Flavour> = node.client()?.read(routes::flavours()).await?;
    for (label, text) in terms::availability(node.status.lending.as_ref(), &offers) {
        setup::print_fact(label, &text);
    }
    Ok(())
}

/// The options of `tombolo pool create`.
#[derive(Debug, Args)]
pub(crate) struct CreatePoolArgs {
    /// The pool's name
    #[arg(value_parser = pool::name)]
    name: String,
    /// Don't lend this machine, for example because it is a small server that only connects the labs
    #[arg(long, conflicts_with_all = ["cpu", "memory", "gpu", "storage", "price", "reach", "registry", "wasm", "no_wasm", "data_sets"])]
    no_offer: bool,
    /// Don't ask for confirmation if your lab is already in a pool, and don't offer to start the node at boot
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    amounts: LimitArgs,
    #[command(flatten)]
    machine: machine::MachineArgs,
    #[command(flatten)]
    new: NewNode,
}

impl From<CreatePoolArgs> for LendArgs {
    fn from(CreatePoolArgs { name, no_offer, yes, amounts, machine, new }: CreatePoolArgs) -> Self {
        Self { pool: Some(name), no_offer, yes, amounts, machine, new, ..Self::default() }
    }
}

impl LendArgs {
    /// Returns the arguments that invite a lab to a pool.
    pub(super) fn invitation(pool: String, lab: String, ttl: Span, replace: bool) -> Self {
        Self { pool: Some(pool), to: Some(lab), ttl, replace, ..Self::default() }
    }

    fn body(&self) -> Result<LoanBody, WrongUsage> {
        // Even an empty change tells the daemon that this command isn't meant to replace a lost invitation.
        let has_change = !self.amounts.is_empty() || self.availability.has_terms() || self.machine.has_terms();
        Ok(LoanBody {
            node: self.node.clone(),
            to: self.to.clone(),
            limit: self.limit.as_deref().map(amounts::list).transpose()?,
            change: if has_change { Some(self.amounts.body()) } else { None },
            ttl: Some(self.ttl),
            pool: self.pool.clone(),
            replace: self.replace,
            separate: self.separate,
        })
    }

    /// Returns whether an option says what to lend, or on which terms.
    fn has_terms(&self) -> bool {
        self.node.is_some()
            || self.limit.is_some()
            || !self.amounts.is_empty()
            || self.availability.has_terms()
            || self.machine.has_terms()
    }

    /// Returns whether the command concerns no borrower in particular, and so leaves all invitations alone.
    fn only_changes_availability(&self) -> bool {
        self.availability.has_terms() && self.names_no_loan() && self.machine.is_empty()
    }

    fn names_no_loan(&self) -> bool {
        self.node.is_none()
            && self.to.is_none()
            && self.pool.is_none()
            && self.limit.is_none()
            && self.amounts.is_empty()
    }

    /// Returns the command with which a supernode makes this loan of a member's machine.
    fn for_member(&self, id: &str) -> String {
        let node = self.node.as_deref().or(Some(id)).filter(|_| self.pool.is_none() || self.to.is_none());
        let pool = self.pool.as_deref();
        let to = self.to.as_deref();
        let limit = self.limit.as_deref();
        let options = [("--node", node), ("--pool", pool), ("--to", to), ("--limit", limit)];
        let options = options.map(|(name, value)| option(name, value)).concat();
        format!("tombolo lend{options}{}{}", self.amounts.options(), if self.replace { " --replace" } else { "" })
    }
}

fn option(name: &str, value: Option<&str>) -> String {
    value.map(|value| format!(" {name} {}", worker::command::quoted(value))).unwrap_or_default()
}
