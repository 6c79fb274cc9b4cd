//! Load tests with random faults, on a real Kubernetes: `make faults`.

mod one_cluster;
mod two_clusters;
