//! Requests from one service to another, beside Docker Compose with the same file.

use std::{fs, path::Path};

use anyhow::Context as _;
use tokio::process::Command;

use crate::{
    docker::{docker, output},
    pair::{Pair, with_pair},
    table::{Aim, Row},
};

/// The median of this many turns counts.
const ROUNDS: usize = 3;
/// The name of the application, in both tools.
const NAME: &str = "tombolo-bench";
/// Each load has a name, the service that runs it, and a script that prints its requests per second.
const LOADS: [(&str, &str, &str); 2] = [
    ("pgbench -S", "pgbench", "pgbench --no-vacuum --select-only --client 4 --time 4 | grep ^tps | cut -d' ' -f3"),
    ("Redis GET", "getter", "redis-benchmark -h cache -t get -c 20 -n 100000 --csv | grep GET | cut -d'\"' -f4"),
];
const FILL: &str = "timeout 120 sh -c 'until pgbench --initialize; do sleep 1; done'";
const FILE: &str = "\
x-all: &all { cpus: CPUS, mem_limit: 512m, stop_grace_period: 0s }
services:
  db: { <<: *all, image: DB_IMAGE, environment: [POSTGRES_PASSWORD=bench] }
  cache: { <<: *all, image: CACHE_IMAGE }
  pgbench: { <<: *all, image: DB_IMAGE, entrypoint: sleep 1h, environment: [PGHOST=db, PGUSER=postgres, PGPASSWORD=bench] }
  getter: { <<: *all, image: CACHE_IMAGE, entrypoint: sleep 1h }
";

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let image = |variable, usual: &str| std::env::var(variable).unwrap_or_else(|_| usual.to_owned());
    let db = image("POSTGRES_IMAGE", "postgres:17");
    let cache = image("REDIS_IMAGE", "redis:7");
    if docker(&["compose", "version"]).await.is_err() || docker(&["image", "inspect", &db, &cache]).await.is_err() {
        eprintln!("left out: this part needs Docker Compose, and the images {db} and {cache}");
        return Ok(Vec::new());
    }
    let mut rows = Vec::new();
    for (cpus, case) in [("0", "without CPU limits"), ("2", "with `cpus: 2`")] {
        let measuring = with_pair(program, &[&db, &cache], async |pair| {
            let text = FILE.replace("CPUS", cpus).replace("DB_IMAGE", &db).replace("CACHE_IMAGE", &cache);
            fs::write(pair.sandbox.path().join("compose.yaml"), text)?;
            let rows = compare(pair, case).await;
            output(compose(pair).args(["down", "--volumes"])).await?;
            rows
        })
        .await;
        rows.extend(measuring?);
    }
    Ok(rows)
}

async fn compare(pair: &Pair, case: &str) -> anyhow::Result<Vec<Row>> {
    let submit = ["submit", "--name", NAME, "--wait", "--timeout", "3m", "compose.yaml"];
    output(pair.borrower.program().current_dir(pair.sandbox.path()).args(submit)).await?;
    output(compose(pair).args(["up", "--detach"])).await?;
    let in_both = async |service, script| {
        let own = output(pair.borrower.program().args(["exec", NAME, service, "--", "sh", "-c", script])).await?;
        anyhow::Ok([own, output(compose(pair).args(["exec", "-T", service, "sh", "-c", script])).await?])
    };
    in_both("pgbench", FILL).await?;
    let mut rows = Vec::new();
    for (load, service, script) in LOADS {
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            for (all, text) in rates.iter_mut().zip(in_both(service, script).await?) {
                all.push(text.parse().with_context(|| format!("{load} has printed '{text}' instead of a rate"))?);
                all.sort_by(f64::total_cmp);
            }
        }
        let [own, other] = rates.map(|all| all[ROUNDS / 2]);
        let row = Row::new(format!("{load} {case}, beside Compose"), own / other, "×", Aim::AtLeast(0.9));
        rows.push(row.with_reference(format!("{own:.0} / {other:.0} per second")));
    }
    Ok(rows)
}

fn compose(pair: &Pair) -> Command {
    let mut command = Command::new("docker");
    command.current_dir(pair.sandbox.path()).args(["compose", "--project-name", NAME]);
    command
}
