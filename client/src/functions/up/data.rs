//! Uploads a function's data files.

use std::collections::BTreeMap;

use api::{FunctionName, functions::source::DataFile, v1};
use http::{HeaderMap, Method};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::{
    api_client::full_body,
    connection::connect::Api,
    failure::Failure,
    output::{human, out::Out, table},
};

/// The contents of data files, by path.
pub(super) type Data = BTreeMap<String, Vec<u8>>;

/// Whether all nodes support data files.
pub(super) async fn is_supported(api: &Api) -> bool {
    // If the user is not allowed to list the nodes, assume support. The upload then reports any problem.
    let nodes: Vec<v1::Node> = api.get("/api/v1/nodes").await.unwrap_or_default();
    nodes.iter().all(|node| {
        node.version
            .split('.')
            .map(|part| part.parse().unwrap_or(0_u32))
            .ge([0, 8])
    })
}

/// Uploads new and changed data files. Other stored files are kept, because the function may have written them.
pub(super) async fn upload(api: &Api, name: &FunctionName, data: Data, out: &Out) -> Result<(), Failure> {
    if data.is_empty() {
        return Ok(());
    }
    let function = format!("/api/v1/functions/{}/{}", name.namespace(), name.name());
    let stored = api
        .get::<v1::FunctionSource>(&format!("{function}/source"))
        .await?
        .data;
    let others: Vec<&str> = stored
        .keys()
        .map(String::as_str)
        .filter(|path| !data.contains_key(*path))
        .collect();
    if !others.is_empty() {
        out.note(format!(
            "Keeping data files that are not in the folder: {}. You can delete them in the editor.",
            table::plain(&others.join(", "))
        ));
    }
    let mut files = Vec::from_iter(data);
    files.retain(|(path, contents)| stored.get(path) != Some(&DataFile::of(contents)));
    // Upload the files that have become smaller first, to make room for the other files.
    files.sort_by_key(|(path, contents)| {
        stored
            .get(path)
            .is_none_or(|old| old.bytes < contents.len() as u64)
    });
    for (path, contents) in files {
        out.line(format!(
            "Uploading: {path} ({}).",
            human::bytes(contents.len() as u64)
        ))?;
        let url = format!(
            "{function}/files/{}",
            utf8_percent_encode(&path, NON_ALPHANUMERIC)
        );
        let response = api
            .open(Method::PUT, &url, HeaderMap::new(), full_body(contents))
            .await?;
        api.content(response).await.map_err(|failure| {
            Failure::new(
                failure.exit,
                format!(
                    "the code was deployed, but {path} was not uploaded: {}\nTo put the files into an image instead, add --build.",
                    failure.message
                ),
            )
        })?;
    }
    Ok(())
}
