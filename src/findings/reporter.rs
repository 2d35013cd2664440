//! The interface through which a rule reports its findings.

use std::hash::Hash;

use smallvec::SmallVec;

use super::journal::Journal;
use super::problem::{Basis, EventLabel, Explanation, Finding, Problem, ProblemId, Site};
use super::rule::{Rule, Shown, Until};
use super::sentence::Sentence;
use super::subject::{Goal, Subject, Who};
use super::violation::Violation;
use crate::bytes::expert::{ExpertGroup, Severity};
use crate::bytes::tape::ByteRange;
use crate::facts::errors::{ResponseError, TopicPartition};
use crate::facts::library::Library;
use crate::facts::message::Facts;
use crate::state::occurrences::Occurrences;
use crate::util::name::Name;
use crate::util::pdu::{FrameRef, PduId};

/// The number of findings in a PDU beyond which each rule only gets its first one. The problems are counted all the same.
const MAX_FINDINGS: usize = 100;

/// The number of clients of a problem among which another one is searched.
const RECENT: usize = 16;

/// The occasion on which rules run: a message, an event of a connection, or the end.
#[derive(Clone, Copy, Debug)]
pub struct Trigger {
    /// The frame and its time.
    pub at: FrameRef,
    /// Where its findings stand.
    pub site: Site,
    /// The event of a connection, if it is one.
    pub event: Option<EventLabel>,
    /// The subject of the findings, unless a rule sets another one.
    pub subject: Subject,
    /// The group or the transactional id that it is for.
    pub group_or_transaction: Option<Name>,
    /// The library of the client.
    pub library: Library,
}

/// Collects the findings of rules.
#[derive(Debug)]
pub struct Reporter<'a> {
    journal: &'a mut Journal,
    trigger: Trigger,
    /// The errors of the response, in the order of their bytes.
    errors: &'a [ResponseError<'a>],
    /// The main error of the response, and its bytes.
    main_error: Option<(i64, ByteRange)>,
    /// The rule that is checked, and what its next findings are about.
    rule: &'static Rule,
    subject: Subject,
    /// The voter that the request is meant for, if only success there ends them.
    voter: Option<i32>,
    /// The problem that was counted last.
    counted: Option<ProblemId>,
    /// The number of findings, and the rule of the last one.
    shown: (usize, Option<&'static Rule>),
    /// Whether a problem waits until the request as a whole succeeds.
    is_rejected: bool,
    /// The error codes of the response at which a finding was shown or repeated.
    codes_with_finding: SmallVec<[i64; 4]>,
}

impl<'a> Reporter<'a> {
    /// Findings on an occasion go to the journal.
    pub fn new(journal: &'a mut Journal, occasion: Trigger) -> Reporter<'a> {
        static NO_RULE: Rule = Rule::new("", Severity::Chat, ExpertGroup::Sequence, "");
        let subject = occasion.subject;
        Reporter {
            journal,
            trigger: occasion,
            errors: &[],
            main_error: None,
            rule: &NO_RULE,
            subject,
            voter: None,
            counted: None,
            shown: (0, None),
            is_rejected: false,
            codes_with_finding: SmallVec::new(),
        }
    }

    /// Sets the errors of the response, so that a finding at one of them knows its code.
    pub(crate) fn with_errors_of(mut self, response: &'a Facts<'a>) -> Reporter<'a> {
        self.errors = &response.errors.errors;
        self.main_error = response.main_error();
        self
    }

    /// Sets the rule that is checked.
    #[inline]
    pub(super) fn check(&mut self, rule: &'static Rule) {
        self.rule = rule;
        self.subject = self.trigger.subject;
        self.voter = None;
    }

    /// The error codes at which the rules so far have a finding. An error gets only one expert item.
    pub(crate) fn codes_with_finding(&self) -> &[i64] {
        &self.codes_with_finding
    }

    /// The code of the error that has these bytes, or `None` if no error has them.
    fn error_at(&self, range: ByteRange) -> Option<i64> {
        match self.errors.binary_search_by_key(&range.at, |error| error.range.at) {
            Ok(index) => Some(self.errors[index].code),
            Err(_) => self.main_error.filter(|(_, main)| *main == range).map(|(code, _)| code),
        }
    }

    fn record_finding_for(&mut self, error: Option<i64>) {
        if let Some(code) = error.filter(|code| !self.codes_with_finding.contains(code)) {
            self.codes_with_finding.push(code);
        }
    }

    /// Whether a rule has counted anything.
    pub(super) const fn has_counted(&self) -> bool {
        self.counted.is_some()
    }

    /// Whether a finding, or one that is repeated, says that the request was refused.
    pub(crate) const fn is_rejected(&self) -> bool {
        self.is_rejected
    }

    /// Says which topic or partition the next findings of the rule are about. Their problem is over when that one works, whatever
    /// others do.
    pub(crate) const fn about(&mut self, target: Option<TopicPartition>) -> &mut Self {
        self.subject.target = target;
        self
    }

