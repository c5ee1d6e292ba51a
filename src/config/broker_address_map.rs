//! The value of `broker.address.map`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;
use std::sync::Arc;

use crate::cluster::{BrokerAddress, refuse_login};
use crate::config::value::invalid;
use crate::error::Error;

const KEY: &str = "broker.address.map";

/// Replacements for the advertised addresses of brokers.
///
/// For brokers behind tunnels or in containers, whose advertised address does not work here.
/// Written `advertised-host:port=reachable-host:port,...`, with IPv6 addresses in brackets.
/// Host names are case-insensitive. Errors, events and statistics show the advertised address.
///
/// ```
/// use kafka_zk_consumer::configuration::BrokerAddressMap;
///
/// let map: BrokerAddressMap = "kafka1:9092=localhost:19092,[2001:db8::7]:9092=[::1]:19093".parse()?;
/// assert!(!map.is_empty());
/// assert!("kafka1:9092".parse::<BrokerAddressMap>().is_err());
/// # Ok::<(), kafka_zk_consumer::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerAddressMap {
    /// By advertised address in [`comparable`] form.
    reachable: Arc<BTreeMap<BrokerAddress, BrokerAddress>>,
}

impl BrokerAddressMap {
    /// Returns whether no address is replaced.
    pub fn is_empty(&self) -> bool {
        self.reachable.is_empty()
    }

    /// Returns the address to use instead of `advertised`, or `None` to use that one.
    pub(crate) fn reachable(&self, advertised: &BrokerAddress) -> Option<&BrokerAddress> {
        self.reachable.get(&comparable(advertised))
    }
}

impl FromStr for BrokerAddressMap {
    type Err = Error;

    /// Parses a map. An empty text is an empty map.
    fn from_str(text: &str) -> Result<Self, Error> {
        refuse_login(text).map_err(|reason| invalid(KEY, reason))?;
        let mut reachable = BTreeMap::new();
        let entries = text.split(',').filter(|_| !text.trim().is_empty());
        for entry in entries.map(str::trim) {
            let (advertised, instead) =
                pair(entry).ok_or_else(|| invalid_entry(entry, "is not host:port=host:port"))?;
            if reachable.insert(comparable(&advertised), instead).is_some() {
                return Err(invalid_entry(
                    entry,
                    "maps the same advertised address again",
                ));
            }
        }
        Ok(Self {
            reachable: Arc::new(reachable),
        })
    }
}

impl fmt::Display for BrokerAddressMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (advertised, reachable)) in self.reachable.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{advertised}={reachable}")?;
        }
        Ok(())
    }
}

fn pair(entry: &str) -> Option<(BrokerAddress, BrokerAddress)> {
    let (advertised, reachable) = entry.split_once('=')?;
    Some((address(advertised)?, address(reachable)?))
}

/// Requires brackets around IPv6 addresses, whose end is ambiguous otherwise.
fn address(text: &str) -> Option<BrokerAddress> {
    let text = text.trim();
    let address: BrokerAddress = text.parse().ok()?;
    let is_good = if text.starts_with('[') {
        is_ipv6(&address.host)
    } else {
        address.host.chars().all(is_name_character)
    };
    (is_good && address.port > 0).then_some(address)
}

/// Accepts an address with an optional interface, such as `fe80::1%eth0`.
fn is_ipv6(host: &str) -> bool {
    let (ip, interface) = host.split_once('%').unwrap_or((host, "0"));
    ip.parse::<Ipv6Addr>().is_ok()
        && !interface.is_empty()
        && interface.chars().all(is_name_character)
}

/// Accepts the characters of host names and IPv4 addresses. Wildcards are not supported.
fn is_name_character(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '-' | '.' | '_')
}

fn comparable(address: &BrokerAddress) -> BrokerAddress {
    let host = match address.host.parse::<IpAddr>() {
        Ok(ip) => ip.to_string(),
        Err(_) => address.host.to_ascii_lowercase(),
    };
    BrokerAddress::new(host, address.port)
}

fn invalid_entry(entry: &str, reason: &str) -> Error {
    invalid(KEY, format!("`{entry}` {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reached(map: &str, advertised: &str) -> Option<String> {
        let map: BrokerAddressMap = map.parse().unwrap();
        let advertised = advertised.parse().unwrap();
        map.reachable(&advertised).map(BrokerAddress::to_string)
    }

    #[test]
    fn an_advertised_address_is_replaced_and_others_stay() {
        let map =
            "kafka1:9092=localhost:19092, Kafka2:9092 = 127.0.0.1:19093,[2001:db8::7]:1=[::1]:2";
        for (advertised, reachable) in [
            ("kafka1:9092", Some("localhost:19092")),
            ("KAFKA1:9092", Some("localhost:19092")),
            ("kafka1:9093", None),
            ("kafka2:9092", Some("127.0.0.1:19093")),
            ("[2001:db8:0:0::7]:1", Some("[::1]:2")),
            ("kafka3:9092", None),
        ] {
            let found = reached(map, advertised);
            assert_eq!(found.as_deref(), reachable, "{advertised}");
        }
    }

    #[test]
    fn an_entry_with_a_login_is_not_quoted() {
        let map = "a:1=alice:hunter2,x@host:9092".parse::<BrokerAddressMap>();
        let error = map.unwrap_err().to_string();
        assert!(error.contains("sasl.password"), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }

    #[test]
    fn a_map_survives_a_round_trip() {
        for text in ["", "a:1=b:2", "a:1=b:2,[::1]:3=[fe80::1%2]:4"] {
            let map: BrokerAddressMap = text.parse().unwrap();
            let again: BrokerAddressMap = map.to_string().parse().unwrap();
            assert_eq!(again, map);
            assert_eq!(map.is_empty(), text.is_empty());
        }
    }

    #[test]
    fn the_error_names_the_invalid_entry() {
        for entry in [
            "a:1",
            "a:1=",
            "=b:2",
            "a=b",
            "a:1=b:0",
            "a:1=b:65536",
            "a:-1=b:2",
            "::1:9092=b:2",
            "[::1:9092=b:2",
            "[a]:1=b:2",
            "PLAINTEXT://a:1=b:2",
            "a:1=b:2=c:3",
        ] {
            let text = format!("x:1=y:2,{entry}");
            let error = text.parse::<BrokerAddressMap>().unwrap_err().to_string();
            assert!(error.contains(&format!("`{entry}`")), "{entry}: {error}");
            assert!(error.contains("broker.address.map"), "{error}");
        }
        for text in [",", "a:1=b:2,", ",a:1=b:2"] {
            let error = text.parse::<BrokerAddressMap>().unwrap_err().to_string();
            assert!(error.contains("`` is not"), "{text}: {error}");
        }
    }

    #[test]
    fn an_entry_that_can_never_match_is_an_error() {
        // Otherwise the entry would have no effect, without any error.
        for entry in [
            "*:9092=b:2",
            "a b:1=c:2",
            "[::g]:1=b:2",
            "[1.2.3.4:5]:1=b:2",
            "[::1%]:1=b:2",
            "[::1]:1=[:]:2",
            "a\0:1=b:2",
        ] {
            let error = entry.parse::<BrokerAddressMap>().unwrap_err().to_string();
            assert!(error.contains(&format!("`{entry}`")), "{entry}: {error}");
        }
    }

    #[test]
    fn a_repeated_address_is_an_error() {
        let text = "kafka:1=a:2,Kafka:01=b:2";
        let error = text.parse::<BrokerAddressMap>().unwrap_err().to_string();
        assert!(error.contains("`Kafka:01=b:2` maps the same"), "{error}");
    }
}
