"""The HorizontalPodAutoscaler controller: scales workloads by their metrics. Upstream:
``pkg/controller/podautoscaler``.

Read ``calculator.py`` (from metrics to replicas), then ``behavior.py`` (stabilization and rate limits), both pure.
``proposals.py`` fetches and evaluates one metric, ``controller.py`` combines the proposals and scales.
``metrics_client.py`` reads the metrics APIs, ``scale_client.py`` the scale subresource.
"""