    /// Says who has the next findings of the rule, if that is not the sender of the request.
    pub(crate) const fn of(&mut self, who: Who) -> &mut Self {
        self.subject.who = who;
        self
    }

    /// Says that the next findings of the rule are about the rights of a user. What other users may do ends nothing.
    pub(crate) fn of_user(&mut self, user: Option<Name>) -> &mut Self {
        self.subject.scope = user.or(self.subject.scope);
        self
    }

    /// Says that the next findings of the rule are about a request for this voter. What other voters answer ends nothing.
    pub(crate) const fn meant_for(&mut self, voter: Option<i32>) -> &mut Self {
        self.voter = voter;
        self
    }

    /// Adds a finding of the current rule: its place, its evidence, the cause, and what to do. It is shown each time.
    pub(crate) fn find(
        &mut self,
        range: ByteRange,
        evidence: Option<PduId>,
        cause: impl Into<Sentence>,
        remedy: impl Into<Sentence>,
    ) {
        self.find_each(range, evidence, cause.into(), remedy.into());
    }

    fn find_each(&mut self, range: ByteRange, evidence: Option<PduId>, cause: Sentence, remedy: Sentence) {
        let (id, _, is_said) = self.count_key(self.key((&cause, &remedy)), &|_| true);
        if !is_said {
            self.explain(id, range, evidence, (cause, remedy));
        }
        self.show(id, range, evidence, false);
    }

    /// Adds a violation of the protocol. It is shown as its rule says.
    pub(crate) fn violation(&mut self, violation: Violation) {
        let Violation {
            rule,
            range,
            target,
            cause,
            remedy,
            evidence,
            refuted_by,
        } = violation;
        self.check(rule);
        self.about(target);
        let (id, _, is_said) = self.count_key(self.key((self.subject.server, &cause)), &|_| true);
        if !is_said {
            self.explain(id, range, evidence, (cause, remedy));
            if let Some(goal) = refuted_by {
                self.journal.wait(id, &self.subject, goal);
            }
        }
        match rule.violation.map(|kind| kind.shown) {
            Some(Shown::EachTime) => self.show(id, range, evidence, false),
            Some(Shown::Once) if !is_said => self.show(id, range, evidence, true),
            _ => self.repeat(id),
        }
    }

    /// Adds a finding that is shown once and then counted. `key` tells it from other causes of the same rule and party.
    pub(crate) fn find_once(
        &mut self,
        key: impl Hash,
        range: ByteRange,
        evidence: Option<PduId>,
        cause: impl Into<Sentence>,
        remedy: impl Into<Sentence>,
    ) {
        if self.is_new(key) {
            self.say(range, evidence, cause.into(), remedy.into());
        }
    }

    /// The first half of [`find_once`](Reporter::find_once), for a sentence that takes work: counts a cause, and returns
    /// whether the rule has to [`say`](Reporter::say) what it is.
    pub(crate) fn is_new(&mut self, key: impl Hash) -> bool {
        let (id, _, is_said) = self.count_key(self.key(key), &|_| true);
        if is_said {
            self.repeat(id);
        }
        !is_said
    }

    /// Says what the cause is that was counted last.
    pub(crate) fn say(
        &mut self,
        range: ByteRange,
        evidence: Option<PduId>,
        cause: impl Into<Sentence>,
        remedy: impl Into<Sentence>,
    ) {
        if let Some(id) = self.counted {
            self.explain(id, range, evidence, (cause.into(), remedy.into()));
            self.show(id, range, evidence, true);
        }
    }

    /// Counts what a message shows, together with earlier times of the same rule, party, target and `key` for which `goes_on` holds.
    /// Nothing is said of it until the rule [raises](Reporter::raise) it.
    pub(crate) fn tally(&mut self, key: impl Hash, goes_on: impl Fn(&Occurrences) -> bool) -> Occurrences {
        self.count_key(self.key(key), &goes_on).1
    }

    /// Counts an event of a connection, together with earlier ones of the same rule, host, server and `key` for which `goes_on`
    /// holds. They are over when the party reaches one of the goals. Nothing is said of them until the rule
    /// [raises](Reporter::raise) them.
    pub(crate) fn count(
        &mut self,
        key: impl Hash,
        until: &[Goal],
        goes_on: impl Fn(&Occurrences) -> bool,
    ) -> Occurrences {
        let key = self.key_of_path(self.rule, key);
        let (id, problem) = self.journal.count(key, &self.subject, self.trigger.at, &goes_on);
        let streak = problem.occurrences;
        let who = self.subject.who;
        let is_named = matches!(who, Who::Client(client) if client.id.is_some());
        if is_named && problem.subject.who != who && !problem.others.iter().rev().take(RECENT).any(|it| *it == who) {
            self.journal.hit(id, who);
        }
        if streak.count == 1 {
            for goal in until {
                self.journal.wait(id, &self.subject, *goal);
            }
        }
        self.counted = Some(id);
        streak
    }

