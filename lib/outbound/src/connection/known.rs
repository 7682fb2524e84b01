//! Verifies servers against certificates that a user has supplied.
//!
//! The recipe in Mosquitto's manual produces a version 1 certificate, which names its host only in the subject. `rustls-webpki`
//! rejects such certificates, so they are checked here.

use std::{io, sync::Arc, time::Duration};

use api::message;
use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime, pem::PemObject},
};
use x509_parser::{certificate::X509Certificate, parse_x509_certificate, x509::X509Version};

/// Accepts user-supplied certificates regardless of their names and dates, because users create them by hand and a Pi's
/// clock may be wrong. If a server's certificate is only signed by a user-supplied one, its name and dates are checked.
#[derive(Debug)]
pub(super) struct KnownCertVerifier {
    known: Vec<CertificateDer<'static>>,
    signers: Arc<WebPkiServerVerifier>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl KnownCertVerifier {
    pub(super) fn read(pem: &[u8], provider: Arc<CryptoProvider>) -> io::Result<Self> {
        let known: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
        let known = known.unwrap_or_default();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(known.iter().cloned());
        let algorithms = provider.signature_verification_algorithms;
        let signers = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
        let signers = signers.map_err(|_| {
            io::Error::other(message!(
                "outbound.trusted-certificate-invalid",
                "the trusted certificate cannot be read: it must begin with -----BEGIN CERTIFICATE-----"
            ))
        })?;
        Ok(Self {
            known,
            signers,
            algorithms,
        })
    }

    /// Verifies a certificate that has no subject alternative names. It must be signed directly by a known authority,
    /// be valid now, and have the host name as its common name.
    fn verify_by_common_name(
        &self,
        certificate: &X509Certificate,
        name: &ServerName,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let mut authorities = self.known.iter().filter_map(|known| parse(known).ok());
        let has_signed = |authority: X509Certificate| {
            let (signed, signature) = (
                certificate.tbs_certificate.as_ref(),
                &certificate.signature_value.data,
            );
            (authority.is_ca() || authority.version() == X509Version::V1)
                && matches!(authority.name_constraints(), Ok(None))
                && authority.subject() == certificate.issuer()
                && is_signed_by(&authority, self.algorithms.all, signed, signature)
        };
        if !authorities.any(has_signed) {
            return Err(CertificateError::UnknownIssuer);
        }
        let validity = certificate.validity();
        let [not_before, not_after] = [validity.not_before, validity.not_after].map(|time| {
            UnixTime::since_unix_epoch(Duration::from_secs(time.timestamp().try_into().unwrap_or(0)))
        });
        if now < not_before {
            return Err(CertificateError::NotValidYetContext {
                time: now,
                not_before,
            });
        }
        if now > not_after {
            return Err(CertificateError::ExpiredContext { time: now, not_after });
        }
        let usage = certificate.extended_key_usage();
        if !usage.is_ok_and(|usage| usage.is_none_or(|usage| usage.value.server_auth)) {
            return Err(CertificateError::InvalidPurpose);
        }
        let mut names = certificate.subject().iter_common_name();
        if names.any(|common| {
            common
                .as_str()
                .is_ok_and(|common| common.eq_ignore_ascii_case(&name.to_str()))
        }) {
            Ok(())
        } else {
            Err(CertificateError::NotValidForName)
        }
    }
}

fn parse<'a>(certificate: &'a CertificateDer) -> Result<X509Certificate<'a>, CertificateError> {
    let parsed = parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding);
    Ok(parsed?.1)
}

fn is_signed_by(
    signer: &X509Certificate,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = &signer.public_key().subject_public_key.data;
    let mut algorithms = algorithms.iter();
    algorithms.any(|algorithm| algorithm.verify_signature(key, message, signature).is_ok())
}

impl ServerCertVerifier for KnownCertVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.known.iter().any(|known| known == certificate) {
            let parsed = parse(certificate)?;
            if !matches!(parsed.subject_alternative_name(), Ok(None)) {
                return self
                    .signers
                    .verify_server_cert(certificate, intermediates, name, ocsp, now);
            }
            self.verify_by_common_name(&parsed, name, now)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let mut schemes = self.algorithms.mapping.iter();
        let algorithms = schemes.find(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = algorithms.map_or(&[][..], |(_, algorithms)| algorithms);
        if is_signed_by(&parse(certificate)?, algorithms, message, signed.signature()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let certificate = parse(certificate)?;
        let key = certificate.public_key().raw.into();
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signers.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests;
