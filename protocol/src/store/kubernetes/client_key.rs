//! Lets a user log in with an X.509 v1 client certificate, as kubectl does. MicroK8s creates those, and so does
//! `openssl x509 -req` before OpenSSL 3.2.
//!
//! rustls can parse only v3. It parses the client's own certificate for one purpose: to check that it belongs to the
//! private key. It skips that check if the key does not reveal its public half, so the keys here do not. The API server
//! checks the same in the handshake, and the verification of the server's certificate is not affected.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, KeyProvider, ring};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

/// Changes how this process loads private keys, because kube has no such setting for a single client.
pub fn accept_any_certificate_version() {
    #[allow(
        deprecated,
        reason = "ring lacks post-quantum key exchange, but is the back end that kube uses here"
    )]
    let provider = CryptoProvider { key_provider: &KeyLoader, ..ring::default_provider() };
    // This fails only if an earlier call has installed it.
    let _ = provider.install_default();
}

#[derive(Debug)]
struct KeyLoader;

impl KeyProvider for KeyLoader {
    fn load_private_key(&self, der: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        let key = ring::sign::any_supported_type(&der)?;
        Ok(Arc::new(KeyWithoutPublicHalf(key)))
    }
}

#[derive(Debug)]
struct KeyWithoutPublicHalf(Arc<dyn SigningKey>);

// `public_key` is left at its default, which returns None.
impl SigningKey for KeyWithoutPublicHalf {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        self.0.choose_scheme(offered)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.0.algorithm()
    }
}
