//! The last step of docs/lesson.md, on a real cluster.

use std::time::Duration;

use tminus_tests::Target;
use tminus_tests::job::kubectl;

use crate::lesson_page::Lesson;

#[test]
fn the_lesson_passes_in_a_cluster() {
    let lesson = Lesson::begin();
    let [setup, create_target, test] = lesson.commands(3);
    // Other tests use the page's namespace.
    let run = |command: &str| {
        let command = command.replace("load-test", "lesson");
        lesson.start(&command).ends_with(0)
    };
    run(setup);
    // This cluster can pull no image and has no DNS, so the target is only validated, and another one responds.
    let manifest = "<(sed s/load-test/lesson/ examples/target.yaml) --dry-run=server";
    let create_target = create_target.replace("examples/target.yaml", manifest);
    lesson.start(&create_target).ends_with(0);
    let target = Target::start("10.89.0.1:0", |_| Duration::ZERO).unwrap();
    let test = test.replace("http://target", &target.url);
    let output = run(&format!("{test} --ntp 10.89.0.1"));
    assert!(output.contains("2 of 2 runners"), "{output}");
    assert!(!target.requests("/search").is_empty(), "{output}");
    kubectl(&["delete", "namespace", "lesson", "lesson-pipeline", "--wait=false"]);
}
