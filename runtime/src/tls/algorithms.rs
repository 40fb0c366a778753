//! Ciphers and elliptic curves, by the names that OpenSSL has for them.

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::{CipherSuite, NamedGroup};

use super::setting_error::SettingError;

/// OpenSSL's names of the cipher suites for TLS 1.2.
const CIPHERS: &[(&str, CipherSuite)] = &[
    (
        "ECDHE-ECDSA-AES128-GCM-SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "ECDHE-ECDSA-AES256-GCM-SHA384",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "ECDHE-ECDSA-CHACHA20-POLY1305",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    (
        "ECDHE-RSA-AES128-GCM-SHA256",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "ECDHE-RSA-AES256-GCM-SHA384",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "ECDHE-RSA-CHACHA20-POLY1305",
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
];

/// OpenSSL's names of the elliptic curves.
const CURVES: &[(&str, NamedGroup)] = &[
    ("X25519", NamedGroup::X25519),
    ("P-256", NamedGroup::secp256r1),
    ("prime256v1", NamedGroup::secp256r1),
    ("P-384", NamedGroup::secp384r1),
    ("secp384r1", NamedGroup::secp384r1),
];

/// Returns the allowed ciphers and curves, in the order in which they are given.
pub(super) fn provider(
    ciphers: Option<&str>,
    curves: Option<&str>,
) -> Result<CryptoProvider, SettingError> {
    let mut provider = aws_lc_rs::default_provider();
    if let Some(names) = ciphers {
        let allowed = select("CIPHERS", names, CIPHERS)?;
        // As for OpenSSL, the list is only about TLS 1.2.
        let all = std::mem::take(&mut provider.cipher_suites);
        let (new, old): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.tls13().is_some());
        let suite = |id: &CipherSuite| old.iter().find(|suite| suite.suite() == *id).copied();
        provider.cipher_suites = new;
        provider
            .cipher_suites
            .extend(allowed.iter().filter_map(suite));
    }
    match curves {
        None | Some("auto") => {}
        Some(names) => {
            let allowed = select("ECDH_CURVES", names, CURVES)?;
            let all = std::mem::take(&mut provider.kx_groups);
            let group = |id: &NamedGroup| all.iter().find(|group| group.name() == *id).copied();
            provider.kx_groups = allowed.iter().filter_map(group).collect();
        }
    }
    Ok(provider)
}

/// Looks up each part of a list.
fn select<T: Copy>(
    name: &'static str,
    list: &str,
    known: &[(&str, T)],
) -> Result<Vec<T>, SettingError> {
    let find = |part: &str| {
        let found = known.iter().find(|(name, _)| *name == part);
        found.map(|(_, value)| *value).ok_or_else(|| {
            let available: Vec<_> = known.iter().map(|(name, _)| *name).collect();
            SettingError::Unavailable {
                name,
                value: part.to_owned(),
                available: available.join(":"),
            }
        })
    };
    list.split(':').map(|part| find(part.trim())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ciphers_and_curves_keep_their_order() {
        let ciphers = "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-RSA-AES128-GCM-SHA256";
        let provider = provider(Some(ciphers), Some("P-384:P-256")).unwrap();
        let old = provider.cipher_suites.iter().map(|suite| suite.suite());
        let old: Vec<_> = old
            .skip_while(|suite| !suite.as_str().unwrap().contains("ECDHE"))
            .collect();
        assert_eq!(
            old,
            [
                CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
                CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
            ]
        );
        assert_eq!(provider.cipher_suites.len(), 5);
        let groups: Vec<_> = provider.kx_groups.iter().map(|it| it.name()).collect();
        assert_eq!(groups, [NamedGroup::secp384r1, NamedGroup::secp256r1]);
    }
}
