#!/usr/bin/env bash
# Builds tminus-scheduler-darwin-ARCH for both architectures. There is no agent for macOS, because runners need Linux.
set -euo pipefail
cd "$(dirname "$0")/../.."

rustup target add aarch64-apple-darwin x86_64-apple-darwin
cargo build --release --locked --package tminus-scheduler --target aarch64-apple-darwin --target x86_64-apple-darwin
cp target/aarch64-apple-darwin/release/tminus tminus-scheduler-darwin-arm64
cp target/x86_64-apple-darwin/release/tminus tminus-scheduler-darwin-amd64
