//! The options of `lend` that decide when the machine is lent. The daemon stores them, so they need no restart.

use anyhow::{Context as _, ensure};
use clap::Args;
use client::{Client, error::NoDaemon, routes, wait};
use daemon::api::schema::{LendingStatus, LendingTermsBody, PauseBody, Status};
use jiff::{SignedDuration, Zoned, civil};
use kernel::Span;
use rear::{DEFAULT_NOTICE, Hours, MAX_NOTICE};
use system::clock;

use crate::{
    cells,
    cli::{
        Global,
        lending::setup::ReadyNode,
        output::{guests, response},
        system_node, time_zone,
    },
    exit::WrongUsage,
    terminal,
};

/// Time after a guest's deadline in which even a busy engine has removed its containers.
const REMOVAL_TIMEOUT: Span = Span::secs(60);
const NOT_FREED: &str = "borrowers' containers may still be running";
/// The options that can't be combined with a pause or its end.
const OTHERS: [&str; 18] = [
    "pool", "replace", "to", "limit", "cpu", "memory", "gpu", "storage", "ttl", "stop", "notice", "hours", "price",
    "reach", "registry", "address", "domain", "listen",
];

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Getting this machine back (applies to all borrowers)")]
pub(super) struct AvailabilityArgs {
    /// Take the machine back, and wait until the borrowers' workloads have left; fails if some can't be preempted.
    /// TIME is a duration such as 3h, or a time of day such as 18:00 [default: until --resume]
    #[arg(long, value_name = "TIME", value_parser = pause_length, conflicts_with_all = OTHERS)]
    pub(super) pause: Option<Option<Span>>,
    /// Resume lending after --pause
    #[arg(long, conflicts_with = "pause", conflicts_with_all = OTHERS)]
    pub(super) resume: bool,
    /// How long borrowers' workloads may take to shut down when you need the machine: 0s to 1h, or 'none' to never
    /// preempt them. Only applies to new workloads that run free of charge [default: unchanged, initially 2m]
    #[arg(long, value_name = "SPAN", value_parser = notice, conflicts_with = "stop")]
    notice: Option<String>,
    /// Only lend at these local times, such as '19:00-08:00, Sat-Sun', or 'always' [default: unchanged, initially
    /// always]
    #[arg(long, value_name = "HOURS", value_parser = hours, conflicts_with = "stop")]
    hours: Option<String>,
}

impl AvailabilityArgs {
    pub(super) const fn has_terms(&self) -> bool {
        self.notice.is_some() || self.hours.is_some()
    }

    /// Refuses these options for another node, since each machine stores its own terms.
    pub(super) fn refuse_for(&self, node: &str) -> Result<(), WrongUsage> {
        if self.pause.is_none() && !self.resume && !self.has_terms() {
            return Ok(());
        }
        Err(WrongUsage(format!(
            "--pause, --resume, --notice and --hours only apply to the machine on which you run them: use them on {node}, \
             without --node"
        )))
    }

    /// Stores the notice and the hours, and updates the node's status. Only a machine's first loan gets the default notice, which
    /// must be set here if the loan itself is made at the domain's supernode.
    pub(super) async fn apply(&self, node: &mut ReadyNode<'_>) -> anyhow::Result<()> {
        let is_first = node.status.lending.as_ref().is_some_and(|lending| !lending.lent);
        if is_first || self.has_terms() {
            let notice = self.notice.clone().or_else(|| is_first.then(|| DEFAULT_NOTICE.to_string()));
            let body = LendingTermsBody { notice, hours: self.hours.clone() };
            node.status.lending = Some(response::read(&node.client()?.post(routes::loan_terms(), &body).await?)?);
        }
        if is_first && self.notice.is_none() && !node.can_be_supernode() {
            terminal::eprint_line(&format!(
                "note: borrowers now get {DEFAULT_NOTICE} to shut down their workloads when you need this machine. \
                 This includes any borrowers to whom your supernode has already lent the machine. To let borrowers' \
                 workloads run until they end, pass --notice none"
            ));
        }
        Ok(())
    }
}

/// Pauses lending, and only succeeds once the machine has no guests.
pub(super) async fn pause(global: &Global, duration: Option<Span>) -> anyhow::Result<()> {
    let client = global.client().context(NOT_FREED)?;
    let lending = preempt_all(&client, duration).await.map_err(|error| match error.downcast_ref::<NoDaemon>() {
        Some(cause) => {
            let start = system_node::start_command(global);
            NoDaemon(format!("{NOT_FREED}: {cause}: start it with `{start}`, and repeat this command")).into()
        }
        None => error,
    })?;
    let end = guests::end_of_pause(&lending);
    let staying = guests::staying(&lending);
    match staying {
        _ if global.json() => terminal::print_json(&lending)?,
        Some(_) => terminal::print_line(&format!("lending is paused {end}"))?,
        None => terminal::print_line(&format!("the machine is yours {end}"))?,
    }
    staying.map_or(Ok(()), |staying| Err(anyhow::anyhow!(staying)))
}

