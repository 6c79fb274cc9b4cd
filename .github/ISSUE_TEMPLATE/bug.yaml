name: Bug report
description: A late start, a wrong result, or something that works with plain k6 but not with tminus
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Remove secrets from what you paste. Report a vulnerability in private, as SECURITY.md describes.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: If you can, say what happens with plain k6, and with and without `--start-only`.
    validations: {required: true}
  - type: textarea
    id: output
    attributes:
      label: The command and its output
      description: With `TMINUS_LOG=info`, tminus also logs what it decides.
      render: console
    validations: {required: true}
  - type: textarea
    id: input
    attributes:
      label: The smallest script or manifest that shows it
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Of tminus, the agent in your image, k6 and Kubernetes.
    validations: {required: true}
