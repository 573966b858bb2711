"""Conversion of custom resources between versions by a webhook (``conversion.strategy: Webhook``).

``review`` implements the ConversionReview protocol, and ``webhook`` makes the calls. ``converted`` hides conversion
from the handlers behind a cache and a store that appear to hold the served version. ``owners`` converts for the
field manager, and ``removed`` refuses objects whose version has left the CRD. Both also serve CRDs without a webhook.
"""
