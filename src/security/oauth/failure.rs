//! The reasons for which a login has no token.

/// Why a token is missing, and what to do. Contains no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TokenFailure {
    /// The source may work later without a change by the user.
    Temporary(String),
    /// The token endpoint has responded with a status that calls for a retry: 408, 429 or 5xx.
    #[cfg_attr(not(feature = "oauth"), allow(dead_code))]
    Busy(String),
    Permanent(String),
}

impl TokenFailure {
    pub(super) fn reason(&self) -> &str {
        match self {
            Self::Temporary(reason) | Self::Busy(reason) | Self::Permanent(reason) => reason,
        }
    }
}
