//! Nomad as a reference: one agent that is server and client, with the same container engine.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};

use crate::{
    docker::{BUSYBOX, IMAGE, free_ports, output, server, until_pages, until_quiet},
    start::process_memory,
};

/// The longest wait for the agent, and the pause between two questions.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const START_PAUSE: Duration = Duration::from_millis(200);

/// Keeps the agent from looking for clouds and other services, and from removing the image.
const SETTINGS: &str = r#"
disable_update_check = true
client { options = { "fingerprint.denylist" = "env_aws,env_azure,env_gce,env_digitalocean,consul,vault" } }
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}
plugin "docker" {
  config {
    gc { image = false }
  }
}
"#;

/// The agent; it ends with this value.
pub(crate) struct Nomad {
    agent: Child,
    api: String,
    job: PathBuf,
}

impl Nomad {
    /// Starts the agent; `None` if Nomad is not installed.
    pub(crate) async fn start(folder: &Path) -> anyhow::Result<Option<Self>> {
        if output(Command::new("nomad").arg("version")).await.is_err() {
            return Ok(None);
        }
        let [http, rpc, serf] = free_ports(3)?[..] else { bail!("three ports are free") };
        let settings = folder.join("agent.hcl");
        fs::write(&settings, format!("{SETTINGS}ports {{\n  http = {http}\n  rpc = {rpc}\n  serf = {serf}\n}}\n"))?;
        let agent = Command::new("nomad")
            .args(["agent", "-dev", "-bind", "127.0.0.1", "-network-interface", "lo", "-config"])
            .arg(settings)
            .env("TMPDIR", folder)
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let nomad = Self { agent, api: format!("http://127.0.0.1:{http}"), job: folder.join("job.hcl") };
        let waiting = async {
            while !output(nomad.command().args(["node", "status"])).await.is_ok_and(|nodes| nodes.contains("ready")) {
                sleep(START_PAUSE).await;
            }
        };
        timeout(START_TIMEOUT, waiting).await.context("the agent of Nomad does not start")?;
        Ok(Some(nomad))
    }

    fn command(&self) -> Command {
        let mut command = Command::new("nomad");
        command.env("NOMAD_ADDR", &self.api);
        command
    }

    /// Runs containers in the network of this machine, and returns the time until all their pages answer.
    pub(crate) async fn run(&self, count: usize) -> anyhow::Result<Duration> {
        until_quiet().await?;
        let addresses: Vec<_> = free_ports(count)?.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let groups: String = addresses.iter().enumerate().map(|(number, address)| group(number, address)).collect();
        fs::write(&self.job, format!("job \"pages\" {{\n{groups}}}\n"))?;
        let begun = Instant::now();
        output(self.command().args(["job", "run", "-detach"]).arg(&self.job)).await?;
        until_pages(&addresses).await?;
        let took = begun.elapsed();
        output(self.command().args(["job", "stop", "-purge", "-detach", "pages"])).await?;
        until_quiet().await.map(|()| took)
    }

    /// Lets the agent end its helper processes, which would outlive a kill.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        let id = self.agent.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).context("the agent runs")?;
        kill_process(id, Signal::INT)?;
        timeout(START_TIMEOUT, self.agent.wait()).await.context("the agent of Nomad does not stop")??;
        Ok(())
    }

    /// Returns the memory of the agent, in MB.
    pub(crate) fn memory(&self) -> anyhow::Result<f64> {
        process_memory(self.agent.id().context("the agent runs")?, "VmRSS:")
    }
}

/// Returns the part of a job for one container.
fn group(number: usize, address: &str) -> String {
    let script = server(address);
    format!(
        r#"group "page-{number}" {{
  ephemeral_disk {{ size = 110 }}
  task "web" {{
    driver = "docker"
    config {{
      image = "{IMAGE}"
      network_mode = "host"
      args = ["{BUSYBOX}", "sh", "-c", "{script}"]
    }}
    resources {{
      cpu = 20
      memory = 64
    }}
  }}
}}
"#
    )
}
