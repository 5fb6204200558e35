//! The input of a library from others: messages of partners, and manifests that clients push.

use std::path::{Component, Path};

use blob_store::manifest::{MAX_FILES, Manifest};
use rear_proto::{
    library::{Change, LibraryAnswer, LibraryRequest, MAX_BLOBS, Release},
    wire::codec,
};

/// Requests and answers between libraries, and the releases in them.
pub(crate) fn messages(bytes: &[u8]) {
    if let Ok(request) = codec::decode::<LibraryRequest>(bytes) {
        assert_eq!(codec::decode(&codec::encode(&request)).as_ref(), Ok(&request));
    }
    let Ok(answer) = codec::decode::<LibraryAnswer>(bytes) else { return };
    assert_eq!(codec::decode(&codec::encode(&answer)).as_ref(), Ok(&answer));
    let LibraryAnswer::Changes { changes, .. } = answer else { return };
    for change in changes {
        if let Change::Released { release, .. } = change
            && let Ok((release, member)) = Release::verify(&release)
        {
            assert_eq!(member.node, release.by);
            assert!((1..=MAX_BLOBS).contains(&release.blobs.len()));
            assert!(release.item.to_string().parse() == Ok(release.item.clone()));
        }
    }
}

/// Manifests of images, models, components and files.
pub(crate) fn manifests(bytes: &[u8]) {
    let manifest = match Manifest::parse(bytes) {
        Ok(manifest) => manifest,
        Err(error) => return assert!(!error.to_string().is_empty()),
    };
    let files = manifest.files();
    let blobs = manifest.blobs();
    assert!(files.len() <= MAX_FILES);
    for (name, digest) in files {
        let path = Path::new(name.as_str());
        assert!(path.components().all(|part| matches!(part, Component::Normal(_))), "{name} leaves its folder");
        assert!(blobs.contains_key(&digest), "{name} is no blob of its manifest");
    }
}
