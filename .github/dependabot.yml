# Minor and patch updates arrive as one pull request per ecosystem; each major update gets its own.
version: 2
updates:
  - package-ecosystem: nuget
    directories: [/]
    schedule:
      interval: monthly
    groups:
      nuget:
        patterns: ["*"]
        update-types: [minor, patch]
  - package-ecosystem: npm
    directories: [/src/programs/LogCluster.WebConsole/app, "/tests/**/*"]
    schedule:
      interval: monthly
    groups:
      npm:
        patterns: ["*"]
        update-types: [minor, patch]
  - package-ecosystem: maven
    directories: [/docs/examples/amqp10, /docs/examples/rocketmq]
    schedule:
      interval: monthly
    groups:
      maven:
        patterns: ["*"]
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directories: [/]
    schedule:
      interval: monthly
    groups:
      github-actions:
        patterns: ["*"]
        update-types: [minor, patch]
