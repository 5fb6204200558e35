//! Starts on data directories whose files have changed.

#![allow(clippy::unwrap_used)]

use super::*;

const NOW: Time = Time(1_000_000_000);

/// Returns a data directory with these files, after a start.
fn started(files: &[(&str, &str)]) -> (tempfile::TempDir, DataDir) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        SmallFile::new(dir.path().join(name)).write(text.as_bytes()).unwrap();
    }
    let data = DataDir::new(dir.path());
    assert_eq!(start(&data, NOW), "");
    (dir, data)
}

/// Returns the warning of a start.
fn start(data: &DataDir, now: Time) -> String {
    let repairs = Repairs::check(data);
    repairs.remember();
    repairs.warning(now).map(|warning| warning.text).unwrap_or_default()
}

#[test]
fn a_missing_file_is_reported_with_its_effect_for_a_day_and_over_restarts() {
    let (_dir, data) = started(&[("tokens.json", "[]"), ("api.address", "http://127.0.0.1:1")]);
    fs::remove_file(data.api_tokens()).unwrap();
    fs::remove_file(data.api_address()).unwrap();
    let told = "tokens.json was missing (additional tokens and dashboard logins are no longer valid)";
    assert_eq!(start(&data, NOW), told);
    assert_eq!(start(&data, NOW + Span::secs(86_399)), told);
    assert_eq!(start(&data, NOW + REPORTED_FOR), "");
}

#[test]
fn a_file_that_its_owner_moves_aside_is_reported_once() {
    let (_dir, data) = started(&[("tokens.json", "{")]);
    let repairs = Repairs::check(&data);
    SmallFile::new(data.api_tokens()).json_or_default::<Vec<u8>>();
    repairs.remember();
    assert!(repairs.warning(NOW).unwrap().text.starts_with("tokens.json was damaged"));
    assert_eq!(start(&data, NOW + REPORTED_FOR), "");
}

#[test]
fn the_tokens_of_the_api_and_of_the_registry_never_change_places() {
    let admin = "a".repeat(64);
    let reader = "b".repeat(32);
    let (_dir, data) = started(&[("api.token", &admin), ("library/registry.token", &reader)]);
    let registry = data.library().join("registry.token");
    fs::write(data.api_token(), &reader).unwrap();
    fs::write(&registry, &admin).unwrap();
    start(&data, NOW);
    assert!(!data.api_token().exists());
    assert!(!registry.exists());

    fs::write(data.api_token(), "/ip4/127.0.0.1/udp/54321/quic-v1\n").unwrap();
    start(&data, NOW);
    assert!(!data.api_token().exists());
    fs::write(data.api_token(), "c".repeat(40)).unwrap();
    start(&data, NOW);
    assert_eq!(*data.token().unwrap(), "c".repeat(40), "the operator may choose a token");
}

#[test]
fn the_id_of_a_cluster_never_becomes_the_token() {
    let cluster = "6f1d3c52-7a0e-4c1b-9d5e-0123456789ab";
    let (_dir, data) = started(&[("api.token", &"a".repeat(64)), ("isolates-pods", cluster)]);
    fs::rename(data.isolation(), data.api_token()).unwrap();
    assert!(start(&data, NOW).contains("api.token was damaged"));
    assert!(!data.api_token().exists());
}

#[test]
fn wrong_shapes_and_digests_move_aside_and_the_rest_stays() {
    let [whole, cut] = [b"whole", b"other"].map(|bytes| format!("modules/{}", Digest::of(bytes)));
    let (_dir, data) = started(&[(&whole, "whole"), (&cut, "other"), ("results/job/journal", "")]);
    fs::write(data.path().join(&cut), "oth").unwrap();
    fs::write(data.bundles(), "").unwrap();
    fs::create_dir(data.api_port()).unwrap();
    let told = start(&data, NOW);
    for name in ["modules", "bundles", "api.port"] {
        assert!(told.contains(&format!("{name} was damaged")), "{told}");
    }
    let exists = |name: &str| data.path().join(name).exists();
    assert_eq!([&whole, &cut, "bundles", "api.port", "results/job"].map(exists), [true, false, false, false, true]);
}

#[test]
fn the_inventory_lists_the_files_that_the_ledger_names() {
    for name in [ledger::store::TABLES, ledger::LEDGER_COPY] {
        assert!(ENTRIES.iter().any(|entry| entry.name == name), "{name}");
    }
}
