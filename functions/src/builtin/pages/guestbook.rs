//! `guestbook`: a page that visitors can sign. In a bramble, all replicas share one book in the key-value store.
//! Outside a bramble, each replica keeps its own book in memory.

use std::collections::VecDeque;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::{escaped, fill, replica, shared_value};
use crate::builtin::call::{Call, CallError, CallResponse, Reply};

const PAGE: &str = include_str!("guestbook.html");

/// The book's key in the key-value store.
const KEY: &str = "guestbook";

/// The maximum number of entries; the newest are kept.
const MAX_ENTRIES: usize = 200;

/// The size limit for the book. It is small because each new entry rewrites the whole book on every controller's SD
/// card.
const MAX_BOOK_BYTES: usize = 32 * 1024;

const MAX_NAME_CHARS: usize = 40;
const MAX_MESSAGE_CHARS: usize = 500;

/// The maximum number of attempts to add an entry. An attempt fails if another replica changes the book first.
const ATTEMPTS: usize = 20;

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Entry {
    name: String,
    message: String,
    /// Seconds since 1970.
    time: i64,
}

/// The guestbook's entries, newest first.
type Book = VecDeque<Entry>;

/// This replica's in-memory book. Adding an entry takes this lock even if the book is in the key-value store, because
/// taking turns is faster than retrying after write conflicts.
static LOCAL_BOOK: Mutex<Book> = Mutex::const_new(VecDeque::new());

pub(crate) async fn handle(call: Call) -> Reply {
    match call.method.as_str() {
        "POST" => {
            sign(read(&call, Timestamp::now())?).await?;
            // Redirect to the page, so that reloading it does not submit the entry again.
            Ok(CallResponse {
                status: 303,
                ..CallResponse::text("Thank you!\n").with_header("location", "?")
            })
        }
        "GET" | "HEAD" | "" => Ok(match shared_value::open(KEY, "[]").await? {
            Some(stored) => page(&parse(&stored.value)?, true),
            None => page(&*LOCAL_BOOK.lock().await, false),
        }),
        method => Err(CallError::with_status(
            405,
            format!("The guestbook supports GET (read) and POST (sign), but not {method}."),
        )),
    }
}

async fn sign(entry: Entry) -> Result<(), CallError> {
    let mut local = LOCAL_BOOK.lock().await;
    for _ in 0..ATTEMPTS {
        let Some(stored) = shared_value::open(KEY, "[]").await? else {
            local.push_front(entry);
            local.truncate(MAX_ENTRIES);
            return Ok(());
        };
        let mut book = parse(&stored.value)?;
        book.push_front(entry.clone());
        if stored.replace(encode(book)).await? {
            return Ok(());
        }
    }
    Err(CallError::with_status(
        503,
        "Too many people are signing at the same time. Try again.",
    ))
}

fn parse(stored: &[u8]) -> Result<Book, CallError> {
    let damaged =
        || format!("The value stored under `{KEY}` is not a guestbook. Delete it to start a new one.");
    serde_json::from_slice(stored).map_err(|_| CallError::with_status(500, damaged()))
}

/// Serialises the book, dropping the oldest entries until it fits.
fn encode(mut book: Book) -> Vec<u8> {
    book.truncate(MAX_ENTRIES);
    loop {
        let json = serde_json::to_vec(&book).expect("texts and numbers");
        if json.len() <= MAX_BOOK_BYTES || book.pop_back().is_none() {
            return json;
        }
    }
}

fn read(call: &Call, time: Timestamp) -> Result<Entry, CallError> {
    let form = call.form();
    let field = |key: &str, max_chars: usize| {
        let found = form.iter().find(|(name, _)| name == key);
        let text = found.map_or("", |(_, value)| value.as_str()).trim();
        match text.chars().count() {
            0 => Err(CallError::new(format!(
                "The {key} is missing; send name=… and message=… as form fields."
            ))),
            length if length > max_chars => Err(CallError::new(format!(
                "The {key} is too long: the limit is {max_chars} characters."
            ))),
            _ => Ok(text.to_owned()),
        }
    };
    Ok(Entry {
        name: field("name", MAX_NAME_CHARS)?,
        message: field("message", MAX_MESSAGE_CHARS)?,
        time: time.as_second(),
    })
}

fn page(book: &Book, is_shared: bool) -> CallResponse {
    let mut entries = String::new();
    for entry in book {
        entries += &format!(
            "<li><p>{}</p><footer>{}, {} UTC</footer></li>\n",
            escaped(&entry.message),
            escaped(&entry.name),
            Timestamp::from_second(entry.time)
                .unwrap_or_default()
                .strftime("%Y-%m-%d %H:%M"),
        );
    }
    if book.is_empty() {
        entries += "<li><p>Nobody has signed the guestbook yet.</p></li>\n";
    }
    let replica = format!("<strong>{}</strong>", escaped(&replica()));
    let note = if is_shared {
        format!(
            "The bramble stores this guestbook, so all replicas show the same entries. This page \
                 was served by {replica}."
        )
    } else {
        format!(
            "Each replica keeps its own guestbook in memory. This one belongs to {replica}. Other replicas \
             show different entries, and a replica loses its entries when it stops."
        )
    };
    let texts = [
        ("note", note),
        ("count", book.len().to_string()),
        ("entries", entries),
    ];
    let texts: Vec<_> = texts.iter().map(|(name, text)| (*name, text.as_str())).collect();
    CallResponse::html(fill(PAGE, &texts)).with_header("cache-control", "no-store")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signed(form: &str) -> Result<Entry, CallError> {
        read(&Call::post(form.as_bytes(), ""), Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn guestbook_entries_are_html_escaped() {
        let entry = signed("name=%3Cb%3EEve&message=%3Cscript%3Ealert(1)%3C/script%3E").unwrap();
        let page = String::from_utf8(page(&Book::from([entry]), true).body).unwrap();
        assert!(page.contains("&lt;script&gt;alert(1)&lt;/script&gt;"), "{page}");
        assert!(page.contains("&lt;b&gt;Eve, 1970-01-01 00:00 UTC"), "{page}");
        assert!(!page.contains("<script") && !page.contains("<b>"), "{page}");
    }

    #[test]
    fn missing_or_overlong_fields_are_refused() {
        assert!(
            signed("name=Ada")
                .unwrap_err()
                .sentence
                .contains("message is missing")
        );
        assert!(
            signed("name=+&message=x")
                .unwrap_err()
                .sentence
                .contains("name is missing")
        );
        let long = format!("name=Ada&message={}", "x".repeat(501));
        assert!(signed(&long).unwrap_err().sentence.contains("500 characters"));
    }

    #[test]
    fn oversized_guestbook_drops_its_oldest_entries() {
        let entry = |number: usize| Entry {
            name: number.to_string(),
            message: "x".repeat(MAX_MESSAGE_CHARS),
            time: 0,
        };
        let stored = encode((0..MAX_ENTRIES).map(entry).collect());
        let book = parse(&stored).unwrap();
        assert!(
            stored.len() <= MAX_BOOK_BYTES && book.len() > 50,
            "{}",
            book.len()
        );
        assert_eq!(book[0].name, "0");
        assert!(parse(b"17").is_err());
    }
}
