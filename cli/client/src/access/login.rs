//! `bramble login` and `bramble logout`.

use std::time::Duration;

use api::v1;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use clap::Args;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};

use crate::{
    api_client::ApiClient,
    connection::{connect::Target, gateway, logins::LoginFile},
    failure::{Exit, Failure},
    output::out::Out,
    passwords,
};

/// Timeout for checking a password.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Arguments of `login`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble login
  bramble login -g http://pi-4b-7f2a.local:8080 -u admin
  bramble login --password-stdin <password.txt

You can use a token (`bramble token create`) instead of a password. The login is saved in
~/.openfaas/config.yml, or in the folder set by OPENFAAS_CONFIG, and is shared with faas-cli.")]
pub(crate) struct LoginArgs {
    #[command(flatten)]
    target: Target,

    /// User name [default: admin, or the owner of the token]
    #[arg(short, long)]
    username: Option<String>,

    /// Read the password from standard input
    #[arg(long, conflicts_with = "password")]
    password_stdin: bool,

    /// Password; visible to other users of this computer, so prefer the prompt or --password-stdin
    #[arg(short, long, allow_hyphen_values = true)]
    password: Option<String>,
}

/// Arguments of `logout`.
#[derive(Args, Debug)]
#[command(after_help = "Example:
  bramble logout -g http://bramble.local")]
pub(crate) struct LogoutArgs {
    #[command(flatten)]
    target: Target,
}

/// Prompts for a password, and saves it if the gateway accepts it.
pub(crate) async fn login(args: LoginArgs, out: &Out) -> Result<(), Failure> {
    let username = args.username.as_deref().unwrap_or("admin");
    if username.is_empty() || username.contains(':') {
        return Err(Failure::usage(
            "the user name must not be empty or contain a colon",
        ));
    }
    let url = args.target.url(None, None).await?;
    if gateway::is_exposed(&url) {
        out.note(format!(
            "Warning: the connection to {url} is not encrypted, so others can read the password. Use https:// if possible."
        ));
    }
    let password = password(&args, username, &url, out)?;
    if password.is_empty() {
        return Err(Failure::usage("the password is empty"));
    }
    let user = if args.username.is_none() && api::access::tokens::is_token(&password) {
        owner(&args, &url, &password).await?
    } else {
        username.to_owned()
    };
    let token = STANDARD.encode(format!("{user}:{password}"));
    check(&args, &url, &token).await?;
    let file = LoginFile::for_current_user();
    let mut logins = file.read()?;
    logins.put(&url, &token);
    file.write(&logins)?;
    out.line(format!(
        "Signed in to {url} as {user} (saved in {}).",
        file.path().display()
    ))
}

/// Returns the owner of a token.
async fn owner(args: &LoginArgs, url: &str, token: &str) -> Result<String, Failure> {
    let failure = |error| Failure::from_client_error(error, url, true);
    let client = ApiClient::with_token(url, None, args.target.trust()).map_err(failure)?;
    let mut bearer = HeaderValue::from_str(&format!("Bearer {token}"))
        .map_err(|_| Failure::usage("the token contains invalid characters"))?;
    bearer.set_sensitive(true);
    let headers = HeaderMap::from_iter([(header::AUTHORIZATION, bearer)]);
    let response = client
        .send_with(
            Method::GET,
            "/api/v1/session",
            headers,
            Bytes::new(),
            LOGIN_TIMEOUT,
        )
        .await
        .map_err(failure)?;
    let session = serde_json::from_slice::<v1::Session>(&response.body).ok();
    let session = session.filter(|_| response.status == StatusCode::OK);
    session.map(|session| session.user).ok_or_else(|| {
        let message = format!("{url} rejected the token: {}.", response.error_text());
        Failure::new(Exit::NotSignedIn, message)
    })
}

/// Checks that the gateway accepts the password.
async fn check(args: &LoginArgs, url: &str, token: &str) -> Result<(), Failure> {
    let failure = |error| Failure::from_client_error(error, url, true);
    let client = ApiClient::with_token(url, Some(token), args.target.trust()).map_err(failure)?;
    let json = HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static("application/json"))]);
    let response = client
        .send_with(
            Method::GET,
            "/system/functions",
            json,
            Bytes::new(),
            LOGIN_TIMEOUT,
        )
        .await
        .map_err(failure)?;
    match response.status {
        StatusCode::OK => Ok(()),
        StatusCode::UNAUTHORIZED => Err(Failure::new(
            Exit::NotSignedIn,
            format!("Incorrect user name or password for {url}."),
        )),
        StatusCode::NOT_FOUND => Err(Failure::failed(format!(
            "{url} responded, but it is not a bramble. Check the port: nodes listen on 8080, and Pis also \
             on 80."
        ))),
        StatusCode::SERVICE_UNAVAILABLE => Err(Failure::failed(format!(
            "{url} is not ready yet: {} Try again in a moment.",
            response.error_text()
        ))),
        status => Err(Failure::failed(format!(
            "{url} returned {status}: {}",
            response.error_text()
        ))),
    }
}

fn password(args: &LoginArgs, user: &str, url: &str, out: &Out) -> Result<String, Failure> {
    if let Some(password) = &args.password {
        out.note(
            "Warning: other users of this computer can see a password on the command line. Omit it to be \
             prompted, or use --password-stdin.",
        );
        return Ok(password.clone());
    }
    if args.password_stdin {
        passwords::from_stdin()
    } else {
        passwords::ask(&format!("Password for {user} at {url}"))
    }
}

/// Removes a saved login.
pub(crate) async fn logout(args: LogoutArgs, out: &Out) -> Result<(), Failure> {
    let file = LoginFile::for_current_user();
    let mut logins = file.read()?;
    // By default, sign out of the gateway that other commands would use.
    let url = args.target.url(None, logins.newest()).await?;
    if !logins.remove(&url) {
        return out.line(format!("Not signed in to {url}."));
    }
    file.write(&logins)?;
    out.line(format!("Signed out of {url}."))
}
