"""What an editor that knows the JSON Schemas of manifests shows."""

from functools import cache

import jsonschema  # type: ignore[import-untyped]
import yaml

from sidecar.policy.manifests import schema


@cache
def _validator(kind):
    return jsonschema.Draft202012Validator(schema.schema(kind))


def refuses(text):
    """Return whether the schema refuses a file, so that an editor shows the mistake."""
    try:
        data = yaml.safe_load(text)
    except yaml.YAMLError:
        return True
    kind = data["kind"]
    return kind not in schema.KINDS or not _validator(kind).is_valid(data)
