//! The libraries of this domain's supernodes: other nodes use their revisions as if they were their own.

use std::time::Duration;

use blob_store::manifest::Manifest;
use daemon_host::compressed::Compressed;
use daemon_schema::Federation;
use daemon_views::report::Report;
use federation::LibraryReader;
use kernel::{Digest, FederationId, NodeId, Time};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, LibraryAnswer, LibraryRequest, Reference, RevisionName, Target},
    membership::Role,
};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use transport::Tunnel;

use super::{
    Library,
    client::{ANSWER_TIMEOUT, ask_within, broken},
    copy::{Node, parse, receive_manifest},
    pin::revision,
    send,
};

/// How long a supernode may take to prove that it has a blob.
const LONGEST_PROOF: Duration = Duration::from_secs(3600);
/// The most bytes of the federations of a domain, or of a report.
const MAX_JSON: u64 = 64 << 20;

impl Library {
    /// Returns the manifest's digest of a revision in this node's library; if that has no such item, in one of a supernode.
    ///
    /// # Errors
    /// `NotFound` with the known revisions, or `Closed` for a withdrawn one.
    pub(super) async fn locate(&self, reference: &Reference) -> Result<Digest, Refusal> {
        let wanted = reference.clone();
        let find = move |managers: &agent::Managers, _: Time| {
            let is_known = managers.library.item(&wanted.item).is_some();
            (is_known, revision(managers, &wanted))
        };
        let (is_known, found) = self.0.agent.read(find).await.map_err(|_| Refusal::from(Code::Unavailable))?;
        if found.is_ok() || is_known {
            return found;
        }
        match self.ask_supernodes(&LibraryRequest::Find(reference.clone())).await {
            Ok((_, LibraryAnswer::Found(digest))) => Ok(digest),
            Err(refusal) if matches!(refusal.code(), Code::NotFound | Code::Closed) => Err(refusal),
            _ => found,
        }
    }

    /// Returns the manifest of a revision, also of a withdrawn one.
    ///
    /// # Errors
    /// If neither this node nor a supernode has the revision, or its manifest can't be copied.
    pub async fn contents(&self, item: &ItemName, revision: RevisionName) -> Result<Manifest, Refusal> {
        let of = item.clone();
        let name = revision.clone();
        let own = move |managers: &agent::Managers, _: Time| managers.library.revision(&of, &name)?.manifest();
        let digest = match self.0.agent.read(own).await.map_err(|_| Refusal::from(Code::Unavailable))? {
            Some(digest) => digest,
            None => self.locate(&Reference { item: item.clone(), target: Target::Revision(revision) }).await?,
        };
        self.manifest_of(item, digest).await
    }

    /// Copies the missing files of a revision for a limited time. Returns its size, and how many bytes of it are here.
    ///
    /// # Errors
    /// The first failure.
    pub async fn fetch(&self, item: &ItemName, revision: RevisionName, time: Duration) -> Result<(u64, u64), Refusal> {
        let manifest = self.contents(item, revision).await?;
        let blobs: Vec<_> = manifest.blobs().into_iter().map(|(digest, size)| Blob { digest, size }).collect();
        let copying = async {
            for blob in &blobs {
                self.bring(item, *blob).await?;
            }
            Ok::<_, Refusal>(())
        };
        // The next call continues.
        tokio::time::timeout(time, copying).await.unwrap_or(Ok(()))?;
        Ok((blobs.iter().map(|blob| blob.size).sum(), self.stored_bytes(&blobs)))
    }

    /// Makes sure that a blob of the domain's library is on this machine.
    ///
    /// # Errors
    /// If nobody has it, or the copy fails.
    pub(super) async fn bring(&self, item: &ItemName, blob: Blob) -> Result<(), Refusal> {
        if self.0.store.touch(blob.digest, self.0.clock.read()).is_some() {
            return Ok(());
        }
        let of = item.clone();
        let digest = blob.digest;
        let publisher = self.0.agent.read(move |managers, _| managers.library.publisher(&of, &digest)).await;
        if let Some(partner) = publisher.map_err(|_| Refusal::from(Code::Unavailable))? {
            return self.copy_from_partner(partner, item, blob).await;
        }
        self.copy_from(&self.supernodes().await?, item, blob).await
    }

    /// Starts [`Self::bring`], unless it is running.
    pub(super) fn bring_later(&self, item: ItemName, blob: Blob) {
        if !self.0.coming.lock().insert(blob.digest) {
            return;
        }
        let library = self.clone();
        tokio::spawn(async move {
            if let Err(refusal) = library.bring(&item, blob).await {
                tracing::warn!(%item, digest = %blob.digest, %refusal, "cannot copy a library file");
            }
            library.0.coming.lock().remove(&blob.digest);
        });
    }

