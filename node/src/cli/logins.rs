//! Hands the user's registry logins to the node, for the images of an intent.

mod keychain;

use std::collections::BTreeSet;

use clap::Args;
use kernel::Digest;
use orchestrator::Intent;
use rear_proto::{library::Reference, pod::Bundle};
use runtime::registry_of;

use self::keychain::Keychain;
use super::client::Client;
use crate::{cells::Cell as _, terminal};

#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    /// Send your logins for the images' registries to the providers, whose administrators can read them. By default, only this node
    /// uses them
    #[arg(long)]
    with_registry_auth: bool,
}

impl LoginArgs {
    /// Uploads the logins for each workload. Failures are only notes, because the images may be public.
    pub(crate) async fn attach(&self, client: &Client, intent: &mut Intent) {
        let (mut keychain, mut notes) = (Keychain::of_user(), BTreeSet::new());
        for workload in intent.all_workloads_mut() {
            let mut logins = BTreeSet::new();
            for image in workload.image.references().into_iter().filter(|image| !Reference::is_one(image)) {
                let (login, registry) = (keychain.find(image).await, registry_of(image));
                notes.extend(self.with_registry_auth.then(|| match login {
                    Some(_) => format!("providers will receive your login for {registry}"),
                    None => format!("you have no login for {registry}, so none is sent"),
                }));
                logins.extend(login.map(|config| config.to_string().into_bytes()));
            }
            if logins.is_empty() {
                continue;
            }
            let bytes = Bundle::new(rand::random(), logins).encode();
            let (digest, needs) = (Digest::of(&bytes), &mut workload.image_needs);
            match client.upload("/v1/bundles", bytes).await {
                Ok(_) => (needs.logins, needs.shares_logins) = (Some(digest), self.with_registry_auth),
                Err(error) => notes.extend([format!("continuing without your registry logins: {error:#}")]),
            }
        }
        for note in keychain.problems.iter().chain(&notes) {
            terminal::eprint_line(&format!("note: {}", note.cell()));
        }
    }
}
