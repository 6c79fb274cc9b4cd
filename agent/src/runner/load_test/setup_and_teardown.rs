//! Decides whether k6 or the agent runs setup() and teardown().

use protocol::Setup;

use super::LoadTest;
use crate::agent_options::RunOptions;
use crate::k6::script::script_facts::ScriptFacts;

impl LoadTest {
    /// Whether k6 keeps running after the test until it gets a signal, because the agent still needs its API.
    pub fn waits_after_load(&self) -> bool {
        let needs_api = self.agent_runs_teardown()
            || self.keeps_data_of_late_setup()
            || self.may_abort_others();
        needs_api && !self.is_left_to_k6
    }

    /// Whether k6 may end its load early, and so that of the other runners. Only its API shows that at once, because k6
    /// exits only after its outputs and handleSummary().
    fn may_abort_others(&self) -> bool {
        let mut thresholds = self.thresholds.iter();
        let has_abort_on_fail = thresholds.any(|threshold| threshold.aborts_after.is_some());
        (self.script.uses_abort || has_abort_on_fail) && !self.is_only_runner
    }

    /// Whether k6 leaves teardown() to the agents, which hold it back until the load of all runners is over.
    pub fn agent_runs_teardown(&self) -> bool {
        let can_wait = self.has_teardown_beside_others() && self.why_k6_runs_teardown().is_none();
        self.setup == Setup::Once || can_wait
    }

    /// Why k6 has to run teardown() itself, and so does not wait for the other runners. None if it does not.
    pub fn why_k6_runs_teardown(&self) -> Option<&'static str> {
        if !self.has_teardown_beside_others() || self.setup == Setup::Once {
            None
        } else if self.is_left_to_k6 {
            Some("k6 runs it (--setup k6)")
        } else if self.k6_runs_setup() {
            // k6's API does not show whether that setup() has failed, after which teardown() must not run.
            Some("k6 runs it, because it also runs setup() (--setup k6)")
        } else if self.script.uses_instance {
            Some("k6 runs it, because exec.instance would not work otherwise")
        } else if self.may_fail_unseen_in_teardown() {
            Some("k6 runs it, because --log-output would hide an exec.test.fail() otherwise")
        } else {
            None
        }
    }

    /// Whether the agent could miss an `exec.test.fail()` in a teardown() that it runs. Only k6's log shows it.
    pub fn may_fail_unseen_in_teardown(&self) -> bool {
        self.script.has_teardown && self.script.uses_test_fail && !self.reads_log()
    }

    fn has_teardown_beside_others(&self) -> bool {
        self.script.has_teardown && self.wants_teardown() && !self.is_only_runner
    }

    pub fn k6_runs_setup(&self) -> bool {
        self.setup == Setup::K6 && self.script.wants_setup()
    }

    /// Whether k6 runs setup() itself, and its data is needed afterwards, for the handleSummary() of the whole test.
    pub fn keeps_data_of_late_setup(&self) -> bool {
        let has_merged_summary =
            self.script.has_handle_summary && !self.is_start_only && !self.is_only_runner;
        self.k6_runs_setup() && has_merged_summary
    }

    /// Whether teardown() should run, if the script has one.
    pub fn wants_teardown(&self) -> bool {
        self.script.options["noTeardown"] != true
    }
}

/// When setup() runs: as `--setup` says, except in two cases that leave it to k6 (`Setup::K6`).
pub(super) fn when_setup_runs(options: &RunOptions, script: &ScriptFacts) -> Setup {
    if options.is_only_runner() {
        // There are no other runners to share setup() with, or to start with.
        return Setup::K6;
    }
    let wanted = options.settings.setup.unwrap_or_default();
    // There is nothing to run early if the script has no setup(), or the user disabled it. The agent runs setup() early
    // through k6's API, which would ignore `--no-setup`.
    if wanted == Setup::Early && !script.wants_setup() {
        return Setup::K6;
    }
    wanted
}
