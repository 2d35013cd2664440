//! The name of a rule, which panics if it is compared with a misspelled name.

use std::borrow::Cow;
use std::fmt::{self, Debug, Display};
use std::io;
use std::ops::Deref;
use std::str::FromStr;

use kraft_diagnosis::ExpertTarget;
use kraft_diagnosis::checks::all_rules;
use kraft_protocol::bytes::FAULT_EXPERT_INFOS;
use kraft_protocol::schema::error_codes::ERROR_CODES;
use kraft_protocol::util::similar_names;

/// The diagnostics of `decode()` that are neither faults nor rules.
const DECODER_CHECKS: [&str; 8] = [
    "ambiguous_part",
    "limit",
    "missing_bytes",
    "not_a_message",
    "tree_cut",
    "unknown_api",
    "unknown_correlation_id",
    "wrong_header_version",
];

/// The name of a finding, a symptom or a check, such as `duplicate_registration`. `docs/reference/rules.md` lists them.
/// Dereferences to `str`.
///
/// # Panics
/// A comparison with a string panics if no rule has that name. Otherwise, a test that a problem is absent would pass
/// with a misspelled name, or after a rule was renamed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct RuleName {
    name: Cow<'static, str>,
    /// Whether the name is that of a `Diagnostic`, as opposed to an [`Entry`](crate::Entry).
    #[serde(skip)]
    is_diagnostic: bool,
}

impl RuleName {
    /// The name of an entry of the report.
    pub(crate) fn of_entry(name: &'static str) -> RuleName {
        debug_assert!(is_entry_name(name), "{name} is missing from the lists of rules");
        RuleName {
            name: Cow::Borrowed(name),
            is_diagnostic: false,
        }
    }

    /// The name of a diagnostic of a decoded message.
    #[doc(hidden)]
    pub fn of_diagnostic(name: &'static str) -> RuleName {
        debug_assert!(is_diagnostic_name(name), "{name} is missing from the lists of checks");
        RuleName {
            name: Cow::Borrowed(name),
            is_diagnostic: true,
        }
    }

    /// The name as a plain string, whose comparisons are not checked.
    pub fn as_str(&self) -> &str {
        &self.name
    }
}

fn is_entry_name(name: &str) -> bool {
    all_rules().any(|rule| rule.info.name == name)
}

fn is_diagnostic_name(name: &str) -> bool {
    all_rules().any(|rule| {
        rule.violation.is_some() && rule.expert_item != Some(ExpertTarget::Connection) && rule.info.name == name
    }) || FAULT_EXPERT_INFOS.iter().any(|fault| fault.name == name)
        || DECODER_CHECKS.contains(&name)
}

impl FromStr for RuleName {
    type Err = io::Error;

    /// Looks up the name of a rule or a symptom of an [`Entry`](crate::Entry). The error suggests similar ones.
    fn from_str(name: &str) -> io::Result<RuleName> {
        let known: Vec<&str> = all_rules().map(|rule| rule.info.name).collect();
        if let Some(name) = known.iter().find(|known| **known == name) {
            return Ok(RuleName::of_entry(name));
        }
        let is_error_code = ERROR_CODES.iter().any(|error| error.name.eq_ignore_ascii_case(name));
        let advice = match similar_names(name, &known)[..] {
            // A rule with a similar name may be about something else.
            _ if is_error_code => {
                "That is a Kafka error code. The report names the rule of each problem and warning".to_owned()
            }
            [] => "The report names the rule of each problem and warning".to_owned(),
            ref similar => format!("Similar: {}", similar.join(", ")),
        };
        Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("There is no such rule. {advice}"),
        ))
    }
}

impl PartialEq<str> for RuleName {
    #[track_caller]
    fn eq(&self, name: &str) -> bool {
        if self.as_str() == name {
            return true;
        }
        let (is_known, owner) = if self.is_diagnostic {
            (is_diagnostic_name(name), "diagnostic of a message")
        } else {
            (is_entry_name(name), "entry of a report")
        };
        assert!(
            is_known,
            "No {owner} has the rule {name:?}. docs/reference/rules.md lists the names"
        );
        false
    }
}

impl PartialEq<&str> for RuleName {
    #[track_caller]
    fn eq(&self, name: &&str) -> bool {
        *self == **name
    }
}

impl Deref for RuleName {
    type Target = str;

    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl Display for RuleName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self)
    }
}

impl Debug for RuleName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Debug::fmt(self.as_str(), f)
    }
}
