//! What it costs that all runners ask the API server for its time at the same ticks, and whether that holds up their
//! reports. They all wait for tminus already, and so begin at the same moment. No k6 loads meanwhile.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use chrono::{DateTime, TimeDelta, Utc};
use kube::{Client, Config};
use protocol::store::jitter::with_jitter;
use protocol::store::kubernetes;
use protocol::store::kubernetes::server_answer::ServerAnswer;
use protocol::{Phase, Published, RENEW_INTERVAL, Report, RunnerName, StageName, StartPlan, Store};
use rand::random_range;
use tminus_tests::{Daemon, percentile, until};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::clock::api_request::{NoSample, ask_for_time};
use crate::clock::api_server;
use crate::clock::host::Host;
use crate::clock::source::Source;
use crate::{agent_config, job_without_nodes, processor_time, start_time};

/// The longest time for which an agent puts off a report, after an error or once it has the start plan.
const REPORT_DELAY: Duration = Duration::from_secs(2);

/// What all runners of a start have seen.
#[derive(Default)]
struct Seen {
    clock_requests: usize,
    /// How long each report took until it was accepted, with its retries.
    report_seconds: Vec<f64>,
    /// The largest possible error of each runner that has a bound at the start.
    error_milliseconds: Vec<f64>,
    /// Every clock is right, so there should be none.
    corrected_clocks: usize,
    /// How many runners had the start plan in time.
    armed: usize,
}

#[derive(Clone)]
struct Runner {
    config: Config,
    seen: Arc<Mutex<Seen>>,
}

