//! Reads from tshark's command line what epan does not tell a dissector: the file, whether a second pass follows, the format of the
//! output, and, before Wireshark 4.4, which fields are printed.
//!
//! An option that is not known here counts as one that needs everything. The options are
//! those of tshark(1).

/// The short options that take a value.
const WITH_VALUE: &str = "aAbBcCdeEfFHijJkKMNoOrRsStTuUwWXyYz";
/// The short options that read at most the columns and the fields that they name, and need no other handling.
const PLAIN_SHORT_OPTIONS: &str = "aBCdEfFilMnNopqQstuwy";
/// The long options that read nothing of a packet.
const PLAIN_LONG_OPTIONS: [&str; 4] = [
    "disable-heuristic",
    "disable-protocol",
    "enable-heuristic",
    "enable-protocol",
];

/// The short options with which tshark may stop early, drop frames, or let a script read them.
const LIMITING_SHORT_OPTIONS: &str = "abiMRX";
/// The starts of further long options that do none of that.
const OUTPUT_LONG_OPTIONS: [&str; 3] = ["color", "log-", "no-duplicate-keys"];

/// An option that prints the lines of a subcommand of `kraftshark`. It reads neither the tree nor the latency breakdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Export {
    Records,
    Messages,
    Baseline,
}

/// The name after `-z kraft,` of each export.
pub(crate) const EXPORTS: [(&str, Export); 3] = [
    ("records", Export::Records),
    ("messages", Export::Messages),
    ("baseline", Export::Baseline),
];

/// The options of tshark that determine how much of a dissection is used.
#[derive(Debug, Default)]
pub(crate) struct TsharkOptions {
    /// The names after `-e`.
    pub(crate) printed_fields: Vec<String>,
    /// The filter after `-R`, which only the first pass applies.
    pub(crate) read_filter: String,
    /// The filter after `-Y`.
    pub(crate) display_filter: String,
    /// The protocols after `-O`, `-j` and `-J`, whose details are printed.
    pub(crate) detailed_protocols: Vec<String>,
    /// The output format after `-T`, or else empty.
    pub(crate) format: String,
    /// The file after `-r`, or else empty.
    pub(crate) input: String,
    /// The number after `-c`.
    pub(crate) frame_count: Option<u32>,
    /// Whether any other option may keep frames of that file from being dissected as they are.
    pub(crate) may_limit_input: bool,
    /// Whether the arguments are unknown.
    pub(crate) are_unknown: bool,
    /// Whether `-2` is given, or the arguments are unknown.
    pub(crate) has_two_passes: bool,
    /// Whether an option may read more than columns and the values of named fields, as `-V`, `-X` and most of `-z` do.
    pub(crate) may_read_everything: bool,
}

impl TsharkOptions {
    /// Parses the arguments, of which the first is the name of the program, as getopt(3) does.
    pub(crate) fn parse(mut arguments: impl Iterator<Item = String>) -> TsharkOptions {
        // Some C libraries, such as musl, do not pass the arguments to a plugin.
        let are_unknown = arguments.next().is_none();
        let mut options = TsharkOptions {
            may_read_everything: are_unknown,
            has_two_passes: are_unknown,
            are_unknown,
            ..TsharkOptions::default()
        };
        while let Some(argument) = arguments.next() {
            if let Some(name) = argument.strip_prefix("--") {
                let is_plain = PLAIN_LONG_OPTIONS.contains(&name);
                options.may_read_everything |= !is_plain;
                options.may_limit_input |=
                    !is_plain && !OUTPUT_LONG_OPTIONS.iter().any(|start| name.starts_with(start));
            } else if let Some(letters) = argument.strip_prefix('-') {
                options.add_short_options(letters, &mut arguments);
            }
        }
        // With `-e`, each format prints only the named fields.
        options.may_read_everything |= !options.format.is_empty() && options.printed_fields.is_empty();
        options
    }

    /// Whether the output may have the bytes that an item covers, besides its value.
    pub(crate) fn prints_bytes_of_items(&self) -> bool {
        self.are_unknown || ["pdml", "json", "jsonraw", "ek"].contains(&&*self.format)
    }