    /// Returns a manifest of the domain's library, and stores it on this machine.
    ///
    /// # Errors
    /// If nobody has it, or it is invalid.
    pub(super) async fn manifest_of(&self, item: &ItemName, digest: Digest) -> Result<Manifest, Refusal> {
        if let Some(bytes) = self.manifest(digest).await {
            return parse(&bytes);
        }
        let of = item.clone();
        let size = self.0.agent.read(move |managers, _| managers.library.own_blob(&of, &digest)).await;
        if let Some(size) = size.map_err(|_| Refusal::from(Code::Unavailable))? {
            self.bring(item, Blob { digest, size }).await?;
            return parse(&self.manifest(digest).await.ok_or_else(nowhere)?);
        }
        let mut result = Err(nowhere());
        for node in self.supernodes().await? {
            result = receive_manifest(self, &Node(self, node), item, digest).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Answers a request with the answer of a supernode, and the bytes that follow it. Returns their number.
    pub(super) async fn forward(
        &self,
        request: &LibraryRequest,
        to: &mut (impl AsyncWrite + Unpin),
    ) -> std::io::Result<u64> {
        let (mut stream, answer) = match self.ask_supernodes(request).await {
            Ok(answer) => answer,
            Err(refusal) => return send(to, &LibraryAnswer::from(refusal)).await.map(|()| 0),
        };
        send(to, &answer).await?;
        let length = if let LibraryAnswer::Blob(length) = answer { length } else { 0 };
        tokio::io::copy_buf(&mut tokio::io::BufReader::with_capacity(super::BLOCK, (&mut stream).take(length)), to)
            .await?;
        to.flush().await.map(|()| length)
    }

    /// Returns the federations of this domain as its supernodes know them; with an id, only that one with its decisions.
    ///
    /// # Errors
    /// If no supernode answers.
    pub async fn federations(&self, which: Option<FederationId>) -> Result<Vec<Federation>, Refusal> {
        self.json_of_supernode(&LibraryRequest::Federations(which)).await
    }

    /// Returns what a supernode of this domain knows about its partners, loans and pools.
    ///
    /// # Errors
    /// If no supernode answers.
    pub async fn report(&self) -> Result<Report, Refusal> {
        self.json_of_supernode(&LibraryRequest::Status).await
    }

    async fn json_of_supernode<T: DeserializeOwned>(&self, request: &LibraryRequest) -> Result<T, Refusal> {
        let (mut stream, answer) = self.ask_supernodes(request).await?;
        let LibraryAnswer::Blob(length @ 0..=MAX_JSON) = answer else { return Err(Code::Malformed.into()) };
        let mut json = Vec::new();
        let mut body = (&mut stream).take(length);
        let reading = body.read_to_end(&mut json);
        let read = tokio::time::timeout(ANSWER_TIMEOUT, reading).await.map_err(|_| Refusal::from(Code::Timeout))?;
        read.map_err(|error| broken(&error))?;
        serde_json::from_slice(&json).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))
    }

    /// Sends a request to the supernodes, one after the other, until one accepts it. Returns its stream and its answer.
    async fn ask_supernodes(&self, request: &LibraryRequest) -> Result<(Compressed<Tunnel>, LibraryAnswer), Refusal> {
        let mut result = Err(nowhere());
        for node in self.supernodes().await? {
            let asking = async {
                let mut stream = self.open(node).await?;
                let limit = match request {
                    // The reader knows the size, and gives up earlier.
                    LibraryRequest::Proof { .. } => LONGEST_PROOF,
                    _ => ANSWER_TIMEOUT,
                };
                let answer = ask_within(limit, &mut stream, request).await?;
                Ok((stream, answer))
            };
            result = asking.await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Returns the other supernodes of this domain that are connected.
    async fn supernodes(&self) -> Result<Vec<NodeId>, Refusal> {
        let query = |managers: &agent::Managers, _: Time| {
            let members = managers.federation.members().filter(|member| member.connected && !member.revoked);
            members.filter(|member| member.role == Role::Supernode).map(|member| member.node).collect()
        };
        self.0.agent.read(query).await.map_err(|_| Code::Unavailable.into())
    }
}

/// Returns the answer to FIND, which only nodes of the same domain may send.
pub(super) fn find(managers: &agent::Managers, reader: LibraryReader, reference: &Reference) -> LibraryAnswer {
    match reader {
        LibraryReader::Member => revision(managers, reference).map_or_else(LibraryAnswer::from, LibraryAnswer::Found),
        LibraryReader::Partner(_) => Code::NotFound.into(),
    }
}

fn nowhere() -> Refusal {
    Refusal::new(Code::Unavailable, "neither this node nor a connected supernode of its domain has the file")
}
