//! A supernode with an outer address.

use rear_proto::partner::PartnerToken;
use serde_json::json;

use super::certificates::with_federation;
use crate::support::{self, FAST, rows};

#[tokio::test(flavor = "multi_thread")]
async fn partners_get_only_the_outer_address_and_members_the_inner_ones() {
    let sandbox = support::sandbox();
    // Nothing answers here, as at a router that forwards only from outside.
    let router = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let outer = format!("/ip4/127.0.0.1/udp/{}/quic-v1", router.local_addr().unwrap().port());
    let settings = with_federation(&format!("outer-addresses = [\"{outer}\"]"));
    let mut beta = sandbox.create_domain_as("beta", "beta", "supernode", &settings).await.unwrap();
    let member = sandbox.join("member", &beta, FAST).await.unwrap();
    let alpha = sandbox.create_domain_as("alpha", "alpha", "supernode", FAST).await.unwrap();

    let token: PartnerToken =
        beta.expect(&["partner", "invite", "--name", "gamma"]).await.unwrap().trim().parse().unwrap();
    assert_eq!(token.inviter.addresses, [&*outer]);
    sandbox.make_partners(&alpha, &beta, "beta", "alpha").await.unwrap();
    assert_eq!(alpha.get("/v1/partners").await.unwrap()[0]["supernodes"][0]["addresses"], json!([outer]));

    let tests = beta.get("/v1/reachability").await.unwrap();
    let by_partner = rows(&tests).iter().find(|test| test["name"] == "alpha").unwrap();
    assert_eq!((&by_partner["reached"], &by_partner["missed"]), (&json!([]), &json!([outer])));

    // The member finds its supernode again, although the description of the domain has only the outer address.
    beta.stop().await.unwrap();
    beta.start().await.unwrap();
    member.wait_for_peer(&beta).await.unwrap();
}
