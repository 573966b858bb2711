"""Conversion of custom resources between versions by a webhook (``conversion.strategy: Webhook``).

``review`` implements the ConversionReview protocol, and ``webhook`` makes the calls. ``converted`` hides conversion
from the handlers behind a cache and a store that appear to hold the served version.
"""
