//! Finds the user who should own a service's host folders. User ids have to be read from the image.

use std::{io::Read as _, pin::pin};

use api::Generation;
use bollard::{
    Docker, errors::Error, models::ContainerCreateBody, query_parameters::DownloadFromContainerOptionsBuilder,
};
use futures_util::TryStreamExt as _;

use super::{
    super::{DockerEngine, client::status, labels},
    tool,
};
use crate::engine::EngineError;

/// The name of the container that is created, but never started, to read an image's files.
const TOOL: &str = "owners";

/// The maximum number of bytes to read from an archive.
const MAX_BYTES: usize = 256 << 10;

/// A user id and a group id.
type Owner = (u32, u32);

impl DockerEngine {
    /// Returns a non-root owner for each path, if there is one. This is the service's `user`, which defaults to the
    /// image's user. If that is root or unknown, it is the path's owner in the image.
    pub(crate) async fn mount_owners(
        &self,
        copy: Generation,
        image: &str,
        user: Option<&str>,
        paths: &[&str],
    ) -> Result<Vec<Option<Owner>>, EngineError> {
        let connection = self.connection()?;
        let mut labels = self.copy_labels(copy);
        labels.insert(labels::TOOL.to_owned(), TOOL.to_owned());
        let body = ContainerCreateBody {
            image: Some(image.to_owned()),
            entrypoint: Some(vec!["/never-started".to_owned()]),
            user: user.map(str::to_owned),
            labels: Some(labels),
            network_disabled: Some(true),
            ..ContainerCreateBody::default()
        };
        let find = async {
            let id = self
                .create_named(&connection, &self.tool_name(copy, TOOL), body)
                .await?;
            let owners = owners_in(&connection.docker, &id, paths).await;
            tool::remove(&connection.docker, &id).await?;
            owners
        };
        find.await.map_err(|error| self.app_error(error))
    }
}

async fn owners_in(docker: &Docker, id: &str, paths: &[&str]) -> Result<Vec<Option<Owner>>, Error> {
    let config = docker.inspect_container(id, None).await?.config;
    let user = config.and_then(|config| config.user).unwrap_or_default();
    let (_, users) = read(docker, id, "/etc/passwd").await?;
    let (_, groups) = read(docker, id, "/etc/group").await?;
    let is_not_root = |(user, _): &Owner| *user != 0;
    let user = resolve_owner(&user, &users, &groups).filter(is_not_root);
    let mut owners = Vec::new();
    for path in paths {
        owners.push(match user {
            Some(_) => user,
            None => Some(read(docker, id, path).await?.0).filter(is_not_root),
        });
    }
    Ok(owners)
}

/// Returns the owner of `path` in the container, and the start of its content. A missing path is treated as an empty
/// file owned by root.
async fn read(docker: &Docker, id: &str, path: &str) -> Result<(Owner, String), Error> {
    let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
    let mut chunks = pin!(docker.download_from_container(id, Some(options)));
    let mut archive = Vec::new();
    while archive.len() < MAX_BYTES {
        match chunks.try_next().await {
            Ok(Some(chunk)) => archive.extend_from_slice(&chunk),
            Err(error) if status(&error) != Some(404) => return Err(error),
            _ => break,
        }
    }
    Ok(first_entry(&archive).unwrap_or_default())
}

fn first_entry(archive: &[u8]) -> Option<(Owner, String)> {
    let mut archive = tar::Archive::new(archive);
    let mut entry = archive.entries().ok()?.next()?.ok()?;
    let [user, group] = [entry.header().uid(), entry.header().gid()].map(|id| u32::try_from(id.ok()?).ok());
    let mut content = Vec::new();
    _ = entry.read_to_end(&mut content);
    Some(((user?, group?), String::from_utf8_lossy(&content).into_owned()))
}

/// Resolves `USER[:GROUP]` as Docker does, given the text of `/etc/passwd` and `/etc/group`.
fn resolve_owner(setting: &str, users: &str, groups: &str) -> Option<Owner> {
    let field = |table: &str, key: &str, index: usize| -> Option<u32> {
        let mut rows = table.lines().map(|line| Vec::from_iter(line.split(':')));
        let row = rows.find(|row| row.first() == Some(&key) || row.get(2) == Some(&key))?;
        row.get(index)?.parse().ok()
    };
    let id = |table: &str, key: &str| key.parse().ok().or_else(|| field(table, key, 2));
    let (user, group) = setting.split_once(':').unwrap_or((setting, ""));
    let group = match group {
        "" => field(users, user, 3).unwrap_or(0),
        _ => id(groups, group)?,
    };
    Some((id(users, user)?, group))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_and_groups_are_found_by_name_or_number() {
        let (users, groups) = (
            "root:x:0:0::/:/bin/sh\n\nweb:x:33:34::/:/bin/sh\n",
            "video:x:44:\n",
        );
        for (setting, expected) in [
            ("web", Some((33, 34))),
            ("33", Some((33, 34))),
            ("472", Some((472, 0))),
            ("web:video", Some((33, 44))),
            ("5:6", Some((5, 6))),
            ("nobody", None),
            ("", None),
        ] {
            assert_eq!(resolve_owner(setting, users, groups), expected, "{setting}");
        }
    }
}
