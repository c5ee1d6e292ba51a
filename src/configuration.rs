//! The values of configuration keys, and the keys for TLS and logins.
//!
//! [`ConsumerConfigBuilder`](crate::ConsumerConfigBuilder) has a setter for each other key, with its default and limits.
//! Put the keys below into the property file, or pass them to [`set`](crate::ConsumerConfigBuilder::set). The manual has
//! the [common set-ups](crate::manual::security). Names in parentheses are those of librdkafka or of ZooKeeper's client.
//!
//! # Keys for brokers
//!
//! | key | effect |
//! |---|---|
//! | `security.protocol` | `PLAINTEXT` (default), `SSL`, `SASL_PLAINTEXT` (at Hortonworks `PLAINTEXTSASL`) or `SASL_SSL`; brokers without such a listener are skipped |
//! | `ssl.truststore.location` (`ssl.ca.location`), `ssl.truststore.password` | file with the trusted CAs, or a folder after `openssl rehash`; by default, and with `ssl.ca.location=probe`, the system's |
//! | `ssl.truststore.certificates` (`ssl.ca.pem`) | the same as PEM text |
//! | `ssl.keystore.location`, `ssl.keystore.password`, `ssl.key.password` | file with the client's certificate and key; of several keys, the CAs that the broker names select one |
//! | `ssl.keystore.certificate.chain` (`ssl.certificate.pem`), `ssl.keystore.key` (`ssl.key.pem`) | the same as PEM text |
//! | `ssl.certificate.location`, `ssl.key.location` | the same as two files |
//! | `ssl.truststore.type`, `ssl.keystore.type` | a warning if the file has another format |
//! | `ssl.endpoint.identification.algorithm` | `https` (default, unlike in Kafka before 2.0); empty or `none` accepts any host name, with a warning |
//! | `ssl.enabled.protocols`, `ssl.protocol` | the versions, and the highest one; only `TLSv1.2` and `TLSv1.3` are supported |
//! | `ssl.cipher.suites` | IANA names; suites with CBC or without forward secrecy are ignored |
//! | `enable.ssl.certificate.verification` | `false` is an error |
//! | `sasl.mechanism` (`sasl.mechanisms`) | `PLAIN` (brokers from 0.10 on), `SCRAM-SHA-256` or `SCRAM-SHA-512` (0.10.2), `OAUTHBEARER` (2.0), `GSSAPI` (0.9); required, unless the JAAS login is `Krb5LoginModule` |
//! | `sasl.jaas.config` | one login module; `tokenauth="true"` selects a delegation token |
//! | `sasl.username`, `sasl.password` | the same without JAAS |
//! | `java.security.auth.login.config` | path or `file:` URL of a JAAS file with the sections `KafkaClient` and, with `zookeeper.connect`, `Client`; inline logins override it |
//!
//! Of Java's system properties, a JAAS file can use only `${user.home}`, `${user.name}`, `${user.dir}` and `${/}`.
//!
//! # Logins
//!
//! With `SSL`, the `sasl.*` keys cause only a warning, and the client does not log in. With SCRAM and Kerberos the
//! broker must prove its identity too, and gets no ticket that it could forward. Frames before the login are limited to
//! 64 KiB.
//!
//! Brokers check a password only at the login, so a member with the old one keeps reading until it needs a new
//! connection: after a rebalance, a new leader, a timeout, or `connections.max.idle.ms`. If a login has a limited
//! lifetime, the client reconnects before it expires, without a rebalance.
//!
//! After a failed login, the pause doubles with each retry from 1 s to 60 s, or from 5 s to 30 s if a keytab gets no new
//! Kerberos ticket. The client then reads its stores and its JAAS file again, at most once per minute, but a pipe only
//! once.
//!
//! # Hidden topics and groups
//!
//! Kafka 0.10.1 to 0.11 report a topic without any right as unknown, so check the ACLs if only ZooKeeper lists a topic.
//! Without ZooKeeper, a filter skips a topic that an ACL hides, without a report.
//!
//! In `kzc groups`, brokers silently omit a stopped group's offsets of a denied topic. They also omit denied groups,
//! unless you have DESCRIBE on the cluster. Name such a group or `--topic` to see the denial.
//!
//! # Certificates and stores
//!
//! Stores can be PEM, JKS or PKCS12, encrypted with AES, 3DES or RC2, and a single certificate can be DER. Without a trust
//! store, the client trusts the system's CAs. As in Java, a trust store with a key does not trust the CAs in its chain; add
//! those with `keytool -importcert`.
//!
//! A store, a PEM file, or a file with a token or a secret can have 1 MiB. A PKCS12 store can have 8 safes, and a key
//! derivation 5 million iterations.
//!
//! A server's certificate must name the advertised host, even with `broker.address.map`. Old clusters often have
//! certificates that today's rules refuse, such as X.509 version 1, `CA:TRUE`, or the host only as the common name. These
//! work with your own trust store, but never with the system's CAs. As in Java, key usages and the extensions of an issuer
//! must fit; the error names what to renew. RSA below 2048 bits, DSA, signatures with SHA-1 or MD5, CBC suites, JCEKS, and
//! keys encrypted with DES or RC4 are refused.
//!
//! # Keys for ZooKeeper
//!
//! | key | effect |
//! |---|---|
//! | `zookeeper.ssl.client.enable` (`zookeeper.client.secure`) | `true` connects with TLS, through a loopback port of the process |
//! | `zookeeper.ssl.truststore.location`, `zookeeper.ssl.truststore.password`, `zookeeper.ssl.truststore.type` (the same with `trustStore`) | as for brokers |
//! | `zookeeper.ssl.keystore.location`, `zookeeper.ssl.keystore.password`, `zookeeper.ssl.keystore.type` (the same with `keyStore`) | as for brokers |
//! | `zookeeper.ssl.truststore.passwordPath`, `zookeeper.ssl.keystore.passwordPath` | file whose first line is the password |
//! | `zookeeper.ssl.endpoint.identification.algorithm` (`zookeeper.ssl.hostnameVerification`), `zookeeper.ssl.enabled.protocols` (`zookeeper.ssl.enabledProtocols`), `zookeeper.ssl.cipher.suites` (`zookeeper.ssl.ciphersuites`) | as for brokers |
//! | `zookeeper.sasl.jaas.config` | login with Kerberos, or with DIGEST-MD5, which allows only ASCII without `"` and `\` |
//! | `zookeeper.sasl.clientconfig` | section of the JAAS file; default `Client` |
//! | `zookeeper.sasl.client` | `false` disables the login, `true` requires one |
//! | `zookeeper.digest.auth` | `user:password`, like `addauth digest` |
//! | `zookeeper.set.acl` | protects new nodes; default `true` with a login, or with a client certificate that the server requests |
//! | `zookeeper.clientCnxnSocket`, `zookeeper.ssl.protocol` | ignored |
//! | `zookeeper.ssl.crl.enable` (`zookeeper.ssl.crl`), `zookeeper.ssl.ocsp.enable` (`zookeeper.ssl.ocsp`) | `true` is an error |
//!
//! If your program calls `CryptoProvider::install_default`, call it before it connects. A connection to ZooKeeper with TLS
//! or Kerberos needs a default provider of rustls and sets one, so a later call fails.
//!
//! A server can ignore a failed login, and the client checks for that. If you also use a client certificate or
//! `zookeeper.digest.auth`, that check needs ZooKeeper 3.7 or later.
//!
//! A member reads `/brokers`, and writes only below `/consumers/<group>`, so the chroot can be read-only if
//! `/consumers` exists and is writable.
//!
//! # Keys for Kerberos
//!
//! | key or JAAS option | effect |
//! |---|---|
//! | options `useKeyTab`, `keyTab` | the client gets and replaces its tickets itself; a keytab that exists overrides `useTicketCache` |
//! | options `useTicketCache`, `ticketCache` | the tickets of `kinit`; another process must renew them, because `renewTGT` has no effect |
//! | option `principal` | by default the owner of the cache, or the first principal of the keytab |
//! | `sasl.kerberos.service.name`, option `serviceName` | first part of the brokers' principals; default `kafka` |
//! | `zookeeper.sasl.client.username` | the same for ZooKeeper; default `zookeeper` |
//! | `java.security.krb5.conf` | file with the realms and their KDCs; default `/etc/krb5.conf` |
//!
//! Only a new connection needs a valid ticket; if the KDC is down then, or refuses the keytab, a running client
//! continues within about 30 s after the repair.
//!
//! The second part of a server's principal is its advertised host, even with `broker.address.map`, or its host in
//! `zookeeper.connect`. By default, MIT Kerberos replaces that host by its name in DNS, so an alias or a forged DNS
//! response selects another principal. To prevent that, set `dns_canonicalize_hostname = false` and `rdns = false` in
//! `[libdefaults]` of `krb5.conf`.
//!
//! `kzc` restarts itself with the environment variables that the GSSAPI library needs, unless `--config` or the JAAS file
//! is a pipe. If the program has other pipes, set the variables yourself.
//!
//! If the principals of the members contain their hosts, set `kerberos.removeHostFromPrincipal=true` on the ZooKeeper
//! servers, so that all members have the same identity.
//!
//! # Keys for OAuth
//!
//! | key or JAAS option | effect |
//! |---|---|
//! | `sasl.oauthbearer.token.endpoint.url` | `https:`, without redirects or proxies; `http:` only on loopback; `file:` for a token that another process renews |
//! | `sasl.oauthbearer.client.credentials.client.id` (`sasl.oauthbearer.client.id`), `sasl.oauthbearer.client.credentials.client.secret` (`sasl.oauthbearer.client.secret`), `sasl.oauthbearer.scope` | override the options `clientId`, `clientSecret` and `scope` |
//! | `sasl.oauthbearer.header.urlencode` | `true` escapes the id and the secret, which some providers require |
//! | `sasl.login.connect.timeout.ms`, `sasl.login.read.timeout.ms` | limits for a request to the endpoint; 10 s each by default |
//! | `sasl.login.retry.backoff.ms`, `sasl.login.retry.backoff.max.ms` | pause after a failed request; doubles from 100 ms to 10 s by default. The maximum is also the time for which a login retries the statuses 408, 429 and 5xx |
//! | `sasl.login.callback.handler.class`, `sasl.oauthbearer.jwt.retriever.class` | optional; Kafka's classes for secrets and files are accepted, and other classes need a callback; with another mechanism they cause a warning |
//! | options `ssl.*`, such as `ssl.truststore.location` | TLS to the endpoint, which ignores the keys for brokers; by default the system's CAs; the host name is always verified |
//! | options `extension_NAME` (`sasl.oauthbearer.extensions`, as `a=1,b=2`) | SASL extensions |
//! | (`sasl.oauthbearer.method`) | ignored, because the URL selects the source of the tokens |
//! | options `unsecuredLogin*`, without a URL | Kafka's unsigned tokens, for development |
//!
//! All connections share one token, which is replaced before it expires. While the endpoint fails, the client warns and
//! uses the old token until it expires or a broker rejects it.
//!
//! Without a valid token, the time for retries counts from the first failure in a row, and the login's own timeout can
//! end it earlier. A wrong secret fails at once, and a refused connection after three attempts.
//!
//! For a cloud with its own signer, a program can pass signed tokens through
//! [`oauth_token`](crate::ConsumerConfigBuilder::oauth_token), but `kzc` cannot. We have not tried that callback with
//! Amazon MSK.
//!
//! The response of the endpoint can have 256 KiB and 128 headers. Signed assertions are not supported.

pub use crate::config::{
    AutoOffsetReset, BrokerAddressMap, ConsumedOn, GroupCoordination, IsolationLevel,
    OffsetsStorage, OnBadMessage, PartitionAssignmentStrategy, RoundRobinVersion, SecurityProtocol,
};
pub use crate::consumer::Topics;
#[cfg(feature = "security")]
pub use crate::security::OauthToken;
pub use crate::security::Security;
