apiVersion: v2
name: ottla
description: An Apache Kafka cluster that forms, balances and heals itself
type: application
version: 0.5.0
appVersion: 0.5.0
# Nodes read their ID from the pod-index label.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, streaming]
