//! Tests that bytes in each notation are read back, and that damage never gives other bytes without a word.

use data_encoding::HEXLOWER;
use kraft_testing::random::Random;
use kraft_testing::wire::from_hex;

use super::{Notation, parse};

/// An ApiVersions request whose client id looks like hex in the text column of a dump.
const SMALL: &str = "0000000e 0012 0000 00000007 0004 63616665";

/// Writes the row at an offset.
type RowWriter = fn(usize, &[u8]) -> String;

/// The rows of xxd with several options, hexdump -C, Wireshark, tcpdump, nc, Netty, librdkafka, OpenSSL and od.
const DUMPS_WITH_TEXT: [(usize, RowWriter); 13] = [
    (16, |at, row| {
        format!("{at:08x}: {:39}  {}", groups(row, 2, " "), text(row))
    }),
    (8, |at, row| {
        format!("{at:08x}: {:23}  {}", groups(row, 1, " ").to_uppercase(), text(row))
    }),
    (32, |at, row| {
        format!("{at:08x}: {:71}  {}", groups(row, 4, " "), text(row))
    }),
    (12, |at, row| {
        format!("{at:08}: {:24}  {}", groups(row, 12, ""), text(row))
    }),
    (16, |at, row| {
        format!("{at:08x}  {:48}  |{}|", spaced(row, 8, "  "), text(row))
    }),
    (16, |at, row| {
        format!("{at:04x}   {:47}   {}", groups(row, 1, " "), text(row))
    }),
    (16, |at, row| {
        format!(
            "\t0x{at:04x}:  {:39}  {}",
            groups(row, 2, " "),
            text(row).replace(' ', ".")
        )
    }),
    (16, |at, row| {
        format!("{at:08X}  {:50}  {}", spaced(row, 4, "  ").to_uppercase(), text(row))
    }),
    (16, |at, row| {
        format!("|{at:08x}| {:47} |{:16}|", groups(row, 1, " "), text(row))
    }),
    (16, |at, row| {
        format!("{at:08x}: {:48} {:16}", groups(row, 1, " "), text(row))
    }),
    (16, |at, row| {
        format!("{at:04x} - {:47}   {}", spaced(row, 8, "-"), text(row))
    }),
    (16, |at, row| {
        format!("{at:07o} {:47}  >{}<", groups(row, 1, " "), text(row))
    }),
    (16, |at, row| {
        format!("{at:08x}  {:48}  {}", spaced(row, 8, "  "), text(row))
    }),
];
const PREFIXES: [&str; 6] = [
    "",
    "> ",
    "    ",
    "2024-01-05 12:00:00.123 DEBUG [main] ",
    "Jan 05 12:00:00 host app[1234]: ",
    "broker-1  | Tue Jan 5 2027 ",
];

fn groups(bytes: &[u8], size: usize, separator: &str) -> String {
    let groups: Vec<String> = bytes.chunks(size).map(|group| HEXLOWER.encode(group)).collect();
    groups.join(separator)
}

/// Single bytes, with another separator after each `count` of them.
fn spaced(bytes: &[u8], count: usize, separator: &str) -> String {
    let runs: Vec<String> = bytes.chunks(count).map(|run| groups(run, 1, " ")).collect();
    runs.join(separator)
}

fn text(bytes: &[u8]) -> String {
    let shown = |byte: &u8| {
        if (b' '..=b'~').contains(byte) {
            char::from(*byte)
        } else {
            '.'
        }
    };
    bytes.iter().map(shown).collect()
}

fn rows(bytes: &[u8], (width, write): (usize, RowWriter), prefix: &str) -> Vec<String> {
    let rows = bytes.chunks(width).enumerate();
    rows.map(|(index, row)| format!("{prefix}{}", write(index * width, row)))
        .collect()
}

fn list(bytes: &[u8], separator: &str, write: fn(u8) -> String) -> String {
    bytes.iter().copied().map(write).collect::<Vec<_>>().join(separator)
}

/// A string in which `escape` writes the bytes that are not printable.
fn string(bytes: &[u8], escape: fn(u8) -> String) -> String {
    let write = |&byte: &u8| match byte {
        b'"' | b'\'' | b'\\' => format!("\\{}", char::from(byte)),
        b' '..=b'~' => char::from(byte).to_string(),
        _ => escape(byte),
    };
    bytes.iter().map(write).collect()
}

