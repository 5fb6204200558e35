//! Follows the libraries of partners that use HTTP: reads the list of changes at their gateways, or else their registries, and
//! copies blobs by ranges of bytes.

use std::{sync::Arc, time::Duration};

use blob_store::{Copy, Piece, manifest::digest_text};
use daemon_http::partners::{
    changes::{ChangeList, position_text},
    client::{Failure, GatewayClient, collected},
    connect::OtherCertificate,
    tls::Identity,
};
use federation::interconnect::HttpPartner;
use futures::future::try_join_all;
use http_body_util::BodyExt as _;
use hyper::{StatusCode, header};
use library::{Command, Subscription, SubscriptionId};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName},
};
use tokio::time::timeout;

use super::CopySource;
use crate::{Library, on_disk};

/// Connections for the pieces of one blob.
const CONNECTIONS: usize = 4;
/// Bytes that are written at once.
const BLOCK: usize = 1 << 20;
/// How long a partner may send nothing.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// The most bytes of a list of changes: those of the protocol between nodes, in base64.
const MAX_CHANGES: usize = 12 << 20;

/// The gateway of a partner.
pub(super) struct Gateway {
    /// The partner's local name.
    name: String,
    web: HttpPartner,
    identity: Arc<Identity>,
}

impl Gateway {
    fn client(&self) -> Result<GatewayClient<'_>, Refusal> {
        let client = GatewayClient::new(&self.name, &self.web, &self.identity);
        // A registry's paths begin at the root of its host.
        client.map(GatewayClient::at_root).map_err(|error| refusal(&error.into()))
    }
}

impl Library {
    /// Asks a partner that uses HTTP for new revisions, and copies the files.
    pub(super) async fn ask_gateway(
        &self,
        web: HttpPartner,
        id: SubscriptionId,
        name: &str,
        subscription: &mut Subscription,
    ) -> Result<(), Refusal> {
        let gateway = self.gateway(name, web).await?;
        let found = self.find_revisions(&gateway, id, name, subscription).await;
        if !subscription.copies_files {
            return found;
        }
        // The copies of earlier revisions may be incomplete.
        found.and(self.copy_revisions(subscription, name, &CopySource::Gateway(&gateway)).await)
    }

    async fn gateway(&self, name: &str, web: HttpPartner) -> Result<Gateway, Refusal> {
        let identity = self.0.identity.wait().await?;
        Ok(Gateway { name: name.to_owned(), web, identity })
    }

    /// Copies one blob from a partner that uses HTTP. `item` is the partner's name of it.
    pub(super) async fn copy_by_http(
        &self,
        name: &str,
        web: HttpPartner,
        item: &ItemName,
        blob: Blob,
    ) -> Result<(), Refusal> {
        let gateway = self.gateway(name, web).await?;
        self.copy_from_gateway(&gateway, item, blob).await
    }

    async fn find_revisions(
        &self,
        gateway: &Gateway,
        id: SubscriptionId,
        name: &str,
        subscription: &mut Subscription,
    ) -> Result<(), Refusal> {
        let client = &mut gateway.client()?;
        let source = CopySource::Gateway(gateway);
        loop {
            let Some(list) = list_changes(client, subscription).await? else {
                return self.ask_registry(client, &source, id, name, subscription).await;
            };
            let (changes, next, more) = list.read()?;
            let changes = self.selected(&subscription.criteria, &source, changes).await?;
            subscription.position = next;
            self.change(Command::Learn { subscription: id, name: name.to_owned(), changes, next }).await?;
            if !more {
                return Ok(());
            }
        }
    }

    /// Copies a blob. After a failure, the next call continues.
    pub(super) async fn copy_from_gateway(
        &self,
        gateway: &Gateway,
        item: &ItemName,
        blob: Blob,
    ) -> Result<(), Refusal> {
        let _lock = self.0.blob_locks.wait(blob.digest).await;
        let copy = self.begin_copy(None, blob).await?;
        let path = format!("/v2/{item}/blobs/{}", digest_text(blob.digest));
        try_join_all((0..CONNECTIONS).map(|_| copy_pieces(gateway, &path, &copy))).await?;
        on_disk(move || copy.finish()).await.map(drop)
    }
}

