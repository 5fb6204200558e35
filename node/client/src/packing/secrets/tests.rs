//! Tests which files count as secrets. The samples are put together here, so that this file isn't one itself.

#![allow(clippy::unwrap_used)]

use std::{io::Write as _, os::unix::fs::PermissionsExt as _};

use flate2::{Compression, write::GzEncoder};

use super::*;

const BASE64: &str = "MC4CAQAwBQYDK2VwBCIEIHRoaXMgaXMgb25seSBhIHNhbXBsZSBmb3IgYSB0ZXN0";

fn hex() -> String {
    "0123456789abcdef".repeat(4)
}

fn pem(label: &str, body: &str) -> String {
    format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
}

fn found(name: &str, content: impl AsRef<[u8]>) -> Option<Secret> {
    found_with_mode(name, content, 0o644)
}

fn found_with_mode(name: &str, content: impl AsRef<[u8]>, mode: u32) -> Option<Secret> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(name);
    fs::write(&path, content).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
    at(&path)
}

#[test]
fn private_keys_are_found_under_any_name() {
    let key = pem("PRIVATE KEY", BASE64);
    for text in [
        format!("\u{feff}{}", key.replace('\n', "\r\n")),
        format!("{}{key}", pem("CERTIFICATE", &BASE64.repeat(50))),
        format!("{{\"tls\": \"{}\"}}", key.replace('\n', "\\n")),
        pem("OPENSSH PRIVATE KEY", BASE64),
        pem("RSA PRIVATE KEY", &format!("Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n{BASE64}")),
        pem("PGP PRIVATE KEY BLOCK", &format!("Version: 2.0\n\n{BASE64}\n=abcd")),
        "PuTTY-User-Key-File-3: ssh-ed25519\n".to_owned(),
        format!("# created today\nAGE-SECRET-KEY-1{}\n", "Q".repeat(58)),
        format!(r#"{{"kty": "OKP", "d": "{BASE64}"}}"#),
    ] {
        assert_eq!(found("example.txt", &text), Some(Secret::Credential), "{text}");
    }
    assert_eq!(found("a", b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70"), Some(Secret::Credential));
}

#[test]
fn logins_are_found_under_any_name() {
    for text in [
        r#"{"type": "service_account", "private_key_id": "a"}"#,
        r#"{"refresh_token": "a", "type": "authorized_user"}"#,
        &format!(r#"{{"appId": "a", "password": "{BASE64}", "tenant": "b"}}"#),
        r#"{"auths": {"example.org": {"auth": "YTpi"}}}"#,
        r#"{"username":"a","key":"b"}"#,
        "# work\r\n[default]\r\naws_access_key_id = A\r\naws_secret_access_key = b\r\n",
        "[laptop]\nhf_token = hf_a\n",
        "[drive]\ntype = drive\ntoken = {\"access_token\":\"a\"}\n",
        "[registry]\ntoken = \"cioa\"\n",
        "[pypi]\nusername = __token__\npassword = pypi-a\n",
        "kind: Config\ncontexts: []\nusers:\n- name: a\n  user:\n    client-key-data: YQ==\n",
        "github.com:\n    user: a\n    oauth_token: gho_a\n",
        "machine api.wandb.ai\n  login user\n  password a\n",
        "//registry.npmjs.org/:_authToken=npm_a\n",
        "https://a:b@example.org\n",
        &format!("hf_{BASE64}\n"),
        &format!("#!/bin/sh\nexport HUB='hf_{BASE64}'\n"),
    ] {
        assert_eq!(found("notes", text), Some(Secret::Credential), "{text}");
    }
}

#[test]
fn names_tell_what_the_content_alone_cannot() {
    for (name, text) in [
        ("token", "hf_sample\n"),
        ("ana.token", &hex()),
        ("PROD.ENV", "PASSWORD=a"),
        ("prod.env", "DATABASE=postgres://a:b@db/c"),
        ("pgpass.conf", "db:5432:*:a:b"),
        ("secrets.yaml", "db:\n  password: a"),
        ("wandb_key.txt", "0a1b2c3d4e5f\n"),
        ("rclone.conf", "[box]\npass = a"),
        ("credentials.toml", "[registry]\ntoken = \"a\""),
        ("client.p12", "\0\0\0\0\0\0\0\0"),
    ] {
        assert_eq!(found(name, text), Some(Secret::Credential), "{name}");
    }
    assert_eq!(found("versions.env", "PYTHON=3.13"), Some(Secret::Variables));
    assert_eq!(found_with_mode("copy", hex(), 0o600), Some(Secret::Credential));
}

#[test]
fn public_keys_examples_and_mentions_are_no_secrets() {
    for (name, text) in [
        ("server.pem", &*pem("CERTIFICATE", BASE64)),
        ("server.key", &pem("PUBLIC KEY", BASE64)),
        ("public.key", BASE64),
        ("id_ed25519.pub", &format!("ssh-ed25519 {BASE64} a")),
        ("parser.py", &pem("PRIVATE KEY", "...")),
        ("example.env", "PASSWORD=a"),
        ("prod.env.example", "PASSWORD=a"),
        (".npmrc", "save-exact=true\n//registry.npmjs.org/:_authToken=${NPM_TOKEN}\n"),
        ("config.json", r#"{"auths": {"example.org": {}}, "credsStore": "desktop"}"#),
        ("tokenizer.json", r#"{"unk_token": "unk"}"#),
        ("train.py", "import os\nhf_token = os.environ['HF_TOKEN']\n"),
        ("load.py", "hf_hub_download_with_a_very_long_name(task-AbcdefghijKlmnopqrstUv)"),
        ("eos_token.txt", "<|endoftext|>"),
        ("model.sha256", &hex()),
        ("README.md", "[default]\naws_secret_access_key = yours\n"),
        ("README", &format!("tombolo join tombolo-partner-… or tombolo-join-{}", "X".repeat(99))),
        ("links", "#tombolo-join-fails-because-the-clocks-of-the-2-machines-differ"),
    ] {
        assert_eq!(found(name, text), None, "{name}");
    }
}

#[test]
fn own_secrets_are_found_alone_and_among_other_text() {
    let hex = hex();
    for token in [format!("tombolo-token-{hex}"), format!("tombolo-key-{hex}"), format!("tombolo-partner-{BASE64}")] {
        let utf16: Vec<_> = format!("\u{feff}{token}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(found("photo.jpg", format!("{token}\n")), Some(Secret::Own));
        assert_eq!(found("a", utf16), Some(Secret::Own));
        assert_eq!(found("README.md", format!("run `tombolo join {token}`")), Some(Secret::Embedded));
    }
    assert_eq!(found("node.key", hex), Some(Secret::Own));
}

#[test]
fn archive_of_a_backup_is_found() {
    let mut archive = tar::Builder::new(Vec::new());
    let large = vec![1_u8; 1 << 20];
    for (name, mode, content) in
        [("a", 0o700, &large[..0]), ("a/large", 0o600, &large[..]), ("a/ledger", 0o600, LEDGER_MAGIC)]
    {
        let mut header = tar::Header::new_gnu();
        header.set_mode(mode);
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, name, content).unwrap();
    }
    let archive = archive.into_inner().unwrap();
    let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
    compressed.write_all(&archive).unwrap();
    let bzip2 = bzip2::read::BzEncoder::new(archive.as_slice(), bzip2::Compression::fast());
    let bzip2: Vec<u8> = io::BufReader::new(bzip2).bytes().map(Result::unwrap).collect();
    assert_eq!(found("a.tar.bz2", bzip2), Some(Secret::Own));
    assert_eq!(found("a.tar.zst", zstd::encode_all(archive.as_slice(), 1).unwrap()), Some(Secret::Own));
    assert_eq!(found("a.TXZ", include_bytes!("ledger.tar.xz")), Some(Secret::Own));
    assert_eq!(found("a", archive), Some(Secret::Own));
    assert_eq!(found("a", compressed.finish().unwrap()), Some(Secret::Own));
}

#[test]
fn zip_file_of_a_backup_is_found_by_its_last_names() {
    let zipped = |names: &str| [ZIP_MAGIC, &vec![0; 1 << 20], names.as_bytes()].concat();
    assert_eq!(found("a", zipped("backup/ledger backup/node.key")), Some(Secret::Own));
    assert_eq!(found("a", zipped("accounts/ledger")), None);
}
