# Upstream's documented maximum, 150,000 pods on 5,000 nodes. docs/design/performance.md says what limits it.
#   mk8s up --hollow-nodes 5000
#   mk8s scenario run examples/scenarios/maximum.yaml --keep
kind: Scenario
name: maximum
hollowNodes: 5000
namespaces: 50
steps:
  - create: {name: web, count: 150, replicas: 1000, rate: 150}
  - churn: {name: web, rate: 20, duration: 1m}
