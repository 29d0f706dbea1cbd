"""Read the fields of a pod. A field of the wrong type raises one of `SHAPE_ERRORS`."""

from typing import Any

Pod = dict[str, Any]
Container = dict[str, Any]

SHAPE_ERRORS = (AttributeError, LookupError, TypeError, ValueError)
PROBES = ("startupProbe", "livenessProbe", "readinessProbe")


def without_nulls(value: Any) -> Any:  # noqa: ANN401, any JSON value
    """Return a copy without the keys that are null, which the API server ignores."""
    if isinstance(value, dict):
        return {key: without_nulls(one) for key, one in value.items() if one is not None}
    return [without_nulls(one) for one in value] if isinstance(value, list) else value


def at(value: Any, path: str, default: Any = None) -> Any:  # noqa: ANN401, any JSON value
    """Return the value at a path such as `securityContext.runAsUser`, or the default."""
    for key in path.split("."):
        if (value := value.get(key)) is None:
            return default
    return value


def containers(pod: Pod) -> list[Container]:
    """Return the init containers, and then the main containers."""
    return [*at(pod, "spec.initContainers", ()), *at(pod, "spec.containers", ())]


def variables(container: Container) -> dict[str, str]:
    """Return the variables of a container; one that has no literal value is empty."""
    return {entry["name"]: entry.get("value", "") for entry in container.get("env", ())}


def words(container: Container) -> list[str]:
    """Return the command and the arguments of a container."""
    return [str(word) for word in (*container.get("command", ()), *container.get("args", ()))]


def repository(image: str) -> str:
    """Return the name of an image without its tag and digest."""
    folder, slash, name = image.partition("@")[0].rpartition("/")
    return folder + slash + name.partition(":")[0]


def entries(text: str) -> list[str]:
    """Return the entries of an annotation that is a list with commas."""
    return [entry.strip() for entry in text.split(",") if entry.strip()]


def is_in_ranges(port: int, ranges: list[str]) -> bool:
    """Return whether a port is among entries such as `6379` and `32768-60999`."""
    return any(int(one.split("-")[0]) <= port <= int(one.split("-")[-1]) for one in ranges)
