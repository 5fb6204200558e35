//! Answers the requests of partners, and of the providers of this node's workloads.

use std::{
    io::{self, SeekFrom},
    ops::Range,
    time::Duration,
};

use agent::Managers;
use blob_store::manifest::MAX_BYTES;
use daemon_host::compressed::{Compressed, Effort};
use daemon_schema::Federation;
use daemon_views::{federations::table_or_one, report::Report};
use federation::LibraryReader;
use kernel::{ContractId, Digest, FlavourId, IntentId, NodeId, RequestId, Time};
use library::Folder;
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, JOB_INPUT, LibraryAnswer, LibraryRequest, MAX_PIECE, TreePart},
    local::Placement,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncSeekExt as _, AsyncWrite, AsyncWriteExt as _, BufReader},
    time::timeout,
};
use tokio_util::io::InspectReader;
use vfabric::Deployment;

use super::{
    BLOCK, Library,
    client::{ask_within, proof_timeout},
    copy::{Source, parse},
    domain, receive, send, tags,
    transfers::TransferId,
};

/// The most bytes of a request.
const MAX_REQUEST: u32 = 4 << 10;
/// How long a stream may be idle, or a client may stop reading.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a reader waits for a manifest that this library has to copy first.
const MANIFEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A node that reads this library.
#[derive(Debug, Clone)]
pub enum Reader {
    /// A node that the transport has authenticated: a supernode of a partner, or a member of this domain.
    Node(NodeId),
    /// The provider of one of this node's workloads.
    Provider { contract: ContractId, workload: String },
}

impl Library {
    /// Serves one stream until it ends.
    pub async fn serve(&self, reader: Reader, stream: impl AsyncRead + AsyncWrite + Unpin) {
        let mut stream = Compressed::new(stream, Effort::QUICK);
        loop {
            let result = match timeout(IDLE_TIMEOUT, receive(&mut stream, MAX_REQUEST)).await {
                Ok(Ok(Some(request))) => self.answer(&reader, request, &mut stream).await,
                Ok(Ok(None)) | Err(_) => return,
                Ok(Err(error)) => Err(error),
            };
            if let Err(error) = result {
                return tracing::debug!(?reader, %error, "a client's connection to the library failed");
            }
        }
    }

