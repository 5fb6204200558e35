//! What a user can choose for any kind of request, and the call of the API that follows from it.

use daemon_schema::{ApplicationBody, SubmitBody};
use documents::Origin;
use orchestrator::intent::{Intent, full_name};
use rear_proto::user::UserName;
use serde_json::Value;

use crate::{
    Client,
    handover::Keeper,
    intents::{is_live, is_taken, named},
    local_images::{Replaces, Sending},
    logins::Logins,
    routes,
};

/// How a workload is submitted.
#[derive(Debug, Clone, Default)]
pub struct SubmitOptions {
    /// Whether a job stays on the client's own node, even if a lab's node would take it.
    pub here: bool,
    pub local_images: Sending,
    pub logins: Logins,
    /// Whether it updates the live workload of the same name.
    pub replaces: bool,
    /// Whether it updates that workload even if data must be deleted.
    pub deletes_data: bool,
    /// Whether it may move containers away from their own files.
    pub discards_files: bool,
    /// The backup that fills the volumes, and the user who has it.
    pub backup: Option<u64>,
    pub user: Option<UserName>,
    /// The existing contract on which the workload runs.
    pub contract: Option<String>,
}

impl SubmitOptions {
    /// Returns the node that is to manage an intent. An update goes to the node that has the earlier version.
    pub(super) async fn keeper(&self, own: &Client, intent: &Intent, origin: &Origin) -> anyhow::Result<Keeper> {
        if matches!(origin, Origin::Application { .. }) || self.contract.is_some() || self.backup.is_some() {
            return Ok(Keeper::Here);
        }
        if self.replaces || self.deletes_data {
            let namesakes = named(own, &intent.name).await?;
            if let Some(live) = namesakes.into_iter().filter(is_live).min_by_key(|live| live.lab.is_some()) {
                return Ok(Keeper::of(live.lab));
            }
        }
        if self.here || intent.job().is_none() { Ok(Keeper::Here) } else { Keeper::choose(own, intent).await }
    }

    /// Returns the live intent that it changes.
    pub(super) fn replaces(&self, origin: &Origin) -> Replaces {
        match origin {
            _ if self.contract.is_some() || self.user.is_some() => Replaces::Nothing,
            Origin::Application { names } => names.clone().map_or(Replaces::SameName, Replaces::OneOf),
            Origin::Intent | Origin::Job { .. } if self.replaces || self.deletes_data => Replaces::SameName,
            Origin::Intent | Origin::Job { .. } => Replaces::Nothing,
        }
    }

    /// Submits an intent whose files the node has, and returns the daemon's response. If it `may_rename`, the intent gets the
    /// next number if its name has been taken.
    pub(super) async fn send(
        &self,
        client: &Client,
        intent: &Intent,
        origin: &Origin,
        may_rename: bool,
    ) -> anyhow::Result<Value> {
        let body = SubmitBody { intent: serde_json::to_value(intent)?, contract: self.contract.clone() };
        if let Some(number) = self.backup {
            return Ok(client
                .post(routes::submit_backup(full_name(&intent.name, self.user), number), &body)
                .await?
                .json);
        }
        let deletes_data = self.deletes_data.then_some(true);
        let discards_files = self.discards_files.then_some(true);
        match (origin, &self.contract) {
            (Origin::Application { names }, None) => {
                let body = ApplicationBody { intent: body.intent, names: names.clone() };
                let route = routes::applications().with_optional("deleteData", deletes_data);
                Ok(client.post(route.with_optional("discardFiles", discards_files), &body).await?.json)
            }
            (Origin::Intent | Origin::Job { .. }, None)
                if (self.replaces || self.deletes_data) && is_taken(client, &intent.name).await? =>
            {
                let route = routes::update_intent(&intent.name).with_optional("deleteData", deletes_data);
                Ok(client.put(route.with_optional("discardFiles", discards_files), &body).await?.json)
            }
            (Origin::Intent | Origin::Job { .. } | Origin::Application { .. }, _) => {
                let route = routes::submit_intent().with_optional("deleteData", deletes_data);
                Ok(client.post(route.with_optional("uniqueName", may_rename.then_some(true)), &body).await?.json)
            }
        }
    }
}
