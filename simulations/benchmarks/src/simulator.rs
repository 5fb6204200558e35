//! The simulator: an hour of ten thousand nodes.

use std::{path::Path, time::Instant};

use tokio::process::Command;

use crate::{
    docker::output,
    table::{Aim, Row},
};

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let begun = Instant::now();
    // A violation makes it fail.
    output(Command::new(program).args(["sim", "ten-thousand-nodes", "--json"])).await?;
    let took = begun.elapsed().as_secs_f64();
    Ok(vec![Row::new("simulation of 10,000 nodes for an hour", took, "s", Aim::AtMost(60.0))])
}
