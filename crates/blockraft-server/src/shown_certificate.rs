//! Keeps the certificate of a running node valid.
//!
//! A new certificate in the data directory is loaded while the node runs, and the node warns before the current
//! certificate expires.

use core::time::Duration;
use std::path::PathBuf;
use std::sync::Weak;
use std::time::SystemTime;

use blockraft_transport_quic::pki::credentials::CredentialsError;
use blockraft_transport_quic::{Credentials, QuicTransport};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::certificates::{CaDirectory, WARNING_DAYS, leads_back};
use crate::data_dir::read_credentials;

/// Reloads, renews and checks the certificate until the node stops.
///
/// With the CA key in the directory `renew_from`, the node renews its certificate automatically, including after a CA
/// rotation adds a new CA or removes the old one.
pub(crate) async fn keep(
    data_dir: PathBuf,
    renew_from: Option<PathBuf>,
    transport: Weak<QuicTransport>,
    mut shown: Credentials,
) {
    let mut checked: Option<Instant> = None;
    let mut problem = String::new();
    loop {
        // Choose the interval on every iteration, because a change of the system clock can make the certificate valid
        // or invalid at any time.
        let interval = if shown.check_time().is_ok() { CHECK_INTERVAL } else { INVALID_CHECK_INTERVAL };
        if checked.is_none_or(|at| interval <= at.elapsed()) {
            checked = Some(Instant::now());
            if !renew_if_due(&shown, renew_from.clone(), data_dir.clone()).await {
                warn_of_end(&shown);
            }
        }
        sleep(LOOK_INTERVAL).await;
        let path = data_dir.clone();
        let Ok(found) = spawn_blocking(move || read_credentials(&path)).await else { return };
        let Some(transport) = transport.upgrade() else { return };
        let taken = match found {
            Ok(found) if is_same(&found, &shown) => continue,
            Ok(found) => transport.renew(&found).map(|()| found).map_err(anyhow::Error::from),
            Err(error) => Err(error.into()),
        };
        match taken {
            Ok(found) => {
                let days = found.validity().map(|validity| validity.days_left()).unwrap_or_default();
                info!(days, "certificate_renewed");
                shown = found;
                problem.clear();
            }
            Err(error) => {
                let said = format!("{error:#}");
                if problem != said {
                    warn!(error = said, "new_certificate_unusable");
                    problem = said;
                }
            }
        }
    }
}

/// Renews the certificate in the data directory if due, and returns whether a new one was written.
async fn renew_if_due(shown: &Credentials, renew_from: Option<PathBuf>, data_dir: PathBuf) -> bool {
    let ends_soon = shown.validity().is_ok_and(|validity| validity.days_left() < RENEWAL_DAYS);
    let is_needed = ends_soon || is_from_the_future(shown);
    let (Some(dir), shown) = (renew_from, shown.clone()) else { return false };
    let renewing = move || {
        let dir = CaDirectory::open(&dir)?;
        let is_due = is_needed || dir.authority().certificate_pem() != shown.authority_pem;
        let is_behind = leads_back(&shown, dir.authority().certificate_pem())?;
        if is_due && is_behind {
            let advice = "replace it with a copy of the current CA directory, or remove the setting renew_from";
            warn!(advice, "renew_from_names_an_outdated_folder");
        }
        (is_due && !is_behind).then(|| dir.renew_node(&data_dir)).transpose()
    };
    match spawn_blocking(renewing).await {
        Ok(Ok(renewed)) => renewed.is_some(),
        // Don't warn: the CA directory is allowed to be unavailable while no renewal is needed.
        Ok(Err(_)) if !is_needed => false,
        Ok(Err(error)) => {
            warn!(error = &error as &dyn std::error::Error, "certificate_not_renewed");
            false
        }
        // The renewal task was cancelled because the runtime is shutting down.
        Err(_) => false,
    }
}

/// Whether the certificate isn't valid yet because the issuing machine's clock seems to have been ahead.
///
/// Returns `false` if the CA certificate isn't valid yet either. In that case the local clock is wrong, and a renewal
/// would replace a good certificate.
pub(crate) fn is_from_the_future(shown: &Credentials) -> bool {
    matches!(shown.check_time(), Err(CredentialsError::Early))
        && shown.authority_validity().is_ok_and(|authority| authority.from <= SystemTime::now())
}

fn warn_of_end(shown: &Credentials) {
    if let Err(CredentialsError::Early) = shown.check_time() {
        let advice = "set this machine's clock if it is behind, or else run `blockraft members renew`";
        warn!(advice, "certificate_not_valid_yet");
    }
    let Ok(days) = shown.validity().map(|validity| validity.days_left()) else { return };
    if days < 0 {
        warn!(
            days,
            advice = "renew it with `blockraft members renew`, or set this machine's clock",
            "certificate_ended"
        );
    } else if days < WARNING_DAYS {
        warn!(days, advice = "renew it with `blockraft members renew`", "certificate_ends_soon");
    }
    if let Ok(days) = shown.authority_validity().map(|validity| validity.days_left())
        && days < WARNING_DAYS
    {
        warn!(days, advice = "create a new CA with `blockraft authority renew`", "authority_ends_soon");
    }
}

fn is_same(one: &Credentials, other: &Credentials) -> bool {
    let texts = |credentials: &Credentials| {
        let Credentials { certificate_pem, key_pem, authority_pem } = credentials.clone();
        (certificate_pem, key_pem, authority_pem)
    };
    texts(one) == texts(other)
}

/// How often a node looks for a new certificate in its data directory.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// How many days before the certificate's expiry a node begins a renewal. Operators have time to notice a failed
/// renewal.
pub(crate) const RENEWAL_DAYS: i64 = 2 * WARNING_DAYS;

/// How often a node checks whether its certificate expires soon.
const CHECK_INTERVAL: Duration = Duration::from_secs(86_400);

/// How often a node tries a renewal, or warns, while its certificate isn't valid.
pub(crate) const INVALID_CHECK_INTERVAL: Duration = Duration::from_secs(60);