/// Bytes that start like a size prefix, with many that look like hex, spaces or punctuation as text.
fn random_bytes(random: &mut Random) -> Vec<u8> {
    let alphabets: [&[u8]; 4] = [b"0123456789abcdef", b"ab 0 ", b"\0\0\x01\xff|*#\"'\\<>[]/.:-", b""];
    let mut bytes = vec![0, 0, 1, 200];
    for _ in 0..=random.below(4) {
        let alphabet = alphabets[random.below(alphabets.len())];
        for _ in 0..random.below(24) {
            let any = random.below(256) as u8;
            bytes.push(alphabet.get(random.below(alphabet.len())).copied().unwrap_or(any));
        }
    }
    bytes
}

#[track_caller]
fn read(text: &str, notation: Option<Notation>) -> (Vec<u8>, String) {
    let paste = parse(text, notation).unwrap_or_else(|error| panic!("{error}:\n{text}"));
    (paste.blocks.concat(), paste.notes.join("\n"))
}

#[test]
fn each_dump_gives_its_bytes_without_a_note() {
    let mut random = Random::new();
    for _ in 0..200 {
        let bytes = random_bytes(&mut random);
        for style in DUMPS_WITH_TEXT {
            let dump = rows(&bytes, style, PREFIXES[random.below(PREFIXES.len())]).join("\n");
            assert_eq!(read(&dump, None), (bytes.clone(), String::new()), "{dump}");
            let words = dump
                .lines()
                .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
            let shrunk = words.collect::<Vec<_>>().join("\r\n");
            assert_eq!(read(&shrunk, None).0, bytes, "{shrunk}");
        }
    }
}

#[test]
fn each_dump_of_od_and_hexdump_gives_its_bytes() {
    fn words(row: &[u8], write: fn(u16) -> String) -> String {
        let word = |pair: &[u8]| u16::from_le_bytes([pair[0], pair.get(1).copied().unwrap_or(0)]);
        row.chunks(2).map(word).map(write).collect()
    }
    let styles: [RowWriter; 6] = [
        |at, row| format!("{at:07x}{}", words(row, |word| format!(" {word:04x}"))),
        |at, row| format!("{at:07o}{}", words(row, |word| format!(" {word:04x}"))),
        |at, row| format!("{at:07o}{}", words(row, |word| format!(" {word:06o}"))),
        |at, row| format!("{at:07o} {}", groups(row, 1, " ")),
        |at, row| format!("{at:07} {}", groups(row, 1, " ")),
        |at, row| format!("{at:06x} {}", groups(row, 1, " ")),
    ];
    let mut random = Random::new();
    for _ in 0..200 {
        let bytes = random_bytes(&mut random);
        for write in styles {
            let dump = format!(
                "{}\n{}\n",
                rows(&bytes, (16, write), "").join("\n"),
                write(bytes.len(), &[])
            );
            assert_eq!(read(&dump, None).0, bytes, "{dump}");
        }
    }
}

fn literals(bytes: &[u8]) -> [String; 12] {
    let hex_escape = |byte| format!("\\x{byte:02x}");
    let rust_escape = |byte| {
        if byte == 0 {
            "\\0".to_owned()
        } else {
            format!("\\x{byte:02x}")
        }
    };
    let (start, end) = bytes.split_at(bytes.len() / 2);
    [
        format!("b'{}'", string(bytes, hex_escape)),
        format!("(b'{}'\n b'{}')", string(start, hex_escape), string(end, hex_escape)),
        format!("let data = b\"{}\";", string(bytes, rust_escape)),
        format!("\"{}\" \\\n\"{}\"", string(start, hex_escape), string(end, hex_escape)),
        format!("\"{}\"", string(bytes, |byte| format!("\\{byte:03o}"))),
        format!("[{}]", list(bytes, ", ", |byte| (byte as i8).to_string())),
        format!("[{}]", list(bytes, " ", |byte| byte.to_string())),
        format!("[{}]", list(bytes, ", ", |byte| format!("{byte:x}"))),
        format!(
            "new byte[] {{{}}};",
            list(bytes, ",\n", |byte| format!("(byte) {byte:#x}"))
        ),
        format!("<Buffer {}>", groups(bytes, 1, " ")),
        format!("<<{}>>", list(bytes, ",\n  ", |byte| byte.to_string())),
        format!(
            "<<{}, \"{}\">>",
            list(start, ", ", |byte| byte.to_string()),
            string(end, hex_escape)
        ),
    ]
}

