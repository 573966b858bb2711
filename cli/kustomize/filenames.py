"""The file names that mark a directory as a kustomization."""

NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
