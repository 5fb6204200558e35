//! `tombolo debug` writes an archive without secrets, also while the daemon hangs or is stopped.

use std::{collections::BTreeMap, fs, io::Read as _, path::Path};

use flate2::read::GzDecoder;
use tombolo::sandbox::Node;

use crate::support::{Pair, intent, offer, running, submit};

/// Writes an archive, and returns its files.
async fn archive(node: &Node, file: &Path) -> BTreeMap<String, Vec<u8>> {
    archive_with(node, file, &[]).await
}

async fn archive_with(node: &Node, file: &Path, options: &[&str]) -> BTreeMap<String, Vec<u8>> {
    let _ = fs::remove_file(file);
    node.expect(&[&["debug", "--output", file.to_str().unwrap()], options].concat()).await.unwrap();
    let mut archive = tar::Archive::new(GzDecoder::new(fs::File::open(file).unwrap()));
    let files = archive.entries().unwrap().map(|entry| {
        let mut entry = entry.unwrap();
        let name = entry.path().unwrap().strip_prefix("tombolo-debug").unwrap().to_str().unwrap().to_owned();
        let mut bytes = Vec::new();
        entry.read_to_end(&mut bytes).unwrap();
        (name, bytes)
    });
    files.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_has_no_secrets() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), "").await;
    let spec = "  workloads:
    - name: web
      wasm: ./hello.wasm
      resources: { cpu: 500m, memory: 64Mi }
      ports: [{ name: http, port: 80 }]
      args: [marked-secret]
      env: { PASSWORD: marked-secret }
";
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "hello", spec)).await;
    running(&pair.borrower, &id).await;
    let token = fs::read_to_string(pair.borrower.dir().join("api.token")).unwrap();
    let key = fs::read(pair.borrower.dir().join("node.key")).unwrap();
    let path = pair.sandbox.path().join("debug.tar.gz");
    for node in [&pair.borrower, &pair.provider] {
        let files = archive(node, &path).await;
        for name in ["about.txt", "doctor.json", "config.toml", "status.json", "log.txt", "metrics.txt"] {
            assert!(files.get(name).is_some_and(|bytes| !bytes.is_empty()), "{name} of {:?}", files.keys());
        }
        for (name, bytes) in &files {
            for secret in [b"marked-secret", token.trim().as_bytes(), &key] {
                assert!(!bytes.windows(secret.len()).any(|part| part == secret), "a secret is in {name}");
            }
        }
    }
    assert!(archive(&pair.borrower, &path).await.contains_key(&format!("intents/{id}.json")));
    let anonymous = archive_with(&pair.borrower, &path, &["--anonymous"]).await;
    let known = [id.clone(), pair.borrower.id().to_string(), pair.provider.id().to_string()];
    for (name, bytes) in &anonymous {
        let text = String::from_utf8_lossy(bytes);
        for known in &known {
            assert!(!name.contains(known), "{known} is in {name}");
            assert!(!text.contains(&known[..12]), "{known} is in {name}");
        }
    }
    toml::from_str::<toml::Table>(&String::from_utf8_lossy(&anonymous["config.toml"])).unwrap();

    pair.borrower.suspend().await.unwrap();
    let hanging = archive(&pair.borrower, &path).await;
    pair.borrower.resume();
    pair.borrower.stop().await.unwrap();
    for files in [hanging, archive(&pair.borrower, &path).await] {
        let names: Vec<_> = files.keys().map(String::as_str).collect();
        assert_eq!(names, ["about.txt", "config.toml", "doctor.json", "missing.txt"]);
    }
}
