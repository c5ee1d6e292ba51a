//! The messages of SCRAM (RFC 5802). As in Kafka, passwords are used without SASLprep.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use aws_lc_rs::{constant_time, digest, hmac, pbkdf2, rand};
use base64::prelude::{BASE64_STANDARD, Engine};
use zeroize::Zeroizing;

use crate::security::secret::Secret;
use crate::security::tls_failure::printable;

/// Fewer iterations would expose the password to guessing, and more would block the client.
const ITERATIONS: RangeInclusive<u32> = 4096..=1_000_000;

/// The hash function of a mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScramHash {
    Sha256,
    Sha512,
}

/// The client's side of one login.
pub(crate) struct ScramClient<'a> {
    pub(crate) hash: ScramHash,
    pub(crate) user: &'a str,
    pub(crate) password: &'a Secret,
    pub(crate) is_token: bool,
    pub(crate) nonce: String,
}

/// The last message of the client, and the signature with which the server must respond.
pub(crate) struct ScramProof {
    pub(crate) message: String,
    pub(crate) signature: String,
}

impl ScramClient<'_> {
    pub(crate) fn first_message(&self) -> String {
        let user = self.user.replace('=', "=3D").replace(',', "=2C");
        let extension = if self.is_token { ",tokenauth=true" } else { "" };
        format!("n,,n={user},r={}{extension}", self.nonce)
    }

    pub(crate) fn respond(&self, challenge: &str) -> Result<ScramProof, String> {
        let nonce = attribute(challenge, "r=")?;
        if nonce.strip_prefix(&self.nonce).is_none_or(str::is_empty) {
            return Err("the broker's nonce does not extend the client's".into());
        }
        let reply = format!("c=biws,r={nonce}");
        ScramProof::new(
            self.hash,
            self.password,
            [&self.first_message(), challenge, &reply],
        )
    }
}

impl ScramProof {
    /// Signs the first three messages of a login. The third has no proof yet.
    pub(crate) fn new(
        hash: ScramHash,
        password: &Secret,
        [first, challenge, reply]: [&str; 3],
    ) -> Result<Self, String> {
        let salt = BASE64_STANDARD
            .decode(attribute(challenge, "s=")?)
            .map_err(|_| "the broker's salt is not base64")?;
        let count = attribute(challenge, "i=")?.parse().unwrap_or(0);
        let iterations = NonZeroU32::new(count)
            .filter(|_| ITERATIONS.contains(&count))
            .ok_or_else(|| {
                format!(
                    "broker requests {count} iterations, not {} to {}",
                    ITERATIONS.start(),
                    ITERATIONS.end()
                )
            })?;
        let (mac, derivation) = match hash {
            ScramHash::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            ScramHash::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        };
        let mut salted = Zeroizing::new(vec![0; mac.digest_algorithm().output_len()]);
        pbkdf2::derive(
            derivation,
            iterations,
            &salt,
            password.expose().as_bytes(),
            &mut salted,
        );

        let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(mac, key), text.as_bytes());
        let transcript = format!("{},{challenge},{reply}", first.trim_start_matches("n,,"));
        let client_key = sign(&salted, "Client Key");
        let stored_key = digest::digest(mac.digest_algorithm(), client_key.as_ref());
        let mask = sign(stored_key.as_ref(), &transcript);
        let proof: Vec<u8> = client_key
            .as_ref()
            .iter()
            .zip(mask.as_ref())
            .map(|(key, mask)| key ^ mask)
            .collect();
        Ok(Self {
            message: format!("{reply},p={}", BASE64_STANDARD.encode(proof)),
            signature: BASE64_STANDARD
                .encode(sign(sign(&salted, "Server Key").as_ref(), &transcript)),
        })
    }

    /// Checks the last message of the server, which proves that it knows the password.
    pub(crate) fn verify(&self, message: &str) -> Result<(), String> {
        if let Ok(error) = attribute(message, "e=") {
            return Err(format!("broker rejected the login: {}", printable(error)));
        }
        constant_time::verify_slices_are_equal(
            attribute(message, "v=")?.as_bytes(),
            self.signature.as_bytes(),
        )
        .map_err(|_| {
            "the broker's signature is wrong, so it does not know the password; check its address"
                .into()
        })
    }
}

/// Returns 24 random bytes in base64.
pub(crate) fn nonce() -> Result<String, String> {
    let mut bytes = [0; 24];
    rand::fill(&mut bytes).map_err(|_| "the system provides no random numbers")?;
    Ok(BASE64_STANDARD.encode(bytes))
}

/// Returns the value after a prefix such as `r=`.
pub(crate) fn attribute<'a>(message: &'a str, prefix: &str) -> Result<&'a str, String> {
    message
        .split(',')
        .find_map(|part| part.strip_prefix(prefix))
        .ok_or_else(|| format!("the SCRAM message lacks `{prefix}`"))
}
