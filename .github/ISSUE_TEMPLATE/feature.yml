name: Feature request
description: Propose a feature, or report a missing Kafka, RabbitMQ or ActiveMQ capability.
labels: [enhancement]
body:
  - type: textarea
    attributes:
      label: Use case
      description: What do you want to do, and what prevents it today?
    validations:
      required: true
  - type: textarea
    attributes:
      label: Proposal
      description: If another broker has the feature, link to its documentation or specification.
