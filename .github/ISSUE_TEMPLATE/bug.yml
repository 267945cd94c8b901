name: Bug report
description: Report a failure or incorrect behaviour. Do not report security vulnerabilities in a public issue.
labels: [bug]
body:
  - type: textarea
    attributes:
      label: Problem
      description: What did you expect, and what happened? Say whether messages were lost, duplicated or reordered.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Steps to reproduce
      description: Include the settings that differ from the defaults.
  - type: input
    attributes:
      label: Versions
      description: The output of `logcluster --version`, the installation method, the node count, and the client library.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Diagnostics
      description: The output of `logctl health`, and the relevant node and client logs. Remove credentials and message contents.
      render: text
