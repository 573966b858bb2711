"""What ``mk8s image build`` needs to pack a folder without a builder.

- :mod:`.build`: the steps
- :mod:`.dockerignore`: which of the folder's entries are packed
- :mod:`.baselayers`: the archives of a base image's layers, for a machine that lacks the base
- :mod:`.thinarchives`: archives that omit the layers which their receiver has
"""
