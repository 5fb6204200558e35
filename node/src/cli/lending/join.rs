//! `tombolo join`: accepts an invitation to borrow a machine, to join a pool, or to become a member of a domain.

mod pool;

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _},
    time::Duration,
};

use anyhow::{bail, ensure};
use clap::Args;
use client::{Client, Reply, routes, wait};
use daemon::{
    api::schema::{
        AcceptedKind, ApiError, BorrowBody, DiscoverBody, Discovered, Flavour, InvitationReply, Machine, Member,
        Partner, RejoinBody, TokenAccepted, retention_notice,
    },
    config::RUNTIME,
    init::Domain,
};
use federation::WarningKind;
use rear_proto::{
    Code,
    lending::Closed,
    membership::{Role, Token},
    partner::PartnerToken,
};
use serde_json::{Value, json};
use system::clock;
use tokio::time::timeout;

use super::{
    lend::{machine::offer_machine, partner_name},
    setup::{NewNode, ReadyNode},
};
use crate::{
    cells::Cell as _,
    cli::{
        Global,
        output::{
            facts::{capacity, fact, prices},
            response,
        },
    },
    exit::WrongUsage,
    terminal,
};

/// Longest wait for the provider's offers: they follow the partnership after three round trips.
const OFFERS_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// The invitation from `tombolo lend`, `tombolo partner invite` or `tombolo domain invite`
    invitation: String,
    /// Your name for the provider [default: the one in the invitation]
    #[arg(long, value_name = "NAME", value_parser = partner_name)]
    name: Option<String>,
    #[command(flatten)]
    new: NewNode,
    /// Join the domain without offering this machine's capacity, and don't ask. This is the default in scripts. A node
    /// that is created for borrowing offers nothing anyway
    #[arg(long)]
    no_offer: bool,
    /// Offer this machine to the domain's other members, and don't ask for confirmation. This also works if the
    /// machine is a member already
    #[arg(long, conflicts_with = "no_offer")]
    offer: bool,
    /// If the invitation is to a pool, also lend this machine to all of its members
    #[arg(long, conflicts_with_all = ["no_offer", "offer"])]
    lend: bool,
}

/// Runs `tombolo join`.
pub(crate) async fn join(global: &Global, args: JoinArgs) -> anyhow::Result<()> {
    match (args.invitation.parse::<PartnerToken>(), args.invitation.parse::<Token>()) {
        (Ok(token), _) => Box::pin(borrow(global, &token, args)).await,
        (_, Ok(_)) if args.lend => {
            let text =
                "this invitation makes the machine a member of a domain, not of a pool: use --offer instead of --lend";
            Err(WrongUsage(text.to_owned()).into())
        }
        (_, Ok(token)) => become_member(global, token, &args).await,
        (Err(_), Err(_)) => {
            let text = "this is not an invitation: copy the whole text, which begins with 'tombolo-partner-' or 'tombolo-join-'";
            Err(WrongUsage(text.to_owned()).into())
        }
    }
}

/// Becomes a partner of the domain that has made a token.
async fn borrow(global: &Global, token: &PartnerToken, args: JoinArgs) -> anyhow::Result<()> {
    // With offers of its own, the node would run the first workloads itself.
    let mut node = ReadyNode::provide(global, &args.new, args.new.own_domain(), args.lend).await?;
    let mut settings = node.settings()?.filter(|_| node.can_be_supernode());
    if let Some(settings) = &mut settings {
        settings.promote(&node.status)?;
    }
    node.apply(settings).await?;
    let client = node.client()?;
    if !node.can_be_supernode() {
        client.learn_names().await;
        bail!(
            "only a supernode can accept invitations from other domains: run the same command {}. All members can \
             then use the provider's capacity",
            node.place_of_supernode()
        );
    }
    let response = accept(&client, &BorrowBody { token: token.to_string(), name: args.name }, args.lend).await?;
    let TokenAccepted { partner, token_kind, pool } = response::read(&response)?;
    if let Some(pool) = pool {
        return pool::joined(global, &mut node, &response, pool, args.lend).await;
    }
    let name = partner.name.cell();
    let text = match token_kind {
        Some(AcceptedKind::Reply) => Some(format!("{name}, which has now joined using your invitation")),
        Some(AcceptedKind::Reconnection) => Some(format!("{name}, which is connected again")),
        Some(AcceptedKind::Invitation | AcceptedKind::Other(_)) | None => None,
    };
    match text {
        Some(_) if global.json() => terminal::print_json(&json!({ "lender": response, "offers": [] }))?,
        Some(text) => terminal::print_line(&fact("partner", &text))?,
        None => describe_loan(global, &node, &response, &partner).await?,
    }
    ensure!(
        !args.lend,
        "this is not an invitation to a pool, so nothing was lent: to lend to {name}, run `tombolo lend --to {name}`"
    );
    Ok(())
}

