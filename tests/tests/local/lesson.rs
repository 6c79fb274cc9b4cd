//! The steps of docs/lesson.md that need no cluster.

use tminus_tests::until;

use crate::lesson_page::Lesson;

/// `make test` runs this by itself, because runners that wait for a CPU blame no request.
mod alone {
    use super::*;

    #[test]
    #[ignore = "slow: make test-slow"]
    fn the_lesson_passes_and_then_names_the_planted_slowdown() {
        let lesson = Lesson::begin();
        let [start_shop, first_test] = lesson.commands(1);
        let [plant, second_test] = lesson.commands(2);
        // The page's port may be taken, so the shop chooses one.
        let shop = lesson.start(&format!("exec {}", start_shop.replace(" &", " 0")));
        let url =
            until("the shop's address", || shop.output().strip_suffix('\n').map(str::to_owned));
        let run = |command: &str, code| {
            let command = command.replace("http://127.0.0.1:8080", &url);
            lesson.start(&command).ends_with(code)
        };

        let output = run(first_test, 0);
        assert!(output.contains("2 of 2 runners") && output.contains("report: "), "{output}");
        run(plant, 0);
        let output = run(second_test, 99);
        assert!(output.contains("search grew slower"), "{output}");
    }
}