#[test]
fn each_literal_gives_its_bytes_also_in_a_log() {
    let mut random = Random::new();
    for _ in 0..200 {
        let bytes = random_bytes(&mut random);
        for literal in literals(&bytes) {
            assert_eq!(read(&literal, None).0, bytes, "{literal}");
            let logged = format!("[2024-01-05 12:00:00,123] ERROR can't decode (id 7): {literal} from broker 1");
            let (found, notes) = read(&logged, None);
            assert!(found == bytes && notes.contains("is skipped"), "{logged}");
        }
    }
}

#[test]
fn a_damaged_dump_never_gives_other_bytes_silently() {
    let mut random = Random::new();
    let mut noticed = 0;
    for _ in 0..400 {
        let bytes = random_bytes(&mut random);
        for style in DUMPS_WITH_TEXT {
            let mut lines = rows(&bytes, style, PREFIXES[random.below(PREFIXES.len())]);
            let index = random.below(lines.len());
            let at = random.below(lines[index].len());
            // Nothing shows that the last row is missing.
            let is_last = index + 1 == lines.len();
            match random.below(5) {
                0 if !is_last => drop(lines.remove(index)),
                1 if !is_last => {
                    let next = lines.remove(index + 1);
                    lines[index] += &format!(" {next}");
                }
                2 => drop(lines[index].remove(at)),
                3 => lines[index].insert(at, '\n'),
                _ => lines[index].replace_range(at..=at, "z"),
            }
            let dump = lines.join("\n");
            match parse(&dump, None) {
                Ok(paste) if paste.notes.is_empty() => assert_eq!(paste.blocks.concat(), bytes, "{dump}"),
                _ => noticed += 1,
            }
        }
    }
    assert!(noticed > 2000, "only {noticed} dumps were damaged");
}

#[test]
fn a_group_after_a_damaged_offset_is_not_silently_taken_for_the_offset() {
    let (_, notes) = read(
        "000z0000: 0000 01c8 2020 6261 6230 6262  ....  bab0bb",
        Some(Notation::Dump),
    );
    assert!(notes.contains("does not match its hex"), "{notes}");
}

#[test]
fn a_literal_that_is_cut_never_gives_other_bytes_silently() {
    let bytes = from_hex(SMALL);
    // Nothing shows that the second of two strings is missing.
    for literal in literals(&bytes)
        .iter()
        .filter(|literal| !literal.contains("'\n") && !literal.contains("\\\n"))
    {
        for length in "[0, 0, 0, 14,".len()..literal.len() {
            if let Ok(paste) = parse(&literal[..length], None) {
                assert_eq!(paste.blocks.concat(), bytes, "{}", &literal[..length]);
            }
        }
    }
}

#[test]
fn forms_from_bug_reports_give_their_bytes() {
    let row = "00 00 00 0e 00 12 00 00 00 00 00 07 00 04 63 61";
    for form in [
        r#"<<14:32, 18:16, 0:16, 16#7:32, 4:16, "cafe">>"#,
        r#"<<14::32, 0, 0x12, 0, 0, 7::32, 0, 4>> <> "cafe""#,
        r#"{error,[<<0,0,0,14>>,[<<0,18,0,0,0,0,0,7,0,4>>,<<"cafe">>]]}"#,
        r#"sendto(3, "\0\0\0\16\0\22\0\0\0\0\0\7\0\4cafe", 18, 0, NULL, 0) = 18"#,
        r#""\u0000\u0000\u0000\u000e\u0000\u0012\u0000\u0000\u0000\u0000\u0000\u0007\u0000\u0004cafe""#,
        r#""\0\0\0\u{e}\0\u{12}\0\0\0\0\0\u{7}\0\u{4}cafe""#,
        "b\"\\0\\0\\0\\x0e\\0\\x12\\0\\0\\\n    \\0\\0\\0\\x07\\0\\x04cafe\"",
        r"\x00\x00\x00\x0e\x00\x12\x00\x00\x00\x00\x00\x07\x00\x04cafe",
        "vec![0u8, 0, 0, 14, 0, 18, 0, 0, /* id */ 0, 0, 0, 7, 0, 4, b'c', b'a', b'f', b'e',]",
        r#"{"type":"Buffer","data":[0,0,0,14,0,18,0,0,0,0,0,7,0,4,99,97,102,101]}"#,
        "0000000 0e000000 00001200 07000000 61630400\n0000020 00006566\n0000022",
        "0 0 0 14 0 18 0 0 0 0 0 7 0 4 99 97 102 101",
        "b'0000000e0012000000000007000463616665'",
        "bytes.fromhex('0000000e0012000000000007000463616665')",
        "12:00:00 DEBUG sent: 0000000e0012000000000007000463616665",
        "```\n00-00-00-0E-00-12-00-00-00-00-00-07-00-04-63-61-66-65\n```",
        "00000000: 0e000000 00001200 07000000 61630400  ..............ca\n00000010:     6566     fe",
        &format!("> 2024/01/05 12:00:00.1  length=18 from=0 to=17\n {row}  ..............ca\n 66 65     fe\n--"),
        &format!("request hexdump (18 bytes):\n00000000: {row}  ..............ca\n00000010: 66 65 fe"),
    ] {
        assert_eq!(read(form, None).0, from_hex(SMALL), "{form}");
    }
}

