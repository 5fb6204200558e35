//! The borrower's question about Liqo.

use kubernetes::liqo::{ClusterId, Obstacle};

use super::{
    chain::{Chain, QUICK},
    *,
};

#[tokio::test]
async fn provider_declines_liqo_without_its_setting_or_behind_a_relay() {
    let alpha = ClusterId::try_from("alpha".to_owned()).unwrap();
    let (borrower, _provider) = pair();
    assert_eq!(soon(borrower.tunnels.ask_for_liqo(CONTRACT, &alpha)).await, Ok(Err(Obstacle::Off)));
    let chain = Chain::at(QUICK);
    assert_eq!(soon(chain.borrower.tunnels.ask_for_liqo(CONTRACT, &alpha)).await, Ok(Err(Obstacle::Relay)));
}
