//! A watch may lose an event, as when the API server ends while it sends. The run must not depend on any.

use std::sync::atomic::Ordering;
use std::thread;

use tminus_tests::gateway::{Gateway, GatewayFault};
use tminus_tests::job::kubectl;
use tminus_tests::{Job, until};

#[test]
fn no_run_depends_on_a_single_event() {
    let cases = [
        ("leases", r#"phase\":\"ready"#),
        ("leases", r#"phase\":\"armed"#),
        ("leases", r#"phase\":\"running"#),
        ("leases", r#"phase\":\"finished"#),
        ("pods", r#""type":"MODIFIED""#),
        ("configmaps", r#""type":"ADDED""#),
        ("configmaps", r#""type":"MODIFIED""#),
        ("jobs", r#""type":"MODIFIED""#),
    ];
    let run = |number: usize, (kind, text): (&'static str, &'static str)| {
        let gateway = Gateway::new(GatewayFault::LosesEvent { kind, text });
        let mut job = Job::new(&format!("event-{number}"), 2).without_warm_up();
        for field in ["parallelism", "completions"] {
            job = job.with(&format!("{field}: 6"), &format!("{field}: 2"));
        }
        job.kubeconfig_path = gateway.kubeconfig.path().to_owned();
        // The scheduler is there first, and sees all events.
        let mut scheduler = job.scheduler(&["start", "--wait"]);
        job.create();
        if kind == "jobs" {
            // Whether it changes by itself after the scheduler has found it is a matter of milliseconds.
            let mut changes = 0..;
            until("a change of the Job", || {
                let change = format!("change={}", changes.next()?);
                kubectl(&["-n", &job.name, "annotate", "--overwrite", "job", &job.name, &change]);
                gateway.has_failed.load(Ordering::Relaxed).then_some(())
            });
        }
        let output = scheduler.ends_with(0);
        assert!(output.contains("2 of 2 runners"), "{kind} {text}: {output}");
        assert!(
            gateway.has_failed.load(Ordering::Relaxed),
            "{kind} {text}: there was no such event"
        );
        assert_eq!(job.target.loads().len(), 2, "{kind} {text}");
    };
    let runs: Vec<_> = cases.into_iter().enumerate().collect();
    thread::scope(|scope| {
        for some in runs.chunks(3) {
            scope.spawn(move || some.iter().for_each(|(number, case)| run(*number, *case)));
        }
    });
}
