//! Detects the Kafka library of a client. Each library has its own names for the same settings.

/// A client library, or a family of libraries with the same settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Library {
    /// librdkafka, and all that is built on it: kcat, and Confluent's clients for Python, Go, .NET and JavaScript.
    Librdkafka,
    /// kafka-python.
    KafkaPython,
    /// aiokafka, for Python.
    Aiokafka,
    /// KafkaJS, for Node.js.
    KafkaJs,
    /// Sarama, for Go.
    Sarama,
    /// The Go module `github.com/twmb/franz-go`.
    FranzGo,
    /// The Go module `github.com/segmentio/kafka-go`.
    KafkaGo,
    /// A library that is not listed here.
    Other,
    /// Apache Kafka's Java client. Its setting names are the best known, so they are also used by default.
    #[default]
    Java,
}

/// Substrings of a software name or a default client id that identify a library. The first match counts.
const MARKERS: [(&str, Library); 10] = [
    ("apache-kafka-java", Library::Java),
    ("rdkafka", Library::Librdkafka),
    ("confluent-kafka", Library::Librdkafka),
    ("kafka-python", Library::KafkaPython),
    ("aiokafka", Library::Aiokafka),
    ("kafkajs", Library::KafkaJs),
    ("sarama", Library::Sarama),
    ("segmentio", Library::KafkaGo),
    ("kafka-go", Library::KafkaGo),
    ("kgo", Library::FranzGo),
];

/// No library makes a longer name. A client id may have 32 kB, and searching that for each finding would take minutes.
const MAX_NAME_LENGTH: usize = 400;

impl Library {
    /// Detects the library from the software name in ApiVersions (KIP-511), or from a default client id.
    pub(crate) fn detect(name: &[u8]) -> Option<Library> {
        if name.len() > MAX_NAME_LENGTH {
            return None;
        }
        for (marker, library) in MARKERS {
            if name.windows(marker.len()).any(|window| window == marker.as_bytes()) {
                return Some(library);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_is_too_long_for_a_default_is_not_searched() {
        let padded = |length: usize| format!("{:>length$}", "sarama");
        assert_eq!(Library::detect(padded(400).as_bytes()), Some(Library::Sarama));
        assert_eq!(Library::detect(padded(401).as_bytes()), None);
    }
}
