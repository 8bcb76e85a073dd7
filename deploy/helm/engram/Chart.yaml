apiVersion: v2
name: engram
description: A replicated memory graph
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.27.0-0"
