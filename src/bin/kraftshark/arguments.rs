//! The command line. The manual page is made from it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser};
use kraft::Report;

const MORE: &str = "\
Examples:
  kraftshark kafka.pcap
  kraftshark --table clients ring_*.pcapng
  kraftshark --html --mask kafka.pcap > kafka.html
  kraftshark --json kafka.pcap.gz | jq -r '.problems[].text'
  sudo tcpdump -i any -U -w - 'tcp or port 53' | kraftshark --follow -
  kraftshark capture kafka.pcapng -- python3 app.py

Exit status:
  0  The report was printed. With --check: no trouble was found
  1  With --check: there is trouble
  2  Wrong usage, a file cannot be read, or --record cannot start
  3  With --check: not all could be read, or there is no Kafka";

/// Says why Kafka does not work, from a capture of its traffic
///
/// Reads captures of tcpdump, dumpcap or Wireshark, and says what is wrong at their end, what to do, and what could not be read. It needs
/// no Wireshark, and little memory however large the captures are. On a terminal, the text has color unless NO_COLOR is set.
#[derive(Debug, Parser)]
#[command(name = "kraftshark", version, after_help = MORE, arg_required_else_help = true, max_term_width = 100)]
#[command(override_usage = "kraftshark [OPTIONS] FILE...\n       kraftshark [OPTIONS] --record FILE -- PROGRAM...")]
pub struct Arguments {
    /// Captures: pcap or pcapng, with or without gzip, or - for a pipe
    ///
    /// Several files are one story: they are merged by time, and frames are numbered as mergecap does. Traffic inside VXLAN and Geneve is
    /// read, too.
    #[arg(value_name = "FILE", required_unless_present = "record")]
    pub files: Vec<PathBuf>,

    /// Print the whole report as one JSON object
    #[arg(long)]
    pub json: bool,

    /// Print the report as one web page with pictures
    ///
    /// The page loads nothing, can be printed, and has less than 2 MB.
    #[arg(long, conflicts_with_all = ["json", "table"])]
    pub html: bool,

    /// Replace hosts, users, clients, groups, topics and ids
    ///
    /// They become host-1, topic-2 and so on. The words of servers are left out, and filters name only frames. The capture itself stays
    /// unmasked.
    #[arg(long)]
    pub mask: bool,

    /// Print a table instead of the story
    #[arg(long, value_name = "NAME", conflicts_with = "json", value_parser = PossibleValuesParser::new(Report::table_names()))]
    pub table: Option<String>,

    /// Let the exit status tell the verdict
    #[arg(long)]
    pub check: bool,

    /// Say each trouble when it begins and ends; Ctrl+C prints the report
    ///
    /// This is for a pipe from a running capture. With --json, --html or --table, these lines go to standard error.
    #[arg(long)]
    pub follow: bool,

    /// A port of brokers, besides 9092
    ///
    /// Kafka in clear text is found at any port by its first request. Name the port if connections begin before the capture, fail, or use
    /// TLS. Separate several ports with commas.
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..))]
    pub port: Vec<u16>,

    /// A port of controllers, besides 9093
    #[arg(long, value_name = "PORT", value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..))]
    pub controller_port: Vec<u16>,

    /// broker.session.timeout.ms of the controllers, if it is not 9000
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u32).range(1..))]
    pub session_timeout: Option<u32>,

    /// Decrypt TLS with this key log; needs tshark with the plugin
    ///
    /// Only tshark decrypts, and only a single file. A pcapng file that contains its secrets is passed to tshark without this option.
    #[arg(long, value_name = "KEYLOG")]
    pub keys: Option<PathBuf>,

    #[command(flatten)]
    pub recording: Recording,
}

impl Arguments {
    /// Whether the standard output is only for the report.
    pub fn prints_only_report(&self) -> bool {
        self.json || self.html || self.table.is_some()
    }
}

/// What `--record` captures, and which program it runs.
#[derive(Debug, Args)]
#[cfg_attr(
    not(target_os = "linux"),
    allow(
        dead_code,
        reason = "other systems take the options only to say that they cannot record"
    )
)]
pub struct Recording {
    /// Capture while PROGRAM runs, with its TLS keys; only on Linux
    ///
    /// Runs dumpcap, starts PROGRAM with the settings that make Python and Node log their TLS keys, puts the keys into FILE, and tells the
    /// story. FILE must not exist. Only you can read it: it contains passwords. Ctrl+C ends the program, and a second one kills it. With
    /// --json, --html, --table or --mask, the output of the program goes to standard error.
    #[arg(long, value_name = "FILE", requires = "program", conflicts_with_all = ["files", "follow", "keys"])]
    #[arg(value_parser = PathBufValueParser::new().try_map(no_pipe))]
    pub record: Option<PathBuf>,

    /// With --record: the agent that logs the TLS keys of Java
    ///
    /// This is the jar of name.neykov:extract-tls-secrets in Maven Central, or another agent that takes the key log as its argument.
    #[arg(long, value_name = "JAR", requires = "record", conflicts_with = "files")]
    pub java_agent: Option<PathBuf>,

    /// With --record: the packets to capture, as for tcpdump
    #[arg(long, value_name = "FILTER", requires = "record", conflicts_with = "files")]
    #[arg(default_value = "port 53 or (tcp and not port 22)")]
    pub capture_filter: String,

    /// With --record: the program to run, and its arguments
    #[arg(last = true, requires = "record", conflicts_with = "files")]
    pub program: Vec<OsString>,
}

fn no_pipe(file: PathBuf) -> Result<PathBuf, &'static str> {
    if file == Path::new("-") {
        Err("a recording needs a file, not a pipe")
    } else {
        Ok(file)
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_manual_page_says_the_same_as_the_help() {
        let mut page = Vec::new();
        // A manual fills lines, unless they are indented.
        let manual = clap_mangen::Man::new(Arguments::command().after_help(None::<&str>));
        let more = MORE.split("\n\n");
        manual.render(&mut page).expect("memory can be written");
        let mut page = String::from_utf8(page).expect("it is text");
        // The crate leaves the values out of the synopsis.
        let synopsis = page.find(".SH SYNOPSIS");
        let description = page.find(".SH DESCRIPTION");
        let (start, end) = synopsis.zip(description).expect("a manual has both");
        let command = r"\fBkraft\-story\fR [\fIOPTIONS\fR]";
        let record = r"\fB\-\-record\fR \fIFILE\fR \-\- \fIPROGRAM\fR";
        page.replace_range(
            start..end,
            &format!(".SH SYNOPSIS\n{command} \\fIFILE\\fR...\n.br\n{command} {record}...\n"),
        );
        for (title, lines) in more.filter_map(|section| section.split_once(":\n")) {
            let lines = lines
                .lines()
                .map(|line| line.trim_start().replace('-', "\\-").replace('\'', "\\(aq") + "\n");
            page += &format!(".SH {}\n.nf\n{}.fi\n", title.to_uppercase(), lines.collect::<String>());
        }
        page += ".SH SEE ALSO\n.BR tshark (1),\n.BR dumpcap (1),\n.BR tcpdump (1),\n.BR mergecap (1)\n";
        expect_test::expect_file!["../../../packaging/kraftshark.1"].assert_eq(&page);
    }
}
