# Print an optspec for argparse to handle cmd's options that are independent of any subcommand.
function __fish_kraftshark_global_optspecs
    string join \n json html mask table= q/quiet v/verbose check= allow= client= group= t/topic= verify no-verify port= controller-port= session-timeout= follow since= until= keys= topic-names= threads= h/help V/version
end

function __fish_kraftshark_needs_command
    # Figure out if the current invocation already has a command.
    set -l cmd (commandline -opc)
    set -e cmd[1]
    argparse -s (__fish_kraftshark_global_optspecs) -- $cmd 2>/dev/null
    or return
    if set -q argv[1]
        # Also print the command, so this can be used to figure out what it is.
        echo $argv[1]
        return 1
    end
    return 0
end

function __fish_kraftshark_using_subcommand
    set -l cmd (__fish_kraftshark_needs_command)
    test -z "$cmd"
    and return 1
    contains -- $cmd[1] $argv
end

complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l table -d 'Print this table instead of the report; repeatable. Add --json to get all columns' -r -f -a "clients\t''
errors\t''
producers\t''
ledger\t''
consumers\t''
groups\t''
members\t''
offsets\t''
rebalances\t''
topics\t''
brokers\t''
quorum\t''
features\t''
directories\t''
partitions\t''
replication\t''
servers\t''
latency\t''
events\t''
all\t''"
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l check -d 'Exit with 1 if there are problems, and with 3 if the analysis is incomplete' -r -f -a "problems\t'Only problems fail the check'
strict\t'Problems and warnings fail the check'"
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l allow -d 'With --check: do not fail on the problems and warnings of this rule; repeatable' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l client -d 'Keep only what concerns this client; repeatable' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l group -d 'Keep only what concerns this group and its members; repeatable' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -s t -l topic -d 'Keep only what concerns this topic, its producers and its consumers; repeatable' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l port -d 'A broker port, in addition to 9092' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l controller-port -d 'A controller port, in addition to 9093' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l session-timeout -d 'The value of broker.session.timeout.ms on the controllers, if it is not the default of 9000' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l since -d 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l until -d 'Stop just before this time, written as for --since' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l keys -d 'Decrypt TLS with this key log; repeatable' -r -F
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l topic-names -d 'Name topic ids with the output of kafka-topics.sh --describe; repeatable' -r -F
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l threads -d 'Decode on at most this many threads, instead of one for each core' -r
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l json -d 'Print the whole report as one JSON object'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l html -d 'Print the report as one HTML page with charts'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l mask -d 'Mask ids, paths and the names of hosts, racks, users, clients, groups and topics'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -s q -l quiet -d 'Print the default report without its tables and its timeline'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -s v -l verbose -d 'Also print the resolved problems, the notes and the whole overview. With --table: more columns'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l verify -d 'Call the analysis incomplete if a batch is too large to check its records'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l no-verify -d 'Check only the header and the checksum of each batch, which is faster'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -l follow -d 'Print each problem when it begins and when it ends; Ctrl+C prints the report'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -s V -l version -d 'Print version'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "report" -d 'Diagnose capture files and print the report (the default)'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "records" -d 'Print each record that a client has produced or consumed, as JSON or as a list'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "messages" -d 'Print each request and response as a line of JSON'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "baseline" -d 'Print the settings and behavior of clients and brokers, in a stable form for diff'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "extract" -d 'Write a capture without records, credentials, real names and addresses'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "capture" -d 'Capture the traffic and TLS keys of a program, then print the report (Linux only)'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "decode" -d 'Decode and check messages from hex or raw bytes, without a capture'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "encode" -d 'Turn JSON into the bytes of messages, or into a capture'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "explain" -d 'Show the bytes, the fields and the definition of an API or a metadata record'
complete -c kraftshark -n "not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l table -d 'Print this table instead of the report; repeatable. Add --json to get all columns' -r -f -a "clients\t''
errors\t''
producers\t''
ledger\t''
consumers\t''
groups\t''
members\t''
offsets\t''
rebalances\t''
topics\t''
brokers\t''
quorum\t''
features\t''
directories\t''
partitions\t''
replication\t''
servers\t''
latency\t''
events\t''
all\t''"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l check -d 'Exit with 1 if there are problems, and with 3 if the analysis is incomplete' -r -f -a "problems\t'Only problems fail the check'
strict\t'Problems and warnings fail the check'"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l allow -d 'With --check: do not fail on the problems and warnings of this rule; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l client -d 'Keep only what concerns this client; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l group -d 'Keep only what concerns this group and its members; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -s t -l topic -d 'Keep only what concerns this topic, its producers and its consumers; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l port -d 'A broker port, in addition to 9092' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l controller-port -d 'A controller port, in addition to 9093' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l session-timeout -d 'The value of broker.session.timeout.ms on the controllers, if it is not the default of 9000' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l since -d 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l until -d 'Stop just before this time, written as for --since' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l keys -d 'Decrypt TLS with this key log; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l topic-names -d 'Name topic ids with the output of kafka-topics.sh --describe; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l threads -d 'Decode on at most this many threads, instead of one for each core' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l json -d 'Print the whole report as one JSON object'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l html -d 'Print the report as one HTML page with charts'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l mask -d 'Mask ids, paths and the names of hosts, racks, users, clients, groups and topics'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -s q -l quiet -d 'Print the default report without its tables and its timeline'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -s v -l verbose -d 'Also print the resolved problems, the notes and the whole overview. With --table: more columns'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l verify -d 'Call the analysis incomplete if a batch is too large to check its records'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l no-verify -d 'Check only the header and the checksum of each batch, which is faster'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -l follow -d 'Print each problem when it begins and when it ends; Ctrl+C prints the report'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand report" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -s w -l write -d 'Write a capture with a frame for each record, which Wireshark shows as rows; - for standard output' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l key -d 'Print only the records with this key; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l header -d 'Print only the records with this header; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -s t -l topic -d 'Print only the records of this topic, given by name or by id; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l direction -d 'Print only the records that are produced, or only those that are fetched' -r -f -a "produce\t'From producers to brokers'
fetch\t'From brokers to consumers'"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l outcome -d 'Print only the produced records with this final outcome, each once; repeatable' -r -f -a "lost\t'Not in the log, and not sent again'
unknown\t'The capture does not show whether it is in the log'
duplicated\t'In the log more than once'
maybe_duplicated\t'In the log, and possibly more than once'
written\t'In the log once'"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l schemas -d 'Decode keys and values with the schemas in this file or folder' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l key-type -d 'Decode all keys as Kafka\'s serializer for this type writes them' -r -f -a "long\t'LongSerializer: 8 bytes'
int\t'IntegerSerializer: 4 bytes'
double\t'DoubleSerializer: 8 bytes'
uuid\t'UUIDSerializer: 36 characters. 16 bytes are read, too'"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l value-type -d 'Decode all values as Kafka\'s serializer for this type writes them' -r -f -a "long\t'LongSerializer: 8 bytes'
int\t'IntegerSerializer: 4 bytes'
double\t'DoubleSerializer: 8 bytes'
uuid\t'UUIDSerializer: 36 characters. 16 bytes are read, too'"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l client -d 'Limit the output to this client; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l port -d 'A broker port, in addition to 9092. Only needed if its traffic is not recognized as Kafka' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l since -d 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l until -d 'Stop just before this time, written as for --since' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l keys -d 'Decrypt TLS with this key log; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l topic-names -d 'Name topic ids with the output of kafka-topics.sh --describe; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l threads -d 'Decode on at most this many threads, instead of one for each core' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -l list -d 'Print a readable line for each record instead of JSON, in the order of time'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand records" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l api -d 'Print only the messages of this API, given by name or by API key; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -s t -l topic -d 'Print only the messages that mention this topic, given by name or by id; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l group -d 'Print only the messages that name this group, and their responses; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l client -d 'Limit the output to this client; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l port -d 'A broker port, in addition to 9092. Only needed if its traffic is not recognized as Kafka' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l since -d 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l until -d 'Stop just before this time, written as for --since' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l keys -d 'Decrypt TLS with this key log; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l topic-names -d 'Name topic ids with the output of kafka-topics.sh --describe; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l threads -d 'Decode on at most this many threads, instead of one for each core' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -l list -d 'Print a readable line for each message instead of JSON'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand messages" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -l client -d 'Limit the output to this client; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -l port -d 'A broker port, in addition to 9092. Only needed if its traffic is not recognized as Kafka' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -l since -d 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -l until -d 'Stop just before this time, written as for --since' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -l keys -d 'Decrypt TLS with this key log; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -l topic-names -d 'Name topic ids with the output of kafka-topics.sh --describe; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -l threads -d 'Decode on at most this many threads, instead of one for each core' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -l api-versions -d 'List each API with the highest version that the client has used'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand baseline" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -s w -l write -d 'The pcapng file to create. It must not exist' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l problem -d 'Extract problem N, as numbered in the report for the same files and options' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l warning -d 'Extract warning N, as numbered in the report for the same files and options' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l name-map -d 'Create this private file, with the real name or address for each made-up one' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l client -d 'Keep only what concerns this client; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l group -d 'Keep only what concerns this group and its members; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -s t -l topic -d 'Keep only what concerns this topic, its producers and its consumers; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l port -d 'A broker port, in addition to 9092' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l controller-port -d 'A controller port, in addition to 9093' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l session-timeout -d 'The value of broker.session.timeout.ms on the controllers, if it is not the default of 9000' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l since -d 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l until -d 'Stop just before this time, written as for --since' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l keys -d 'Decrypt TLS with this key log; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l topic-names -d 'Name topic ids with the output of kafka-topics.sh --describe; repeatable' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l threads -d 'Decode on at most this many threads, instead of one for each core' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l keep-payloads -d 'Copy the packets as they are: with everybody\'s records and passwords, and with the TLS secrets'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l keep-names -d 'Keep all addresses, and the names of hosts, topics, groups, clients, headers and authenticated users'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l verify -d 'Call the analysis incomplete if a batch is too large to check its records'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -l no-verify -d 'Check only the header and the checksum of each batch, which is faster'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand extract" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l java-agent -d 'The agent that logs the TLS keys of a Java program' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l capture-filter -d 'The capture filter (BPF), in the syntax of tcpdump' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l table -d 'Print this table instead of the report; repeatable. Add --json to get all columns' -r -f -a "clients\t''
errors\t''
producers\t''
ledger\t''
consumers\t''
groups\t''
members\t''
offsets\t''
rebalances\t''
topics\t''
brokers\t''
quorum\t''
features\t''
directories\t''
partitions\t''
replication\t''
servers\t''
latency\t''
events\t''
all\t''"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l check -d 'Exit with 1 if there are problems, and with 3 if the analysis is incomplete' -r -f -a "problems\t'Only problems fail the check'
strict\t'Problems and warnings fail the check'"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l allow -d 'With --check: do not fail on the problems and warnings of this rule; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l client -d 'Keep only what concerns this client; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l group -d 'Keep only what concerns this group and its members; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -s t -l topic -d 'Keep only what concerns this topic, its producers and its consumers; repeatable' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l port -d 'A broker port, in addition to 9092' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l controller-port -d 'A controller port, in addition to 9093' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l session-timeout -d 'The value of broker.session.timeout.ms on the controllers, if it is not the default of 9000' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l json -d 'Print the whole report as one JSON object'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l html -d 'Print the report as one HTML page with charts'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l mask -d 'Mask ids, paths and the names of hosts, racks, users, clients, groups and topics'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -s q -l quiet -d 'Print the default report without its tables and its timeline'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -s v -l verbose -d 'Also print the resolved problems, the notes and the whole overview. With --table: more columns'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l verify -d 'Call the analysis incomplete if a batch is too large to check its records'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -l no-verify -d 'Check only the header and the checksum of each batch, which is faster'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand capture" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l api -d 'The API of a response whose request is not in the input: a name such as Metadata, or an API key' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l api-version -d 'The API version of a response whose request is not in the input' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l part -d 'Decode the input as this part of a message. By default, this is detected' -r -f -a "batches\t''
records\t''
subscription\t''
assignment\t''"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l notation -d 'How the bytes are written. By default, this is detected' -r -f -a "raw\t'The bytes themselves, not text'
hex\t'Hex digits without offsets, or a list of hex numbers'
decimal\t'A list of decimal numbers'
dump\t'A hex dump with offsets, whose bytes are in order'
swapped\t'A dump of little-endian words, as from hexdump without -C'
c\t'A string in which \\012 is one byte in octal, as in C, Go and Python'
rust\t'A string in which \\012 is a zero byte and two digits'
latin1\t'A string in which each character is one byte, not UTF-8'"
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l request -d 'Decode every message as a request, even if it is too broken to look like one'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l size-prefix -d 'Each message starts with a 4-byte size prefix. By default, this is detected'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l no-size-prefix -d 'The messages have no size prefix, and start with the request or response header'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l json -d 'Print one JSON object instead of text'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -l encodable -d 'Print each message as the JSON that encode reads, with a line for each field, for diff'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -s v -l verbose -d 'Add the meaning of each field to the tree'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand decode" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand encode" -s w -l write -d 'Create this pcap file, with a whole TCP connection for each pair of addresses. It must not exist' -r -F
complete -c kraftshark -n "__fish_kraftshark_using_subcommand encode" -l raw -d 'Write the bytes themselves instead of hex'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand encode" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand explain" -l api-version -d 'The version to show. The default is the newest' -r
complete -c kraftshark -n "__fish_kraftshark_using_subcommand explain" -l json -d 'Print one JSON object instead of text'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand explain" -l html -d 'Print a self-contained HTML page, on which pointing at a field highlights its bytes'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand explain" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "report" -d 'Diagnose capture files and print the report (the default)'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "records" -d 'Print each record that a client has produced or consumed, as JSON or as a list'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "messages" -d 'Print each request and response as a line of JSON'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "baseline" -d 'Print the settings and behavior of clients and brokers, in a stable form for diff'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "extract" -d 'Write a capture without records, credentials, real names and addresses'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "capture" -d 'Capture the traffic and TLS keys of a program, then print the report (Linux only)'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "decode" -d 'Decode and check messages from hex or raw bytes, without a capture'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "encode" -d 'Turn JSON into the bytes of messages, or into a capture'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "explain" -d 'Show the bytes, the fields and the definition of an API or a metadata record'
complete -c kraftshark -n "__fish_kraftshark_using_subcommand help; and not __fish_seen_subcommand_from report records messages baseline extract capture decode encode explain help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
