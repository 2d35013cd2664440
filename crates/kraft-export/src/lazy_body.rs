//! Builds the object tree of a message's body when it is first used. That takes several allocations for each field, and most
//! tests look at the bodies of few messages.

use std::panic::UnwindSafe;
use std::sync::LazyLock;

use kraft_analysis::{Dissection, Pdu};
use kraft_protocol::bytes::{Tape, contains_hidden};
use kraft_protocol::object_tree::{DecodedField, ObjectTreeBuilder, TREE_BUDGET};

/// The object tree of a body, or why there is none.
type BodyTree = Result<DecodedField, &'static str>;

/// The tree of a body, or a copy of the message and its tape from which it can be built.
pub(crate) struct LazyBody(LazyLock<BodyTree, Box<dyn FnOnce() -> BodyTree + Send + UnwindSafe>>);

impl LazyBody {
    /// Keeps the PDU that was just decoded onto `tape`.
    pub(crate) fn new(dissection: &Dissection, pdu: &Pdu, tape: &Tape) -> LazyBody {
        if dissection.body.is_none() {
            return LazyBody(LazyLock::new(Box::new(|| Err("was not decoded"))));
        }
        let has_secret = tape
            .nodes(pdu.captured)
            .fields()
            .any(|part| contains_hidden(part.events()));
        let Dissection { api, inner, .. } = *dissection;
        let tape = tape.clone();
        let bytes = pdu.captured.to_vec();
        let build = move || ObjectTreeBuilder::new(&tape, api, inner, 0, TREE_BUDGET).build_body(&bytes);
        let body = LazyBody(LazyLock::new(Box::new(build)));
        // A message must not keep the bytes of a secret.
        if has_secret {
            LazyLock::force(&body.0);
        }
        body
    }

    pub(crate) fn tree(&self) -> &BodyTree {
        &self.0
    }
}

impl PartialEq for LazyBody {
    fn eq(&self, other: &LazyBody) -> bool {
        self.tree() == other.tree()
    }
}
