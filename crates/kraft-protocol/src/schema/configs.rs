//! Tells whether the value of a config may be shown.

use std::sync::LazyLock;

use foldhash::HashSet;

/// The type of a config resource that is a broker (Kafka's `ConfigResource.Type`).
const BROKER: i64 = 4;
/// The type of a config resource whose configs are the log levels of Java classes.
const BROKER_LOGGER: i64 = 8;

/// The broker configs that Kafka defines with another type than PASSWORD. `tools/schema/broker_configs.py` writes the file.
pub(crate) const BROKER_CONFIGS: &str = include_str!("broker_configs.txt");

/// The lines of [`BROKER_CONFIGS`].
static PLAIN_BROKER_CONFIGS: LazyLock<HashSet<&[u8]>> =
    LazyLock::new(|| BROKER_CONFIGS.lines().map(str::as_bytes).collect());

/// The further configs that Kafka defines for topics, groups and client metrics. The same program writes the file.
pub(crate) const OTHER_CONFIGS: &str = include_str!("other_configs.txt");

/// The lines of [`OTHER_CONFIGS`].
static PLAIN_OTHER_CONFIGS: LazyLock<HashSet<&[u8]>> =
    LazyLock::new(|| OTHER_CONFIGS.lines().map(str::as_bytes).collect());

/// Whether Kafka defines a config with this name that is no secret.
pub(crate) fn is_known_and_plain(name: &[u8]) -> bool {
    PLAIN_OTHER_CONFIGS.contains(name) || is_plain_broker_config(name)
}

fn is_plain_broker_config(name: &[u8]) -> bool {
    PLAIN_BROKER_CONFIGS.contains(without_listener_prefix(name))
}

/// Whether the value of a config is a decimal number, such as `-1` or `0.5`.
pub(crate) fn is_number(value: &[u8]) -> bool {
    let is_finite = |text: &str| text.parse::<f64>().is_ok_and(f64::is_finite);
    std::str::from_utf8(value).is_ok_and(is_finite)
}

/// Whether the value of a config is `true` or `false`.
pub(crate) fn is_boolean(value: &[u8]) -> bool {
    value.eq_ignore_ascii_case(b"true") || value.eq_ignore_ascii_case(b"false")
}

/// Whether the value of a config may be secret. `resource_type` is `None` if the message has none, as for a new topic.
///
/// For a broker, this is Kafka's own rule (`KafkaConfig.loggableValue`): an unknown name is sensitive, because plugins
/// keep their credentials among the configs of the broker. Elsewhere, an unknown config may have a number or a boolean.
pub(crate) fn is_sensitive(resource_type: Option<i64>, name: &[u8], value: &[u8]) -> bool {
    match resource_type {
        Some(BROKER) => !is_plain_broker_config(name),
        Some(BROKER_LOGGER) => false,
        _ => {
            let is_plain = is_known_and_plain(name) || value.is_empty() || is_number(value) || is_boolean(value);
            !is_plain || suggests_secret(name)
        }
    }
}

/// Whether a text may have an address with credentials, or has something like `password=`, as it does after a typo in a list
/// of configs. `config` is the name of the config if the text is its value.
pub(crate) fn contains_secret(text: &[u8], config: Option<&[u8]>) -> bool {
    text.rsplit(|byte| *byte == b'=').skip(1).any(suggests_secret)
        || has_private_url(text, config)
        || has_login(text, config)
}

/// Whether a text has a URL that may grant access. In Kafka's broker configs, that takes a login or a query, where a signature
/// may have any name. In any other config, even the path may be the secret, as with a webhook.
fn has_private_url(text: &[u8], config: Option<&[u8]>) -> bool {
    let Some(at) = memchr::memmem::find(text, b"://") else {
        return false;
    };
    !config.is_some_and(is_plain_broker_config) || memchr::memchr2(b'@', b'?', &text[at..]).is_some()
}

/// Whether a text has something like `user:password@host`, `token@host:port`, or Oracle's `user/password@host`. An email
/// address has neither a colon nor a slash.
fn has_login(text: &[u8], config: Option<&[u8]>) -> bool {
    if !text.contains(&b'@') {
        return false;
    }
    match config.map(without_listener_prefix) {
        Some(b"controller.quorum.voters") => text.split(|byte| *byte == b',').any(is_voter_with_login),
        // These rules have the same shape, with a Kerberos realm after the `@`.
        Some(b"sasl.kerberos.principal.to.local.rules" | b"ssl.principal.mapping.rules") => false,
        _ => memchr::memchr2(b':', b'/', text).is_some(),
    }
}

