//! Reaches a cluster's API server as kubectl does.
//!
//! In: the kubeconfig and the environment. Out: a client that is logged in.

pub mod context_config;
pub mod kubeconfig;
pub mod login;
mod pod_context;
pub mod proxy;
