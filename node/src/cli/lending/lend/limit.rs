//! Keeps a new limit from having effects that the provider doesn't notice.

use std::io::{self, IsTerminal as _};

use anyhow::ensure;
use client::{Client, routes};
use daemon::api::schema::{ApiError, Lent, LoanBody, LoanDirection, LoanStatus};
use kernel::Resource;

use crate::{
    cells::{self, Cell as _},
    terminal,
};

/// Returns whether this machine has several loans, so that the daemon refuses a request that names none.
pub(super) async fn is_ambiguous(client: &Client) -> bool {
    client.read(routes::loan_limit()).await.is_err_and(|error| error.is::<ApiError>())
}

/// Names the limits that a request would lift by leaving them out, and asks on a terminal.
pub(super) async fn check(client: &Client, body: &LoanBody, is_confirmed: bool) -> anyhow::Result<()> {
    let Some(new) = body.limit else { return Ok(()) };
    let path = routes::loan_limit()
        .with_optional("node", body.node.as_ref())
        .with_optional("to", body.to.as_ref())
        .with_optional("pool", body.pool.as_ref());
    let mut lifted = client.read(path).await?.limit;
    for (resource, _) in new.given().chain(body.change.unwrap_or_default().given()) {
        lifted.remove(resource.name());
    }
    if lifted.is_empty() {
        return Ok(());
    }
    terminal::eprint_line(&format!(
        "warning: --limit replaces all limits, so it removes the limit of {}\nTo change some limits and keep the \
         others, use --cpu, --memory, --gpu or --storage.",
        cells::limits(&lifted)
    ));
    if !is_confirmed && io::stdin().is_terminal() && io::stderr().is_terminal() {
        ensure!(terminal::confirm("Replace the whole limit?")?, "the loan was not changed");
    }
    Ok(())
}

/// Warns if the borrower already has more than its limit.
pub(super) async fn warn_of_excess(client: &Client, lent: &Lent) {
    // The loan has changed even if the list isn't available.
    let loans: Vec<LoanStatus> = client.read(routes::loans()).await.unwrap_or_default();
    let borrower = |loan: &LoanStatus| if lent.loan.is_pool { loan.pool.clone() } else { Some(loan.partner.clone()) };
    let is_meant = |loan: &&LoanStatus| {
        loan.direction == LoanDirection::Lent
            && loan.zone == lent.zone
            && borrower(loan).as_ref() == Some(&lent.loan.to)
    };
    loans.iter().filter(is_meant).for_each(warn_of);
}

fn warn_of(loan: &LoanStatus) {
    let is_exceeded =
        |resource: &Resource| loan.limit.get(resource.name()).is_some_and(|limit| loan.used.0.of(*resource) > *limit);
    for resource in Resource::ALL.into_iter().filter(is_exceeded) {
        let effect = match resource {
            Resource::Storage => "its data is kept, but a workload that writes beyond the limit will be stopped",
            Resource::Cpu | Resource::Memory | Resource::Gpu | Resource::Pods => {
                "its workloads keep running until they end or you evict them"
            }
        };
        terminal::eprint_line(&format!(
            "warning: {} is already over the limit on {} (see `tombolo loans`): {effect}",
            loan.partner.cell(),
            resource.name()
        ));
    }
}
