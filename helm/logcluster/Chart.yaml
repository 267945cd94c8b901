apiVersion: v2
name: logcluster
description: A distributed log that works with Kafka clients, tools and configuration, without a JVM
type: application
version: 0.13.0
appVersion: "0.13.0"
kubeVersion: ">=1.31.0-0"
keywords: [kafka, log, messaging, queue, streaming]
