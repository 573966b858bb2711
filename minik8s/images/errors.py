"""The errors that image code raises."""

from minik8s.api.pullcauses import PullCause


class RuntimeServiceError(Exception):
    """A runtime call failed. The message appears in events and logs.

    ``pull_cause`` is why a pull failed, where the runtime knows more than a message.
    """

    def __init__(self, *args: object, pull_cause: PullCause | None = None) -> None:
        super().__init__(*args)
        self.pull_cause = pull_cause


class ImageNotFound(RuntimeServiceError):
    """The image does not exist here or in its registry (ErrImagePull / ErrImageNeverPull for the kubelet)."""
