//! Hands the user's registry logins to the node, for the images of an intent.

mod keychain;

use std::collections::BTreeSet;

use daemon_schema::{RetryBody, Tasks};
use driver::image::registry_of;
use kernel::Digest;
use orchestrator::{Intent, intent::LocalBuild};
use rear_proto::{library::Reference, pod::Bundle};

use self::keychain::Keychain;
use crate::{Client, routes, text::Cell as _};

/// The user's logins for registries.
#[derive(Debug, Clone, Copy, Default)]
pub struct Logins {
    /// Whether providers get them too.
    pub are_shared: bool,
}

impl Logins {
    /// Uploads the logins for each workload.
    pub async fn attach(&self, client: &Client, intent: &mut Intent) {
        let mut uploader = Uploader::new(client, self);
        for workload in intent.all_workloads_mut() {
            if let Some(bundle) = uploader.upload(workload.image.references()).await {
                workload.image_needs.logins = Some(bundle);
                workload.image_needs.shares_logins = self.are_shared;
            }
        }
        uploader.report_notes();
    }

    /// Uploads the logins for the retry of a job. Without new ones, the job keeps those that it has.
    pub async fn refresh(&self, client: &Client, tasks: &Tasks, retry: &mut RetryBody) {
        if tasks.shares_logins && !self.are_shared {
            return client.note(
                "providers will receive the registry logins that were sent earlier; pass --with-registry-auth \
                 to send your current ones",
            );
        }
        let mut uploader = Uploader::new(client, self);
        retry.logins = uploader.upload(tasks.images.iter().map(String::as_str).collect()).await;
        retry.shares_logins = retry.logins.is_some() && self.are_shared;
        uploader.report_notes();
    }
}

/// Uploads logins. Failures are only notes, because the images may be public.
struct Uploader<'a> {
    client: &'a Client,
    is_shared: bool,
    keychain: Keychain,
    notes: BTreeSet<String>,
}

impl<'a> Uploader<'a> {
    fn new(client: &'a Client, logins: &Logins) -> Self {
        Self { client, is_shared: logins.are_shared, keychain: Keychain::of_user(), notes: BTreeSet::new() }
    }

    /// Returns the bundle with the logins for some images, if the user has any.
    async fn upload(&mut self, mut images: Vec<&str>) -> Option<Digest> {
        images.retain(|image| !Reference::is_one(image) && LocalBuild::parse(image).is_none());
        let mut logins = BTreeSet::new();
        for image in images {
            let login = self.keychain.find(image).await;
            let registry = registry_of(image);
            self.notes.extend(self.is_shared.then(|| match login {
                Some(_) => format!("providers will receive your login for {registry}"),
                None => format!("you have no login for {registry}, so none is sent"),
            }));
            logins.extend(login.map(|config| config.to_string().into_bytes()));
        }
        if logins.is_empty() {
            return None;
        }
        let bytes = Bundle::new(rand::random(), logins).encode();
        let digest = Digest::of(&bytes);
        if let Err(error) = self.client.upload(routes::bundles(), bytes).await {
            self.notes.insert(format!("continuing without your registry logins: {error:#}"));
            return None;
        }
        Some(digest)
    }

    fn report_notes(self) {
        for note in self.keychain.problems.iter().chain(&self.notes) {
            self.client.note(&note.cell());
        }
    }
}
