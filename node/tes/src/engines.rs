//! The configuration with which each workflow engine uses the server.
//!
//! It refers to a private file with the token, since it is usually saved where others can read it.

use std::path::Path;

use anyhow::Context as _;
use durable::SmallFile;
use serde_json::json;

use crate::Endpoint;

/// Returns Cromwell's configuration, and writes the file that it includes.
pub fn cromwell(endpoint: &Endpoint) -> anyhow::Result<String> {
    let login = SmallFile::new(endpoint.folder.join("cromwell.json"));
    let written = login.write_json(&json!({"bearer-token": endpoint.token}));
    written.with_context(|| format!("cannot write {}", login.path().display()))?;
    let login = json!(text_of(login.path())?);
    let url = endpoint.url();
    Ok(format!(
        r#"include required(classpath("application"))

backend {{
  default = Tombolo
  providers.Tombolo {{
    actor-factory = "cromwell.backend.impl.tes.TesBackendLifecycleActorFactory"
    config {{
      endpoint = "{url}/v1/tasks"
      include required(file({login}))
      root = "cromwell-executions"
      dockerRoot = "/cromwell-executions"
      # Passes the runtime attribute gpuCount on, if it is a string.
      use_tes_11_preview_backend_parameters = true
      # By default, Cromwell waits up to five minutes between two looks at a task.
      poll-backoff {{ min = 1s, max = 10s, multiplier = 1.2, randomization-factor = 0.2 }}
    }}
  }}
}}
"#
    ))
}

/// Returns the configuration of Nextflow and its plugin.
pub fn nextflow(endpoint: &Endpoint) -> anyhow::Result<String> {
    let token_file = text_of(&endpoint.token_file())?.replace('\\', r"\\").replace('\'', r"\'").replace('\n', r"\n");
    let url = endpoint.url();
    Ok(format!(
        "plugins {{
    id 'nf-ga4gh'
}}

process.executor = 'tes'

tes {{
    endpoint = '{url}'
    oauthToken = new File('{token_file}').text.trim()
    // The server stores each task before it answers, which can take long on a busy disk.
    timeout = 120
}}
"
    ))
}

fn text_of(path: &Path) -> anyhow::Result<&str> {
    path.to_str().with_context(|| format!("{} is not UTF-8: set XDG_STATE_HOME to another folder", path.display()))
}
