"""The toy process that the supervisor's tests run."""
