//! Load tests in the pods of a real Kubernetes: `make test-cluster`.
//!
//! The Makefile runs five of these modules by themselves: `api_server_away` stops the API server, `alone` and `target`
//! need the CPUs, `two_clusters` needs a second cluster, and `arm64` an emulator (`make test-nodes`).

mod alone;
mod api_server_away;
mod arm64;
mod lesson;
#[path = "../both/lesson_page.rs"]
mod lesson_page;
mod lost_events;
mod manifests;
mod permissions;
mod recipes;
mod shipped_job;
#[path = "../both/stage_failures.rs"]
mod stage_failures;
mod target;
mod two_clusters;
