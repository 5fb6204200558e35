//! Writes the seeds of all checks to a folder, for libFuzzer: `cargo run -p fuzz --example seeds -- FOLDER`.

use std::{env, fs, io, path::PathBuf};

fn main() -> io::Result<()> {
    let folder = env::args_os().nth(1).map(PathBuf::from).ok_or_else(|| io::Error::other("name a folder"))?;
    for check in fuzz::CHECKS {
        let folder = folder.join(check.name);
        fs::create_dir_all(&folder)?;
        for (number, seed) in (check.seeds)().iter().enumerate() {
            fs::write(folder.join(format!("seed-{number}")), seed)?;
        }
    }
    Ok(())
}
