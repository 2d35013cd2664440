//! Formats feature levels, in the same way for all summaries.

use crate::schema::{METADATA_VERSION, values};
use crate::util::text::{write_number, write_text};

/// Writes a feature with its level or range of levels: `group.version 1`. For `metadata.version`, the Kafka releases
/// are added: `metadata.version 1-25 (3.0-IV1 to 4.0-IV3)`. Writes nothing if an argument is `None`.
pub(crate) fn write_range<T: Into<i64>>(name: Option<&[u8]>, min: Option<T>, max: Option<T>, out: &mut String) {
    let (Some(name), Some(min), Some(max)) = (name, min.map(T::into), max.map(T::into)) else {
        return;
    };
    write_text(name, out);
    out.push(' ');
    write_number(min, out);
    if max != min {
        out.push('-');
        write_number(max, out);
    }
    if name == METADATA_VERSION {
        let release = |level| values::metadata_version(level).unwrap_or("unknown release");
        out.push_str(" (");
        out.push_str(release(min));
        if max != min {
            out.push_str(" to ");
            out.push_str(release(max));
        }
        out.push(')');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(name: &str, min: i64, max: i64) -> String {
        let mut out = String::new();
        write_range(Some(name.as_bytes()), Some(min), Some(max), &mut out);
        out
    }

    #[test]
    fn levels_of_metadata_version_have_releases() {
        assert_eq!(
            range("metadata.version", 1, 25),
            "metadata.version 1-25 (3.0-IV1 to 4.0-IV3)"
        );
        assert_eq!(range("metadata.version", 21, 21), "metadata.version 21 (3.9-IV0)");
        assert_eq!(
            range("metadata.version", 1, 99),
            "metadata.version 1-99 (3.0-IV1 to unknown release)"
        );
        assert_eq!(range("group.version", 0, 1), "group.version 0-1");
    }
}