/// Returns the next changes; `None` from a platform without Tombolo.
async fn list_changes(
    client: &mut GatewayClient<'_>,
    subscription: &Subscription,
) -> Result<Option<ChangeList>, Refusal> {
    let query: String = form_urlencoded::Serializer::new(String::new())
        .append_pair("after", &position_text(subscription.position))
        .append_pair("pattern", &subscription.pattern)
        .finish();
    let response = match client.get(&format!("/library?{query}"), (header::ACCEPT, "application/json")).await {
        Ok(response) => response,
        Err(Failure::Refused { status: StatusCode::NOT_FOUND, .. }) => return Ok(None),
        Err(failure) => return Err(refusal(&failure)),
    };
    // Harbor answers each unknown path with the page of its portal.
    let is_page =
        response.headers().get(header::CONTENT_TYPE).is_some_and(|header| header.as_bytes().starts_with(b"text/html"));
    let body = collected(response, MAX_CHANGES).await.map_err(|error| refusal(&error.into()))?;
    if is_page {
        return Ok(None);
    }
    let malformed =
        |_| Refusal::new(Code::Malformed, "the partner's gateway did not return a valid list of library changes");
    serde_json::from_slice(&body).map(Some).map_err(malformed)
}

/// Copies pieces over one connection until none is missing.
async fn copy_pieces(gateway: &Gateway, path: &str, copy: &Arc<Copy>) -> Result<(), Refusal> {
    let mut client = gateway.client()?;
    while let Some(piece) = copy.missing(1).pop() {
        receive_piece(&mut client, path, copy, piece).await.inspect_err(|_| copy.release(piece))?;
    }
    Ok(())
}

async fn receive_piece(
    client: &mut GatewayClient<'_>,
    path: &str,
    copy: &Arc<Copy>,
    Piece { offset, length }: Piece,
) -> Result<(), Refusal> {
    let end = offset + length;
    let range = format!("bytes={offset}-{}", end - 1);
    let response = client.get(path, (header::RANGE, &range)).await.map_err(|failure| refusal(&failure))?;
    // A server may also send everything.
    if response.status() != StatusCode::PARTIAL_CONTENT && length != copy.blob().size {
        return Err(Refusal::new(
            Code::Malformed,
            "the partner's registry doesn't support range requests, so it can't send parts of a file",
        ));
    }
    let mut body = response.into_body();
    let mut at = offset;
    while at < end {
        let mut block = Vec::with_capacity(BLOCK);
        while block.len() < BLOCK && at + (block.len() as u64) < end {
            let broken = |why: String| Refusal::new(Code::Unavailable, format!("the partner's gateway {why}"));
            match timeout(SILENCE_TIMEOUT, body.frame()).await {
                Ok(Some(Ok(frame))) => block.extend_from_slice(frame.data_ref().map_or(&[], |bytes| bytes)),
                Ok(Some(Err(error))) => return Err(broken(format!("dropped the connection: {error}"))),
                Ok(None) => return Err(broken("sent only a part of a file".to_owned())),
                Err(_) => return Err(Code::Timeout.into()),
            }
        }
        let target = Arc::clone(copy);
        let length = block.len() as u64;
        on_disk(move || target.write(at, &block)).await?;
        at += length;
    }
    Ok(())
}

/// Returns the refusal for a failed call of a partner's gateway.
pub(super) fn refusal(failure: &Failure) -> Refusal {
    let code = match failure {
        Failure::Refused { status: StatusCode::NOT_FOUND, .. } => Code::NotFound,
        Failure::Refused { .. } => Code::Unavailable,
        Failure::Lost(error) => {
            // It ends with a command, for which a refusal has no space after the path.
            let other = error.downcast_ref::<OtherCertificate>().map(ToString::to_string);
            return Refusal::new(Code::Unavailable, other.unwrap_or_else(|| failure.to_string()));
        }
    };
    Refusal::new(code, failure.to_string())
}
