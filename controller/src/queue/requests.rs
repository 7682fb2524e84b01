//! The file format for a batch of queued requests: a one-line JSON index, the bodies, and a checksum.

use api::encoding::versioned::{DecodeError, Versioned, decode, encode};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize, de::Error as _};

use super::callers::Callers;

/// The request of a queued call.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StoredRequest {
    /// `/function/{name}` and everything after it.
    pub(crate) path: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    pub(crate) callers: Callers,
}

impl StoredRequest {
    /// Returns the approximate size of the request in a file.
    pub(super) fn bytes(&self) -> usize {
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| name.as_str().len() + value.len());
        self.path.len() + headers.sum::<usize>() + self.body.len()
    }
}

/// The first line of a file, with one entry per request.
#[derive(Serialize, Deserialize)]
struct Index(Vec<Entry>);

impl Versioned for Index {
    const NAME: &'static str = "file of queued calls";
    const VERSION: u32 = 1;
}

#[derive(Serialize, Deserialize)]
struct Entry {
    path: String,
    headers: Vec<(String, String)>,
    /// Length of the body.
    bytes: usize,
    #[serde(flatten)]
    callers: Callers,
}

/// Encodes requests as a file.
pub(super) fn to_file<'a>(requests: impl Iterator<Item = &'a StoredRequest> + Clone) -> Vec<u8> {
    let entry = |request: &StoredRequest| Entry {
        path: request.path.clone(),
        headers: request
            .headers
            .iter()
            .map(|(name, value)| {
                (
                    name.to_string(),
                    String::from_utf8_lossy(value.as_bytes()).into_owned(),
                )
            })
            .collect(),
        bytes: request.body.len(),
        callers: request.callers.clone(),
    };
    let mut file = encode(&Index(requests.clone().map(entry).collect()));
    file.push(b'\n');
    requests.for_each(|request| file.extend_from_slice(&request.body));
    let sum = crc32fast::hash(&file).to_le_bytes();
    // The line break and checksum add five bytes, and one flipped bit cannot increase a body's recorded length by that
    // amount. A damaged file therefore cannot be mistaken for one without a checksum.
    file.push(b'\n');
    file.extend_from_slice(&sum);
    file
}

/// Decodes a file.
///
/// # Errors
/// [`DecodeError`] if the file is damaged.
pub(super) fn from_file(file: &Bytes) -> Result<Vec<StoredRequest>, DecodeError> {
    let index = file.iter().position(|byte| *byte == b'\n').unwrap_or(file.len());
    let Index(entries) = decode(&file[..index])?;
    let mut offset = index + 1;
    let end = entries
        .iter()
        .fold(offset, |end, entry| end.saturating_add(entry.bytes));
    let is_intact = match file.split_at_checked(end) {
        // The checksum is optional.
        Some((_, [])) => true,
        Some((content, [b'\n', sum @ ..])) => crc32fast::hash(content).to_le_bytes() == *sum,
        _ => false,
    };
    if !is_intact {
        return Err(DecodeError::Malformed {
            name: Index::NAME,
            source: serde_json::Error::custom("checksum mismatch"),
        });
    }
    let request = |entry: Entry| {
        let body_end = offset + entry.bytes;
        // Copy the body, so that a call does not hold the whole file in memory.
        let body = Bytes::copy_from_slice(&file[offset..body_end]);
        offset = body_end;
        let headers = entry.headers.iter().filter_map(|(name, value)| {
            let name = HeaderName::try_from(name).ok()?;
            Some((name, HeaderValue::from_bytes(value.as_bytes()).ok()?))
        });
        StoredRequest {
            path: entry.path,
            headers: headers.collect(),
            body,
            callers: entry.callers,
        }
    };
    Ok(entries.into_iter().map(request).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caller_names_are_stored_separately_from_the_headers() {
        let index = br#"{"v":1,"body":[{"path":"/function/door","headers":[],"bytes":0,"caller":"user:anna","callback_caller":"anonymous"}]}"#;
        let requests = from_file(&[&index[..], b"\n"].concat().into()).unwrap();
        assert_eq!(requests[0].callers.caller.as_deref(), Some("user:anna"));
        assert!(to_file(requests.iter()).starts_with(index));
    }

    #[test]
    fn requests_round_trip_with_any_body() {
        let request = |path: &str, headers: &[(&'static str, &str)], body: &'static [u8]| StoredRequest {
            callers: Callers::default(),
            path: path.to_owned(),
            headers: headers
                .iter()
                .map(|(name, value)| {
                    (
                        HeaderName::from_static(name),
                        HeaderValue::from_bytes(value.as_bytes()).unwrap(),
                    )
                })
                .collect(),
            body: Bytes::from_static(body),
        };
        let requests = [
            request(
                "/function/env?a=b",
                &[("x-a", "1"), ("x-a", "größer")],
                b"\n\0\xff",
            ),
            request("/function/env", &[], b""),
            request("/function/echo/x", &[("content-type", "text/plain")], b"hello"),
        ];
        let file = Bytes::from(to_file(requests.iter()));
        assert_eq!(from_file(&file).unwrap(), requests);
        let prefix = br#"{"v":1,"body":[{"path":"/function/env?a=b","headers":[["x-a","1"],"#;
        assert!(file.starts_with(prefix));
        let without_checksum = file.len() - 5;
        assert_eq!(from_file(&file.slice(..without_checksum)).unwrap(), requests);
        for cut in (0..file.len()).filter(|cut| *cut != without_checksum) {
            assert!(from_file(&file.slice(..cut)).is_err(), "cut at {cut}");
        }
        for bit in 0..file.len() * 8 {
            let mut damaged = file.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(from_file(&damaged.into()).is_err(), "bit {bit}");
        }
    }
}
