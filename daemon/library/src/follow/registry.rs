//! Follows the registries of platforms without Tombolo, by the OCI Distribution API: the latest tags of each item.
//!
//! Tags can move, and nobody has signed their contents. So the copies are drafts.

use std::collections::{BTreeMap, BTreeSet};

use blob_store::manifest::{MAX_BYTES, Manifest, digest_text};
use daemon_http::partners::client::{GatewayClient, collected};
use hyper::header;
use kernel::Digest;
use library::{Command, Subscription, SubscriptionId};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, MAX_BLOBS, RevisionName},
};
use serde_json::Value;

use super::{CopySource, http::refusal};
use crate::{Library, on_disk};

/// The formats of manifests. Without this header, registries convert them to the oldest one.
const FORMATS: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, \
     application/vnd.docker.distribution.manifest.v2+json, application/vnd.docker.distribution.manifest.list.v2+json";
/// The most names in one list, and the most bytes of one page of it.
const MAX_NAMES: usize = 16 << 10;
const MAX_PAGE: usize = 4 << 20;

impl Library {
    /// Finds the latest revisions of a partner's items.
    ///
    /// # Errors
    /// The first failure. Only a lost connection hides the other items.
    pub(super) async fn ask_registry(
        &self,
        client: &mut GatewayClient<'_>,
        source: &CopySource<'_>,
        id: SubscriptionId,
        name: &str,
        Subscription { pattern, keep, criteria, .. }: &Subscription,
    ) -> Result<(), Refusal> {
        let known = if pattern.contains('*') {
            list(client, "/v2/_catalog", "repositories").await.map_err(|refusal| match refusal.code() {
                Code::NotFound => Refusal::new(
                    Code::NotFound,
                    "cannot list the partner's items: the partner has no library, or its registry doesn't support \
                     listing. If it has a registry, subscribe to an item by its name",
                ),
                _ => refusal,
            })?
        } else {
            vec![pattern.clone()]
        };
        let mut items = BTreeMap::new();
        let mut result = Ok(());
        for item in known.iter().filter(|item| library::selects(pattern, item)) {
            match self.latest(client, item, *keep).await {
                Ok((item, revisions)) => {
                    let mut selected = BTreeMap::new();
                    for (revision, blobs) in revisions {
                        if self.is_selected(criteria, source, &item, None, &blobs).await? {
                            selected.insert(revision, blobs);
                        }
                    }
                    items.insert(item, selected);
                }
                Err(refusal) if matches!(refusal.code(), Code::NotFound | Code::Malformed) => {
                    result = result.and(Err(refusal));
                }
                Err(refusal) => return Err(refusal),
            }
        }
        self.change(Command::Find { subscription: id, name: name.to_owned(), items }).await?;
        result
    }

    /// Returns the latest revisions of an item, with their blobs.
    async fn latest(
        &self,
        client: &mut GatewayClient<'_>,
        item: &str,
        keep: u32,
    ) -> Result<(ItemName, BTreeMap<RevisionName, Vec<Blob>>), Refusal> {
        let item = item.parse::<ItemName>()?;
        let tags = list(client, &format!("/v2/{item}/tags/list"), "tags").await?;
        let mut revisions = BTreeMap::new();
        for revision in newest(&tags, keep) {
            let blobs = self.blobs_of(client, &item, &revision).await?;
            revisions.insert(revision, blobs);
        }
        Ok((item, revisions))
    }

    /// Returns the blobs of a revision; the first one is its manifest. All manifests are stored at once, because registries keep
    /// them apart from other blobs.
    async fn blobs_of(
        &self,
        client: &mut GatewayClient<'_>,
        item: &ItemName,
        revision: &RevisionName,
    ) -> Result<Vec<Blob>, Refusal> {
        let malformed = |text: &str| Refusal::new(Code::Malformed, format!("{item}:{revision} {text}"));
        let of = |manifest: &Manifest| manifest.blobs().into_iter().map(|(digest, size)| Blob { digest, size });
        let (first, manifest) = self.read_manifest(client, item, revision.as_ref()).await?;
        let mut blobs: Vec<_> = [first].into_iter().chain(of(&manifest)).collect();
        for child in &manifest.manifests {
            let (blob, manifest) = self.read_manifest(client, item, &digest_text(child.digest)).await?;
            if blob.digest != child.digest {
                return Err(malformed("has a manifest that doesn't match its digest"));
            }
            if !manifest.manifests.is_empty() {
                return Err(malformed("has nested image indexes, which the library doesn't support"));
            }
            blobs.push(blob);
            blobs.extend(of(&manifest));
            if blobs.len() > MAX_BLOBS {
                break;
            }
        }
        let mut seen = BTreeSet::new();
        blobs.retain(|blob| seen.insert(blob.digest));
        if blobs.len() > MAX_BLOBS {
            return Err(malformed(&format!("has over {MAX_BLOBS} blobs")));
        }
        Ok(blobs)
    }

