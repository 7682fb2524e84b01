//! Formats notifications for webhooks and ntfy.

use api::{nodes::sensors::Severity, problems::NotificationFormat};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use cluster::problems::Notice;
use http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::{Value, json};

/// The size limit for a message, which leaves room for the title and a link within Discord's limit of 2,000
/// characters. ntfy allows 4,096 bytes.
const MAX_MESSAGE_BYTES: usize = 1500;

/// One message: a group of alerts, a group of all-clears, or a test if there are no notices.
#[derive(Debug)]
pub(super) struct Notification<'a> {
    /// The notification's id, which stays the same across retries.
    id: String,
    notices: &'a [Notice],
}

impl<'a> Notification<'a> {
    pub(super) fn new(notices: &'a [Notice]) -> Self {
        let id = match notices.last() {
            Some(last) => format!("{}-{}", last.at.millis(), last.number),
            None => format!("test-{}", fastrand::u32(..)),
        };
        Self { id, notices }
    }

    /// Returns the headers and body of the request. `portal` is the portal's URL, if it is known.
    pub(super) fn render(
        &self,
        format: NotificationFormat,
        bramble: &str,
        portal: Option<&str>,
    ) -> (HeaderMap, String) {
        let (title, mut message) = (format!("[{bramble}] {}", self.title()), self.message());
        let url = portal
            .zip(self.page())
            .map(|(portal, page)| format!("{portal}{page}"));
        if let Some(url) = &url {
            message.extend(["\n", url.as_str()]);
        }
        let is_serious = self
            .notices
            .iter()
            .any(|notice| notice.problem.details.severity == Severity::Serious);
        let (status, tag, priority) = match self.notices.first() {
            None => ("test", "bell", "default"),
            Some(notice) if notice.resolved => ("resolved", "white_check_mark", "default"),
            Some(_) if is_serious => ("problem", "rotating_light", "high"),
            Some(_) => ("problem", "warning", "default"),
        };
        match format {
            NotificationFormat::Ntfy => {
                let title = header_text(title);
                let mut pairs = vec![
                    ("content-type", "text/plain; charset=utf-8"),
                    ("title", title.as_str()),
                    ("tags", tag),
                    ("priority", priority),
                ];
                pairs.extend(url.as_deref().map(|url| ("click", url)));
                (headers(&pairs), message)
            }
            NotificationFormat::Webhook => {
                let full_text = format!("{title}\n{message}");
                let body = json!({
                    "notification_id": self.id,
                    "bramble": bramble,
                    "status": status,
                    "title": title,
                    "message": message,
                    "problems": self.notices.iter().map(entry).collect::<Vec<_>>(),
                    // Slack reads `text`, and Discord reads `content`. A quoted function error must not trigger an
                    // @-mention in either service.
                    "text": full_text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
                    "content": full_text,
                    "allowed_mentions": {"parse": []},
                });
                (headers(&[("content-type", "application/json")]), body.to_string())
            }
        }
    }

    /// Returns the portal page that an alert leads to.
    fn page(&self) -> Option<&str> {
        match self.notices {
            [one] if !one.resolved => Some(one.problem.details.link.as_str()),
            [first, ..] if !first.resolved => Some("/ui/problems"),
            _ => None,
        }
    }

    fn title(&self) -> String {
        match self.notices {
            [] => "Test notification".to_owned(),
            [one] if one.resolved => format!("Resolved: {}", one.problem.details.title),
            [one] => one.problem.details.title.to_string(),
            [first, ..] if first.resolved => format!("{} problems resolved", self.notices.len()),
            all => format!("{} problems", all.len()),
        }
    }

    /// Describes every problem in full if there is room, and otherwise lists as many titles as fit.
    fn message(&self) -> String {
        if self.notices.is_empty() {
            return "Notifications work. You will get one message when a problem begins, and one when it ends.".to_owned();
        }
        let describe = |notice: &Notice| {
            let details = &notice.problem.details;
            if notice.resolved {
                format!("Resolved: {}.", details.title)
            } else {
                format!("{}. {} {}", details.title, details.text, details.fix)
            }
        };
        let full = self.notices.iter().map(describe).collect::<Vec<_>>().join("\n\n");
        if full.len() <= MAX_MESSAGE_BYTES {
            return full;
        }
        let mut titles = String::new();
        for (shown, notice) in self.notices.iter().enumerate() {
            let title = &notice.problem.details.title;
            if titles.len() + title.len() > MAX_MESSAGE_BYTES {
                return format!("{titles}… and {} more", self.notices.len() - shown);
            }
            titles.extend([title.as_str(), "\n"]);
        }
        titles
    }
}

fn entry(notice: &Notice) -> Value {
    let details = &notice.problem.details;
    json!({
        "id": details.id,
        "kind": details.kind,
        "severity": details.severity,
        "title": details.title,
        "text": details.text,
        "fix": details.fix,
        "link": details.link,
        "time": notice.at.to_rfc3339(),
    })
}

/// Encodes anything but printable ASCII according to RFC 2047, which ntfy decodes.
fn header_text(text: String) -> String {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        text
    } else {
        format!("=?UTF-8?B?{}?=", STANDARD.encode(text))
    }
}

fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
    let pairs = pairs.iter();
    pairs
        .filter_map(|(name, value)| {
            Some((
                HeaderName::from_static(name),
                HeaderValue::from_bytes(value.as_bytes()).ok()?,
            ))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use api::Timestamp;
    use cluster::problems::Problem;

    use super::*;

    fn alerts(count: usize, text: &str) -> Vec<Notice> {
        let texts = ["pi-1 is offline", text, "Plug it in."].map(Into::into);
        let problem = Problem::new("node-lost:pi-1", Severity::Serious, "/ui/", texts);
        vec![
            Notice {
                number: 1,
                at: Timestamp::default(),
                resolved: false,
                problem
            };
            count
        ]
    }

    fn webhook(notices: &[Notice]) -> Value {
        serde_json::from_str(
            &Notification::new(notices)
                .render(NotificationFormat::Webhook, "Shed", Some("http://shed.local"))
                .1,
        )
        .unwrap()
    }

    #[test]
    fn error_text_cannot_trigger_chat_mentions() {
        let body = webhook(&alerts(1, "<!channel> @everyone"));
        assert!(body["text"].as_str().unwrap().contains("&lt;!channel&gt;"));
        assert_eq!(body["allowed_mentions"], json!({"parse": []}));
    }

    #[test]
    fn any_number_of_problems_fits_into_a_discord_message() {
        for count in [0, 1, 2, 3, 256] {
            let body = webhook(&alerts(count, &"ü".repeat(5000)));
            assert!(body["content"].as_str().unwrap().len() <= 2000);
            assert_eq!(body["problems"].as_array().unwrap().len(), count);
        }
    }

    #[test]
    fn ntfy_gets_plain_text_and_an_ascii_title() {
        let notices = alerts(1, "It is off.");
        let render = |name| {
            Notification::new(&notices).render(NotificationFormat::Ntfy, name, Some("http://shed.local"))
        };
        let (headers, body) = render("Shed");
        assert_eq!(
            body,
            "pi-1 is offline. It is off. Plug it in.\nhttp://shed.local/ui/"
        );
        assert_eq!(headers["click"], "http://shed.local/ui/");
        assert_eq!(headers["title"], "[Shed] pi-1 is offline");
        assert_eq!(headers["priority"], "high");
        assert!(
            render("Küche").0["title"]
                .to_str()
                .unwrap()
                .starts_with("=?UTF-8?B?")
        );
    }
}
