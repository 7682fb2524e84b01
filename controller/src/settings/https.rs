//! HTTPS for people and programs: `/api/v1/https`, and the certificates that nodes ask for (docs/operating/https.md).
//!
//! The authority is made when somebody first needs it: from then on, earlier versions of this program cannot read the state.

use api::{
    https::{Certificates, CertificatesRequest, Https, HttpsOnly, KeyedChain},
    secrets::SecretBytes,
    versioned::encode,
};
use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::State,
    response::{IntoResponse, Response},
};
use cluster::{
    Action, SettingsAction,
    settings::https::{HttpsChange, SealedChain},
    state::versions::Release,
};
use http::{HeaderMap, HeaderName, StatusCode, header};
use transport::https::{certify, check, describe, fingerprint, new_authority};

use crate::{
    Controller, VaultError,
    access::auth::SignedIn,
    functions::secrets::read_request,
    http::{ApiError, V1Error, read},
};

/// The header in which the node that took a request tells its port for HTTPS.
pub const HTTPS_PORT: HeaderName = HeaderName::from_static("x-bramble-https-port");

/// Purpose bound to the sealed key of the authority.
const AUTHORITY_PURPOSE: &str = "the authority for HTTPS";

/// Purpose bound to the sealed key of a given certificate.
pub(crate) const GIVEN_PURPOSE: &str = "the given certificate for HTTPS";

impl Controller {
    /// The certificate with its key sealed for `purpose`.
    pub(crate) fn seal_chain(
        &self,
        state: &cluster::State,
        purpose: &str,
        keyed: KeyedChain,
    ) -> Result<SealedChain, VaultError> {
        Ok(SealedChain {
            key: self.vault.seal_for(state, purpose, &keyed.key.0)?,
            chain: keyed.chain,
        })
    }

    /// The certificate with its key in the clear.
    pub(crate) fn open_chain(
        &self,
        state: &cluster::State,
        purpose: &str,
        sealed: &SealedChain,
    ) -> Result<KeyedChain, VaultError> {
        Ok(KeyedChain {
            key: SecretBytes(self.vault.open_for(state, purpose, &sealed.key)?.to_vec()),
            chain: sealed.chain.clone(),
        })
    }

    /// The authority for HTTPS; made now, if there is none.
    async fn https_authority(&self) -> Result<SealedChain, ApiError> {
        if self.state().https().authority.is_none() && self.is_followed() {
            let change = HttpsChange::Authority(self.new_https_authority()?);
            self.sync_server
                .propose(Action::Settings(SettingsAction::ChangeHttps { change }))
                .await;
        }
        let authority = self.state().https().authority.clone();
        authority
            .ok_or_else(|| ApiError::unavailable("HTTPS begins as soon as a Pi leads: try again in a moment"))
    }

    fn new_https_authority(&self) -> Result<SealedChain, ApiError> {
        let state = self.state();
        if !self.all_controllers_have(Release::V0_6) {
            return Err(ApiError::unavailable(
                "HTTPS begins once all controllers are updated",
            ));
        }
        let authority = new_authority(state.name()).map_err(|_| VaultError::Random)?;
        Ok(self.seal_chain(&state, AUTHORITY_PURPOSE, authority)?)
    }

    async fn certificates(
        &self,
        CertificatesRequest { names }: CertificatesRequest,
    ) -> Result<Certificates, ApiError> {
        let authority = self.https_authority().await?;
        let state = self.state();
        let authority = self.open_chain(&state, AUTHORITY_PURPOSE, &authority)?;
        let https = state.https();
        let given = https
            .given
            .as_ref()
            .map(|given| self.open_chain(&state, GIVEN_PURPOSE, given));
        Ok(Certificates {
            revision: https.revision,
            only: https.only,
            own: certify(&authority, &names).map_err(|error| ApiError::unavailable(error.to_string()))?,
            given: given.transpose()?,
            names,
        })
    }

    async fn change_https(&self, user: &str, change: HttpsChange) -> Result<StatusCode, V1Error> {
        self.change(user, SettingsAction::ChangeHttps { change }).await?;
        Ok(StatusCode::NO_CONTENT)
    }
}

/// Answers a node's request for its certificates. Only the leader does: others may not know the latest settings.
pub(crate) async fn answer(controller: &Controller, body: Body) -> Response {
    if !controller.is_followed() {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    let Some(request) = read_request(body).await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let certificates = controller.certificates(request).await;
    certificates
        .map(|certificates| encode(&certificates))
        .into_response()
}

/// GET `/api/v1/https`: certificates and settings.
pub(crate) async fn show(State(controller): State<Controller>, headers: HeaderMap) -> Json<Https> {
    let authority = controller.https_authority().await.ok();
    let state = controller.state();
    let https = state.https();
    Json(Https {
        only: https.only,
        fingerprint: authority.and_then(|authority| fingerprint(&authority.chain)),
        certificate: https.given.as_ref().and_then(|given| describe(&given.chain)),
        port: headers
            .get(HTTPS_PORT)
            .and_then(|port| port.to_str().ok()?.parse().ok()),
    })
}

/// PUT `/api/v1/https`: switches *HTTPS only*. Whoever switches it on has shown that they get in afterwards.
pub(crate) async fn change(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let HttpsOnly { only } = read(&body)?;
    // The node that took the request has checked this header.
    if only
        && headers
            .get("x-forwarded-proto")
            .is_none_or(|kind| kind != "https")
    {
        let words = "HTTPS only can be switched on only over HTTPS, so that you are not locked out: use the address with https://";
        return Err(ApiError::bad_request(words).into());
    }
    controller.change_https(&user, HttpsChange::Only(only)).await
}

/// GET `/api/v1/https/authority`: the certificate that devices are to trust.
pub(crate) async fn authority(State(controller): State<Controller>) -> Result<Response, V1Error> {
    let authority = controller.https_authority().await?;
    let file = format!(
        "attachment; filename=\"{}-authority.crt\"",
        controller.state().name()
    );
    let headers = [
        (header::CONTENT_TYPE, "application/x-x509-ca-cert".to_owned()),
        (header::CONTENT_DISPOSITION, file),
    ];
    Ok((headers, authority.chain).into_response())
}

/// PUT `/api/v1/https/certificate`: serves this certificate for its names.
pub(crate) async fn give(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let given = check(&read(&body)?, controller.clock.wall());
    let given = given.map_err(|error| ApiError::bad_request(error.to_string()))?;
    let given = controller.seal_chain(&controller.state(), GIVEN_PURPOSE, given)?;
    controller
        .change_https(&user, HttpsChange::Given(Some(given)))
        .await
}

/// DELETE `/api/v1/https/certificate`: goes on with the bramble's own certificates alone.
pub(crate) async fn remove(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    controller.change_https(&user, HttpsChange::Given(None)).await
}
