//! `bramble app logs`.

use std::io;

use api::apps::sync::LogLine;
use bytes::Bytes;
use clap::Args;
use futures_util::TryStreamExt;
use http::{HeaderMap, Method};
use http_body_util::BodyExt;
use tokio::io::AsyncBufReadExt;
use tokio_util::io::StreamReader;

use super::{Named, manage::encoded, path};
use crate::{
    api_client::full_body,
    failure::{Exit, Failure},
    output::{out::Out, table},
};

/// Arguments of `app logs`.
#[derive(Args, Debug)]
pub(crate) struct LogsArgs {
    #[command(flatten)]
    app: Named,

    /// Show only this service
    service: Option<String>,

    /// The number of earlier lines to show
    #[arg(long, value_name = "LINES", default_value_t = 100)]
    tail: u32,

    /// Keep showing new lines
    #[arg(long, short)]
    follow: bool,
}

pub(super) async fn logs(
    LogsArgs {
        app,
        service,
        tail,
        follow,
    }: LogsArgs,
    out: &Out,
) -> Result<(), Failure> {
    let api = app.target.connect(None).await?;
    let service = service
        .map(|name| format!("&service={}", encoded(&name)))
        .unwrap_or_default();
    let path = format!("{}/logs?tail={tail}&follow={follow}{service}", path(&app.name));
    let response = api
        .open(Method::GET, &path, HeaderMap::new(), full_body(Bytes::new()))
        .await?;
    if !response.status().is_success() {
        return Err(api.refusal(response).await);
    }
    let mut lines =
        StreamReader::new(response.into_body().into_data_stream().map_err(io::Error::other)).lines();
    let interrupted = |error| Failure::new(Exit::Unreachable, format!("the logs were interrupted: {error}"));
    while let Some(line) = lines.next_line().await.map_err(interrupted)? {
        if let Ok(LogLine {
            service,
            timestamp,
            text,
        }) = serde_json::from_str(&line)
        {
            out.line(table::plain(&format!(
                "{timestamp} {service} | {}",
                text.trim_end()
            )))?;
        }
    }
    Ok(())
}