    /// The events that [`count`](Reporter::count) has counted for a rule between this host and this server, unless they are over.
    pub(crate) fn streak(&self, rule: &Rule, host: Name) -> Option<Occurrences> {
        Some(
            self.journal
                .current(self.journal.key((rule.name, Some(host), self.subject.server, ())))?
                .occurrences,
        )
    }

    /// Says what the events are that were counted last, unless something as serious was said before.
    pub(crate) fn raise(&mut self, rule: &'static Rule, cause: impl Into<Sentence>, remedy: impl Into<Sentence>) {
        self.raise_at(rule, ByteRange::WHOLE_PDU, || (cause.into(), remedy.into()));
    }

    /// Like [`raise`](Reporter::raise), but at a place in the message. `words` makes the cause and the remedy, if they are needed.
    pub(crate) fn raise_at(
        &mut self,
        rule: &'static Rule,
        range: ByteRange,
        words: impl FnOnce() -> (Sentence, Sentence),
    ) {
        let Some((id, problem)) = self.counted.and_then(|id| Some((id, self.journal.problem(id)?))) else {
            return;
        };
        if problem
            .explanation()
            .is_none_or(|said| said.rule.severity < rule.severity)
        {
            let checked = std::mem::replace(&mut self.rule, rule);
            let (cause, remedy) = words();
            self.say(range, None, cause, remedy);
            self.rule = checked;
        } else {
            self.repeat(id);
        }
    }

    fn key(&self, key: impl Hash) -> u64 {
        let Subject { who, scope, target, .. } = self.subject;
        // Only a finding that ends with a success depends on the group or transaction of the request.
        let resource = match self.rule.until {
            Until::Succeeds => self.trigger.group_or_transaction,
            Until::Shown(_) | Until::Never => None,
        };
        self.journal.key((self.rule.name, who, scope, target, resource, key))
    }

    /// Many programs take a new client id for each attempt, so only the host counts.
    fn key_of_path(&self, rule: &Rule, key: impl Hash) -> u64 {
        let host = if let Who::Client(client) = self.subject.who {
            Some(client.host)
        } else {
            None
        };
        self.journal.key((rule.name, host, self.subject.server, key))
    }

    /// Counts a cause. Returns its problem, how often it has happened, and whether something was said of it before.
    fn count_key(&mut self, key: u64, goes_on: &dyn Fn(&Occurrences) -> bool) -> (ProblemId, Occurrences, bool) {
        let (id, problem) = self.journal.count(key, &self.subject, self.trigger.at, goes_on);
        let streak = problem.occurrences;
        let is_said = !problem.explanations.is_empty();
        self.counted = Some(id);
        if let (Until::Succeeds, Some(api)) = (self.rule.until, self.subject.api) {
            self.is_rejected |= self.subject.target.is_none();
            if streak.count == 1 {
                let goal = match (self.subject.target, self.trigger.group_or_transaction) {
                    (Some(target), _) => Goal::Uses(api, target),
                    (None, Some(aim)) => Goal::SucceedsFor(api, aim),
                    (None, None) => Goal::Succeeds(api, self.voter),
                };
                self.journal.wait(id, &self.subject, goal);
            }
        }
        (id, streak, is_said)
    }

    fn explain(
        &mut self,
        id: ProblemId,
        range: ByteRange,
        evidence: Option<PduId>,
        (cause, remedy): (Sentence, Sentence),
    ) {
        let Trigger {
            at,
            site,
            event: sign,
            library,
            ..
        } = self.trigger;
        let message = if let Site::Pdu(pdu) = site {
            Some(Basis::Message(pdu, evidence))
        } else {
            None
        };
        let remedy = remedy.for_library(library);
        let error = self.error_at(range);
        let basis = sign.map(Basis::Event).or(message);
        self.journal.explain(
            id,
            Explanation {
                rule: self.rule,
                cause,
                remedy,
                at,
                basis,
                error,
            },
        );
    }

    fn repeat(&mut self, id: ProblemId) {
        let explanation = self.journal.problem(id).and_then(Problem::explanation);
        self.record_finding_for(explanation.and_then(|explanation| explanation.error));
        if let Site::Pdu(pdu) = self.trigger.site {
            self.journal.repeat(pdu, id);
        }
    }

    fn show(&mut self, problem: ProblemId, range: ByteRange, evidence: Option<PduId>, counts_repetitions: bool) {
        let rule = self.rule;
        let (count, last) = self.shown;
        if count >= MAX_FINDINGS && last.is_some_and(|last| last == rule) {
            return self.repeat(problem);
        }
        self.shown = (count + 1, Some(rule));
        self.record_finding_for(self.error_at(range));
        self.journal.show(Finding {
            rule,
            problem,
            site: self.trigger.site,
            range,
            evidence,
            counts_repetitions,
        });
    }
}
