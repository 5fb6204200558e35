//! Two partner domains: a borrower with its supernode, and a provider with its supernode.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

use super::{rows, sandbox, text};

/// Exposes all offers to all partners.
pub const EXPOSE: &str = "
[[discovery.expose]]
partners = [\"*\"]
";

/// A borrower's domain and a provider's.
pub struct TwoDomains {
    // Declared before the sandbox, so that the processes end before their directories are removed.
    pub c: Node,
    pub sc: Node,
    pub sp: Node,
    pub p: Node,
    pub sandbox: Sandbox,
}

impl TwoDomains {
    /// Creates both domains, with `settings` for all nodes and `offer` for the provider, and waits until they are
    /// ready.
    pub async fn new(offer: &str, settings: &str) -> Self {
        let sandbox = sandbox();
        let exposing = format!("{settings}\n{EXPOSE}");
        let offering = format!("{settings}\n{offer}");
        let borrower_domain = async {
            let sc = sandbox.create_domain_as("sc", "alpha", "supernode", settings).await.unwrap();
            let c = sandbox.join_as("c", &sc, "node", settings).await.unwrap();
            (sc, c)
        };
        let provider_domain = async {
            let sp = sandbox.create_domain_as("sp", "beta", "supernode", &exposing).await.unwrap();
            let p = sandbox.join_as("p", &sp, "node", &offering).await.unwrap();
            (sp, p)
        };
        let ((sc, c), (sp, p)) = tokio::join!(borrower_domain, provider_domain);
        sandbox.make_partners(&sc, &sp, "beta", "alpha").await.unwrap();
        let this = Self { c, sc, sp, p, sandbox };
        this.ready().await;
        this
    }

    /// Waits until all nodes know the peers, partners and offers that they need.
    pub async fn ready(&self) {
        let Self { c, sc, sp, p, .. } = self;
        c.wait_for_peer(sc).await.unwrap();
        p.wait_for_peer(sp).await.unwrap();
        for (supernode, other) in [(sc, sp), (sp, sc)] {
            supernode.until("/v1/partners", |table| is_connected(table, other.id())).await.unwrap();
        }
        for node in [c, p] {
            node.until("/v1/partners", |table| !rows(table).is_empty()).await.unwrap();
        }
        sp.until("/v1/candidates", |table| rows(table).iter().any(|one| text(one, "owner") == p.id())).await.unwrap();
    }

    pub fn nodes(&self) -> [&Node; 4] {
        [&self.c, &self.sc, &self.sp, &self.p]
    }

    /// Shuts all nodes down, and audits their ledgers, each alone and against its neighbours'.
    pub async fn audited(mut self) {
        for node in [&mut self.c, &mut self.sc, &mut self.sp, &mut self.p] {
            node.stop().await.unwrap();
        }
        for (one, other) in [(&self.c, &self.sc), (&self.sc, &self.sp), (&self.sp, &self.p)] {
            super::audit(one, other).await;
        }
    }
}

/// Returns whether any partner in the table has this supernode connected.
pub fn is_connected(partners: &Value, supernode: &str) -> bool {
    let is_it = |one: &Value| text(one, "node") == supernode && one["connected"] == true;
    rows(partners).iter().any(|partner| rows(&partner["supernodes"]).iter().any(is_it))
}
