apiVersion: v2
name: dohle
description: A Kafka-compatible distributed event log
type: application
version: 0.3.0
kubeVersion: ">=1.25.0-0"
