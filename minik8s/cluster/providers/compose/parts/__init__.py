"""The parts of :class:`ComposeProvider`, one for each job. :mod:`.handle` has what they share."""
