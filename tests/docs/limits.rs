//! Generates the tables of `docs/reference/limits.md` from the constants. `UPDATE_EXPECT=1 cargo test docs::limits` updates them.

use expect_test::expect_file;
use kraft_protocol::util::limits::{Limit, SECTIONS, Unit};

const MARK: &str = "<!-- The rest is generated from crates/kraft-protocol/src/util/limits.rs. -->\n";

fn value_of(limit: &Limit) -> String {
    const UNITS: [(u64, &str); 5] = [
        (1_000_000_000, "GB"),
        (1_000_000, "MB"),
        (1 << 30, "GiB"),
        (1 << 20, "MiB"),
        (1000, "kB"),
    ];
    if limit.unit == Unit::Count {
        return with_commas(limit.value);
    }
    let (size, unit) = UNITS
        .iter()
        .find(|(size, _)| limit.value.is_multiple_of(*size))
        .expect("a size is round");
    format!("{} {unit}", with_commas(limit.value / size))
}

fn with_commas(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", with_commas(thousands), number % 1000),
    }
}

#[test]
fn the_reference_has_the_values_of_the_constants() {
    let file = expect_file!["../../docs/reference/limits.md"];
    let page = file.data();
    let (introduction, _) = page.split_once(MARK).expect("the page has its mark");
    let mut expected = format!("{introduction}{MARK}");
    for (heading, limits) in SECTIONS {
        expected += &format!("\n## {heading}\n\n| what | limit | beyond it |\n| --- | --: | --- |\n");
        for limit in *limits {
            expected += &format!("| {} | {} | {} |\n", limit.what, value_of(limit), limit.beyond);
        }
    }
    file.assert_eq(&expected);
}
