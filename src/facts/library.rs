//! The Kafka library of a client. Each has its own names for the same settings.

/// A library, or a family of them with the same settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Library {
    /// librdkafka, and all that is built on it: kcat, and Confluent's clients for Python, Go, .NET and JavaScript.
    Librdkafka,
    /// kafka-python and aiokafka.
    Python,
    /// KafkaJS.
    KafkaJs,
    /// Sarama.
    Sarama,
    /// franz-go.
    FranzGo,
    /// kafka-go.
    KafkaGo,
    /// One that is not Kafka's own, and unknown here.
    Other,
    /// Kafka's own client. Everybody knows its names, so they are also used if the library is unknown.
    #[default]
    Java,
}

/// What the name of the software or the default client id contains, in the order in which it is searched.
const MARKS: [(&str, Library); 10] = [
    ("apache-kafka-java", Library::Java),
    ("rdkafka", Library::Librdkafka),
    ("confluent-kafka", Library::Librdkafka),
    ("kafka-python", Library::Python),
    ("aiokafka", Library::Python),
    ("kafkajs", Library::KafkaJs),
    ("sarama", Library::Sarama),
    ("segmentio", Library::KafkaGo),
    ("kafka-go", Library::KafkaGo),
    ("kgo", Library::FranzGo),
];

impl Library {
    /// The library that names itself like this in ApiVersions (KIP-511). Only if it does not, its client id is a hint.
    pub(crate) fn detect(software: Option<&[u8]>, client_id: &[u8]) -> Library {
        let has = |mark: &str| {
            software
                .unwrap_or(client_id)
                .windows(mark.len())
                .any(|part| part == mark.as_bytes())
        };
        MARKS
            .iter()
            .find(|(mark, _)| has(mark))
            .map_or(Library::Other, |(_, library)| *library)
    }
}
