//! Tags the images that Bramble added with their origin and time of last use: `bramble.local/fetched:ID-SECONDS`.
//! Nothing is stored outside Docker.
//!
//! The time is part of the tag because containerd's image store does not update a tag's time when it is set again.

use api::images::ImageOrigin;
use bollard::{
    Docker,
    errors::Error,
    models::ImageInspect,
    query_parameters::{RemoveImageOptions, TagImageOptionsBuilder},
};

use super::super::client::status;

/// Prefix of our tags. No registry has this name.
const OURS: &str = "bramble.local";

/// Precision of the last use, in seconds: a write to the card for each start would be too many.
const PRECISION: i64 = 3600;

/// The content of one of our tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mark {
    /// How the image came here.
    pub(super) brought: ImageOrigin,
    /// When it was last used, in seconds since 1970; `None` where an earlier version of this program set the tag.
    pub(super) used: Option<i64>,
}

impl Mark {
    /// Reads a tag; `None` where it is a user's name for the image.
    pub(super) fn read(tag: &str) -> Option<Self> {
        let (word, which) = tag.strip_prefix(OURS)?.strip_prefix('/')?.split_once(':')?;
        let brought = [ImageOrigin::Fetched, ImageOrigin::Copied, ImageOrigin::Pushed]
            .into_iter()
            .find(|brought| self::word(*brought) == word)?;
        let used = which.split_once('-').and_then(|(_, used)| used.parse().ok());
        Some(Self { brought, used })
    }

    /// Returns whether a new mark would be equivalent.
    fn is_fresh(self, brought: ImageOrigin, now: i64) -> bool {
        self.brought == brought
            && self
                .used
                .is_some_and(|used| (used..used + PRECISION).contains(&now))
    }
}

fn word(brought: ImageOrigin) -> &'static str {
    match brought {
        ImageOrigin::Fetched => "fetched",
        ImageOrigin::Copied => "copied",
        ImageOrigin::Pushed => "pushed",
    }
}

/// Whether a tag is one of ours, and not a name.
pub(super) fn is_ours(tag: &str) -> bool {
    tag.starts_with(OURS)
}

/// Our tags of the image `id`, with their content.
pub(super) async fn of(docker: &Docker, id: &str) -> Result<Vec<(Mark, String)>, Error> {
    let tags = docker.inspect_image(id).await?.repo_tags.unwrap_or_default();
    let marks = tags.into_iter().filter_map(|tag| Some((Mark::read(&tag)?, tag)));
    Ok(marks.collect())
}

/// When the image was last used, in seconds since 1970. Marks of earlier versions have no time: for these it is when
/// Docker last tagged it.
pub(super) fn last_used(image: &ImageInspect) -> i64 {
    let tags = image.repo_tags.iter().flatten();
    let marked = tags.filter_map(|tag| Mark::read(tag)?.used).max();
    let tagged = || {
        let time = image.metadata.as_ref()?.last_tag_time.as_ref()?;
        Some(time.parse::<jiff::Timestamp>().ok()?.as_second())
    };
    marked.or_else(tagged).unwrap_or(0)
}

/// Marks the image `id` as brought by Bramble, and as used now.
pub(super) async fn mark(docker: &Docker, id: &str, brought: ImageOrigin) -> Result<(), Error> {
    let now = jiff::Timestamp::now().as_second();
    let known = of(docker, id).await?;
    if known.iter().any(|(mark, _)| mark.is_fresh(brought, now)) {
        return Ok(());
    }
    let tag = format!("{}-{now}", id.trim_start_matches("sha256:"));
    let options = TagImageOptionsBuilder::default()
        .repo(&format!("{OURS}/{}", word(brought)))
        .tag(&tag)
        .build();
    docker.tag_image(id, Some(options)).await?;
    // The new one first: an image goes with its last tag.
    remove(
        docker,
        known.into_iter().filter(|(mark, _)| mark.brought == brought),
    )
    .await
}

/// Removes these marks, the strongest last: after a failure in between, the image is found again.
pub(super) async fn remove(
    docker: &Docker,
    marks: impl IntoIterator<Item = (Mark, String)>,
) -> Result<(), Error> {
    let mut marks: Vec<_> = marks.into_iter().collect();
    marks.sort();
    for (_, tag) in marks {
        untag(docker, &tag).await?;
    }
    Ok(())
}

/// Removes one name; with the last one the image goes.
pub(super) async fn untag(docker: &Docker, name: &str) -> Result<(), Error> {
    match docker.remove_image(name, None::<RemoveImageOptions>, None).await {
        Ok(_) => Ok(()),
        Err(error) if status(&error) == Some(404) => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::ImageInspectMetadata;

    #[test]
    fn a_mark_says_how_an_image_came_and_when_it_was_used() {
        let read = |tag| Mark::read(tag).map(|mark| (mark.brought, mark.used));
        assert_eq!(
            read("bramble.local/fetched:0a-1800000000"),
            Some((ImageOrigin::Fetched, Some(1_800_000_000)))
        );
        assert_eq!(read("bramble.local/pushed:0a"), Some((ImageOrigin::Pushed, None)));
        for other in [
            "figlet:latest",
            "bramble.local/other:0a",
            "bramble.local/copied@sha256:0a",
        ] {
            assert_eq!(read(other), None, "{other}");
        }
    }

    #[test]
    fn the_last_use_is_what_the_marks_say_and_without_a_time_when_docker_set_them() {
        let image = |tags: &[&str]| ImageInspect {
            repo_tags: Some(tags.iter().map(|tag| (*tag).to_owned()).collect()),
            metadata: Some(ImageInspectMetadata {
                last_tag_time: Some("1970-01-01T00:00:07Z".to_owned()),
            }),
            ..ImageInspect::default()
        };
        assert_eq!(last_used(&image(&["bramble.local/fetched:0a", "x:1"])), 7);
        assert_eq!(
            last_used(&image(&[
                "bramble.local/fetched:0a-5",
                "bramble.local/pushed:0a-3"
            ])),
            5
        );
    }

    #[test]
    fn a_mark_is_set_again_when_it_is_an_hour_old_or_from_a_clock_that_was_wrong() {
        let fresh = |used, now| {
            let mark = Mark {
                brought: ImageOrigin::Copied,
                used,
            };
            mark.is_fresh(ImageOrigin::Copied, now)
        };
        assert!(fresh(Some(1000), 1000) && fresh(Some(1000), 4599));
        assert!(!fresh(Some(1000), 4600) && !fresh(Some(1000), 999) && !fresh(None, 0));
    }
}
