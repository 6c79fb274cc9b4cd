//! Load tests in the pods of a real Kubernetes: `make test-cluster`.
//!
//! `tests/cluster-suites.sh` says which modules run side by side. `api_server_away` stops the API server, `alone` needs
//! the CPUs, `cut_off` adds nodes, and `two_clusters` needs a second cluster. `arm64` and `observed` are part of
//! `make nightly`.

mod alone;
mod api_server_away;
mod arm64;
mod baked_image;
mod build_servers;
mod cut_off;
#[path = "../both/entrypoint_shapes.rs"]
mod entrypoint_shapes;
mod lesson;
#[path = "../both/lesson_page.rs"]
mod lesson_page;
mod lost_events;
mod manifests;
mod observed;
mod one_clock;
mod permissions;
mod recipes;
mod secrets;
mod shipped_job;
#[path = "../both/stage_failures.rs"]
mod stage_failures;
mod two_clusters;