/// Whether a voter has more than a node id before its address.
fn is_voter_with_login(voter: &[u8]) -> bool {
    memchr::memrchr(b'@', voter).is_some_and(|at| !voter[..at].trim_ascii().iter().all(u8::is_ascii_digit))
}

/// The broker config that `listener.name.LISTENER.CONFIG` overrides for one listener; any other name is returned as it
/// is. See `DynamicBrokerConfig.brokerConfigSynonyms` in Kafka.
fn without_listener_prefix(name: &[u8]) -> &[u8] {
    /// The configs that can also have a SASL mechanism after the listener, apart from the secret `sasl.jaas.config`.
    const PER_MECHANISM: [&[u8]; 4] = [
        b"sasl.login.callback.handler.class",
        b"sasl.login.class",
        b"sasl.server.callback.handler.class",
        b"connections.max.reauth.ms",
    ];

    let Some(config) = name.strip_prefix(b"listener.name.").and_then(after_first_dot) else {
        return name;
    };
    match after_first_dot(config) {
        Some(without_mechanism) if PER_MECHANISM.contains(&without_mechanism) => without_mechanism,
        _ => config,
    }
}

fn after_first_dot(name: &[u8]) -> Option<&[u8]> {
    let dot = name.iter().position(|byte| *byte == b'.')?;
    Some(&name[dot + 1..])
}