    async fn answer(
        &self,
        reader: &Reader,
        request: LibraryRequest,
        stream: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<()> {
        let asked = (reader.clone(), request.clone());
        let decide = move |managers: &Managers, now: Time| decide(managers, now, &asked.0, &asked.1);
        let decision = self.0.agent.read(decide).await.unwrap_or_else(|_| Decision::Answer(Code::Unavailable.into()));
        let (item, blob, is_own, transfer) = match decision {
            Decision::Answer(answer) => return send(stream, &answer).await,
            Decision::Federations(federations) => return send_json(stream, serde_json::to_vec(&federations)?).await,
            Decision::Report(mut report) => {
                daemon_views::versions::add_to_partners(
                    &mut report.partners,
                    &crate::other_versions(&self.0.transport),
                );
                return send_json(stream, serde_json::to_vec(&report)?).await;
            }
            Decision::Grant { on, workload } => {
                let grant = self.grant(on, workload).await;
                return send(stream, &grant.map_or_else(LibraryAnswer::from, LibraryAnswer::Grant)).await;
            }
            Decision::Terms { folder, offer, replica, missing } => {
                self.0.transfers.begin((offer, folder.manifest), replica, missing, self.0.clock.read());
                // A job's input may hold secrets that its user expects to leave with the job.
                if folder.item.as_ref() == JOB_INPUT {
                    return send(stream, &LibraryAnswer::from(Code::NotFound)).await;
                }
                let terms = self.note_sent(folder, offer).await;
                return send(stream, &terms.map_or_else(|| Code::NotFound.into(), LibraryAnswer::Terms)).await;
            }
            Decision::Tree { transfer, part, ranges } => return self.send_tree(transfer, part, ranges, stream).await,
            Decision::Blob { item, blob } => (item, blob, true, None),
            Decision::Needed { item, digest, manifests, is_own, offer } => {
                let Some((manifest, size)) = self.needed_blob(&item, digest, manifests).await else {
                    return send(stream, &LibraryAnswer::from(Code::NotFound)).await;
                };
                // A provider fetches the manifest before it says what else it lacks.
                let transfer = offer.filter(|_| digest != manifest).map(|offer| (offer, manifest));
                (item, Blob { digest, size }, is_own, transfer)
            }
        };
        self.send_blob(request, item, blob, is_own, transfer, stream).await
    }

    /// Answers a request for a blob that the reader may have. Unless `is_own`, the request for a missing one is forwarded.
    async fn send_blob(
        &self,
        request: LibraryRequest,
        item: ItemName,
        blob: Blob,
        is_own: bool,
        transfer: Option<TransferId>,
        stream: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<()> {
        let Blob { digest, size } = blob;
        self.check_blob(digest).await;
        let mut file = self.0.store.open_blob(digest);
        if file.is_err() {
            if !is_own {
                let forwarded = self.forward(&request, stream).await?;
                self.count_sent(transfer, forwarded);
                return Ok(());
            }
            // Readers need a manifest before anything else, and it arrives soon.
            if size > MAX_BYTES as u64 || timeout(MANIFEST_TIMEOUT, self.bring(&item, blob)).await.is_err() {
                self.bring_later(item, blob);
                return send(stream, &LibraryAnswer::from(missing())).await;
            }
            file = self.0.store.open_blob(digest);
        }
        let Ok(file) = file else { return send(stream, &LibraryAnswer::from(missing())).await };
        if !self.is_honest(&item, blob).await {
            return send(stream, &LibraryAnswer::from(Code::NotFound)).await;
        }
        let (from, length) = match request {
            LibraryRequest::Blob { from, length, .. } => (from, size.saturating_sub(from).min(length).min(MAX_PIECE)),
            LibraryRequest::Proof { nonce, .. } => {
                let proof = self.prove(digest, nonce).await.map_or_else(LibraryAnswer::from, LibraryAnswer::Proof);
                return send(stream, &proof).await;
            }
            LibraryRequest::Changes { .. }
            | LibraryRequest::Find(_)
            | LibraryRequest::Federations(_)
            | LibraryRequest::Status
            | LibraryRequest::Terms { .. }
            | LibraryRequest::RegistryAccess
            | LibraryRequest::Tree { .. }
            | LibraryRequest::ImageTag(_) => return Ok(()),
        };
        send(stream, &LibraryAnswer::Blob(length)).await?;
        let mut file = tokio::fs::File::from_std(file);
        file.seek(SeekFrom::Start(from)).await?;
        let copying = async {
            let counted = InspectReader::new(file.take(length), |bytes| self.count_sent(transfer, bytes.len() as u64));
            tokio::io::copy_buf(&mut BufReader::with_capacity(BLOCK, counted), stream).await?;
            stream.flush().await
        };
        // A piece has a limited size, so a client that reads at all is faster.
        timeout(IDLE_TIMEOUT * 10, copying).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    async fn send_tree(
        &self,
        transfer: TransferId,
        part: TreePart,
        ranges: Vec<Range<u64>>,
        stream: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<()> {
        let (_, manifest) = transfer;
        let bytes = match self.read_tree(manifest, part, ranges).await {
            Ok(bytes) => bytes,
            Err(refusal) => return send(stream, &LibraryAnswer::from(refusal)).await,
        };
        let writing = async {
            send(stream, &LibraryAnswer::Blob(bytes.len() as u64)).await?;
            for block in bytes.chunks(BLOCK) {
                stream.write_all(block).await?;
                self.count_sent((part == TreePart::Content).then_some(transfer), block.len() as u64);
            }
            stream.flush().await
        };
        timeout(IDLE_TIMEOUT * 10, writing).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    fn count_sent(&self, transfer: Option<TransferId>, bytes: u64) {
        if let Some(transfer) = transfer {
            self.0.transfers.count(transfer, bytes, self.0.clock.read());
        }
    }

    /// Returns the one of these manifests that needs a blob, and the blob's size.
    async fn needed_blob(&self, item: &ItemName, digest: Digest, manifests: Vec<Digest>) -> Option<(Digest, u64)> {
        for wanted in manifests {
            let manifest = self.manifest_of(item, wanted).await.ok()?;
            if wanted == digest {
                return Some((wanted, self.0.store.size(digest)?));
            }
            // The packs of a tree may have files of earlier versions.
            if manifest.tree.is_some() {
                continue;
            }
            if let Some(size) = manifest.blobs().get(&digest) {
                return Some((wanted, *size));
            }
            for part in manifest.manifests {
                if part.digest == digest {
                    // Its blobs are asked for next.
                    self.manifest_of(item, digest).await.ok()?;
                    return Some((wanted, part.size));
                }
                let known = self.manifest(part.digest).await.and_then(|bytes| parse(&bytes).ok());
                if let Some(size) = known.and_then(|known| known.blobs().get(&digest).copied()) {
                    return Some((wanted, size));
                }
            }
        }
        None
    }

    /// Returns whether a reader may have the content of a blob. A partner that only knows the digest of a file could name it in a
    /// revision of its own, and get the file by a workload with that revision.
    async fn is_honest(&self, item: &ItemName, blob: Blob) -> bool {
        let of = item.clone();
        let digest = blob.digest;
        let Ok(claimant) = self.0.agent.read(move |managers, _| managers.library.claimant(&of, &digest)).await else {
            return false;
        };
        let Some(partner) = claimant else { return true };
        let proven = || self.0.proven.lock();
        if proven().contains(&(partner, digest)) {
            return true;
        }
        let is_proven = self.partner_has(partner, item, blob).await.unwrap_or_else(|refusal| {
            tracing::warn!(
                %item,
                %digest,
                %refusal,
                "a library item from a partner lists a file, but this node cannot verify that the partner has that \
                 file"
            );
            false
        });
        if is_proven {
            proven().insert((partner, digest));
        }
        is_proven
    }

    /// Returns whether another node has a blob that is here.
    ///
    /// # Errors
    /// If it doesn't say so, or the blob is missing here.
    pub(super) async fn has_blob(&self, source: &dyn Source, item: &ItemName, blob: Blob) -> Result<bool, Refusal> {
        let digest = blob.digest;
        let nonce = rand::random();
        let (own, other) = tokio::join!(self.prove(digest, nonce), async {
            let mut stream = source.open().await?;
            let request = LibraryRequest::Proof { item: item.clone(), digest, nonce };
            ask_within(proof_timeout(blob.size), &mut stream, &request).await
        });
        Ok(other? == LibraryAnswer::Proof(own?))
    }

    /// Returns the hash that proves that a blob is here.
    ///
    /// # Errors
    /// If it isn't.
    async fn prove(&self, digest: Digest, nonce: [u8; 32]) -> Result<Digest, Refusal> {
        self.check_blob(digest).await;
        let file = self.0.store.open_blob(digest).map_err(|_| missing())?;
        let hashed = self.0.prover.prove(&nonce, file).await;
        hashed.map_err(|error| Refusal::new(Code::Storage, format!("cannot read a library file: {error}")))
    }
}

async fn send_json(stream: &mut (impl AsyncWrite + Unpin), json: Vec<u8>) -> io::Result<()> {
    let writing = async {
        send(stream, &LibraryAnswer::Blob(json.len() as u64)).await?;
        stream.write_all(&json).await?;
        stream.flush().await
    };
    timeout(IDLE_TIMEOUT, writing).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// The refusal for a blob that a reader may have, but that is not here yet.
fn missing() -> Refusal {
    Refusal::new(Code::Unavailable, "the library is still copying this file: try again soon")
}

/// The result of checking a reader's rights.
enum Decision {
    Answer(LibraryAnswer),
    /// The reader is a node of the domain, and may read its federations.
    Federations(Vec<Federation>),
    /// The reader is a node of the domain, and may know its partners, loans and pools.
    Report(Report),
    /// The reader provides this place, and is about to pull an image for the workload.
    Grant {
        on: Placement,
        workload: String,
    },
    /// The reader is about to fetch this many bytes of a folder or an input that a replica mounts.
    Terms {
        folder: Folder,
        offer: FlavourId,
        replica: (IntentId, RequestId),
        missing: u64,
    },
    /// The reader's workload mounts this tree.
    Tree {
        transfer: TransferId,
        part: TreePart,
        ranges: Vec<Range<u64>>,
    },
    /// The reader may have this blob of an item.
    Blob {
        item: ItemName,
        blob: Blob,
    },
    /// The reader may have the blob if one of these manifests needs it.
    Needed {
        item: ItemName,
        digest: Digest,
        manifests: Vec<Digest>,
        /// Whether this node's library has the item. Otherwise, a supernode has it.
        is_own: bool,
        /// The offer that the reader has sold.
        offer: Option<FlavourId>,
    },
}

fn decide(managers: &Managers, now: Time, reader: &Reader, request: &LibraryRequest) -> Decision {
    let refused = || Decision::Answer(Code::NotFound.into());
    let blob = match request {
        LibraryRequest::Blob { item, digest, .. } | LibraryRequest::Proof { item, digest, .. } => Some((item, *digest)),
        LibraryRequest::Changes { .. }
        | LibraryRequest::Find(_)
        | LibraryRequest::Federations(_)
        | LibraryRequest::Status
        | LibraryRequest::Terms { .. }
        | LibraryRequest::RegistryAccess
        | LibraryRequest::Tree { .. }
        | LibraryRequest::ImageTag(_) => None,
    };
    let node = match (reader, blob) {
        (Reader::Node(node), _) => node,
        (Reader::Provider { contract, workload }, None) => {
            let decision = match *request {
                LibraryRequest::Terms { manifest, missing } => {
                    decide_terms(managers, *contract, workload, manifest, missing)
                }
                LibraryRequest::RegistryAccess => {
                    Some(Decision::Grant { on: Placement::Remote(*contract), workload: workload.clone() })
                }
                LibraryRequest::ImageTag(manifest) => decide_tag(managers, *contract, workload, manifest),
                LibraryRequest::Tree { ref item, manifest, part, ref ranges } => {
                    let folder = Folder { item: item.clone(), manifest };
                    let transfer = tree_transfer(managers, *contract, workload, &folder);
                    transfer.map(|transfer| Decision::Tree { transfer, part, ranges: ranges.clone() })
                }
                _ => None,
            };
            return decision.unwrap_or_else(refused);
        }
        (Reader::Provider { contract, workload }, Some((item, digest))) => {
            let deployment = managers.vfabric.borrower().deployment_at(Placement::Remote(*contract), workload);
            let references = deployment.into_iter().flat_map(Deployment::library_references);
            let offer = managers.contract.contract(contract).map(|contract| contract.flavour);
            let manifests = references
                .filter(|reference| reference.item == *item)
                .filter_map(|reference| reference.manifest())
                .collect();
            let is_own =
                managers.library.item(item).is_some() || item.as_ref() == JOB_INPUT || item.local_folder().is_some();
            return Decision::Needed { item: item.clone(), digest, manifests, is_own, offer };
        }
    };
    let reader = match managers.federation.library_reader(now, node) {
        Ok(reader) => reader,
        Err(refusal) => return Decision::Answer(refusal.into()),
    };
    match (request, reader, blob) {
        (LibraryRequest::Changes { after, pattern }, LibraryReader::Partner(partner), _) => {
            Decision::Answer(managers.library.changes(&partner, *after, pattern))
        }
        (LibraryRequest::Federations(which), LibraryReader::Member, _) => {
            Decision::Federations(table_or_one(managers, now, which.as_ref()))
        }
        (LibraryRequest::Status, LibraryReader::Member, _) => Decision::Report(Report::new(managers, now)),
        (LibraryRequest::Find(reference), reader, _) => Decision::Answer(domain::find(managers, reader, reference)),
        (_, reader, Some((item, digest))) => {
            let size = match reader {
                LibraryReader::Member => managers.library.own_blob(item, &digest),
                LibraryReader::Partner(partner) => managers.library.shared_blob(&partner, item, &digest),
            };
            size.map_or_else(refused, |size| Decision::Blob { item: item.clone(), blob: Blob { digest, size } })
        }
        (_, LibraryReader::Member, None) | (_, LibraryReader::Partner(_), None) => refused(),
    }
}

/// Returns `None` unless the provider's workload uses this manifest, and it has a tag.
fn decide_tag(managers: &Managers, contract: ContractId, workload: &str, manifest: Digest) -> Option<Decision> {
    let deployment = managers.vfabric.borrower().deployment_at(Placement::Remote(contract), workload)?;
    let references = deployment.library_references();
    let reference = references.iter().find(|reference| reference.manifest() == Some(manifest))?;
    Some(Decision::Answer(LibraryAnswer::Tag(tags::own(managers, reference)?.to_string())))
}

/// Returns `None` unless the provider's workload mounts this manifest.
fn decide_terms(
    managers: &Managers,
    contract: ContractId,
    workload: &str,
    manifest: Digest,
    missing: u64,
) -> Option<Decision> {
    let borrower = managers.vfabric.borrower();
    let references = borrower.deployment_at(Placement::Remote(contract), workload)?.library_references();
    let folder = references
        .into_iter()
        .filter_map(|reference| Folder::of(&reference))
        .find(|folder| folder.manifest == manifest)?;
    let offer = managers.contract.contract(&contract)?.flavour;
    let request = borrower.request_at(Placement::Remote(contract), workload)?;
    let replica = (managers.orchestrator.intent_of(request)?, request);
    Some(Decision::Terms { folder, offer, replica, missing })
}

/// Returns `None` unless the provider's workload mounts this local folder or input. The packs of a published manifest could be
/// anybody's blobs.
fn tree_transfer(managers: &Managers, contract: ContractId, workload: &str, folder: &Folder) -> Option<TransferId> {
    if !folder.is_local() {
        return None;
    }
    let deployment = managers.vfabric.borrower().deployment_at(Placement::Remote(contract), workload)?;
    deployment.library_references().iter().find(|reference| Folder::of(reference).as_ref() == Some(folder))?;
    Some((managers.contract.contract(&contract)?.flavour, folder.manifest))
}
