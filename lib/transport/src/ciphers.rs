//! Chooses the cryptography library, and the fastest cipher suite for this CPU.

use std::sync::{Arc, LazyLock};

use rustls::{
    SupportedCipherSuite,
    crypto::{CryptoProvider, ring},
};

/// Returns the cryptography of every TLS connection, with its default cipher suites.
#[expect(
    deprecated,
    reason = "ring has no post-quantum algorithms, but deny.toml rules out the alternative"
)]
pub fn default_provider() -> CryptoProvider {
    ring::default_provider()
}

/// Returns whether the CPU has AES instructions. Models before the Pi 5 lack them, which makes ChaCha20-Poly1305
/// several times faster than AES.
fn has_aes(cpuinfo: &str) -> bool {
    cpuinfo
        .lines()
        .filter(|line| line.starts_with("flags") || line.starts_with("Features"))
        .any(|line| line.split_whitespace().any(|feature| feature == "aes"))
}

static CPU_HAS_AES: LazyLock<bool> =
    LazyLock::new(|| has_aes(&std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default()));

/// Returns whether this CPU lacks AES instructions. If so, this node enforces its own cipher order when it acts as a
/// server.
pub(crate) fn lacks_aes() -> bool {
    !*CPU_HAS_AES
}

/// Returns the cipher suites, fastest first.
fn suites(has_aes: bool) -> Vec<SupportedCipherSuite> {
    let (chacha, aes) = (
        ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        ring::cipher_suite::TLS13_AES_128_GCM_SHA256,
    );
    if has_aes {
        vec![aes, chacha]
    } else {
        vec![chacha, aes]
    }
}

/// Returns a crypto provider that prefers the fastest cipher suite for this CPU.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        cipher_suites: suites(*CPU_HAS_AES),
        ..default_provider()
    })
}

#[cfg(test)]
mod tests {
    use rustls::CipherSuite;

    use super::*;

    #[test]
    fn aes_support_is_detected_from_cpuinfo() {
        assert!(!has_aes(
            "model name : ARMv8\nFeatures\t: fp asimd evtstrm crc32 cpuid\n"
        ));
        assert!(has_aes(
            "Features\t: fp asimd evtstrm aes pmull sha1 sha2 crc32 atomics\n"
        ));
        assert!(has_aes("flags\t\t: fpu vme aes avx\n"));
        assert!(!has_aes(""));
    }

    #[test]
    fn chacha20_is_preferred_without_hardware_aes() {
        let names = |has_aes| {
            suites(has_aes)
                .iter()
                .map(|suite| suite.suite())
                .collect::<Vec<_>>()
        };
        let (chacha, aes) = (
            CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
            CipherSuite::TLS13_AES_128_GCM_SHA256,
        );
        assert_eq!(names(false), [chacha, aes]);
        assert_eq!(names(true), [aes, chacha]);
    }
}