/// Starts a pause, and waits until all guests that can be preempted have left.
async fn preempt_all(client: &Client, duration: Option<Span>) -> anyhow::Result<LendingStatus> {
    require_machine(client).await?;
    let mut lending: LendingStatus =
        response::read(&client.post(routes::pause_loans(), &PauseBody { duration }).await?)?;
    if let Some(leaving) = guests::leaving(&lending) {
        terminal::eprint_line(&leaving);
    }
    // The daemon may be on a machine with another clock.
    let longest = lending.guests.iter().filter_map(|guest| guest.notice).max().unwrap_or(Span::ZERO);
    let is_leaving =
        |lending: &LendingStatus| lending.paused && lending.guests.iter().any(|guest| guest.notice.is_some());
    let left = wait::until_true(async || {
        if is_leaving(&lending) {
            lending = read(client).await?;
        }
        Ok(!is_leaving(&lending))
    });
    tokio::time::timeout(longest.plus(REMOVAL_TIMEOUT).to_std(), left).await.ok().context(
        "lending is paused, but some workloads could not be stopped: run `tombolo doctor` to check the container engine",
    )??;
    ensure!(lending.paused, "the pause ended before the machine was free: pause lending again, for longer");
    Ok(lending)
}

pub(super) async fn resume(global: &Global) -> anyhow::Result<()> {
    let client = global.client()?;
    let done = if read(&client).await?.paused { "the pause has ended" } else { "lending was not paused" };
    response::print_response(global, &client.post_empty(routes::resume_loans()).await?, |lending: LendingStatus| {
        guests::closure(&lending).map_or_else(|| done.to_owned(), |closure| format!("{done}, but {closure}"))
    })
}

/// Fails on a node without a machine of its own, such as a supernode that only lends its members.
pub(super) async fn require_machine(client: &Client) -> anyhow::Result<()> {
    let has_offer = !client.read(routes::flavours()).await?.is_empty();
    let status = client.read(routes::status()).await?;
    let is_lent = |status: &Status| status.lending.as_ref().is_some_and(|lending| lending.lent);
    ensure!(
        has_offer || status.iter().any(|status| status.is_drained() || status.cluster.is_some() || is_lent(status)),
        "this node doesn't offer its own machine: run the command on the machine that you have lent, or first lend this \
         one with `tombolo lend`"
    );
    Ok(())
}

async fn read(client: &Client) -> anyhow::Result<LendingStatus> {
    client
        .read(routes::status())
        .await?
        .pop()
        .and_then(|status| status.lending)
        .context("the daemon did not report its status")
}

fn notice(text: &str) -> Result<String, String> {
    if text.eq_ignore_ascii_case("none") {
        return Ok("none".to_owned());
    }
    let notice = duration(text).filter(|span| *span <= MAX_NOTICE);
    notice.map(|span| span.to_string()).ok_or_else(|| format!("use a duration from 0s to {MAX_NOTICE}, or none"))
}

/// Parses a duration, including everyday spellings such as `0`, `1.5h` and `30min`.
fn duration(text: &str) -> Option<Span> {
    // `18:00:00` means a time of day, not 18 hours.
    let spelled = || text.parse::<SignedDuration>().ok().filter(|_| !text.contains(':'))?.try_into().ok();
    if text == "0" { Some(Span::ZERO) } else { text.parse().ok().or_else(|| spelled().map(Span::from_std)) }
}

/// Checks lending hours, and adds the local time zone if they have none.
fn hours(text: &str) -> anyhow::Result<String> {
    if text.eq_ignore_ascii_case("always") {
        return Ok("always".to_owned());
    }
    text.parse::<Hours>()?;
    if text.contains('(') {
        return Ok(text.to_owned());
    }
    let zone = time_zone::local()?;
    let unnamed = "cannot find the name of the local time zone: add the time zone to the hours, as in 'Sat-Sun \
        (Europe/Rome)'";
    Ok(format!("{text} ({})", zone.iana_name().context(unnamed)?))
}

fn pause_length(text: &str) -> anyhow::Result<Span> {
    let mut length = duration(text);
    if text.contains(':') {
        let now = cells::local(clock::wall()).with_time_zone(time_zone::local()?);
        length = until(text, &now);
    }
    length.filter(|length| *length > Span::ZERO).context("use a duration like 3h, or a time of day like 18:00")
}

/// Returns how long it is until the clocks next show a time of day.
fn until(text: &str, now: &Zoned) -> Option<Span> {
    let time = if text == "24:00" { civil::Time::midnight() } else { civil::Time::strptime("%H:%M", text).ok()? };
    let day = if time > now.time() { now.date() } else { now.date().tomorrow().ok()? };
    let end = now.with().date(day).time(time).build().ok()?;
    now.duration_until(&end).try_into().ok().map(Span::from_std)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_lasts_until_the_clocks_next_show_its_time() {
        // The clocks go forward in this night.
        let now = "2026-03-28T17:30[Europe/Rome]".parse().unwrap();
        assert_eq!(until("18:00", &now), "30m".parse().ok());
        assert_eq!(until("8:00", &now), "13h30m".parse().ok());
        assert_eq!(until("18", &now), None);
        assert_eq!(until("24:00", &now), "6h30m".parse().ok());
    }

    #[test]
    fn durations_have_everyday_spellings() {
        for (text, meant) in [("1.5h", "90m"), ("30min", "30m"), ("2 hours", "2h"), ("2d", "48h"), ("0", "0s")] {
            assert_eq!(duration(text), meant.parse().ok(), "{text}");
        }
        assert_eq!(["18", "-1h", "18:00:00"].map(duration), [None; 3]);
    }
}
