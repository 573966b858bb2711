"""The names on disk of an image store, and of the layers that a user's clusters share. No other package spells them.

Every release has to open what an earlier one wrote, so a name changes only with a migration.
"""

STORE = ".images"  # beside the nodes' directories
CLUSTER_STORE = f"nodes/{STORE}"  # the same, relative to the cluster's directory

# In a store. <name> is a layer's name, and <id> a container's id.
INDEX = "images.json"  # image id -> names, digests, size, configuration, layers
INDEX_LOCK = "lock"
PULLS_LOCK = "pulls.lock"
#: <name>: an unpacked layer, or a symlink to a shared entry's LAYER_LINK. <name>.<random>: replaced, but still mounted.
LAYERS = "layers"
LEASES = "leases"  # <name>: a hard link to a shared entry's LEASE
SEALS = "seals"  # <name>: the layer's checksums
MAPPINGS = "mappings"  # <name>: the id mapping that the layer was unpacked with
IMPLICIT = "implicit"  # <name>: the parent directories that the layer's archive omits, if any
HOST_LAYERS = "host"  # <24 hex>: the layer of the image mk8s.local/host
BLOBS = "blobs"  # downloads, until they are unpacked
IN_USE = "in-use"  # <id>: the images that the container uses
MOUNTS = "mounts"  # <id>: the layers that it runs on
PULL_RECORDS = "pull-records"  # who may use the images that came with a secret. An engine's are in the user's home
ARCHIVES = "archives"  # what other machines are to load. In the user's cache, the downloads that are kept

# In the shared directory, where LAYERS has an entry <name>.<id mapping>.<random> for each layer.
LOCKS = "locks"  # <name>: held while an entry of that layer is made, linked to or removed
STORES = "stores"  # <key>: a symlink to each store that links to entries
OVER_LIMIT = "over-limit"  # only release 0.5.0 wrote it

# In an entry, which also has SEALS and IMPLICIT.
FILES = "fs"  # the unpacked layer, which never changes
LAYER_LINK = "layer"  # a symlink to FILES, which marks the entry as complete
CANARY = "canary"  # older than all its other files: while it exists, nobody has cleaned up by age
RECORD = "record"  # its size, and the registries that have served it
DOWNLOAD = "blob"  # until it is unpacked
LEASE = "lease"
HELD_BY = "held-by."  # followed by a store's key

NOT_COPIED = (IN_USE, MOUNTS, LEASES, BLOBS, HOST_LAYERS)  # to a backup, or to a copy of the cluster
CLUSTER_LAYERS = f"{CLUSTER_STORE}/{LAYERS}"

# In a Docker engine, the repositories of our own tags.
REPLACED_REPOSITORY = "mk8s.local/replaced"  # the image has lost its name, and goes with its last container
GUARD_REPOSITORY = "mk8s.local/rebuilding"  # a running build replaces the image, and may need its layers
#: On an image that ``mk8s image build`` packed from a directory: its top layer, which one built on it does not have.
PACKED_LABEL = "mk8s.local/packed-layer"
