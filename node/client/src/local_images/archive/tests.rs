//! Archives in each format, read into memory.

use std::cell::RefCell;

use serde_json::{Value, json};

use super::*;

type Files = Vec<(String, Vec<u8>)>;

#[derive(Default)]
struct Memory {
    blobs: RefCell<BTreeMap<Digest, Vec<u8>>>,
    layers: BTreeMap<String, Descriptor>,
}

impl Store for Memory {
    fn layer(&self, digest: &str) -> Option<Descriptor> {
        self.layers.get(digest).cloned()
    }

    fn add(&self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> anyhow::Result<Blob> {
        let mut bytes = Vec::new();
        write(&mut bytes)?;
        let blob = Blob { digest: Digest::of(&bytes), size: bytes.len() as u64 };
        self.blobs.borrow_mut().insert(blob.digest, bytes);
        Ok(blob)
    }
}

impl Memory {
    fn import(&self, archive: &[u8]) -> anyhow::Result<Value> {
        let manifest = read(archive, self)?.manifest;
        Ok(serde_json::from_slice(&self.blobs.borrow()[&manifest])?)
    }
}

fn tar(files: &Files) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    for (path, bytes) in files {
        header.set_size(bytes.len() as u64);
        archive.append_data(&mut header, path, &bytes[..]).unwrap();
    }
    header.set_size(0);
    header.set_entry_type(tar::EntryType::Symlink);
    archive.append_link(&mut header, "b/layer.tar", "../a/layer.tar").unwrap();
    archive.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), LEVEL);
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn config(os: &str, architecture: &str) -> Vec<u8> {
    let layer = format!("sha256:{}", Digest::of(b"files"));
    json!({"os": os, "architecture": architecture, "rootfs": {"diff_ids": [layer, layer]}}).to_string().into()
}

fn docker(layer: &str, images: usize) -> Vec<u8> {
    let list = json!(vec![json!({"Config": "c.json", "Layers": ["a/layer.tar", "b/layer.tar"]}); images]).to_string();
    let files = [("a/layer.tar", layer.into()), ("c.json", config("linux", "amd64")), ("manifest.json", list.into())];
    tar(&files.map(|(path, bytes)| (path.to_owned(), bytes)).into())
}

fn layout(layer: &[u8], platforms: &[(&str, &str)]) -> Vec<u8> {
    let mut files = Files::new();
    let mut add = |bytes: Vec<u8>| {
        let blob = Blob { digest: Digest::of(&bytes), size: bytes.len() as u64 };
        files.push((format!("blobs/sha256/{}", blob.digest), bytes));
        Descriptor::new("", blob)
    };
    let layer = add(layer.into());
    let mut manifests = vec![Descriptor::new("", Blob { digest: Digest::of(b"not pulled"), size: 1 })];
    for (os, architecture) in platforms {
        let manifest = json!({"config": add(config(os, architecture)), "layers": [layer, layer]});
        manifests.push(add(manifest.to_string().into()));
    }
    let index = add(json!({"manifests": manifests}).to_string().into());
    files.push(("index.json".to_owned(), json!({"manifests": [index]}).to_string().into()));
    tar(&files)
}

#[test]
fn all_formats_give_the_same_manifest() {
    let store = Memory::default();
    let platforms = [("linux", "amd64"), ("unknown", "unknown")];
    let manifest = store.import(&docker("files", 1)).unwrap();
    assert_eq!(manifest["layers"][1]["digest"], format!("sha256:{}", Digest::of(&gzip(b"files"))));
    assert_eq!(store.import(docker("files", 1).strip_suffix(&[0; 1024]).unwrap()).unwrap(), manifest);
    for archive in [gzip(&docker("files", 1)), layout(b"files", &platforms), layout(&gzip(b"files"), &platforms)] {
        assert_eq!(store.import(&archive).unwrap(), manifest);
    }
}

#[test]
fn several_platforms_become_an_index() {
    let index = Memory::default().import(&layout(b"files", &[("linux", "arm64"), ("linux", "amd64")])).unwrap();
    assert_eq!([0, 1].map(|at| &index["manifests"][at]["platform"]["architecture"]), ["amd64", "arm64"]);
}

#[test]
fn known_layers_are_reused() {
    let known = Descriptor::new(oci::ZSTD_LAYER, Blob { digest: Digest::of(b"earlier"), size: 7 });
    let store = Memory { layers: [(Digest::of(b"files").to_string(), known.clone())].into(), ..Memory::default() };
    let manifest = store.import(&layout(b"files", &[("linux", "amd64")])).unwrap();
    assert_eq!((&manifest["layers"][0], store.blobs.borrow().len()), (&json!(known), 2));
    assert_eq!(store.import(&docker("files", 1)).unwrap(), manifest);
}

#[test]
fn damaged_and_ambiguous_archives_are_refused() {
    let error = |archive: &[u8]| Memory::default().import(archive).unwrap_err().to_string();
    assert!(error(&docker("other", 1)).contains("damaged"));
    assert!(error(&docker("files", 2)).contains("several images"));
    for archive in [&b""[..], b"text", &docker("files", 1)[..514], &gzip(&docker("files", 1))[..99]] {
        assert_eq!(error(archive), NOT_AN_IMAGE);
    }
}
