version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule: {interval: monthly}
    groups:
      # The crates in each of these two groups work only in matching versions.
      kubernetes: {patterns: ["kube*", k8s-openapi]}
      oxc: {patterns: ["oxc*"]}
      others: {update-types: [minor, patch]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
