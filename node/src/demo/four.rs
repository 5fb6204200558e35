//! Story 4: two domains and a catalogue, which is stopped once the workload runs.

use anyhow::Context as _;

use super::{
    Dashboard, Outcome,
    printer::{NodeNames, Printer},
    story::{Story, finish, offer, wait_for_catalogue, wait_for_offer, wait_for_partner},
    three::EXPOSE,
};
use crate::sandbox::Sandbox;

pub(super) async fn run(printer: &Printer, sandbox: &Sandbox, dashboard: &Dashboard) -> anyhow::Result<Outcome> {
    printer.title(
        "Story 4: two domains and a catalogue",
        "A catalogue is used to find offers, but isn't needed to sign contracts or run workloads.",
    )?;
    let mut catalogue = sandbox.create_domain_as("catalogue", "market", "catalogue", "").await?;
    let address = catalogue.addresses().first().context("the catalogue has no address")?.clone();
    let uses = format!("[federation]\ncatalogues = [\"{address}\"]\n");
    // The borrower's supernode searches only the catalogue.
    let borrower_supernode = sandbox
        .create_domain_as(
            "sc",
            "alpha",
            "supernode",
            &format!("name = \"alpha-super\"\n{uses}[discovery]\nask-partners = false\n"),
        )
        .await?;
    let provider_supernode =
        sandbox.create_domain_as("sp", "beta", "supernode", &format!("name = \"beta-super\"\n{uses}{EXPOSE}")).await?;
    let provider =
        sandbox.join_as("provider", &provider_supernode, "node", &format!("name = \"provider\"\n{}", offer())).await?;
    let borrower = sandbox.join_as("borrower", &borrower_supernode, "node", "name = \"borrower\"\n").await?;
    sandbox.make_partners(&borrower_supernode, &provider_supernode, "beta", "alpha").await?;
    wait_for_partner(&borrower).await?;
    wait_for_partner(&provider).await?;
    wait_for_offer(&provider_supernode, provider.id()).await?;
    borrower_supernode.wait_for_peer(&catalogue).await?;
    wait_for_catalogue(&catalogue).await?;
    let story = Story {
        number: 4,
        steps: 41,
        names: NodeNames::new(&[
            (borrower.id(), "borrower"),
            (provider.id(), "provider"),
            (borrower_supernode.id(), "SC"),
            (provider_supernode.id(), "SP"),
            (catalogue.id(), "catalogue"),
        ]),
        borrower: &borrower,
        relays: &[&borrower_supernode, &provider_supernode],
        provider: &provider,
        page_names: "beta",
        hidden: true,
    };
    let result = story
        .run(printer, sandbox, async || {
            catalogue.stop().await?;
            printer.print_detail("catalogue", "stopped")?;
            dashboard.show(&borrower, printer).await
        })
        .await;
    finish(result, &mut [borrower, provider, borrower_supernode, provider_supernode, catalogue]).await
}
