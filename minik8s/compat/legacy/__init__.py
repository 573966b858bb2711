"""Released code that nothing in the project uses any more. The tables in ``renames/`` point here."""
