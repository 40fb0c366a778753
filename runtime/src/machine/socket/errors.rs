//! Reasons why a connection could not be encrypted, in words that tell operators what to do.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// Replaces an error of rustls by a clearer one.
pub(crate) fn explain(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    let text = match cause {
        Some(Error::InvalidCertificate(error)) => certificate(error),
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "the other side does not encrypt".to_owned()
        }
        Some(Error::AlertReceived(alert)) => refusal(*alert),
        _ => return error,
    };
    io::Error::new(error.kind(), text)
}

fn certificate(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer => {
            "no authority in LIBPROCESS_SSL_CA_FILE or LIBPROCESS_SSL_CA_DIR has signed the other side's certificate"
                .to_owned()
        }
        CertificateError::Other(reason) => format!("the other side's certificate is invalid: {}", reason.0),
        error => format!("the other side's certificate is invalid: {error}"),
    }
}

fn refusal(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::CertificateRequired => {
            "the other side asks for a certificate: set LIBPROCESS_SSL_CERT_FILE and LIBPROCESS_SSL_KEY_FILE"
                .to_owned()
        }
        AlertDescription::HandshakeFailure => {
            "the other side has no cipher in common with this one: see LIBPROCESS_SSL_CIPHERS".to_owned()
        }
        alert => format!("the other side refuses the connection or certificate: {alert:?}"),
    }
}
