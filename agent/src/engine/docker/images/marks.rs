//! Records the origin and last-use time of each image that Bramble added. They are stored in a Docker tag called a
//! *mark*, such as `bramble.local/fetched:ID-SECONDS`. Nothing is stored outside Docker.
//!
//! The time is part of the tag's text, because containerd's image store does not update a tag's timestamp when the tag
//! is set again.

use api::functions::images::ImageOrigin;
use bollard::{
    Docker,
    errors::Error,
    models::ImageInspect,
    query_parameters::{InspectImageOptions, RemoveImageOptions, TagImageOptionsBuilder},
};

use super::super::client::status;

/// Prefix of our tags. No registry has this name.
const TAG_PREFIX: &str = "bramble.local";

/// The precision of the last-use time, in seconds. Updating the time on every container start would wear out the card.
const PRECISION_SECONDS: i64 = 3600;

/// The information stored in one of Bramble's internal image tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mark {
    /// The image's origin.
    pub(super) origin: ImageOrigin,
    /// The time of last use, in seconds since 1970. `None` if the tag has no time.
    pub(super) last_used: Option<i64>,
}

impl Mark {
    /// Parses one of Bramble's internal tags. Returns `None` for a normal image name.
    pub(super) fn read(tag: &str) -> Option<Self> {
        let (name, suffix) = tag.strip_prefix(TAG_PREFIX)?.strip_prefix('/')?.split_once(':')?;
        let origin = [ImageOrigin::Fetched, ImageOrigin::Copied, ImageOrigin::Pushed]
            .into_iter()
            .find(|origin| origin_name(*origin) == name)?;
        let used = suffix.split_once('-').and_then(|(_, used)| used.parse().ok());
        Some(Self {
            origin,
            last_used: used,
        })
    }

    /// Returns whether this mark has the given origin and is recent enough not to need renewing.
    fn is_fresh(self, origin: ImageOrigin, now: i64) -> bool {
        self.origin == origin
            && self
                .last_used
                .is_some_and(|used| (used..used + PRECISION_SECONDS).contains(&now))
    }
}

fn origin_name(origin: ImageOrigin) -> &'static str {
    match origin {
        ImageOrigin::Fetched => "fetched",
        ImageOrigin::Copied => "copied",
        ImageOrigin::Pushed => "pushed",
    }
}

/// Returns whether `tag` is one of Bramble's internal tags rather than a normal image name.
pub(super) fn is_mark(tag: &str) -> bool {
    tag.starts_with(TAG_PREFIX)
}

/// Returns our tags on the image `id`, with their parsed contents.
pub(super) async fn list(docker: &Docker, id: &str) -> Result<Vec<(Mark, String)>, Error> {
    let tags = docker
        .inspect_image(id, None::<InspectImageOptions>)
        .await?
        .repo_tags
        .unwrap_or_default();
    let marks = tags.into_iter().filter_map(|tag| Some((Mark::read(&tag)?, tag)));
    Ok(marks.collect())
}

/// Returns the time of last use, in seconds since 1970. If no mark has a time, returns when Docker last tagged the
/// image.
pub(super) fn last_used(image: &ImageInspect) -> i64 {
    let tags = image.repo_tags.iter().flatten();
    let marked = tags.filter_map(|tag| Mark::read(tag)?.last_used).max();
    let tagged = || {
        let time = image.metadata.as_ref()?.last_tag_time.as_ref()?;
        Some(time.parse::<jiff::Timestamp>().ok()?.as_second())
    };
    marked.or_else(tagged).unwrap_or(0)
}

/// Marks the image `id` as added by Bramble and used now.
pub(super) async fn mark(docker: &Docker, id: &str, origin: ImageOrigin) -> Result<(), Error> {
    let now = jiff::Timestamp::now().as_second();
    let existing = list(docker, id).await?;
    if existing.iter().any(|(mark, _)| mark.is_fresh(origin, now)) {
        return Ok(());
    }
    let tag = format!("{}-{now}", id.trim_start_matches("sha256:"));
    let options = TagImageOptionsBuilder::default()
        .repo(&format!("{TAG_PREFIX}/{}", origin_name(origin)))
        .tag(&tag)
        .build();
    docker.tag_image(id, Some(options)).await?;
    // The new mark is set first, because removing an image's last tag deletes it.
    remove(
        docker,
        existing.into_iter().filter(|(mark, _)| mark.origin == origin),
    )
    .await
}

/// Removes these marks. The mark with the highest-ranking origin is removed last, so that the image can still be found
/// after a partial failure.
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

/// Removes one name. Removing the last name deletes the image.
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
    fn origin_and_last_use_are_parsed_from_internal_tags() {
        let read = |tag| Mark::read(tag).map(|mark| (mark.origin, mark.last_used));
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
    fn last_use_falls_back_to_the_docker_tag_timestamp() {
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
    fn last_use_tag_is_fresh_for_one_hour() {
        let fresh = |used, now| {
            let mark = Mark {
                origin: ImageOrigin::Copied,
                last_used: used,
            };
            mark.is_fresh(ImageOrigin::Copied, now)
        };
        assert!(fresh(Some(1000), 1000) && fresh(Some(1000), 4599));
        assert!(!fresh(Some(1000), 4600) && !fresh(Some(1000), 999) && !fresh(None, 0));
    }
}