/// Whether a name looks like that of a secret. Case does not matter, nor which character separates the words.
pub(crate) fn suggests_secret(name: &[u8]) -> bool {
    /// Parts that count anywhere in a name. Their words may also be joined, as in `connectionString`.
    const PARTS: [&[u8]; 17] = [
        b"password",
        b"passwd",
        b"passphrase",
        b"secret",
        b"credential",
        b"token",
        b"authorization",
        b"jaas",
        b"certificate",
        b"connectionstring",
        b"connectionurl",
        b"connectionuri",
        b"userinfo",
        b"privatekey",
        b"accesskey",
        b"accountkey",
        b"apikey",
    ];
    /// Words that only count at the end. `key.schema.validation` is about the keys of records.
    const LAST_WORDS: [&[u8]; 8] = [b"key", b"keys", b"pass", b"pwd", b"auth", b"sas", b"pem", b"jwt"];

    let last_word = name.rsplit(|byte| !byte.is_ascii_alphanumeric()).next().unwrap_or(name);
    if LAST_WORDS.iter().any(|word| last_word.eq_ignore_ascii_case(word)) {
        return true;
    }

    let mut letters = name
        .iter()
        .filter(|byte| byte.is_ascii_alphanumeric())
        .map(u8::to_ascii_lowercase);
    while let Some(first) = letters.next() {
        for part in PARTS {
            if part[0] == first && letters.clone().take(part.len() - 1).eq(part[1..].iter().copied()) {
                return true;
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: i64 = 2;
    const CLIENT_METRICS: i64 = 16;
    const GROUP: i64 = 32;

    #[test]
    fn only_an_assignment_to_the_name_of_a_secret_counts() {
        for text in ["2 ssl.key.password=x", "ssl.keystore.key=x", "a=b,apiKey=c"] {
            assert!(contains_secret(text.as_bytes(), None), "{text}");
        }
        for text in ["ssl.key.password", "client_id=password", "RULE:^CN=(.*)$/$1/", ""] {
            assert!(!contains_secret(text.as_bytes(), None), "{text}");
        }
    }

    #[test]
    fn credentials_in_an_address_count() {
        for text in [
            "https://svc:pw@idp/keys",
            "a://x,b://token@host",
            "s3://id:p/w,d@bucket",
            "jdbc:oracle:thin:scott/pw@db:1521/x",
            "jdbc:oracle:thin:scott/p,w@//db:1521/x",
            "scott/pw@db",
            "app:pw@tcp(db:3306)/shop",
            "ops@example.com, app:pw@mq:5672",
            "ops@example.com app:pw@mq:5672",
            "User:pw@mq:5672",
            "token@zk:2181",
        ] {
            assert!(contains_secret(text.as_bytes(), None), "{text}");
        }
        assert!(!contains_secret(b"ops@example.com", None));
    }

    #[test]
    fn a_url_is_only_shown_in_a_config_of_kafka_and_without_a_query() {
        let jwks = Some(&b"listener.name.internal.sasl.oauthbearer.jwks.endpoint.url"[..]);
        assert!(!contains_secret(b"https://idp:8443/keys", jwks));
        assert!(!contains_secret(b"PLAINTEXT://:9092", Some(b"listeners")));
        assert!(contains_secret(b"https://idp:8443/keys?sv=2022&sig=x", jwks));
        assert!(contains_secret(b"https://token@idp:8443/keys", jwks));
        assert!(contains_secret(b"https://chat/services/T0/B0/x", Some(b"hook.url")));
    }

    #[test]
    fn only_a_node_id_may_stand_before_the_address_of_a_voter() {
        for value in ["1@a:9093,svc:pw@b:9093", "1@a:9093,2@svc:pw@b:9093", "svc:p,w@b:9093"] {
            assert!(
                contains_secret(value.as_bytes(), Some(b"controller.quorum.voters")),
                "{value}"
            );
        }
    }

    #[test]
    fn the_syntax_of_kafka_is_only_harmless_in_its_own_configs() {
        for (config, value) in [
            ("controller.quorum.voters", "1@controller-1:9093, 2@controller-2:9093"),
            (
                "listener.name.internal.sasl.kerberos.principal.to.local.rules",
                "RULE:[1:$1@$0](.*@EXAMPLE.COM)s/@.*//, RULE:[2:$1@$0],DEFAULT",
            ),
            ("ssl.principal.mapping.rules", "RULE:^CN=(.*?),O=(.*)$/$1@$2/L"),
        ] {
            let config = Some(config.as_bytes());
            assert!(!contains_secret(value.as_bytes(), config), "{value}");
            assert!(contains_secret(value.as_bytes(), Some(b"plugin.address")), "{value}");
            assert!(contains_secret(b"1@a:9093 url=https://svc:pw@idp", config));
        }
    }

    #[test]
    fn a_broker_config_is_only_shown_if_kafka_defines_it_and_it_is_no_password() {
        for name in [
            "log.retention.ms",
            "zookeeper.connect",
            "leader.replication.throttled.rate",
            "delegation.token.expiry.time.ms",
            "listener.name.internal.ssl.keystore.location",
            "listener.name.internal.connections.max.reauth.ms",
            "listener.name.internal.oauthbearer.sasl.login.class",
        ] {
            assert!(!is_sensitive(Some(BROKER), name.as_bytes(), b"1"), "{name}");
        }
        for name in [
            "ssl.keystore.password",
            "ssl.keystore.key",
            "delegation.token.master.key",
            "listener.name.internal.ssl.key.password",
            "listener.name.internal.plain.sasl.jaas.config",
            "listener.name.internal.plugin.log.dirs",
            "listener.name.internal",
            "rsm.config.log.dirs",
            "plugin.setting",
            "LOG.DIRS",
            "",
        ] {
            assert!(is_sensitive(Some(BROKER), name.as_bytes(), b"1"), "{name}");
        }
    }

    #[test]
    fn a_number_in_another_config_is_shown_unless_its_name_suggests_a_secret() {
        for name in [
            "My.Own.PASSWORD",
            "plain.sasl.jaas.config",
            "ssl.keystore.certificate.chain",
            "ssl.truststore.certificates",
            "remote.storage.account.KEY",
            "storage.azure.sas.token",
            "storage.azure.connection.string",
            "storage.connectionString",
            "storage.gcs.credentials.json",
            "basic.auth.user.info",
            "AWS_ACCESS_KEY_ID",
            "db-pwd",
        ] {
            assert!(is_sensitive(Some(TOPIC), name.as_bytes(), b"1"), "{name}");
            assert!(is_sensitive(None, name.as_bytes(), b"1"), "{name}");
        }
        for name in ["segment.bytes", "confluent.key.schema.validation", "plugin.bypass", ""] {
            assert!(!is_sensitive(Some(TOPIC), name.as_bytes(), b"1"), "{name}");
        }
    }

    #[test]
    fn text_is_only_shown_in_a_config_that_kafka_defines() {
        for resource_type in [Some(TOPIC), Some(GROUP), Some(CLIENT_METRICS), None] {
            let is_hidden = |name: &str, value: &str| is_sensitive(resource_type, name.as_bytes(), value.as_bytes());
            for name in ["confluent.license", "http.headers", "Retention.ms", "retention.hours"] {
                assert!(is_hidden(name, "Zq01") && is_hidden(name, "infinity"), "{name}");
                assert!(
                    ["-1", "0.5", "TRUE", ""].iter().all(|value| !is_hidden(name, value)),
                    "{name}"
                );
            }
            // A synonym of a topic's config has the name of the broker's.
            for name in ["retention.ms", "share.auto.offset.reset", "match", "log.cleanup.policy"] {
                assert!(!is_hidden(name, "7d"), "{name}");
            }
        }
    }

    #[test]
    fn a_log_level_is_shown() {
        assert!(!is_sensitive(
            Some(BROKER_LOGGER),
            b"kafka.server.DelegationTokenManager",
            b"DEBUG"
        ));
    }
}
