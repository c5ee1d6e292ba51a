//! Logins with Kerberos, through the GSSAPI library of the system.
//!
//! ```text
//!  JaasLogin ---> KerberosLogin ---> TicketRequest ---> KerberosExchange ---> broker or ZooKeeper
//!                      |                   |
//!                 environment ----> GSSAPI library <---> KDC
//! ```
//!
//! - `login`: the options of `Krb5LoginModule`
//! - `environment`: the variables from which the library takes the keytab, the ticket cache and its configuration
//! - `ticket_request`: gets a ticket in another thread
//! - `exchange`: the tokens of RFC 4752
//! - `ticket_pause`: keeps a refused keytab from locking its account
//! - `failure`: advice for each error of the library

mod environment;
#[cfg(feature = "kerberos")]
mod exchange;
#[cfg(feature = "kerberos")]
mod failure;
mod login;
#[cfg(any(feature = "kerberos", test))]
mod ticket_pause;
mod ticket_request;

pub(crate) use environment::check_environment;
pub(crate) use login::KerberosLogin;
pub(crate) use ticket_request::TicketRequest;

#[cfg(test)]
mod tests;
