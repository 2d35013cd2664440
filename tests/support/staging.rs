//! Write access to an analysis, for tests that set up a state without the packets that lead to it.

use kraft_analysis::Analysis;
use kraft_diagnosis::Engine;
use kraft_state::State;

/// The state and the engine of an analysis.
#[expect(clippy::disallowed_methods, reason = "this is the only place that may call it")]
#[inline]
pub fn parts_mut(analysis: &mut Analysis) -> (&mut State, &mut Engine) {
    analysis.parts_for_tests()
}

/// The state of an analysis.
#[inline]
pub fn state_mut(analysis: &mut Analysis) -> &mut State {
    let (state, _) = parts_mut(analysis);
    state
}
