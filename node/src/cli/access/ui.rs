//! `tombolo ui`: opens the dashboard, or prints how to reach it from another machine.

use std::{env, fs};

use clap::Args;
use client::routes;
use daemon::api::schema::{NewToken, Scope, SessionBody, SessionCode, TokenBody};
use kernel::Span;
use serde_json::json;
use system::desktop::{has_screen, open};

use crate::{
    cli::{Global, output::response},
    terminal,
};

/// How long a link is valid that a person first has to take to another machine.
const BY_HAND: Span = Span::secs(600);

#[derive(Debug, Args)]
pub(crate) struct UiArgs {
    /// Print a read-only link for a wall display; the link can be reused whenever the display restarts
    #[arg(long)]
    screen: bool,
    /// The name by which you can revoke the link printed by --screen [default: a random name]
    #[arg(long, requires = "screen")]
    name: Option<String>,
    /// How long the link printed by --screen stays valid
    #[arg(long, value_name = "SPAN", default_value = "90d", requires = "screen")]
    ttl: Span,
    /// Print the link without opening it
    #[arg(long, conflicts_with = "screen")]
    print: bool,
}

/// Opens the dashboard.
pub(crate) async fn ui(global: &Global, args: &UiArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    if args.screen {
        let name = args.name.clone().unwrap_or_else(|| format!("screen-{:06x}", rand::random::<u32>() >> 8));
        let body = TokenBody { name: name.clone(), user: None, scope: Scope::Read, ttl: Some(args.ttl) };
        let NewToken { token, .. } = response::read(&client.post(routes::create_token(), &body).await?)?;
        let revoke = format!("to disable this link, run `tombolo token revoke {}`", shell_words::quote(&name));
        return show(global, &client.dashboard_url(&format!("token={token}&scope=read")), &revoke);
    }
    let tunnel = tunnel(client.port());
    let is_here = tunnel.is_none() && !args.print && !global.json() && has_screen();
    let url = async |ttl| {
        let session = client.post(routes::sessions(), &SessionBody { ttl }).await?;
        let SessionCode { code, .. } = response::read(&session)?;
        anyhow::Ok(client.dashboard_url(&format!("login={code}")))
    };
    if is_here {
        let url = url(None).await?;
        if open(&url) {
            return show(global, &url, "opening the dashboard in your browser; the link only works once");
        }
    }
    let url = url(Some(BY_HAND)).await?;
    let place = if let Some(tunnel) = tunnel {
        terminal::eprint_line(&format!("run this on the machine with your browser: {tunnel}"));
        "there"
    } else {
        "in a browser on this machine"
    };
    show(global, &url, &format!("open this link {place} within 10 minutes; it works once"))
}

fn show(global: &Global, url: &str, remark: &str) -> anyhow::Result<()> {
    if global.json() {
        return Ok(terminal::print_line(&json!({ "url": url }).to_string())?);
    }
    terminal::eprint_line(remark);
    Ok(terminal::print_line(url)?)
}

/// Returns the command that leads a port of the user's machine to this one, if this command runs over SSH or in a pod.
fn tunnel(port: u16) -> Option<String> {
    let variable = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
    if variable("KUBERNETES_SERVICE_HOST").is_some() {
        let namespace = fs::read_to_string("/var/run/secrets/kubernetes.io/serviceaccount/namespace").ok();
        let namespace = namespace.map_or_else(String::new, |name| format!(" --namespace {}", name.trim()));
        return Some(format!("kubectl port-forward{namespace} pod/{} {port}", variable("HOSTNAME")?));
    }
    // `sudo` keeps the user's name, but not the connection.
    if let Some(user) = variable("SUDO_USER").filter(|_| variable("SSH_CONNECTION").is_none() && !has_screen()) {
        let host = daemon::measure::full_host_name()?;
        return Some(format!("ssh -N -L {port}:127.0.0.1:{port} {user}@{host}"));
    }
    // The addresses and ports of the client and of this machine.
    let connection = variable("SSH_CONNECTION")?;
    let host = connection.split(' ').nth(2)?;
    let ssh_port = connection.split(' ').nth(3).filter(|port| *port != "22");
    let ssh_port = ssh_port.map_or_else(String::new, |port| format!(" -p {port}"));
    let user = variable("USER").map_or_else(String::new, |user| format!("{user}@"));
    Some(format!("ssh -N{ssh_port} -L {port}:127.0.0.1:{port} {user}{host}"))
}
