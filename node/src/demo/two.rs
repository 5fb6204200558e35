//! Story 2: two nodes and the supernode of their domain, which knows the offers of all its nodes.

use super::{
    Outcome,
    printer::{NodeNames, Printer},
    story::{Story, finish, offer, wait_for_offer},
};
use crate::sandbox::Sandbox;

pub(super) async fn run(printer: &Printer, sandbox: &Sandbox) -> anyhow::Result<Outcome> {
    printer.title(
        "Story 2: a node and its supernode",
        "The supernode knows all offers; the contract is with the node that has capacity.",
    )?;
    let supernode = sandbox.create_domain_as("supernode", "demo", "supernode", "").await?;
    let provider = sandbox.join_as("provider", &supernode, "node", &offer()).await?;
    let borrower = sandbox.join_as("borrower", &supernode, "node", "").await?;
    wait_for_offer(&supernode, provider.id()).await?;
    let story = Story {
        number: 2,
        steps: 31,
        names: NodeNames::new(&[
            (borrower.id(), "borrower"),
            (provider.id(), "provider"),
            (supernode.id(), "supernode"),
        ]),
        borrower: &borrower,
        relays: &[],
        provider: &provider,
        page_names: provider.id(),
        hidden: false,
    };
    let result = story.run(printer, sandbox, async || Ok(())).await;
    finish(result, &mut [borrower, provider, supernode]).await
}