#[test]
fn the_sides_of_a_followed_stream_have_their_own_offsets() {
    let dump = "00000000  00 00 01  ...\n    00000000  00 02  ..\n00000003  00 03  ..\n    00000002  04  .";
    for dump in [dump, &dump.replace("    ", "")] {
        assert_eq!(read(dump, None), (from_hex("000001 0002 0003 04"), String::new()));
    }
}

#[test]
fn a_guess_names_the_notation_that_gives_the_other_reading() {
    for (text, guessed, notation, name, other) in [
        ("[0, 0, 0, 12]", "0000000c", Notation::Hex, "hex", "00000012"),
        (r#"b"\0\012""#, "00003132", Notation::C, "c", "000a"),
        (r#""\x00\u00e9""#, "00c3a9", Notation::Latin1, "latin1", "00e9"),
        (r"\x00 \x01", "0001", Notation::C, "c", "002001"),
        (
            "0000000 0100 0302\n0000004",
            "00010203",
            Notation::Dump,
            "dump",
            "01000302",
        ),
        ("0000 00 01 02 03", "000000010203", Notation::Dump, "dump", "00010203"),
    ] {
        let (bytes, notes) = read(text, None);
        assert!(
            bytes == from_hex(guessed) && notes.ends_with(&format!("--notation {name}")),
            "{text}: {notes}"
        );
        assert_eq!(read(text, Some(notation)), (from_hex(other), String::new()), "{text}");
    }
    assert_eq!(read(r#""\0\012""#, Some(Notation::Rust)).0, b"\0\x0012");
    assert_eq!(read("[10, 11]", Some(Notation::Decimal)).0, [10, 11]);
    assert_eq!(read("0000: 0100 0302", Some(Notation::Swapped)).0, [0, 1, 2, 3]);
}

#[test]
fn text_whose_bytes_are_not_all_known_is_refused() {
    for (text, remedy) in [
        (r#""\0\012""#, "--notation rust or --notation c"),
        ("<<0,0,0,14,0,...>>", "left out the end"),
        ("[0 0 0 14 ...+12 more]", "left out the end"),
        (r#"write(3, "\0\0\0\16"..., 18)"#, "left out the end"),
        ("Uint8Array(200) [0, 0, 0, ... 100 more items]", "Node has left out"),
        (r"b'\x00' * 16", "an expression"),
        (r"key=b'\x00', value=b'\x01'", "several lists or strings"),
        ("\"\\x00\u{fffd}\"", "lost bytes"),
        (r#"{"msg": "got b'\\x00\\x0e'"}"#, "escaped twice"),
        (r"b'\x00\q'", "unknown escape"),
        ("[0, 0, 0,, 14]", "in place of a number"),
        ("<<0, 1:4>>", "size other than"),
        ("00 00 0 0e", "odd number of digits"),
        ("AAAADgASAAAAAAAHAARjYWZl", "base64 -d | kraftshark decode"),
        ("00000000  00 00 00 00  |....|\n*", "hexdump -C -v"),
        ("00000000  00 00 00 00  |....|\n00000008", "A row before it is missing"),
    ] {
        let error = parse(text, None).expect_err(text);
        assert!(error.contains(remedy), "{text}: {error}");
    }
}
