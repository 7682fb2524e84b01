//! `bramble app grant`: an app's network right.

use std::net::Ipv4Addr;

use api::{
    apps::rights::{Grant, NetworkRight},
    v1::App,
};
use clap::{Args, ValueEnum};
use http::Method;

use super::{Named, path, up};
use crate::{
    failure::Failure,
    output::{out::Out, table},
};

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Right {
    /// Let it run a VPN inside its own network
    Tunnel,
    /// Give it its own address on your network
    HomeNetwork,
    /// Withdraw its right
    None,
}

/// Arguments of `app grant`.
#[derive(Args, Debug)]
pub(crate) struct GrantArgs {
    #[command(flatten)]
    app: Named,

    /// The right, which the Compose file must ask for
    right: Right,

    /// The app's address on the home network, which your router must not hand out
    #[arg(long)]
    address: Option<Ipv4Addr>,
}

pub(super) async fn grant(GrantArgs { app, right, address }: GrantArgs, out: &Out) -> Result<(), Failure> {
    let (api, name) = (app.target.connect(None).await?, app.name.as_str());
    let route = format!("{}/grant", path(name));
    let right = match (right, address) {
        (Right::HomeNetwork, Some(_)) => NetworkRight::HomeNetwork,
        (Right::HomeNetwork, None) => {
            let app: App = api.get(&path(name)).await?;
            let suggestion = app.network.and_then(|network| network.address);
            let example = suggestion
                .map(|address| format!(", such as {address}"))
                .unwrap_or_default();
            return Err(Failure::usage(format!(
                "the app needs its own address; use --address with one that your router does not hand out{example}"
            )));
        }
        (_, Some(_)) => return Err(Failure::usage("only home-network takes --address; leave it out")),
        (Right::Tunnel, None) => NetworkRight::Tunnel,
        (Right::None, None) => {
            api.send_json(Method::DELETE, &route, &()).await?;
            return out.line(format!("App {name} has no network right."));
        }
    };
    api.send_json(Method::PUT, &route, &Grant { right, address })
        .await?;
    out.note(table::plain(&right.exposes()));
    up::wait(&api, name, out).await
}