/// Accepts a token. If its domain can't be reached, the error has a line with which that domain connects to this one instead.
async fn accept(client: &Client, body: &BorrowBody, lends: bool) -> anyhow::Result<Reply<TokenAccepted>> {
    let error = match client.post(routes::accept_loan(), body).await {
        Ok(response) => return Ok(response),
        Err(error) => error,
    };
    let code = error.downcast_ref().and_then(ApiError::code);
    if matches!(code, Some(Code::Timeout | Code::Unavailable))
        && let Ok(response) = client.post(routes::reply_to_loan(), body).await
    {
        let InvitationReply { token, to } = response::read(&response)?;
        let to = to.cell();
        let then = if lends { ", and then repeat your `tombolo join` command" } else { "" };
        terminal::eprint_line(&format!(
            "note: if {to} can't be reached but this machine accepts incoming connections, send {to} this \
             command{then}:\ntombolo join {token}\n"
        ));
    }
    Err(error)
}

/// Waits for a provider's offers, and describes them.
async fn describe_loan(
    global: &Global,
    node: &ReadyNode<'_>,
    response: &Value,
    provider: &Partner,
) -> anyhow::Result<()> {
    let client = node.client()?;
    let (offers, busy) =
        timeout(OFFERS_TIMEOUT, offers_of(&client, provider)).await.ok().transpose()?.unwrap_or_default();
    if global.json() {
        return terminal::print_json(&json!({ "lender": response, "offers": offers }));
    }
    let name = provider.name.cell();
    let is_busy = offers.is_empty();
    let offers: Vec<&Flavour> = if is_busy { &busy } else { &offers }.iter().collect();
    if offers.is_empty() {
        let text = format!(
            "{name}, which has no free capacity to share right now\n`{}` will list its offers when it does",
            global.command("tombolo machines")
        );
        return Ok(terminal::print_line(&fact("partner", &text))?);
    }
    let has_own = !client.read(routes::flavours()).await?.is_empty() || node.status.members > 1;
    let free = offers.iter().map(|offer| offer.available.0).max_by_key(|free| (free.gpu, free.cpu)).unwrap_or_default();
    let closed = offers.iter().find_map(|offer| Some(Closed::new(offer.closed_reason?, offer.resumes_at)));
    let amounts = match closed {
        _ if !is_busy => capacity(&free, &offers),
        Some(closed) => format!("nothing yet: {}", closed.sentence(&name, clock::wall())),
        None => format!("nothing yet: {name} has no free capacity right now"),
    };
    terminal::print_line(&fact("borrows", &format!("{amounts}\n{}", prices(&offers))))?;
    if let Some(notice) = offers.iter().filter_map(|offer| offer.notice).min() {
        let text = format!(
            "of {notice} for your workloads to save their work and shut down when the owner needs the machine back"
        );
        terminal::print_line(&fact("notice", &text))?;
    }
    if let Some(period) = offers.iter().find_map(|offer| offer.properties.additional.get(rear::KEEP_DATA_PROPERTY)) {
        terminal::print_line(&fact("data", &retention_notice(&name, &period.cell())))?;
    }
    terminal::print_line(&fact("from", &format!("{name}, whose operator can read the data of your workloads")))?;
    Ok(terminal::print_line(&fact("next", &first_command(global, &offers, has_own.then_some(&name))))?)
}

/// Names the other machines that delete data after a period.
async fn print_retention(client: &Client) -> anyhow::Result<()> {
    let machines: Vec<Machine> = client.read(routes::machines()).await?;
    let mut notices = BTreeSet::new();
    for machine in machines.iter().filter(|machine| !machine.is_this_machine) {
        let provider = machine.name.as_ref().filter(|_| machine.is_own_lab).unwrap_or(&machine.lab);
        if let Some(period) = &machine.keep_data {
            notices.insert(retention_notice(provider, period));
        }
    }
    Ok(notices.iter().try_for_each(|notice| terminal::print_line(&fact("data", &notice.cell())))?)
}

/// Waits until the provider has offers for this node. Returns the free ones, and those that are full or paused.
async fn offers_of(client: &Client, provider: &Partner) -> anyhow::Result<(Vec<Flavour>, Vec<Flavour>)> {
    let query = DiscoverBody { selector: format!("kind=K8Slice, domain={}", provider.key), limit: None, explain: true };
    let is_from_provider = |offer: &Flavour| provider.supernodes.iter().any(|supernode| supernode.node == offer.owner);
    wait::until(async || {
        let found: Discovered = response::read(&client.post(routes::discover(), &query).await?)?;
        let free: Vec<_> = found.candidates.into_iter().map(|candidate| candidate.seen.flavour).collect();
        let others =
            found.ruled_out.into_iter().filter(|offer| offer.filter.is_some()).map(|offer| offer.candidate.flavour);
        let busy: Vec<_> =
            others.filter(|flavour| is_from_provider(flavour) && flavour.characteristics.runtimes.is_some()).collect();
        let has_offers = !free.is_empty() || !busy.is_empty();
        Ok(has_offers.then_some((free, busy)))
    })
    .await
}

