//! Story 1: two nodes of one domain. One has no capacity of its own, the other has some to spare.

use super::{
    Outcome,
    printer::{NodeNames, Printer},
    story::{Story, finish, offer},
};
use crate::sandbox::Sandbox;

pub(super) async fn run(printer: &Printer, sandbox: &Sandbox) -> anyhow::Result<Outcome> {
    printer.title(
        "Story 1: two nodes of one domain",
        "A workload is submitted to a node without capacity; another node runs it.",
    )?;
    let provider = sandbox.create_domain("provider", "demo", &offer()).await?;
    let borrower = sandbox.join("borrower", &provider, "").await?;
    let story = Story {
        number: 1,
        steps: 31,
        names: NodeNames::new(&[(borrower.id(), "borrower"), (provider.id(), "provider")]),
        borrower: &borrower,
        relays: &[],
        provider: &provider,
        page_names: provider.id(),
        hidden: false,
    };
    let result = story.run(printer, sandbox, async || Ok(())).await;
    // Stop both nodes before returning the error of either.
    finish(result, &mut [borrower, provider]).await
}