    /// Adds the options of an argument such as `-2nr`. A value is the rest of that argument, or else the next one.
    fn add_short_options(&mut self, letters: &str, later_arguments: &mut impl Iterator<Item = String>) {
        let mut letters = letters.chars();
        while let Some(letter) = letters.next() {
            let mut value = String::new();
            if WITH_VALUE.contains(letter) {
                value.extend(&mut letters);
                if value.is_empty() {
                    value = later_arguments.next().unwrap_or_default();
                }
            }
            self.add_short_option(letter, value);
        }
    }

    fn add_short_option(&mut self, letter: char, value: String) {
        self.may_limit_input |= LIMITING_SHORT_OPTIONS.contains(letter);
        match letter {
            'r' => self.input = value,
            'c' => {
                self.frame_count = value.parse().ok();
                self.may_limit_input |= self.frame_count.is_none();
            }
            'R' => self.read_filter = value,
            'Y' => self.display_filter = value,
            '2' => self.has_two_passes = true,
            'T' => self.format = value,
            'z' => self.may_read_everything |= !is_export(&value),
            'O' | 'j' | 'J' => {
                self.may_read_everything = true;
                self.detailed_protocols
                    .extend(value.split([',', ' ']).map(String::from));
            }
            'e' => {
                // That is the name of all items without a field, of any protocol.
                self.may_read_everything |= value == "text";
                self.printed_fields.push(value);
            }
            _ => self.may_read_everything |= !PLAIN_SHORT_OPTIONS.contains(letter),
        }
    }
}

/// Whether an argument of `-z` starts one of the [`EXPORTS`].
fn is_export(argument: &str) -> bool {
    EXPORTS
        .iter()
        .any(|(name, _)| argument.starts_with(&format!("kraft,{name}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> TsharkOptions {
        TsharkOptions::parse(line.split_whitespace().map(String::from))
    }

    #[test]
    fn options_may_be_joined_with_each_other_and_with_their_values() {
        let options = parse("tshark -n2r file -Tfields -ekraft.rack -le _ws.col.Info -Y kraft.error");
        assert_eq!(options.printed_fields, ["kraft.rack", "_ws.col.Info"]);
        assert!(options.has_two_passes);
        assert!(!options.may_read_everything);
    }

    #[test]
    fn only_a_count_limits_the_input_in_a_known_way() {
        let options = parse("tshark -nr file -c 50 -Y kraft --log-level info --disable-protocol json");
        assert_eq!(
            (&*options.input, options.frame_count, options.may_limit_input),
            ("file", Some(50), false)
        );
        for arguments in [
            "-a packets:5",
            "--autostop packets:5",
            "-2R tcp",
            "-M 100",
            "-c 0x10",
            "-X a:b",
        ] {
            assert!(
                parse(&format!("tshark -r file {arguments}")).may_limit_input,
                "{arguments}"
            );
        }
    }

    #[test]
    fn a_value_is_not_taken_for_an_option() {
        let options = parse("tshark -r -2V -ofile2:V");
        assert!(!options.has_two_passes);
        assert!(!options.may_read_everything);
    }

    #[test]
    fn a_named_field_is_all_that_any_format_reads() {
        for arguments in ["-Tfields -ekraft", "-Tfields -e_ws.expert.message", "-ekraft.rack -Tek"] {
            assert!(
                !parse(&format!("tshark {arguments}")).may_read_everything,
                "{arguments}"
            );
        }
    }

    #[test]
    fn trees_labels_taps_scripts_and_unknown_options_may_read_everything() {
        let cases = [
            "-nV",
            "-O kraft",
            "-T json",
            "-z expert",
            "-X a:b",
            "-T fields -e text",
            "-Z",
            "--new",
        ];
        for arguments in cases {
            assert!(parse(&format!("tshark {arguments}")).may_read_everything, "{arguments}");
        }
        assert!(parse("").may_read_everything);
    }
}
