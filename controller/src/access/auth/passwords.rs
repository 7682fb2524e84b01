//! Verifies passwords with argon2id the first time, and with a cached MAC after that.
//!
//! argon2id deliberately takes 19 MiB and several hundred milliseconds on a Pi, which is too slow for every request of a script.
//! After a successful check, the MAC of user, password and hash is cached under a key generated at startup. Changing the password
//! changes the hash, which invalidates the MAC.

use std::{collections::HashMap, sync::Arc};

use cluster::access::users::MAX_USERS;
use hmac::{Hmac, KeyInit, Mac};
use parking_lot::Mutex;
use sha2::Sha256;
use subtle::ConstantTimeEq;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of password checks that may be running or waiting. Checks run one at a time, and each uses 19 MiB
/// for several hundred milliseconds.
const MAX_CHECKS: usize = 8;

/// Why a password could not be checked or hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// Too many checks are in progress.
    #[error("too many passwords are being checked at once")]
    Busy,
    /// The password could not be hashed.
    #[error(transparent)]
    Hash(#[from] password::HashError),
}

/// Checks passwords and caches successful checks.
pub(super) struct PasswordCheck {
    key: [u8; 32],
    /// The MAC of the last valid credentials, by user.
    cache: Mutex<HashMap<String, [u8; 32]>>,
    running: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
}

impl std::fmt::Debug for PasswordCheck {
    /// Omits the key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PasswordCheck").finish_non_exhaustive()
    }
}

impl Default for PasswordCheck {
    fn default() -> Self {
        let mut key = [0; 32];
        getrandom::fill(&mut key).expect("the kernel has random numbers");
        Self {
            key,
            cache: Mutex::default(),
            running: Arc::new(Semaphore::new(1)),
            waiting: Arc::new(Semaphore::new(MAX_CHECKS)),
        }
    }
}

impl PasswordCheck {
    fn mac(&self, user: &str, password: &str, hash: &str) -> [u8; 32] {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.key).expect("HMAC takes keys of any length");
        for part in [user, password, hash] {
            mac.update(&(part.len() as u64).to_le_bytes());
            mac.update(part.as_bytes());
        }
        mac.finalize().into_bytes().into()
    }

    /// Returns whether credentials with this MAC have already been verified.
    fn is_cached(&self, user: &str, mac: Option<&[u8; 32]>) -> bool {
        let cache = self.cache.lock();
        mac.zip(cache.get(user))
            .is_some_and(|(mac, cached)| bool::from(mac.ct_eq(cached)))
    }

    /// Caches verified credentials. Entries for deleted users are not removed individually, so the whole cache is
    /// cleared when it grows too large.
    fn add_to_cache(&self, user: String, mac: [u8; 32]) {
        let mut cache = self.cache.lock();
        if cache.len() > MAX_USERS {
            cache.clear();
        }
        cache.insert(user, mac);
    }

    /// Waits until no other password is being checked or hashed.
    async fn acquire(&self) -> Result<[OwnedSemaphorePermit; 2], PasswordError> {
        let busy = |_| PasswordError::Busy;
        let queue_slot = self.waiting.clone().try_acquire_owned().map_err(busy)?;
        let turn = self.running.clone().acquire_owned().await;
        Ok([queue_slot, turn.map_err(|_| PasswordError::Busy)?])
    }

    /// Runs `compute`, which hashes a password or derives a key, in the same queue as the checks.
    ///
    /// # Errors
    /// [`PasswordError::Busy`] if too many checks are in progress.
    pub(super) async fn hash<T: Send + 'static>(
        &self,
        compute: impl FnOnce() -> Result<T, password::HashError> + Send + 'static,
    ) -> Result<T, PasswordError> {
        let permits = self.acquire().await?;
        let hash = tokio::task::spawn_blocking(move || {
            let _permits = permits;
            compute()
        });
        Ok(hash.await.map_err(|_| password::HashError)??)
    }

    /// Returns whether `password` matches the `hash` of `user`. For an unknown user, `hash` is `None`. The check then
    /// takes just as long, so its timing does not reveal which users exist.
    ///
    /// # Errors
    /// [`PasswordError::Busy`] if too many checks are in progress.
    pub(super) async fn check(
        self: &Arc<Self>,
        user: &str,
        password: String,
        hash: Option<String>,
    ) -> Result<bool, PasswordError> {
        let mac = hash.as_ref().map(|hash| self.mac(user, &password, hash));
        if self.is_cached(user, mac.as_ref()) {
            return Ok(true);
        }
        let permits = self.acquire().await?;
        // Another request with the same credentials may have been checked in the meantime.
        if self.is_cached(user, mac.as_ref()) {
            return Ok(true);
        }
        let (check, user) = (Arc::clone(self), user.to_owned());
        // The check finishes and its result is cached even if the client disconnects. Otherwise a client with a short
        // timeout could never sign in on a busy Pi.
        let is_valid = tokio::task::spawn_blocking(move || {
            let _permits = permits;
            let Some(hash) = hash else {
                _ = password::hash(&password);
                return false;
            };
            let is_valid = password::verify(&password, &hash);
            if let (true, Some(mac)) = (is_valid, mac) {
                check.add_to_cache(user, mac);
            }
            is_valid
        });
        Ok(is_valid.await.map_err(|_| password::HashError)?)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn repeated_checks_accept_only_the_correct_password() {
        let check = Arc::<PasswordCheck>::default();
        let hash = password::hash("correct horse").unwrap();
        for _ in 0..2 {
            assert_eq!(
                check
                    .check("admin", "correct horse".to_owned(), Some(hash.clone()))
                    .await,
                Ok(true)
            );
            assert_eq!(
                check
                    .check("admin", "wrong horse".to_owned(), Some(hash.clone()))
                    .await,
                Ok(false)
            );
        }
    }

    #[tokio::test]
    async fn changing_a_password_invalidates_the_old_one_immediately() {
        let check = Arc::<PasswordCheck>::default();
        let (old, new) = (password::hash("old").unwrap(), password::hash("new").unwrap());
        assert_eq!(check.check("admin", "old".to_owned(), Some(old)).await, Ok(true));
        assert_eq!(check.check("admin", "old".to_owned(), Some(new)).await, Ok(false));
    }

    #[test]
    fn password_cache_size_is_bounded() {
        let check = PasswordCheck::default();
        for user in 0..3 * MAX_USERS {
            check.add_to_cache(user.to_string(), [1; 32]);
            assert!(check.is_cached(&user.to_string(), Some(&[1; 32])));
        }
        assert!(check.cache.lock().len() <= MAX_USERS + 1);
    }

    #[tokio::test]
    async fn an_unknown_user_is_refused() {
        assert_eq!(
            Arc::<PasswordCheck>::default()
                .check("nobody", "x".to_owned(), None)
                .await,
            Ok(false)
        );
    }

    #[tokio::test]
    async fn cancelled_password_check_still_caches_its_result() {
        let check = Arc::<PasswordCheck>::default();
        let hash = password::hash("correct horse").unwrap();
        let attempt = check.check("admin", "correct horse".to_owned(), Some(hash.clone()));
        assert!(
            timeout(Duration::ZERO, attempt).await.is_err(),
            "the check should still be running"
        );
        let mac = check.mac("admin", "correct horse", &hash);
        wait::until_async("the check to finish", async || {
            check.is_cached("admin", Some(&mac))
        })
        .await;
    }
}