fn has_runtime(offer: &Flavour, word: &str) -> bool {
    offer.characteristics.runtimes.iter().flatten().any(|runtime| runtime == word)
}

/// Returns a command that runs something on one of the offers. It names their domain if others could take the workload.
fn first_command(global: &Global, offers: &[&Flavour], domain: Option<&String>) -> String {
    if !offers.iter().any(|offer| has_runtime(offer, RUNTIME)) {
        return global.command("tombolo intent new | tombolo submit --wait -");
    }
    let place = domain.map(|name| format!(" --where domain={name}")).unwrap_or_default();
    global.command(&format!("tombolo job run{place} -- uname -a"))
}

/// Returns whether a new member offers its machine. On a terminal, it asks unless an option has decided that.
fn wants_to_offer(global: &Global, domain: &str, args: &JoinArgs) -> anyhow::Result<bool> {
    let can_ask =
        io::stdin().is_terminal() && io::stdout().is_terminal() && io::stderr().is_terminal() && !global.json();
    if args.offer || args.no_offer || !can_ask || !ReadyNode::would_create(global)? {
        return Ok(args.offer);
    }
    terminal::eprint_line(&format!("You can use the machines of {domain} whether or not you offer your own."));
    Ok(terminal::confirm("Let the domain's other members run workloads on this machine?")?)
}

/// Tells a member that another invitation changes nothing, since that one may be for a different user.
async fn note_unused_invitation(node: &ReadyNode<'_>) -> anyhow::Result<()> {
    let members: Vec<Member> = node.client()?.read(routes::members()).await?;
    let user = members.first().and_then(|own| own.user);
    let owner = user.map(|user| format!(", and its workloads still belong to {user}")).unwrap_or_default();
    terminal::eprint_line(&format!(
        "note: this node is already a member, so the invitation wasn't used{owner}. To join as another user, choose \
         another --data-dir"
    ));
    Ok(())
}

/// Creates a node in the domain of a token, and starts it.
async fn become_member(global: &Global, token: Token, args: &JoinArgs) -> anyhow::Result<()> {
    let domain = token.domain.clone();
    let text = token.to_string();
    let can_offer = token.role != Role::Catalogue;
    let offers = can_offer && wants_to_offer(global, &domain.name.cell(), args)?;
    let is_new = ReadyNode::would_create(global)?;
    let mut node = ReadyNode::provide(global, &args.new, Domain::Join(token), offers).await?;
    let adds_offer = offers && !is_new && node.status.domain.key == domain.key;
    let mut settings = if adds_offer { node.settings()? } else { None };
    if let (Some(settings), Some(data)) = (&mut settings, &node.data) {
        offer_machine(settings, data, &node.client()?).await?;
    }
    node.apply(settings).await?;
    if is_new {
        node.print_port_mapping()?;
    }
    let name = domain.name.cell();
    ensure!(
        node.status.domain.key == domain.key,
        "this machine already has a node in another domain, and a node can't change its domain: to add a second node \
         as a member of {name}, choose another --data-dir; to only borrow capacity, ask for an invitation from \
         `tombolo lend`"
    );
    if !is_new && node.status.warnings.iter().any(|warning| warning.is(WarningKind::Certificate)) {
        node.client()?.post(routes::rejoin(), &RejoinBody { token: text }).await?;
        node.read_status().await?;
        terminal::eprint_line("note: this node has a new certificate, and keeps its workloads and data");
    } else if !is_new {
        note_unused_invitation(&node).await?;
    }
    if global.json() {
        return terminal::print_json(&node.status);
    }
    terminal::print_line(&fact(
        "member",
        &format!("of domain {name}, whose nodes share their capacity with each other"),
    ))?;
    let own: Vec<Flavour> = node.client()?.read(routes::flavours()).await?;
    for offer in own.iter().filter(|offer| offer.characteristics.runtimes.is_some()) {
        terminal::print_line(&fact("offers", &capacity(&offer.characteristics.base.0, &[offer])))?;
    }
    if is_new && can_offer && !offers {
        let text = "nothing; to let the other members use this machine, repeat this command with --offer";
        terminal::print_line(&fact("offers", text))?;
    }
    print_retention(&node.client()?).await?;
    Ok(terminal::print_line(&fact("next", &global.command("tombolo machines")))?)
}
