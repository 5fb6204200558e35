//! An intent whose workload runs in a partner's domain, beside the least time for its messages, syncs and signatures.

use std::{
    fs::File,
    io::Write as _,
    path::Path,
    time::{Duration, Instant},
};

use rear_proto::{Signable, Signed, Signer};
use serde::{Deserialize, Serialize};

use crate::{
    messages::bare,
    table::{Aim, Row, percentile},
    world::{World, example, run_intent},
};

/// Number of measured intents.
const RUNS: usize = 100;
/// Requests that reserve and open a contract over two relays, one after the other.
const ROUND_TRIPS: u32 = 5;
/// Rows that must be on the disk before the next message.
const SYNCS: u32 = 4;
/// Signatures of the contracts at each hop, which one node makes and another one checks.
const SIGNATURES: u32 = 6;

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let world = World::start(program).await?;
    let file = example(&world.sandbox)?;
    let mut contracts = Vec::new();
    let mut totals = Vec::new();
    for run in 0..=RUNS {
        let (intent, _) = run_intent(&world.borrower, &file).await?;
        let phase = |name: &str| Duration::from_millis(intent["phasesMs"][name].as_u64().unwrap_or(0));
        // The provider compiles the component in the first run.
        if run > 0 {
            contracts.push(phase("reserve") + phase("peer"));
            totals.push(phase("total"));
        }
    }
    let least = bare((500, 500)).await? * ROUND_TRIPS + sync(world.sandbox.path())? * SYNCS + signature() * SIGNATURES;
    let ms = |took: Duration| took.as_secs_f64() * 1e3;
    Ok(vec![
        Row::beside(
            "intent in another domain, reserve and peer, median, beside its messages, syncs and signatures",
            percentile(&mut contracts, 50),
            least,
            2.0,
        ),
        Row::new(
            "intent in another domain, until it runs, median",
            ms(percentile(&mut totals, 50)),
            "ms",
            Aim::AtMost(8.0),
        ),
        Row::new("the same, 99th percentile", ms(percentile(&mut totals, 99)), "ms", Aim::AtMost(15.0)),
    ])
}

/// Returns the median time of writing one row to the disk.
fn sync(folder: &Path) -> anyhow::Result<Duration> {
    let mut file = File::create(folder.join("sync"))?;
    let mut took = Vec::new();
    for _ in 0..200 {
        let begun = Instant::now();
        file.write_all(&[7; 512])?;
        file.sync_data()?;
        took.push(begun.elapsed());
    }
    Ok(percentile(&mut took, 50))
}

/// As long as a contract.
#[derive(Serialize, Deserialize)]
struct Text(Vec<u8>);

impl Signable for Text {
    const TAG: &'static str = "benchmark 1";
}

/// Returns the median time of a signature and its verification.
fn signature() -> Duration {
    let signer = Signer::from_secret(&[1; 32]);
    let mut took = Vec::new();
    for _ in 0..200 {
        let begun = Instant::now();
        let signed = Signed::new(Text(vec![7; 300]), &signer);
        assert!(signed.open(&signer.id()).is_ok(), "the signature must be valid");
        took.push(begun.elapsed());
    }
    percentile(&mut took, 50)
}
