//! Uploads a function's data files.

use std::collections::BTreeMap;

use api::{
    FunctionName,
    functions::source::{DataFile, Source, database_of},
    v1,
};
use http::{HeaderMap, Method};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::{
    api_client::full_body,
    connection::connect::Api,
    failure::Failure,
    functions::describe,
    output::{human, out::Out, table},
};

/// The contents of data files, by path.
pub(super) type Data = BTreeMap<String, Vec<u8>>;

/// Fetches the function's current files.
pub(super) async fn stored(api: &Api, name: &FunctionName) -> Result<v1::FunctionSource, Failure> {
    api.get(&format!("{}/source", describe::path(name))).await
}

/// Names the stored data files that a deployment keeps, because the function may have written them.
pub(super) fn report_others(stored: &v1::FunctionSource, source: &Source, data: &Data, out: &Out) {
    let is_local = |path: &str| data.contains_key(path) || source.files.contains_key(path);
    let mut others = Vec::from_iter(stored.data.keys().map(String::as_str));
    others.retain(|path| !is_local(path) && !is_local(database_of(path)));
    if !others.is_empty() {
        out.note(format!(
            "Keeping data files that are not in the folder: {}. You can delete them in the editor.",
            table::plain(&others.join(", "))
        ));
    }
}

/// Returns the files to upload, in order. Uploading a database sets its stored journals aside, so the folder's
/// journals always follow it.
fn changed(stored: &v1::FunctionSource, data: Data) -> Vec<(String, Vec<u8>)> {
    let mut grows = BTreeMap::<String, bool>::new();
    for (path, contents) in &data {
        let old = stored.data.get(path);
        if old != Some(&DataFile::of(contents)) || stored.is_superseded(path, contents) {
            *grows.entry(database_of(path).to_owned()).or_default() |=
                old.is_none_or(|old| old.bytes < contents.len() as u64);
        }
    }
    let mut files = Vec::from_iter(data);
    files.retain(|(path, _)| grows.contains_key(database_of(path)));
    // Upload the files that have become smaller first, to make room for the other files.
    files.sort_by_key(|(path, _)| grows[database_of(path)]);
    files
}

/// Uploads new and changed data files.
pub(super) async fn upload(api: &Api, name: &FunctionName, data: Data, out: &Out) -> Result<(), Failure> {
    if data.is_empty() {
        return Ok(());
    }
    let function = describe::path(name);
    let files = changed(&stored(api, name).await?, data);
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
        let body = api.content(response).await.map_err(|failure| {
            Failure::new(
                failure.exit,
                format!(
                    "the code was deployed, but {path} was not uploaded: {}\nTo put the files into an image instead, add --build.",
                    failure.message
                ),
            )
        })?;
        // New sets of earlier files are reported together, after the last upload.
        if let Ok(v1::FilesSaved {
            earlier: None,
            notice: Some(notice),
            ..
        }) = serde_json::from_slice(&body)
        {
            out.note(table::plain(&notice.text.sentence()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn shrinking_files_go_first_and_journals_follow_their_database() {
        let old = DataFile::of(b"old");
        let data = json!({"a.db": old, "a.db-wal": old, "same": old, "shrinks": old});
        let stored = json!({"runtime": "python", "version": 1, "files": {}, "versions": [], "data": data});
        let local = [
            ("a.db", "larger"),
            ("a.db-wal", "old"),
            ("same", "old"),
            ("shrinks", ""),
        ];
        let local = Data::from(local.map(|(path, text)| (path.to_owned(), text.as_bytes().to_vec())));
        let files = changed(&from_value(stored).unwrap(), local);
        assert_eq!(
            Vec::from_iter(files.into_iter().map(|file| file.0)),
            ["shrinks", "a.db", "a.db-wal"]
        );
    }
}
