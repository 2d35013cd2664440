
using namespace System.Management.Automation
using namespace System.Management.Automation.Language

Register-ArgumentCompleter -Native -CommandName 'kraftshark' -ScriptBlock {
    param($wordToComplete, $commandAst, $cursorPosition)

    $commandElements = $commandAst.CommandElements
    $command = @(
        'kraftshark'
        for ($i = 1; $i -lt $commandElements.Count; $i++) {
            $element = $commandElements[$i]
            if ($element -isnot [StringConstantExpressionAst] -or
                $element.StringConstantType -ne [StringConstantType]::BareWord -or
                $element.Value -notin @('report', 'records', 'messages', 'baseline', 'extract', 'capture', 'decode', 'encode', 'explain', 'help') -or
                $element.Value -eq $wordToComplete) {
                break
        }
        $element.Value
    }) -join ';'

    $completions = @(switch ($command) {
        'kraftshark' {
            [CompletionResult]::new('--table', '--table', [CompletionResultType]::ParameterName, 'Print this table instead of the report; repeatable. Add --json to get all columns')
            [CompletionResult]::new('--check', '--check', [CompletionResultType]::ParameterName, 'Exit with 1 if there are problems, and with 3 if the analysis is incomplete')
            [CompletionResult]::new('--allow', '--allow', [CompletionResultType]::ParameterName, 'With --check: do not fail on the problems and warnings of this rule; repeatable')
            [CompletionResult]::new('--client', '--client', [CompletionResultType]::ParameterName, 'Keep only what concerns this client; repeatable')
            [CompletionResult]::new('--group', '--group', [CompletionResultType]::ParameterName, 'Keep only what concerns this group and its members; repeatable')
            [CompletionResult]::new('-t', '-t', [CompletionResultType]::ParameterName, 'Keep only what concerns this topic, its producers and its consumers; repeatable')
            [CompletionResult]::new('--topic', '--topic', [CompletionResultType]::ParameterName, 'Keep only what concerns this topic, its producers and its consumers; repeatable')
            [CompletionResult]::new('--port', '--port', [CompletionResultType]::ParameterName, 'A broker port, in addition to 9092')
            [CompletionResult]::new('--controller-port', '--controller-port', [CompletionResultType]::ParameterName, 'A controller port, in addition to 9093')
            [CompletionResult]::new('--session-timeout', '--session-timeout', [CompletionResultType]::ParameterName, 'The value of broker.session.timeout.ms on the controllers, if it is not the default of 9000')
            [CompletionResult]::new('--since', '--since', [CompletionResultType]::ParameterName, 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end')
            [CompletionResult]::new('--until', '--until', [CompletionResultType]::ParameterName, 'Stop just before this time, written as for --since')
            [CompletionResult]::new('--keys', '--keys', [CompletionResultType]::ParameterName, 'Decrypt TLS with this key log; repeatable')
            [CompletionResult]::new('--topic-names', '--topic-names', [CompletionResultType]::ParameterName, 'Name topic ids with the output of kafka-topics.sh --describe; repeatable')
            [CompletionResult]::new('--threads', '--threads', [CompletionResultType]::ParameterName, 'Decode on at most this many threads, instead of one for each core')
            [CompletionResult]::new('--json', '--json', [CompletionResultType]::ParameterName, 'Print the whole report as one JSON object')
            [CompletionResult]::new('--html', '--html', [CompletionResultType]::ParameterName, 'Print the report as one HTML page with charts')
            [CompletionResult]::new('--mask', '--mask', [CompletionResultType]::ParameterName, 'Mask ids, paths and the names of hosts, racks, users, clients, groups and topics')
            [CompletionResult]::new('-q', '-q', [CompletionResultType]::ParameterName, 'Print the default report without its tables and its timeline')
            [CompletionResult]::new('--quiet', '--quiet', [CompletionResultType]::ParameterName, 'Print the default report without its tables and its timeline')
            [CompletionResult]::new('-v', '-v', [CompletionResultType]::ParameterName, 'Also print the resolved problems, the notes and the whole overview. With --table: more columns')
            [CompletionResult]::new('--verbose', '--verbose', [CompletionResultType]::ParameterName, 'Also print the resolved problems, the notes and the whole overview. With --table: more columns')
            [CompletionResult]::new('--verify', '--verify', [CompletionResultType]::ParameterName, 'Call the analysis incomplete if a batch is too large to check its records')
            [CompletionResult]::new('--no-verify', '--no-verify', [CompletionResultType]::ParameterName, 'Check only the header and the checksum of each batch, which is faster')
            [CompletionResult]::new('--follow', '--follow', [CompletionResultType]::ParameterName, 'Print each problem when it begins and when it ends; Ctrl+C prints the report')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('-V', '-V ', [CompletionResultType]::ParameterName, 'Print version')
            [CompletionResult]::new('--version', '--version', [CompletionResultType]::ParameterName, 'Print version')
            [CompletionResult]::new('report', 'report', [CompletionResultType]::ParameterValue, 'Diagnose capture files and print the report (the default)')
            [CompletionResult]::new('records', 'records', [CompletionResultType]::ParameterValue, 'Print each record that a client has produced or consumed, as JSON or as a list')
            [CompletionResult]::new('messages', 'messages', [CompletionResultType]::ParameterValue, 'Print each request and response as a line of JSON')
            [CompletionResult]::new('baseline', 'baseline', [CompletionResultType]::ParameterValue, 'Print the settings and behavior of clients and brokers, in a stable form for diff')
            [CompletionResult]::new('extract', 'extract', [CompletionResultType]::ParameterValue, 'Write a capture without records, credentials, real names and addresses')
            [CompletionResult]::new('capture', 'capture', [CompletionResultType]::ParameterValue, 'Capture the traffic and TLS keys of a program, then print the report (Linux only)')
            [CompletionResult]::new('decode', 'decode', [CompletionResultType]::ParameterValue, 'Decode and check messages from hex or raw bytes, without a capture')
            [CompletionResult]::new('encode', 'encode', [CompletionResultType]::ParameterValue, 'Turn JSON into the bytes of messages, or into a capture')
            [CompletionResult]::new('explain', 'explain', [CompletionResultType]::ParameterValue, 'Show the bytes, the fields and the definition of an API or a metadata record')
            [CompletionResult]::new('help', 'help', [CompletionResultType]::ParameterValue, 'Print this message or the help of the given subcommand(s)')
            break
        }
        'kraftshark;report' {
            [CompletionResult]::new('--table', '--table', [CompletionResultType]::ParameterName, 'Print this table instead of the report; repeatable. Add --json to get all columns')
            [CompletionResult]::new('--check', '--check', [CompletionResultType]::ParameterName, 'Exit with 1 if there are problems, and with 3 if the analysis is incomplete')
            [CompletionResult]::new('--allow', '--allow', [CompletionResultType]::ParameterName, 'With --check: do not fail on the problems and warnings of this rule; repeatable')
            [CompletionResult]::new('--client', '--client', [CompletionResultType]::ParameterName, 'Keep only what concerns this client; repeatable')
            [CompletionResult]::new('--group', '--group', [CompletionResultType]::ParameterName, 'Keep only what concerns this group and its members; repeatable')
            [CompletionResult]::new('-t', '-t', [CompletionResultType]::ParameterName, 'Keep only what concerns this topic, its producers and its consumers; repeatable')
            [CompletionResult]::new('--topic', '--topic', [CompletionResultType]::ParameterName, 'Keep only what concerns this topic, its producers and its consumers; repeatable')
            [CompletionResult]::new('--port', '--port', [CompletionResultType]::ParameterName, 'A broker port, in addition to 9092')
            [CompletionResult]::new('--controller-port', '--controller-port', [CompletionResultType]::ParameterName, 'A controller port, in addition to 9093')
            [CompletionResult]::new('--session-timeout', '--session-timeout', [CompletionResultType]::ParameterName, 'The value of broker.session.timeout.ms on the controllers, if it is not the default of 9000')
            [CompletionResult]::new('--since', '--since', [CompletionResultType]::ParameterName, 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end')
            [CompletionResult]::new('--until', '--until', [CompletionResultType]::ParameterName, 'Stop just before this time, written as for --since')
            [CompletionResult]::new('--keys', '--keys', [CompletionResultType]::ParameterName, 'Decrypt TLS with this key log; repeatable')
            [CompletionResult]::new('--topic-names', '--topic-names', [CompletionResultType]::ParameterName, 'Name topic ids with the output of kafka-topics.sh --describe; repeatable')
            [CompletionResult]::new('--threads', '--threads', [CompletionResultType]::ParameterName, 'Decode on at most this many threads, instead of one for each core')
            [CompletionResult]::new('--json', '--json', [CompletionResultType]::ParameterName, 'Print the whole report as one JSON object')
            [CompletionResult]::new('--html', '--html', [CompletionResultType]::ParameterName, 'Print the report as one HTML page with charts')
            [CompletionResult]::new('--mask', '--mask', [CompletionResultType]::ParameterName, 'Mask ids, paths and the names of hosts, racks, users, clients, groups and topics')
            [CompletionResult]::new('-q', '-q', [CompletionResultType]::ParameterName, 'Print the default report without its tables and its timeline')
            [CompletionResult]::new('--quiet', '--quiet', [CompletionResultType]::ParameterName, 'Print the default report without its tables and its timeline')
            [CompletionResult]::new('-v', '-v', [CompletionResultType]::ParameterName, 'Also print the resolved problems, the notes and the whole overview. With --table: more columns')
            [CompletionResult]::new('--verbose', '--verbose', [CompletionResultType]::ParameterName, 'Also print the resolved problems, the notes and the whole overview. With --table: more columns')
            [CompletionResult]::new('--verify', '--verify', [CompletionResultType]::ParameterName, 'Call the analysis incomplete if a batch is too large to check its records')
            [CompletionResult]::new('--no-verify', '--no-verify', [CompletionResultType]::ParameterName, 'Check only the header and the checksum of each batch, which is faster')
            [CompletionResult]::new('--follow', '--follow', [CompletionResultType]::ParameterName, 'Print each problem when it begins and when it ends; Ctrl+C prints the report')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;records' {
            [CompletionResult]::new('-w', '-w', [CompletionResultType]::ParameterName, 'Write a capture with a frame for each record, which Wireshark shows as rows; - for standard output')
            [CompletionResult]::new('--write', '--write', [CompletionResultType]::ParameterName, 'Write a capture with a frame for each record, which Wireshark shows as rows; - for standard output')
            [CompletionResult]::new('--key', '--key', [CompletionResultType]::ParameterName, 'Print only the records with this key; repeatable')
            [CompletionResult]::new('--header', '--header', [CompletionResultType]::ParameterName, 'Print only the records with this header; repeatable')
            [CompletionResult]::new('-t', '-t', [CompletionResultType]::ParameterName, 'Print only the records of this topic, given by name or by id; repeatable')
            [CompletionResult]::new('--topic', '--topic', [CompletionResultType]::ParameterName, 'Print only the records of this topic, given by name or by id; repeatable')
            [CompletionResult]::new('--direction', '--direction', [CompletionResultType]::ParameterName, 'Print only the records that are produced, or only those that are fetched')
            [CompletionResult]::new('--outcome', '--outcome', [CompletionResultType]::ParameterName, 'Print only the produced records with this final outcome, each once; repeatable')
            [CompletionResult]::new('--schemas', '--schemas', [CompletionResultType]::ParameterName, 'Decode keys and values with the schemas in this file or folder')
            [CompletionResult]::new('--key-type', '--key-type', [CompletionResultType]::ParameterName, 'Decode all keys as Kafka''s serializer for this type writes them')
            [CompletionResult]::new('--value-type', '--value-type', [CompletionResultType]::ParameterName, 'Decode all values as Kafka''s serializer for this type writes them')
            [CompletionResult]::new('--client', '--client', [CompletionResultType]::ParameterName, 'Limit the output to this client; repeatable')
            [CompletionResult]::new('--port', '--port', [CompletionResultType]::ParameterName, 'A broker port, in addition to 9092. Only needed if its traffic is not recognized as Kafka')
            [CompletionResult]::new('--since', '--since', [CompletionResultType]::ParameterName, 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end')
            [CompletionResult]::new('--until', '--until', [CompletionResultType]::ParameterName, 'Stop just before this time, written as for --since')
            [CompletionResult]::new('--keys', '--keys', [CompletionResultType]::ParameterName, 'Decrypt TLS with this key log; repeatable')
            [CompletionResult]::new('--topic-names', '--topic-names', [CompletionResultType]::ParameterName, 'Name topic ids with the output of kafka-topics.sh --describe; repeatable')
            [CompletionResult]::new('--threads', '--threads', [CompletionResultType]::ParameterName, 'Decode on at most this many threads, instead of one for each core')
            [CompletionResult]::new('--list', '--list', [CompletionResultType]::ParameterName, 'Print a readable line for each record instead of JSON, in the order of time')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;messages' {
            [CompletionResult]::new('--api', '--api', [CompletionResultType]::ParameterName, 'Print only the messages of this API, given by name or by API key; repeatable')
            [CompletionResult]::new('-t', '-t', [CompletionResultType]::ParameterName, 'Print only the messages that mention this topic, given by name or by id; repeatable')
            [CompletionResult]::new('--topic', '--topic', [CompletionResultType]::ParameterName, 'Print only the messages that mention this topic, given by name or by id; repeatable')
            [CompletionResult]::new('--group', '--group', [CompletionResultType]::ParameterName, 'Print only the messages that name this group, and their responses; repeatable')
            [CompletionResult]::new('--client', '--client', [CompletionResultType]::ParameterName, 'Limit the output to this client; repeatable')
            [CompletionResult]::new('--port', '--port', [CompletionResultType]::ParameterName, 'A broker port, in addition to 9092. Only needed if its traffic is not recognized as Kafka')
            [CompletionResult]::new('--since', '--since', [CompletionResultType]::ParameterName, 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end')
            [CompletionResult]::new('--until', '--until', [CompletionResultType]::ParameterName, 'Stop just before this time, written as for --since')
            [CompletionResult]::new('--keys', '--keys', [CompletionResultType]::ParameterName, 'Decrypt TLS with this key log; repeatable')
            [CompletionResult]::new('--topic-names', '--topic-names', [CompletionResultType]::ParameterName, 'Name topic ids with the output of kafka-topics.sh --describe; repeatable')
            [CompletionResult]::new('--threads', '--threads', [CompletionResultType]::ParameterName, 'Decode on at most this many threads, instead of one for each core')
            [CompletionResult]::new('--list', '--list', [CompletionResultType]::ParameterName, 'Print a readable line for each message instead of JSON')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;baseline' {
            [CompletionResult]::new('--client', '--client', [CompletionResultType]::ParameterName, 'Limit the output to this client; repeatable')
            [CompletionResult]::new('--port', '--port', [CompletionResultType]::ParameterName, 'A broker port, in addition to 9092. Only needed if its traffic is not recognized as Kafka')
            [CompletionResult]::new('--since', '--since', [CompletionResultType]::ParameterName, 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end')
            [CompletionResult]::new('--until', '--until', [CompletionResultType]::ParameterName, 'Stop just before this time, written as for --since')
            [CompletionResult]::new('--keys', '--keys', [CompletionResultType]::ParameterName, 'Decrypt TLS with this key log; repeatable')
            [CompletionResult]::new('--topic-names', '--topic-names', [CompletionResultType]::ParameterName, 'Name topic ids with the output of kafka-topics.sh --describe; repeatable')
            [CompletionResult]::new('--threads', '--threads', [CompletionResultType]::ParameterName, 'Decode on at most this many threads, instead of one for each core')
            [CompletionResult]::new('--api-versions', '--api-versions', [CompletionResultType]::ParameterName, 'List each API with the highest version that the client has used')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;extract' {
            [CompletionResult]::new('-w', '-w', [CompletionResultType]::ParameterName, 'The pcapng file to create. It must not exist')
            [CompletionResult]::new('--write', '--write', [CompletionResultType]::ParameterName, 'The pcapng file to create. It must not exist')
            [CompletionResult]::new('--problem', '--problem', [CompletionResultType]::ParameterName, 'Extract problem N, as numbered in the report for the same files and options')
            [CompletionResult]::new('--warning', '--warning', [CompletionResultType]::ParameterName, 'Extract warning N, as numbered in the report for the same files and options')
            [CompletionResult]::new('--name-map', '--name-map', [CompletionResultType]::ParameterName, 'Create this private file, with the real name or address for each made-up one')
            [CompletionResult]::new('--client', '--client', [CompletionResultType]::ParameterName, 'Keep only what concerns this client; repeatable')
            [CompletionResult]::new('--group', '--group', [CompletionResultType]::ParameterName, 'Keep only what concerns this group and its members; repeatable')
            [CompletionResult]::new('-t', '-t', [CompletionResultType]::ParameterName, 'Keep only what concerns this topic, its producers and its consumers; repeatable')
            [CompletionResult]::new('--topic', '--topic', [CompletionResultType]::ParameterName, 'Keep only what concerns this topic, its producers and its consumers; repeatable')
            [CompletionResult]::new('--port', '--port', [CompletionResultType]::ParameterName, 'A broker port, in addition to 9092')
            [CompletionResult]::new('--controller-port', '--controller-port', [CompletionResultType]::ParameterName, 'A controller port, in addition to 9093')
            [CompletionResult]::new('--session-timeout', '--session-timeout', [CompletionResultType]::ParameterName, 'The value of broker.session.timeout.ms on the controllers, if it is not the default of 9000')
            [CompletionResult]::new('--since', '--since', [CompletionResultType]::ParameterName, 'Start at this time: 12:04:51 (UTC), 2026-12-25T13:04:51+01:00, 90s after the start, or -5m before the end')
            [CompletionResult]::new('--until', '--until', [CompletionResultType]::ParameterName, 'Stop just before this time, written as for --since')
            [CompletionResult]::new('--keys', '--keys', [CompletionResultType]::ParameterName, 'Decrypt TLS with this key log; repeatable')
            [CompletionResult]::new('--topic-names', '--topic-names', [CompletionResultType]::ParameterName, 'Name topic ids with the output of kafka-topics.sh --describe; repeatable')
            [CompletionResult]::new('--threads', '--threads', [CompletionResultType]::ParameterName, 'Decode on at most this many threads, instead of one for each core')
            [CompletionResult]::new('--keep-payloads', '--keep-payloads', [CompletionResultType]::ParameterName, 'Copy the packets as they are: with everybody''s records and passwords, and with the TLS secrets')
            [CompletionResult]::new('--keep-names', '--keep-names', [CompletionResultType]::ParameterName, 'Keep all addresses, and the names of hosts, topics, groups, clients, headers and authenticated users')
            [CompletionResult]::new('--verify', '--verify', [CompletionResultType]::ParameterName, 'Call the analysis incomplete if a batch is too large to check its records')
            [CompletionResult]::new('--no-verify', '--no-verify', [CompletionResultType]::ParameterName, 'Check only the header and the checksum of each batch, which is faster')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;capture' {
            [CompletionResult]::new('--java-agent', '--java-agent', [CompletionResultType]::ParameterName, 'The agent that logs the TLS keys of a Java program')
            [CompletionResult]::new('--capture-filter', '--capture-filter', [CompletionResultType]::ParameterName, 'The capture filter (BPF), in the syntax of tcpdump')
            [CompletionResult]::new('--table', '--table', [CompletionResultType]::ParameterName, 'Print this table instead of the report; repeatable. Add --json to get all columns')
            [CompletionResult]::new('--check', '--check', [CompletionResultType]::ParameterName, 'Exit with 1 if there are problems, and with 3 if the analysis is incomplete')
            [CompletionResult]::new('--allow', '--allow', [CompletionResultType]::ParameterName, 'With --check: do not fail on the problems and warnings of this rule; repeatable')
            [CompletionResult]::new('--client', '--client', [CompletionResultType]::ParameterName, 'Keep only what concerns this client; repeatable')
            [CompletionResult]::new('--group', '--group', [CompletionResultType]::ParameterName, 'Keep only what concerns this group and its members; repeatable')
            [CompletionResult]::new('-t', '-t', [CompletionResultType]::ParameterName, 'Keep only what concerns this topic, its producers and its consumers; repeatable')
            [CompletionResult]::new('--topic', '--topic', [CompletionResultType]::ParameterName, 'Keep only what concerns this topic, its producers and its consumers; repeatable')
            [CompletionResult]::new('--port', '--port', [CompletionResultType]::ParameterName, 'A broker port, in addition to 9092')
            [CompletionResult]::new('--controller-port', '--controller-port', [CompletionResultType]::ParameterName, 'A controller port, in addition to 9093')
            [CompletionResult]::new('--session-timeout', '--session-timeout', [CompletionResultType]::ParameterName, 'The value of broker.session.timeout.ms on the controllers, if it is not the default of 9000')
            [CompletionResult]::new('--json', '--json', [CompletionResultType]::ParameterName, 'Print the whole report as one JSON object')
            [CompletionResult]::new('--html', '--html', [CompletionResultType]::ParameterName, 'Print the report as one HTML page with charts')
            [CompletionResult]::new('--mask', '--mask', [CompletionResultType]::ParameterName, 'Mask ids, paths and the names of hosts, racks, users, clients, groups and topics')
            [CompletionResult]::new('-q', '-q', [CompletionResultType]::ParameterName, 'Print the default report without its tables and its timeline')
            [CompletionResult]::new('--quiet', '--quiet', [CompletionResultType]::ParameterName, 'Print the default report without its tables and its timeline')
            [CompletionResult]::new('-v', '-v', [CompletionResultType]::ParameterName, 'Also print the resolved problems, the notes and the whole overview. With --table: more columns')
            [CompletionResult]::new('--verbose', '--verbose', [CompletionResultType]::ParameterName, 'Also print the resolved problems, the notes and the whole overview. With --table: more columns')
            [CompletionResult]::new('--verify', '--verify', [CompletionResultType]::ParameterName, 'Call the analysis incomplete if a batch is too large to check its records')
            [CompletionResult]::new('--no-verify', '--no-verify', [CompletionResultType]::ParameterName, 'Check only the header and the checksum of each batch, which is faster')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;decode' {
            [CompletionResult]::new('--api', '--api', [CompletionResultType]::ParameterName, 'The API of a response whose request is not in the input: a name such as Metadata, or an API key')
            [CompletionResult]::new('--api-version', '--api-version', [CompletionResultType]::ParameterName, 'The API version of a response whose request is not in the input')
            [CompletionResult]::new('--part', '--part', [CompletionResultType]::ParameterName, 'Decode the input as this part of a message. By default, this is detected')
            [CompletionResult]::new('--notation', '--notation', [CompletionResultType]::ParameterName, 'How the bytes are written. By default, this is detected')
            [CompletionResult]::new('--request', '--request', [CompletionResultType]::ParameterName, 'Decode every message as a request, even if it is too broken to look like one')
            [CompletionResult]::new('--size-prefix', '--size-prefix', [CompletionResultType]::ParameterName, 'Each message starts with a 4-byte size prefix. By default, this is detected')
            [CompletionResult]::new('--no-size-prefix', '--no-size-prefix', [CompletionResultType]::ParameterName, 'The messages have no size prefix, and start with the request or response header')
            [CompletionResult]::new('--json', '--json', [CompletionResultType]::ParameterName, 'Print one JSON object instead of text')
            [CompletionResult]::new('--encodable', '--encodable', [CompletionResultType]::ParameterName, 'Print each message as the JSON that encode reads, with a line for each field, for diff')
            [CompletionResult]::new('-v', '-v', [CompletionResultType]::ParameterName, 'Add the meaning of each field to the tree')
            [CompletionResult]::new('--verbose', '--verbose', [CompletionResultType]::ParameterName, 'Add the meaning of each field to the tree')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;encode' {
            [CompletionResult]::new('-w', '-w', [CompletionResultType]::ParameterName, 'Create this pcap file, with a whole TCP connection for each pair of addresses. It must not exist')
            [CompletionResult]::new('--write', '--write', [CompletionResultType]::ParameterName, 'Create this pcap file, with a whole TCP connection for each pair of addresses. It must not exist')
            [CompletionResult]::new('--raw', '--raw', [CompletionResultType]::ParameterName, 'Write the bytes themselves instead of hex')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;explain' {
            [CompletionResult]::new('--api-version', '--api-version', [CompletionResultType]::ParameterName, 'The version to show. The default is the newest')
            [CompletionResult]::new('--json', '--json', [CompletionResultType]::ParameterName, 'Print one JSON object instead of text')
            [CompletionResult]::new('--html', '--html', [CompletionResultType]::ParameterName, 'Print a self-contained HTML page, on which pointing at a field highlights its bytes')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help (see more with ''--help'')')
            break
        }
        'kraftshark;help' {
            [CompletionResult]::new('report', 'report', [CompletionResultType]::ParameterValue, 'Diagnose capture files and print the report (the default)')
            [CompletionResult]::new('records', 'records', [CompletionResultType]::ParameterValue, 'Print each record that a client has produced or consumed, as JSON or as a list')
            [CompletionResult]::new('messages', 'messages', [CompletionResultType]::ParameterValue, 'Print each request and response as a line of JSON')
            [CompletionResult]::new('baseline', 'baseline', [CompletionResultType]::ParameterValue, 'Print the settings and behavior of clients and brokers, in a stable form for diff')
            [CompletionResult]::new('extract', 'extract', [CompletionResultType]::ParameterValue, 'Write a capture without records, credentials, real names and addresses')
            [CompletionResult]::new('capture', 'capture', [CompletionResultType]::ParameterValue, 'Capture the traffic and TLS keys of a program, then print the report (Linux only)')
            [CompletionResult]::new('decode', 'decode', [CompletionResultType]::ParameterValue, 'Decode and check messages from hex or raw bytes, without a capture')
            [CompletionResult]::new('encode', 'encode', [CompletionResultType]::ParameterValue, 'Turn JSON into the bytes of messages, or into a capture')
            [CompletionResult]::new('explain', 'explain', [CompletionResultType]::ParameterValue, 'Show the bytes, the fields and the definition of an API or a metadata record')
            [CompletionResult]::new('help', 'help', [CompletionResultType]::ParameterValue, 'Print this message or the help of the given subcommand(s)')
            break
        }
        'kraftshark;help;report' {
            break
        }
        'kraftshark;help;records' {
            break
        }
        'kraftshark;help;messages' {
            break
        }
        'kraftshark;help;baseline' {
            break
        }
        'kraftshark;help;extract' {
            break
        }
        'kraftshark;help;capture' {
            break
        }
        'kraftshark;help;decode' {
            break
        }
        'kraftshark;help;encode' {
            break
        }
        'kraftshark;help;explain' {
            break
        }
        'kraftshark;help;help' {
            break
        }
    })

    $completions.Where{ $_.CompletionText -like "$wordToComplete*" } |
        Sort-Object -Property ListItemText
}
