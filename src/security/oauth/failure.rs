//! The reasons for which a login has no token.

/// Cause and cure of a missing token. Contains no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TokenFailure {
    /// The source may work later without a change by the user.
    Temporary(String),
    Permanent(String),
}

impl TokenFailure {
    pub(super) fn reason(&self) -> &str {
        match self {
            Self::Temporary(reason) | Self::Permanent(reason) => reason,
        }
    }
}
