//! LIST_FLAVOURS beside a bare round trip of libp2p with as many bytes.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::ensure;
use daemon::data_dir::DataDir;
use kernel::{QueryId, Span};
use rear_proto::{
    Request, RequestMessage, Response, ResponseMessage, Selector,
    message::{List, Scope},
    wire::codec,
};
use transport::Protocol;

use crate::{
    table::{Row, percentile},
    world::World,
};

/// Number of requests in each case.
const REQUESTS: usize = 3000;

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let mut world = World::start(program).await?;
    // The requests have its key.
    world.borrower.stop().await?;
    let secret = DataDir::new(world.borrower.dir()).node_secret()?;
    let (handle, mut events) = transport::start(transport::Config::new(*secret)).await?;
    tokio::spawn(async move { while events.next().await.is_some() {} });
    let supernode = handle.dial(&world.borrower_supernode.addresses()[0]).await?;
    let mut number = 0u64;
    let mut medians = Vec::new();
    let mut sizes = (0, 0);
    // The supernode knows one offer itself. For more, it asks its partner.
    for limit in [1, 64] {
        let mut took = Vec::with_capacity(REQUESTS);
        for _ in 0..REQUESTS {
            number += 1;
            let body = request(number, limit)?;
            let length = body.len();
            let begun = Instant::now();
            let bytes = handle.request(supernode, Protocol::Rear, body, Span::secs(2)).await?;
            took.push(begun.elapsed());
            let response: ResponseMessage = codec::decode(&bytes)?;
            let Response::Flavours(found) = &response.answer else { anyhow::bail!("{response:?}") };
            ensure!(found.flavours.len() == 1, "{response:?}");
            sizes = (length, bytes.len());
        }
        medians.push(percentile(&mut took, 50));
    }
    let bare = bare(sizes).await?;
    handle.stop().await;
    let [one, two] = medians[..] else { anyhow::bail!("two medians") };
    Ok(vec![
        Row::beside("LIST_FLAVOURS, one hop, median, beside a bare request", one, bare, 1.25),
        Row::beside("LIST_FLAVOURS, two hops, median, beside two bare requests", two, bare * 2, 1.5),
    ])
}

/// Returns the median time of bare requests of libp2p, with this number of bytes in both directions.
pub(crate) async fn bare((request, response): (usize, usize)) -> anyhow::Result<Duration> {
    Ok(percentile(&mut transport::bare::round_trips(request, response, REQUESTS).await?, 50))
}

fn request(number: u64, limit: u32) -> anyhow::Result<Vec<u8>> {
    let mut query = QueryId([0; 16]);
    query.0[..8].copy_from_slice(&number.to_le_bytes());
    let list = List {
        query,
        selector: "cpu>=500m, memory>=64Mi".parse::<Selector>()?,
        limit,
        scope: Scope::Partners,
        exclude: Vec::new(),
        hops_left: 4,
        trail: Vec::new(),
        deadline: Span::secs(2),
        only: None,
        with_data: None,
        with_busy: false,
    };
    Ok(codec::encode(&RequestMessage { request: Request::List(list), tell: false }))
}
