//! Asks the partners of subscriptions for changes, and copies the files of new revisions.
//!
//! `follow/http.rs` does it for partners that use HTTP, and `follow/registry.rs` for their registries. `follow/selection.rs`
//! applies the criteria of a subscription.

mod http;
mod registry;
mod selection;

use agent::Managers;
use federation::interconnect::HttpPartner;
use futures::future::BoxFuture;
use kernel::{DomainKey, NodeId, Time};
use library::{Command, State, Subscription, SubscriptionId};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, LibraryAnswer, LibraryRequest},
};

use self::http::Gateway;
use super::{Library, client::ask, copy::Node};

/// A partner, as a subscription needs it.
struct Partner {
    name: String,
    reached: Reached,
}

/// A partner's revision that this library lists.
struct KnownCopy {
    /// The partner's name of the item.
    item: ItemName,
    licence: Option<String>,
    blobs: Vec<Blob>,
}

/// The partner's side of a copy.
enum CopySource<'a> {
    Supernodes(&'a [NodeId]),
    Gateway(&'a Gateway),
}

/// How to reach a partner.
enum Reached {
    /// By the protocol between nodes. Supernodes that are connected come first.
    By(Vec<NodeId>),
    /// By HTTP.
    ByHttp(Box<HttpPartner>),
}

impl Library {
    /// Asks the partner of a subscription, and tells the agent the result.
    pub fn follow(self, id: SubscriptionId, subscription: Subscription) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let failure = self.ask_partner(id, subscription).await.err();
            if let Some(refusal) = &failure {
                tracing::info!(subscription = id.0, %refusal, "cannot fetch updates from a partner's library");
            }
            let finish = Command::Finish { subscription: id, failure: failure.as_ref().map(Refusal::text) };
            self.0.agent.report(agent::Command::Library(finish)).await;
        })
    }

    /// Asks a partner for all changes, and copies the files.
    async fn ask_partner(&self, id: SubscriptionId, mut subscription: Subscription) -> Result<(), Refusal> {
        let Partner { name, reached } = self.partner(subscription.partner).await?;
        let supernodes = match reached {
            Reached::By(supernodes) => supernodes,
            Reached::ByHttp(web) => return self.ask_gateway(*web, id, &name, &mut subscription).await,
        };
        // Each of them has a library of its own.
        let mut result = Err(Refusal::new(Code::Unavailable, "no supernode of the partner is connected"));
        for node in &supernodes {
            let asked = self.ask_node(*node, id, &name, &subscription).await;
            result = if result.is_ok() { result } else { asked };
        }
        result?;
        if !subscription.copies_files {
            return Ok(());
        }
        self.copy_revisions(&subscription, &name, &CopySource::Supernodes(&supernodes)).await
    }

    async fn ask_node(
        &self,
        node: NodeId,
        id: SubscriptionId,
        name: &str,
        subscription: &Subscription,
    ) -> Result<(), Refusal> {
        let Subscription { pattern, criteria, .. } = subscription;
        let positions = || self.0.positions.lock();
        loop {
            // The partner may have closed the last stream while manifests were copied.
            let mut stream = self.open(node).await?;
            let after = positions().get(&(id, node)).copied().unwrap_or_default();
            let answer = ask(&mut stream, &LibraryRequest::Changes { after, pattern: pattern.clone() }).await?;
            let LibraryAnswer::Changes { changes, next, more } = answer else { return Err(Code::Malformed.into()) };
            let changes = self.selected(criteria, &CopySource::Supernodes(&[node]), changes).await?;
            positions().insert((id, node), next);
            self.change(Command::Learn { subscription: id, name: name.to_owned(), changes, next }).await?;
            if !more {
                return Ok(());
            }
        }
    }

    /// Copies the missing blobs of a subscription's revisions. One that the partner doesn't have any more, or that doesn't fit,
    /// keeps no other back.
    ///
    /// # Errors
    /// The first failure.
    async fn copy_revisions(
        &self,
        subscription: &Subscription,
        name: &str,
        source: &CopySource<'_>,
    ) -> Result<(), Refusal> {
        let mut result = Ok(());
        for KnownCopy { item, licence, blobs } in self.copies(subscription, name).await? {
            // Another subscription may have found it.
            if !self.is_selected(&subscription.criteria, source, &item, licence.as_deref(), &blobs).await? {
                continue;
            }
            // The manifest comes last, so that container tools find no revision without its files.
            for blob in blobs.iter().rev() {
                match self.copy_missing(source, &item, *blob).await {
                    Err(refusal) if matches!(refusal.code(), Code::NotFound | Code::Storage) => {
                        result = result.and(Err(refusal));
                        break;
                    }
                    copied => copied?,
                }
            }
        }
        result
    }

    /// Copies a blob, unless it is here.
    async fn copy_missing(&self, source: &CopySource<'_>, item: &ItemName, blob: Blob) -> Result<(), Refusal> {
        if self.touch(blob.digest).is_some() {
            return Ok(());
        }
        match source {
            CopySource::Supernodes(nodes) => self.copy_from(nodes, item, blob).await,
            CopySource::Gateway(gateway) => self.copy_from_gateway(gateway, item, blob).await,
        }
    }

    /// Returns the known revisions of a subscription's items.
    async fn copies(&self, subscription: &Subscription, name: &str) -> Result<Vec<KnownCopy>, Refusal> {
        let partner = subscription.partner;
        let pattern = subscription.pattern.clone();
        let prefix = format!("{name}/");
        let query = move |managers: &Managers, _: Time| {
            let mut copies = Vec::new();
            for (item, known) in managers.library.items() {
                let there = item.as_ref().strip_prefix(&prefix).filter(|there| library::selects(&pattern, there));
                let Some(Ok(there)) = there.map(str::parse::<ItemName>) else { continue };
                // Copies from a registry are drafts.
                let usable = known
                    .revisions
                    .values()
                    .filter(|revision| matches!(revision.state, State::Draft | State::Released(_)));
                let from_partner = usable.filter(|revision| revision.from == Some(partner));
                copies.extend(from_partner.map(|revision| {
                    let licence = revision.release().and_then(|release| Some(release.claimed()?.licence.clone()));
                    KnownCopy { item: there.clone(), licence, blobs: revision.blobs.clone() }
                }));
            }
            copies
        };
        self.0.agent.read(query).await.map_err(|_| Code::Unavailable.into())
    }

    /// Copies a blob of a partner's revision that a workload or a user needs now. `item` is its name here.
    ///
    /// # Errors
    /// If the partner can't be reached, or doesn't share it any more.
    pub(super) async fn copy_from_partner(
        &self,
        partner: DomainKey,
        item: &ItemName,
        blob: Blob,
    ) -> Result<(), Refusal> {
        let Partner { name, reached } = self.partner(partner).await?;
        let there = name_there(&name, item)?;
        match reached {
            Reached::By(supernodes) => self.copy_from(&supernodes, &there, blob).await,
            Reached::ByHttp(web) => self.copy_by_http(&name, *web, &there, blob).await,
        }
    }

    /// Returns whether a partner has a blob that is here, too. `item` is its name here.
    ///
    /// # Errors
    /// If the partner can't be reached, or doesn't share it any more.
    pub(super) async fn partner_has(&self, partner: DomainKey, item: &ItemName, blob: Blob) -> Result<bool, Refusal> {
        let Partner { name, reached } = self.partner(partner).await?;
        let there = name_there(&name, item)?;
        // Platforms without Tombolo have sent the whole file.
        let Reached::By(supernodes) = reached else { return Ok(true) };
        let mut result = Err(Code::Unavailable.into());
        for node in supernodes {
            result = self.has_blob(&Node(self, node), &there, blob).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    async fn partner(&self, domain: DomainKey) -> Result<Partner, Refusal> {
        let query = move |managers: &Managers, now: Time| {
            if let Some(partner) = managers.federation.partners(now).find(|partner| partner.domain.key == domain) {
                let mut supernodes = partner.supernodes;
                supernodes.sort_by_key(|(_, is_connected)| !is_connected);
                let nodes = supernodes.into_iter().map(|(party, _)| party.node).collect();
                return Some(Partner { name: partner.name, reached: Reached::By(nodes) });
            }
            let relationship = managers.federation.interconnect().relationship(&domain)?;
            Some(Partner {
                name: relationship.name().to_owned(),
                reached: Reached::ByHttp(Box::new(relationship.web()?.clone())),
            })
        };
        let partner = self.0.agent.read(query).await.map_err(|_| Refusal::from(Code::Unavailable))?;
        partner.ok_or_else(|| Refusal::new(Code::NotFound, "the domain is no longer a partner"))
    }
}

/// Returns a partner's name of an item, from that of its copy.
fn name_there(partner: &str, item: &ItemName) -> Result<ItemName, Refusal> {
    let there = item.as_ref().strip_prefix(partner).and_then(|rest| rest.strip_prefix('/'));
    there.ok_or_else(|| Refusal::from(Code::NotFound))?.parse()
}
