//! The client's side of one SASL login, without a connection.

use zeroize::Zeroizing;

/// A message of a mechanism. It can contain a secret.
pub(crate) type SaslToken = Zeroizing<Vec<u8>>;

/// The state of a mechanism during one login.
pub(crate) trait Exchange {
    /// Returns the token that follows the broker's, or `None` if the login is complete.
    ///
    /// `received` is empty in the first step. An error names the cause and the fix.
    fn step(&mut self, received: &[u8]) -> Result<Option<SaslToken>, String>;

    /// Returns whether the server sends a token after the latest one of the client.
    fn awaits_response(&self) -> bool {
        true
    }

    /// Returns the probable cause of a rejection without a reason or with a vague one.
    fn probable_cause(&self) -> String;
}
