//! The limits that a user can meet. `docs/reference/limits.md` is generated from this file.
//!
//! Memory is only taken as it is needed, so a high limit costs a small capture nothing.

/// A row of the reference.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    /// What is limited.
    pub what: &'static str,
    /// The value of the constant.
    pub value: u64,
    /// How the value is written.
    pub unit: Unit,
    /// What happens at the limit.
    pub beyond: &'static str,
}

/// What the value of a [`Limit`] counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Things.
    Count,
    /// Bytes.
    Bytes,
}

/// Declares each constant together with its row of the reference, so that the two cannot differ.
macro_rules! limits {
    ($($section:literal { $($name:ident: $type:ty = $value:expr, $unit:ident, $what:literal, $beyond:literal;)+ })+) => {
        $($(
            #[doc = concat!("The limit for ", $what, ". Beyond it, ", $beyond, ".")]
            pub const $name: $type = $value;
        )+)+

        /// All limits, with the headings of their sections.
        pub const SECTIONS: &[(&str, &[Limit])] = &[$(($section, &[$(Limit {
            what: $what,
            value: $name as u64,
            unit: Unit::$unit,
            beyond: $beyond,
        }),+])),+];
    };
}

limits! {
    "Files and connections" {
        // As in Wireshark's reader for all common link types.
        BLOCK_BYTES: usize = 16 << 20, Bytes, "a block of a pcapng file", "the file counts as corrupt";
        SECRETS_BYTES: usize = 256 << 20, Bytes,
            "a block of TLS secrets, which then has about 400,000 handshakes", "the file counts as corrupt";
        // The JDK updates a key after 2^37 bytes (`jdk.tls.keyLimits`), so this is a day at 100 MB/s.
        KEY_UPDATES: usize = 64, Count,
            "the TLS key updates before a capture", "the connection is listed as encrypted";
        CONNECTIONS: usize = 250_000, Count,
            "active connections in `kraftshark`, and as many idle ones", "the oldest are evicted";
        // A buffer holds only bytes of the capture, but may be half empty.
        TRANSIT_BYTES: usize = 2_000_000_000, Bytes,
            "the buffers of partly received messages in `kraftshark`, of which at least half is content",
            "the oldest messages are evicted";
        // Linux's receive window is at most 6 MB.
        REORDERED_BYTES: usize = 8 << 20, Bytes,
            "the segments that wait behind a missing one", "the missing one counts as lost";
        // In a capture without responses, every request stays in flight.
        REQUESTS_IN_FLIGHT: usize = 50_000, Count,
            "requests without a response, on connections that have more than eight", "the oldest are evicted";
        // Each consumer behind a proxy waits in a Fetch request.
        PROXIED_REQUESTS: usize = 12_000, Count,
            "the requests that wait at a proxy whose two legs are captured, of which 64 may be identical",
            "the others may count twice";
        // The dump of Kafka's largest request by `xxd` fits.
        PASTED_BYTES: usize = 512 << 20, Bytes, "the input of `decode`", "it is refused";
        JSON_MESSAGE_BYTES: usize = 1 << 30, Bytes, "the JSON of one message for `encode`", "it is refused";
    }

    "Messages" {
        // The default of Kafka's `socket.request.max.bytes`.
        MESSAGE_BYTES: u32 = 100 << 20, Bytes,
            "a message; Wireshark has a preference for it", "its size counts as invalid";
        MESSAGE_VALUES: usize = 64_000_000, Count,
            "the decoded values of a message, of which a partition in Metadata has about 27 and a record 12",
            "the rest is not decoded";
        // The highest ratio of gzip is 1,032.
        COMPRESSION_RATIO: usize = 1_100, Count,
            "the decompressed bytes for each byte of a message, except in `records`", "the rest is not decoded";
        // Log lines that compress 50:1 need about 5, and 20 if they consist of small headers.
        VALUES_PER_BYTE: usize = 24, Count,
            "the decoded values for each byte of a message, except in `records`", "the rest is not decoded";
        SHOWN_RECORD_BYTES: usize = 256 << 20, Bytes,
            "a decompressed batch in `records`, and all batches of a message of up to 25 MB in the tree and in `messages`",
            "the rest is not decoded";
        // 16 times Kafka's default for `message.max.bytes`.
        INSPECTED_BATCH_BYTES: usize = 16 << 20, Bytes,
            "a decompressed batch that is verified or redacted", "its records are not verified, which the report lists unless a broker has accepted them";
        // A header may have two bytes on the wire, and takes 64 in memory.
        RECORD_HEADERS: u32 = 100_000, Count, "the headers of a record in `records`", "the record is not printed";
        WAITING_REQUEST_BYTES: usize = 1_500_000_000, Bytes,
            "the Produce requests that wait for their responses in `records`",
            "the oldest are printed as unacknowledged";
        // Each new one is compared with the others, and a working quorum has a few.
        WAITING_LOG_BATCHES: usize = 1_000, Count,
            "the batches of the metadata log that wait for their commit", "the oldest count as uncommitted";
        HELD_LOG_BYTES: usize = 64 << 20, Bytes, "the size of those batches", "the oldest count as uncommitted";
        // A migration from ZooKeeper writes all partitions in one transaction. This has room for five million.
        METADATA_TRANSACTION_BYTES: usize = 1 << 30, Bytes,
            "a transaction in the metadata log", "its earlier records count as uncommitted";
        POOL_BYTES: usize = 128 << 20, Bytes,
            "the work in flight on all threads of `records`, `messages` and `extract`", "reading waits for the threads";
        // That budget has no room for the jobs of more threads.
        POOL_THREADS: usize = 32, Count, "the number of those threads", "further cores are not used";
        QUEUED_MESSAGE_BYTES: usize = 256 << 20, Bytes,
            "the messages that the library holds while a request waits for its response",
            "the request is returned without it";
    }

    "Keys, values and schemas" {
        // Twice Kafka's default for `message.max.bytes`. A tree takes many times as much memory.
        JSON_BYTES: usize = 2 << 20, Bytes, "JSON behind a schema id", "it is not decoded";
        INFLATED_BYTES: usize = 16 << 20, Bytes, "a key or value that its serializer has compressed", "it is not decoded";
        // Many parsers of JSON accept 128 levels.
        DATUM_DEPTH: u8 = 100, Count, "the nesting of Avro and Protobuf", "the key or value is not decoded";
        // A registry with 100,000 versions of schemas has a response of about 300 MB.
        SCHEMA_FILE_BYTES: u64 = 1 << 30, Bytes, "a file with schemas", "it is refused";
        // The folder may be a home directory.
        SCHEMA_FOLDER_ENTRIES: usize = 500_000, Count, "the files in a folder with schemas", "the others are not read";
    }

    "The diagnosis" {
        PARTITIONS: usize = 2_000_000, Count,
            "partitions, and pairs of a partition and a client or group", "healthy ones are evicted first";
        PARTICIPANTS: usize = 250_000, Count, "clients, groups and topics, each", "healthy clients and groups go first";
        GROUP_MEMBERS: usize = 20_000, Count, "the members of a group", "the oldest are evicted";
        DEPARTED: usize = 2_000, Count,
            "healthy clients that have left, and empty groups, each",
            "`kraftshark` only counts the oldest, unless the report is narrowed";
        SERVERS: usize = 100_000, Count, "servers", "the oldest are evicted";
        ADVERTISED_ADDRESSES: usize = 10_000, Count, "advertised addresses", "the oldest are evicted";
        // The largest clusters have some hundreds, and each takes much memory.
        BROKERS: usize = 2_000, Count, "brokers", "the oldest are evicted";
        BROKER_PROCESSES: usize = 5_000, Count, "broker processes", "the oldest are evicted";
        // A broker has a few listeners, seven features, and a directory for each disk.
        REGISTRATION_ENTRIES: usize = 256, Count,
            "the listeners, features and log directories of a broker, each", "the others are not checked";
        // Each takes about 200 bytes.
        UNANCHORED_CHANGES: usize = 50_000, Count,
            "the metadata records that are kept in case a node fetches the earlier ones later",
            "the tables do without the earlier ones";
        CLUSTERS: usize = 100, Count, "clusters in Metadata responses", "the oldest are evicted";
        UNCLEAN_ELECTIONS: usize = 20_000, Count, "partitions with an unclean election", "the oldest are evicted";
        SLOW_PERIODS: usize = 5_000, Count, "slow periods, and clients that are in one", "the oldest are evicted";
        CHANGES: usize = 1_000_000, Count, "changes of brokers, groups and the quorum", "the oldest are evicted";
        // Each takes about 4 kB while a report is made. This leaves room for a restart in which 10,000 partitions change
        // their leader.
        EPISODES: usize = 10_400, Count, "failures that are followed, and findings, each", "harmless ones are evicted first";
        // Per kind, so that many topics cannot crowd out client ids.
        NAMES: usize = 500_000, Count, "names of one kind, such as hosts", "further ones share a placeholder";
        BEHAVIORS: usize = 200_000, Count, "the lines of a baseline", "it is incomplete";
    }

    "The ledger" {
        // Each takes about 250 bytes.
        REMEMBERED_BATCHES: usize = 60_000, Count, "the latest acknowledged batches, whose records are compared with later ones",
            "the oldest stay acknowledged, and only their offsets are compared";
        // Each takes 32 bytes.
        REMEMBERED_RECORDS: usize = 1_000_000, Count, "the records in those batches", "the same applies";
        // Each takes about 400 bytes.
        FOLLOWED_RECORDS: usize = 250_000, Count, "records that have failed, are overdue, or were sent again",
            "the oldest are counted as they stand";
        // Producers have at most five requests of 1 MB in flight for each broker.
        RECORDS_IN_FLIGHT: usize = 2_000_000, Count, "records without a response", "the outcome of the oldest is unknown";
    }

    "What is shown" {
        ENTRIES: usize = 1_000, Count, "the entries of a report", "the others are counted";
        // A filter with that many still fits on a command line.
        FILTER_FRAMES: usize = 1_000, Count, "the frames in the filter of an entry", "the others are left out";
        EVENTS: usize = 5_000, Count, "the events of a timeline", "the others are counted";
        LANES: usize = 200, Count, "the lanes of a timeline", "the others are counted";
        REBALANCES: usize = 10_000, Count, "the rebalances that are listed", "the others are counted";
        ROWS: usize = 11_000, Count,
            "the rows of a table after the selection, except in `--table partitions`", "those with an entry stay, and then the busiest";
        // One response can have an error for each of thousands of topics.
        ERROR_ROWS: usize = 2_000, Count, "the rows of the table `errors`", "the same applies";
        SERVER_ROWS: usize = 2_000, Count, "the rows of the table `servers`", "the same applies";
        // Ticket systems and mail servers accept that much.
        PAGE_BYTES: usize = 1_900_000, Bytes, "the HTML page", "rows and entries are left out";
        // Wireshark gives up on a packet with a million items (preference `gui.max_tree_items`).
        TREE_DETAILS: u32 = 400_000, Count,
            "the items of a message in the packet details", "each further record is one line";
        TREE_ITEMS: u32 = 900_000, Count,
            "all items of a message; filters and `-e` get one for every eight bytes of a larger message",
            "the rest is left out";
        // The time that Wireshark needs for its list grows with the square of the rows.
        OBJECTS: usize = 20_000, Count, "the records in *Export Objects*", "the others are counted";
        // Wireshark keeps all values in memory, and they are decompressed.
        OBJECT_BYTES: usize = 500_000_000, Bytes, "their values", "the others are counted";
    }
}
