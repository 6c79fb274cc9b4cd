//! Gives the tests of old releases today's identity. Unlike the migration of a file, this needs the other results, and
//! the command that runs today.

use std::collections::BTreeSet;

use results::{Order, OtherNames};

use super::TestId;

impl TestId {
    /// Before 0.14, commands had other names, and some such as `npm run k6:dev` and `npm run k6:staging` had the same.
    pub fn may_have_old_name(&self) -> bool {
        !self.has_stored_order
    }

    /// Lets a test that is stored under one of a command's other names count as that command's.
    pub fn rename(&mut self, names: &OtherNames) {
        let is_named_after_script = self.owner.names == self.scripts;
        let has_name = |name: &String| self.owner.names.iter().eq([name]);
        let has_fallback_name = names
            .program
            .iter()
            .any(|program| is_named_after_script || has_name(program));
        let was_nameless =
            self.may_have_old_name() || names.program.as_ref() == Some(&names.current);
        if !self.owner.is_job
            && (names.words.iter().any(has_name) || (was_nameless && has_fallback_name))
        {
            self.owner.names = BTreeSet::from([names.current.clone()]);
        }
    }
}

/// Before 0.14, a result has only its number. Its [`Order`] follows from the results before it, if all are there.
///
/// `tests`: oldest first.
pub fn add_missing_orders(tests: &mut [&mut TestId]) {
    for position in 0..tests.len() {
        if tests[position].order.is_none() {
            tests[position].order = order_after(&tests[..position], tests[position]);
        }
    }
}

fn order_after(older: &[&mut TestId], test: &TestId) -> Option<Order> {
    let mut newest_first = older
        .iter()
        .rev()
        .filter(|earlier| earlier.has_same_owner(test));
    let mut order = Order::default();
    for number in (1..test.number).rev() {
        let earlier = newest_first
            .next()
            .filter(|earlier| earlier.number == number)?;
        order.by_name += usize::from(earlier.scripts == test.scripts);
    }
    Some(order)
}
