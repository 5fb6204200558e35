//! Manifests as clients write them, and bad ones.

use std::collections::BTreeMap;

use kernel::Digest;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::Blob;

fn blob(text: &str) -> Blob {
    Blob { digest: Digest::of(text.as_bytes()), size: text.len() as u64 }
}

fn descriptor(media_type: &str, text: &str, annotations: Value) -> Value {
    let Blob { digest, size } = blob(text);
    json!({ "mediaType": media_type, "digest": digest_text(digest), "size": size, "annotations": annotations })
}

fn manifest(config: &str, layers: &[Value]) -> Value {
    let config = descriptor(config, "{}", Value::Null);
    json!({ "schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers, "unknown": [1] })
}

fn parse(manifest: &Value) -> Result<Manifest, ManifestError> {
    Manifest::parse(manifest.to_string().as_bytes())
}

/// Returns the error for a manifest of files with these names.
fn refusal(names: &[&str]) -> String {
    let layers: Vec<_> = names.iter().map(|name| descriptor("a/b", name, json!({ TITLE: name }))).collect();
    parse(&manifest("x/y", &layers)).unwrap_err().to_string()
}

#[test]
fn an_image_has_layers_without_names() {
    let layer = descriptor("application/vnd.oci.image.layer.v1.tar+gzip", "layer", json!({ TITLE: "/ignored" }));
    let manifest = parse(&manifest(IMAGE_CONFIGS[0], &[layer])).unwrap();
    assert_eq!((manifest.kind, manifest.files().len()), (Kind::Image, 0));
    let blobs = BTreeMap::from([(blob("{}").digest, 2), (blob("layer").digest, 5)]);
    assert_eq!(manifest.blobs(), blobs);
}

#[test]
fn a_model_names_its_files_and_marks_archives() {
    let raw = descriptor("application/vnd.cncf.model.weight.v1.raw", "weights", json!({ MODEL_PATH: "w/1.gguf" }));
    let tar = descriptor("application/vnd.cncf.model.doc.v1.tar", "docs", json!({ MODEL_PATH: "docs" }));
    let manifest = parse(&manifest(MODEL[1], &[raw, tar])).unwrap();
    assert_eq!(manifest.kind, Kind::Model);
    assert_eq!(manifest.files(), BTreeMap::from([("w/1.gguf".parse().unwrap(), blob("weights").digest)]));
    assert!(manifest.layers[1].is_archive);
}

#[test]
fn files_of_oras_keep_their_names_whatever_media_type_they_have() {
    let default = "application/vnd.oci.image.layer.v1.tar";
    let file = descriptor(default, "schema", json!({ TITLE: "schema.json" }));
    let folder = descriptor(default, "packed", json!({ TITLE: "docs", UNPACK: "true" }));
    let manifest = parse(&manifest("application/vnd.unknown.config.v1+json", &[file, folder])).unwrap();
    assert_eq!(manifest.kind, Kind::Artifact);
    assert_eq!(manifest.files(), BTreeMap::from([("schema.json".parse().unwrap(), blob("schema").digest)]));
}

#[test]
fn an_index_lists_manifests() {
    let child = descriptor(MANIFEST, "child", Value::Null);
    let index = parse(&json!({ "schemaVersion": 2, "manifests": [child] })).unwrap();
    assert_eq!((index.kind, index.manifests[0].digest), (Kind::Index, blob("child").digest));
}

#[test]
fn empty_lists_may_be_null() {
    let mut signature = manifest(IMAGE_CONFIGS[0], &[]);
    signature["subject"] = descriptor(MANIFEST, "image", Value::Null);
    signature["layers"] = Value::Null;
    let signature = parse(&signature).unwrap();
    assert_eq!((signature.layers, signature.subject), (Vec::new(), Some(blob("image").digest)));
    let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": null });
    assert_eq!(parse(&index).unwrap().kind, Kind::Index);
}

#[test]
fn names_must_stay_in_their_folder() {
    assert_eq!(refusal(&["/etc/passwd"]), "invalid file name '/etc/passwd': it must be relative");
    assert_eq!(refusal(&["a/../b"]), "invalid file name 'a/../b': it must not contain '.' or '..' as a path segment");
    for name in ["", "a//b", "a/", "..", "./..", ".", ".//a", "a\0b", "a\nb", &"x".repeat(256), &"x/".repeat(600)] {
        assert!(refusal(&[name]).starts_with("invalid file name"), "{name:?}");
    }
    assert_eq!("./weights.gguf".parse::<FileName>().unwrap().as_str(), "weights.gguf");
}

#[test]
fn two_files_cannot_have_the_same_place() {
    assert_eq!(refusal(&["a", "b", "./a"]), "the manifest has two files at 'a'");
    assert_eq!(refusal(&["a/b/c", "a-b", "a"]), "the manifest has two files at 'a/b/c'");
    let names: Vec<_> = (0..257).map(|number| number.to_string()).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    assert_eq!(refusal(&names), "the manifest names 257 files, over the limit of 256");
}

#[test]
fn bad_manifests_are_refused_with_the_reason() {
    let good = manifest("x/y", &[]);
    let with = |field: &str, value: Value| {
        let mut manifest = good.clone();
        manifest[field] = value;
        parse(&manifest).unwrap_err().to_string()
    };
    assert_eq!(with("schemaVersion", json!(1)), "unsupported manifest: version 1");
    assert_eq!(with("mediaType", json!("text/plain")), "unsupported manifest: media type 'text/plain'");
    assert!(with("manifests", json!([])).contains("must not list other manifests"));
    assert!(with("mediaType", json!(INDEX)).contains("an index must not have a configuration"));
    assert!(with("config", json!({ "mediaType": "a", "size": 1, "digest": "md5:00" })).contains("sha256"));
    assert!(with("config", json!({ "mediaType": "a", "size": -1, "digest": "x" })).contains("invalid manifest"));
    let mut other_size = descriptor("a/b", "{}", Value::Null);
    other_size["size"] = json!(3);
    assert!(with("layers", json!([other_size])).contains("gives two different sizes"));
    let large = vec![b' '; MAX_BYTES + 1];
    assert!(matches!(Manifest::parse(&large), Err(ManifestError::TooLarge(_))));
}

#[test]
fn a_built_manifest_of_files_has_the_same_bytes_each_time() {
    let files = BTreeMap::from([("b".parse().unwrap(), blob("beta")), ("a/a".parse().unwrap(), blob("alpha"))]);
    let annotations = BTreeMap::from([("org.opencontainers.image.licenses".to_owned(), "CC-BY-4.0".to_owned())]);
    let built = for_files(&files, &annotations).unwrap();
    let digest = "a74fe0a218ff5c80";
    assert_eq!(&Digest::of(&built.manifest).to_string()[..16], digest, "{}", String::from_utf8_lossy(&built.manifest));
    let parsed = Manifest::parse(&built.manifest).unwrap();
    assert_eq!((parsed.kind, &parsed.annotations), (Kind::Artifact, &annotations));
    assert_eq!(parsed.files(), files.into_iter().map(|(name, blob)| (name, blob.digest)).collect());
    assert_eq!(parsed.config.unwrap().digest, Digest::of(&built.config));
    assert!(matches!(for_files(&BTreeMap::new(), &annotations), Err(ManifestError::NoFiles)));
}

#[test]
fn a_built_component_has_the_layout_of_other_tools() {
    let exports = vec!["wasi:http/incoming-handler@0.2.0".to_owned()];
    let interfaces = Interfaces { imports: Vec::new(), exports };
    let built = for_component(blob("wasm"), &interfaces, &BTreeMap::new()).unwrap();
    let parsed = Manifest::parse(&built.manifest).unwrap();
    assert_eq!((parsed.kind, parsed.layers[0].media_type.as_str()), (Kind::Component, "application/wasm"));
    let config: Value = serde_json::from_slice(&built.config).unwrap();
    assert_eq!(config["layerDigests"][0], digest_text(blob("wasm").digest));
    assert_eq!(config["component"]["exports"][0], "wasi:http/incoming-handler@0.2.0");
}

proptest! {
    #[test]
    fn any_damage_to_a_manifest_gives_a_manifest_or_an_error(at in 0..600_usize, with in "[0-9\\[\\]{}\",:a-z-]{0,3}") {
        let layer = descriptor("a/b", "layer", json!({ TITLE: "a" }));
        let mut text = manifest("x/y", &[layer]).to_string();
        let at = at.min(text.len());
        text.replace_range(at..(at + 2).min(text.len()), &with);
        let _ = Manifest::parse(text.as_bytes());
        let _ = Manifest::parse(&text.as_bytes()[..at]);
    }

    #[test]
    fn any_name_is_refused_or_stays_in_its_folder(text in "[./a\\\\ ]{0,8}|\\PC{0,12}") {
        if let Ok(name) = text.parse::<FileName>() {
            let parts = std::path::Path::new(name.as_str()).components();
            prop_assert!(parts.into_iter().all(|part| matches!(part, std::path::Component::Normal(_))));
            prop_assert_eq!(name.as_str().parse::<FileName>(), Ok(name.clone()));
        }
    }
}