pub fn print_table(reports: &[Report]) {
    let ready = reports.iter().rfind(|report| report.phase <= Phase::Ready);
    let columns = [
        "runners",
        "clock",
        "GET /api for each",
        "API server, CPU s",
        "start after, s",
        "median report, s",
        "slowest report, s",
        "armed in time",
        "with a bound",
        "median bound, ms",
        "largest bound, ms",
        "corrected",
    ];
    println!("| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()));
    for runners in [100, 1000] {
        for asks_api_server in [false, true] {
            println!("| {} |", measure(runners, asks_api_server, ready.unwrap()).join(" | "));
        }
    }
}

/// One row of the table. It covers the time from the command to the start time.
fn measure(runners: usize, asks_api_server: bool, ready: &Report) -> [String; 12] {
    let clock = if asks_api_server { "api-server" } else { "none" };
    let (job, pods) = job_without_nodes(&format!("clock-{runners}-{clock}"), runners);
    let run = job.get(&["job", &job.name, "-o", "jsonpath={.metadata.uid}"]);
    let runtime = Runtime::new().unwrap();
    let runner = Runner { config: agent_config(&job, &runtime), seen: Arc::default() };
    for pod in pods {
        let ready = Report { runner: RunnerName::new(pod), ..ready.clone() };
        runtime.spawn(runner.clone().play(run.clone(), ready, asks_api_server));
        // As pods do, they come one after the other.
        thread::sleep(RENEW_INTERVAL / runners as u32);
    }
    let report_count = || runner.seen.lock().unwrap().report_seconds.len();
    until("the first reports", || (report_count() >= runners).then_some(()));
    *runner.seen.lock().unwrap() = Seen::default();

    let server = Daemon("kube-apiserver").id();
    let cpu_before = processor_time(server);
    let began = Utc::now();
    let scheduler = job.scheduler(&["start", "--wait", "--lead", "10s"]);
    let start_at = start_time(&scheduler);
    thread::sleep(time_until(start_at));
    let cpu_seconds = processor_time(server) - cpu_before;
    drop(scheduler);
    drop(runtime);
    job.delete();

    let seen = runner.seen.lock().unwrap();
    let bound = |percent| match &seen.error_milliseconds[..] {
        [] => String::new(),
        errors => format!("{:.1}", percentile(errors, percent)),
    };
    [
        runners.to_string(),
        clock.to_owned(),
        format!("{:.1}", seen.clock_requests as f64 / runners as f64),
        format!("{cpu_seconds:.1}"),
        format!("{:.1}", (start_at - began).as_seconds_f64()),
        format!("{:.2}", percentile(&seen.report_seconds, 50.0)),
        format!("{:.2}", percentile(&seen.report_seconds, 100.0)),
        seen.armed.to_string(),
        seen.error_milliseconds.len().to_string(),
        bound(50.0),
        bound(100.0),
        seen.corrected_clocks.to_string(),
    ]
}

impl Runner {
    /// Does what an agent does until the start time. `ready` is a real runner's report.
    async fn play(self, run: String, ready: Report, asks_api_server: bool) {
        let client = kubernetes::client(self.config.clone()).unwrap();
        let store = Store::Kubernetes(Box::new(kubernetes::Store::new(client, &run, None)));
        let (sender, published) = watch::channel(Published::default());
        let report = watch::Sender::new(Report { phase: Phase::Starting, ..ready });
        let stage = StageName::main();
        tokio::select! {
            _ = store.follow(&stage, &sender) => {}
            () = self.keep_reporting(&store, report.subscribe()) => {}
            () = self.get_ready(published, &report, asks_api_server) => {}
        }
    }

    async fn get_ready(
        &self,
        mut published: watch::Receiver<Published>,
        report: &watch::Sender<Report>,
        asks_api_server: bool,
    ) {
        let server = wait_for(&mut published, |news| news.api_server_clock.clone()).await;
        let clock = api_server::Client::new(self.clone(), asks_api_server.then_some(server));
        let steps = async {
            clock.wait_until_ready(|_reason| {}).await.unwrap();
            report.send_modify(|report| {
                report.phase = Phase::Ready;
                report.clock = clock.findings();
            });
            let plan = wait_for(&mut published, |news| news.plan.clone()).await;
            clock.adopt(plan.common_offset);
            self.seen.lock().unwrap().armed += usize::from(Utc::now() < plan.start_at);
            sleep(REPORT_DELAY.mul_f64(random_range(0.0..1.0))).await;
            report.send_modify(|report| {
                report.phase = Phase::Armed;
                report.clock = clock.findings();
            });
            self.measure_before_start(&clock, &plan).await;
            pending::<()>().await;
        };
        tokio::select! {
            () = steps => {}
            _ = clock.keep_measuring() => {}
        }
    }

    async fn measure_before_start(&self, clock: &api_server::Client<Self>, plan: &StartPlan) {
        let before_start = |milliseconds| plan.start_at - TimeDelta::milliseconds(milliseconds);
        sleep(time_until(before_start(random_range(1500..2200)))).await;
        clock
            .measure_before_start(time_until(before_start(300)))
            .await;
        let Some(run_time) = clock
            .measurement()
            .ok()
            .filter(|time| time.reference.is_some())
        else {
            return;
        };
        let mut seen = self.seen.lock().unwrap();
        seen.error_milliseconds
            .push(run_time.now().error().unwrap().as_secs_f64() * 1e3);
        seen.corrected_clocks += usize::from(!run_time.is_machine_exact);
    }

    async fn keep_reporting(&self, store: &Store, mut reports: watch::Receiver<Report>) {
        loop {
            let began = Instant::now();
            loop {
                let mut report = reports.borrow_and_update().clone();
                report.clock.written_at = Some(Utc::now());
                if store.publish_report(&report).await.is_ok() {
                    break;
                }
                sleep(with_jitter(REPORT_DELAY)).await;
            }
            let seconds = began.elapsed().as_secs_f64();
            self.seen.lock().unwrap().report_seconds.push(seconds);
            let _ = timeout(RENEW_INTERVAL, reports.changed()).await;
        }
    }
}

impl Host for Runner {
    type ApiConnection = Client;

    fn connect_to_api_server(&self) -> Result<Client, NoSample> {
        Ok(kubernetes::client(self.config.clone()).unwrap())
    }

    async fn ask_api_server(&self, client: &Client) -> Result<ServerAnswer, NoSample> {
        self.seen.lock().unwrap().clock_requests += 1;
        ask_for_time(client).await
    }
}

async fn wait_for<T>(
    published: &mut watch::Receiver<Published>,
    find: impl Fn(&Published) -> Option<T>,
) -> T {
    let news = published.wait_for(|news| find(news).is_some()).await;
    find(&news.unwrap()).unwrap()
}

fn time_until(time: DateTime<Utc>) -> Duration {
    (time - Utc::now()).to_std().unwrap_or_default()
}
