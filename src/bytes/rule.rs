//! The rules behind expert items: name, severity, group and summary. Each rule becomes an expert item `kraft.expert.<name>`.

/// How serious a finding is. These are Wireshark's four levels (`PI_CHAT` to `PI_ERROR`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Part of the normal conversation.
    Chat,
    /// Legal, but notable.
    Note,
    /// Likely trouble.
    Warn,
    /// A refused request, or bytes that Kafka rejects.
    Error,
}

/// Wireshark's expert groups (`PI_MALFORMED` and so on).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The bytes break the encoding.
    Malformed,
    /// Bytes that the plugin cannot read: unknown, but not necessarily wrong.
    Undecoded,
    /// The encoding is unusual, but Kafka accepts it.
    Protocol,
    /// About the content of a request.
    Request,
    /// About the content of a response.
    Response,
    /// About the sequence of messages.
    Sequence,
}

/// What the evidence is to the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The cause (`kraft.evidence`).
    Cause,
    /// The previous attempt to register (`kraft.retry_of`).
    RetryOf,
    /// The last accepted registration with the same broker id (`kraft.previous_registration`).
    PreviousRegistration,
}

/// When a trouble is over. Until then, the story names it first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// The same request of the same sender has succeeded, for the same topic or partition if the finding is about one.
    Succeeds,
    /// The broker is unfenced.
    Unfenced,
    /// The quorum has a leader.
    Led,
    /// The node gets on in the metadata log.
    Reads,
    /// The node that reads the metadata log tries to register.
    Registers,
    /// The registration of the broker is accepted, or refused for good. A short search for the active controller is no trouble.
    Decided,
    /// The topic exists and has leaders, whoever learns it.
    Usable,
    /// The consumer is in its group for good.
    Settled,
    /// The group reads the partition as fast as others write it.
    CatchesUp,
    /// It lasts as long as the capture.
    Never,
}

/// A kind of finding.
#[derive(Debug, Eq)]
pub struct Rule {
    /// Last part of the filter name `kraft.expert.<name>`.
    pub name: &'static str,
    /// How serious it is.
    pub severity: Severity,
    /// Wireshark's expert group.
    pub group: Group,
    /// One line for Wireshark's list of expert items. The text of a single finding has the details.
    pub summary: &'static str,
    /// What its evidence is.
    pub evidence: Evidence,
    /// Whether its texts only repeat the error of a response.
    pub repeats_error: bool,
    /// When it is over.
    pub until: Until,
    /// The error code with which a registration is refused for this cause. The story tells both as one event.
    pub leads_to: Option<i64>,
}

impl PartialEq for Rule {
    /// Some messages have their own copy of a rule.
    #[inline]
    fn eq(&self, other: &Rule) -> bool {
        std::ptr::eq(self, other) || self.name == other.name
    }
}

impl Rule {
    /// A rule whose evidence is a cause. A refused request is over when it succeeds, and anything else lasts.
    pub const fn new(name: &'static str, severity: Severity, group: Group, summary: &'static str) -> Rule {
        let until = if matches!(group, Group::Response) { Until::Succeeds } else { Until::Never };
        Rule { name, severity, group, summary, evidence: Evidence::Cause, repeats_error: false, until, leads_to: None }
    }

    /// Whether it is a trouble if it is not over at the end of the capture. Some notes are normal, but only for a while.
    pub fn is_trouble(&self) -> bool {
        self.severity > Severity::Note || matches!(self.until, Until::Registers | Until::Decided | Until::CatchesUp)
    }

    /// Sets when it is over.
    pub const fn until(mut self, until: Until) -> Rule {
        self.until = until;
        self
    }

    /// Sets the error code with which a registration is refused for this cause.
    pub const fn leads_to(mut self, error: i64) -> Rule {
        self.leads_to = Some(error);
        self
    }

    /// Sets what the evidence is.
    pub const fn evidence(mut self, evidence: Evidence) -> Rule {
        self.evidence = evidence;
        self
    }

    /// Says that the texts only repeat the error of a response, which the Info column shows anyway.
    pub const fn repeats_error(mut self) -> Rule {
        self.repeats_error = true;
        self
    }
}
