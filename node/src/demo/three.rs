//! Story 3: two partner domains. The borrower never learns the provider's identity.

use super::{
    Outcome,
    printer::{NodeNames, Printer},
    story::{Story, finish, offer, wait_for_offer, wait_for_partner},
};
use crate::sandbox::Sandbox;

/// Exposes a domain's flavours to the partner named alpha.
pub(super) const EXPOSE: &str = r#"
[[discovery.expose]]
partners = ["alpha"]
"#;

pub(super) async fn run(printer: &Printer, sandbox: &Sandbox) -> anyhow::Result<Outcome> {
    printer.title(
        "Story 3: two domains",
        "Supernodes SC and SP link the two domains. Each hop from borrower to provider has its own contract.",
    )?;
    let borrower_supernode = sandbox.create_domain_as("sc", "alpha", "supernode", "").await?;
    let provider_supernode = sandbox.create_domain_as("sp", "beta", "supernode", EXPOSE).await?;
    let provider = sandbox.join_as("provider", &provider_supernode, "node", &offer()).await?;
    let borrower = sandbox.join_as("borrower", &borrower_supernode, "node", "").await?;
    printer.command("alpha", "partner invite --name beta")?;
    printer.command("beta", "partner accept TOKEN --name alpha")?;
    sandbox.make_partners(&borrower_supernode, &provider_supernode, "beta", "alpha").await?;
    wait_for_partner(&borrower).await?;
    wait_for_partner(&provider).await?;
    wait_for_offer(&provider_supernode, provider.id()).await?;
    let story = Story {
        number: 3,
        steps: 41,
        names: NodeNames::new(&[
            (borrower.id(), "borrower"),
            (provider.id(), "provider"),
            (borrower_supernode.id(), "SC"),
            (provider_supernode.id(), "SP"),
        ]),
        borrower: &borrower,
        relays: &[&borrower_supernode, &provider_supernode],
        provider: &provider,
        page_names: "beta",
        hidden: true,
    };
    let result = story.run(printer, sandbox, async || Ok(())).await;
    finish(result, &mut [borrower, provider, borrower_supernode, provider_supernode]).await
}
