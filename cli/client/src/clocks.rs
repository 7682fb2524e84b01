//! `bramble clock`.

use api::v1::{ClockResult, NodeClock, SetClocks};
use clap::Args;
use http::Method;

use super::{
    connection::connect::Listing,
    failure::Failure,
    output::{human, out::Out},
};

const PATH: &str = "/api/v1/clock";

/// Arguments of `clock`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble clock                show each node's time
  bramble clock --set          use this computer's time

Nodes that get their time from a time server are not changed.")]
pub(crate) struct ClockArgs {
    /// Set all clocks to this computer's time
    #[arg(long)]
    set: bool,

    #[command(flatten)]
    listing: Listing,
}

/// Shows or sets the nodes' clocks.
pub(crate) async fn clock(args: ClockArgs, out: &Out) -> Result<(), Failure> {
    if args.set {
        return set(&args.listing, out).await;
    }
    let clocks: Option<Vec<NodeClock>> = args.listing.get(PATH, out).await?;
    clocks
        .iter()
        .flatten()
        .try_for_each(|clock| out.line(&clock.text))
}

async fn set(listing: &Listing, out: &Out) -> Result<(), Failure> {
    let api = listing.target.connect(None).await?;
    // Connect and authenticate first, so that the timestamp is not stale when it arrives.
    api.get_response("/api/v1/time-zone").await?;
    let time = human::now().to_rfc3339();
    let response = api.send_json(Method::PUT, PATH, &SetClocks { time }).await?;
    let results: Vec<ClockResult> = response.json(PATH).map_err(|error| api.failure(error))?;
    if listing.json {
        out.json(&response.body)?;
    } else {
        results.iter().try_for_each(|result| out.line(&result.text))?;
    }
    if results.iter().any(|result| result.outcome.is_problem()) {
        Err(Failure::failed("Some clocks could not be set."))
    } else {
        Ok(())
    }
}