    /// Reads a manifest by its tag or digest, and stores it.
    async fn read_manifest(
        &self,
        client: &mut GatewayClient<'_>,
        item: &ItemName,
        reference: &str,
    ) -> Result<(Blob, Manifest), Refusal> {
        let path = format!("/v2/{item}/manifests/{reference}");
        let response = client.get(&path, (header::ACCEPT, FORMATS)).await.map_err(|failure| refusal(&failure))?;
        let bytes = collected(response, MAX_BYTES).await.map_err(|error| refusal(&error.into()))?;
        let invalid = |error| Refusal::new(Code::Malformed, format!("{item}, {reference}: {error}"));
        let manifest = Manifest::parse(&bytes).map_err(invalid)?;
        let blob = Blob { digest: Digest::of(&bytes), size: bytes.len() as u64 };
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        if store.touch(blob.digest, now).is_none() {
            on_disk(move || store.add(&bytes[..], now)).await?;
        }
        Ok((blob, manifest))
    }
}

/// Returns the names in a list, which can have several pages.
async fn list(client: &mut GatewayClient<'_>, path: &str, field: &str) -> Result<Vec<String>, Refusal> {
    let malformed = |text: &str| Refusal::new(Code::Malformed, format!("the partner's registry has sent {text}"));
    let mut names = Vec::<String>::new();
    let mut address = path.to_owned();
    loop {
        let response = client.get(&address, (header::ACCEPT, "application/json")).await;
        let response = response.map_err(|failure| refusal(&failure))?;
        let links = response.headers().get_all(header::LINK).iter();
        let next = links.filter_map(|links| links.to_str().ok()).find_map(|links| next_page(path, links));
        let body = collected(response, MAX_PAGE).await.map_err(|error| refusal(&error.into()))?;
        let mut body: Value = serde_json::from_slice(&body).map_err(|_| malformed("an invalid list of names"))?;
        let field = body.get_mut(field).map(Value::take).unwrap_or_default();
        let page: Option<Vec<String>> =
            serde_json::from_value(field).map_err(|_| malformed("an invalid list of names"))?;
        let page = page.unwrap_or_default();
        let next = next.filter(|_| !page.is_empty());
        names.extend(page);
        if names.len() > MAX_NAMES {
            return Err(malformed(&format!("a list of over {MAX_NAMES} names")));
        }
        let Some(next) = next else { return Ok(names) };
        address = next;
    }
}

/// Returns the address of the next page in a header `Link`. Only its query counts: the partner's key goes to no other host or path.
fn next_page(path: &str, links: &str) -> Option<String> {
    let mut links = links.split('<').filter_map(|link| link.split_once('>'));
    let (address, _) = links.find(|(_, parameters)| parameters.replace(['"', ' '], "").contains("rel=next"))?;
    Some(format!("{path}?{}", address.split_once('?')?.1))
}

/// Returns the last tags by name, because registries don't tell their ages: `1.10` comes after `1.9`, and `latest` last.
fn newest(tags: &[String], keep: u32) -> Vec<RevisionName> {
    // Signatures have tags that begin with the digest of their image.
    let tags = tags.iter().filter(|tag| !tag.starts_with("sha256-"));
    let mut revisions: Vec<RevisionName> = tags.filter_map(|tag| tag.parse().ok()).collect();
    revisions.sort_by_cached_key(|revision| (revision.as_ref() == "latest", sortable(revision.as_ref())));
    revisions.split_off(revisions.len().saturating_sub(usize::try_from(keep.max(1)).unwrap_or(usize::MAX)))
}

/// Returns a name with the length before each number, so that the order of texts is that of the numbers.
fn sortable(name: &str) -> String {
    let is_other = |letter: char| !letter.is_ascii_digit();
    let parts = name.split_inclusive(is_other).map(|part| {
        let (digits, other) = part.split_at(part.find(is_other).unwrap_or(part.len()));
        let digits = digits.trim_start_matches('0');
        let length = char::from(u8::try_from(digits.len()).unwrap_or(u8::MAX));
        format!("{length}{digits}{other}")
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_revisions_are_those_with_the_highest_numbers() {
        let newest = |tags: &[&str], keep| {
            let tags: Vec<_> = tags.iter().map(|tag| (*tag).to_owned()).collect();
            newest(&tags, keep).iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(newest(&["1.10", "1.2", "1.9", "latest"], 3), ["1.9", "1.10", "latest"]);
        assert_eq!(newest(&["v10", "v9.1", "v09"], 3), ["v09", "v9.1", "v10"]);
        assert_eq!(newest(&["1", &format!("sha256-{}.sig", "0".repeat(64))], 2), ["1"]);
        assert!(newest(&[], 2).is_empty());
    }

    #[test]
    fn the_next_page_has_the_query_of_its_link() {
        let next = |links| next_page("/v2/a/tags/list", links);
        assert_eq!(
            next(r#"</v2/a/tags/list?n=2&token=x>; rel="next""#).as_deref(),
            Some("/v2/a/tags/list?n=2&token=x")
        );
        let both = r#"</v2/a/tags/list?page=1>; rel="prev", <https://other.example/x?page=3>; rel=next"#;
        assert_eq!(next(both).as_deref(), Some("/v2/a/tags/list?page=3"));
        assert_eq!(next(r#"</v2/a/tags/list?page=1>; rel="prev""#), None);
    }
}
